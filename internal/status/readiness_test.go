package status_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

func failoverOf(x *statustest.Cluster, name string) *status.ServiceFailover {
	return x.Sources.View().Detail(x.State().Service(rota.Name(name + "."))).Failover
}

// followFra makes fra the leader and the author of the report. This node finds nothing itself.
func followFra(x *statustest.Cluster) {
	x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader, s.Leading = "fra", false })
	x.Sources.Failover().Node = "fra"
	x.Sources.Judge = func(*state.State, *rota.Service) readiness.Service { return readiness.Service{State: readiness.Ready} }
}

func dropReport(x *statustest.Cluster) {
	x.Sources.Failover = func() *status.FailoverReport { return nil }
}

func TestWhenAServiceIsCalledReady(t *testing.T) {
	const www = "www.example.org"
	for _, c := range []struct {
		name, service, want string
		do                  func(*statustest.Cluster)
	}{
		{"nothing fails", www, "Failover: ready", func(*statustest.Cluster) {}},
		{"a defect", statustest.API, "Failover: not ready", func(*statustest.Cluster) {}},
		{"before the first judgment", www, "unknown, because this node has not judged", dropReport},
		{"before the first verdicts", www, "unknown, because the service is waiting", func(x *statustest.Cluster) {
			x.Sources.Judge = func(*state.State, *rota.Service) readiness.Service {
				return readiness.Service{State: readiness.Unknown}
			}
		}},
		{"too few votes", www, "Failover: not ready", func(x *statustest.Cluster) {
			x.ChangeStatus(func(s *status.ClusterStatus) {
				s.Troubles = []rota.Trouble{{Kind: rota.TroubleNoQuorum, Cause: rota.NothingDecided + ": too few vantages vote"}}
			})
		}},
		{"a follower", www, "Failover: ready", followFra},
		{"only the leader sees the defect", statustest.API, "Failover: not ready", followFra},
		{"only the leader waits for a name server", www, "unknown, because a name server", func(x *statustest.Cluster) {
			followFra(x)
			pending := readiness.Finding{Result: readiness.NotTried, Pending: true, Evidence: "a name server is late"}
			report := x.Sources.Failover()
			report.Entries = append(report.Entries, readiness.Entry{Finding: pending, Names: []rota.Name{www + "."}})
		}},
		{"more names wait than the leader lists", www, "ask the leader fra", func(x *statustest.Cluster) {
			followFra(x)
			pending := readiness.Finding{Result: readiness.NotTried, Pending: true}
			report := x.Sources.Failover()
			report.Entries = append(report.Entries, readiness.Entry{Finding: pending, Count: readiness.MaxNames + 1})
		}},
		{"the leader is older", www, "unknown, because the leader fra has not sent", func(x *statustest.Cluster) {
			followFra(x)
			dropReport(x)
		}},
		{"the leader names only some services", www, "ask the leader fra", func(x *statustest.Cluster) {
			followFra(x)
			x.Sources.Failover().NotReady++
		}},
		{"an election", www, "unknown, because there is no leader", func(x *statustest.Cluster) {
			followFra(x)
			x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader = "" })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := statustest.Newest(t)
			x.Judged(statustest.CertificateEnds)
			c.do(x)
			statustest.Mentions(t, failoverOf(x, c.service).Heading(), c.want)
		})
	}
}

func TestNoServiceIsReadyWithoutALeader(t *testing.T) {
	x := statustest.Newest(t)
	x.Judged()
	x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader, s.Leading, s.StaleSince = "", false, statustest.Start })
	if r := x.Sources.View().Failover(); r.Ready != 0 || r.NotReady != 3 || len(r.Entries) != 1 {
		t.Errorf("the report is %+v", r)
	}
}

func TestOnlyNewDefectsAreProblems(t *testing.T) {
	accepted, standbyDown := statustest.NodeOnEndpoint, statustest.CertificateEnds
	accepted.Accepted, accepted.Subject = true, "another address"
	standbyDown.Cause = readiness.StandbyDown
	x := statustest.Newest(t)
	x.Judged(standbyDown, statustest.NodeOnEndpoint, accepted)
	v := x.Sources.View()
	if len(v.Findings()) > 0 || len(v.FaultsByCause(nil)) > 0 {
		t.Errorf("a risk, or a defect that has its own problem, is a problem: %+v", v.Problems())
	}
	report := v.Failover()
	if notes, more := report.Notes(); len(notes) != 1 || more != 0 || notes[0].Text != "rota runs on 192.0.2.20. Move rota to another machine." {
		t.Errorf("the notes are %+v, and %d more", notes, more)
	}
	statustest.Mentions(t, fmt.Sprint(failoverOf(x, statustest.API).Lines()), "defect (standby)", "note risk (node)", "accepted risk (node)")
}

// A domain that has moved may still have the right records at its new host. Then the name servers have no problem.
func TestDelegationIsAProblemUnlessTheNameServersHaveOne(t *testing.T) {
	moved := statustest.CertificateEnds
	moved.Cause, moved.Subject = readiness.NotDelegated, "example.org"
	x := statustest.Newest(t)
	x.Judged(moved)
	zone := witness.ProofZone{Publisher: "bind", Zone: "example.org"}
	x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{zone}} }
	for _, want := range []string{"unready", "differs"} {
		if got := x.Sources.View().Problems(); len(got) != 1 || string(got[0].Kind) != want {
			t.Errorf("the problems are %+v, want only %s", got, want)
		}
		zone.Findings = []witness.ProofFinding{{Code: "delegation-mismatch", Text: "the parent names other servers"}}
	}
}

// The report names only the first services of a finding. The others must get the warning too, when somebody asks for them.
func TestServiceBeyondTheListedNamesHasTheWarning(t *testing.T) {
	x := statustest.Newest(t)
	x.Judged(statustest.CertificateEnds)
	e := &x.Sources.Failover().Entries[0]
	e.Count, e.Names = 150, []rota.Name{"www.example.org."}
	v, svc := x.Sources.View(), x.State().Service(statustest.API+".")
	if got := v.Problems(); len(got) != 1 || got[0].Subject != "www.example.org and 149 more" {
		t.Errorf("the problems are %+v", got)
	}
	if got := v.ProblemsOf(svc); len(got) != 1 || got[0].Service != statustest.API || v.Detail(svc).Service.Level != problem.LevelWarning {
		t.Errorf("the problems of the service are %+v", got)
	}
}

func TestWarningContinuesAfterTheCertificateHasExpired(t *testing.T) {
	x := statustest.Newest(t)
	x.Judged(statustest.CertificateEnds)
	before := x.Sources.View().Findings()[0]
	expired := statustest.CertificateEnds
	expired.Cause = readiness.CertificateRefused
	x.Judged(expired)
	x.FailAll(time.Minute, expired.Subject)
	v := x.Sources.View()
	if got := v.Problems(); len(got) != 1 || got[0].Kind != "degraded" {
		t.Errorf("the problems are %+v", got)
	}
	after := v.Findings()[1]
	if !after.OnlyContinues || after.Kind != before.Kind || strings.Join(after.About, "") != strings.Join(before.About, "") {
		t.Errorf("%+v does not continue %+v", after, before)
	}
}

func TestNotReadyDoesNotRepeatAFailover(t *testing.T) {
	lacksServer := readiness.Finding{
		Condition: rota.ConditionStandby, Result: readiness.Fails, Severity: readiness.Defect, Cause: readiness.StandbyDown, Evidence: "too few are up",
	}
	for _, c := range []struct {
		name, down string
		findings   []readiness.Finding
		lines      int
	}{
		{"after a failover", "192.0.2.20", []readiness.Finding{lacksServer}, 0},
		{"with another defect", "192.0.2.20", []readiness.Finding{lacksServer, statustest.CertificateEnds}, 1},
		{"the standby is down", "192.0.2.21", []readiness.Finding{lacksServer}, 1},
	} {
		x := withStandby(t)
		x.FailAll(time.Minute, c.down)
		x.Judged(c.findings...)
		one, all := failoverOf(x, statustest.API), x.Sources.View().Failover()
		if one.State != readiness.NotReady || all.NotReady != 1 {
			t.Errorf("%s: the API has lost the fact: %+v, %+v", c.name, one, all)
		}
		if shown := c.lines > 0; len(one.Lines()) != c.lines || one.Heading() != "" != shown || all.Heading() != "" != shown {
			t.Errorf("%s: %q, %q, %v", c.name, all.Heading(), one.Heading(), one.Lines())
		}
	}
}

func TestFailoverHidesNoStandbyOfAnotherName(t *testing.T) {
	lacks := func(address string, name rota.Name) readiness.Entry {
		f := readiness.Finding{
			Condition: rota.ConditionStandby, Result: readiness.Fails, Severity: readiness.Defect, Cause: readiness.StandbyDown, Subject: address,
		}
		return readiness.Entry{Finding: f, Count: 1, Names: []rota.Name{name}}
	}
	x := withStandby(t)
	x.FailAll(time.Minute, "192.0.2.20")
	x.Judged()
	report := x.Sources.Failover()
	report.NotReady = 2
	report.Entries = []readiness.Entry{lacks("192.0.2.20", statustest.API+"."), lacks("192.0.2.99", "www.example.org.")}
	got := x.Sources.View().Failover()
	statustest.Mentions(t, got.Heading(), "not ready", "www.example.org")
}

func TestDeadServerThatLeavesNoStandbyIsALostProtection(t *testing.T) {
	x := withLayout(t, withBackup)
	x.FailAll(time.Minute, second)
	if f := findingOf(x, "degraded").AsLostProtection(nil); f == nil || f.Patience() != 3*time.Minute {
		t.Errorf("without a standby, got %+v", f)
	}
	x = statustest.Newest(t)
	x.FailAll(time.Minute, second)
	if f := findingOf(x, "degraded").AsLostProtection(nil); f != nil {
		t.Errorf("with three servers left, got %+v", f)
	}
}
