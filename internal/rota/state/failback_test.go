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
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// After a failover, no failure or drain brings clients to the main site while the last standby is up.
func TestOnlyAPersonEndsAFailover(t *testing.T) {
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
		w.begin()
		do("site fra default next=lon", "site lon GB next=nyc", "site nyc US next=lon",
			"service www.example.org 192.0.2.1,site=fra,priority=1 2001:db8::1,site=fra,priority=1 192.0.2.2,site=lon,priority=2 192.0.2.3,site=nyc,priority=3"+
				one("", " 2001:db8::3,site=nyc,priority=3")+" manual"+one("", " nearest")+one("", " together")+one("", " hold 30s"),
			"load", "verdict all up", "verdict 192.0.2.1 down", "verdict 2001:db8::1 down")
		for range 15 {
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 60).Draw(r, "seconds")) * time.Second)
			address := one("192.0.2.1", "2001:db8::1", "192.0.2.2")
			endpoint := "www.example.org/" + address
			do("tick", one("verdict "+address+" up", "verdict "+address+" down", "drain "+endpoint+" 2m test", "maintenance "+endpoint+" 2m test",
				"drain www.example.org/192.0.2.3 2m test", "restart"))
			for p := range w.state.Catalog().SiteMap().Places() {
				sel := w.state.SelectionFor(localName, p)
				if slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return m.Serves() && m.Address.As16()[15] == 1 }) {
					r.Fatalf("place %d gets %v", p, w.state.RecordsFor(localName, p).Addresses())
				}
			}
		}
	})
}

// failedOver returns a state in which the clients of fra stay at lon, although all sites are up.
func failedOver(t *testing.T, more string) *scenario {
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	w.begin()
	for _, line := range []string{
		"site fra default next=lon", "site lon GB", "site nyc US",
		"service www.example.org 192.0.2.1,site=fra 192.0.2.2,site=lon" + more + " nearest manual",
		"load", "verdict all up", "verdict 192.0.2.1 down", "at 1h verdict all up",
	} {
		if err := w.do(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return w
}

func TestRoutesNameHeldSites(t *testing.T) {
	for more, want := range map[string]string{"": "[lon] [fra] []", " 192.0.2.3,site=nyc": "[lon] [nyc] [fra]"} {
		r := failedOver(t, more).state.Routes(localName)[rota.DefaultPlace]
		if got := fmt.Sprint(r.Serving, r.Standby, r.Held); got != want {
			t.Errorf("serving, standby and held: %s, want %s", got, want)
		}
	}
}

func TestOnlyRoutineWorkOnTheLastStandbyIsRefused(t *testing.T) {
	w := failedOver(t, "")
	id, _ := parseID("www.example.org/192.0.2.2")
	for action, want := range map[rota.Action]int{rota.ActionDrain: 1, rota.ActionMaintenance: 1, rota.ActionForceDown: 0} {
		if got := w.state.OverrideRules().OnlyDownLeft([]rota.Override{{Endpoint: id, Action: action}}, "", w.now); len(got) != want {
			t.Errorf("%s is refused for %v", action, got)
		}
	}
}

const (
	keptMain    = " 192.0.2.1,priority=1"
	keptStandby = " 192.0.2.2,priority=2"
	keptFailure = "verdict all up; verdict 192.0.2.1 down; at 1h verdict all up"
)

// sourcesOfEndpoints put the services of a scenario in force, as each source does it.
var sourcesOfEndpoints = map[string]func(w *scenario) error{
	"file": func(w *scenario) error { return w.do("load") },
	"discovery": func(w *scenario) error {
		found := &rota.Discovered{Source: "files", Services: w.spec.Services}
		if len(found.Services) == 0 {
			found.Gone = []rota.Name{localName}
		}
		return w.apply(state.Event{Kind: state.EventDiscover, Discovered: found})
	},
	"API": func(w *scenario) error {
		added := &state.Added{Service: rota.Service{Name: localName}}
		for _, v := range w.spec.Services {
			added.Service, added.Settings = v, "{}"
			for _, e := range v.Endpoints {
				added.Endpoints = append(added.Endpoints, state.AddedEndpoint{Key: e.Address.String()})
			}
		}
		return w.apply(state.Event{Kind: state.EventService, Added: []state.AddedChange{w.state.Revision().ChangeTo(added)}})
	},
}

// playWithSource plays a story in which "has ENDPOINTS" defines the service through a source, and "gone" removes it.
func playWithSource(t *testing.T, source, policy, story string) *scenario {
	t.Helper()
	w := afterStory(t, "load")
	for line := range strings.SplitSeq(story, "; ") {
		switch word, endpoints, _ := strings.Cut(line, " "); word {
		case "has":
			w.play("service www.example.org " + endpoints + " " + policy)
		case "gone":
			w.spec.Services = nil
		default:
			w.play(line)
			continue
		}
		if err := sourcesOfEndpoints[source](w); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return w
}

func TestHoldBelongsToTheName(t *testing.T) {
	const (
		both          = "has" + keptMain + keptStandby
		failed        = both + "; " + keptFailure + "; "
		withoutMain   = "has" + keptStandby + "; "
		again         = both + "; verdict all up"
		main, standby = "[192.0.2.1]", "[192.0.2.2]"
	)
	for name, x := range map[string]struct{ story, manual, strict string }{
		"the main server is lost":         {withoutMain + "restart; at 900h tick; " + again, standby, standby},
		"it returns at a new address":     {withoutMain + "has 192.0.2.9,priority=1" + keptStandby + "; verdict all up", standby, standby},
		"the standby is lost":             {"has" + keptMain + "; " + again, standby, standby},
		"the service is lost":             {"gone; restart; " + again, standby, standby},
		"it has no verdicts yet":          {"gone; " + both, standby, standby},
		"the main server is probed first": {"gone; " + both + "; verdict 192.0.2.1 up", standby, standby},
		"it returns step by step":         {"gone; has" + keptMain + "; verdict all up; " + again, standby, standby},
		"it is lost step by step":         {withoutMain + "gone; " + again, standby, standby},
		"both get new addresses": {
			"gone; has 192.0.2.8,priority=1 192.0.2.9,priority=2; verdict all up", "[192.0.2.9]", "[192.0.2.9]",
		},
		"a failback ends it":              {"gone; " + again + "; failback www.example.org", main, main},
		"the standby is missing too long": {"has" + keptMain + "; at 65m tick; " + again, main, standby},
		"the service is missing too long": {"gone; at 169h tick; " + again, main, main},
		"a failback meanwhile":            {withoutMain + "failback www.example.org; " + again, main, standby},
		"the roles are swapped meanwhile": {
			"gone; has 192.0.2.1,priority=2 192.0.2.2,priority=1; verdict all up; verdict 192.0.2.2 down", main, main,
		},
		"the standby is promoted, and gets a standby": {
			"has 192.0.2.2,priority=1; has 192.0.2.8,priority=1; verdict all up; " +
				"has 192.0.2.8,priority=1 192.0.2.9,priority=2; verdict all up", "[192.0.2.8]", "[192.0.2.8]",
		},
	} {
		for source := range sourcesOfEndpoints {
			for policy, want := range map[string]string{"manual": x.manual, "strict": x.strict} {
				t.Run(name+"/"+source+"/"+policy, func(t *testing.T) {
					w := playWithSource(t, source, policy, failed+x.story)
					if got := fmt.Sprint(w.state.Records(localName).Addresses()); got != want {
						t.Errorf("the answer is %s, want %s", got, want)
					}
				})
			}
		}
	}
}

func TestHoldOfAPlaceOutlastsItsSite(t *testing.T) {
	const both = "has 192.0.2.1,site=fra 192.0.2.2,site=lon"
	playWithSource(t, "file", "nearest manual", "site fra default next=lon; site lon GB next=fra; "+both+"; "+keptFailure+
		"; has 192.0.2.2,site=lon; "+both+"; verdict all up; expect clients fra get 192.0.2.2; "+
		"failback www.example.org; expect clients fra get 192.0.2.1")
}

func TestHoldOutlastsTheLossOfOneFamily(t *testing.T) {
	const (
		v4   = "has" + keptMain + keptStandby
		both = v4 + " 2001:db8::1,priority=1 2001:db8::2,priority=2"
	)
	playWithSource(t, "discovery", "manual", both+"; verdict all up; verdict 2001:db8::1 down; at 1h verdict all up; "+
		v4+"; "+both+"; verdict all up; expect AAAA 2001:db8::2; expect A 192.0.2.1")
}

func TestKeptHoldInBackup(t *testing.T) {
	const both = "service www.example.org" + keptMain + keptStandby + " manual"
	w := afterStory(t, both+"; load; verdict all up")
	beforeFailure := w.state
	held := w.play("at 1m verdict 192.0.2.1 down", "at 1h verdict all up")
	kept := w.play("service www.example.org"+keptStandby+" manual", "load")
	answer := func(s *state.State) string { return fmt.Sprint(s.Records(localName).Addresses()) }
	for name, backup := range map[string]*state.State{"before": beforeFailure, "after": held} {
		if got := answer(withBackup(t, kept, backup)); got != "[192.0.2.2]" {
			t.Errorf("a backup from %s the failover gives the answer %s", name, got)
		}
	}
	if !withBackup(t, emptyMachine(t, w.now), kept).KeepsHold(localName) {
		t.Error("a new machine does not get the hold")
	}
	w.play(both, "load")
	if withBackup(t, w.play("at 2h failback www.example.org"), kept).KeepsHold(localName) {
		t.Error("a restore undoes a failback")
	}
}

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
		w.begin()
		do(service, "load", "verdict all up")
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
		"a slow start": {pair + " strict slow_start 10m; load; verdict all up; verdict 192.0.2.1 down; at 1h verdict all up; failback www.example.org", "[192.0.2.1]"},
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
	w.begin()
	for line := range strings.SplitSeq(story, "; ") {
		if err := w.do(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return w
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
		yielded + "; at 3h failback www.example.org": false,
	} {
		if at := afterStory(t, story).state.YieldedAt(localName); at.IsZero() == want {
			t.Errorf("%s: it has yielded at %v, want %t", strings.TrimPrefix(story, held), at, want)
		}
	}
}

// In format 11, a dispute is stored under a key of its own.
func TestDisputeIsStored(t *testing.T) {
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
		m := w.play("restart").SelectionFor(localName, rota.DefaultPlace).Candidate(netip.MustParseAddr("192.0.2.1"))
		if m.Cause.String() != "disputed" {
			t.Errorf("after a restart the cause is %q", m.Cause)
		}
	}
}
