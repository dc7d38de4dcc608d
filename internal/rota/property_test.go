package rota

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
)

var pool = []netip.Addr{
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4"),
	netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("fe80::1%eth0"),
}

// drawSpec and drawEvent are those of package randomstate. It imports this package, so only an external test can pass them in.
var (
	drawSpec  func(t *rapid.T, plain bool) Spec
	drawEvent func(t *rapid.T, s *State, plain bool) Event
)

// SetGenerators sets drawSpec and drawEvent.
func SetGenerators(spec func(*rapid.T, bool) Spec, event func(*rapid.T, *State, bool) Event) {
	drawSpec, drawEvent = spec, event
}

// asking returns a check of a path.
func asking(path string) Check {
	c := testCheck
	c.Path = path
	return c
}

// checkRegistered checks that publishers get one instruction for each RRset, that no leftover is wanted again, that services of hosts end only
// when all their hosts deregister, and that no deadline has passed.
func checkRegistered(t *rapid.T, s, next *State, k EventKind) {
	var last *Want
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
	if k == EventDeregister || k == EventSpec || k == EventRestore {
		return
	}
	for _, v := range s.ServiceList().Services() {
		deleted := k == EventService && s.Catalog().added.hasService(v.Name) && next.Catalog().added.Named(v.Name) == nil
		if len(v.Endpoints) > 0 && next.Service(v.Name) == nil && !deleted && k != EventRegister {
			t.Fatalf("%s took the service %v away", k, v.Name)
		}
	}
}

// checkFreeze checks that during a freeze only overrides and configurations change answers, and that instructions to publishers never do,
// except that a release ends replaced addresses.
func checkFreeze(t *rapid.T, s, next *State, k EventKind) {
	if s.Frozen() == nil && next.At().Before(s.At()) {
		return // after a jump of the clock, delays are decided again
	}
	if k != EventFreeze && k != EventInstruct && (s.Frozen() == nil || k == EventThaw || k.ByPerson()) {
		return
	}
	ended := map[Name]bool{} // services in which the strictest of several overrides has expired, so the next one counts
	for _, weaker := range s.Snapshot().Weaker {
		id := weaker.Endpoint
		ended[id.Service] = ended[id.Service] || s.Frozen() == nil && !s.Override(id).ActiveAt(next.At())
	}
	for _, n := range names(s, next) {
		sel := s.Selection(n)
		released := k == EventInstruct && s.Frozen() == nil && sel != nil && (sel.V4.ServesReplaced() || sel.V6.ServesReplaced())
		if !sameSelection(s, next, n) && !ended[n] && !released {
			t.Fatalf("%s changed the answer of %v, frozen before: %v", k, n, s.Frozen())
		}
	}
	if d := next.Deadline(); next.Frozen() != nil && !d.IsZero() && !slices.ContainsFunc(next.Publishing().Instructed(), func(x Instructed) bool { return x.Until.Equal(d) }) {
		t.Fatalf("a frozen state waits for %v", d)
	}
}

// checkInstructed checks that no zone is both released and imported, and that no instruction has expired.
func checkInstructed(t *rapid.T, s *State) {
	released := map[string]bool{}
	for i, x := range s.Publishing().Instructed() {
		zone := x.Publisher + "/" + x.Zone.String()
		if x.Verb == VerbRelease && released[zone] || x.Verb != VerbRelease && !s.At().Before(x.Until) || i > 0 && x.Index <= s.Publishing().Instructed()[i-1].Index {
			t.Fatalf("%+v is in force", x)
		}
		if x.Verb == VerbImport && released[zone] {
			t.Fatalf("%s is released although it was taken over", zone)
		}
		released[zone] = released[zone] || x.Verb == VerbRelease
	}
}

// rendered returns the answer of a service in all its forms.
func rendered(s *State, n Name) string {
	text := recorded(s, n)
	if sel := s.Selection(n); sel != nil {
		for _, p := range []*FamilyPick{&sel.V4, &sel.V6} {
			for _, a := range p.Serving() {
				text += fmt.Sprint(" ", p.candidate(a).Counts())
			}
		}
	}
	return text
}

// recorded returns the part of a service's answer that a zone has.
func recorded(s *State, n Name) string {
	sel := s.Selection(n)
	if sel == nil {
		return "none"
	}
	text := fmt.Sprint(s.Service(n).TTL)
	for _, p := range []*FamilyPick{&sel.V4, &sel.V6} {
		text += fmt.Sprint(p.Mode == ModeWarmup, p.Published(), p.Serving())
	}
	if sel.Fallback() {
		text += sel.LastFallback.String()
	}
	return text
}

func names(states ...*State) []Name {
	all := map[Name]bool{}
	for _, s := range states {
		for _, v := range s.ServiceList().Services() {
			all[v.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// TestInvariants applies random events and checks after each what must always be true.
func TestInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, now := &State{}, epoch
		var log [][]byte
		answered := map[Key]bool{} // families that were published before
		lead := Event{Index: 1, At: now, Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: rapid.SampledFrom([]int{1, NewestFormat}).Draw(t, "format")}}
		if raw, err := json.Marshal(lead); err == nil {
			log = append(log, raw)
		}
		s, _ = s.Apply(lead)
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second, 5 * time.Minute, -time.Minute}).Draw(t, "later"))
			e := drawEvent(t, s, false)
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
		replica := &State{}
		for _, raw := range log {
			var e Event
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

func restored(t *rapid.T, s *State) *State {
	var snap Snapshot
	if err := json.Unmarshal(snapshotBytes(t, s), &snap); err != nil {
		t.Fatal(err)
	}
	r, err := Restore(snap)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(snapshotBytes(t, s), snapshotBytes(t, r)) || !r.Deadline().Equal(s.Deadline()) {
		t.Fatalf("a restored state differs")
	}
	return r
}

func checkSerial(t *rapid.T, s, next *State) {
	changed := false
	for _, n := range names(s, next) {
		changed = changed || recorded(s, n) != recorded(next, n)
	}
	changed = changed || fmt.Sprint(s.Hosts().Claims()) != fmt.Sprint(next.Hosts().Claims())
	changed = changed || slices.CompareFunc(UpdatesOf(s).Records, UpdatesOf(next).Records, compareUpdated) != 0
	if grown := int32(next.Serial()-s.Serial()) > 0; s.Serial() != 0 && grown != changed || s.Serial() != next.Serial() && !changed {
		t.Fatalf("serial %d → %d while records changed: %v", s.Serial(), next.Serial(), changed)
	}
}

func checkTransitions(t *rapid.T, s, next *State) {
	var want, got []Key
	for _, n := range names(s, next) {
		a, b := s.Selection(n), next.Selection(n)
		if a == nil {
			a = &Selection{}
		}
		if b == nil {
			b = &Selection{}
		}
		for _, typ := range []Type{TypeA, TypeAAAA} {
			p, q := a.Family(typ), b.Family(typ)
			if p.Mode != q.Mode || !slices.Equal(p.Serving(), q.Serving()) || !slices.Equal(p.Published(), q.Published()) {
				want = append(want, Key{n, typ})
			}
		}
	}
	for _, x := range Transitions(s, next) {
		got = append(got, Key{x.Service, x.Type})
		if !slices.Equal(x.Before, x.After) && len(x.Why) == 0 && x.Mode != ModeWithdrawn && x.Mode != ModeFallback && x.Was != ModeFallback {
			t.Fatalf("%v changed without a word: %+v", x.Service, x)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("transitions %v, want %v", got, want)
	}
}

// forget removes families that are no longer configured.
func forget(answered map[Key]bool, s *State) {
	for k := range answered {
		if sel := s.Selection(k.Name); sel == nil || sel.Family(k.Type).Mode == ModeWithdrawn {
			delete(answered, k)
		}
	}
}

func checkAnswer(t *rapid.T, s *State, v *Service, answered map[Key]bool) {
	sel := s.Selection(v.Name)
	told := map[Type]Want{}
	for w := range s.Wants("bind") {
		if w.Service == v.Name {
			told[w.Set.Type] = w
		}
	}
	for _, typ := range []Type{TypeA, TypeAAAA} {
		p := sel.answered(typ)
		var configured, out []netip.Addr
		said := 0 // endpoints that were taken out, also when that has expired and no tick came yet
		for _, e := range v.Endpoints {
			if e.Address.Zone() != "" || e.Address.Is4() != (typ == TypeA) {
				continue
			}
			configured = append(configured, e.Address)
			if o := s.Override(EndpointID{v.Name, e.Address}); o.out() {
				said++
				if s.IsActive(o, s.At()) {
					out = append(out, e.Address)
				}
			}
		}
		for _, a := range p.Serving() {
			if !slices.Contains(configured, a) {
				// An address that an edit has replaced serves only while no endpoint is up, and no other name server is told to add it.
				anyUp := slices.ContainsFunc(p.Candidates, func(m Candidate) bool {
					return m.Health == Up && slices.Contains(configured, m.Address) && m.Cause.Origin() != ByPerson
				})
				if !p.ServesReplaced() || anyUp || slices.Contains(told[typ].Set.Data, a.String()) {
					t.Fatalf("%v answers %v, which is not configured", v.Name, a)
				}
				continue
			}
			// A drained endpoint that is up serves if no other is up.
			o := s.Override(EndpointID{v.Name, a})
			last := o != nil && o.Action == ActionDrain && p.candidate(a).Health == Up &&
				!slices.ContainsFunc(p.Candidates, func(m Candidate) bool { return m.Health == Up && !slices.Contains(out, m.Address) })
			if slices.Contains(out, a) && said < len(configured) && !last {
				t.Fatalf("%v answers %v, which is taken out, in place of another: %+v, %+v", v.Name, a, p, v.Policy)
			}
		}
		checkLiving(t, s, v, p)
		if limit := v.Policy.Answers; limit > 0 && p.Mode == ModeNormal && len(p.Published()) > limit {
			t.Fatalf("%v publishes %v, over its limit of %d", v.Name, p.Published(), limit)
		}
		w, mentioned := told[typ]
		key := Key{v.Name, typ}
		if len(configured) == 0 {
			if mentioned && w.Drop == nil {
				t.Fatalf("%v speaks of a family it has no endpoint of: %+v", key, w)
			}
			continue
		}
		neverUp := sel.basis(v, p, s.Format()) == BasisNeverUp
		if mentioned && w.Unproven != neverUp {
			t.Fatalf("never up: %v, and other name servers are told %+v", neverUp, w)
		}
		if p.Mode == ModeWarmup {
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
func checkNeverEmpty(t *rapid.T, s *State, v *Service) {
	records, sel := s.Records(v.Name), s.Selection(v.Name)
	isUp := func(m Candidate) bool { return m.effectiveHealth() == Up }
	endpoints := false
	for i, typ := range addressTypes {
		if !slices.ContainsFunc(v.Endpoints, func(e Endpoint) bool { return e.Address.Zone() == "" && addressType(e.Address) == typ }) {
			continue
		}
		endpoints = true
		set := records.Of(typ)
		if len(set.RRs) > 0 != (set.Empty == EmptyNever) {
			t.Fatalf("%v has %v, and the reason %d for having nothing: %+v", set.Key, set.RRs, set.Empty, sel)
		}
		if len(set.RRs) > 0 || v.Safety.OnAllDown == OnAllDownNone {
			continue
		}
		serves := func(rr RR) bool { return isUp(*sel.Family(addressTypes[1-i]).candidate(rr.Address)) }
		dead := !slices.ContainsFunc(sel.Family(typ).Candidates, func(m Candidate) bool { return isUp(m) && s.Override(EndpointID{v.Name, m.Address}) == nil })
		if v.Safety.OnAllDown != OnAllDownFallback || records.Alias() == "" && !(dead && slices.ContainsFunc(records.Of(addressTypes[1-i]).RRs, serves)) {
			t.Fatalf("%v is empty: %+v", set.Key, sel)
		}
	}
	for _, set := range records {
		if set.Empty == EmptyConfigured && endpoints && v.Safety.OnAllDown != OnAllDownNone {
			t.Fatalf("%v may be emptied, and nobody has configured that", set.Key)
		}
	}
}

// checkBest checks that, while no endpoint has a verdict, only the best priority serves, and only endpoints with a weight, if there are any.
func checkBest(t *rapid.T, k Key, p *FamilyPick) {
	for _, m := range p.Candidates {
		for _, n := range p.Candidates {
			if m.Serves() && n.Serves() && (m.Priority != n.Priority || (m.Weight == 0) != (n.Weight == 0)) {
				t.Fatalf("%v answers %v beside %v", k, m.Address, n.Address)
			}
		}
	}
}

// checkLiving checks that an answer does not have only dead endpoints while a living one exists that no person took out.
func checkLiving(t *rapid.T, s *State, v *Service, p *FamilyPick) {
	if p.Mode != ModeNormal && !p.Mode.Panic() || p.Mode == ModeFallback || v.Disabled || s.Frozen() != nil {
		return
	}
	alive, dead := 0, 0
	for _, m := range p.Candidates {
		published := m.Step == StepKept
		switch {
		case published && m.effectiveHealth() == Down:
			dead++
		case published:
			return
		case (m.Health == Up || m.Health == Draining) && s.Override(EndpointID{v.Name, m.Address}) == nil:
			alive++
		}
	}
	if alive > 0 && dead > 0 {
		t.Fatalf("%v answers with the dead alone (%v): %+v", v.Name, p.Mode, p.Candidates)
	}
}

func checkExplained(t *rapid.T, s *State, n Name, typ Type, p *FamilyPick) {
	x, ok := s.Explain(n, typ)
	if !ok || x.Summary == "" || !slices.Equal(x.Answer, texts(p.Serving())) {
		t.Fatalf("%v %v is explained as %+v", n, typ, x)
	}
	if summary, ok := s.Summary(n, typ); !ok || summary != x.Summary {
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
		if why := s.Why(EndpointID{n, e.Address}); why != e.Why {
			t.Fatalf("%v of %v: %q, explained as %q", e.Address, n, why, e.Why)
		}
	}
}

// checkUnknown checks that unknown verdicts change no answer.
func checkUnknown(t *rapid.T, s *State, now time.Time) {
	settled, err := s.Apply(Event{Index: s.Index() + 1, At: now, Kind: EventTick})
	if err != nil {
		t.Fatal(err)
	}
	e := Event{Index: settled.Index() + 1, At: now, Kind: EventVerdicts}
	for _, target := range s.Targets() {
		e.Verdicts = append(e.Verdicts, Verdict{Target: target.ID})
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
