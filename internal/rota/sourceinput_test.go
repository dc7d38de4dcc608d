package rota

import "testing"

func TestNewerInputs(t *testing.T) {
	f := newSource(t)
	read := func(inputs ...SourceInput) uint64 {
		f.must(Event{Kind: EventDiscover, Discovered: &Discovered{Source: "s", Inputs: inputs}})
		return f.Index()
	}
	expect := func(what string, want bool, file, hash string, edited uint64) {
		t.Helper()
		restored, err := Restore(f.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		if got := restored.SourceInputs().HasNewer(SourceInput{Source: "s", File: file, Hash: hash, Index: edited}); got != want {
			t.Errorf("%s is older: %v", what, got)
		}
	}
	expect("a file of a new source", false, "a", "1", 0)
	first := read(SourceInput{Hash: "block"}, SourceInput{File: "a", Hash: "1"}, SourceInput{File: "b", Hash: "1"})
	second := read(SourceInput{File: "a", Hash: "2"})
	expect("the file in force", false, "a", "2", 0)
	expect("a file that was edited before it", true, "a", "3", first)
	expect("an edit back to the first version", false, "a", "1", second)
	expect("an edit of another file", false, "b", "2", first)
	expect("a further file", false, "c", "1", first)
	expect("a file from before the block", true, "c", "1", first-1)
	read(SourceInput{File: "a", Path: "elsewhere", Hash: "2"})
	expect("an edit before a leader that has the same file elsewhere", false, "a", "3", second)

	f.must(Event{Kind: EventDiscover, Discovered: &Discovered{Source: "s", Ended: true}})
	expect("a block that was removed", true, "", "block", second)
	expect("a block that is added again", false, "", "block", f.Index())
	expect("a file of that block", false, "a", "1", 0)

	if got := (&Event{Kind: EventDiscover, Discovered: &Discovered{Inputs: []SourceInput{{}}}}).Format(); got != 7 {
		t.Errorf("versions are in events of format %d", got)
	}
	f.must(Event{Kind: EventLead, Lead: &Lead{Node: "a", Term: 2, Format: 6}})
	if got := f.SourceInputs(); got != nil {
		t.Errorf("older nodes do not have %v", got)
	}
}
