package status_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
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
		statustest.Mentions(t, eventtext.Summary(x.Records(0, 1)[0]), "!a time limit")
	}
}

// A verdict that only tells another kind of failure does not read like a new fall.
func TestVerdictThatWasDownBefore(t *testing.T) {
	v := statustest.Verdict("192.0.2.20", rota.Down, statustest.Refused)
	for after, want := range map[time.Duration]string{time.Millisecond: " DOWN", time.Minute: " DOWN since " + statustest.Start.UTC().Format(time.DateTime+"Z")} {
		if got := eventtext.Summary(explain.Record{Event: state.Event{At: statustest.Start.Add(after), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}}}); !strings.HasSuffix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// After a failover without a leader, only the write of the old answer is in the log.
func TestLastChangeCountsWrites(t *testing.T) {
	x := statustest.Newest(t)
	at := statustest.Start.Add(5 * time.Minute)
	back := rota.Change{Old: statustest.Addresses(statustest.API, "192.0.2.22"), New: statustest.Addresses(statustest.API, "192.0.2.20")}
	written := &state.Published{Publisher: "cf", Zone: "example.org.", Changes: []rota.Change{back}}
	x.Must(t, state.Event{At: at, Kind: state.EventPublished, Published: written})
	v := x.Sources.View()
	if s := v.Service(v.State.Service(statustest.API + ".")); !s.LastChange().Equal(at) || !s.Changed.Before(at) {
		t.Errorf("the answer has changed at %v, and the last change was at %v", s.Changed, s.LastChange())
	}
}
