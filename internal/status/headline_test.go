package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The headline, the cause, the row of the service and the title of a message must not have different words for one state.
func TestOneStateHasOneWord(t *testing.T) {
	const name = statustest.API
	for what, c := range map[string]struct {
		layout               func(*rota.Service)
		stalled              bool
		dead                 []string
		headline, cause, row string
		text, title          string
	}{
		"one of two": {
			layout: twoActive, dead: []string{first},
			headline: first + " is down", cause: "degraded", row: "degraded", text: "Clients get " + second,
		},
		"the main server": {
			layout: withBackup, dead: []string{first},
			headline: first + " is down", cause: "failed over", row: "failed over",
			text: name + " failed over to " + second, title: name + " failed over",
		},
		"the standby": {
			layout: withBackup, dead: []string{second},
			headline: second + " is down", cause: "host down", row: "up", text: "Clients get " + first,
		},
		"one of two stays in the DNS": {
			layout: twoActive, stalled: true, dead: []string{first},
			headline: "fails for some clients", cause: "outage", row: "outage", text: "REFUSED", title: name + " has an outage",
		},
		"the main server stays in the DNS": {
			layout: withBackup, stalled: true, dead: []string{first},
			headline: name + " is down", cause: "down", row: "down", text: "REFUSED", title: name + " is DOWN",
		},
	} {
		t.Run(what, func(t *testing.T) {
			x := withLayout(t, c.layout)
			if c.stalled {
				stall(x)
			}
			x.FailAll(time.Minute, c.dead...)
			if !c.stalled {
				x.InStep("cf")
			}
			v := x.Sources.View()
			d := v.Digest()
			if len(d.Causes) != 1 || d.Causes[0].Label != c.cause || d.Services[0].Service.Label() != c.row {
				t.Fatalf("want one cause %q above the row %q, got %q: %+v", c.cause, c.row, d.Services[0].Service.Label(), d.Causes)
			}
			statustest.Mentions(t, d.Headline.Title, c.headline)
			statustest.Mentions(t, d.Causes[0].Text, c.text)
			statustest.Mentions(t, v.Findings()[0].Title(), c.title)
		})
	}
}

func TestHeadlineNamesADrainedServer(t *testing.T) {
	x := withLayout(t, withBackup)
	x.Override(time.Minute, "tom", "deploy", rota.ActionDrain, statustest.API, first)
	x.InStep("cf")
	statustest.Mentions(t, x.Sources.View().Digest().Headline.Title, first+" is drained")

	x.FailAll(2*time.Minute, second)
	x.InStep("cf")
	d := x.Sources.View().Digest()
	statustest.Mentions(t, d.Headline.Title, "do not stop "+first)
	statustest.Mentions(t, d.Causes[0].Label, "last resort")
	statustest.Mentions(t, d.Services[0].Service.Label(), "last resort")
}

func TestDrainOfARemovedEndpointLeavesTheHeadline(t *testing.T) {
	x := withLayout(t, withBackup)
	x.Override(time.Minute, "tom", "scrapped", rota.ActionDrain, statustest.API, first)
	x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) { api.Endpoints = api.Endpoints[1:] })
	x.InStep("cf")
	v := x.Sources.View()
	if len(v.State.Overrides()) == 0 {
		t.Fatal("the drain must wait for its server")
	}
	statustest.Mentions(t, v.Digest().Headline.Title, "!drained", "!override")
}

func TestDigestSaysThatNoServerIsLeft(t *testing.T) {
	x := withLayout(t, withBackup)
	x.FailAll(time.Minute, first)
	x.InStep("cf")
	x.Judged(readiness.Finding{Result: readiness.Fails, Severity: readiness.Risk, Cause: readiness.StandbyDown})
	statustest.Mentions(t, x.Sources.View().Digest().Failover, "not ready for 1 name while "+first+" is down")
}
