package status

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
)

// A dead host or site hits thousands of services in the same way. Only the first of them is examined, and the result counts for the others.

// serviceClass is a group of services that may have a problem: the same one, because of the same addresses. Service is its first member.
type serviceClass struct {
	*rota.Service
	others      []member    // sorted, and all after the first one
	unlisted    []rota.Name // further others, of a sample
	othersSince time.Time   // of the newest verdict on a failing endpoint of the others
	pattern     pattern     // the zero value: it is like no other service
}

// member is a service with its position in the ServiceList, by which many are sorted and found faster than by name.
type member struct {
	name     rota.Name
	position int
}

// appendMembers appends all services of the class.
func (c *serviceClass) appendMembers(to []member, st *state.State) []member {
	position, _ := st.ServiceList().Position(c.Name)
	return append(append(to, member{c.Name, position}), c.others...)
}

// pattern is equal for services of which the same can be said, except for names and addresses.
type pattern struct {
	ofState int    // as in state.UnusualService
	zone    int    // as closestZone returns it
	inDNS   string // as appendInDNS writes it
}

func classOf(svc *rota.Service) []*serviceClass { return []*serviceClass{{Service: svc}} }

// split returns a class for each service, except that the first service still stands for the unlisted ones.
func (c *serviceClass) split(st *state.State) []*serviceClass {
	out := []*serviceClass{{Service: c.Service, unlisted: c.unlisted}}
	for _, m := range c.others {
		out = append(out, &serviceClass{Service: st.Service(m.name)})
	}
	return out
}

func firstOfEach(all []*serviceClass) iter.Seq[*rota.Service] {
	return func(yield func(*rota.Service) bool) {
		for _, c := range all {
			if !yield(c.Service) {
				return
			}
		}
	}
}

// classes returns all unusual services, sorted by the first name of each class.
func (in *situation) classes() []*serviceClass {
	type key struct {
		pattern
		failures string
		sampleKey
	}
	var out []*serviceClass
	var inDNS []byte
	v, disputed, byKey := in.view, in.view.disputedServices(), map[key]*serviceClass{}
	differ := v.mayDifferInDNS()
	for u := range in.state.UnusualServices() {
		onlyOwn := len(u.Publish) == 1 && u.Publish[0] == rota.Embedded
		if u.Pattern == 0 || in.sample.watches(u.Name) || disputed[u.Name] || in.shared().named[u.Name.Short()] || in.faults.isStale(u.Name) || differ && (!onlyOwn || v.nodeFreeze != nil) {
			if in.sample.takesSingle(in, u.Name, u.Down) {
				out = append(out, &serviceClass{Service: in.state.Service(u.Name)})
			}
			delete(disputed, u.Name)
			continue
		}
		inDNS = v.appendInDNS(inDNS[:0], u)
		p := pattern{u.Pattern, in.shared().closestZone(u.Name), string(inDNS)}
		k := key{p, string(u.Failures), in.sample.keyOf(u)}
		if byKey[k] == nil && in.sample.folds(len(byKey), u) {
			k.failures, k.folded = "", true
		}
		if c := byKey[k]; c != nil {
			in.sample.add(c, u)
			continue
		}
		c := &serviceClass{Service: in.state.Service(u.Name), pattern: p}
		out, byKey[k] = append(out, c), c
	}
	for svc := range ServicesAmong(in.state, disputed) {
		if in.sample.takesSingle(in, svc.Name, nil) {
			out = append(out, &serviceClass{Service: svc})
		}
	}
	slices.SortFunc(out, func(a, b *serviceClass) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// appendInDNS appends for each other DNS of a service whether rota knows its zone, and which of the addresses that are down it has.
func (v *View) appendInDNS(b []byte, u *state.UnusualService) []byte {
	for _, publisher := range u.Publish {
		z := v.Publishers.zoneOfName(publisher, u.Name)
		if b = append(b, byte(rota.OneIf(z != nil))); z == nil {
			continue
		}
		sets := z.recordsOf(u.Name)
		for _, a := range u.Down {
			isIt := func(data string) bool { other, _ := netip.ParseAddr(data); return other == a }
			b = append(b, byte(rota.OneIf(slices.ContainsFunc(sets, func(s rota.RRset) bool { return slices.ContainsFunc(s.Data, isIt) }))))
		}
	}
	return b
}

// Unusual returns the services that may have a problem: State.UnusualServices and disputedServices. It may also have names of removed services.
func (v *evidence) Unusual() map[rota.Name]bool {
	out := v.disputedServices()
	for u := range v.State.UnusualServices() {
		out[u.Name] = true
	}
	return out
}

// disputedServices returns those with dissent, or with an endpoint that is unstable or in a crash loop.
func (v *evidence) disputedServices() map[rota.Name]bool {
	out := map[rota.Name]bool{}
	for _, id := range slices.Concat(v.findDissent().targets, slices.Collect(maps.Keys(v.unstable())), v.crashingTargets()) {
		for _, n := range v.State.Catalog().ServicesWith(id) {
			out[n] = true
		}
	}
	return out
}

// dissent is what vantages say beyond the verdicts.
type dissent struct {
	targets   []rota.TargetID // a vantage contradicts the verdict, finds it draining, or cannot read its exporter
	againstUp bool            // one of them is up, and down for a vantage
}

// findDissent reads all reports at its first call.
func (v *evidence) findDissent() *dissent {
	if v.dissent != nil {
		return v.dissent
	}
	d, down := &dissent{}, v.State.Health().CountDown()
	for _, r := range v.reports {
		if r == nil {
			continue
		}
		confirmed := 0
		for _, o := range r.Opinions {
			switch {
			case o.Status == rota.Down:
				verdict := v.State.Verdict(o.Target).Status
				if verdict == rota.Down {
					confirmed++
					continue
				}
				d.targets, d.againstUp = append(d.targets, o.Target), d.againstUp || verdict == rota.Up
			case o.Status == rota.Draining, o.Status == rota.Unknown && o.Class == rota.ClassExporter:
				d.targets = append(d.targets, o.Target)
			}
		}
		for i := 0; confirmed < down && i < len(r.Opinions); i++ {
			if o := r.Opinions[i]; o.Status == rota.Up && v.State.Verdict(o.Target).Status == rota.Down {
				d.targets = append(d.targets, o.Target)
			}
		}
	}
	v.dissent = d
	return d
}

// ServicesAmong yields the services with these names, sorted.
func ServicesAmong(st *state.State, names map[rota.Name]bool) iter.Seq[*rota.Service] {
	return func(yield func(*rota.Service) bool) {
		for _, n := range slices.Sorted(maps.Keys(names)) {
			if svc := st.Service(n); svc != nil && !yield(svc) {
				return
			}
		}
	}
}

// BriefListed is how many similar services a brief list has.
const BriefListed = 20

// BriefServices returns the services that are unusual or that a problem names, and the first of each group of similar ones.
func (v *View) BriefServices() []ServiceView {
	in := v.situation()
	return in.describeListed(in.list(in.classes(), nil, func(_ *rota.Service, unusual bool) bool { return unusual }))
}

// Overview returns Problems, and a brief list in which services with the same problem are similar, too.
func (v *View) Overview() ([]ServiceView, []problem.Problem) {
	in := v.situation()
	classes := in.classes()
	found := in.problems(classes)
	return in.describeListed(in.list(classes, found, func(*rota.Service, bool) bool { return false })), limited(found)
}

func (in *situation) describeListed(all []listed) []ServiceView {
	out, viewOf := make([]ServiceView, len(all)), in.serviceViews()
	for i, l := range all {
		out[i] = viewOf(l.Service)
		out[i].Similar = len(l.unlisted)
	}
	return out
}

// listed is a service in a brief list.
type listed struct {
	*rota.Service
	unlisted []rota.Name // similar ones, sorted
}

// similarity is equal for the services of one group in a brief list.
type similarity struct {
	pattern     // of unusual services
	problem int // position from 1 among those that are returned

	endpoints             int // this and the rest: of the other services
	publish               string
	blocked               ZoneState
	getAnswer, getNothing bool
}

// list returns the first services of each group of similar ones, and those that are always listed. found has the problems of the classes.
func (in *situation) list(classes []*serviceClass, found []Finding, alwaysListed func(svc *rota.Service, unusual bool) bool) []listed {
	problemOf := map[*serviceClass]int{}
	for i := range found[:min(len(found), maxProblems)] {
		for _, t := range cmp.Or(found[i].group, &troubleGroup{}).services {
			problemOf[t.serviceClass] = i + 1
		}
	}
	var members []member
	classAt := make([]*serviceClass, in.state.ServiceList().Len())
	for _, c := range classes {
		members = c.appendMembers(members[:0], in.state)
		for _, m := range members {
			classAt[m.position] = c
		}
	}
	var out []listed
	groups := map[similarity][]int{} // positions in out
	compare := in.view.mayDifferInDNS()
	for svc := range in.state.ServiceList().Scan() { // only the listed services are copied
		var s similarity
		c := classAt[0]
		switch classAt = classAt[1:]; {
		case alwaysListed(svc, c != nil), c != nil && c.pattern.ofState == 0, in.shared().named[svc.Name.Short()]:
			out = append(out, listed{Service: in.state.Service(svc.Name)})
			continue
		case c != nil:
			s = similarity{pattern: c.pattern, problem: problemOf[c]}
		default:
			s = in.usualSimilarity(svc, compare)
		}
		if at := groups[s]; len(at) == BriefListed {
			last := &out[at[BriefListed-1]]
			last.unlisted = append(last.unlisted, svc.Name)
		} else {
			groups[s] = append(at, len(out))
			out = append(out, listed{Service: in.state.Service(svc.Name)})
		}
	}
	return out
}

// usualSimilarity returns the similarity of a service that is wholly up. With compare it looks at what clients get.
func (in *situation) usualSimilarity(svc *rota.Service, compare bool) similarity {
	s := similarity{endpoints: len(svc.Endpoints), publish: strings.Join(svc.Publish, " ")}
	s.zone = in.shared().closestZone(svc.Name)
	if compare {
		x := in.view.clientsView(svc)
		slices.Sort(x.Answer)
		slices.Sort(x.Clients)
		s.blocked, s.getAnswer, s.getNothing = x.Blocked, slices.Equal(x.Clients, x.Answer), len(x.Clients) == 0
	}
	return s
}

// mayDifferInDNS reports whether clients of some service may get something else than its answer.
func (v *View) mayDifferInDNS() bool {
	return v.nodeFreeze != nil || len(v.withheld) > 0 || len(v.aloneFor) > 0 || v.HasAllReports && !v.Publishers.inStep()
}

// CountServices counts services, with those that a brief list leaves out.
func CountServices(all []ServiceView) (n int) {
	for i := range all {
		n += 1 + all[i].Similar
	}
	return n
}
