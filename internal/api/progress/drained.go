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

	// ReadBack has the publishers with a hidden zone whose DNS was read without the endpoint, before Seen was asked.
	ReadBack []string

	Unwatched  string                   // why no name server can be asked; empty: they were asked
	Publishers []status.PublisherStatus // only needed with Unwatched
}

// StillAnswered is the step of an endpoint that should leave rota's answer, and has not.
func StillAnswered(e status.EndpointView) Step { return Waiting("still in the answer: %s", e.Why) }

// Drained is done when an endpoint has left all name servers, and its TTL has passed since. In a hidden zone, the
// TTL counts from the read-back.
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
	var notTried string
	for _, p := range f.Seen {
		i := slices.IndexFunc(p.Leaving, func(l witness.LeavingData) bool { return l.Data == e.RecordData() })
		if i < 0 {
			return Waiting("removed from the answer; publisher %s has not removed it yet", p.Publisher)
		}
		l := p.Leaving[i]
		switch {
		case p.Hidden && (l.AssumedUntil.IsZero() || !slices.Contains(f.ReadBack, p.Publisher)):
			return Waiting("removed from the answer; rota has not read the DNS of publisher %s yet", p.Publisher)
		case p.Hidden:
			l.Until, notTried = l.AssumedUntil, reliesOnReadBack(&p)
		case !l.Proven:
			return Waiting("removed from the answer; not confirmed by %s", humanize.Few(l.Unseen, ", "))
		}
		now = p.At
		if l.Until.After(until) {
			until = l.Until
		}
	}
	end := until.UTC().Format("15:04:05Z")
	removed := "removed from all name servers"
	if notTried != "" {
		removed = "removed from the DNS, but the name servers were not checked"
	}
	if until.After(now) {
		step := Waiting("%s; caches may have it until %s", removed, end)
		step.Detail = " (in " + humanize.Span(until.Sub(now)) + ")"
		step.CachedUntil = until
		return step
	}
	step := Reached(drained)
	step.Detail = ": removed from all name servers, and expired in caches since " + end
	if notTried != "" {
		step.NotTried = notTried
		step.Detail = " since " + end + ": " + notTried
	}
	return step
}

// DrainedWithoutProof is the last step for publishers with `proof: off` whose DNS was read without the endpoint.
func DrainedWithoutProof(publishers []string, cachedFor time.Duration) Step {
	if cachedFor > 0 {
		step := Waiting("removed from the DNS, but the name servers were not checked; caches may still have it")
		step.Detail = " (for " + humanize.Span(cachedFor) + ")"
		return step
	}
	step := Reached(drained)
	step.NotTried = "rota has relied on the records that it has read back, and on the TTL, because `proof: off` is set for " +
		humanize.Few(publishers, ", ")
	step.Detail = ": " + step.NotTried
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
		case z.State == status.ZoneStandby: // its records may be from an earlier term
		case slices.ContainsFunc(z.Records, hasEndpoint):
			return Waiting("removed from the answer; still in the status of the Service")
		case z.State == status.ZoneInStep || len(z.Records) > 0:
			step = Reached(drained + ": removed from the status of the Service")
		}
	}
	return step
}
