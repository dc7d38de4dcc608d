package scenario

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// electionTime is how long nodes are without a leader after they have lost one.
const electionTime = 3 * time.Second

// agentRetryTime is how long an agent may need to find a node again: a request times out, and it pauses. A node gets the leader's heartbeats at once.
const agentRetryTime = 10 * time.Second

// term is what a leader has only while it leads.
type term struct {
	node          *vantage
	leader        leader.Leader
	confirmations leader.Confirmations
	reports       map[string]*rota.Report
	wake          time.Time // when leader is asked again at the latest

	maintained *state.State // planned maintenance was last compared with this state
	nextWindow time.Time    // when it begins or ends
}

// Leader returns the name of the node that leads, or "".
func (r *Run) Leader() string {
	if r.term == nil {
		return ""
	}
	return r.term.node.Name
}

// lead does what the leader does after a change of the state or of a report.
func (r *Run) lead() {
	t, now, reports := r.term, r.Now(), r.reportsAtLeader()
	for {
		if r.orderMaintenance(); r.term != t {
			return
		}
		events, wake := t.leader.Next(r.state, reports, now, now)
		if len(events) == 0 {
			r.leadAgain(wake)
			break
		}
		for _, e := range events {
			if r.apply(e) != nil { // verdicts and ticks are never refused, so the term has ended
				return
			}
		}
	}
	t.confirmations.Update(r.state, reports, now)
	for _, p := range r.publishers {
		p.round()
	}
}

func (r *Run) reportsAtLeader() (reports []*rota.Report) {
	for _, v := range r.vantages {
		if report := r.term.reports[v.Name]; report != nil {
			reports = append(reports, report)
		}
	}
	return reports
}

// watchContact lets the leader notice the nodes that do not answer it.
func (r *Run) watchContact() {
	t := r.term
	for _, v := range r.vantages {
		if t == nil || v.Agent || v.reachesLeader() {
			continue
		}
		last := t.reports[v.Name]
		r.after(leader.ContactTimeout, func() {
			if r.term == t && t.reports[v.Name] == last && !v.reachesLeader() {
				marked := *cmp.Or(last, &rota.Report{Vantage: v.Name})
				marked.OutOfContact = true
				t.reports[v.Name] = &marked
				r.lead()
			}
		})
	}
}

func (r *Run) leadAgain(at time.Time) {
	t := r.term
	if t.wake.After(r.Now()) && !at.Before(t.wake) {
		return
	}
	t.wake = at
	r.plan(at.Sub(r.Now()), action{routine: true, do: func() {
		if r.term == t && t.wake.Equal(at) {
			r.lead()
		}
	}})
}

func (r *Run) orderMaintenance() {
	t := r.term
	if !r.o.Maintenance || t.maintained == r.state || r.state.Frozen() != nil {
		return
	}
	plan := r.state.PlannedMaintenance(r.Now())
	for _, e := range plan.Events(t.node.Name) {
		_ = r.apply(e) // a refused one is tried again with the next state
	}
	if t.maintained = r.state; !plan.Next.IsZero() && !plan.Next.Equal(t.nextWindow) {
		t.nextWindow = plan.Next
		r.after(plan.Next.Sub(r.Now()), func() {
			if t.maintained = nil; r.term == t {
				r.lead()
			}
		})
	}
}

// replicate gives the state to all who reach the leader.
func (r *Run) replicate() {
	for _, v := range r.vantages {
		v.followLeader()
	}
}

// Stop ends the process of a vantage. A node keeps its state.
func (r *Run) Stop(name string) {
	r.vantage(name).process = nil
	r.checkLeader()
}

// Restart starts the process of a vantage, after it has ended it if it runs. The vantage has no opinions then.
func (r *Run) Restart(name string) {
	r.Stop(name)
	r.vantage(name).start()
	r.checkLeader()
}

// Partition separates vantages from all others. They still reach each other, and go on probing.
func (r *Run) Partition(names ...string) {
	r.partitions++
	for _, name := range names {
		r.vantage(name).partition = r.partitions
	}
	r.checkLeader()
}

// Reconnect ends the partition of vantages.
func (r *Run) Reconnect(names ...string) {
	for _, name := range names {
		v := r.vantage(name)
		if v.Agent && v.partition != 0 && v.process != nil {
			wait := r.upTo(agentRetryTime)
			v.retryAt = r.Now().Add(wait)
			v.after(wait, v.reportSoon)
		}
		v.partition = 0
	}
	r.checkLeader()
}

// canLead reports whether a vantage is a voter that can commit an event.
func (r *Run) canLead(node *vantage) bool {
	return node.voter && !node.diskFull && r.isMajority(func(v *vantage) bool { return v.reaches(node) && !v.diskFull })
}

// isMajority reports whether most voters are such.
func (r *Run) isMajority(such func(*vantage) bool) bool {
	voters, found := 0, 0
	for _, v := range r.vantages {
		if v.voter {
			if voters++; such(v) {
				found++
			}
		}
	}
	return 2*found > voters
}

// checkLeader ends the term of a leader that has lost its majority, and begins an election.
func (r *Run) checkLeader() {
	for _, v := range r.vantages {
		if v.process != nil && !r.isMajority(v.reaches) {
			v.contactLost = true
		}
	}
	if r.term != nil && !r.isMajority(r.term.node.reaches) {
		r.term = nil
	}
	if r.term == nil && !r.electing {
		r.electing = true
		r.after(electionTime, r.elect)
	}
	r.replicate()
	r.watchContact()
	r.askForReports()
	r.after(cmp.Or(r.state.SpecWithoutServices().Quorum.MaxAge, rota.DefaultMaxAge)+time.Second, r.askForReports) // the run is not quiet while old reports count
}

func (r *Run) askForReports() {
	for _, v := range r.vantages {
		v.reportSoon()
	}
}

func (r *Run) elect() {
	r.electing = false
	if i := slices.IndexFunc(r.vantages, r.canLead); i >= 0 {
		r.beginTerm(r.vantages[i])
	}
}

func (r *Run) beginTerm(node *vantage) {
	r.term = &term{node: node, reports: map[string]*rota.Report{}}
	for _, p := range r.publishers {
		p.endBackoff()
	}
	lead := state.Lead{Node: r.Leader(), Term: r.state.Lead().Term + 1, Format: rota.NewestFormat}
	_ = r.Order(state.Event{Kind: state.EventLead, Lead: &lead}) // a higher term is never refused
	r.watchContact()
	r.askForReports()
}
