package progress

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

const drained = "DRAINED"

// DrainFacts is what a node has found out about an endpoint that has left rota's answer.
type DrainFacts struct {
	Publish []string              // the publishers of its service
	Seen    []witness.Propagation // asked with the endpoint as gone

	Unwatched  string                   // why no name server can be asked; empty: they were asked
	Publishers []status.PublisherStatus // only needed with Unwatched
}

// StillAnswered is the step of an endpoint that should leave rota's answer, and has not.
func StillAnswered(e status.EndpointView) Step { return Waiting("still in the answer: %s", e.Why) }

// Drained is done when an endpoint has left all name servers, and its TTL has passed since.
func (f DrainFacts) Drained(e status.EndpointView) Step {
	if f.Unwatched != "" {
		return f.withoutNameServers(e)
	}
	for _, name := range f.Publish {
		if seenOf(f.Seen, name) == nil {
			return Waiting("removed from the answer; rota does not check the name servers of publisher %s "+
				"(proof: off, or its zone is not known yet)", name)
		}
	}
	var until, now time.Time
	for _, p := range f.Seen {
		i := slices.IndexFunc(p.Leaving, func(l witness.LeavingData) bool { return l.Data == e.RecordData() })
		if i < 0 {
			return Waiting("removed from the answer; publisher %s has not removed it yet", p.Publisher)
		}
		l := p.Leaving[i]
		if !l.Proven {
			return Waiting("removed from the answer; not confirmed by %s", humanize.Few(l.Unseen, ", "))
		}
		now = p.At
		if l.Until.After(until) {
			until = l.Until
		}
	}
	end := until.UTC().Format("15:04:05Z")
	if until.After(now) {
		step := Waiting("removed from all name servers; caches may have it until %s", end)
		step.Detail = " (in " + humanize.Span(until.Sub(now)) + ")"
		return step
	}
	step := Reached(drained)
	step.Detail = ": removed from all name servers, and expired in caches since " + end
	return step
}

// withoutNameServers can only be done for a service that is in the status of a Kubernetes Service, and in no DNS.
func (f DrainFacts) withoutNameServers(e status.EndpointView) Step {
	step := Waiting("removed from the answer; %s", f.Unwatched)
	var statuses []status.PublisherStatus
	for _, p := range f.Publishers {
		if p.Type == "kubernetes-service" && slices.Contains(f.Publish, p.Publisher) {
			statuses = append(statuses, p)
		}
	}
	if len(statuses) < len(f.Publish) {
		return step
	}
	for _, p := range statuses {
		if step = leftStatus(p, e); !step.Done {
			break
		}
	}
	return step
}

// leftStatus is done when a publisher has read the statuses of its Services, and has not found the endpoint.
func leftStatus(p status.PublisherStatus, e status.EndpointView) Step {
	hasEndpoint := func(r rota.RRset) bool {
		return r.Name.Short() == e.Service && slices.Contains(r.Data, e.Endpoint.String())
	}
	step := Waiting("removed from the answer; this node has not read the status of the Service, which only the leader does")
	for _, z := range p.Zones {
		switch {
		case z.State == "standby": // its records may be from an earlier term
		case slices.ContainsFunc(z.Records, hasEndpoint):
			return Waiting("removed from the answer; still in the status of the Service")
		case z.State == "in-step" || len(z.Records) > 0:
			step = Reached(drained + ": removed from the status of the Service")
		}
	}
	return step
}
