package state

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// UnusualService is a service on which there may be more to say than that all its endpoints are up.
type UnusualService struct {
	Name     rota.Name
	Position int // in the ServiceList
	Publish  []string
	TTL      uint32
	Down     []netip.Addr // the addresses that are down

	// Services with the same Pattern differ only in names, addresses, labels, weights, times and what their checks ask. 0: it is like no other, and the
	// fields below are not set.
	Pattern  int
	Failures []byte     // equal for those of them in which the same addresses are down for the same reasons
	Class    rota.Class // of the last of these reasons
	Since    time.Time  // of the newest of their verdicts
}

// UnusualServices yields the unusual services, sorted. The others have only verdicts that are up, and no override, trial or expect_up. It copies no
// service, and reuses the value that it yields.
func (s *State) UnusualServices() iter.Seq[*UnusualService] {
	return func(yield func(*UnusualService) bool) {
		special, find := s.specialServices(), patternFinder{verdicts: s.health.verdicts, known: map[pattern]int{}}
		var out UnusualService
		position := -1
		for p := range immutable.Items(s.Catalog().services) {
			position++
			v, sel := &p.kind.like, immutable.Value(s.selections, p.name)
			outline := find.outlines.Of(sel)
			isSpecial := special[p.name] || v.Policy.ExpectUp > 0 || s.health.freeze != nil && slices.ContainsFunc(v.Endpoints, hasConditions)
			isSpecial = isSpecial || p.kind.hasStates()
			if !isSpecial && outline.AllUp && !(p.kind.observes && find.anyDown(p)) {
				continue
			}
			out = UnusualService{
				Name: p.name, Position: position, Publish: v.Publish, TTL: v.TTL,
				Failures: out.Failures[:0], Down: sel.AppendDown(out.Down[:0]),
			}
			if !isSpecial && outline.ByVerdicts && p.whole == nil && !v.Policy.Failback.TakesPerson() {
				out.Pattern = find.pattern(p, sel, &out)
			}
			if !yield(&out) {
				return
			}
		}
	}
}

func hasConditions(e rota.Endpoint) bool {
	return e.Conditions.Unready || e.Conditions.Draining || e.Conditions.NameFails
}

// specialServices returns those with an override, a trial or a recent shift, or with a verdict that their selection may not show.
func (s *State) specialServices() map[rota.Name]bool {
	out := map[rota.Name]bool{}
	showsDown := s.health.freeze == nil && !s.IsLocal()
	for id, v := range immutable.All(s.health.verdicts) {
		if v.Disputed || v.Starting || len(v.UnreachableFrom) > 0 || v.Status != rota.Up && (v.Status != rota.Down || !showsDown) {
			for _, n := range s.Catalog().ServicesWith(id) {
				out[n] = true
			}
		}
	}
	for id := range immutable.All(s.overrides.strictest) {
		out[id.Service] = true
	}
	for n := range immutable.All(s.health.trials) {
		out[n] = true
	}
	for n, x := range immutable.All(s.shifts) {
		if x.IsRecent(s.at) {
			out[n] = true
		}
	}
	for n := range s.yieldedServices {
		if v := serviceNamed(s.Catalog().services, n); v != nil && v.kind.like.Policy.Failback.TakesPerson() {
			out[n] = true
		}
	}
	return out
}

// patternFinder numbers the patterns of UnusualService.
type patternFinder struct {
	verdicts immutable.Map[rota.TargetID, *rota.Verdict]
	outlines selection.Outlines
	known    map[pattern]int
	last     pattern // the next service often has it, too
	lastID   int
	text     []byte // reused
}

type pattern struct {
	policy rota.Policy
	safety rota.Safety
	zone   rota.Name
	text   string // all that has a variable size
}

func (f *patternFinder) anyDown(p *packedService) (down bool) {
	p.targets(func(_ int, id rota.TargetID, _ *keyedCheck) {
		down = down || verdictOn(f.verdicts, id).Status == rota.Down
	})
	return down
}

// pattern returns the pattern of a service, and sets its failures in out.
func (f *patternFinder) pattern(p *packedService, sel selection.Packed, out *UnusualService) int {
	v := &p.kind.like
	b := f.outlines.AppendPlaces(binary.AppendUvarint(f.text[:0], uint64(f.outlines.Of(sel).ID)), sel)
	for _, name := range v.Publish {
		b = append(append(b, 0), name...)
	}
	for i, a := range p.endpoints() {
		e := &v.Endpoints[i]
		if e.WrittenAsAlias() || e.Conditions != (rota.Conditions{}) || slices.ContainsFunc(e.Checks, rota.Use.HasMonitor) {
			return 0
		}
		b = append(append(b, 0), e.Site...)
		b = append(binary.BigEndian.AppendUint16(append(b, 0), e.Priority), byte(a.BitLen()))
		if !p.kind.observes && !slices.Contains(out.Down, a) { // its verdicts are up, and looking them up would take most of the time
			b = append(b, byte(len(e.Checks)))
			continue
		}
		failed := false // the first check that fails decides
		for j := range p.kind.checks[i] {
			d := immutable.Value(f.verdicts, p.kind.target(i, a, j))
			if d == nil {
				return 0
			}
			b = append(b, byte(d.Status), byte(rota.OneIf(e.Checks[j].Observe)))
			if d.Status == rota.Down && !e.Checks[j].Observe && !failed {
				out.addFailure(a, e.Monitor, d)
				failed = true
			}
		}
	}
	if f.text = b; f.last.text != string(b) || f.last.policy != v.Policy || f.last.safety != v.Safety || f.last.zone != v.Zone {
		f.last = pattern{v.Policy, v.Safety, v.Zone, string(b)}
		if f.lastID = f.known[f.last]; f.lastID == 0 {
			f.lastID = len(f.known) + 1
			f.known[f.last] = f.lastID
		}
	}
	return f.lastID
}

func (u *UnusualService) addFailure(a, monitor netip.Addr, d *rota.Verdict) {
	if d.Since.After(u.Since) {
		u.Since = d.Since
	}
	u.Failures = append(monitor.AppendTo(append(a.AppendTo(u.Failures), 0)), 0)
	for i := range d.Votes {
		if v := &d.Votes[i]; v.Status != rota.Up {
			u.Failures = append(append(append(u.Failures, byte(v.Status)), v.Reason...), 0)
		}
		if v := &d.Votes[i]; v.Status == rota.Down {
			u.Class = v.Class
		}
	}
}

// CountEndpoints counts the endpoints of a service by their health, and those with an override that is active at a time.
func (s *State) CountEndpoints(v *rota.Service, now time.Time) (health rota.StatusCounts, overridden int) {
	sel := s.Selection(v.Name)
	if sel == nil {
		return health, 0
	}
	endpoints, expected := v.Indexed().ByAddress, s.ExpectationOf(v, sel)
	health.TooFew = expected.Missing() > 0
	for _, all := range [][]selection.Candidate{sel.V4.Candidates, sel.V6.Candidates, sel.Unpublishable} {
		for i := range all {
			e := endpoints.FindAt(i, all[i].Address)
			if e == nil { // it is no longer configured
				continue
			}
			m := all[i]
			if s.IsLocal() && s.Frozen() == nil && !v.Disabled { // the selection may be the committed one
				m.Health = s.PresentHealth(v.Name, e, m.Health)
			}
			health.Add(m.Health)
			health.ExpectedDown += rota.OneIf(expected.Down(&m))
			mayBeOverridden := s.overrides.strictest.Len() > 0 || e.State != ""
			if mayBeOverridden && s.Override(rota.EndpointID{Service: v.Name, Address: all[i].Address}).ActiveAt(now) {
				overridden++
			}
		}
	}
	return health, overridden
}
