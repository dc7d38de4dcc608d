package incident

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

const backText = "back in the answers"

func (n *night) edit(change func(*rota.Spec)) {
	spec := n.State().Spec()
	change(&spec)
	n.Must(n.T, state.Event{At: n.now(), Kind: state.EventSpec, Spec: &spec})
}

// holdWrites keeps the present records in the DNS of the publishers, until the result is called.
func (n *night) holdWrites() (release func()) {
	live := n.Sources.Publishers
	held := live()
	n.Sources.Publishers = func() []status.PublisherStatus { return held }
	return func() { n.Sources.Publishers = live }
}

func TestAddressIsBackOnlyWhenTheDNSHasIt(t *testing.T) {
	// Each case delays the return in its own way, and returns what ends the delay.
	for name, delay := range map[string]func(*night) func(){
		"the write waits": (*night).holdWrites,
		"this node does not read the DNS": func(n *night) func() {
			live := n.Sources.Publishers
			n.Sources.Publishers = nil
			return func() { n.Sources.Publishers = live }
		},
		"a second DNS lacks it": func(n *night) func() {
			n.edit(func(s *rota.Spec) { s.Services[0].Publish = []string{"cf", rota.Embedded} })
			return n.holdWrites()
		},
		"another name with the same check lacks it": func(n *night) func() {
			n.edit(func(s *rota.Spec) { s.Services[0].Publish = []string{rota.Embedded} })
			return n.holdWrites()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight(t)
			n.InStep("cf")
			n.edit(func(s *rota.Spec) {
				twin := s.Services[0]
				twin.Name = "zz.example.org."
				s.Services = append(s.Services, twin)
			})
			n.fail(0, first)
			end := delay(n)
			n.repair(time.Minute, first)
			n.wait(40 * time.Second)
			n.want(1, "The checks pass again", "!"+backText)
			end()
			n.wait(time.Second)
			n.want(1, n.now().Format(time.TimeOnly)+"  The addresses are "+backText)
		})
	}
}

func TestReturnHasTheTimeOfTheWrite(t *testing.T) {
	n := newNight(t)
	n.InStep("cf")
	n.fail(0, first)
	release := n.holdWrites()
	n.repair(time.Minute, first)
	written := n.now().Add(40 * time.Second)
	change := rota.Change{Old: statustest.Addresses(statustest.API, second), New: statustest.Addresses(statustest.API, first, second)}
	n.Must(t, state.Event{At: written, Kind: state.EventPublished, Published: &state.Published{
		Publisher: "cf", Zone: "example.org.", Changes: []rota.Change{change},
	}})
	release()
	n.wait(time.Minute)
	n.want(1, written.Format(time.TimeOnly)+"  The addresses are "+backText)
}

func TestFailedCanaryHasAffectedClients(t *testing.T) {
	verdict := func(n *night, v rota.Verdict) {
		n.Must(n.T, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
		n.wait(0)
	}
	const share = "had 30 % of the answers when it failed"
	for name, test := range map[string]func(*night, rota.Verdict){
		"a check that only observes": func(n *night, observed rota.Verdict) {
			verdict(n, observed)
			n.want(1, share, "for at least 4s", "The first probe fails, on node ams", "the new answer is "+first)
		},
		"a person ends the warning at once": func(n *night, observed rota.Verdict) {
			verdict(n, observed)
			n.Must(n.T, state.Event{At: n.now(), Kind: state.EventShift, Shift: &rota.ShiftOrder{Service: statustest.API + ".", Back: true}})
			n.wait(time.Second)
			n.want(1, share, "Ended:")
		},
		"tied votes": func(n *night, _ rota.Verdict) {
			tied := statustest.Verdict(standby, rota.Up, "")
			tied.Disputed = true
			verdict(n, tied)
			n.want(1, share)
		},
		"a required check": func(n *night, _ rota.Verdict) {
			n.fail(0, standby)
			n.want(1, "Clients could get a failing address for at least 4s")
		},
		"the required check fails later": func(n *night, observed rota.Verdict) {
			verdict(n, observed)
			n.fail(time.Minute, standby)
			n.want(1, "Clients could get a failing address for at least 4s")
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight(t)
			observed := rota.Verdict{Target: n.addObservingCheck(), Status: rota.Down}
			n.shiftToStandby()
			began := n.now().Add(-4 * time.Second)
			n.Sources.FirstFailure = func(rota.TargetID) time.Time { return began }
			test(n, observed)
			n.wait(time.Minute)
			n.want(1, "!No effect", "!not affected", "!"+backText)
			if x := n.journal.List(Query{Service: statustest.API + "."}, n.now())[0]; x.Shown().Impact != ImpactFailover {
				t.Errorf("the impact on the service is %s", x.Shown().Impact)
			}
		})
	}
}

// refuse lets a host refuse all connections.
func (n *night) refuse(address string) {
	n.reportNoOpinions()
	dead := statustest.Verdict(address, rota.Down, statustest.Refused)
	dead.Since = n.now()
	for i := range dead.Votes {
		dead.Votes[i].Class = rota.ClassRefused
	}
	n.Must(n.T, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{dead}})
	n.wait(0)
}

func TestOneHostIsOneIncident(t *testing.T) {
	// failOtherName lets another check of the first host fail, which belongs to another name.
	failOtherName := func(n *night, class rota.Class, reason string) {
		other := statustest.Service("zz.example.org", first, second)
		other.Endpoints[0].Checks[0].Check.Port++
		n.edit(func(s *rota.Spec) { s.Services = append(s.Services, other) })
		v := statustest.Verdict(first, rota.Down, reason)
		v.Target, v.Since = other.Endpoints[0].Target(other.Endpoints[0].Checks[0]).ID, n.now()
		for i := range v.Votes {
			v.Votes[i].Class = class
		}
		n.Must(n.T, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v, statustest.Verdict(second, rota.Up, "")}})
	}
	stopNode := func(n *night, address string, since time.Time) {
		n.ChangeStatus(func(c *status.ClusterStatus) {
			c.Members = slices.Concat(c.Members, []cluster.Member{{Name: "lon", Address: address, SilentSince: since}})
		})
	}
	for name, c := range map[string]struct {
		then func(*night)
		want int
	}{
		"another check fails with other words": {func(n *night) { failOtherName(n, rota.ClassStatus, "status 503") }, 1},
		"its node is silent":                   {func(n *night) { stopNode(n, first+":3648", n.now()) }, 1},
		"its node has another address":         {func(n *night) { stopNode(n, "10.0.0.1:3648", n.now().Add(-time.Minute)) }, 1},
		"another node stops later":             {func(n *night) { stopNode(n, "10.0.0.1:3648", n.now()) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight(t)
			n.refuse(first)
			n.wait(time.Minute)
			c.then(n)
			n.wait(0)
			n.wait(5 * time.Minute)
			n.want(c.want)
			if got := n.Sources.View().Summary(nil).Incidents; len(got) != c.want {
				t.Errorf("the page has %d entries, want %d: %+v", len(got), c.want, got)
			}
		})
	}
}

func TestLongOrderEndsWithAWholeWord(t *testing.T) {
	for _, author := range []string{"a", "ab", "abü"} {
		n := newNight(t)
		n.fail(0, first)
		n.Must(t, state.Event{At: n.now(), Kind: state.EventFreeze, Actor: author, Reason: strings.Repeat("überall ", 40)})
		n.wait(time.Second)
		n.want(1, " überall …\n")
	}
}

func TestNodeAloneIsToldOnceInTheIncidentOfItsPeer(t *testing.T) {
	n := newNight(t)
	n.ChangeStatus(func(c *status.ClusterStatus) {
		c.Leading, c.Leader, c.Decides, c.AloneSince = false, "", false, statustest.Start.Add(time.Hour)
		c.Members = []cluster.Member{{Name: "ams", Self: true}, {Name: "fra", SilentSince: c.AloneSince}}
	})
	n.refuse(first)
	n.wait(5 * time.Minute)
	n.want(1, first+" failed", "ams decides alone", "!decided alone")
}

func TestSilentNodeMovesNoTimeOfItsHost(t *testing.T) {
	n := newNight(t)
	stopped := n.now()
	n.ChangeStatus(func(c *status.ClusterStatus) {
		c.Members = slices.Concat(c.Members, []cluster.Member{{Name: "lon", SilentSince: stopped}})
	})
	n.wait(20 * time.Second)
	n.refuse(first)
	n.repair(5*time.Minute, first)
	n.want(1, "lon had a problem", "Duration: 5m\n", "address for at least 1s,")
	n.wait(time.Minute)
	n.want(2, "lon had a problem (incident") // the host was not the reason, or not the only reason
}

// rota undoes the change within the round that reads it, so no look sees the dead address in the DNS.
func TestUndoneChangeOfAnotherWriterCounts(t *testing.T) {
	n := newNight(t)
	n.InStep("cf")
	live := n.Sources.Publishers
	undo := func(times int, dead ...string) {
		change := rota.ForeignChange{
			Key: statustest.Addresses(statustest.API).Key(), Data: []string{first}, TTL: 600, BroughtBack: []string{first}, Dead: dead,
			Times: times, First: statustest.Start.Add(time.Hour), Since: n.now().Add(-40 * time.Second), Last: n.now(),
		}
		n.Sources.Publishers = func() []status.PublisherStatus {
			all := live()
			all[0].Zones[1].Foreign = []rota.ForeignChange{change}
			return all
		}
		n.wait(time.Second)
		n.wait(5 * time.Minute)
	}
	undo(1) // the server is only drained
	n.want(1, "No effect on clients")
	undo(2, first)
	n.want(1, "affected for up to 40s:", "cached that answer for 10m")
	undo(3, first)
	n.want(1, "affected for up to 80s:")
}

func TestNodeThatIsCutOffRecordsNoOutage(t *testing.T) {
	for afterwards, want := range map[time.Duration]string{
		5 * time.Second: "not known what clients got",
		5 * time.Minute: "affected for at least 5m:", // the servers still fail when the line is back
	} {
		n := newNight(t)
		since := n.now()
		n.Sources.CutOff = func() time.Time { return since }
		n.fail(0, first, second, standby)
		n.wait(80 * time.Second)
		since = time.Time{}
		n.repair(afterwards, first, second, standby)
		n.want(1, want)
	}
}

func TestTimeBetweenCrashesIsNoOutage(t *testing.T) {
	n := newNight(t)
	n.edit(func(s *rota.Spec) {
		s.Services[0].Endpoints = slices.Delete(slices.Clone(s.Services[0].Endpoints), 1, 2)
	})
	n.fail(time.Minute, standby)
	n.wait(2 * time.Minute)
	affected := func() time.Duration { return n.journal.List(Query{}, n.now())[0].Affected }
	before := affected()
	for range 10 {
		n.fail(20*time.Second, first)
		n.repair(4*time.Second, first)
	}
	if got := affected() - before; got != 40*time.Second {
		t.Errorf("ten crashes of 4 s count as %v", got)
	}
}

func TestDeadNameServersAreOneOutageOfTheirNames(t *testing.T) {
	n := newNight(t)
	zone := witness.ProofZone{Publisher: "cf", Zone: "example.org", Servers: []witness.ProofServer{{State: "silent"}, {State: "silent"}}}
	for _, server := range []string{"ns1", "ns2"} {
		zone.Findings = append(zone.Findings, witness.ProofFinding{Code: "lame", Server: server, Text: "is silent", Since: n.now()})
	}
	n.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{zone}} }
	for range 60 {
		n.wait(10 * time.Second)
	}
	n.want(1)
	if got := n.journal.List(Query{Service: statustest.API + "."}, n.now()); len(got) != 1 || got[0].ServiceImpact.Affected != 10*time.Minute {
		t.Errorf("a name in the zone has the incidents %+v", got)
	}
	if got := n.journal.List(Query{Service: "cdn.example.net."}, n.now()); len(got) > 0 {
		t.Errorf("a name in another zone has the incidents %+v", got)
	}
}

func TestFrozenNodeHarmsOnlyWithADeadAddress(t *testing.T) {
	n := newNight(t)
	report := func(services, dead string) {
		frozen := rota.Trouble{Kind: rota.TroubleFrozen, Node: "fra", Subject: services, Facts: rota.TroubleFacts{Reason: dead}}
		n.ChangeStatus(func(c *status.ClusterStatus) { c.SetTroubles(nil, []rota.Trouble{frozen}) })
		n.wait(0)
	}
	report("", "")
	n.wait(time.Minute)
	n.wait(time.Minute)
	for _, total := range []string{"10s", "20s"} {
		report(statustest.API, "its clients get "+first)
		n.wait(10 * time.Second)
		n.want(1, "affected now. The node fra is frozen, so its clients get")
		report("", "")
		n.wait(time.Minute)
		n.want(1, "affected for at least "+total+":")
	}
}
