package status

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// BriefListed is how many similar services a brief list has.
const BriefListed = 20

// BriefServices returns the services that are unusual or that a problem names, and the first of each group of similar ones.
func (v *View) BriefServices() []ServiceView {
	in, unusual := v.situation(), v.Unusual()
	problems, viewOf := limited(in.problems(unusual)), in.serviceViews(unusual)
	named := map[string]bool{}
	var zones []rota.Name
	for _, p := range problems {
		for _, name := range p.Named() {
			named[name] = true
		}
		for _, z := range p.Zones {
			zones = append(zones, rota.Name(z+"."))
		}
	}
	slices.SortFunc(zones, func(a, b rota.Name) int { return len(b) - len(a) }) // the closest one first
	type group struct {
		endpoints, zone       int
		publish, blocked      string
		getAnswer, getNothing bool
	}
	var out []ServiceView
	listed := map[group][]int{} // positions in out
	compare := v.nodeFreeze != nil || v.HasAllReports && !v.Publishers.inStep()
	for svc := range v.State.ServiceList().All() {
		if !unusual[svc.Name] && !named[svc.Name.Short()] {
			g := group{endpoints: len(svc.Endpoints), zone: slices.IndexFunc(zones, svc.Name.In), publish: strings.Join(svc.Publish, " ")}
			if compare {
				x := ServiceView{Answer: answerOf(v.State.Records(svc.Name))}
				v.setClients(svc, &x)
				slices.Sort(x.Answer)
				slices.Sort(x.Clients)
				g.blocked, g.getAnswer, g.getNothing = x.Blocked, slices.Equal(x.Clients, x.Answer), len(x.Clients) == 0
			}
			if at := listed[g]; len(at) == BriefListed {
				out[at[BriefListed-1]].Similar++
				continue
			}
			listed[g] = append(listed[g], len(out))
		}
		out = append(out, viewOf(svc))
	}
	return out
}

// CountServices counts services, with those that a brief list leaves out.
func CountServices(all []ServiceView) (n int) {
	for i := range all {
		n += 1 + all[i].Similar
	}
	return n
}
