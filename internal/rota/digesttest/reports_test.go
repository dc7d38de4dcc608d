package digesttest

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
)

// A vantage remembers what it has found, so that its reports change only a little from one to the next.
type vantage struct {
	name      string
	condition string // empty if the vantage works
	opinions  map[netip.Addr]rota.Opinion
	report    *rota.Report
}

// drawVantages configures n vantages and a quorum. The last element of the result stands for rota's agents.
func (q *sequence) drawVantages(n int) (all []*vantage) {
	q.spec.Vantages = nil
	for i := range n {
		v := rota.Vantage{Name: "n" + strconv.Itoa(i), Site: pick(q, siteNames...), Agent: i == 3}
		q.spec.Vantages = append(q.spec.Vantages, v)
		all = append(all, &vantage{name: v.Name, opinions: map[netip.Addr]rota.Opinion{}})
	}
	q.edit(q.changeQuorum)
	return append(all, &vantage{name: rota.OwnAgent, opinions: map[netip.Addr]rota.Opinion{}})
}

func (q *sequence) changeQuorum(spec *rota.Spec, _ *rota.Service) {
	written := rota.Quorum{Need: pick(q, "", "any", "any", "all", "2"), Of: pick(q, "", "sites"), MaxAge: pick(q, 0, time.Minute)}
	spec.Quorum = pick(q, written, rota.Quorum{Dynamic: true})
}

// changeOpinions lets some or all vantages find another status for some endpoints.
func (q *sequence) changeOpinions(vantages []*vantage) {
	up := rota.Opinion{Status: rota.Up, Class: rota.ClassOK, Reason: pick(q, "", "200"), Weight: pick[uint8](q, 0, 0, 20, 70)}
	failure := rota.Observation{Class: pick(q, rota.ClassTimeout, rota.ClassStatus), Reason: "fails"}
	failure = pick(q, failure, explain.AsShared(failure))
	down := rota.Opinion{Status: rota.Down, Class: failure.Class, Cause: failure.Cause, Reason: failure.Reason}
	rare := []rota.Opinion{{Status: rota.Draining}, {Class: rota.ClassUnroutable}, *new(rota.Opinion).Withheld()}
	opinion := pick(q, up, up, up, down, down, pick(q, rare...))
	opinion.Since = q.now
	endpoints, unanimous := q.drawEndpoints(), q.oneIn(2)
	for _, v := range vantages {
		if unanimous || q.oneIn(2) {
			for _, e := range endpoints {
				v.opinions[e.Address] = opinion
			}
		}
	}
}

func (q *sequence) changeCondition(v *vantage) {
	switch {
	case v.condition == "" && q.oneIn(15):
		v.condition = pick(q, "silent", "abstains", "out of contact", "starting", "starting", "forgetful")
	case q.oneIn(5):
		v.condition = ""
	}
}

// collectReports returns the newest report of each vantage that has sent a report.
func (q *sequence) collectReports(vantages []*vantage) (reports []*rota.Report) {
	for _, v := range vantages {
		if v.condition != "silent" {
			v.report = q.newReport(v)
		}
		if v.report != nil {
			reports = append(reports, v.report)
		}
	}
	return reports
}

func (q *sequence) newReport(v *vantage) *rota.Report {
	r := &rota.Report{Vantage: v.name, At: q.now, OutOfContact: v.condition == "out of contact"}
	if v.condition == "abstains" {
		r.Abstain = "no uplink"
	}
	for _, target := range q.state.Targets() {
		isOwn := target.ID.IsReported() == (v.name == rota.OwnAgent)
		if !isOwn || v.condition == "forgetful" && q.oneIn(2) {
			continue
		}
		opinion, changed := v.opinions[target.Address]
		if !changed {
			opinion.Status = rota.Up
		}
		opinion.Target = target.ID
		r.Opinions = append(r.Opinions, &opinion)
		if v.condition == "starting" {
			r.Starting = append(r.Starting, target.Address)
		}
	}
	return r
}
