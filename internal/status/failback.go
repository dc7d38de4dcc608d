package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// FailedBack is what a failback does to one service.
type FailedBack struct {
	Service string   `json:"service"`
	Result  string   `json:"result" enum:"now,later,nothing,refused" doc:"now: a better priority serves again; later: it will as soon as it is up; nothing: the service was not waiting; refused: its failback is strict, and would not move the clients at once."`
	Answer  []string `json:"answer" nullable:"false" doc:"Addresses or names that may be answered afterwards."`
	Text    string   `json:"text" doc:"The same in words for people."`

	Obstacle string `json:"obstacle,omitempty" doc:"Why the answer cannot reach some DNS, in words for people."`

	ChecksNeed time.Duration `json:"checks_need_ns,omitempty" doc:"With refused: how long the checks can take to notice a switchover. Repeat the request for this name until that time has passed since your first request. Absent: do not repeat it."`
}

// FailbackWarnings returns ObstacleTexts for the results of a failback.
func FailbackWarnings(all []FailedBack) []string {
	var deliveries []Delivery
	for _, x := range all {
		deliveries = append(deliveries, Delivery{Service: x.Service, Obstacle: x.Obstacle})
	}
	return ObstacleTexts(deliveries)
}

// FailedBack says how a service differs in the view after its failback.
func (v *View) FailedBack(then *View, n rota.Name) FailedBack {
	st, after := v.State, then.State
	out := FailedBack{Service: n.Short(), Result: "nothing", Answer: answerOf(after.Records(n))}
	get := clientsGetText(then, n)
	sel := st.Selection(n)
	better, _ := failoverOf(st, st.Service(n), sel).Words()
	switch {
	case !st.Service(n).Policy.Failback.TakesPerson():
		out.Text = "nothing was waiting, because its failback is automatic"
	case sel != nil && sel.FailedOverTo() == 0 && !st.YieldedAt(n).IsZero():
		out.Text = "rota had already failed back, and no longer warns about that; " + get
	case sel != nil && sel.FailedOverTo() == 0 && st.KeepsHold(n):
		out.Result, out.Text = "later", "no longer waits for a failback, so its missing endpoints count as usual when they return; "+get
	case sel == nil || sel.FailedOverTo() == 0:
		out.Text = "nothing was waiting; " + get
	case sel.AwaitsFailback(), !slices.Equal(out.Answer, answerOf(st.Records(n))), isPlaced(st.Service(n)) && after.Selection(n).Index != sel.Index: // it also ends min_hold
		out.Result, out.Text = "now", "fails back now; "+get
		out.Obstacle = then.Delivery(after.Service(n)).Obstacle
	case st.Frozen() != nil:
		out.Result, out.Text = "later", "fails back after `rota thaw`, as soon as "+better+" is up; until then "+get
	default:
		out.Result, out.Text = "later", "fails back as soon as "+better+" is up; until then "+get
	}
	if o := failoverDrain(st, n); o != nil {
		out.Text += "; a failover by hand lasts until `" + EndCommand(o) + "`"
	}
	return out
}

// DelayedFailback is the result for a service whose answer a node keeps until it has probed again.
func (v *View) DelayedFailback(n rota.Name) FailedBack {
	st := v.State
	better, _ := failoverOf(st, st.Service(n), st.Selection(n)).Words()
	return FailedBack{
		Service: n.Short(), Result: "later", Answer: answerOf(st.Records(n)),
		Text: "fails back if the next probes find " + better + " up; until then " + clientsGetText(v, n),
	}
}

// Failover says where manual failback holds the clients of a service.
type Failover struct {
	Priority uint16   // 0: nowhere
	Sites    []string // nil: no client has left its site
}

// Failover returns where manual failback holds its clients.
func (s *ServiceView) Failover() Failover { return Failover{s.FailedOverTo, s.FailedOverSites} }

// failoverOf returns where the clients of a service are held. all is its selection, or nil.
func failoverOf(st *state.State, svc *rota.Service, all *selection.Selection) Failover {
	if all == nil || all.FailedOverTo() == 0 {
		return Failover{}
	}
	out := Failover{Priority: all.FailedOverTo()}
	if !isPlaced(svc) {
		return out
	}
	waits := all.AwaitsFailback() // then the texts are about the places that can return
	for p := range st.Catalog().SiteMap().Places() {
		if sel := st.SelectionFor(svc.Name, p); sel.FailedOverTo() != 0 && sel.AwaitsFailback() == waits && len(movedFrom(svc, sel)) > 0 {
			out.Sites = siteNames(append(out.Sites, sitesWith(svc, sel, selection.Candidate.Serves)...))
		}
	}
	return out
}

// Words names what the clients return to, and what serves them until then.
func (f Failover) Words() (better, standby string) {
	if len(f.Sites) > 0 {
		return "a nearer site", "site " + strings.Join(f.Sites, " or ")
	}
	return "a better priority", fmt.Sprint("priority ", f.Priority)
}

// upAgainText says that the endpoints to which the clients would return have recovered.
func (f Failover) upAgainText() string {
	if len(f.Sites) > 0 {
		return "a nearer site is up again"
	}
	return "the preferred endpoints are up again"
}

// failbackNote says that a service stays at its standby until a person comes, or is empty.
func failbackNote(s *ServiceView, strict bool) string {
	if !s.AwaitsFailback && s.FailedOverTo == 0 {
		return ""
	}
	_, standby := s.Failover().Words()
	if len(s.Unexpected) > 0 {
		return fmt.Sprintf("clients stay at %s; do not fail back while too many endpoints are up", standby)
	}
	command := "`rota failback " + text.ShellWord(s.Service) + "`" + explain.FailbackRisk(strict)
	if s.AwaitsFailback {
		return fmt.Sprintf("%s, but %s serves until you run %s", s.Failover().upAgainText(), standby, command)
	}
	if len(s.FailedOverSites) > 0 {
		return fmt.Sprintf("some clients have failed over to %s, and stay there until you run %s", standby, command)
	}
	return fmt.Sprintf("%s (%s); this lasts until you run %s", standbyText("the service", s.FailedOver), standby, command)
}

// strictAdvice says what to do if a strict hold keeps clients at a standby that is down.
func strictAdvice(svc *rota.Service) string {
	return "Repair the standby. Run `rota failback " + text.ShellWord(svc.Name.Short()) + "` only if the former main server has the current data."
}

// FailbackCondition follows advice to fail back that is made from a ServiceView, which does not say whether the failback
// is strict.
const FailbackCondition = "only if the former main server has the current data"

// strictMoveAdvice accompanies each command that would move the clients of a service with a strict failback.
const strictMoveAdvice = "The command is safe only if the server that gets the clients has the current data."

// failoverDrain returns an override with which a failover keeps clients from an endpoint of a service, or nil.
func failoverDrain(st *state.State, n rota.Name) *rota.Override {
	for _, e := range st.Service(n).Endpoints {
		for _, o := range st.OverridesOf(rota.EndpointID{Service: n, Address: e.Address}) {
			if o.Kind == rota.OverrideForFailover {
				return &o
			}
		}
	}
	return nil
}

// returnedProblem says that clients have left a failed standby for an endpoint that was waiting for a failback.
func returnedProblem(v *View, svc *rota.Service, at time.Time) Finding {
	name := svc.Name.Short()
	p := problem.Problem{Kind: problem.KindReturned, Subject: name, Service: name, Since: at, Next: "rota explain " + text.ShellWord(name)}
	p.AddCause("The standby failed, so the manual failback has ended without a person.")
	p.AddEffect("Clients were sent to a server that may lack the data that they had written to the standby.")
	p.AddAdvice("Check the data. To keep clients at a failed standby in the future, use `failback: strict`.")
	if v.State.Selection(svc.Name).FailedOverTo() == 0 { // otherwise the command would also move clients
		p.AddAdvice("`rota failback " + text.ShellWord(name) + "` ends this warning.")
	}
	return Finding{Problem: p}
}

// waitsSince returns since when a service waits for a failback. A site that waits for its own clients may serve others meanwhile, so it asks each place.
func waitsSince(st *state.State, svc *rota.Service) (since time.Time) {
	for p := range st.Catalog().SiteMap().Places() {
		if p == rota.DefaultPlace || isPlaced(svc) {
			since = rota.Later(upSince(st, svc, st.SelectionFor(svc.Name, p), selection.CauseAwaitsFailback), since)
		}
	}
	sel := st.Selection(svc.Name)
	if isPlaced(svc) && slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return m.Fell.After(since) }) {
		return since // the failover of another site does not begin this wait again
	}
	f, _ := st.FailoverOf(svc.Name)         // no verdict shows one that a node has made alone
	if f.Began.IsZero() && !isPlaced(svc) { // after a drain, the main server may have been up for weeks
		return rota.Later(sel.At, since)
	}
	return rota.Later(f.Began, since)
}

// failbackProblem returns one problem for all services that wait for a failback, since the return of one site lets many wait.
func failbackProblem(v *View, waiting []rota.Name, since time.Time) Finding {
	st, names := v.State, rota.ShortNames(waiting)
	words := make([]string, min(len(names), maxNamed))
	for i := range words {
		words[i] = text.ShellWord(names[i])
	}
	p := problem.Problem{Kind: problem.KindFailback, Since: since, Next: "rota failback " + strings.Join(words, " "), Ends: true}
	failover := failoverOf(st, st.Service(waiting[0]), st.Selection(waiting[0]))
	_, standby := failover.Words()
	cause := failover.upAgainText() + ", but rota waits for a manual failback"
	isStrict := func(n rota.Name) bool { return st.Service(n).Policy.Failback.IsStrict() }
	cause += explain.FailbackRisk(slices.ContainsFunc(waiting, isStrict))
	p.AddCause(sentence(cause))
	// The state cannot tell a renewed hold from an ordinary failover, so this states the rule wherever it can apply.
	if slices.ContainsFunc(waiting, func(n rota.Name) bool { return st.Service(n).Policy.FailsOverLocally() }) {
		p.AddCause("A failback does not count if a node without a leader may have sent clients to the standby after it.")
	}
	if len(names) == 1 {
		p.Subject, p.Service = names[0], names[0]
		p.AddEffect("Until you fail back, " + standby + " stays in use. " + sentence(clientsGetText(v, waiting[0])))
		return Finding{Problem: p}
	}
	p.Subject, p.Services = humanize.Count(len(names), "service"), names
	p.AddEffect("Until you fail back, rota keeps the standby in the answers.")
	addServices(&p)
	if len(names) > maxNamed {
		p.Next, p.Ends = "rota failback '*' --dry-run", false
	}
	return Finding{Problem: p, About: names}
}
