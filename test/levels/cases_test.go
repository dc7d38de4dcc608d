// Package levels_test checks that every output gives a problem the level that internal/status gives it.
package levels_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

const (
	outage  = problem.LevelOutage
	warning = problem.LevelWarning
	unknown = problem.LevelUnknown
	note    = problem.LevelNote
	ok      = problem.LevelOK
)

// The service that the cases are about, and its endpoints.
const (
	name       = statustest.API
	a, b, c, d = "192.0.2.20", "192.0.2.21", "192.0.2.22", "192.0.2.23"
)

type cluster = statustest.Cluster

// A testCase is something that happens to a cluster.
type testCase struct {
	name    string
	kind    string        // of the worst problem; empty: there is none
	level   problem.Level // of that problem, and of the whole installation
	service problem.Level // empty: the same
	says    string        // a part of the line for Nagios
	alerts  string        // those of config/alerts.yaml that stand for it

	start func(*testing.T) *cluster // nil: statustest.Newest
	do    func(*cluster)
}

// cases has every kind of problem, and every case for Nagios in docs/guides/monitoring.md.
var cases = []testCase{
	{name: "all is well", level: ok, says: "4 of 4 endpoints up", do: func(*cluster) {}},
	{name: "maintenance", level: ok, says: "1 with an override", do: override(rota.ActionMaintenance, a)},
	{name: "an endpoint drains", level: ok, says: "3 of 4 endpoints up", do: verdicts(rota.Draining, a)},
	{name: "replicas", level: ok, says: "2 down, as expected", start: withPolicy(rota.Policy{ExpectUp: 1}), do: fail(a, c)},
	{name: "disabled", level: ok, says: "it is disabled", do: edit(func(s *rota.Service) { s.Disabled = true })},
	{name: "a dry run", level: ok, says: "dry_run", do: all(inBind(status.PublishedZone{State: "dry-run"}), override(rota.ActionDrain, a))},
	{name: "a follower", level: ok, says: "only the leader fra knows", do: all(inBind(status.PublishedZone{State: "standby"}), follow())},
	{name: "published nowhere", level: warning, says: "published nowhere", do: edit(func(s *rota.Service) { s.Publish = nil })},
	{name: "a check on trial", level: warning, says: "passed new yet", alerts: "RotaCheckOnTrial", do: edit(func(s *rota.Service) {
		check := statustest.Check()
		check.Name, check.Port = "new", 8443
		s.Endpoints[0].Checks = []rota.Use{{Check: &check}}
	})},

	{name: "cut off from the leader", kind: "outdated", level: warning, says: "receives nothing new", do: all(follow(), stale("fra"))},
	{name: "no leader", kind: "undecided", level: warning, says: "The cluster has no leader", alerts: "RotaRaftNoLeader", do: stale("")},
	{name: "no quorum", kind: "undecided", level: warning, says: "last known: 4 of 4", alerts: "RotaNoQuorum", do: silence("fra", "nyc")},
	{name: "frozen", kind: "frozen", level: warning, says: "frozen by tom", alerts: "RotaFrozen", do: func(x *cluster) {
		x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventFreeze, Actor: "tom"})
	}},

	{name: "all are down", kind: "down", level: outage, says: "no endpoint is up", alerts: "RotaServiceDown", do: fail(a, b, c, d)},
	{name: "all are down, and no leader", kind: "down", level: outage, says: "no endpoint is up", do: all(fail(a, b, c, d), stale(""))},
	{name: "down or taken out", kind: "down", level: outage, says: "refused", do: all(override(rota.ActionMaintenance, a, b), fail(c, d))},
	{name: "the fallback serves", kind: "down", level: outage, says: "refused", do: all(edit(withFallback), fail(a, b, c, d))},
	{name: "IPv6 is down", kind: "down", level: outage, says: "no IPv6 endpoint is up", do: all(edit(func(s *rota.Service) {
		withFallback(s)
		s.Endpoints = statustest.Service(name, a, "2001:db8::1").Endpoints
	}), verdicts(rota.Up, "2001:db8::1"), fail("2001:db8::1"))},
	{name: "no endpoint", kind: "down", level: outage, says: "has no endpoint", do: endpoints()},
	{name: "a panic", kind: "panic", level: outage, says: "too few endpoints are up", alerts: "RotaServicePanic", do: fail(a, b, c)},
	{name: "all drain", kind: "panic", level: warning, says: "draining", do: verdicts(rota.Draining, a, b, c, d)},
	{name: "all are taken out", kind: "panic", level: warning, says: "took out the last", do: override(rota.ActionMaintenance, a, b, c, d)},
	{name: "disabled, and down", kind: "dead", level: outage, says: "the service is disabled", do: all(edit(func(s *rota.Service) { s.Disabled = true }), fail(a))},
	{name: "a publisher keeps a dead address", kind: "dead", level: outage, says: "REFUSED", alerts: "RotaDeadAddress", do: all(inBind(refused), fail(a))},
	{name: "the leader knows of a dead address", kind: "dead", level: outage, says: "REFUSED", do: func(x *cluster) {
		all(inBind(refused), fail(a))(x)
		said := x.Sources.View().LeaderTroubles()
		x.Sources.Publishers = nil
		follow(ofLeader(said[0]))(x)
	}},
	{name: "the leader lacks the publisher of a dead address", kind: "dead", level: outage, says: "lacks this publisher", do: all(lacksBind, fail(a))},
	{
		name: "two primaries", kind: "unexpected", level: outage, says: "More endpoints are up", alerts: "RotaTooManyUp",
		start: withPolicy(rota.Policy{ExpectUp: 1}), do: fail(c),
	},

	{
		name: "a publisher fails", kind: "failing", level: warning, says: "REFUSED", do: inBind(refused),
		alerts: "RotaPublishFailing RotaZoneOwnedByAnother RotaReconcileStalled RotaDrift",
	},
	{name: "the leader lacks a publisher", kind: "failing", level: warning, says: "lacks this publisher", do: lacksBind},
	{name: "the leader says that it cannot write", kind: "failing", level: warning, says: "REFUSED", do: func(x *cluster) {
		inBind(refused)(x)
		said := x.Sources.View().LeaderTroubles()
		x.Sources.Publishers = nil
		follow(ofLeader(said[0]))(x)
	}},
	{name: "another writer, once", kind: "overwritten", level: note, alerts: "RotaNote", do: overwritten(1)},
	{name: "another writer, again", kind: "overwritten", level: warning, says: "203.0.113.9", alerts: "RotaWarning", do: overwritten(2)},
	{name: "another writer brings an address back", kind: "overwritten", level: warning, says: a, do: overwritten(1, a)},
	{name: "a wrong DS record", kind: "differs", level: outage, says: "wrong-ds", alerts: "RotaZoneBroken", do: found("wrong-ds", "in-step")},
	{name: "no server has the zone", kind: "differs", level: outage, says: "missing-zone", alerts: "RotaZoneBroken", do: found("missing-zone", "lame")},
	{name: "all name servers are lame", kind: "differs", level: outage, says: "lame", alerts: "RotaOutage", do: found("lame", "lame", "silent")},
	{
		name: "one name server is lame", kind: "differs", level: warning, says: "lame", do: found("lame", "in-step", "silent"),
		alerts: "RotaNameServerFinding RotaNotVisible RotaPublishersDisagree",
	},
	{name: "a secondary misses a failover", kind: "dead", level: outage, says: "ns2 does not follow", do: func(x *cluster) {
		all(found("stuck-secondary", "in-step", "behind"), fail(a), seen(witness.LastAnswer{Server: "ns2", Data: []string{a, b}, Stuck: true}))(x)
	}},
	{name: "a stuck secondary has no dead address", kind: "differs", level: warning, says: "refused", do: func(x *cluster) {
		all(found("stuck-secondary", "in-step", "behind"), fail(a), seen(witness.LastAnswer{Server: "ns2", Data: []string{b}, Stuck: true}))(x)
	}},
	{name: "a secondary has an old serial", kind: "dead", level: outage, says: "ns2 does not follow", do: lagsSince(time.Minute)},
	{name: "but it lags only since long after the failover", kind: "differs", level: warning, says: "refused", do: lagsSince(3 * time.Minute)},
	{name: "a new leader cannot read the zone", kind: "dead", level: outage, says: "REFUSED", do: all(inBind(refused), neverRead, fail(a))},
	{name: "and a secondary has the dead address", kind: "dead", level: outage, says: "REFUSED", do: func(x *cluster) {
		all(inBind(refused), neverRead, fail(a), seen(witness.LastAnswer{Data: []string{a}}))(x)
	}},
	{name: "and no secondary has it", kind: "failing", level: warning, says: "REFUSED", do: func(x *cluster) {
		all(inBind(refused), neverRead, fail(a), seen(witness.LastAnswer{Data: []string{b}}))(x)
	}},
	{name: "a silent server, and foreign data at another name", kind: "differs", level: warning, says: "refused", do: func(x *cluster) {
		all(found("foreign-data", "in-step", "silent"), fail(a))(x)
		x.Sources.Proof().Zones[0].Findings[0].Name = "www.example.org"
		x.Sources.Agreement = func(rota.Name) witness.Agreement { return witness.Agreement{Servers: 2, Agreeing: 1} }
	}},
	{name: "another publisher lacks the zone", kind: "differs", level: outage, service: ok, says: "missing-zone", do: func(x *cluster) {
		found("missing-zone", "lame")(x)
		proof := x.Sources.Proof()
		proof.Zones[0].Publisher = "lab"
		x.Sources.Proof = func() status.Proof { return proof }
	}},
	{
		name: "a region avoids a site", kind: "unreachable", level: warning, says: "cannot reach site lon", alerts: "RotaUnreachableFromRegion",
		start: withSites, do: cutFromLondon(statustest.AtLon),
	},
	{
		name: "a region reaches no site", kind: "unreachable", level: outage, says: "cannot reach site lon",
		start: withSites, do: cutFromLondon(statustest.AtLon, statustest.AtFra, statustest.AtNYC),
	},

	{name: "the votes are tied", kind: "unreachable", level: warning, says: "neither side has enough votes", do: tie},
	{name: "the leader knows of a tie", kind: "node", level: warning, service: ok, says: "neither side has enough votes", do: func(x *cluster) {
		tie(x)
		follow(ofLeader(x.Sources.View().LeaderTroubles()[0]))(x)
	}},
	{name: "one vantage is outvoted", level: ok, says: "4 of 4 endpoints up", do: func(x *cluster) { x.Fail(0, a, statustest.Refused, "ams") }},

	{name: "one is down", kind: "degraded", level: warning, says: "refused", alerts: "RotaEndpointDown RotaServiceDegraded", do: fail(a)},
	{
		name: "a drained server is the last resort", kind: "degraded", level: warning, says: "refused", alerts: "RotaLastResort",
		do: all(endpoints(a, b), override(rota.ActionDrain, a), fail(b)),
	},
	{name: "one is down, one forced up", kind: "degraded", level: warning, says: "refused", do: all(override(rota.ActionForceUp, b), fail(a))},
	{name: "a route is rejected", kind: "degraded", level: warning, says: "route serves", do: edit(func(s *rota.Service) {
		s.Endpoints[0].Conditions.Draining, s.Endpoints[0].Labels = true, map[string]string{"paths": "none"}
	})},
	{name: "the route for / is missing", kind: "unrouted", level: warning, says: "No route serves /", do: edit(func(s *rota.Service) {
		s.Endpoints[0].Labels = map[string]string{"paths": "some", "doubt": "root"}
	})},
	{name: "a change is held", kind: "held", level: warning, says: "too many", alerts: "RotaChangeHeld", do: held(name)},
	{name: "changes of other names are held", kind: "held", level: warning, service: ok, says: "too many", do: held("a.example.org", "b.example.org")},
	{name: "a change of another name is held", kind: "held", level: warning, service: ok, says: "too many", do: held("a.example.org")},
	{name: "replaced addresses serve", kind: "held", level: warning, says: "no longer configured", do: all(endpoints("192.0.2.99"), fail("192.0.2.99"))},
	{
		name: "a failback waits", kind: "failback", level: warning, says: "rota failback " + name, alerts: "RotaFailbackWaits",
		start: withPolicy(rota.Policy{Failback: rota.FailbackManual}),
		do: func(x *cluster) {
			fail(a, b)(x)
			x.Recover(5*time.Minute, a)
			x.Recover(5*time.Minute, b)
		},
	},
	{
		name: "the standby fails during a manual failback", kind: "returned", level: warning, says: "without a person",
		start: withPolicy(rota.Policy{Failback: rota.FailbackManual}),
		do: func(x *cluster) {
			fail(a, b)(x)
			x.Recover(5*time.Minute, a)
			x.Recover(5*time.Minute, b)
			x.Fail(6*time.Minute, c, "refused", "ams", "fra", "nyc")
			x.Must(x.T, state.Event{At: statustest.Start.Add(8 * time.Minute), Kind: state.EventTick}) // the hold ends
			x.Recover(9*time.Minute, c)
		},
	},
	{
		name: "the target of a shift has failed", kind: "aborted", level: warning, says: "ended at 100 %",
		start: withPolicy(rota.Policy{}),
		do: func(x *cluster) {
			order := rota.ShiftOrder{Service: name + ".", To: []string{c}, Percent: 100}
			x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventShift, Actor: "ann", Shift: &order})
			fail(c)(x)
			x.Recover(5*time.Minute, c)
		},
	},
	{
		name: "a vantage is silent", kind: "silent", level: warning, service: ok, says: "has stopped sending reports", do: silence("fra"),
		alerts: "RotaVantageStale RotaVantageAbstains RotaVantageBlind",
	},
	{
		name: "this node has trouble", kind: "node", level: warning, says: "disk is full", do: trouble(""),
		alerts: "RotaConfigReloadFailed RotaClockLeapt RotaClocksDiffer RotaCertificateEnds RotaSigningFails",
	},
	{name: "another node has trouble", kind: "node", level: warning, service: ok, says: "disk is full", alerts: "RotaRaftLostRedundancy", do: trouble("nyc")},
	{name: "no GeoIP database", kind: "node", level: note, service: ok, alerts: "RotaGeoIPUnusable", start: withSites, do: func(x *cluster) {
		x.Sources.NameServer = func() status.NameServer { return status.NameServer{} }
	}},
	{
		name: "a certificate is about to expire", kind: "unready", level: warning, says: "expires tomorrow", alerts: "RotaFailoverNotReady",
		do: func(x *cluster) { x.Judged(statustest.CertificateEnds) },
	},
	{name: "a risk", level: ok, do: func(x *cluster) { x.Judged(statustest.NodeOnEndpoint) }},
	{name: "one has no verdict", kind: "warmup", level: warning, says: "no verdict yet", do: endpoints(a, "192.0.2.99")},
	{name: "none has a verdict", kind: "warmup", level: unknown, says: "no verdict yet", do: func(x *cluster) {
		x.Edit(0, func(_ *rota.Service, all *rota.Spec) { all.Services = all.Services[1:] })
		endpoints("192.0.2.99")(x)
	}},
	{name: "a service was removed", kind: "removed", level: note, service: ok, do: func(x *cluster) {
		x.Remembers()
		x.RemoveServices("cdn.example.net")
	}},
}

var refused = status.PublishedZone{State: "failing", Error: "REFUSED"}

func all(steps ...func(*cluster)) func(*cluster) {
	return func(x *cluster) {
		for _, do := range steps {
			do(x)
		}
	}
}

func withPolicy(p rota.Policy) func(*testing.T) *cluster {
	return func(t *testing.T) *cluster { return statustest.WithPolicy(t, p) }
}

func withSites(t *testing.T) *cluster { return statustest.WithSites(t, nil) }

func withFallback(s *rota.Service) {
	s.Safety.OnAllDown, s.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
}

func edit(change func(*rota.Service)) func(*cluster) {
	return func(x *cluster) { x.Edit(0, func(s *rota.Service, _ *rota.Spec) { change(s) }) }
}

func endpoints(addresses ...string) func(*cluster) {
	return edit(func(s *rota.Service) { s.Endpoints = statustest.Service(name, addresses...).Endpoints })
}

func fail(addresses ...string) func(*cluster) {
	return func(x *cluster) { x.FailAll(time.Minute, addresses...) }
}

func verdicts(s rota.Status, addresses ...string) func(*cluster) {
	return func(x *cluster) {
		for _, address := range addresses {
			x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict(address, s, "")}})
		}
	}
}

func override(action rota.Action, addresses ...string) func(*cluster) {
	return func(x *cluster) { x.Override(0, "mira", "kernel", action, name, addresses...) }
}

func silence(vantages ...string) func(*cluster) {
	return func(x *cluster) { x.Silence(time.Minute, vantages...) }
}

func inBind(z status.PublishedZone) func(*cluster) { return func(x *cluster) { x.InBind(z) } }

// lacksBind lets the service name a publisher that the leader does not have.
func lacksBind(x *cluster) {
	edit(func(s *rota.Service) { s.Publish = []string{"bind"} })(x)
	x.Publisher("bind", status.MissingPublisher("bind", "ams", x.State(), nil).Zones...)
}

func held(names ...string) func(*cluster) {
	z := status.PublishedZone{State: "held"}
	for _, n := range names {
		z.Held = append(z.Held, rota.HeldChange{Why: "too many", Change: rota.Change{Old: statustest.Addresses(n, a, b), New: statustest.Addresses(n, b)}})
	}
	return inBind(z)
}

// overwritten lets rota undo the changes of another writer to the service.
func overwritten(times int, broughtBack ...string) func(*cluster) {
	set := statustest.Addresses(name, append(broughtBack, "203.0.113.9")...)
	change := rota.ForeignChange{
		Key: set.Key(), Data: set.Data, BroughtBack: broughtBack, Times: times, First: statustest.Start, Last: statustest.Start,
	}
	return inBind(status.PublishedZone{State: "in-step", Foreign: []rota.ForeignChange{change}})
}

// ofLeader returns a trouble as a follower has it.
func ofLeader(t rota.Trouble) rota.Trouble {
	t.Node = "fra"
	return t
}

// follow makes fra the leader, with what it reports.
func follow(troubles ...rota.Trouble) func(*cluster) {
	return func(x *cluster) {
		x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader, s.Leading, s.Troubles = "fra", false, troubles })
	}
}

func stale(leader string) func(*cluster) {
	return func(x *cluster) {
		x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader, s.Leading, s.StaleSince = leader, false, statustest.Start })
	}
}

func trouble(node string) func(*cluster) {
	return func(x *cluster) {
		x.ChangeStatus(func(s *status.ClusterStatus) {
			s.Troubles = []rota.Trouble{{Kind: "disk", Node: node, Cause: "the disk is full"}}
		})
	}
}

// found lets the propagation check find something in the zone of the service, whose name servers have these states.
func found(code string, servers ...string) func(*cluster) {
	z := witness.ProofZone{Publisher: rota.Embedded, Zone: "example.org", Findings: []witness.ProofFinding{{Code: code, Server: "ns2", Text: code}}}
	for _, s := range servers {
		z.Servers = append(z.Servers, witness.ProofServer{State: witness.ServerState(s)})
	}
	return func(x *cluster) {
		x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{z}} }
	}
}

func cutFromLondon(addresses ...string) func(*cluster) {
	return func(x *cluster) {
		for _, address := range addresses {
			v := statustest.Verdict(address, rota.Up, "")
			v.UnreachableFrom, x.Down[address] = []string{"lon"}, map[string]string{"ams": "connect: timeout", "fra": "connect: timeout"}
			x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
		}
	}
}

// seen says what the name servers of each publisher have answered.
func seen(answers ...witness.LastAnswer) func(*cluster) {
	return func(x *cluster) {
		x.Sources.LastSeen = func(string, rota.Name) []witness.LastAnswer { return slices.Clone(answers) }
	}
}

// neverRead lets the leader know nothing of the records at its publisher.
func neverRead(x *cluster) {
	all := x.Sources.Publishers()
	all[0].Zones[0].Read, all[0].Zones[0].Records = time.Time{}, nil
	x.Sources.Publishers = func() []status.PublisherStatus { return all }
}

// lagsSince lets an endpoint fail after a minute, and a secondary keep its serial from some time on.
func lagsSince(d time.Duration) func(*cluster) {
	return all(found("stuck-secondary", "in-step", "behind"), fail(a), seen(witness.LastAnswer{Server: "ns2", Unknown: true, Stuck: true, Since: statustest.Start.Add(d)}))
}

// tie lets two vantages vote, of which one finds an endpoint down.
func tie(x *cluster) {
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) { all.Vantages = all.Vantages[:2] })
	x.Fail(0, a, statustest.Refused, "ams")
}
