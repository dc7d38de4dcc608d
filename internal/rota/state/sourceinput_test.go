package state_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestNewerInputs(t *testing.T) {
	f := newSource(t)
	read := func(inputs ...rota.SourceInput) uint64 {
		f.must(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "s", Inputs: inputs}})
		return f.Index()
	}
	expect := func(what string, want bool, file, hash string, edited uint64) {
		t.Helper()
		restored, err := state.Restore(f.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		if got := restored.SourceInputs().HasNewer(rota.SourceInput{Source: "s", File: file, Hash: hash, Index: edited}); got != want {
			t.Errorf("%s is older: %v", what, got)
		}
	}
	expect("a file of a new source", false, "a", "1", 0)
	first := read(rota.SourceInput{Hash: "block"}, rota.SourceInput{File: "a", Hash: "1"}, rota.SourceInput{File: "b", Hash: "1"})
	second := read(rota.SourceInput{File: "a", Hash: "2"})
	expect("the file in force", false, "a", "2", 0)
	expect("a file that was edited before it", true, "a", "3", first)
	expect("an edit back to the first version", false, "a", "1", second)
	expect("an edit of another file", false, "b", "2", first)
	expect("a further file", false, "c", "1", first)
	expect("a file from before the block", true, "c", "1", first-1)
	read(rota.SourceInput{File: "a", Path: "elsewhere", Hash: "2"})
	expect("an edit before a leader that has the same file elsewhere", false, "a", "3", second)

	f.must(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "s", Ended: true}})
	expect("a block that was removed", true, "", "block", second)
	expect("a block that is added again", false, "", "block", f.Index())
	expect("a file of that block", false, "a", "1", 0)

	if got := (&state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Inputs: []rota.SourceInput{{}}}}).Format(); got != 7 {
		t.Errorf("versions are in events of format %d", got)
	}
	f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 2, Format: 6}})
	if got := f.SourceInputs(); got != nil {
		t.Errorf("older nodes do not have %v", got)
	}
}
