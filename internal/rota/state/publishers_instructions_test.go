package state_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// instructed applies an instruction and returns the next state.
func instructed(t *testing.T, s *state.State, at time.Time, x state.Instruction) *state.State {
	t.Helper()
	next, err := s.Apply(state.Event{Index: s.Index() + 1, At: at, Kind: state.EventInstruct, Actor: "alice", Reason: "asked for", Instruction: &x})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func verbs(xs []state.Instructed) string {
	var out []string
	for _, x := range xs {
		out = append(out, string(x.Verb))
	}
	return strings.Join(out, " ")
}

// Which publishers an instruction is for, which older ones it replaces, and when it ends.
func TestInstructions(t *testing.T) {
	s, at := &state.State{}, statetest.Epoch
	give := func(x state.Instruction) {
		t.Helper()
		s = instructed(t, s, at, x)
	}
	expect := func(publisher string, zone rota.Name, want string) {
		t.Helper()
		if got := verbs(s.Publishing().Instructions(publisher, zone)); got != want {
			t.Errorf("%s/%s: %q, want %q", publisher, zone, got, want)
		}
	}
	give(state.Instruction{Verb: state.VerbApply})
	give(state.Instruction{Verb: state.VerbRefresh, Publisher: "bind", Names: []rota.Name{"www.example.org.", "a.example.org.", "a.example.org."}, Until: at.Add(time.Hour)})
	give(state.Instruction{Verb: state.VerbApply, Publisher: "bind", Zone: "example.org."})
	expect("bind", "example.org.", "apply refresh apply")
	expect("bind", "example.net.", "apply refresh")
	expect("knot", "example.org.", "apply")
	if got := s.Publishing().Instructions("bind", "example.net.")[1]; fmt.Sprint(got.Names) != "[a.example.org. www.example.org.]" || got.Actor != "alice" || got.Index != 2 || !got.At.Equal(at) {
		t.Errorf("%+v", got)
	}
	if d := s.Deadline(); !d.Equal(at.Add(state.DefaultInstruction)) {
		t.Errorf("deadline %v", d)
	}

	give(state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.org.", To: "others"}) // replaces the apply for the same zone
	expect("bind", "example.org.", "apply refresh release")
	give(state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.org."})
	expect("bind", "example.org.", "apply refresh release")
	before := s
	at = at.Add(state.DefaultInstruction)
	next, err := s.Apply(state.Event{Index: s.Index() + 1, At: at, Kind: state.EventTick})
	if err != nil {
		t.Fatal(err)
	}
	s = next
	expect("bind", "example.org.", "refresh release")
	if verbs(before.Publishing().Instructed()) != "apply refresh release" {
		t.Error("an older state changed")
	}
	at = at.Add(100 * 24 * time.Hour)
	give(state.Instruction{Verb: state.VerbApply, Publisher: "bind", Zone: "example.org."})
	expect("bind", "example.org.", "release apply")
	give(state.Instruction{Verb: state.VerbImport, Publisher: "bind", Zone: "example.net.", From: "others"})
	expect("bind", "example.org.", "release apply")
	give(state.Instruction{Verb: state.VerbImport, Publisher: "bind", Zone: "example.org.", From: "others"})
	expect("bind", "example.org.", "apply import")

	raw, err := json.Marshal(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	var snap state.Snapshot
	if err := json.Unmarshal(raw, &snap); err != nil {
		t.Fatal(err)
	}
	again, err := state.Restore(snap)
	if err != nil || verbs(again.Publishing().Instructed()) != verbs(s.Publishing().Instructed()) || !again.Deadline().Equal(s.Deadline()) {
		t.Errorf("restored %s, %v", verbs(again.Publishing().Instructed()), err)
	}
}

func TestRefusedInstructions(t *testing.T) {
	zone := state.Instruction{Publisher: "bind", Zone: "example.org."}
	of := func(v state.Verb, more func(*state.Instruction)) *state.Instruction {
		x := zone
		x.Verb = v
		more(&x)
		return &x
	}
	for want, x := range map[string]*state.Instruction{
		"holds no instruction":                     nil,
		"unknown verb":                             of("explode", func(*state.Instruction) {}),
		"name the publisher":                       of(state.VerbImport, func(x *state.Instruction) { x.Publisher = "" }),
		"and the zone":                             of(state.VerbRelease, func(x *state.Instruction) { x.Zone = "" }),
		"at least one name":                        of(state.VerbRefresh, func(*state.Instruction) {}),
		"until an import":                          of(state.VerbRelease, func(x *state.Instruction) { x.Until = statetest.Epoch.Add(time.Hour) }),
		"for the whole zone":                       of(state.VerbRelease, func(x *state.Instruction) { x.Names = []rota.Name{"a."} }),
		"only import can have one":                 of(state.VerbApply, func(x *state.Instruction) { x.From = "others" }),
		"only release can have one":                of(state.VerbImport, func(x *state.Instruction) { x.To = "others" }),
		"in parts":                                 of(state.VerbApply, func(x *state.Instruction) { x.Names = manyNames(state.MaxInstructionNames + 1) }),
		"in force for 24h0m1s":                     of(state.VerbApply, func(x *state.Instruction) { x.Until = statetest.Epoch.Add(state.MaxInstruction + time.Second) }),
		"in force for 0s":                          of(state.VerbApply, func(x *state.Instruction) { x.Until = statetest.Epoch }),
		"is not a name of a publisher or an owner": of(state.VerbApply, func(x *state.Instruction) { x.Publisher = "b\x1bd" }),
		"want at most 128 bytes":                   of(state.VerbRelease, func(x *state.Instruction) { x.To = strings.Repeat("x", 129) }),
		"not in canonical form, which":             of(state.VerbApply, func(x *state.Instruction) { x.Zone = "Example.org." }),
		"empty label":                              of(state.VerbApply, func(x *state.Instruction) { x.Names = []rota.Name{"a..b."} }),
	} {
		next, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventInstruct, Instruction: x})
		if err == nil || !strings.Contains(err.Error(), want) || len(next.Publishing().Instructed()) > 0 {
			t.Errorf("%+v: %v, want %q", x, err, want)
		}
	}
}

func manyNames(n int) []rota.Name {
	out := make([]rota.Name, n)
	for i := range out {
		out[i] = rota.Name(fmt.Sprintf("n%d.example.org.", i))
	}
	return out
}

// If there are too many instructions or names, the oldest are dropped. Releases are never dropped; if there are too many, new ones are
// refused.
func TestInstructionsAreBounded(t *testing.T) {
	s := instructed(t, &state.State{}, statetest.Epoch, state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.org."})
	for range 7 {
		s = instructed(t, s, statetest.Epoch, state.Instruction{Verb: state.VerbApply, Names: manyNames(state.MaxInstructionNames)})
	}
	if got := verbs(s.Publishing().Instructed()); got != "release apply apply apply apply apply" || s.Publishing().Instructed()[5].Index != 8 {
		t.Errorf("in force: %s", got)
	}
	for i := range state.MaxInstructed - 1 {
		s = instructed(t, s, statetest.Epoch, state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: rota.Name(fmt.Sprintf("z%d.", i))})
	}
	if n := len(s.Publishing().Instructed()); n != state.MaxInstructed || s.Publishing().Instructed()[0].Zone != "example.org." || strings.Contains(verbs(s.Publishing().Instructed()), "apply") {
		t.Errorf("%d in force", n)
	}
	for _, v := range []state.Instruction{{Verb: state.VerbRelease, Publisher: "bind", Zone: "one.more."}, {Verb: state.VerbApply}} {
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: statetest.Epoch, Kind: state.EventInstruct, Instruction: &v})
		if err == nil || len(next.Publishing().Instructed()) != state.MaxInstructed {
			t.Errorf("%s beside 1000 releases: %v", v.Verb, err)
		}
	}
	s = instructed(t, s, statetest.Epoch, state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.org.", To: "others"}) // the same again
	s = instructed(t, s, statetest.Epoch, state.Instruction{Verb: state.VerbImport, Publisher: "bind", Zone: "z0."})
	if n := len(s.Publishing().Instructed()); n != state.MaxInstructed {
		t.Errorf("%d in force", n)
	}
}

// A restored backup begins a freeze and releases zones as when it was made, except zones with a newer instruction. It never ends a freeze, and
// restores no other instruction.
func TestRestoredFreezeAndReleases(t *testing.T) {
	old := []state.Instructed{
		{Instruction: state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.org."}, Actor: "alice", Reason: "moved", At: statetest.Epoch},
		{Instruction: state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.net."}, Actor: "alice", Reason: "moved", At: statetest.Epoch},
		{Instruction: state.Instruction{Verb: state.VerbApply, Until: statetest.Epoch.Add(time.Hour)}},
	}
	s := instructed(t, &state.State{}, statetest.Epoch, state.Instruction{Verb: state.VerbImport, Publisher: "bind", Zone: "example.net."})
	restore := func(s *state.State, e state.Event) *state.State {
		t.Helper()
		e.Index, e.At, e.Kind, e.Spec = s.Index()+1, statetest.Epoch.Add(time.Minute), state.EventRestore, &rota.Spec{}
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	s = restore(s, state.Event{Instructed: old})
	if got := verbs(s.Publishing().Instructions("bind", "example.org.")); got != "release" || s.Publishing().Instructed()[1].Reason != "moved" || s.Publishing().Instructed()[1].Index != 2 {
		t.Errorf("released: %s, %+v", got, s.Publishing().Instructed())
	}
	if got := verbs(s.Publishing().Instructions("bind", "example.net.")); got != "import" {
		t.Errorf("what was taken over since: %s", got)
	}
	if s.Frozen() != nil {
		t.Error("frozen by a backup that was not")
	}
	s = restore(s, state.Event{Frozen: &rota.Freeze{At: statetest.Epoch, Actor: "bob", Reason: "why not"}})
	if f := s.Frozen(); f == nil || f.String() != "frozen by bob since 2026-01-01 00:01:00Z: why not" {
		t.Errorf("frozen: %v", f)
	}
	if s = restore(s, state.Event{}); s.Frozen() == nil {
		t.Error("thawed by a backup")
	}
}

// A spec from an older version gets the default MaxChange, and an invalid one is refused.
func TestMaxChange(t *testing.T) {
	spec := func(m rota.MaxChange, sites int) *rota.Spec {
		return &rota.Spec{Services: []rota.Service{{Name: "www.example.org.", Safety: rota.Safety{FailOpenBelow: 0.5, MaxChange: m, MaxSites: sites}}}}
	}
	s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: spec(rota.MaxChange{}, 0)})
	if err != nil || s.Service("www.example.org.").Safety.MaxChange != rota.DefaultMaxChange() {
		t.Errorf("%+v, %v", s.Service("www.example.org.").Safety, err)
	}
	for _, c := range []struct {
		of    rota.MaxChange
		sites int
		ok    bool
	}{
		{rota.MaxChange{Share: 1, Per: time.Second}, 1, true},
		{rota.MaxChange{Share: 0, Per: rota.MaxChangePer, MinRecords: 1}, 0, true},
		{rota.MaxChange{Share: 1.1, Per: time.Second}, 0, false},
		{rota.MaxChange{Share: -0.1, Per: time.Second}, 0, false},
		{rota.MaxChange{Share: 0.5}, 0, false},
		{rota.MaxChange{Share: 0.5, Per: rota.MaxChangePer + 1}, 0, false},
		{rota.MaxChange{Share: 0.5, Per: time.Second, MinRecords: -1}, 0, false},
		{rota.DefaultMaxChange(), -1, false},
	} {
		if err := state.ValidateSpec(*spec(c.of, c.sites)); (err == nil) != c.ok {
			t.Errorf("%+v, %d sites: %v", c.of, c.sites, err)
		}
	}
}

// A restored state is still frozen, with the verdicts of the beginning and of now.
func TestFreezeSurvives(t *testing.T) {
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	for _, line := range []string{"service www 192.0.2.1 192.0.2.2", "load", "verdict 192.0.2.1 up", "verdict 192.0.2.2 up", "freeze why", "verdict 192.0.2.2 down"} {
		if err := w.do(line); err != nil {
			t.Fatal(err)
		}
	}
	snap := w.state.Snapshot()
	if len(snap.FrozenVerdicts) != 2 || len(snap.Verdicts) != 2 || !slices.ContainsFunc(snap.Verdicts, func(v rota.Verdict) bool { return v.Status == rota.Down }) ||
		slices.ContainsFunc(snap.FrozenVerdicts, func(v rota.Verdict) bool { return v.Status != rota.Up }) {
		t.Errorf("%+v", snap)
	}
	w.replay()
}
