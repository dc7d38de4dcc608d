package discover

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

var connects = rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}

func (w *world) mustApply(e state.Event) {
	w.t.Helper()
	if err := w.apply(e); err != nil {
		w.t.Fatal(err)
	}
}

// twoNames returns a world in which www.test has a.test and b.test, with a check.
func twoNames(t *testing.T, alias bool) *world {
	w, v := newWorld(t), rota.Service{Name: "www.test.", TTL: 30, Safety: rota.DefaultSafety()}
	for _, n := range []rota.Name{"a.test.", "b.test."} {
		v.ByName = append(v.ByName, rota.Endpoint{Name: n, Weight: 1, Alias: alias, Checks: []rota.Use{{Check: &connects}}})
	}
	w.mustApply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}})
	w.mustApply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	w.set("a.test.", "192.0.2.1")
	w.set("b.test.", "192.0.2.9")
	return w
}

func TestFormerAddressThatFailsIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := twoNames(t, false)
		w.set("a.test.", "192.0.2.1 192.0.2.2 192.0.2.3")
		w.run(func(*Names) {
			time.Sleep(time.Second)
			w.set("a.test.", "192.0.2.4")
			time.Sleep(time.Minute)
			w.mustApply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
				Endpoint: rota.EndpointID{Service: "www.test.", Address: netip.MustParseAddr("192.0.2.3")}, Action: rota.ActionDrain, Author: "ops", Reason: "work",
				Set: time.Now(), Expires: time.Now().Add(time.Hour),
			}}})
			for _, a := range addresses("1 3 4") {
				w.mustApply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(a, connects).ID, Status: rota.Down}}})
			}
			for _, wait := range []time.Duration{time.Second, 3 * time.Minute} {
				time.Sleep(wait)
				w.expect("2 has not failed, 3 is drained, and the name has 4", "192.0.2.2 192.0.2.3 192.0.2.4 192.0.2.9")
			}
			w.set("a.test.", "192.0.2.1")
			time.Sleep(time.Minute)
			w.expect("it has moved back", "192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.9")
		})
	})
}

func TestAliasThatDoesNotResolve(t *testing.T) {
	for _, failure := range []string{"fails", "hangs", ""} {
		synctest.Test(t, func(t *testing.T) {
			w := twoNames(t, true)
			w.ttl = longestWait
			after := func(wait time.Duration, when string, failing bool, wantEvents int) {
				t.Helper()
				_, _, before := w.counts()
				time.Sleep(wait)
				_, _, events := w.counts()
				if got := w.names().State().Resolved(); got.Of("a.test.").Failing != failing || got.Of("b.test.").Failing || events-before != wantEvents {
					t.Errorf("%q, %s: %v after %d events", failure, when, got, events-before)
				}
			}
			w.run(func(*Names) {
				after(time.Second, "both resolve", false, 1)
				w.set("a.test.", failure)
				after(longestWait+leastWait+2*lookupTimeout, "a fails", true, 1)
			})
			w.run(func(*Names) {
				after(time.Hour, "a new leader", true, 0)
				w.set("a.test.", "192.0.2.1")
				after(2*time.Minute, "a is back", false, 1)
				w.set("a.test.", failure)
				w.set("b.test.", failure)
				after(time.Hour, "the resolver fails", false, 0)
				w.set("a.test.", "192.0.2.1")
				w.set("b.test.", "192.0.2.9")
				after(time.Hour, "the resolver is back", false, 0)
				w.set("a.test.", failure)
				after(time.Hour, "a fails again", true, 1)
				w.set("b.test.", failure)
				after(time.Hour, "b was only in the resolver's cache", false, 1)
			})
		})
	}
}

func TestNodeThatAbstainsTakesNoAliasDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := twoNames(t, true)
		w.ttl = time.Minute
		w.run(func(*Names) { time.Sleep(time.Second) })
		w.set("a.test.", "fails")
		names := w.names()
		names.Abstains = func() bool { return true }
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if names.Run(ctx); w.state.Resolved().Of("a.test.").Failing {
			t.Error("the alias is down")
		}
	})
}

func TestFailedLookupThatChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		alias   bool
		ttl     time.Duration
		leadsTo rota.Name
	}{
		"no alias":                   {false, time.Minute, ""},
		"the other is in /etc/hosts": {true, 0, ""},
		"it leads to a service":      {true, time.Minute, "www.test."},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := twoNames(t, c.alias)
			if w.ttl, w.aliases["a.test."] = c.ttl, c.leadsTo; c.leadsTo == "" {
				w.set("a.test.", "fails")
			}
			w.run(func(*Names) { time.Sleep(time.Hour) })
			if w.events != 1 {
				t.Errorf("%s: %v after %d events", name, w.state.Resolved(), w.events)
			}
		})
	}
}

// BenchmarkAliases measures the first lookups of aliases while the resolver fails. The time for each alias must not grow
// with their number.
func BenchmarkAliases(b *testing.B) {
	for _, count := range []int{600, 6000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			w := newWorld(b)
			services := make([]rota.Service, count)
			for i := range services {
				alias := rota.Endpoint{Name: rota.Name(fmt.Sprintf("cdn%05d.test.", i)), Weight: 1, Alias: true}
				name := rota.Name(fmt.Sprintf("s%05d.test.", i))
				services[i] = rota.Service{Name: name, TTL: 30, Safety: rota.DefaultSafety(), ByName: []rota.Endpoint{alias}}
				w.set(string(alias.Name), "fails")
			}
			w.mustApply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}})
			w.mustApply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services}})
			for b.Loop() {
				w.run(func(n *Names) {
					for len(n.Troubles()) < count {
						time.Sleep(10 * time.Millisecond)
					}
				})
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*count), "µs/alias")
		})
	}
}

// Only the last lookup of a name shows that the resolver works, so its failure or removal withdraws that evidence.
func TestResolvedSinceFollowsTheLastLookups(t *testing.T) {
	n := &Names{found: map[rota.Name]*found{}}
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	wantNewest := func(when string, second int) {
		t.Helper()
		if !n.resolvedSince(at(second)) || n.resolvedSince(at(second+1)) {
			t.Errorf("%s: the newest lookup is %+v, want that of second %d", when, n.newest, second)
		}
	}
	n.set(t.Context(), "c.test.", &found{fromDNS: true, began: at(3)})
	n.set(t.Context(), "a.test.", &found{fromDNS: true, began: at(1)})
	n.set(t.Context(), "b.test.", &found{fromDNS: true, began: at(2)})
	wantNewest("all resolve", 3)
	n.set(t.Context(), "c.test.", &found{failed: true, began: at(4)})
	wantNewest("c fails", 2)
	n.forget("b.test.")
	wantNewest("b is removed", 1)
}

// If saysTheSame missed a difference, the state would not follow that lookup.
func TestSaysTheSameSeesEveryDifference(t *testing.T) {
	some := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	for _, f := range []found{{addresses: some}, {former: some}, {failed: true}, {fromDNS: true}, {aliasFails: true}} {
		if f.saysTheSame(&found{}) {
			t.Errorf("%+v counts as an empty result", f)
		}
	}
	if later := (found{began: time.Now(), ended: time.Now()}); !later.saysTheSame(&found{}) {
		t.Error("the time of a lookup counts as a difference")
	}
}
