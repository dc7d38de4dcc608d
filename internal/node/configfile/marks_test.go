package configfile

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const oneService = "services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}}\n"

func TestWhatCountsAsAnEdit(t *testing.T) {
	const frame = "node: {name: n0, site: s0}\ncluster: {election: raft}\n" + ownZone
	first := parsed(t, frame+oneService)
	mark, err := new(hasher).markOf(first)
	if err != nil {
		t.Fatal(err)
	}
	const meaning = "a8617335be9f336f5c5d6abcfe261d15263449028db622ebb24574416e66c418" // as an earlier release stored it
	present := Marks{Mark: mark}
	earlier := Marks{Mark: Mark{ConfigHashes: state.ConfigHashes{Meaning: meaning, Files: mark.Files}}}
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
