package incident

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

const first, second, standby = "192.0.2.20", "192.0.2.21", "192.0.2.22"

// night is a cluster with a journal, and a time that the test moves.
type night struct {
	*statustest.Cluster
	journal *Journal
	passed  time.Duration
}

func newNight(t *testing.T) *night {
	n := &night{Cluster: statustest.WithPolicy(t, rota.Policy{}), journal: new(Journal)}
	reports := n.Sources.Reports
	n.Sources.Now, n.Sources.Reports = n.now, func() []*rota.Report {
		all := reports()
		for _, r := range all {
			r.At = n.now()
		}
		return all
	}
	n.wait(0)
	n.wait(time.Hour)
	return n
}

func (n *night) now() time.Time { return statustest.Start.Add(n.passed) }

func (n *night) wait(d time.Duration) {
	n.passed += d
	n.journal.Observe(n.Sources.OwnView())
}

func (n *night) fail(after time.Duration, addresses ...string) {
	n.FailAll(n.passed+after, addresses...)
	n.wait(after)
}

func (n *night) repair(after time.Duration, addresses ...string) {
	for _, a := range addresses {
		n.Recover(n.passed+after, a)
	}
	n.wait(after)
}

// want checks the number of incidents, and their text as statustest.Mentions does.
func (n *night) want(count int, texts ...string) {
	n.Helper()
	var all []string
	for _, x := range n.journal.List(Query{}, n.now()) {
		all = append(all, x.Text())
	}
	if len(all) != count {
		n.Fatalf("%d incidents, want %d:\n%s", len(all), count, strings.Join(all[:min(len(all), 5)], "\n"))
	}
	statustest.Mentions(n.T, strings.Join(all, "\n"), texts...)
}

func (n *night) follow(j *Journal) {
	n.Helper()
	if err := j.Follow(func(q Request) (Reply, error) { return n.journal.Serve(q, n.now()) }, n.now()); err != nil || j.Edition() != n.journal.Edition() {
		n.Fatalf("the copy differs; error: %v", err)
	}
}

func TestFailoverFromProbeToReturn(t *testing.T) {
	n := newNight(t)
	n.InStep("cf")
	began := n.now()
	n.Sources.FirstFailure = func(rota.TargetID) time.Time { return began }
	n.fail(4*time.Second, first)
	n.want(1, first+" failed", "(refused)", "not over", "at least 4s", "unknown   rota has not seen when")
	n.Sources.Removal = func(string, rota.Key, string) witness.Removal {
		return witness.Removal{Visible: began.Add(7 * time.Second)}
	}
	n.Override(n.passed, "tom", "to be safe", rota.ActionForceUp, statustest.API, second)
	n.Override(n.passed, "ann", "another service", rota.ActionDrain, "www.example.org", "198.51.100.10")
	n.wait(6 * time.Second)
	n.repair(290*time.Second, first)
	n.want(1, "Duration: 5m\n", "address for 7s,", "30s more", "the new answer is "+second+".", "All name servers", "tom forced up "+second+" in api.example.org", "!ann drained", "back in the answers", "!unknown")
	if got := n.journal.List(Query{Service: "www.example.org."}, n.now()); got != nil {
		t.Errorf("of another service: %v", got)
	}
}

func TestReopenedIncidentHasAllCauses(t *testing.T) {
	const unavailable = "status 503"
	for name, test := range map[string]func(*night){
		"the same cause": func(n *night) {
			n.fail(time.Minute, first)
			n.want(1, "failed 2 times", "(refused)", "!Failure 2:")
		},
		"another cause": func(n *night) {
			n.Fail(n.passed+time.Minute, first, unavailable, "ams", "fra", "nyc")
			n.wait(time.Minute)
			n.want(1, "failed 2 times", "(refused). Failure 2: ", "503")
		},
		"a larger failure": func(n *night) {
			n.Fail(n.passed+time.Minute, first, unavailable, "ams", "fra", "nyc")
			n.Fail(n.passed+time.Minute, second, unavailable, "ams", "fra", "nyc")
			n.wait(time.Minute)
			n.want(1, "failed 2 times", "503", "Failure 1: ", "(refused)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight(t)
			n.fail(0, first)
			n.repair(time.Minute, first)
			var follower Journal
			n.follow(&follower)
			test(n)
			if err := follower.Add(n.journal.Entries(), n.now()); err != nil {
				t.Fatal(err)
			}
			if got, want := follower.List(Query{}, n.now())[0].Cause, n.journal.List(Query{}, n.now())[0].Cause; got != want {
				t.Errorf("after a merge the cause is %q, want %q", got, want)
			}
		})
	}
}

func TestWhatIsOneIncident(t *testing.T) {
	for name, test := range map[string]func(*night){
		"a host that flaps": func(n *night) {
			for range 50 {
				n.fail(5*time.Minute, first)
				n.repair(time.Minute, first)
			}
			n.want(1, "failed 50 times, for 50m in total", "46 more failures", "Failure 50 ")
			n.fail(returnsWithin, first)
			n.want(2)
		},
		"an old failure hides no new one": func(n *night) {
			n.fail(0, standby)
			n.want(1, "were not affected")
			n.fail(time.Hour, first)
			n.repair(time.Minute, first)
			n.want(2, standby+" failed", first+" failed", "Duration: 60s\n")
		},
		"hosts that fail alike": func(n *night) {
			n.fail(0, first)
			n.fail(10*time.Second, "198.51.100.10")
			n.want(1, "api.example.org, www.example.org")
			n.fail(time.Minute, "203.0.113.24")
			n.want(2)
		},
		"two that prove to be one": func(n *night) {
			n.fail(0, first)
			n.fail(time.Minute, "198.51.100.10")
			n.want(2)
			n.fail(time.Second, standby)
			n.want(1)
		},
		"a short silence is none": func(n *night) {
			n.Silence(n.passed, "fra")
			n.wait(2 * time.Minute)
			n.want(0)
			n.wait(time.Minute)
			n.want(1, "fra was silent", "3m, not over", "No effect on clients is known")
		},
		"a drain is none, and ends one": func(n *night) {
			n.Override(n.passed, "tom", "deploy", rota.ActionDrain, statustest.API, standby)
			n.wait(time.Minute)
			n.want(0)
			n.fail(0, first)
			n.Override(n.passed+time.Minute, "ann", "broken disk", rota.ActionDrain, statustest.API, first)
			n.wait(time.Minute)
			n.want(1, "tom drained "+standby, "is not up again, but has an override: drain by ann", "!checks pass")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newNight(t)) })
	}
}

func TestDurationsAgreeWithTheShownTimes(t *testing.T) {
	n := newNight(t)
	for range 2 {
		n.fail(10100*time.Millisecond, first)
		n.repair(4200*time.Millisecond, first)
	}
	n.fail(10500*time.Millisecond, first)
	n.repair(4800*time.Millisecond, first)
	n.want(1, ":10 UTC", ":43 UTC", "Duration: 33s", "for 12s in total")
}

func TestFailoverDoesNotEndTheOutageOfAnotherService(t *testing.T) {
	const only = "203.0.113.24"
	n := newNight(t)
	visible := n.now().Add(time.Second)
	n.fail(0, first, only)
	n.Sources.Removal = func(string, rota.Key, string) witness.Removal { return witness.Removal{Visible: visible} }
	n.wait(2 * time.Second)
	n.repair(18*time.Second, only)
	n.repair(time.Second, first)
	n.want(1, "were affected for at least 20s:")
}

func TestServiceSeesItsOwnAnswer(t *testing.T) {
	n := newNight(t)
	n.fail(0, first, "198.51.100.10")
	for _, name := range []rota.Name{"api.example.org.", "www.example.org."} {
		statustest.Mentions(t, n.journal.List(Query{Service: name}, n.now())[0].Text(), name.Short()+": the new answer is")
	}
}

func TestSiteWithAWorkingHostHasNotFailed(t *testing.T) {
	n, repair := loseSite(t, 4, rota.Policy{})
	n.want(1, "Site ams failed", " (site fra).")
	n.journal = new(Journal)
	repair(0, 3)
	n.want(1, "10.0.0.3 failed")
}

func TestOneHostIsNotItsSite(t *testing.T) {
	for _, c := range []struct {
		what     string
		services int
		other    rota.Status // of the last host in the site
	}{
		{"the other host is up", 4, rota.Up},
		{"it has no verdict", 4, rota.Unknown},
		{"it asks for a drain", 4, rota.Draining},
		{"it belongs to the last of many services", 600, rota.Up},
	} {
		t.Run(c.what, func(t *testing.T) {
			const other = "10.9.9.9"
			n, _ := loseSite(t, c.services, rota.Policy{})
			spec := n.State().Spec()
			spec.Services = append(spec.Services, statustest.Service("z.example.org", other))
			n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: &spec})
			if c.other != rota.Unknown {
				verdicts := []rota.Verdict{statustest.Verdict(other, c.other, "")}
				n.Must(t, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: verdicts})
			}
			n.journal = new(Journal)
			n.wait(0)
			n.want(1, "more failed", "!Site ams")
		})
	}
}

func TestOutage(t *testing.T) {
	n := newNight(t)
	n.fail(0, first, second, standby)
	n.want(1, "clients are affected now", "no endpoint is up")
	n.repair(5*time.Minute, standby)
	n.want(1, "now. api.example.org: clients may get 192.0.2.20 and 192.0.2.21,", "!(up)", "no endpoint is up")
	n.repair(5*time.Minute, first)
	n.repair(time.Hour, second)
	n.want(1, "Duration: 1h10m", "were affected for at least 10m:", "healthy again")
}

func TestTimeWithWorkingAnswersIsNoImpact(t *testing.T) {
	for name, test := range map[string]func(*night){
		"two failovers": func(n *night) {
			n.fail(0, first)
			n.fail(9*time.Minute, second)
			n.want(1, "address for at least 8s,")
		},
		"a failover after a standby has failed": func(n *night) {
			n.fail(0, standby)
			n.fail(9*time.Minute, first)
			n.want(1, "address for at least 4s,")
		},
		"two outages while hosts stay down": func(n *night) {
			n.fail(0, first, standby)
			for range 2 {
				n.fail(5*time.Minute, second)
				n.repair(time.Minute, second)
			}
			n.want(1, "affected for at least 2m12s:", "affected again")
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight(t)
			n.Sources.FirstFailure = func(rota.TargetID) time.Time { return n.now().Add(-4 * time.Second) }
			test(n)
		})
	}
}

// status calls this an outage, because no endpoint is left that may serve. But clients get one that works.
func TestDrainedEndpointTakesOver(t *testing.T) {
	n := newNight(t)
	n.Override(n.passed, "tom", "deploy", rota.ActionDrain, statustest.API, second, standby)
	n.fail(time.Minute, first)
	n.wait(time.Minute)
	n.want(1, "until the failover", "!affected")
}

func TestNodeAloneSaysThatNobodyConfirmsIt(t *testing.T) {
	n := newNight(t)
	n.ChangeStatus(func(c *status.ClusterStatus) { c.Leading, c.Leader, c.AloneSince = false, "", n.now() })
	n.fail(0, first)
	n.want(1, "Only ams has seen this")
}

func TestPublisherThatKeepsTheDeadAddress(t *testing.T) {
	n := newNight(t)
	n.InBind(status.PublishedZone{State: "failing", Error: "REFUSED", Since: n.now()})
	n.fail(0, first)
	n.wait(time.Minute)
	n.want(1, "clients are affected now", "could not be written", "REFUSED")

	n.Sources.Publishers = nil // only a leader knows them
	n.ChangeStatus(func(c *status.ClusterStatus) { c.Leading, c.Leader = false, "fra" })
	n.wait(time.Minute)
	n.want(1, "clients are affected now")
	n.repair(time.Minute, first)
	n.want(1, "were affected for at least 3m:")
}

func TestEndDuringARestartIsNotKnown(t *testing.T) {
	n := newNight(t)
	n.fail(0, first)
	stored := n.journal.Entries()
	n.journal = new(Journal)
	if err := n.journal.Add(stored, n.now()); err != nil {
		t.Fatal(err)
	}
	n.wait(time.Hour)
	n.repair(time.Second, first)
	n.want(1, "at most 1h")
}

func TestOlderCopiesChangeNothing(t *testing.T) {
	n := newNight(t)
	var copies []*Journal
	for range 8 {
		for _, step := range []func(time.Duration, ...string){n.fail, n.repair} {
			for _, a := range []string{first, second, standby} {
				step(time.Minute, a)
				copies = append(copies, new(Journal))
				n.follow(copies[len(copies)-1])
			}
			want := n.journal.Entries()
			for i, j := range copies {
				if err := n.journal.Add(j.Entries(), n.now()); err != nil || fmt.Sprintf("%s", n.journal.Entries()) != fmt.Sprintf("%s", want) {
					t.Fatalf("copy %d: %v\n%s, was\n%s", i, err, n.journal.Entries(), want)
				}
			}
		}
	}
}

func TestLeaderTakesWhatAnotherNodeHasSeen(t *testing.T) {
	n := newNight(t)
	n.fail(0, second)
	n.repair(time.Minute, second)
	n.fail(time.Hour, first)
	other := n.journal
	n.journal = new(Journal)
	n.wait(time.Minute)
	n.follow(other)
	n.want(2, second+" failed", first+" failed", "!times")
}

func TestIncidentsAreKeptFor400Days(t *testing.T) {
	n := newNight(t)
	n.fail(0, standby)
	for range 300 {
		n.fail(24*time.Hour, first)
		n.repair(time.Minute, first)
	}
	n.wait(99 * 24 * time.Hour)
	n.want(301, standby+" failed")
	n.wait(302 * 24 * time.Hour)
	n.want(1, standby+" failed")
}

// reportNoOpinions lets all vantages send empty reports, so that the votes in the verdicts describe a failure.
func (n *night) reportNoOpinions() {
	n.Sources.Reports = func() (out []*rota.Report) {
		for _, v := range statustest.Vantages {
			out = append(out, &rota.Report{Vantage: v.Name, At: n.now()})
		}
		return out
	}
}

// loseSite lets the first endpoint of many services fail within a minute. All have different addresses.
func loseSite(t *testing.T, services int, policy rota.Policy) (_ *night, repair func(from, to int)) {
	n := newNight(t)
	n.reportNoOpinions()
	address := func(site, i int) string {
		return netip.AddrFrom4([4]byte{10, byte(site), byte(i >> 8), byte(i)}).String()
	}
	spec := &rota.Spec{Vantages: statustest.Vantages}
	for i := range services {
		svc := statustest.Service(fmt.Sprintf("s%05d.example.org", i), address(0, i), address(1, i))
		svc.Endpoints[1].Site, svc.Publish, svc.Policy = "fra", []string{rota.Embedded}, policy
		spec.Services = append(spec.Services, svc)
	}
	n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: spec})
	set := func(site, from, to int, s rota.Status) {
		e := state.Event{At: n.now().Add(20 * time.Second), Kind: state.EventVerdicts}
		for i := from; i < to; i++ {
			v := statustest.Verdict(address(site, i), s, statustest.Refused)
			v.Since, v.Unreachable = e.At, s == rota.Down
			e.Verdicts = append(e.Verdicts, v)
		}
		n.Must(t, e)
		n.wait(20 * time.Second)
	}
	set(0, 0, services, rota.Up)
	set(1, 0, services, rota.Up)
	for i := range 4 {
		set(0, i*services/4, (i+1)*services/4, rota.Down)
	}
	return n, func(from, to int) { set(0, from, to, rota.Up) }
}

func TestLostSiteIsOneIncident(t *testing.T) {
	n, repair := loseSite(t, 2000, rota.Policy{})
	n.want(1, "Site ams failed", "and 1960 more", "at least 60s")
	if size, examined := len(n.journal.Entries()[0]), len(slices.Concat(n.Sources.View().FaultsByCause(nil)...)); size > 100_000 || examined > 250 {
		t.Errorf("%d bytes, and %d services are examined", size, examined)
	}
	for name, failed := range map[rota.Name]string{"s00777.example.org.": "10.0.3.9", "s01999.example.org.": "10.0.7.207"} {
		own := n.journal.List(Query{Service: name}, n.now())[0].Shown()
		if own.Impact != ImpactFailover || own.FailedText() != failed {
			t.Errorf("want a failover from %s, got %+v", failed, own)
		}
	}
	repair(0, 1000)
	n.want(1, "not over")
	repair(1000, 2000)
	n.want(1, "Duration: 100s\n")

	n, _ = loseSite(t, 800, rota.Policy{Failback: rota.FailbackManual}) // each of these is like no other
	n.want(1, "Further names: ")
}

// At a first start all services wait for verdicts, and the state changes many times.
func TestLookDuringTheWarmUpCopiesFewServices(t *testing.T) {
	allocations := func(services int) float64 {
		n, spec := newNight(t), &rota.Spec{Vantages: statustest.Vantages}
		for i := range services {
			spec.Services = append(spec.Services, statustest.Service(fmt.Sprintf("s%05d.example.org", i), "10.0.0.1", "10.0.0.2"))
		}
		n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: spec})
		view := n.Sources.OwnView()
		return testing.AllocsPerRun(1, func() { n.journal.Observe(view) })
	}
	if more := allocations(3000) - allocations(1000); more > 1000 {
		t.Errorf("2000 more services take %.0f more allocations", more)
	}
}

func FuzzAdd(f *testing.F) {
	for _, s := range []string{
		`null`, `{"id":"a","episodes":[{}],"parts":{"by_name":{"a":null},"rest":{}}}`, `{"id":"a"}`,
		`{"id":"a","episodes":[{}],"rows":[{"names":{"192.0.2.20":["api.example.org"],"":["a","a"]}}]}`,
		`{"id":"a","episodes":[{},{"number":9,"down":"2026-01-01T00:00:00Z"}],"members":[{}],"later":1}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		n := newNight(t)
		for range 2 {
			_ = n.journal.Add(Entries{json.RawMessage(b)}, n.now()) // it must not panic, now or later
			n.wait(time.Minute)
			n.journal.List(Query{}, n.now())
		}
	})
}
