package publish

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// TrialOptions describe the node that tries a publisher.
type TrialOptions struct {
	// Running means that the publisher runs on this node, or is about to. It reads its zones anyway, so a trial does not.
	Running bool
	// Sharers is the number of publishers, on all nodes together, whose trials may count against the same rate limit.
	Sharers int
	// Zones are tried in place of the next zone in turn. A name whose zone is not known stands for that zone.
	Zones []rota.Name
}

// trialTarget is a zone with one of its services.
type trialTarget struct {
	zone    rota.Name // empty: not known yet
	service rota.Name
}

// name returns the name under which Access keeps the evidence.
func (t trialTarget) name() rota.Name { return cmp.Or(t.zone, t.service) }

// TrialIsDue reports whether it is time to call Try again.
func (p *Publisher) TrialIsDue() bool {
	faults := p.AccessReport().Faults
	a := p.o.Access
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.schedule.isDue(time.Now(), p.o.ReadEvery, faults)
}

// Try tests whether this node could write to the DNS, and changes nothing there. It reads the DNS, and also asks a
// name server for the right to write. A script or webhook is not called. AccessReport has the result.
//
// A round tries the zones that were added since the last round, or else the zone that has waited longest. It also tries
// one zone that has a fault. It sends nothing if the trials have used up their part of the rate limit.
// Try returns an error only if ctx has ended.
func (p *Publisher) Try(ctx context.Context, o TrialOptions) error {
	a := p.o.Access
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	targets := p.trialTargets(p.o.Source.State())
	sends := p.hasTrial(o.Running)

	a.mu.Lock()
	a.keepOnly(targets)
	if !o.Running {
		a.endRounds(sends)
	}
	var chosen []trialTarget
	if sends && a.schedule.allowsExtra(time.Now()) {
		chosen = a.choose(targets, slices.Concat(o.Zones, a.takeAdded(targets)))
	}
	a.mu.Unlock()

	ctx, cost := provider.WithTrial(ctx)
	var trials sync.WaitGroup
	for _, target := range chosen {
		trials.Go(func() { p.tryZone(ctx, target, o.Running) })
	}
	trials.Wait()

	a.mu.Lock()
	defer a.mu.Unlock()
	a.schedule = a.schedule.after(time.Now(), cost.Total(), o.Sharers)
	if ctx.Err() == nil && !a.confirmsSoon() {
		p.wasTried.Store(true)
	}
	return ctx.Err()
}

// hasTrial reports whether Try sends a request. running is as in TrialOptions.
func (p *Publisher) hasTrial(running bool) bool {
	_, checksRight := provider.RightCheckerOf(p.o.Backend)
	return checksRight || !running && !p.o.Backend.Capabilities().ReadsByScript
}

// AwaitsFirstTrial reports whether the publisher has trials, and none has had a result since it was created. A fault is
// a result only when it is confirmed, or when the rate limit postpones the confirmation.
func (p *Publisher) AwaitsFirstTrial(running bool) bool {
	return p.hasTrial(running) && !p.wasTried.Load()
}

// confirmsSoon reports whether an early trial will repeat a fault that is not confirmed yet. a.mu must be held.
func (a *Access) confirmsSoon() bool {
	for _, z := range a.zones {
		if z.trial != nil && !z.fault().Confirmed { // The leader's own round may have confirmed it.
			return a.schedule.allowsExtra(time.Now())
		}
	}
	return false
}

// ScriptAnswers reads zones by the publisher's script or webhook, and reports whether that has worked for all. It is
// true for all other publishers. It is only for a leader that has lost these zones and looks for a successor, because
// no trial has tested the script. Without zones, it reads any zone.
func (p *Publisher) ScriptAnswers(ctx context.Context, zones []rota.Name) bool {
	if !p.o.Backend.Capabilities().ReadsByScript {
		return true
	}
	targets := p.trialTargets(p.o.Source.State())
	a := p.o.Access
	a.mu.Lock()
	chosen := a.choose(targets, zones)
	a.mu.Unlock()
	for _, target := range chosen {
		zone, err := p.zoneOfTarget(ctx, target)
		if err != nil || p.readFence(ctx, zone) != nil {
			return false
		}
	}
	return true
}

// trialTargets returns one target for each zone that has services of this publisher and was not released. A service
// below a known zone counts as part of it, so that the DNS is not asked for the zone of every name.
func (p *Publisher) trialTargets(st *state.State) []trialTarget {
	known := p.o.Access.knownZones()
	seen := map[rota.Name]bool{}
	var out []trialTarget
	for v := range st.ServiceList().Like(p.publishes) {
		target := trialTarget{zone: assumedZone(v, known), service: v.Name}
		if seen[target.name()] {
			continue
		}
		seen[target.name()] = true
		if !p.isReleased(st, target.zone) {
			out = append(out, target)
		}
	}
	return out
}

func (p *Publisher) publishes(v *rota.Service) bool { return slices.Contains(v.Publish, p.o.Name) }

// assumedZone returns the configured zone of a service, or else the closest known zone. It is empty without either.
func assumedZone(v *rota.Service, known map[rota.Name]bool) rota.Name {
	zone := v.Zone
	for n := v.Name; zone == "" && n != "." && n != ""; n = n.Parent() {
		if known[n] {
			zone = n
		}
	}
	return zone
}

func (p *Publisher) isReleased(st *state.State, zone rota.Name) bool {
	return instructionsOf(st.Publishing().Instructions(p.o.Name, zone), p.o.Now()).release != nil
}

// tryZone tries one zone, and notes the result unless nothing was learned.
func (p *Publisher) tryZone(ctx context.Context, target trialTarget, running bool) {
	var end trialEnd
	zone, err := p.zoneOfTarget(ctx, target)
	checker, checksRight := provider.RightCheckerOf(p.o.Backend)
	switch {
	case err != nil:
		zone = target.service
		end.zoneUnknown = true
	case p.isReleased(p.o.Source.State(), zone):
		return
	case checksRight:
		err = p.tryRights(ctx, checker, zone)
		end.checkedRight = true
		if err == nil && !running { // a server may accept updates, but refuse the queries that come before each update
			err = p.readFence(ctx, zone)
		}
	default:
		err = p.readFence(ctx, zone)
	}
	if err != nil {
		reason := *provider.ReasonOf(err)
		if ctx.Err() != nil || reason.Code == provider.CodeRateLimited {
			return
		}
		if reason.Zone == "" && reason.Name == "" {
			reason.Zone = zone
		}
		end.reason = &reason
	}
	p.o.Access.noteTrial(zone, end)
	if !end.zoneUnknown {
		p.o.Access.forgetName(target.service)
	}
}

func (p *Publisher) zoneOfTarget(ctx context.Context, target trialTarget) (rota.Name, error) {
	if target.zone != "" {
		return target.zone, nil
	}
	return p.askForZone(ctx, target.service)
}

func (p *Publisher) readFence(ctx context.Context, zone rota.Name) error {
	_, err := p.o.Backend.Read(ctx, zone, []rota.Key{provider.FenceKey(zone)})
	return err
}

func (a *Access) knownZones() map[rota.Name]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	known := map[rota.Name]bool{}
	for name, z := range a.zones {
		known[name] = !z.onlyName
	}
	return known
}

// keepOnly forgets the zones that have no services any more. a.mu must be held.
func (a *Access) keepOnly(targets []trialTarget) {
	used := make(map[rota.Name]bool, len(targets))
	for _, t := range targets {
		used[t.name()] = true
	}
	maps.DeleteFunc(a.zones, func(name rota.Name, _ *zoneAccess) bool { return !used[name] })
}

// endRounds deals with the faults that the publisher has found while it ran. If there are trials, these take the
// faults over. Otherwise nothing would ever end them, so they are forgotten. Refused writes stay. a.mu must be held.
func (a *Access) endRounds(hasTrials bool) {
	for name, z := range a.zones {
		switch {
		case z.write != nil:
		case !hasTrials:
			delete(a.zones, name)
		case z.round != nil && z.trial == nil:
			z.trial = new(*z.round)
			z.trial.Source = FoundByTrial
		}
		z.round = nil
	}
}

// maxAddedTrials limits the requests of one round after a large edit. The further zones wait for their turn.
const maxAddedTrials = 4

// takeAdded returns the zones that the last round did not know. They go first, because `rota cluster verify` waits only
// for one round after a reload, and 25 zones need 25 rounds. a.mu must be held.
func (a *Access) takeAdded(targets []trialTarget) (added []rota.Name) {
	last := a.offered
	a.offered = map[rota.Name]bool{}
	for _, t := range targets {
		// A target goes by the name of its service until its zone is found.
		a.offered[t.name()], a.offered[t.service] = true, true
		isAdded := len(last) > 0 && !last[t.name()] && !last[t.service]
		if isAdded && len(added) < maxAddedTrials {
			added = append(added, t.name())
		}
	}
	return added
}

// choose returns the targets of a round. asked is TrialOptions.Zones. a.mu must be held.
func (a *Access) choose(targets []trialTarget, asked []rota.Name) []trialTarget {
	var chosen []trialTarget
	addLongestWaiting := func(fits func(trialTarget) bool) {
		var best *trialTarget
		for i, t := range targets {
			if fits(t) && (best == nil || a.lastTried(t).Before(a.lastTried(*best))) {
				best = &targets[i]
			}
		}
		if best != nil && !slices.Contains(chosen, *best) {
			chosen = append(chosen, *best)
		}
	}
	for _, name := range asked {
		isKnown := slices.ContainsFunc(targets, func(t trialTarget) bool { return t.name() == name })
		addLongestWaiting(func(t trialTarget) bool {
			if isKnown {
				return t.name() == name
			}
			return t.service.In(name) || name.In(t.name()) // only one of the two nodes has found the zone
		})
	}
	if len(chosen) == 0 {
		addLongestWaiting(func(trialTarget) bool { return true })
	}
	addLongestWaiting(func(t trialTarget) bool {
		z := a.zones[t.name()]
		return z != nil && z.trial != nil
	})
	return chosen
}

func (a *Access) lastTried(t trialTarget) time.Time {
	if z := a.zones[t.name()]; z != nil {
		return z.tried
	}
	return time.Time{}
}

const (
	// A node waits trialPause times the cost of a trial, multiplied by the number of those who share the limit. So all
	// trials together use 4 % of a rate limit, and stay below 5 % with the extra trials.
	trialPause = 25
	// extraTrials is how many trials may come early: after a reload, for a leader that asks, or to confirm a fault.
	// The following trials wait longer for that.
	extraTrials = 2

	confirmRefusalAfter = 2 * time.Second // until a new refusal is tried again
	// retryRefusalAfter is the time until a confirmed refusal is tried again. It leaves the other nodes time to learn
	// within a minute that the refusal has ended.
	retryRefusalAfter = 50 * time.Second
)

// trialSchedule says when the next trial of a publisher may begin. It has no clock. The zero value allows a trial now.
type trialSchedule struct {
	last      time.Time     // when the last round ended
	pause     time.Duration // that the rate limit demands for the last round with requests
	paidUntil time.Time     // when the pauses for all rounds so far are over
}

// after returns the schedule after a round. cost is its provider.RequestCost, and sharers is as in TrialOptions.
func (s trialSchedule) after(now time.Time, cost time.Duration, sharers int) trialSchedule {
	s.last = now
	if cost == 0 {
		return s
	}
	if s.paidUntil.Before(now) {
		s.paidUntil = now
	}
	s.pause = cost * trialPause * time.Duration(max(sharers, 1))
	s.paidUntil = s.paidUntil.Add(s.pause)
	return s
}

// allowsExtra reports whether the rate limit has room for a trial that is not due.
func (s trialSchedule) allowsExtra(now time.Time) bool {
	return s.paidUntil.Sub(now) <= extraTrials*s.pause
}

// isDue reports whether the next round should begin. Faults are tried sooner, so that a warning begins and ends soon.
func (s trialSchedule) isDue(now time.Time, readEvery time.Duration, faults []Fault) bool {
	wait := readEvery
	allowed := !now.Before(s.paidUntil)
	for _, f := range faults {
		switch {
		case f.Source == FoundByWrite: // no trial can end it
			continue
		case f.Reason.Transient:
			wait = min(wait, transientLasts)
		case f.Confirmed:
			wait = min(wait, retryRefusalAfter)
		default:
			wait = min(wait, confirmRefusalAfter)
		}
		if !f.Confirmed && s.allowsExtra(now) {
			allowed = true
		}
	}
	return allowed && !now.Before(s.last.Add(wait))
}
