package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ProgressPath is where commands and the Terraform provider ask how far a change has come.
const ProgressPath = "/api/v1/progress"

type progressInput struct {
	RawInput
	Name     string `query:"name" required:"true" minLength:"1" maxLength:"300" doc:"Domain name of a service, which may have been deleted."`
	Goal     string `query:"goal" default:"answered" enum:"stored,answered,drained,condition,passing" doc:"stored: this node has all confirmed changes; answered: changed endpoints are up, and every DNS has the answer; drained: the endpoint has left all name servers and caches; condition: until holds for the endpoint; passing: the endpoint passes a new probe of each check that is up, which needs an operator."`
	Endpoint string `query:"endpoint" maxLength:"300" doc:"Address or host name. Required for drained, condition and passing; for answered, no other endpoint has to be up."`
	After    uint64 `query:"after" doc:"For answered: the endpoints have to be up that requests have added or edited after the event with this index."`
	ReadBack bool   `query:"read_back" doc:"For drained: rely on the read-back and the TTL for publishers with proof: off. Otherwise their drains never finish."`
	Until    string `query:"until" maxLength:"1000" doc:"For condition: a number that a check reads, and its limit. The node probes once, so this needs an operator." example:"/connections < 5"`
}

// Progress says how far a change has come.
type Progress struct {
	progress.Step
	Index     uint64        `json:"index" doc:"Index of the last event in the state."`
	Exists    bool          `json:"exists" doc:"rota has a service with this name."`
	TTL       uint32        `json:"ttl,omitempty" doc:"Of the service, in seconds."`
	Answer    []string      `json:"answer,omitempty" doc:"For stored and answered: the addresses and aliases that rota wants clients to get."`
	Endpoints []string      `json:"endpoints,omitempty" doc:"For stored and answered: the addresses and host names of all endpoints."`
	CachedFor time.Duration `json:"cached_for_ns,omitempty" doc:"When answered is reached: how much longer resolvers may have removed records, by the TTL that the DNS had stored."`
}

// progressReader gathers the facts for package progress. It remembers nothing about a caller, so each request of one
// wait may reach another node.
type progressReader struct {
	*Diagnostics
	definitions *definitions
	proofIsOff  func(publisher string) bool // nil: never
	proof       func() status.Proof         // nil: this node queries no name servers
	readings    *planCache

	// cachedAfterWrites is progress.CachedAfterWrites for the events after an index.
	cachedAfterWrites func(name rota.Name, after uint64) time.Duration

	publisherWants func(*state.State, *rota.Service, string) ([]selection.Want, bool) // may be nil
}

func (s *Server) progressRoutes(d *definitions) {
	r := &progressReader{s.Diagnostics, d, s.o.ProofIsOff, s.o.Proof, newPlanCache(s.Diagnostics, s.o.Now), s.cachedAfterWrites, s.o.WantsOf}
	const summary = "How far a change of a service has come on its way to the clients; asks their DNS"
	register(s, route{http.MethodGet, ProgressPath, "get-progress", auth.AccessKnown, summary, []int{403, 404, 503}}, r.get)

	s.Drains = &Drains{
		view: r.view, now: s.o.Now, drained: r.drainedWithProof, toLeader: s.o.ToLeader,
		findings: map[rota.EndpointID]drainFinding{},
	}
	const ofDrains = "Whether the hosts that are taken out are safe to stop; asks their DNS"
	register(s, route{http.MethodGet, DrainsPath, "list-drains", auth.AccessKnown, ofDrains, []int{403, 404}}, s.Drains.list)
}

func (s *Server) cachedAfterWrites(name rota.Name, after uint64) time.Duration {
	if s.o.Records == nil {
		return 0
	}
	return progress.CachedAfterWrites(s.o.Records(after, 0), name, s.o.Now())
}

func (r *progressReader) get(ctx context.Context, in *progressInput) (*Progress, error) {
	name, err := rota.ParseName(in.Name)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	if err := auth.CallerOf(ctx).CheckName(name); err != nil {
		return nil, err
	}
	if in.Until != "" && in.Goal != "condition" {
		return nil, statusError(http.StatusUnprocessableEntity, "until needs goal=condition")
	}
	in.Endpoint = state.EndpointKey(in.Endpoint)
	ctx, cancel := context.WithTimeout(ctx, maxProbeTime) // silent servers must leave time for the reply
	defer cancel()
	if in.Goal == "stored" || in.Goal == "answered" {
		return r.ofDefinition(ctx, name, in)
	}
	return r.ofEndpoint(ctx, name, in)
}

// ofDefinition asks the leader first: the state before a change would look as if nothing were left to do.
func (r *progressReader) ofDefinition(ctx context.Context, name rota.Name, in *progressInput) (*Progress, error) {
	if _, unconfirmed := r.definitions.read(ctx, in.writer.Header()); unconfirmed != nil {
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "this node may lack the change, so ask again: %v", unconfirmed))
	}
	v := r.view()
	svc := v.State.Service(name)
	out := &Progress{Step: progress.Reached("stored"), Index: v.State.Index(), Exists: svc != nil}
	if svc != nil {
		out.TTL = svc.TTL
		out.Answer = progress.Answer(v.State, svc)
		for i := range svc.Endpoints {
			out.Endpoints = append(out.Endpoints, svc.Endpoints[i].Key())
		}
	}
	if in.Goal == "stored" {
		return out, nil
	}
	out.Step = r.removed(ctx, v.State, name)
	if out.Done && svc != nil {
		out.Step, out.CachedFor = r.answered(ctx, v, svc, in)
	}
	if out.Done {
		out.CachedFor = max(out.CachedFor, r.cachedAfterWrites(name, in.After))
	}
	return out, nil
}

// answered is done when the changed endpoints of a service are up, and every DNS has the answer.
func (r *progressReader) answered(
	ctx context.Context, v *status.View, svc *rota.Service, in *progressInput,
) (_ progress.Step, cachedFor time.Duration) {
	keys := progress.ChangedEndpoints(v.State, svc.Name, in.After)
	if in.Endpoint != "" {
		keys = immutable.Filter(keys, func(key string) bool { return key == in.Endpoint })
	}
	if step := progress.Decided(v, svc, keys); !step.Done {
		return step, 0
	}
	if step := r.written(ctx, v, svc); !step.Done {
		return step, 0
	}
	return r.visible(ctx, v.State, svc)
}

// removed is done when the publishers have removed, and read back, the records that a service has left behind.
func (r *progressReader) removed(ctx context.Context, st *state.State, name rota.Name) progress.Step {
	for _, left := range st.Publishing().Leftovers() {
		if left.Service() != name {
			continue
		}
		reading := r.readings.of(ctx, left.Publisher)
		step := reading.obstacle(name, auth.CallerOf(ctx).Names)
		if reading.unknownZone(name) != nil {
			step.Failed = false // the publisher forgets the records once it is sure that their zone does not exist
		}
		return step
	}
	return progress.Reached("no publisher has records left to remove")
}

// written is done when the DNS of each publisher was read with the wanted records. The name servers alone do not show
// that: a provider may answer with its proxy, or with only a part of the records.
func (r *progressReader) written(ctx context.Context, v *status.View, svc *rota.Service) progress.Step {
	done := progress.Reached("all publishers have written the change")
	view := v.Services(svc)[0]
	// The leader knows this without asking. But in a DNS with weights or areas, Blocked overlooks missing records.
	routes := func(p status.PublisherStatus) bool { return p.Routes && slices.Contains(svc.Publish, p.Publisher) }
	if view.Blocked == "" && !slices.ContainsFunc(v.Publishers, routes) {
		return done
	}
	changed := max(view.Event, v.State.Catalog().Added().Named(svc.Name).VersionOf(""))
	for _, publisher := range svc.Publish {
		if publisher == rota.Embedded {
			continue
		}
		reading := r.readings.of(ctx, publisher)
		have, inStep := reading.recordsOf(svc.Name)
		isComplete := len(progress.Missing(r.wants(v.State, svc, publisher), have)) == 0
		if reading.index < changed || !inStep || !isComplete {
			return reading.obstacle(svc.Name, auth.CallerOf(ctx).Names)
		}
	}
	return done
}

// wants returns the records that a DNS should have. Only its publisher knows which further records it writes with
// weights or areas, such as the target of a partial shift.
func (r *progressReader) wants(st *state.State, svc *rota.Service, publisher string) []selection.Want {
	if r.publisherWants != nil {
		if wants, known := r.publisherWants(st, svc, publisher); known {
			return wants
		}
	}
	return st.WantsOf(svc, st.Catalog().SiteMap().OfPublisher(publisher))
}

// visible asks the name servers of a service, except those that the configuration excludes with `proof: off`.
func (r *progressReader) visible(ctx context.Context, st *state.State, svc *rota.Service) (_ progress.Step, cachedFor time.Duration) {
	seen, err := r.askServers(ctx, svc.Name, "")
	if err != nil && !errors.Is(err, ErrUnseen) {
		return progress.Waiting("rota could not ask the name servers: %v", err), 0
	}
	done := progress.Reached("every DNS has the change")
	for _, publisher := range svc.Publish {
		if r.proofIsOff != nil && r.proofIsOff(publisher) {
			continue
		}
		step := progress.Visible(st, svc, publisher, r.wants(st, svc, publisher), seen)
		if !step.Done {
			return step, 0
		}
		done.NotTried = cmp.Or(done.NotTried, step.NotTried)
	}
	return done, progress.CachedFor(seen)
}

// ofEndpoint needs no leader, because its caller has already seen the override in this node's state.
func (r *progressReader) ofEndpoint(ctx context.Context, name rota.Name, in *progressInput) (*Progress, error) {
	v := r.view()
	svc := v.State.Service(name)
	isMeant := func(e *rota.Endpoint) bool { return e.Key() == in.Endpoint || e.Address.String() == in.Endpoint }
	if svc == nil || !slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool { return isMeant(&e) }) {
		return nil, statusError(http.StatusNotFound, "%q is not an endpoint of %s", in.Endpoint, name.Short())
	}
	out := &Progress{Index: v.State.Index(), Exists: true, TTL: svc.TTL}
	if in.Goal == "condition" {
		var err error
		out.Step, err = r.condition(ctx, svc, isMeant, in.Until)
		return out, err
	}
	if in.Goal == "passing" {
		var err error
		out.Step, err = r.passing(ctx, v.State, svc, isMeant)
		return out, err
	}
	var withoutProof []string
	if in.ReadBack && r.proofIsOff != nil {
		withoutProof = immutable.Filter(svc.Publish, r.proofIsOff)
	}
	for _, e := range v.Endpoints(svc, isMeant) {
		if out.Step = r.drained(ctx, v, svc, e, withoutProof); !out.Done {
			break
		}
	}
	return out, nil
}

// drained is done when an endpoint has left every DNS and the caches. For the publishers in withoutProof, it relies on
// the read-back and the TTL.
func (r *progressReader) drained(
	ctx context.Context, v *status.View, svc *rota.Service, e status.EndpointView, withoutProof []string,
) progress.Step {
	if e.InAnswer {
		return progress.StillAnswered(e)
	}
	hidden := r.hiddenPublishers(svc)
	for _, publisher := range slices.Concat(hidden, withoutProof) {
		if step := r.readBackWithout(ctx, v, svc, publisher, e.RecordData()); !step.Done {
			step.Text = "removed from the answer; " + step.Text
			return step
		}
	}
	withProof := immutable.Filter(svc.Publish, func(publisher string) bool { return !slices.Contains(withoutProof, publisher) })
	facts := progress.DrainFacts{Publish: withProof, ReadBack: hidden, Publishers: v.Publishers}
	var err error
	if facts.Seen, err = r.askServers(ctx, svc.Name, e.RecordData()); err != nil {
		facts.Unwatched = err.Error()
	}
	if len(withoutProof) == 0 {
		return facts.Drained(e)
	}
	if step := facts.Drained(e); len(withProof) > 0 && !step.Done {
		return step
	}
	return progress.DrainedWithoutProof(withoutProof, r.cachedAfterChange(v, svc))
}

// drainedWithProof is the step of an endpoint as `rota drain --wait` asks for it.
func (r *progressReader) drainedWithProof(
	ctx context.Context, v *status.View, svc *rota.Service, e status.EndpointView,
) progress.Step {
	ctx, cancel := context.WithTimeout(ctx, maxProbeTime)
	defer cancel()
	return r.drained(ctx, v, svc, e, nil)
}

// cachedAfterChange returns how much longer resolvers may have the previous answer of a service. The TTL counts from
// the write, and from the change of the answer as long as this node has no event of the write.
func (r *progressReader) cachedAfterChange(v *status.View, svc *rota.Service) time.Duration {
	view := v.Services(svc)[0]
	expires := view.Changed.Add(time.Duration(svc.TTL) * time.Second)
	return max(expires.Sub(v.Now), r.cachedAfterWrites(svc.Name, view.Event))
}

// hiddenPublishers returns the publishers of a service whose name servers this node cannot query.
func (r *progressReader) hiddenPublishers(svc *rota.Service) (out []string) {
	if r.proof == nil {
		return nil
	}
	for _, z := range r.proof().Zones {
		if z.Hidden && slices.Contains(svc.Publish, z.Publisher) && svc.Name.In(rota.Name(z.Zone+".")) {
			out = append(out, z.Publisher)
		}
	}
	return out
}

// readBackWithout is done when the DNS of a publisher was read without some data, after the last change of the answer.
func (r *progressReader) readBackWithout(ctx context.Context, v *status.View, svc *rota.Service, publisher, data string) progress.Step {
	reading := r.readings.of(ctx, publisher)
	have, inStep := reading.recordsOf(svc.Name)
	if reading.index < v.Services(svc)[0].Event || !inStep || slices.Contains(have, data) {
		return reading.obstacle(svc.Name, auth.CallerOf(ctx).Names)
	}
	return progress.Reached("the publisher has read the removal back")
}

// condition probes now, because the last regular probe of a drained endpoint may be older than its last client.
func (r *progressReader) condition(
	ctx context.Context, svc *rota.Service, isMeant func(*rota.Endpoint) bool, until string,
) (progress.Step, error) {
	if !auth.AccessOperator.Allows(auth.CallerOf(ctx).Role) {
		return progress.Step{}, statusError(http.StatusForbidden, "until sends probes, so it needs the role operator")
	}
	condition, err := progress.ParseCondition(until)
	if err != nil {
		return progress.Step{}, statusError(http.StatusUnprocessableEntity, "until: %v", err)
	}
	var targets []rota.Target
	for i := range svc.Endpoints {
		if e := &svc.Endpoints[i]; isMeant(e) {
			targets = append(targets, condition.Targets(e)...)
		}
	}
	if len(targets) == 0 {
		return condition.Unread(), nil
	}
	probes, err := r.probeAll(ctx, targets)
	if err != nil {
		return progress.Step{}, err
	}
	for _, p := range probes {
		if p.Status != rota.Up {
			return progress.Waiting("%s", p.Reason), nil
		}
	}
	return progress.Reached("the condition holds"), nil
}

// passing probes now, because a drain can be over before the next regular probe. It leaves out the checks that are not
// up: their verdicts already tell the caller, or do not count.
func (r *progressReader) passing(
	ctx context.Context, st *state.State, svc *rota.Service, isMeant func(*rota.Endpoint) bool,
) (progress.Step, error) {
	if !auth.AccessOperator.Allows(auth.CallerOf(ctx).Role) {
		return progress.Step{}, statusError(http.StatusForbidden, "passing sends probes, so it needs the role operator")
	}
	var targets []rota.Target
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if !isMeant(e) {
			continue
		}
		for _, use := range st.Health().BestChecks(e) {
			if !use.IsRequiredProbe() {
				continue
			}
			if target := e.Target(use); st.Verdict(target.ID).Status == rota.Up {
				targets = append(targets, target)
			}
		}
	}
	probes, err := r.probeAll(ctx, targets)
	if err != nil {
		return progress.Step{}, err
	}
	step := progress.Reached("no check fails")
	for _, p := range probes {
		if p.Status == rota.Down {
			return progress.Waiting("%s", p.Reason), nil
		}
		step.NotTried = cmp.Or(step.NotTried, progress.MissingResult(p.Probe))
	}
	return step, nil
}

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
			reason.Text = string(reason.Code)
		}
		if reason.Code == provider.CodeDryRun || reason.Code == provider.CodeReleased {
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
