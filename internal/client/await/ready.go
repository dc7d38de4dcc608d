package await

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/text"
)

const (
	// keptWithoutTimeout limits the wait for a restart if the command has no timeout. An override also silences the alarms
	// about its endpoint, so it must not hide a broken release for ever.
	keptWithoutTimeout = 5 * time.Minute
	// interruptGrace limits the requests after an interrupt, because a CI system soon kills a job that it has canceled.
	interruptGrace = 5 * time.Second
)

// Ready ends the overrides of the endpoints that match a pattern, and follows their return to the DNS.
type Ready struct {
	Client  *client.Client
	Match   string
	Timeout time.Duration     // 0: none
	Tell    func(line string) // reports each step once

	// Preview is the dry run of End.
	Preview func(ctx context.Context, match string) (api.OverrideReply, error)
	// End ends the overrides of the endpoints that match a pattern.
	End func(ctx context.Context, match string) error

	own    ownOverrides
	probes Probes
	since  time.Time         // when the command began, by the clock of the node
	told   map[string]string // the last step of each endpoint
	late   string            // a service with an endpoint that is not ready
}

// Run ends the overrides when the endpoints have restarted, and then waits until the endpoints serve.
//
// It also ends the overrides at the timeout. Otherwise one broken application would keep all names of its host drained.
func (r *Ready) Run(ctx context.Context) error {
	r.told = map[string]string{}
	r.probes = Probes{Client: r.Client}
	limited, cancel := r.withTimeout(ctx)
	defer cancel()

	err := r.findOwnOverrides(ctx)
	if err == nil {
		err = r.keepOverrides(limited)
	}
	switch {
	case ctx.Err() != nil:
		return r.afterInterrupt(ctx)
	case err != nil:
		return r.stillInForce(err)
	}

	err = r.endOwnOverrides(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		return errInterruptedEnd
	case err != nil:
		return err
	}

	err = r.awaitServing(limited)
	switch {
	case err == nil || limited.Err() == nil:
		return err
	case ctx.Err() != nil:
		return r.interruptedAfterEnd()
	case r.late == "":
		return fmt.Errorf("not ready within %v: rota did not answer", r.Timeout)
	}
	return fmt.Errorf("not ready within %v; `rota explain %s` says why", r.Timeout, text.ShellWord(r.late))
}

func (r *Ready) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.Timeout > 0 {
		return context.WithTimeout(ctx, r.Timeout)
	}
	return context.WithCancel(ctx)
}

// keepOverrides waits for the restart until ctx ends, or for keptWithoutTimeout. Running out of time is no error.
func (r *Ready) keepOverrides(ctx context.Context) error {
	if r.Timeout <= 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, keptWithoutTimeout)
		defer cancel()
	}
	err := r.awaitRestart(ctx)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// errInterruptedEnd is for an interrupt that has cut off the request to end the overrides.
var errInterruptedEnd = exitcode.With(exitcode.Failed,
	errors.New("interrupted; `rota get overrides` shows whether the override is still in force"))

// afterInterrupt ends the overrides if all awaited endpoints are down. Their verdicts then keep the clients away, and
// the overrides would only hide a broken release. An endpoint that is still up may be starting, so it needs its override.
func (r *Ready) afterInterrupt(interrupted context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(interrupted), interruptGrace)
	defer cancel()

	awaited, err := r.awaitedEndpoints(ctx)
	if len(awaited) == 0 && r.own.replacement != nil {
		return r.own.replacement
	}
	if err != nil || !areAllFailing(awaited) {
		return r.stillInForce(errors.New("interrupted"))
	}
	err = r.endOwnOverrides(ctx)
	switch {
	case exitcode.Of(err) == exitcode.Held:
		return err
	case err != nil:
		return errInterruptedEnd
	}
	return r.interruptedAfterEnd()
}

func (r *Ready) interruptedAfterEnd() error {
	return exitcode.With(exitcode.Failed, fmt.Errorf("interrupted; the override has ended, but %s is not ready", r.Match))
}

// stillInForce adds to an error that nothing was changed. The result has an exit code, because the command prints no
// other errors after an interrupt.
func (r *Ready) stillInForce(err error) error {
	const format = "%w\nany override of %s is still in force; to end it without waiting, repeat the command without --wait"
	return exitcode.With(exitcode.Of(err), fmt.Errorf(format, err, r.Match))
}

// awaitServing waits until the endpoints are ready, and are in every DNS.
func (r *Ready) awaitServing(ctx context.Context) error {
	plans := planCache{client: r.Client, next: time.Now().Add(Interval)}
	for {
		endpoints, err := r.endpoints(ctx)
		if err != nil {
			return err
		}
		if len(endpoints) == 0 {
			return fmt.Errorf("%s is no longer an endpoint", r.Match)
		}
		endpoints = withoutSwitchedOff(endpoints)
		plans.refresh(ctx, endpoints)
		all := true
		for _, e := range endpoints {
			if o := e.Override; progress.IsTakenOut(e) {
				held := fmt.Errorf("%s/%s still has the override %s by %s until %s: %s",
					e.Service, e.AddressText(), o.Action, o.Author, view.ExpiryText(*o), o.Reason)
				return exitcode.With(exitcode.Held, held)
			}
			e.Verdict = r.probes.verdict(e)
			step, done := readyStep(e, r.probes.Step(e), r.since, plans.of)
			r.report(e, step, done)
			all = all && done
		}
		if all {
			return nil
		}
		if err := r.probes.Ask(ctx, slices.DeleteFunc(endpoints, isForcedUp)); err != nil {
			return err
		}
		if err := clock.Pause(ctx, Interval, nil); err != nil {
			return err
		}
	}
}

// endpoints lists the matching endpoints. The first list sets since.
func (r *Ready) endpoints(ctx context.Context) ([]status.EndpointView, error) {
	var list api.List[status.EndpointView]
	err := r.Client.GetThroughRestart(ctx, "/api/v1/endpoints", url.Values{"match": {r.Match}}, &list)
	if err == nil && r.since.IsZero() {
		r.since = r.Client.AfterLastReply()
	}
	return list.Items, err
}

// report tells the step of an endpoint if the step is new.
func (r *Ready) report(e status.EndpointView, step string, done bool) {
	who := e.Service + "/" + e.AddressText()
	if step != r.told[who] {
		r.Tell(who + ": " + step)
		r.told[who] = step
	}
	if !done {
		r.late = e.Service
	}
}

// withoutSwitchedOff leaves out the endpoints that have the key `state`, unless no other endpoint would be left.
// Otherwise one retired endpoint would fail every deploy of its host or site.
func withoutSwitchedOff(all []status.EndpointView) []status.EndpointView {
	inUse := slices.DeleteFunc(slices.Clone(all), func(e status.EndpointView) bool { return e.Override.IsConfigured() })
	if len(inUse) == 0 {
		return all
	}
	return inUse
}

// isForcedUp is for an endpoint that no override takes out.
func isForcedUp(e status.EndpointView) bool { return e.Override != nil }

// readyStep returns what an endpoint is waiting for, and whether it is ready. probe is its Probes.Step, and since is
// for replicaStep. planOf returns the plan of a publisher for a service, or nil.
func readyStep(
	e status.EndpointView, probe progress.Step, since time.Time, planOf func(publisher, service string) *api.Plan,
) (step string, done bool) {
	if isReplica(e) {
		return replicaStep(e.Observed, since)
	}
	if !probe.Done && !isForcedUp(e) {
		return probe.Text, false
	}
	serving := progress.Serving(e)
	if !serving.Done || !e.InAnswer {
		return serving.Text, serving.Done
	}
	idle := ""
	for _, p := range e.Published {
		if p.State == status.PublishedThere {
			continue
		}
		plan := planOf(p.Publisher, e.Service)
		switch {
		case plan != nil && planHas(plan, e):
			continue
		case plan != nil && client.HasReason(*plan, provider.CodeDryRun, provider.CodeReleased):
			idle += fmt.Sprintf("; publisher %s writes nothing to this zone, see `rota plan`", p.Publisher)
			continue
		}
		text := "in rota's answer; " + map[status.PublishedState]string{
			status.PublishedPending: "not yet in the DNS",
			status.PublishedHeld:    "held back by a safety limit, not in the DNS",
			status.PublishedUnread:  "rota has not yet read the DNS",
			status.PublishedLeaving: "about to be removed from the DNS",
		}[p.State] + " of publisher " + p.Publisher
		if plan != nil {
			// A name that is no service yet delays no endpoint.
			if reasons := slices.DeleteFunc(slices.Clone(plan.Reasons), api.PlanReason.IsAboutNewName); len(reasons) > 0 {
				text += ": " + reasons[0].Text
			}
		}
		return text, false
	}
	return serving.Text + idle, true
}

func isReplica(e status.EndpointView) bool { return e.Expected || e.Stopped }

// replicaStep is readyStep for an endpoint that is down as expect_up intends. Such an endpoint never passes its
// required checks, so its checks with role observe take their place. Their regular probes must have begun since a
// time on the node's clock.
func replicaStep(now status.ObservedView, since time.Time) (step string, done bool) {
	probe := progress.PassedSince(now.Passed, since)
	switch {
	case now.Checks == 0:
		return "down as expected; rota cannot tell whether it works, because it has no check with `role: observe`", true
	case len(now.Failing) > 0:
		return "not up yet: it does not pass " + strings.Join(now.Failing, " and "), false
	case now.Probed && !probe.Done:
		return probe.Text, false
	}
	return "READY: down as expected, and it passes its checks with `role: observe`", true
}

// planHas reports whether the DNS had an endpoint when the plan was made.
func planHas(p *api.Plan, e status.EndpointView) bool {
	has := func(s rota.RRset) bool {
		return s.Name == rota.Name(e.Service+".") && slices.Contains(s.Data, e.RecordData())
	}
	return slices.ContainsFunc(p.Unchanged, has) || slices.ContainsFunc(p.Changes, func(c rota.Change) bool { return has(c.Old) })
}

// planCache keeps plans for some time. A plan shows what is in the DNS. The node's own status does not, if another node leads or in a dry run.
type planCache struct {
	client *client.Client
	next   time.Time
	plans  []api.Plan
}

// refresh requests new plans if api.PlanEvery has passed and it is unknown whether some endpoint is in the DNS.
func (p *planCache) refresh(ctx context.Context, endpoints []status.EndpointView) {
	var publishers []string
	for _, e := range endpoints {
		for _, x := range e.Published {
			if (x.State == status.PublishedUnread || x.State == status.PublishedPending) && !slices.Contains(publishers, x.Publisher) {
				publishers = append(publishers, x.Publisher)
			}
		}
	}
	if len(publishers) == 0 || time.Now().Before(p.next) {
		return
	}
	p.plans = nil
	for _, name := range publishers {
		if plans, err := p.client.Plans(ctx, url.Values{"publisher": {name}}); err == nil { // after an error the next refresh tries again
			p.plans = append(p.plans, plans...)
		}
	}
	p.next = time.Now().Add(api.PlanEvery)
}

// of returns a publisher's plan for the zone of a service, or nil if there is none yet.
func (p *planCache) of(publisher, service string) *api.Plan {
	var out *api.Plan
	for i := range p.plans {
		x := &p.plans[i]
		if x.Publisher == publisher && rota.Name(service+".").In(x.Zone) && (out == nil || x.Zone.Labels() > out.Zone.Labels()) {
			out = x
		}
	}
	return out
}
