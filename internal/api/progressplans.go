package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// PlanEvery is the time between two plans for those who wait. Each plan reads the DNS, and providers limit requests.
const PlanEvery = 10 * time.Second

// planCache shares the plans of each publisher among all callers that wait.
type planCache struct {
	diagnostics *Diagnostics
	now         func() time.Time

	mu   sync.Mutex // guards last; it is not held while a DNS is read
	last map[string]dnsReading
}

// dnsReading is what a publisher's plans say about its DNS. It has no plans while the first ones are being made.
type dnsReading struct {
	publisher string
	plans     []Plan
	index     uint64    // the plans follow a state that is at least as new as this event
	next      time.Time // when the DNS may be read again
}

func newPlanCache(d *Diagnostics, now func() time.Time) *planCache {
	return &planCache{diagnostics: d, now: now, last: map[string]dnsReading{}}
}

// of reads the DNS of a publisher if that is due. Meanwhile other callers get the previous reading.
func (c *planCache) of(ctx context.Context, publisher string) dnsReading {
	reading, isDue := c.claim(publisher)
	if !isDue {
		return reading
	}
	reading.index = c.diagnostics.view().State.Index()
	_, plans, err := c.diagnostics.plans(ctx, &planInput{Publisher: publisher})
	if err != nil {
		plans = []Plan{{Reasons: []PlanReason{{Code: "unread", Text: err.Error(), Transient: true}}}}
	}
	reading.plans = plans
	reading.next = c.now().Add(PlanEvery)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last[publisher] = reading
	return reading
}

// claim returns the last reading, and whether the caller has to make the next one.
func (c *planCache) claim(publisher string) (reading dnsReading, isDue bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reading = c.last[publisher]
	if c.now().Before(reading.next) {
		return reading, false
	}
	reading.publisher = publisher
	reading.next = c.now().Add(maxProbeTime)
	c.last[publisher] = reading
	return reading, true
}

// planOf returns the plan for the zone of a name, or else the plan without a zone, which may say why there is none.
func (r dnsReading) planOf(name rota.Name) (found Plan) {
	for _, p := range r.plans {
		mayHaveName := p.Zone == "" || name.In(p.Zone)
		if mayHaveName && len(p.Zone) >= len(found.Zone) {
			found = p
		}
	}
	return found
}

// recordsOf returns the data of a name's records, and whether the DNS was read and needs no change at this name.
func (r dnsReading) recordsOf(name rota.Name) (data []string, inStep bool) {
	p := r.planOf(name)
	for _, set := range p.Unchanged {
		if set.Name == name {
			data = append(data, set.Data...)
		}
	}
	wasRead := p.Zone != "" && (p.Error == "" || len(data) > 0)
	isPending := slices.ContainsFunc(p.Changes, func(c rota.Change) bool { return isChangeOf(c, name) })
	isHeld := slices.ContainsFunc(p.Held, func(h rota.HeldChange) bool { return isChangeOf(h.Change, name) })
	return data, wasRead && !isPending && !isHeld
}

func isChangeOf(c rota.Change, service rota.Name) bool {
	return c.Key().Name == service || c.DerivedFrom == service
}

// unknownZone returns the reason why the publisher finds no zone for a name, if that reason lasts.
func (r dnsReading) unknownZone(name rota.Name) *PlanReason {
	for _, p := range r.plans {
		for _, reason := range p.Reasons {
			if p.Zone == "" && reason.Name == name && !reason.Transient {
				return &reason
			}
		}
	}
	return nil
}

// obstacle says why the DNS lacks a change of a name. limit is that of the caller's token.
func (r dnsReading) obstacle(name rota.Name, limit auth.NameLimit) progress.Step {
	if reason := r.unknownZone(name); reason != nil {
		return progress.Failure("publisher %s finds no zone for the name: %s", r.publisher, reason.Text)
	}
	p := r.planOf(name)
	step := progress.Waiting("publisher %s does not have the change yet", r.publisher)
	for _, reason := range p.Reasons {
		if reason.Name != "" && reason.Name != name {
			continue
		}
		if reason.Name == "" && limit != nil { // texts about the zone may have any name
			reason.Text = reason.Code
		}
		if code := provider.Code(reason.Code); code == provider.CodeDryRun || code == provider.CodeReleased {
			return progress.Failure("publisher %s writes nothing to this zone: %s", r.publisher, reason.Text)
		}
		step.Text += "; " + reason.Text
	}
	for _, held := range p.Held {
		if isChangeOf(held.Change, name) {
			return progress.Waiting("a safety limit of publisher %s holds the change: %s; see `rota plan`", r.publisher, held.Why)
		}
	}
	return step
}
