package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// FailbackRequest lets services with manual failback return to their best priority.
type FailbackRequest struct {
	Services []string `json:"services" minItems:"1" maxItems:"1000" nullable:"false" doc:"Each is SERVICE, in which * stands for any text, or ADDRESS, HOST, site:NAME or label:KEY=VALUE for the services with such an endpoint."`
	Reason   string   `json:"reason,omitempty" maxLength:"200"`
	Author   string   `json:"author,omitempty" maxLength:"64"`
	DryRun   bool     `json:"dry_run,omitempty" doc:"Change nothing, and answer what would be."`
	Here     bool     `json:"here,omitempty" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
}

// FailbackReply says what a failback does.
type FailbackReply struct {
	Event    uint64       `json:"event,omitempty" doc:"Index of the event. Absent: a dry run, or none of the services has manual failback."`
	Services []FailedBack `json:"services" nullable:"false" doc:"Those of the services that have manual failback; if none has, all."`
	Local    *LocalOrder  `json:"local,omitempty" doc:"Present if the order counts only on this node. Then there is no event."`
}

// FailedBack is what a failback does to one service.
type FailedBack struct {
	Service string   `json:"service"`
	Result  string   `json:"result" enum:"now,later,nothing" doc:"now: a better priority serves again; later: it will as soon as it is up; nothing: the service was not waiting."`
	Answer  []string `json:"answer" nullable:"false" doc:"Addresses or names that may be answered afterwards."`
	Text    string   `json:"text" doc:"The same in words for people."`
}

// Failback lets services return to their best priority, in the name of the request's caller.
func (s *Writer) Failback(ctx context.Context, in FailbackRequest) (*FailbackReply, error) {
	if err := cmp.Or(checkLengths(in), s.takesOrders()); err != nil {
		return nil, err
	}
	c, v := callerOf(ctx), s.view()
	for _, p := range slices.Compact(slices.Sorted(slices.Values(in.Services))) {
		if err := c.checkMatch(v.state, p); err != nil {
			return nil, err
		}
	}
	names, err := servicesMatching(v.state, in.Services)
	if err != nil {
		return nil, err
	}
	out, after := &FailbackReply{}, v
	// The event is also for services that do not wait here: the state of this node may be old, and then the order must count or be refused.
	if manual := keep(names, func(n rota.Name) bool { return v.state.Service(n).Policy.Failback == rota.FailbackManual }); len(manual) > 0 {
		names = manual
		reason := cmp.Or(rota.CleanReason("%s", strings.TrimSpace(in.Reason)), "ordered by "+c.author(in.Author))
		e := rota.Event{At: v.now.UTC().Round(0), Kind: rota.EventFailback, Actor: c.actor, Reason: reason, Failback: names}
		if after, err = viewAfter(v, e); err == nil && !in.DryRun {
			e, out.Local, err = s.order(ctx, e, in.Here)
			out.Event = e.Index
		}
		if err != nil {
			return nil, appendProblem(err)
		}
	}
	for _, n := range names {
		out.Services = append(out.Services, v.failedBack(after, n))
	}
	return out, nil
}

// servicesMatching returns the services that patterns name, sorted. Each pattern must name one at least.
func servicesMatching(st *rota.State, patterns []string) ([]rota.Name, error) {
	var out []rota.Name
	for _, p := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		names := st.Matcher().MatchServices(p)
		if len(names) == 0 {
			return nil, noMatch(st, p, fmt.Errorf("no service matches %q; `rota get services` lists them", p))
		}
		out = append(out, names...)
		slices.Sort(out)
		out = slices.Compact(out) // each time, because many patterns may name all services
	}
	return out, nil
}

// failedBack says how a service differs in the view after its failback.
func (v *view) failedBack(then *view, n rota.Name) FailedBack {
	st, after := v.state, then.state
	out := FailedBack{Service: n.Short(), Result: "nothing", Answer: answerOf(after.Records(n))}
	get := clientsGetText(then, n)
	sel := st.Selection(n)
	better, _ := failoverOf(st, st.Service(n), sel).Words()
	switch {
	case st.Service(n).Policy.Failback != rota.FailbackManual:
		out.Text = "nothing was waiting, because its failback is automatic"
	case sel == nil || sel.FailedOverTo() == 0:
		out.Text = "nothing was waiting; " + get
	case sel.AwaitsFailback(), !slices.Equal(out.Answer, answerOf(st.Records(n))), isPlaced(st.Service(n)) && after.Selection(n).Index != sel.Index: // it also ends min_hold
		out.Result, out.Text = "now", "fails back now; "+get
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

// Failover says where manual failback holds the clients of a service.
type Failover struct {
	Priority uint16   // 0: nowhere
	Sites    []string // nil: no client has left its site
}

// Failover returns where manual failback holds its clients.
func (s *ServiceView) Failover() Failover { return Failover{s.FailedOverTo, s.FailedOverSites} }

// failoverOf returns where the clients of a service are held. all is its selection, or nil.
func failoverOf(st *rota.State, svc *rota.Service, all *rota.Selection) Failover {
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
			out.Sites = siteNames(append(out.Sites, sitesWith(svc, sel, rota.Candidate.Serves)...))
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

// failbackNote says that a service stays at its standby until a person comes, or is empty.
func failbackNote(s *ServiceView) string {
	if !s.AwaitsFailback && s.FailedOverTo == 0 {
		return ""
	}
	command := "`rota failback " + rota.ShellWord(s.Service) + "`"
	better, standby := s.Failover().Words()
	if s.AwaitsFailback {
		return fmt.Sprintf("%s is up again, and %s serves until %s", better, standby, command)
	}
	if len(s.FailedOverSites) > 0 {
		return fmt.Sprintf("some clients have failed over to %s, and stay there until %s", standby, command)
	}
	return fmt.Sprintf("it has failed over to %s, and stays there until %s", standby, command)
}
