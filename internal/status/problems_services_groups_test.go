package status_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestDeadHostIsOneProblem(t *testing.T) {
	const host = "192.0.2.20"
	for _, unreachable := range []bool{true, false} {
		x := statustest.Newest(t)
		x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
			other := statustest.Service("www.example.org", host, "192.0.2.21", "192.0.2.22")
			check := *other.Endpoints[0].Checks[0].Check
			check.Port = 80
			other.Endpoints[0].Checks = []rota.Use{{Check: &check}}
			all.Services[2] = other
		})
		decide := func(s rota.Status, reasons ...string) {
			e := state.Event{At: ago(time.Minute), Kind: state.EventVerdicts}
			for i, name := range []rota.Name{statustest.API + ".", "www.example.org."} {
				endpoint := &x.State().Service(name).Endpoints[0]
				e.Verdicts = append(e.Verdicts, rota.Verdict{
					Target: endpoint.Target(endpoint.Checks[0]).ID, Status: s, Unreachable: unreachable && s == rota.Down,
					Votes: []rota.Vote{{Vantage: "ams", Status: s, Reason: reasons[i]}},
				})
			}
			x.Must(t, e)
		}
		x.Sources.Reports = nil
		decide(rota.Up, "", "")
		decide(rota.Down, "connect: refused", "connect: timed out")
		degraded := slices.DeleteFunc(x.Sources.View().Problems(), func(p problem.Problem) bool { return p.Kind != "degraded" })
		if want := map[bool]int{true: 1, false: 2}[unreachable]; len(degraded) != want {
			t.Errorf("unreachable %v: want %d problems:\n%s", unreachable, want, x.List())
		}
	}
}

func TestSharedFailureIsTheSameCause(t *testing.T) {
	problems := func(secondReason string) string {
		x := statustest.NewCluster(t)
		x.Fail(time.Minute, "198.51.100.10", statustest.Refused, "ams", "fra", "nyc")
		x.Fail(time.Minute, "198.51.100.11", secondReason, "ams", "fra", "nyc")
		return x.List()
	}
	shared := explain.AsShared(rota.Observation{Reason: statustest.Refused})
	got, want := problems(shared.Reason), problems(statustest.Refused)
	if got != want || want == "" {
		t.Errorf("the problems are\n%swant\n%s", got, want)
	}
}

func TestTitleGivesTheStateToServices(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
		all.Services = []rota.Service{
			statustest.Service("api.example.org", "192.0.2.20", "192.0.2.21"),
			statustest.Service("www.example.org", "192.0.2.20", "192.0.2.21"),
		}
	})
	x.FailAll(time.Minute, "192.0.2.20", "192.0.2.21")
	statustest.Mentions(t, x.Sources.View().Findings()[0].Title(), "2 services are DOWN (192.0.2.20 and 192.0.2.21 fail)")
}

func TestPanicWithoutFailedAddressesIgnoresNoCheck(t *testing.T) {
	for _, closed := range []bool{true, false} {
		x := statustest.Newest(t)
		x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
			all.Services = []rota.Service{
				statustest.Service("api.example.org", "192.0.2.20", "192.0.2.21", "192.0.2.22"),
				statustest.Service("www.example.org", "192.0.2.20", "192.0.2.21", "192.0.2.22"),
			}
		})
		e := state.Event{At: ago(time.Minute), Kind: state.EventVerdicts}
		for _, address := range []string{"192.0.2.21", "192.0.2.22"} {
			v := statustest.Verdict(address, rota.Down, statustest.Refused)
			v.Unreachable, v.Closed = closed, closed
			e.Verdicts = append(e.Verdicts, v)
		}
		x.Sources.Reports = nil
		x.Must(t, e)
		if list := x.List(); strings.Contains(list, "ignores the checks") == closed {
			t.Errorf("closed %v:\n%s", closed, list)
		}
	}
}

// An alias to a name of rota has a placeholder for an address, and a check that only carries the health of that name.
func TestFailedTargetIsShownByItsName(t *testing.T) {
	const target rota.Name = "proxy.example.org."
	x := statustest.Newest(t)
	edit := func(after time.Duration, isDown bool) {
		x.Edit(after, func(_ *rota.Service, all *rota.Spec) {
			for i, name := range []string{statustest.API, "cdn.example.net"} {
				v := statustest.Service(name, "192.0.2.21")
				v.Endpoints[0].Priority = 2
				alias := rota.Endpoint{Name: target, Alias: true, Monitor: rota.Placeholder(target), Weight: 1, Priority: 1}
				if isDown {
					check := &rota.Check{Name: string(rota.ConditionsOfTarget), Kind: rota.KindAgent, Timing: rota.DefaultTiming()}
					alias.Checks, alias.Conditions.Unready = []rota.Use{{Check: check}}, true
				}
				v.ByName = []rota.Endpoint{alias}
				all.Services[i] = v
			}
		})
	}
	edit(0, false)
	edit(time.Minute, true)
	x.Sources.Reports = func() []*rota.Report { return nil }
	if list := x.List(); !strings.Contains(list, "proxy.example.org in 2 services") || strings.Contains(list, rota.Placeholder(target).String()) {
		t.Errorf("the problems do not name the target:\n%s", list)
	}
	if v := viewOfAPI(x); len(v.Trials)+len(v.Unsaid) > 0 {
		t.Errorf("false notes: %q, %q", v.Trials, v.Unsaid)
	}
}
