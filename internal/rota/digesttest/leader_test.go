package digesttest

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/rota/state"
)

// judge records and applies the events of a leader. It stops early at times, as if a new report had arrived.
func (q *sequence) judge(l *leader.Leader, reports []*rota.Report) {
	for range pick(q, 1, 3, 3) {
		events, wake := l.Next(q.state, reports, q.now, q.now.Add(pick(q, 0, 0, 10*time.Second)))
		q.record(events, wake)
		if len(events) == 0 {
			return
		}
		for _, e := range events {
			q.apply(e)
		}
	}
}

// runVotes records the verdicts, disputes and ticks that a leader derives from random reports.
func runVotes(q *sequence) {
	q.drawPlainSpec(pick(q, 2, 2, 3, 3, 4, 11))
	vantages := q.drawVantages(pick(q, 1, 2, 2, 3, 4, 5))
	q.edit(pick(q, q.changeFailback, q.changeFailback, q.changePlaces))
	q.edit(func(_ *rota.Spec, v *rota.Service) {
		reported := rota.Endpoint{Address: address(99, false), Priority: 1, Agent: "host", Checks: []rota.Use{{Check: agentCheck}}}
		v.Endpoints = append(v.Endpoints, reported)
	})
	q.configure()
	var l leader.Leader
	var confirmations leader.Confirmations
	for range 10 + 6*q.format {
		q.wait(0, 1, 3, 10, 13, 30)
		switch q.below(24) {
		case 0:
			l, confirmations = leader.Leader{}, leader.Confirmations{}
			pick(q, vantages...).report = nil
		case 1:
			l, confirmations = l.Clone(), confirmations.Clone()
		case 2, 3:
			q.edit(pick(q, q.changeEndpoints, q.changeEndpoints, q.changeQuorum, q.changePlaces))
			q.configure()
		case 4:
			q.apply(q.drawOrder())
		case 5, 6, 7:
			q.lead(q.format)
		default:
			q.changeOpinions(vantages)
		}
		if q.state.Service(service) == nil {
			return
		}
		for _, v := range vantages {
			q.changeCondition(v)
		}
		reports := q.collectReports(vantages)
		confirmations.Update(q.state, reports, q.now)
		q.record(confirmations.Unconfirmed(q.state, service), leader.LacksVotes(q.state, reports, []string{"n1"}, q.now))
		q.judge(&l, reports)
	}
	q.recordBallot(leader.NewBallot(q.state, q.collectReports(vantages), q.now))
}

func (q *sequence) recordBallot(b *leader.Ballot) {
	q.record(b.CompareVantages())
	for _, id := range q.state.TargetIDs() {
		q.record(b.Count(id).Votes, leader.Recount(q.state.Catalog(), id, b.Votes(id)).Voices)
	}
}

// runLoad records the shares and spills that a leader derives from random loads.
func runLoad(q *sequence) {
	q.drawPlainSpec(pick(q, 3, 4, 6))
	vantages := q.drawVantages(pick(q, 1, 2))
	q.edit(q.balanceByLoad)
	q.configure()
	var l leader.Leader
	loads := map[netip.Addr]float32{}
	for round := range 80 {
		q.wait(5, 10, 30, 30)
		switch n := q.below(60); {
		case n < 12 || round < 4:
			load := pick[float32](q, 0, 20, 30, 55, 66, 85, 99)
			for _, e := range q.drawEndpoints() {
				loads[e.Address] = load
			}
		case n < 18:
			q.changeOpinions(vantages)
		case n < 21:
			q.recordDetails()
		case n < 25:
			q.apply(state.Event{Kind: state.EventThaw})
		case n == 25 && q.oneIn(2):
			q.apply(state.Event{Kind: state.EventFreeze, Actor: "bob", Reason: "test"})
		case n == 26:
			q.wait(-100)
		}
		reports := q.collectReports(vantages)
		for _, r := range reports {
			q.addLoads(r, loads)
		}
		q.judge(&l, reports)
	}
}

func (q *sequence) balanceByLoad(spec *rota.Spec, v *rota.Service) {
	check := &rota.Check{
		Name: "node", Kind: rota.KindNodeExporter, Port: 9100, Timing: timing, Rules: []rule.Rule{{Name: "cpu", Want: "< 100%"}},
	}
	v.TTL, v.Policy.Balance, v.Policy.Answers = pick[uint32](q, 5, 60), "cpu", q.below(2)
	if q.oneIn(5) {
		check, v.Policy.Balance = agentCheck, rota.BalanceReported
	}
	for i := range v.Endpoints {
		v.Endpoints[i].Agent, v.Endpoints[i].Checks = "host", []rota.Use{{Check: check}}
	}
	if !q.oneIn(4) {
		q.changePlaces(spec, v)
		v.Policy.SpillAbove = 70
	}
}

func (q *sequence) addLoads(r *rota.Report, loads map[netip.Addr]float32) {
	for _, o := range r.Opinions {
		target, _ := q.state.Target(o.Target)
		if !q.oneIn(40) {
			r.Loads = append(r.Loads, rota.Measurement{Target: o.Target, Load: loads[target.Address] + float32(q.below(3))})
		}
	}
}

// runLocal records the decisions of a node that repeatedly loses and finds its leader.
func runLocal(q *sequence) {
	q.drawPlainSpec(pick(q, 2, 3))
	vantages := q.drawVantages(3)
	q.edit(q.changeFailback)
	q.edit(func(_ *rota.Spec, v *rota.Service) { v.Policy.WithoutLeader = rota.WithoutLeaderFailover })
	q.edit(q.changeSetting)
	q.configure()
	var l leader.Leader
	var local leader.Local
	in := leader.LocalInput{Started: q.now, Replica: pick(q, nil, nil, &state.Node{Name: "n0"})}
	for round := range 10 + 6*q.format {
		q.wait(1, 3, 10, 20)
		if q.oneIn(2) {
			q.changeOpinions(vantages)
		}
		reports := q.collectReports(vantages)
		if in.StalledSince.IsZero() {
			q.judge(&l, reports)
			q.commitProposal(&local)
		}
		if q.oneIn(6) {
			in.StalledSince = pick(q, time.Time{}, q.now)
		}
		if q.oneIn(40) {
			local = leader.ResumeLocal(local.Decisions())
		}
		in.Committed, in.Report, in.Confirmed = q.state, reports[0], q.oneIn(2)
		in.Now, in.EventTime = q.now, q.now
		q.record(local.Next(in), local.Differing(), local.NeedsConfirmation(q.now))
		if s := local.State(); s != nil {
			q.recordSelection(s)
		}
		if !in.StalledSince.IsZero() && q.oneIn(3) {
			order := q.drawOrder()
			order.ID, order.At = strconv.Itoa(round), q.now
			q.record(local.Order(q.state, order) == nil)
		}
	}
}

func (q *sequence) commitProposal(local *leader.Local) {
	if e, found := local.Proposal(q.state, q.now); found {
		q.apply(e)
		q.record(e, local.Outdated(q.state, e))
		local.Forget(e.ID)
	}
}
