package configfile

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const oneService = "services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}}\n"

func TestEditedSince(t *testing.T) {
	had := Mark{Meaning: "a", Files: "a", Marks: "a", Quorum: "a", Zones: "a", Records: "a", Variables: "a", EmptyVariables: 1}
	for name, tt := range map[string]struct {
		change func(had, now *Mark)
		want   bool
	}{
		"nothing":                   {func(_, _ *Mark) {}, false},
		"a comment":                 {func(_, m *Mark) { m.Files = "b" }, false},
		"another reading":           {func(_, m *Mark) { m.Meaning = "b" }, false},
		"an edit":                   {func(_, m *Mark) { m.Meaning, m.Files = "b", "b" }, true},
		"a written key":             {func(_, m *Mark) { m.Marks, m.Files = "b", "b" }, true},
		"a written quorum":          {func(_, m *Mark) { m.Quorum, m.Files = "b", "b" }, true},
		"other zones":               {func(_, m *Mark) { m.Zones = "b" }, true},
		"other records":             {func(_, m *Mark) { m.Records = "b" }, true},
		"an upgrade and a comment":  {func(had, _ *Mark) { *had = Mark{Meaning: "a", Files: "b"} }, false},
		"a new token":               {func(_, m *Mark) { m.Meaning, m.Variables = "b", "b" }, true},
		"a variable gets a value":   {func(_, m *Mark) { m.Meaning, m.Variables, m.EmptyVariables = "b", "b", 0 }, true},
		"a variable loses a value":  {func(_, m *Mark) { m.Meaning, m.Variables, m.EmptyVariables = "b", "b", 2 }, false},
		"a variable of this node":   {func(_, m *Mark) { m.Variables = "b" }, false},
		"no stored hash of a token": {func(had, m *Mark) { had.Variables, m.Meaning = "", "b" }, false},
	} {
		had, now := had, had
		tt.change(&had, &now)
		if got := now.editedSince(had); got != tt.want {
			t.Errorf("%s: edited is %v", name, got)
		}
	}
}

func TestWhatCountsAsAnEdit(t *testing.T) {
	const frame = "node: {name: n0, site: s0}\ncluster: {election: raft}\n" + ownZone
	first := parsed(t, frame+oneService)
	mark, err := new(hasher).markOf(first)
	if err != nil {
		t.Fatal(err)
	}
	const meaning = "a8617335be9f336f5c5d6abcfe261d15263449028db622ebb24574416e66c418" // as an earlier release stored it
	present := Marks{Mark: mark}
	earlier := Marks{Mark: Mark{Meaning: meaning, Files: mark.Files}}
	commented := parsed(t, frame+oneService+"# a remark\n")
	edited := parsed(t, frame+"services: {www.example.test: {endpoints: [192.0.2.1]}}\n")
	readAnew := *first
	readAnew.Spec.Offer = "as another release reads the same file"
	for name, tt := range map[string]struct {
		stored Marks
		file   *config.Config
		want   bool
	}{
		"the same file":                {present, first, false},
		"a comment":                    {present, commented, false},
		"another endpoint":             {present, edited, true},
		"a node that has just joined":  {Marks{}, edited, false},
		"an upgrade":                   {earlier, first, false},
		"an upgrade and a comment":     {earlier, commented, false},
		"an upgrade and an edit":       {earlier, edited, true},
		"another meaning of same file": {present, &readAnew, false},
	} {
		f := File{Config: tt.file}
		err := new(hasher).markFile(&f, tt.stored)
		if got := tt.stored.showEdit(&f); err != nil || got != tt.want {
			t.Errorf("%s: edited is %v (%v), want %v", name, got, err, tt.want)
		}
	}
}

// A node compares its file again if anything in the configuration in force has changed, not only services.
func TestConfigDifferenceIsOfOneConfiguration(t *testing.T) {
	in := rota.Spec{Services: []rota.Service{{Name: "www.example.org.", Safety: rota.DefaultSafety()}}, Static: "a"}
	apply := func(st *state.State) *state.State {
		next, err := st.Apply(state.Event{Index: st.Index() + 1, At: time.Now(), Kind: state.EventSpec, Spec: &in})
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	st := apply(new(state.State))
	d := comparison{}.update(st, new(config.Config))
	if !d.isOf(st) {
		t.Error("the same configuration is compared again")
	}
	if in.Static = "b"; d.isOf(apply(st)) {
		t.Error("other static records are not compared")
	}
	if in.Static, in.Services[0].TTL = "a", 60; d.isOf(apply(st)) {
		t.Error("another service is not compared")
	}
}
