package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// BriefListed is how many similar services a brief list has.
const BriefListed = 20

// BriefServices returns the services that are unusual or that a problem names, and the first of each group of similar ones.
func (v *View) BriefServices() []ServiceView {
	in := v.situation()
	return in.describeListed(in.list(in.classes(), nil, func(_ *rota.Service, unusual bool) bool { return unusual }))
}

// Overview returns Problems, and a brief list in which services with the same problem are similar, too.
func (v *View) Overview() ([]ServiceView, []Problem) {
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
	publish, blocked      string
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
	return v.nodeFreeze != nil || len(v.aloneFor) > 0 || v.HasAllReports && !v.Publishers.inStep()
}

// CountServices counts services, with those that a brief list leaves out.
func CountServices(all []ServiceView) (n int) {
	for i := range all {
		n += 1 + all[i].Similar
	}
	return n
}
