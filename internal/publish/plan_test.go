package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// With a fallback, a dead address family leaves the name, and the other one still fails over.
func TestDeadFamilyLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewestState(t, publishtest.WithFallback(publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "2001:db8::1"))).Up("192.0.2.1", "192.0.2.2", "2001:db8::1")
		run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Second)
		for _, step := range []struct{ dies, want string }{
			{"2001:db8::1", "[www.example.test 30 A 192.0.2.1 192.0.2.2]"},
			{"192.0.2.2", "[www.example.test 30 A 192.0.2.1]"},
			{"192.0.2.1", "[www.example.test 30 CNAME sorry.example.net.]"},
		} {
			w.SetVerdicts(rota.Down, step.dies)
			time.Sleep(2 * time.Second)
			if got := f.dump(); got != step.want {
				t.Errorf("after %s has died the zone is %s, want %s", step.dies, got, step.want)
			}
		}
	})
}

// An edit replaces the IPv4 endpoint by an IPv6 one. The name keeps its address until it has another.
func TestLastRecordsWaitForTheirReplacement(t *testing.T) {
	key := rota.Key{Name: "www.example.test.", Type: rota.TypeAAAA}
	for name, c := range map[string]struct {
		has  []string // AAAA records before the edit
		want string   // before the new endpoint has a verdict
	}{
		"no other address": {nil, "[www.example.test 30 A 192.0.2.1]"},
		"another address":  {[]string{"2001:db8::99"}, "[www.example.test 30 AAAA 2001:db8::99]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				if c.has != nil {
					f.zone[key] = rota.RRset{Name: key.Name, Type: key.Type, TTL: 30, Data: c.has}
				}
				w := publishtest.NewestState(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
				run(t, defaultOptions(w, f), 1)
				time.Sleep(time.Second)
				w.ChangeSpec(func(s *rota.Spec) { s.Services[0] = publishtest.Service("www.example.test", "2001:db8::1") })
				time.Sleep(time.Minute)
				if got := f.dump(); got != c.want {
					t.Errorf("without a verdict the zone is %s, want %s", got, c.want)
				}
				w.Up("2001:db8::1")
				time.Sleep(2 * time.Second)
				if got := f.dump(); got != "[www.example.test 30 AAAA 2001:db8::1]" {
					t.Errorf("with a verdict the zone is %s", got)
				}
			})
		})
	}
}

// A check that no IPv6 endpoint has ever passed removes no AAAA records.
func TestFamilyThatWasNeverUpKeepsItsRecords(t *testing.T) {
	w := publishtest.NewestState(t, publishtest.WithFallback(publishtest.Service("www.example.test", "192.0.2.1", "2001:db8::1"))).Up("192.0.2.1")
	w.SetVerdicts(rota.Down, "2001:db8::1")
	d := desire{state: w.State(), wants: slices.Collect(w.State().Wants(publishtest.Publisher))}
	p := d.plan("example.test.", provider.Reading{Sets: []rota.RRset{{Name: "www.example.test.", Type: rota.TypeAAAA, TTL: 30, Data: []string{"2001:db8::1"}}}})
	if len(p.Changes) != 1 || p.Changes[0].Key().Type != rota.TypeA || len(p.Held) != 1 {
		t.Errorf("plan %+v", p)
	}
}

// A zone follows random states. The guard never has to refuse a plan, a name loses its last record only if that is configured, and what is written
// is what State.Records has, from which rota's own name server answers.
func TestPlansOfRandomStates(t *testing.T) {
	testhelp.NoRace(t)
	t.Run("plain", func(t *testing.T) { checkRandomPlans(t, randomstate.Walk, provider.Capabilities{}) })
	t.Run("steered", func(t *testing.T) { checkRandomPlans(t, randomstate.WalkSteered, provider.Capabilities{}) })
	t.Run("routed", func(t *testing.T) {
		checkRandomPlans(t, randomstate.WalkSteered, provider.Capabilities{Routes: true, RouteLimits: routeLimits})
	})
}

func checkRandomPlans(t *testing.T, walk func(*rapid.T, func(*state.State)), caps provider.Capabilities) {
	property.Check(t, func(t *rapid.T) {
		zone := index{}
		walk(t, func(st *state.State) {
			if rapid.IntRange(0, 3).Draw(t, "the publisher misses this state") == 3 {
				return
			}
			d := desire{state: st, caps: caps, wants: adaptWants(caps, st, slices.Collect(st.Wants(randomstate.Publisher))), unconfirmed: map[rota.Name][]netip.Addr{}}
			d.place = st.Catalog().SiteMap().OfPublisher(randomstate.Publisher)
			if rapid.IntRange(0, 3).Draw(t, "a new leader") == 3 {
				for _, v := range st.ServiceList().Services() {
					for _, e := range v.Endpoints {
						if rapid.Bool().Draw(t, "unconfirmed") {
							d.unconfirmed[v.Name] = append(d.unconfirmed[v.Name], e.Address)
						}
					}
				}
			}
			var have provider.Reading
			for _, k := range d.keysToRead() {
				for _, k := range []rota.Key{k, {Name: k.Name, Type: rota.TypeCNAME}} { // as Reading promises
					if len(zone[k].Data) > 0 {
						have.Sets = append(have.Sets, zone[k])
					}
				}
			}
			p := d.decide("example.org.", have, removals{}, st.At())
			for _, r := range p.Reasons {
				if r.Code == provider.CodeGuard {
					t.Fatalf("%s: %s", r.Name, r.Text)
				}
			}
			answered := map[rota.Name]bool{}
			for _, c := range p.Changes {
				answered[c.Key().Name] = zone.answers(c.Key().Name)
			}
			for _, c := range p.Changes {
				zone[c.Key()] = c.New
				checkVariants(t, c.New)
			}
			for _, v := range st.ServiceList().Services() {
				endpoints := slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address.Zone() == "" })
				if answered[v.Name] && !zone.answers(v.Name) && endpoints && v.Safety.OnAllDown != rota.OnAllDownNone {
					t.Fatalf("%v was emptied by %v", v.Name, p.Changes)
				}
				if v.Records != nil && len(zone[rota.Key{Name: v.Name, Type: rota.TypeCNAME}].Data) > 0 && len(zone[rota.Key{Name: v.Name, Type: rota.TypeHTTPS}].Data) > 0 {
					t.Fatalf("%v has HTTPS beside a CNAME after %v", v.Name, p.Changes)
				}
				if !caps.Routes && !slices.ContainsFunc(p.Reasons, func(r *provider.Reason) bool { return r.Name == v.Name || r.Name == "" }) {
					checkHasRecords(t, zone, st.RecordsFor(v.Name, d.place), v.Policy)
				}
			}
		})
	})
}

// checkHasRecords checks that a zone has those RRsets that other name servers have to get.
func checkHasRecords(t *rapid.T, zone index, records selection.Records, policy rota.Policy) {
	for _, set := range records {
		if set.Basis != selection.BasisProven || set.Former != nil {
			continue
		}
		got, want := zone[set.Key].Data, set.OfSide(selection.SideRest).Data() // a partial shift needs weights
		if set.Type == rota.TypeCNAME {
			policy.Answers = 1
		}
		if len(got) < min(len(want), policy.MaxInAnswer()) || slices.ContainsFunc(got, func(d string) bool { return !slices.Contains(want, d) }) {
			t.Fatalf("%v has %v, want %v", set.Key, got, want)
		}
	}
}

// routeLimits are those of a DNS whose only regions are in the US.
var routeLimits = &provider.RouteLimits{
	HasArea: func(a rota.Area) bool {
		return a.ContinentCode() != "" || !strings.Contains(string(a), "-") || strings.HasPrefix(string(a), "US-")
	},
	Variants: 100, Records: 200, SRVRecords: func(int) int { return 200 },
}

// checkVariants checks that all clients get records, and none gets several CNAMEs.
func checkVariants(t *rapid.T, s rota.RRset) {
	severalCNAMEs := func(data []string) bool { return len(data) > 1 && s.Type == rota.TypeCNAME }
	wrong := func(v rota.Variant) bool { return len(v.Data) == 0 || severalCNAMEs(v.Data) }
	if slices.ContainsFunc(s.Variants, wrong) || s.Variants == nil && severalCNAMEs(s.Data) || s.Variants != nil && !s.Equal(s.WithVariants(s.Variants)) ||
		hasAreas(s) && !slices.ContainsFunc(s.Variants, func(v rota.Variant) bool { return v.Area == rota.AreaDefault }) {
		t.Fatalf("%v has the variants %v", s, s.Variants)
	}
}

// What hosts claim may be written, and nothing else at their names.
func TestGuardClaims(t *testing.T) {
	w := publishtest.NewSource(t)
	w.ChangeSpec(func(s *rota.Spec) {
		s.Registers = []rota.RegisterTemplate{{
			Name: "vm", HostName: "{id}-{service}", ServiceName: "{service}.example.test", HostRecord: "{host}.example.test", HostZone: "example.test.",
			HostPublish: []string{publishtest.Publisher}, Reverse: []rota.Reverse{{Zone: "2.0.192.in-addr.arpa.", Publish: []string{publishtest.Publisher}}},
			Service: rota.Service{TTL: 60, Zone: "example.test.", Publish: []string{publishtest.Publisher}, Safety: rota.DefaultSafety()},
		}}
	})
	w.Apply(state.Event{Kind: state.EventRegister, Registrations: []rota.Registration{{Template: "vm", Host: "a-web", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.7")}}}})
	d := desire{state: w.State()}
	for x := range d.state.Wants(publishtest.Publisher) {
		if x.Zone == "example.test." {
			d.wants = append(d.wants, x)
		}
	}
	plan := d.plan("example.test.", provider.Reading{})
	if got := fmt.Sprint(plan.Changes); got != "[a-web.example.test A +192.0.2.7 web.example.test A +192.0.2.7]" || len(plan.Reasons) > 0 || plan.Changes[0].Why == "" {
		t.Errorf("%s %v, because of %q", got, plan.Reasons, plan.Changes[0].Why)
	}
	// Pointers: that of a dead host is replaced, and so is one that was wanted before; one that somebody else made stays.
	key := rota.Key{Name: "7.2.0.192.in-addr.arpa.", Type: rota.TypePTR}
	reverse := desire{state: w.State(), wants: slices.DeleteFunc(slices.Collect(w.State().Wants(publishtest.Publisher)), func(x selection.Want) bool { return x.Set.Key() != key })}
	for _, c := range []struct{ have, said, changes, note string }{
		{"", "", "[7.2.0.192.in-addr.arpa PTR +a-web.example.test.]", ""},
		{"dead-web.example.test.", "", "[7.2.0.192.in-addr.arpa PTR -dead-web.example.test. +a-web.example.test.]", ""},
		{"mail.example.test.", "", "[]", "7.2.0.192.in-addr.arpa points to mail.example.test."},
		{"mail.example.test.", "a-web.example.test.", "[]", "7.2.0.192.in-addr.arpa points to mail.example.test."},
		{"a.old.test.", "a.old.test.", "[7.2.0.192.in-addr.arpa PTR -a.old.test. +a-web.example.test.]", ""},
	} {
		pointer := func(to string) rota.RRset {
			return rota.RRset{Name: key.Name, Type: key.Type, TTL: 60, Data: strings.Fields(to)}
		}
		reverse.lastDone = []selection.Want{{Service: key.Name, Set: pointer(c.said)}}
		plan := reverse.plan("2.0.192.in-addr.arpa.", provider.Reading{Sets: []rota.RRset{pointer(c.have)}})
		if got, notes := fmt.Sprint(plan.Changes), strings.Join(notesOn(plan.strangers), ""); got != c.changes || !strings.HasPrefix(notes, c.note) || (notes == "") != (c.note == "") || len(plan.Reasons) > 0 {
			t.Errorf("over %q: %s, %q, %v", c.have, got, notes, plan.Reasons)
		}
	}
	d.wants[0].Set.Data = []string{"192.0.2.66"}
	if plan := d.plan("example.test.", provider.Reading{}); len(plan.Reasons) != 1 || plan.Reasons[0].Code != provider.CodeGuard {
		t.Errorf("an address that nobody claims: %v %v", plan.Changes, plan.Reasons)
	}
}
