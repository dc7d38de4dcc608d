package status

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// Fault is an endpoint that fails in a service, or a problem without such endpoints. internal/incident follows faults over time.
type Fault struct {
	Key      string          // the same as long as it lasts, and in all services with the same check of the host
	Endpoint rota.EndpointID // zero: it is another problem
	Since    time.Time       // zero: not known
	Level    problem.Level
	Patience time.Duration // if it is shorter, it is normal
	Out      bool          // the endpoint is not in the answer that rota wants
	Services int           // for how many services it stands
	Undone   *UndoneOutage // nil: it is no outage that is already over

	in       *situation
	finding  *Finding
	trouble  *serviceTrouble
	endpoint *rota.Endpoint
	verdict  rota.Verdict
}

// Faults are some faults of one moment.
type Faults []*Fault

// FaultsByCause groups all faults as Finding.Incident does. Of very many services it examines a sample, which has the watched ones.
func (v *View) FaultsByCause(watched map[rota.Name]bool) (out []Faults) {
	in := v.situation()
	in.sample = newSample(watched)
	for _, symptoms := range in.byCause(immutable.Filter(in.problems(in.sampledClasses()), in.isFault)) {
		var all Faults
		for _, s := range symptoms {
			all = append(all, in.faultsOf(s)...)
		}
		out = append(out, all)
	}
	return out
}

func (in *situation) isFault(f Finding) bool {
	if len(f.crashing) > 0 { // the crashes themselves are the faults
		return false
	}
	if f.Kind == problem.KindFailback { // the wait is part of the failover, which has its incident
		return false
	}
	return f.Kind != problem.KindWarmup && f.Level != problem.LevelNote && !in.isOnlyReminder(&f) || len(f.undone) > 0
}

func (in *situation) faultsOf(s symptom) (out Faults) {
	if len(s.seen) == 0 {
		about := s.About
		if about == nil {
			about = []string{s.Subject}
		}
		for _, subject := range about {
			key := strings.Join([]string{string(s.Kind), subject, string(s.TroubleKind), s.TroubleSubject}, " ")
			out = append(out, &Fault{Key: key, Since: s.Since, Level: s.Level, Patience: s.incidentPatience(), in: in, finding: s.Finding})
		}
		for _, x := range s.undone {
			out = append(out, &Fault{Key: string(s.Kind) + " " + x.Service, Since: x.From, Level: problem.LevelOutage, Undone: &x, in: in, finding: s.Finding})
		}
		return out
	}
	for i := range s.group.services {
		t := &s.group.services[i]
		add := func(e *rota.Endpoint, d rota.Verdict, since time.Time) {
			out = append(out, &Fault{
				Key: cmp.Or(string(d.Target), e.Address.String()), Endpoint: rota.EndpointID{Service: t.Name, Address: e.Address}, Since: since, Level: s.Level,
				Out: !t.serves(e), Services: 1 + len(t.others) + len(t.unlisted), in: in, finding: s.Finding, trouble: t, endpoint: e, verdict: d,
			})
		}
		for _, e := range t.failing {
			d, _, _ := in.state.DecidingVerdict(t.Name, e)
			add(e, d, d.Since)
		}
		for _, x := range cmp.Or(t.dead, &deadAnswer{}).failures {
			if !slices.Contains(t.failing, x.Endpoint) {
				add(x.Endpoint, x.verdict, in.view.harmfulSince(t, x))
			}
		}
	}
	return out
}

// harmfulSince returns since when clients get a dead endpoint that is drained or a replica, and may therefore have been
// down for weeks. The time is zero for a replica that rota has not chosen, because another writer has published it.
func (v *View) harmfulSince(t *serviceTrouble, x *failure) time.Time {
	if !t.serves(x.Endpoint) && !v.isTakenOut(t.Name, x.Endpoint) {
		return time.Time{}
	}
	return rota.Later(t.sel.At, x.since)
}

// IsEndpoint reports whether the fault is an endpoint that fails.
func (f *Fault) IsEndpoint() bool { return f.endpoint != nil }

// IsSeenAlone reports whether this node decides alone, so that the cluster may have no verdict on the fault.
func (f *Fault) IsSeenAlone() bool { return f.in.view.alone }

// IsSeenWithoutCluster reports whether this node has only its own probes for the fault, because the cluster's decisions
// do not reach it. That is so also for a node that does not decide alone.
func (f *Fault) IsSeenWithoutCluster() bool { return f.in.view.alone || f.in.view.undecided != "" }

// CutOffSince returns since when this node reaches neither its endpoints nor a receiver, or zero. The failure of an
// endpoint then says nothing about clients.
func (f *Fault) CutOffSince() time.Time {
	if since := f.in.view.sources.CutOff; since != nil && f.IsEndpoint() {
		return since()
	}
	return time.Time{}
}

// IsSilentNode reports whether the fault says only that other nodes do not answer.
func (f *Fault) IsSilentNode() bool { return !f.IsEndpoint() && len(f.in.missingNodes(f.finding)) > 0 }

// IsFrozenElsewhere reports whether the fault is the freeze of another node. It harms nobody until that node reports a
// dead address.
func (f *Fault) IsFrozenElsewhere() bool { return !f.IsEndpoint() && f.finding.IsFrozenElsewhere() }

// Endpoints returns the faults of endpoints.
func (all Faults) Endpoints() Faults { return immutable.Filter(all, (*Fault).IsEndpoint) }

// LostSites returns the sites with which endpoints are down, sorted.
func (all Faults) LostSites() (out []string) {
	for _, f := range all.Endpoints() {
		if m := f.trouble.sel.Candidate(f.endpoint.Address); m != nil && m.SiteLost {
			out = append(out, f.endpoint.Site)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// AreOfFailedSites reports whether the cause is that sites have failed as a whole.
func (all Faults) AreOfFailedSites() bool {
	sites := all.LostSites()
	return sites != nil && !slices.ContainsFunc(sites, all[0].in.siteMayWork)
}

// Describe says what has failed, and who saw what. There must be a fault.
func (all Faults) Describe() (title, cause string) {
	var seen []sight
	var addresses []string
	in, known := all[0].in, map[netip.Addr]bool{}
	for _, f := range all.Endpoints() {
		if a := f.endpoint.Address; !known[a] {
			known[a], addresses = true, append(addresses, serverText(f.endpoint))
			seen = append(seen, in.view.sight(f.endpoint, f.verdict, in.view.votes(f.verdict.Target)))
			seen[len(seen)-1].against = nil // at first, the last vantages have not noticed it yet
		}
	}
	if seen == nil {
		p := all[0].finding.Complete()
		was := cmp.Or(problem.TraitsOf(p.Kind).Was, string(p.Kind))
		if p.Alone {
			was = "decided alone"
		}
		return humanize.Clause(p.Subject, was), cmp.Or(humanize.JoinSentences(p.Cause, p.Effect), p.Text)
	}
	title = humanize.Names(addresses, maxNamed)
	if monitors := failedMonitors(seen); monitors != nil {
		title = "T" + monitorsText(monitors)[1:] + " of " + title
	}
	if (in.sample.folded || len(in.sample.skipped) > 0) && len(seen) > maxNamed { // their number is not known
		title, seen, cause = strings.Join(addresses[:maxNamed], ", ")+" and more", seen[:maxNamed], "For example, "
	}
	if all.AreOfFailedSites() {
		title = "S" + sitesText(all.LostSites())[1:]
	}
	if cause += strings.Join(sightSentences(groupSights(seen)), " "); in.view.alone {
		cause += " Only " + in.view.node + " has seen this failure, so the cause may be its network path to the endpoint."
	}
	return text.Clean(title + " failed"), text.Clean(humanize.CheckText(cause))
}

// Account is Describe as one text. It leaves out a title that the cause only repeats.
func (f *Fault) Account() string {
	title, cause := Faults{f}.Describe()
	if f.finding.Alone {
		return cause
	}
	return title + ". " + cause
}

// failedMonitors returns the monitors of some sights, or nil if an endpoint itself fails in one of them.
func failedMonitors(seen []sight) []string {
	var all []string
	for i := range seen {
		monitors := seen[i].monitors()
		if len(monitors) == 0 {
			return nil
		}
		all = append(all, monitors...)
	}
	return humanize.Distinct(all)
}

// Harm says why clients fail because of this fault, or is empty.
func (f *Fault) Harm() string {
	switch t := f.trouble; {
	case f.Level != problem.LevelOutage, f.Undone != nil:
		return ""
	case f.finding.Kind == problem.KindUnexpected: // two primaries endanger the data, but clients still get a working server
		return ""
	case f.IsFrozenElsewhere(): // its effect does not name the node
		return f.finding.Cause
	case t == nil:
		p := f.finding.Complete()
		return cmp.Or(p.Effect, p.Cause)
	case t.dead == nil:
		return t.Name.Short() + ": " + f.withSites(f.in.answer(t), t.Name) + "."
	case slices.ContainsFunc(t.dead.failures, func(x *failure) bool { return x.Endpoint == f.endpoint }):
		return text.Clean(t.Name.Short() + ": clients " + t.dead.text() + ".")
	}
	return ""
}

// Answer says which answer rota has chosen for the service of an endpoint. Visible says when a DNS had it.
func (f *Fault) Answer() string {
	return f.trouble.Name.Short() + ": " + f.answerWithSites(f.trouble.Name) + "."
}

// answerWithSites names the answer that rota has chosen for a service.
func (f *Fault) answerWithSites(n rota.Name) string {
	return f.withSites(newAnswerText(f.in.state, f.in.state.Service(n)), n)
}

func newAnswerText(st *state.State, svc *rota.Service) string {
	answer := answerOf(st.Records(svc.Name))
	addresses := cmp.Or(humanize.Names(answer, maxNamed), "empty")
	if ByPlace(svc.Policy.Place, answer) != "" {
		addresses += ", depending on the client's site"
	}
	return "the new answer is " + addresses
}

// withSites adds to a text about an answer which sites serve, if the site of the failed endpoint does not.
func (f *Fault) withSites(answer string, n rota.Name) string {
	sel := f.in.state.Selection(n)
	var sites []string
	for _, e := range f.in.state.Service(n).Endpoints {
		if m := sel.Candidate(e.Address); m != nil && m.Serves() {
			if e.Site == "" || e.Site == f.endpoint.Site {
				return answer
			}
			sites = append(sites, e.Site)
		}
	}
	if slices.Sort(sites); sites == nil {
		return answer
	}
	return answer + humanize.InBrackets(sitesText(slices.Compact(sites)))
}

// Answers says what some services answer now, if a failed endpoint is out of their answers.
func (all Faults) Answers(services []string) map[string]string {
	out := map[string]string{}
	for _, f := range all.Endpoints() {
		for _, m := range append([]member{{name: f.trouble.Name}}, f.trouble.others...) {
			if f.Out && slices.Contains(services, m.name.Short()) && out[m.name.Short()] == "" {
				out[m.name.Short()] = f.answerWithSites(m.name)
			}
		}
	}
	return out
}

// Caching returns for how long resolvers may keep an answer with the endpoint.
func (f *Fault) Caching() readiness.Delay {
	return f.in.view.caching(f.trouble.Service, f.trouble.others)
}

// FirstFailedProbe returns when this node first saw the endpoint fail after it was up, or zero.
func (f *Fault) FirstFailedProbe() time.Time {
	if f.verdict.Status == rota.Down && f.Since.After(f.verdict.Since) { // no client got it at that time
		return time.Time{}
	}
	return f.in.view.firstFailure(f.verdict, f.Since)
}

// FirstFailedProbe is Fault.FirstFailedProbe for an endpoint that was down at a time.
func (v *View) FirstFailedProbe(id rota.EndpointID, down time.Time) time.Time {
	for _, e := range cmp.Or(v.State.Service(id.Service), &rota.Service{}).Endpoints {
		if e.Address == id.Address {
			d, _, _ := v.State.DecidingVerdict(id.Service, &e)
			return v.firstFailure(d, down)
		}
	}
	return time.Time{}
}

// IsUnused reports whether the fault is an endpoint that is known to have been in no answer when it failed.
func (f *Fault) IsUnused() bool {
	if !f.IsEndpoint() || !f.Out {
		return false
	}
	sel := f.trouble.sel
	return sel.At.Before(f.Since) && !(f.endpoint.Alias && aliasServes(sel, f.endpoint.Name))
}

// Removed returns when the endpoint left the answer; zero: it has not, or that is not known. unused means that it was not in the answer when it failed.
func (f *Fault) Removed() (at time.Time, unused bool) {
	sel, data := f.trouble.sel, answeredAs(f.endpoint)
	if !f.Out || f.endpoint.Alias && aliasServes(sel, f.endpoint.Name) {
		return time.Time{}, false
	}
	if f.IsUnused() {
		return time.Time{}, true
	}
	records := f.in.history()
	for i := len(records) - 1; i >= 0 && !records[i].Event.At.Before(f.Since); i-- {
		all := records[i].Transitions
		j, _ := slices.BinarySearchFunc(all, f.trouble.Name, func(t explain.Transition, n rota.Name) int { return cmp.Compare(t.Service, n) })
		for ; j < len(all) && all[j].Service == f.trouble.Name; j++ {
			if slices.Contains(all[j].Before, data) && !slices.Contains(all[j].After, data) {
				return records[i].Event.At, false
			}
		}
	}
	if m := sel.Candidate(f.endpoint.Address); m != nil && !m.Left.Before(f.Since) { // a large event has lost most of its transitions
		return m.Left, false
	}
	return time.Time{}, false
}

// Visible returns when the name servers of all publishers answered without the endpoints that have left; zero: not yet, or that is not known.
// The last removal in a domain stands for the earlier ones.
func (all Faults) Visible() (out witness.Removal) {
	type domain struct {
		publisher string
		name      rota.Name
	}
	last, removed := map[domain]*Fault{}, map[*Fault]time.Time{}
	for _, f := range all.Endpoints() {
		removed[f], _ = f.Removed()
		for _, p := range f.trouble.Publish {
			if d := (domain{p, f.trouble.Name.Parent()}); removed[f].After(removed[last[d]]) {
				last[d] = f
			}
		}
	}
	for d, f := range last {
		var r witness.Removal
		if seen := f.in.view.sources.Removal; seen != nil {
			t, data := recordOf(f.trouble.sel.Candidate(f.endpoint.Address))
			r = seen(d.publisher, rota.Key{Name: f.trouble.Name, Type: t}, data)
		}
		if r.Visible.Before(removed[f]) {
			return witness.Removal{}
		}
		out.Visible, out.Unseen = rota.Later(r.Visible, out.Visible), append(out.Unseen, r.Unseen...)
	}
	slices.Sort(out.Unseen)
	out.Unseen = slices.Compact(out.Unseen)
	return out
}

// Recovery says what became of an endpoint that is no longer a fault.
type Recovery struct {
	At       time.Time // zero: not known
	Text     string    // empty: there is no verdict, so it may still fail
	Answered time.Time // since when every DNS of the service has the endpoint; zero: one lacks it, or this node does not know
}

// RecoveryOf returns what became of an endpoint.
func (v *View) RecoveryOf(id rota.EndpointID) (out Recovery) {
	svc := cmp.Or(v.State.Service(id.Service), &rota.Service{})
	i := slices.IndexFunc(svc.Endpoints, func(e rota.Endpoint) bool { return e.Address == id.Address })
	if i < 0 {
		return Recovery{Text: id.Address.String() + " is no longer an endpoint."}
	}
	d, _, checked := v.State.DecidingVerdict(svc.Name, &svc.Endpoints[i])
	switch o := v.State.Override(id); {
	case d.Status == rota.Up:
		out.At, out.Text = d.Since, "The checks pass again."
	case v.State.IsActive(o, v.Now):
		out.At, out.Text = o.Set, text.Clean(svc.Endpoints[i].AddressText()+" is not up again, but has an override: "+string(o.Action)+" by "+o.Author+humanize.InQuotes(o.Reason)+".")
	case svc.Policy.ExpectUp > 0 && v.State.ReplicaHealth(&svc.Endpoints[i]) == rota.Up:
		out.Text = svc.Endpoints[i].AddressText() + " is running as a replica."
	case d.Status != rota.Unknown || !checked:
		out.Text = svc.Endpoints[i].AddressText() + " is not up again, but no longer counts as failed."
	}
	out.Answered = v.inDNSSince(svc, id.Address)
	return out
}

// An incident tells what clients got. That can differ from what rota has chosen, and from the verdicts on the endpoints.

// inDNSSince returns since when every DNS of a service has an endpoint that serves. It is zero if a DNS lacks the
// endpoint, if this node has not read a DNS, or if the service is published nowhere.
func (v *View) inDNSSince(svc *rota.Service, address netip.Addr) (since time.Time) {
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return time.Time{}
	}
	m := sel.Candidate(address)
	if m == nil || !m.Serves() {
		return time.Time{}
	}
	_, data := recordOf(m)
	for _, o := range v.outlets(svc) {
		if !o.isSeen() || o.known && !o.has[data] {
			return time.Time{}
		}
		if o.publisher == rota.Embedded {
			since = rota.Later(sel.At, since)
		} else {
			since = rota.Later(v.writtenAt(o.publisher, svc.Name, data, m.Fell), since)
		}
	}
	return since
}

// writtenAt returns when a publisher last added some data to a name after a time. If no event says so, it returns the
// present: a node that decides alone writes without events, and a large write loses most of its changes.
func (v *View) writtenAt(publisher string, n rota.Name, data string, after time.Time) time.Time {
	adds := func(c rota.Change) bool { return c.New.Name == n && slices.Contains(c.Added(), data) }
	records := v.history()
	for i := len(records) - 1; i >= 0 && records[i].Event.At.After(after); i-- {
		if p := records[i].Event.Published; p != nil && p.Publisher == publisher && slices.ContainsFunc(p.Changes, adds) {
			return records[i].Event.At
		}
	}
	return v.Now
}

// FailedShift is a shift that rota has ended because its target failed a check. Clients got that target until then,
// even if the check only observes and the endpoint is therefore no fault.
type FailedShift struct {
	Share      int       // of the answers, in percent
	FirstProbe time.Time // zero: not known
	Ended      time.Time
	Answer     string // as Fault.Answer
	TTL        time.Duration
	Removal    witness.Removal // as Faults.Visible
}

// IsFailedShift reports whether the fault is a shift whose target has failed.
func (f *Fault) IsFailedShift() bool {
	return !f.IsEndpoint() && f.finding.shift != nil && f.finding.shift.State == rota.ShiftFailed
}

// FailedShift returns the shift that has failed last, or nil.
func (all Faults) FailedShift() *FailedShift {
	failed := immutable.Filter(all, (*Fault).IsFailedShift)
	if len(failed) == 0 {
		return nil
	}
	last := slices.MaxFunc(failed, func(a, b *Fault) int { return a.finding.shift.Ended.Compare(b.finding.shift.Ended) })
	v, x := last.in.view, last.finding.shift
	svc := v.State.Service(x.Service)
	out := &FailedShift{
		Share: x.Share, Ended: x.Ended, TTL: v.cachedFor(svc, nil),
		Answer: x.Service.Short() + ": " + newAnswerText(v.State, svc) + ".",
	}
	if e := svc.Endpoint(x.Failed); e != nil {
		out.FirstProbe = v.firstFailureOfAnyCheck(e, x.Ended)
		out.Removal = v.removalFromAll(svc, e.Address, x.Ended)
	}
	return out
}

// firstFailureOfAnyCheck is View.FirstFailedProbe for all checks of an endpoint that are down, also those that only observe.
func (v *View) firstFailureOfAnyCheck(e *rota.Endpoint, down time.Time) (first time.Time) {
	for _, u := range v.State.Health().BestChecks(e) {
		verdict := v.State.Verdict(e.Target(u).ID)
		at := v.firstFailure(verdict, down)
		if verdict.Status == rota.Down && !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// removalFromAll returns when the name servers of all publishers answered without an endpoint that left at a time.
func (v *View) removalFromAll(svc *rota.Service, address netip.Addr, left time.Time) (out witness.Removal) {
	m := v.State.Selection(svc.Name).Candidate(address)
	if m == nil || v.sources.Removal == nil {
		return out
	}
	t, data := recordOf(m)
	for _, publisher := range svc.Publish {
		r := v.sources.Removal(publisher, rota.Key{Name: svc.Name, Type: t}, data)
		if r.Visible.Before(left) {
			return witness.Removal{}
		}
		out.Visible, out.Unseen = rota.Later(r.Visible, out.Visible), append(out.Unseen, r.Unseen...)
	}
	return out
}
