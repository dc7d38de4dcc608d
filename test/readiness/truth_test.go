// Package readiness_test ties the judge of readiness to what clients get. The truth comes from package scenario, which
// runs the real probes' streaks, elections, verdicts, selection and plans, and shares no rule with the judge.
package readiness_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

//rota:norace the judge and the simulation have no goroutines

const www rota.Name = "www.example.org."

const (
	failoverTime = 3 * time.Minute  // after which the name servers must have a working answer
	patience     = 10 * time.Minute // after which resolvers must have it
	daysToOutage = 3                // some certificates expire in between
)

func parse(t testing.TB, text string) *config.Config {
	t.Helper()
	c, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{NoSecrets: true, HostName: "n1"}))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return c
}

func do(t testing.TB, o *scenario.Outage, format string, args ...any) {
	t.Helper()
	step, err := scenario.ParseStep(fmt.Sprintf(format, args...))
	if err == nil {
		err = o.Do(step)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// run returns the installation with its defects, as it is after so many days.
func (in installation) run(t testing.TB, days int, asProxy bool) *scenario.Outage {
	t.Helper()
	facts := scenario.Facts{Addresses: map[string][]netip.Addr{}}
	for i, m := range in.Nodes {
		facts.Nodes = append(facts.Nodes, scenario.Node{Name: nodeName(i), Site: nodeName(i)})
		facts.Addresses[nodeName(i)] = in.addressesOf(m)
	}
	o, err := scenario.Begin(scenario.FromConfig(parse(t, in.configuration(asProxy)), facts), scenario.Latest)
	if err != nil {
		t.Fatal(err)
	}
	for m := machine(1); int(m) < in.Endpoints && in.standbysFail(days); m++ {
		do(t, o, "refuse %v", in.addressOf(m))
	}
	o.Advance(failoverTime)
	if in.SlowCheck {
		o.Advance(time.Hour)
	}
	if in.Frozen {
		do(t, o, "freeze")
	}
	for _, i := range in.RefusedNodes {
		do(t, o, "refuse publisher:bind from node:%s", nodeName(i))
	}
	if in.StoppedNode {
		do(t, o, "down node:%s", nodeName(len(in.Nodes)-1))
	}
	o.Advance(failoverTime)
	return o
}

func (in installation) judge(t testing.TB) readiness.Service {
	st := in.run(t, 0, false).State()
	return readiness.NewJudge(in.facts(st)).Service(st.Service(www))
}

// strandingFailures fails each machine in turn, and then only its application. It returns the failures after which
// clients keep a dead address or get no answer.
func (in installation) strandingFailures(t testing.TB) (out []string) {
	before := in.run(t, daysToOutage, in.Redirects)
	clients := before.Clients(www)
	for m := range machine(in.Endpoints) {
		isUsed := slices.ContainsFunc(clients, func(c scenario.Client) bool {
			return slices.Contains(before.Answer(www, c).Data(), in.addressOf(m).String())
		})
		// The DNS of a dry run has the first endpoint, although the simulation leaves it empty.
		if !isUsed && !(in.DryRun && m == 0) {
			continue
		}
		for _, verb := range []scenario.Verb{scenario.Down, scenario.Error} {
			o := before.Fork()
			for _, a := range in.addressesOf(m) {
				do(t, o, "%s %v", verb, a)
			}
			o.Advance(failoverTime)
			if !in.clientsMove(o, m, verb) {
				out = append(out, fmt.Sprint(verb, " ", in.addressOf(m)))
			}
		}
	}
	return out
}

func (in installation) clientsMove(o *scenario.Outage, failed machine, verb scenario.Verb) bool {
	hasOtherServer := slices.ContainsFunc(in.NameServers, func(m machine) bool { return m != failed })
	asksOldCopy := in.DomainMoved || in.StuckSecondary || in.DryRun
	if asksOldCopy || !in.OwnServer && verb == scenario.Down && !hasOtherServer {
		return false
	}
	for _, c := range o.Clients(www) {
		answer := o.Answer(www, c)
		if answer.Lost() > 0 || failoverTime+time.Duration(answer.TTL)*time.Second > patience {
			return false
		}
		for _, r := range answer.Records {
			isRefused := in.Proxied && netip.MustParseAddr(r.Data).IsPrivate()
			if isRefused || r.Dead {
				return false
			}
		}
	}
	return true
}

// certainCauses are those for which some failure must strand clients. Others can be harmless today: a node with a
// refused key hands the leadership over, and one expired certificate of three leaves a standby.
var certainCauses = []readiness.Cause{
	readiness.NoCheck, readiness.OnlyMachine, readiness.OnlyRedirect, readiness.StandbyDown, readiness.NoStandby,
	readiness.NodeOnEndpoint, readiness.NodesDown, readiness.Frozen, readiness.PrimaryOnEndpoint,
	readiness.ServersOnEndpoint, readiness.NotPublished, readiness.NotDelegated, readiness.SecondaryBehind, readiness.LongTTL,
	readiness.StandbyRefused, readiness.SlowCheck,
}

var harmlessAtTimes = []readiness.Cause{readiness.CertificateEnds, readiness.CertificateRefused, readiness.CannotWrite}

func TestReadyMeansThatClientsMove(t *testing.T) {
	testhelp.Long(t)
	ready := 0
	alone := map[readiness.Cause]int{} // how often a cause was the only warning of a failure that stranded clients
	for seed := range uint64(testhelp.Size(600, 2000)) {
		in := randomInstallation(seed)
		judgment := in.judge(t)
		stranding := in.strandingFailures(t)
		if judgment.State == readiness.Ready && len(stranding) > 0 {
			t.Errorf("seed %d: ready, but clients stay after %q: %+v", seed, stranding, in)
		}
		ready += rota.OneIf(judgment.State == readiness.Ready)
		listsOldTTL := slices.ContainsFunc(judgment.Findings, func(f readiness.Finding) bool {
			return f.Condition == rota.ConditionTTL && f.Result == readiness.NotTried
		})
		if judgment.State == readiness.Ready && listsOldTTL != in.OldTTL {
			t.Errorf("seed %d: the old TTL is listed: %t: %+v", seed, listsOldTTL, in)
		}
		causes := map[readiness.Cause]bool{}
		for _, f := range judgment.Findings {
			if !f.Counts() {
				continue
			}
			causes[f.Cause] = true
			if slices.Contains(certainCauses, f.Cause) && len(stranding) == 0 {
				t.Errorf("seed %d: clients always move, but: %s: %+v", seed, f.Evidence, in)
			}
			if slices.Contains(in.cured(f).judge(t).Findings, f) {
				t.Errorf("seed %d: the cure %q does not end %q: %+v", seed, f.Cure, f.Evidence, in)
			}
		}
		for cause := range causes {
			alone[cause] += rota.OneIf(len(causes) == 1 && len(stranding) > 0)
		}
	}
	t.Logf("%d are ready; causes that stranded clients alone: %v", ready, alone)
	// Otherwise the rule for a cause could be deleted without failing this test.
	for _, cause := range slices.Concat(certainCauses, harmlessAtTimes) {
		if alone[cause] == 0 {
			t.Errorf("no installation has failed only because of %s", cause)
		}
	}
	if ready < 100 {
		t.Errorf("only %d installations are ready", ready)
	}
}
