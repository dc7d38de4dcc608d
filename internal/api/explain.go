package api

import (
	"net/netip"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// explained returns an explanation with the current votes and the records of each publisher.
func (v *view) explained(svc *rota.Service, x rota.Explanation, records []rota.Record) Explained {
	endpoints := make(map[netip.Addr]*rota.Endpoint, len(svc.Endpoints))
	for i := range svc.Endpoints {
		endpoints[svc.Endpoints[i].Address] = &svc.Endpoints[i]
	}
	for i := range x.Endpoints {
		cause := ""
		if e := endpoints[x.Endpoints[i].Address]; e != nil {
			cause = v.notProbedReason(v.votesByCheck(e))
		}
		x.Endpoints[i].Why = withCause(x.Endpoints[i].Why, cause)
	}
	if alias := v.state.Records(svc.Name).Alias(); alias != "" {
		x.Answer = []string{"CNAME " + alias.Short()}
	}
	out := Explained{Explanation: x, State: v.state.Index(), At: v.state.At(), Now: []CheckView{}, Published: []PublisherAnswer{}}
	spec := v.state.SpecWithoutServices()
	out.Voices = spec.Quorum.VotesOf(spec.Vantages)
	out.Need, _ = spec.Quorum.Needed(out.Voices)
	if !v.hasAllReports {
		out.Remembered = v.unknownReason()
	}
	seen := map[rota.TargetID]bool{}
	for _, e := range x.Endpoints {
		for _, c := range e.Checks {
			if t, ok := v.state.Target(c.Target); ok && !seen[c.Target] {
				seen[c.Target] = true
				out.Now = append(out.Now, v.check(t, false))
			}
		}
	}
	for _, name := range svc.Publish {
		out.Published = append(out.Published, v.publisherAnswer(name, svc, x))
	}
	out.Transition = lastAnswerChange(records, svc.Name, x.Type, x.Index)
	return out
}

func (v *view) publisherAnswer(name string, svc *rota.Service, x rota.Explanation) PublisherAnswer {
	if name == rota.Embedded {
		return PublisherAnswer{Publisher: name, Zone: shortName(svc.Zone), State: "in-step", Records: x.Answer, Read: v.now}
	}
	z := v.publishers.zoneOf(name, svc)
	if z == nil {
		return PublisherAnswer{Publisher: name, State: "unread", Records: []string{}}
	}
	out := PublisherAnswer{
		Publisher: name, Zone: shortName(z.Zone), State: z.State, Records: []string{}, Read: z.Read, Error: rota.CleanText(z.Error),
	}
	for _, s := range z.recordsOf(svc.Name) {
		if s.Type == x.Type || s.Type == rota.TypeCNAME {
			for _, d := range s.Data {
				if s.Type == rota.TypeCNAME {
					d = "CNAME " + strings.TrimSuffix(d, ".")
				}
				out.Records = append(out.Records, d)
			}
		}
	}
	return out
}
