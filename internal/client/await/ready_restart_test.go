package await

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

func TestMayReturn(t *testing.T) {
	type all = []status.EndpointView
	works := status.EndpointView{Service: "works", Verdict: rota.Up, Probed: true}
	unconfirmed := status.EndpointView{Verdict: rota.Up, Probed: true}
	probes := Probes{replies: map[rota.EndpointID]probeReply{EndpointID(works): {step: progress.Reached("")}}}
	down := status.EndpointView{Verdict: rota.Down, Probed: true}
	for name, c := range map[string]struct {
		endpoints all
		want      bool
	}{
		"a new probe has passed":    {all{works}, true},
		"only the verdict is up":    {all{unconfirmed}, false},
		"one name is not confirmed": {all{works, unconfirmed}, false},
		"one name is broken":        {all{works, down}, true},
		"all names are down":        {all{down, down}, false},
		"no probed check":           {all{{Verdict: rota.Up}}, true},
		"nobody can probe it":       {all{{Verdict: rota.Unknown}}, true},
		"a check on trial":          {all{{Verdict: rota.Down, Probed: true, Trial: true}}, true},
		"a replica":                 {all{{Verdict: rota.Down, Probed: true, Expected: true}}, true},
		"nothing would return":      {nil, true},
	} {
		if got := mayReturn(c.endpoints, probes.Step); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestReturnedBy(t *testing.T) {
	id := rota.EndpointID{Service: "www.example.test.", Address: netip.MustParseAddr("192.0.2.1")}
	only := func(a rota.Action) []rota.Override { return []rota.Override{{Endpoint: id, Action: a}} }
	for name, c := range map[string]struct {
		preview api.OverrideReply
		want    bool
	}{
		"a drain":                  {api.OverrideReply{Ended: only(rota.ActionDrain)}, true},
		"force down":               {api.OverrideReply{Ended: only(rota.ActionForceDown)}, true},
		"force up":                 {api.OverrideReply{Ended: only(rota.ActionForceUp)}, false},
		"another override remains": {api.OverrideReply{Ended: only(rota.ActionDrain), Standing: only(rota.ActionMaintenance)}, false},
	} {
		if got := returnedBy(c.preview)[id]; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestRegularProbeConfirmsUntilTheVerdictFalls(t *testing.T) {
	since := time.Now()
	var p Probes
	p.begin(since)
	e := status.EndpointView{Verdict: rota.Up, Probed: true, Confirms: true}
	for _, c := range []struct {
		when    string
		verdict rota.Status
		passed  time.Time
		want    bool
	}{
		{"a probe from before the restart", rota.Up, since.Add(-time.Second), false},
		{"a new probe", rota.Up, since.Add(time.Second), true},
		{"a single failure", rota.Up, time.Time{}, true},
		{"the verdict down, which keeps it out", rota.Down, time.Time{}, true},
		{"the verdict up without a pass at this node", rota.Up, time.Time{}, false},
	} {
		e.Verdict, e.Passed = c.verdict, c.passed
		if err := p.Ask(t.Context(), []status.EndpointView{e}); err != nil || p.Step(e).Done != c.want {
			t.Errorf("after %s: %+v, %v", c.when, p.Step(e), err)
		}
	}

	p.began, e.Passed = since.Add(-ResultWithin), since.Add(-time.Second)
	if p.awaitsRegularProbe(e) {
		t.Error("the wait for a regular probe has no end")
	}
}

// A minute of failures must have no break, and a failure of the node itself is such a break.
func TestOutvotedAfterAMinuteWithoutABreak(t *testing.T) {
	for name, c := range map[string]struct {
		between rota.Status
		want    bool
	}{
		"another failure": {rota.Down, true},
		"no result":       {rota.Unknown, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Probes
			p.begin(time.Now())
			e := status.EndpointView{Verdict: rota.Up, Probed: true, Confirms: true}
			for _, e.Last = range []rota.Status{rota.Down, c.between, rota.Down} {
				p.noteRegularProbe(e)
				time.Sleep(20 * time.Second)
			}
			if got := p.Step(e).Done; got != c.want {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestOtherAddressCountsOnlyWhileItIsUp(t *testing.T) {
	var p Probes
	p.begin(time.Now())
	ipv4 := status.EndpointView{
		Endpoint: netip.MustParseAddr("192.0.2.1"), Probed: true, Confirms: true, Passed: p.since.Add(time.Second),
	}
	ipv6 := status.EndpointView{Endpoint: netip.MustParseAddr("2001:db8::1"), Verdict: rota.Up, Probed: true}
	for _, c := range []struct {
		ipv4 rota.Status
		ipv6 rota.Class
		want bool
	}{
		{rota.Up, rota.ClassUnroutable, true},
		{rota.Up, rota.ClassRefused, false},
		{rota.Down, rota.ClassUnroutable, false},
	} {
		ipv4.Verdict, ipv6.Class = c.ipv4, c.ipv6
		p.noteRegularProbe(ipv4)
		if got := p.Step(ipv6).Done; got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
