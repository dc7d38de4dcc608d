package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestChangeByTimeNamesItsTimer(t *testing.T) {
	const address = "192.0.2.20"
	override := func(a rota.Action) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) { x.Override(time.Minute, "tom", "work", a, statustest.API, address) }
	}
	for _, c := range []struct {
		want   string
		before func(*statustest.Cluster)
	}{
		{"added (checks pass, and min_hold is over)", func(x *statustest.Cluster) {
			x.FailAll(time.Minute, address)
			x.Recover(time.Minute+time.Second, address)
		}},
		{"added (an override expired)", override(rota.ActionDrain)},
		{"added (maintenance ended)", override(rota.ActionMaintenance)},
		{"removed (an override expired)", func(x *statustest.Cluster) {
			override(rota.ActionForceUp)(x)
			x.FailAll(2*time.Minute, address)
		}},
	} {
		x := statustest.Newest(t)
		c.before(x)
		x.Must(t, state.Event{At: x.State().Deadline(), Kind: state.EventTick})
		statustest.Mentions(t, x.Sources.View().LatestChanges("", 1), address+" "+c.want)
		statustest.Mentions(t, status.EventText(x.Records(0, 1)[0]), "!a time limit")
	}
}
