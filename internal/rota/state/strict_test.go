package state_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// priorityOf returns the priority of an address in these tests, which is its last digit.
func priorityOf(a netip.Addr) byte { return a.As16()[15] }

// Once a standby that is not down has been in the answer, no better priority is answered before a failback.
func TestStrictHoldNeverYields(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		one := func(of ...string) string { return rapid.SampledFrom(of).Draw(r, "word") }
		w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
		do := func(lines ...string) {
			for _, line := range lines {
				r.Log(w.now.Sub(statetest.Epoch), line)
				if err := w.do(line); err != nil {
					r.Fatalf("%s: %v", line, err)
				}
			}
		}
		addresses := strings.Fields("192.0.2.1 192.0.2.2" + one("", " 192.0.2.3") + one("", " 198.51.100.1") +
			one("", " 2001:db8::1", " 2001:db8::1 2001:db8::2", " 2001:db8::1 2001:db8::3"))
		service := "service www.example.org"
		for _, a := range addresses {
			service += fmt.Sprintf(" %s,priority=%d", a, priorityOf(netip.MustParseAddr(a)))
		}
		service += " strict" + one("", " together") + one("", " hold 30s") + one("", " on_all_down all", " on_all_down none")
		do(fmt.Sprint("format ", rota.NewestFormat), service, "load", "verdict all up")
		used := byte(1)
		for range 25 {
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 60).Draw(r, "seconds")) * time.Second)
			address := one(addresses...)
			endpoint := "www.example.org/" + address + " 2m test"
			do("tick", one("verdict "+address+" up", "verdict "+address+" down", "verdict "+address+" draining", "verdict all down", "verdict all up",
				"drain "+endpoint, "maintenance "+endpoint, "force-up "+endpoint, "force-down "+endpoint, "restart"))
			answer := w.state.Records(localName).Addresses()
			for _, a := range answer {
				if m := w.state.Selection(localName).Candidate(a); m.EffectiveHealth() != rota.Down {
					used = max(used, priorityOf(a))
				}
			}
			if slices.ContainsFunc(answer, func(a netip.Addr) bool { return priorityOf(a) < used }) {
				r.Fatalf("priority %d has had clients, and the answer is %v", used, answer)
			}
		}
		do("verdict all up", "at 10h tick", "failback www.example.org")
		if answer := w.state.Records(localName).Addresses(); !slices.Contains(answer, netip.MustParseAddr("192.0.2.1")) {
			r.Fatalf("after the failback, the answer is %v", answer)
		}
	})
}

func TestStrictHoldAndEdits(t *testing.T) {
	const (
		service = "service www.example.org "
		pair    = service + "192.0.2.1,priority=1 192.0.2.2,priority=2"
		failed  = pair + " strict; load; verdict all up; verdict 192.0.2.1 down; at 1h verdict all up; "
	)
	for name, x := range map[string]struct{ story, want string }{
		"the main server is down at the first start": {
			pair + " strict; load; verdict 192.0.2.1 down; verdict 192.0.2.2 up; at 1h verdict all up", "[192.0.2.2]",
		},
		"a service becomes strict at its standby": {
			pair + "; load; verdict all up; verdict 192.0.2.1 down; " + pair + " strict; load; at 1h verdict all up", "[192.0.2.2]",
		},
		"a new main server is added": {
			service + "192.0.2.2,priority=2 strict; load; verdict all up; " + pair + " strict; load; at 1h verdict all up", "[192.0.2.2]",
		},
		"the standby is replaced":       {failed + service + "192.0.2.1,priority=1 192.0.2.3,priority=2 strict; load", "[192.0.2.2]"},
		"the standby is removed":        {failed + service + "192.0.2.1,priority=1 strict; load; at 2h tick", "[192.0.2.2]"},
		"a failback after that removal": {failed + service + "192.0.2.1,priority=1 strict; load; failback www.example.org", "[192.0.2.1]"},
		"the roles are swapped": {
			failed + service + "192.0.2.1,priority=2 192.0.2.2,priority=1 strict; load; verdict 192.0.2.2 down", "[192.0.2.1]",
		},
		"an early failback": {
			pair + " strict; load; verdict all up; verdict 192.0.2.1 down; failback www.example.org; at 1h verdict all up", "[192.0.2.1]",
		},
		"only the standby has IPv6": {pair + " 2001:db8::2,priority=2 strict; load; verdict all up", "[192.0.2.1]"},
		"and it takes over":         {pair + " 2001:db8::2,priority=2 strict; load; verdict all up; verdict 192.0.2.1 down", "[192.0.2.2 2001:db8::2]"},
		"a dead standby is removed": {failed + "verdict 192.0.2.2 down; " + service + "192.0.2.1,priority=1 strict; load", "[192.0.2.2]"},
		"the standby starts late": {
			pair + " strict; load; verdict all up; verdict all down; drain www.example.org/192.0.2.1 1h test; verdict 192.0.2.2 up; " +
				"at 2h verdict all up; tick", "[192.0.2.2]",
		},
		"a failback waits for both families": {
			pair + " 2001:db8::1,priority=1 2001:db8::2,priority=2 strict; load; verdict all up; verdict 2001:db8::1 down; failback www.example.org",
			"[192.0.2.2 2001:db8::2]",
		},
		"a slow start":               {pair + " strict slow_start 10m; load; verdict all up; verdict 192.0.2.1 down; at 1h verdict all up; failback www.example.org", "[192.0.2.1]"},
		"a downgrade keeps the hold": {failed + "format 9; at 2h verdict all up", "[192.0.2.2]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := afterStory(t, x.story)
			if got := fmt.Sprint(w.state.Records(localName).Addresses()); got != x.want {
				t.Errorf("the answer is %s, want %s", got, x.want)
			}
		})
	}
}

// The standby does not listen on IPv6. Usually an address that was never up replaces no records.
func TestStrictHoldReplacesRecordsOfBothFamilies(t *testing.T) {
	w := afterStory(t, "service www.example.org 192.0.2.1,priority=1 2001:db8::1,priority=1 192.0.2.2,priority=2 2001:db8::2,priority=2 strict; "+
		"load; verdict 2001:db8::2 down; verdict 192.0.2.2 up; verdict 192.0.2.1 up; verdict 2001:db8::1 up; verdict 192.0.2.1 down")
	wants := w.state.WantsOf(w.state.Service(localName), rota.DefaultPlace)
	if len(wants) != 2 || wants[1].Unproven || slices.Contains(wants[1].Set.Data, "2001:db8::1") {
		t.Errorf("publishers get %+v", wants)
	}
}

func afterStory(t *testing.T, story string) *scenario {
	t.Helper()
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	for line := range strings.SplitSeq(fmt.Sprint("format ", rota.NewestFormat, "; ", story), "; ") {
		if err := w.do(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return w
}

func TestDowngradeListsStrictFailback(t *testing.T) {
	w := afterStory(t, "service www.example.org 192.0.2.1,priority=1 192.0.2.2,priority=2 strict; load")
	const want = "[policy.failback: strict, which becomes manual (www.example.org)]"
	if got := fmt.Sprint(w.state.FormatLosses(9)); got != want {
		t.Errorf("the losses are %s, want %s", got, want)
	}
}

func TestStateKnowsWhenAHoldHasYielded(t *testing.T) {
	const held = "service www.example.org 192.0.2.1,priority=1 192.0.2.2,priority=2 manual; load; verdict all up; " +
		"verdict 192.0.2.1 down; at 1h verdict all up"
	const yielded = held + "; verdict 192.0.2.2 down; at 2h tick"
	for story, want := range map[string]bool{
		held:                                false,
		held + "; failback www.example.org": false,
		yielded:                             true,
		yielded + "; restart":               true,
		yielded + "; format 9":              false,
		yielded + "; at 3h failback www.example.org": false,
	} {
		if at := afterStory(t, story).state.YieldedAt(localName); at.IsZero() == want {
			t.Errorf("%s: it has yielded at %v, want %t", strings.TrimPrefix(story, held), at, want)
		}
	}
}

// The release of 1 January 2027 refuses a stored state with a cause that it does not know.
func TestDisputeIsStoredForOlderVersions(t *testing.T) {
	for _, more := range []string{"", " nearest"} {
		w := afterStory(t, "site fra default; site lon GB; service www.example.org 192.0.2.1,site=fra 192.0.2.2,site=lon"+more+"; load; verdict all up")
		v := w.state.Verdict(w.state.Catalog().RequiredOf(localName)[0][0])
		v.Disputed = true
		if err := w.apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}}); err != nil {
			t.Fatal(err)
		}
		if stored := string(asJSON(t, w.state.Snapshot())); strings.Contains(stored, `cause":"disputed"`) || strings.Contains(stored, `cause": "disputed"`) {
			t.Errorf("the stored state has the new cause: %s", stored)
		}
		for _, step := range []struct{ line, want string }{{"restart", "disputed"}, {"at 1h format 9", ""}} {
			if err := w.do(step.line); err != nil {
				t.Fatal(err)
			}
			m := w.state.SelectionFor(localName, rota.DefaultPlace).Candidate(netip.MustParseAddr("192.0.2.1"))
			if m.Cause.String() != step.want {
				t.Errorf("after %q the cause is %q, want %q", step.line, m.Cause, step.want)
			}
		}
	}
}
