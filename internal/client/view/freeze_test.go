package view

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func TestFrozen(t *testing.T) {
	frozen := new(rota.Freeze)
	for i, c := range []struct {
		answer       status.FreezeView
		here, byFile bool
		want         string
	}{
		{status.FreezeView{Cluster: frozen, Event: 7}, false, true, "the cluster: FROZEN, event 7\n"},
		{status.FreezeView{Node: frozen}, true, true, ""},
		{status.FreezeView{Node: frozen}, true, false, "this node: FROZEN\n"},
		{status.FreezeView{Node: frozen, Trouble: "no leader"}, false, true, "the cluster: NOT REACHED: no leader\nFreeze the other nodes one by one, or repeat the command when there is a leader.\n"},
	} {
		if got := Frozen(c.answer, c.here, c.byFile); got != c.want {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestThawed(t *testing.T) {
	frozen := new(rota.Freeze)
	for i, c := range []struct {
		answer status.FreezeView
		here   bool
		want   string
		code   int
	}{
		{status.FreezeView{}, false, "thawed", exitcode.OK},
		{status.FreezeView{Node: frozen}, true, "", exitcode.Failed},
		{status.FreezeView{Cluster: frozen}, false, "", exitcode.NoLeader},
		{status.FreezeView{Cluster: frozen}, true, "thawed", exitcode.OK},
		{status.FreezeView{Trouble: "no leader"}, false, "this node: thawed\nthe cluster: NOT REACHED: no leader", exitcode.OK},
	} {
		if got, err := Thawed(c.answer, c.here); got != c.want || exitcode.Of(err) != c.code {
			t.Errorf("case %d: got %q and %v, want %q and exit code %d", i, got, err, c.want, c.code)
		}
	}
}
