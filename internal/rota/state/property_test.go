package state_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/util/text"
)

var pool = []netip.Addr{
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4"),
	netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("fe80::1%eth0"),
}

// asking returns a check of a path.
func asking(path string) rota.Check {
	c := statetest.Check
	c.Path = path
	return c
}

// checkRegistered checks that publishers get one instruction for each RRset, that no leftover is wanted again, that services of hosts end only
// when all their hosts deregister, and that no deadline has passed.
func checkRegistered(t *rapid.T, s, next *state.State, k state.EventKind) {
	var last *selection.Want
	for w := range next.Wants("bind") {
		if last != nil && (w.Service < last.Service || w.Set.Key() == last.Set.Key()) {
			t.Fatalf("%+v is wanted after %+v", w, *last)
		}
		if c := next.Hosts().Claim(w.Set.Key()); c != nil && (w.Drop != nil || !slices.Equal(w.Set.Data, c.Set.Data)) && next.Service(w.Service) == nil {
			t.Fatalf("%+v is wanted and %+v claimed", w, c)
		}
		last = &w
	}
	for _, l := range next.Publishing().Unmanaged() {
		if next.Service(l.Key.Name) != nil || next.Hosts().Claim(l.Key) != nil {
			t.Fatalf("%+v is remembered as removed, and exists", l)
		}
	}
	if k == state.EventDeregister || k == state.EventSpec || k == state.EventRestore {
		return
	}
	for _, v := range s.ServiceList().Services() {
		deleted := k == state.EventService && s.Catalog().Added().Named(v.Name).With(nil) != nil && next.Catalog().Added().Named(v.Name) == nil
		if len(v.Endpoints) > 0 && next.Service(v.Name) == nil && !deleted && k != state.EventRegister {
			t.Fatalf("%s took the service %v away", k, v.Name)
		}
	}
}

// checkFreeze checks that during a freeze only overrides and configurations change answers, and that instructions to publishers never do,
// except that a release ends replaced addresses.
func checkFreeze(t *rapid.T, s, next *state.State, k state.EventKind) {
	if s.Frozen() == nil && next.At().Before(s.At()) {
		return // after a jump of the clock, delays are decided again
	}
	if k != state.EventFreeze && k != state.EventInstruct && (s.Frozen() == nil || k == state.EventThaw || k.ByPerson()) {
		return
	}
	ended := map[rota.Name]bool{} // services in which the strictest of several overrides has expired, so the next one counts
	for _, weaker := range s.Snapshot().Weaker {
		id := weaker.Endpoint
		ended[id.Service] = ended[id.Service] || s.Frozen() == nil && !s.Override(id).ActiveAt(next.At())
	}
	for _, n := range names(s, next) {
		sel := s.Selection(n)
		released := k == state.EventInstruct && s.Frozen() == nil && sel != nil && (sel.V4.ServesReplaced() || sel.V6.ServesReplaced())
		if !sameSelection(s, next, n) && !ended[n] && !released {
			t.Fatalf("%s changed the answer of %v, frozen before: %v", k, n, s.Frozen())
		}
	}
	if d := next.Deadline(); next.Frozen() != nil && !d.IsZero() && !slices.ContainsFunc(next.Publishing().Instructed(), func(x state.Instructed) bool { return x.Until.Equal(d) }) {
		t.Fatalf("a frozen state waits for %v", d)
	}
}

// checkInstructed checks that no zone is both released and imported, and that no instruction has expired.
func checkInstructed(t *rapid.T, s *state.State) {
	released := map[string]bool{}
	for i, x := range s.Publishing().Instructed() {
		zone := x.Publisher + "/" + x.Zone.String()
		if x.Verb == state.VerbRelease && released[zone] || x.Verb != state.VerbRelease && !s.At().Before(x.Until) || i > 0 && x.Index <= s.Publishing().Instructed()[i-1].Index {
			t.Fatalf("%+v is in force", x)
		}
		if x.Verb == state.VerbImport && released[zone] {
			t.Fatalf("%s is released although it was taken over", zone)
		}
		released[zone] = released[zone] || x.Verb == state.VerbRelease
	}
}

// rendered returns the answer of a service in all its forms.
func rendered(s *state.State, n rota.Name) string {
	text := recordedAnswer(s, n)
	if sel := s.Selection(n); sel != nil {
		for _, p := range []*selection.FamilyPick{&sel.V4, &sel.V6} {
			for _, a := range p.Serving() {
				text += fmt.Sprint(" ", p.Candidate(a).Counts())
			}
		}
	}
	return text
}

// recordedAnswer returns the part of a service's answer that a zone has.
func recordedAnswer(s *state.State, n rota.Name) string {
	sel := s.Selection(n)
	if sel == nil {
		return "none"
	}
	text := fmt.Sprint(s.Service(n).TTL)
	for _, p := range []*selection.FamilyPick{&sel.V4, &sel.V6} {
		text += fmt.Sprint(p.Mode == selection.ModeWarmup, p.Published(), p.Serving())
	}
	if sel.Fallback() {
		text += sel.LastFallback.String()
	}
	return text
}

func names(states ...*state.State) []rota.Name {
	all := map[rota.Name]bool{}
	for _, s := range states {
		for _, v := range s.ServiceList().Services() {
			all[v.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// TestInvariants applies random events and checks after each what must always be true.
func TestInvariants(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s, now := &state.State{}, statetest.Epoch
		var log [][]byte
		answered := map[rota.Key]bool{} // families that were published before
		lead := state.Event{Index: 1, At: now, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}}
		if raw, err := json.Marshal(lead); err == nil {
			log = append(log, raw)
		}
		s, _ = s.Apply(lead)
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second, 5 * time.Minute, -time.Minute}).Draw(t, "later"))
			e := randomstate.Event(t, s, false)
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			raw, err := json.Marshal(e)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%s", raw)
			log = append(log, raw)
			before := snapshotBytes(t, s)
			next, _ := s.Apply(e)
			if !bytes.Equal(before, snapshotBytes(t, s)) {
				t.Fatalf("Apply changed the state it was asked of")
			}
			checkSerial(t, s, next)
			checkTransitions(t, s, next)
			checkFreeze(t, s, next, e.Kind)
			checkInstructed(t, next)
			checkRegistered(t, s, next, e.Kind)
			for i := range next.ServiceList().Services() {
				checkAnswer(t, next, &next.ServiceList().Services()[i], answered)
			}
			forget(answered, next)
			if rapid.IntRange(0, 9).Draw(t, "restart") == 0 {
				next = restored(t, next)
			}
			s = next
			checkUnknown(t, s, now)
		}
		replica := &state.State{}
		for _, raw := range log {
			var e state.Event
			if err := json.Unmarshal(raw, &e); err != nil {
				t.Fatal(err)
			}
			replica, _ = replica.Apply(e)
		}
		if got, want := snapshotBytes(t, replica), snapshotBytes(t, s); !bytes.Equal(got, want) {
			t.Fatalf("a replica that never restarted differs:\n got %s\nwant %s", got, want)
		}
	})
}

func restored(t *rapid.T, s *state.State) *state.State {
	var snap state.Snapshot
	if err := json.Unmarshal(snapshotBytes(t, s), &snap); err != nil {
		t.Fatal(err)
	}
	r, err := state.Restore(snap)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(snapshotBytes(t, s), snapshotBytes(t, r)) || !r.Deadline().Equal(s.Deadline()) {
		t.Fatalf("a restored state differs")
	}
	return r
}

func checkSerial(t *rapid.T, s, next *state.State) {
	changed := false
	for _, n := range names(s, next) {
		changed = changed || recordedAnswer(s, n) != recordedAnswer(next, n)
	}
	changed = changed || fmt.Sprint(s.Hosts().Claims()) != fmt.Sprint(next.Hosts().Claims())
	changed = changed || slices.CompareFunc(s.Updates().Records, next.Updates().Records, state.CompareUpdated) != 0
	if grown := int32(next.Serial()-s.Serial()) > 0; s.Serial() != 0 && grown != changed || s.Serial() != next.Serial() && !changed {
		t.Fatalf("serial %d → %d while records changed: %v", s.Serial(), next.Serial(), changed)
	}
}

func checkTransitions(t *rapid.T, s, next *state.State) {
	var want, got []rota.Key
	for _, n := range names(s, next) {
		a, b := s.Selection(n), next.Selection(n)
		if a == nil {
			a = &selection.Selection{}
		}
		if b == nil {
			b = &selection.Selection{}
		}
		for _, typ := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
			p, q := a.Family(typ), b.Family(typ)
			if p.Mode != q.Mode || !slices.Equal(p.Serving(), q.Serving()) || !slices.Equal(p.Published(), q.Published()) {
				want = append(want, rota.Key{Name: n, Type: typ})
			}
		}
	}
	for _, x := range explain.Transitions(s, next) {
		got = append(got, rota.Key{Name: x.Service, Type: x.Type})
		if !slices.Equal(x.Before, x.After) && len(x.Why) == 0 && x.Mode != selection.ModeWithdrawn && x.Mode != selection.ModeFallback && x.Was != selection.ModeFallback {
			t.Fatalf("%v changed without a word: %+v", x.Service, x)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("transitions %v, want %v", got, want)
	}
}

// forget removes families that are no longer configured.
func forget(answered map[rota.Key]bool, s *state.State) {
	for k := range answered {
		if sel := s.Selection(k.Name); sel == nil || sel.Family(k.Type).Mode == selection.ModeWithdrawn {
			delete(answered, k)
		}
	}
}

func checkAnswer(t *rapid.T, s *state.State, v *rota.Service, answered map[rota.Key]bool) {
	sel := s.Selection(v.Name)
	told := map[rota.Type]selection.Want{}
	for w := range s.Wants("bind") {
		if w.Service == v.Name {
			told[w.Set.Type] = w
		}
	}
	for _, typ := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		p := sel.Answered(typ)
		var configured, out []netip.Addr
		said := 0 // endpoints that were taken out, also when that has expired and no tick came yet
		for _, e := range v.Endpoints {
			if e.Address.Zone() != "" || e.Address.Is4() != (typ == rota.TypeA) {
				continue
			}
			configured = append(configured, e.Address)
			if o := s.Override(rota.EndpointID{Service: v.Name, Address: e.Address}); o.TakesOut() {
				said++
				if s.IsActive(o, s.At()) {
					out = append(out, e.Address)
				}
			}
		}
		for _, a := range p.Serving() {
			if !slices.Contains(configured, a) {
				// An address that an edit has replaced serves only while no endpoint is up, and no other name server is told to add it.
				anyUp := slices.ContainsFunc(p.Candidates, func(m selection.Candidate) bool {
					return m.Health == rota.Up && slices.Contains(configured, m.Address) && m.Cause.Origin() != selection.ByPerson
				})
				if !p.ServesReplaced() || anyUp || slices.Contains(told[typ].Set.Data, a.String()) {
					t.Fatalf("%v answers %v, which is not configured", v.Name, a)
				}
				continue
			}
			// A drained endpoint that is up serves if no other is up.
			o := s.Override(rota.EndpointID{Service: v.Name, Address: a})
			last := o != nil && o.Action == rota.ActionDrain && p.Candidate(a).Health == rota.Up &&
				!slices.ContainsFunc(p.Candidates, func(m selection.Candidate) bool { return m.Health == rota.Up && !slices.Contains(out, m.Address) })
			if slices.Contains(out, a) && said < len(configured) && !last {
				t.Fatalf("%v answers %v, which is taken out, in place of another: %+v, %+v", v.Name, a, p, v.Policy)
			}
		}
		checkLiving(t, s, v, p)
		if limit := v.Policy.Answers; limit > 0 && p.Mode == selection.ModeNormal && len(p.Published()) > limit {
			t.Fatalf("%v publishes %v, over its limit of %d", v.Name, p.Published(), limit)
		}
		w, mentioned := told[typ]
		key := rota.Key{Name: v.Name, Type: typ}
		if len(configured) == 0 {
			if mentioned && w.Drop == nil {
				t.Fatalf("%v speaks of a family it has no endpoint of: %+v", key, w)
			}
			continue
		}
		neverUp := sel.Basis(v, p) == selection.BasisNeverUp
		if mentioned && w.Unproven != neverUp {
			t.Fatalf("never up: %v, and other name servers are told %+v", neverUp, w)
		}
		if p.Mode == selection.ModeWarmup {
			checkBest(t, key, p)
		}
		if answered[key] && !mentioned {
			t.Fatalf("%v was published and is not mentioned any more (%v)", key, p.Mode)
		}
		answered[key] = answered[key] || mentioned
		checkExplained(t, s, v.Name, typ, p)
	}
	checkNeverEmpty(t, s, v)
}

// checkNeverEmpty checks that a name with an endpoint has records, unless on_all_down is none. An address family may lack them only for the
// fallback, or if the service has a fallback, no endpoint of the family is up, and the name has one of the other family that is.
// By default, IPv6 may lack them in that case too.
func checkNeverEmpty(t *rapid.T, s *state.State, v *rota.Service) {
	records, sel := s.Records(v.Name), s.Selection(v.Name)
	isUp := func(m selection.Candidate) bool { return m.EffectiveHealth() == rota.Up }
	endpoints, lostIPv6 := false, false
	for i, typ := range rota.AddressTypes {
		if !slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address.Zone() == "" && rota.AddressType(e.Address) == typ }) {
			continue
		}
		endpoints = true
		set := records.Of(typ)
		if len(set.RRs) > 0 != (set.Empty == selection.EmptyNever) {
			t.Fatalf("%v has %v, and the reason %d for having nothing: %+v", set.Key, set.RRs, set.Empty, sel)
		}
		if len(set.RRs) > 0 || v.Safety.OnAllDown == rota.OnAllDownNone {
			continue
		}
		serves := func(rr selection.RR) bool { return isUp(*sel.Family(rota.AddressTypes[1-i]).Candidate(rr.Address)) }
		dead := !slices.ContainsFunc(sel.Family(typ).Candidates, func(m selection.Candidate) bool {
			return isUp(m) && s.Override(rota.EndpointID{Service: v.Name, Address: m.Address}) == nil
		})
		onlyOtherWorks := dead && slices.ContainsFunc(records.Of(rota.AddressTypes[1-i]).RRs, serves)
		if onlyOtherWorks && typ == rota.TypeAAAA && v.Safety.OnAllDown == rota.OnAllDownKeep {
			lostIPv6 = true
			continue
		}
		if v.Safety.OnAllDown != rota.OnAllDownFallback || records.Alias() == "" && !onlyOtherWorks {
			t.Fatalf("%v is empty: %+v", set.Key, sel)
		}
	}
	for _, set := range records {
		mayBeEmpty := v.Safety.OnAllDown == rota.OnAllDownNone || lostIPv6 && set.Type == rota.TypeAAAA
		if set.Empty == selection.EmptyConfigured && endpoints && !mayBeEmpty {
			t.Fatalf("%v may be emptied, and nobody has configured that", set.Key)
		}
	}
}

// checkBest checks that, while no endpoint has a verdict, only the best priority serves, and only endpoints with a weight, if there are any.
func checkBest(t *rapid.T, k rota.Key, p *selection.FamilyPick) {
	for _, m := range p.Candidates {
		for _, n := range p.Candidates {
			if m.Serves() && n.Serves() && (m.Priority != n.Priority || (m.Weight == 0) != (n.Weight == 0)) {
				t.Fatalf("%v answers %v beside %v", k, m.Address, n.Address)
			}
		}
	}
}

// checkLiving checks that an answer does not have only dead endpoints while a living one exists that no person took out.
func checkLiving(t *rapid.T, s *state.State, v *rota.Service, p *selection.FamilyPick) {
	if p.Mode != selection.ModeNormal && !p.Mode.Panic() || p.Mode == selection.ModeFallback || v.Disabled || s.Frozen() != nil {
		return
	}
	alive, dead := 0, 0
	for _, m := range p.Candidates {
		published := m.Step == selection.StepKept
		switch {
		case published && m.EffectiveHealth() == rota.Down:
			dead++
		case published:
			return
		case (m.Health == rota.Up || m.Health == rota.Draining) && s.Override(rota.EndpointID{Service: v.Name, Address: m.Address}) == nil:
			alive++
		}
	}
	if alive > 0 && dead > 0 {
		t.Fatalf("%v answers with the dead alone (%v): %+v", v.Name, p.Mode, p.Candidates)
	}
}

func checkExplained(t *rapid.T, s *state.State, n rota.Name, typ rota.Type, p *selection.FamilyPick) {
	x, ok := explain.Answer(s, n, typ)
	if !ok || x.Summary == "" || !slices.Equal(x.Answer, text.Strings(p.Serving())) {
		t.Fatalf("%v %v is explained as %+v", n, typ, x)
	}
	if summary, ok := explain.Summary(s, n, typ); !ok || summary != x.Summary {
		t.Fatalf("%v %v is summed up as %q, explained as %q", n, typ, summary, x.Summary)
	}
	rest := len(x.Endpoints)
	for _, step := range x.Steps {
		if rest -= len(step.Dropped); rest != len(step.Kept) {
			t.Fatalf("step %v of %v keeps %v and drops %v of %d", step.Step, n, step.Kept, step.Dropped, rest)
		}
	}
	if rest != len(p.Published()) {
		t.Fatalf("the steps leave %d of %v", rest, p.Published())
	}
	for _, e := range x.Endpoints {
		if e.Why == "" {
			t.Fatalf("%v of %v is there without a reason: %+v", e.Address, n, e)
		}
		if why := explain.Why(s, rota.EndpointID{Service: n, Address: e.Address}); why != e.Why {
			t.Fatalf("%v of %v: %q, explained as %q", e.Address, n, why, e.Why)
		}
	}
}

// checkUnknown checks that unknown verdicts change no answer.
func checkUnknown(t *rapid.T, s *state.State, now time.Time) {
	settled, err := s.Apply(state.Event{Index: s.Index() + 1, At: now, Kind: state.EventTick})
	if err != nil {
		t.Fatal(err)
	}
	e := state.Event{Index: settled.Index() + 1, At: now, Kind: state.EventVerdicts}
	for _, target := range s.Targets() {
		e.Verdicts = append(e.Verdicts, rota.Verdict{Target: target.ID})
	}
	next, err := settled.Apply(e)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names(s) {
		if a, b := rendered(settled, n), rendered(next, n); a != b {
			t.Fatalf("unknown changed %v from %s to %s", n, a, b)
		}
	}
}
