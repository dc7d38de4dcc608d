package readiness_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

func apply(t *testing.T, st *state.State, e state.Event) *state.State {
	t.Helper()
	e.Index, e.At = st.Index()+1, scenario.Start
	next, err := st.Apply(e)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// withoutVerdicts returns the state of a node that has just got the service www.example.org with some keys.
func withoutVerdicts(t *testing.T, keys string) *state.State {
	t.Helper()
	cfg := parse(t, "publish: {bind: {type: rfc2136, servers: 203.0.113.53}}\nservices: {www.example.org: {publish: bind, "+keys+"}}\n")
	spec := cfg.Spec
	spec.Services = cfg.Services.Services()
	st := apply(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}})
	return apply(t, st, state.Event{Kind: state.EventSpec, Spec: &spec})
}

func allUp(t *testing.T, st *state.State) *state.State {
	t.Helper()
	var verdicts []rota.Verdict
	for _, id := range st.TargetIDs() {
		verdicts = append(verdicts, rota.Verdict{Target: id, Status: rota.Up, Since: st.At(), Need: 1})
	}
	return apply(t, st, state.Event{Kind: state.EventVerdicts, Verdicts: verdicts})
}

// wantJudgment checks the summary of the service, and a part of its findings.
func wantJudgment(t *testing.T, facts *readiness.Facts, want, says string) {
	t.Helper()
	got := readiness.NewJudge(facts).Service(facts.State.Service(www))
	if summary(got) != want || !strings.Contains(fmt.Sprint(got.Findings), says) {
		t.Errorf("got %q, want %q with %q: %+v", summary(got), want, says, got.Findings)
	}
}

const mainAndStandby = "endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], "

func TestSlowCheckNamesItsKey(t *testing.T) {
	const slow = "not_ready slow_check"
	for _, c := range []struct{ keys, want, says string }{
		{"check: {type: https, interval: 294s}", "ready", ""},
		{"check: {type: https, interval: 295s}", slow, "301 seconds to notice a failure, and clients up to 331 seconds"},
		{"check: {type: https, interval: 1h}", slow, "lower `interval`"},
		{"check: {type: https, interval: 1m, fast_interval: 1m, fall: 10}", slow, "lower `fall` or `fast_interval`"},
		{"checks: [{type: icmp}, {type: https, interval: 1h}]", slow, "lower `interval`"},
		{"checks: [{type: https}, {type: https, path: /deep, interval: 1h}]", "ready", ""},
		{"check: {type: https, interval: 1h}, accept_risks: [ttl]", "ready (slow_check)", ""},
	} {
		t.Run(c.keys, func(t *testing.T) {
			wantJudgment(t, goodFacts(allUp(t, withoutVerdicts(t, mainAndStandby+c.keys))), c.want, c.says)
		})
	}
}

func TestSlowCheckOfAStandbyDelaysNoFailover(t *testing.T) {
	const standby = "{address: 192.0.2.2, priority: 2, check: {type: https, interval: 1h}}"
	st := withoutVerdicts(t, "check: 'https://{}/', endpoints: [192.0.2.1, "+standby+"]")
	wantJudgment(t, goodFacts(allUp(t, st)), "ready", "")
}

func TestClusterWithoutRouteForRootIsNotReady(t *testing.T) {
	for labels, want := range map[string]string{"paths: some, doubt: root": "not_ready only_machine ?check", "paths: some": "ready ?check"} {
		st := withoutVerdicts(t, "check: 'tcp://{}:80', endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2, labels: {"+labels+"}}]")
		wantJudgment(t, goodFacts(allUp(t, st)), want, "")
	}
}

func TestDrainedClusterWithoutRouteForRoot(t *testing.T) {
	const doubted = "{address: 192.0.2.2, priority: 2, labels: {paths: some, doubt: root}"
	for _, c := range []struct{ endpoints, want, says string }{
		{"192.0.2.1, " + doubted + "}", "not_ready only_machine ?check", "meant to serve that path, but not for an outage page"},
		{"192.0.2.1, " + doubted + ", state: drain}", "ready ?check", ""},
		{"{address: 192.0.2.1, state: maintenance}, " + doubted + ", state: drain}", "not_ready only_machine standby_down ?check", ""},
	} {
		st := withoutVerdicts(t, "check: 'tcp://{}:80', endpoints: ["+c.endpoints+"]")
		wantJudgment(t, goodFacts(allUp(t, st)), c.want, c.says)
	}
}

func TestTimeThatClientsNeed(t *testing.T) {
	now := scenario.Start
	for name, c := range map[string]struct {
		old  readiness.OldTTL
		want time.Duration
	}{
		"no old TTL":                 {readiness.OldTTL{}, 42 * time.Second},
		"an old TTL that ends first": {readiness.OldTTL{Seconds: 600, Until: now.Add(40 * time.Second)}, 42 * time.Second},
		"an old TTL that ends last":  {readiness.OldTTL{Seconds: 600, Until: now.Add(time.Minute)}, time.Minute},
		"a TTL that is still there":  {readiness.OldTTL{Seconds: 600}, 10 * time.Minute},
	} {
		d := readiness.Delay{Notice: 10 * time.Second, Write: 2 * time.Second, TTL: 30, OldTTLLeft: c.old.Left(now)}
		if got := d.Total(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestStandbyByHostName(t *testing.T) {
	const plain, alias = "{address: b.example.net, priority: 2}", "{alias: b.example.net, priority: 2}"
	const monitored = "{alias: b.example.net, monitor: 192.0.2.2, priority: 2}" // rota does not look up this alias
	const lacks, same = "not_ready no_standby", "b.example.net leads to 192.0.2.1, which is already an endpoint"
	for _, c := range []struct{ endpoints, a, b, want, says string }{
		{"192.0.2.1, " + plain, "", "192.0.2.2", "ready", ""},
		{"a.example.net", "", "", "no_failover", ""},
		{"192.0.2.1, " + alias, "", "10.0.0.2", "ready", ""},
		{"'2001:db8::1', " + monitored, "", "", "ready", ""},
		{"{address: '2001:db8::1', priority: 3}, " + monitored, "", "", "ready", ""},
		{"192.0.2.1, " + plain, "", "192.0.2.1", lacks, same},
		{"192.0.2.1, " + alias, "", "192.0.2.1", lacks, same},
		{"192.0.2.1, " + plain, "", "192.0.2.1 2001:db8::1", lacks, same},
		{"a.example.net, " + plain, "192.0.2.1", "192.0.2.1", lacks, "which is already an endpoint"},
		{"192.0.2.1, " + plain, "", "", lacks, "b.example.net has no address"},
		{"a.example.net, " + plain, "192.0.2.1 2001:db8::1", "192.0.2.2", "ready", ""},
		{"{alias: a.example.net}, " + alias, "192.0.2.1 2001:db8::1", "192.0.2.2", lacks, "no other machine has an IPv6 address"},
		{"{alias: a.example.net}, " + alias, "192.0.2.1 2001:db8::1", "192.0.2.2 2001:db8::2", "ready", ""},
	} {
		t.Run(c.endpoints+" "+c.b, func(t *testing.T) {
			st := withoutVerdicts(t, "check: 'https://{}/', endpoints: ["+c.endpoints+"]")
			var found []rota.ResolvedName
			for _, r := range []rota.ResolvedName{{Name: "a.example.net.", Addresses: addresses(c.a)}, {Name: "b.example.net.", Addresses: addresses(c.b)}} {
				if len(r.Addresses) > 0 {
					found = append(found, r)
				}
			}
			if len(found) > 0 {
				st = apply(t, st, state.Event{Kind: state.EventResolve, Resolved: found})
			}
			wantJudgment(t, goodFacts(allUp(t, st)), c.want, c.says)
		})
	}
}

// Only the IPv4 addresses of an alias decide its health, so rota needs no IPv6 to fail over between two CDNs.
func TestMachineWithoutIPv6(t *testing.T) {
	const aliases = "{alias: a.example.net}, {alias: b.example.net, priority: 2}"
	const hosts = "a.example.net, {address: b.example.net, priority: 2}"
	noRoute, timeout := rota.Observation{Class: rota.ClassUnroutable}, rota.Observation{Status: rota.Down}
	for _, c := range []struct {
		name, endpoints string
		overIPv6        rota.Observation
		want            readiness.State
	}{
		{"aliases without a route", aliases, noRoute, readiness.Ready},
		{"aliases behind a broken route", aliases, timeout, readiness.Ready},
		{"addresses without a route", hosts, noRoute, readiness.NotReady},
	} {
		st := withoutVerdicts(t, "check: 'https://{}/', endpoints: ["+c.endpoints+"]")
		st = apply(t, st, state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{
			{Name: "a.example.net.", Addresses: addresses("192.0.2.1 2001:db8::1")},
			{Name: "b.example.net.", Addresses: addresses("192.0.2.2 2001:db8::2")},
		}})
		seen := map[rota.TargetID]rota.Observation{}
		var verdicts []rota.Verdict
		for _, e := range st.Service(www).Endpoints {
			id := e.Target(e.Checks[0]).ID
			seen[id] = rota.Observation{Status: rota.Up}
			if e.Address.Is6() {
				seen[id] = c.overIPv6
			}
			if status := seen[id].Status; status != rota.Unknown {
				verdicts = append(verdicts, rota.Verdict{Target: id, Status: status, Since: st.At(), Need: 1})
			}
		}
		st = apply(t, st, state.Event{Kind: state.EventVerdicts, Verdicts: verdicts})
		facts := goodFacts(st)
		facts.Probe = func(id rota.TargetID) readiness.Probe { return readiness.Probe{Last: seen[id]} }
		got := readiness.NewJudge(facts).Service(st.Service(www))
		lacksVerdict := strings.Contains(summary(got), "no_verdict")
		if got.State != c.want || lacksVerdict != (c.want == readiness.NotReady) {
			t.Errorf("%s: got %s, want %s: %+v", c.name, summary(got), c.want, got.Findings)
		}
	}
}

func TestWaitForVerdictsEnds(t *testing.T) {
	st := withoutVerdicts(t, mainAndStandby+"check: 'https://{}/'")
	for _, c := range []struct {
		name             string
		service, process time.Duration // their ages; a process without an age is `rota doctor`
		want             readiness.State
	}{
		{"a start", time.Minute, time.Minute, readiness.Unknown},
		{"no verdict comes", 3 * time.Minute, 3 * time.Minute, readiness.NotReady},
		{"a new service", time.Minute, time.Hour, readiness.Unknown},
		{"a restart", time.Hour, time.Minute, readiness.Unknown},
		{"a command", time.Hour, 0, readiness.Unknown},
	} {
		facts := goodFacts(st)
		facts.Now = st.At().Add(c.service)
		if c.process > 0 {
			facts.Started = facts.Now.Add(-c.process)
		}
		got := readiness.NewJudge(facts).Service(st.Service(www))
		if got.State != c.want || strings.Contains(summary(got), "no_verdict") != (c.want == readiness.NotReady) {
			t.Errorf("%s: got %s, want %s", c.name, summary(got), c.want)
		}
	}
}

func TestVerdictThatMayStillCome(t *testing.T) {
	st := withoutVerdicts(t, mainAndStandby+"check: 'https://{}/'")
	after := func(st *state.State, waited time.Duration) *readiness.Facts {
		facts := goodFacts(st)
		facts.Started, facts.Now = st.At(), st.At().Add(waited)
		return facts
	}
	verdict := rota.Verdict{Target: st.TargetIDs()[0], Status: rota.Up, Since: st.At(), Need: 1}
	oneIsUp := apply(t, st, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	rare := withoutVerdicts(t, mainAndStandby+"check: {type: https, interval: 4m}")
	twoNodes := after(st, time.Second)
	twoNodes.Nodes = append(twoNodes.Nodes, readiness.Node{Name: "n2"})
	twoNodes.Probe = func(rota.TargetID) readiness.Probe {
		return readiness.Probe{Last: rota.Observation{Class: rota.ClassUnroutable}}
	}
	for name, facts := range map[string]*readiness.Facts{
		"the checks work for one endpoint": after(oneIsUp, time.Hour),
		"a long interval":                  after(rare, 5*time.Minute),
		"another node may have a route":    twoNodes,
	} {
		if got := summary(readiness.NewJudge(facts).Service(facts.State.Service(www))); strings.Contains(got, "no_verdict") {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestOldTTLIsListedWithItsEnd(t *testing.T) {
	facts := goodFacts(allUp(t, withoutVerdicts(t, mainAndStandby+"check: 'https://{}/'")))
	facts.Now = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	facts.OldTTLs = func(string, rota.Name) readiness.OldTTL {
		return readiness.OldTTL{Seconds: 86400, Until: facts.Now.Add(time.Hour + time.Second)}
	}
	wantJudgment(t, facts, "ready ?ttl", "86400 seconds until 2030-01-01 13:01 UTC")
}
