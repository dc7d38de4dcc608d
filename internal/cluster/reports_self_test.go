package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// runSelfReports runs f with a leader that receives self-reports and judges them.
func runSelfReports(t *testing.T, f func(t *testing.T, n *Node, k *SelfReports)) {
	runSelfReportsWith(t, func(*rota.Spec) {}, f)
}

// runSelfReportsWith first edits the configuration, in which each endpoint has only a check of type agent.
func runSelfReportsWith(t *testing.T, edit func(*rota.Spec), f func(t *testing.T, n *Node, k *SelfReports)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(Options{Dir: dir, Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		waitForLeader(t, n)
		sp := spec(2, 3)
		for i := range sp.Services {
			for j := range sp.Services[i].Endpoints {
				e := &sp.Services[i].Endpoints[j]
				e.Agent = fmt.Sprintf("host%d", j)
				e.Checks = []rota.Use{{Check: &rota.Check{Name: "own", Kind: rota.KindAgent, MaxAge: 30 * time.Second, Timing: rota.DefaultTiming()}}}
			}
		}
		edit(sp)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: sp})
		k := NewSelfReports(n)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			_ = n.Lead(ctx, func(ctx context.Context, _ uint64) error {
				wg.Go(func() { k.Run(ctx) })
				return n.Judge(ctx)
			})
		})
		f(t, n, k)
		cancel()
		wg.Wait()
		for _, r := range n.Reports() {
			if len(k.targets) > 0 || len(r.Opinions) > 0 {
				t.Errorf("who leads no more remembers %d words, and shows %d opinions", len(k.targets), len(r.Opinions))
			}
		}
	})
}

// sayingOf returns the self-report of an endpoint of the first service.
func sayingOf(n *Node, endpoint int, s rota.Status) state.EndpointReport {
	v := n.State().ServiceList().Services()[0]
	name := fmt.Sprintf("host%d", endpoint)
	return state.EndpointReport{Service: v.Name, Address: v.Endpoints[endpoint].Address, Status: s, Agent: name, By: "token:" + name}
}

func withManualFailback(sp *rota.Spec) {
	for i := range sp.Services {
		sp.Services[i].Policy.Failback = rota.FailbackManual
	}
}

// verdictsOfSelfReports returns the verdicts on the endpoints of the first service.
func verdictsOfSelfReports(n *Node) string {
	var words []string
	for _, e := range n.State().ServiceList().Services()[0].Endpoints {
		words = append(words, n.State().Verdict(e.Target(e.Checks[0]).ID).Status.String())
	}
	return strings.Join(words, " ")
}

// The first host reports all the time, the second only once, and the third never.
func TestSilenceMeansDown(t *testing.T) {
	withCheck := func(u rota.Use) func(*rota.Spec) {
		return func(sp *rota.Spec) {
			for i := range sp.Services[0].Endpoints {
				e := &sp.Services[0].Endpoints[i]
				e.Checks = append(e.Checks, u)
			}
		}
	}
	ping := &rota.Check{Name: "ping", Kind: rota.KindICMP, Timing: rota.DefaultTiming()}
	asPlaceholder := func(sp *rota.Spec) {
		for _, e := range sp.Services[0].Endpoints {
			e.Checks[0].Check.MaxAge = 0
		}
	}
	sharedWithDatabase := func(sp *rota.Spec) {
		sp.Services[1].Endpoints = sp.Services[0].Endpoints
		sp.Services[1].Policy.Failback = rota.FailbackStrict
	}
	const removed, kept = "up down down", "up up unknown"
	for name, c := range map[string]struct {
		edit func(*rota.Spec)
		want string
	}{
		"only reports":                 {func(*rota.Spec) {}, removed},
		"beside a check that observes": {withCheck(rota.Use{Check: ping, Observe: true}), removed},
		"beside a probe":               {withCheck(rota.Use{Check: ping}), kept},
		"manual failback":              {withManualFailback, kept},
		"shared with strict failback":  {sharedWithDatabase, kept},
		"a placeholder":                {asPlaceholder, kept},
	} {
		t.Run(name, func(t *testing.T) {
			runSelfReportsWith(t, c.edit, func(t *testing.T, n *Node, k *SelfReports) {
				reportFor(t, n, k, 1, 2*time.Second)
				reportFor(t, n, k, 0, 26*time.Second)
				if got := verdictsOfSelfReports(n); got != kept {
					t.Errorf("before max_age: %s", got)
				}
				reportFor(t, n, k, 0, 30*time.Second)
				if got := verdictsOfSelfReports(n); got != c.want {
					t.Errorf("after max_age: %s, want %s", got, c.want)
				}
				reportFor(t, n, k, 1, 2*time.Second)
				if got := verdictsOfSelfReports(n); !strings.HasPrefix(got, "up up") {
					t.Errorf("after the next report: %s", got)
				}
			})
		})
	}
}

// reportFor lets an endpoint report up every two seconds.
func reportFor(t *testing.T, n *Node, k *SelfReports, endpoint int, d time.Duration) {
	for range d / (2 * time.Second) {
		if _, err := k.Receive(sayingOf(n, endpoint, rota.Up)); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Second)
	}
}

// A leader that could not receive reports waits a whole max_age afterwards.
func TestSilenceOfADeafLeader(t *testing.T) {
	for name, deafen := range map[string]func(*Node, *SelfReports){
		"it abstains": func(n *Node, _ *SelfReports) {
			n.reports.add(&rota.Report{Vantage: "a", At: n.clock(), Seq: 1, Abstain: "no uplink"})
			time.Sleep(40 * time.Second)
			n.reports.add(&rota.Report{Vantage: "a", At: n.clock(), Seq: 2})
		},
		"it was stopped": func(_ *Node, k *SelfReports) {
			time.Sleep(20 * time.Second)
			k.mu.Lock()
			defer k.mu.Unlock()
			k.expiredAt = k.expiredAt.Add(-time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSelfReports(t, func(t *testing.T, n *Node, k *SelfReports) {
				reportFor(t, n, k, 0, 2*time.Second)
				deafen(n, k)
				time.Sleep(28 * time.Second)
				if got := verdictsOfSelfReports(n); got != "up unknown unknown" {
					t.Errorf("before max_age: %s", got)
				}
				time.Sleep(6 * time.Second)
				if got := verdictsOfSelfReports(n); got != "down down down" {
					t.Errorf("after max_age: %s", got)
				}
			})
		})
	}
}

// P15. A self-report changes the verdict at once. Without new ones the status becomes unknown after max_age, by the
// leader's clock, and with manual failback the verdict stays.
func TestP15_SilenceChangesNothing(t *testing.T) {
	testhelp.Long(t)
	runSelfReportsWith(t, withManualFailback, func(t *testing.T, n *Node, k *SelfReports) {
		is := func(endpoint int, verdict, vote rota.Status, reason string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			id := n.State().ServiceList().Services()[0].Endpoints[endpoint].Target(n.State().ServiceList().Services()[0].Endpoints[endpoint].Checks[0]).ID
			if !strings.HasPrefix(string(id), "agent://") {
				t.Fatalf("the target is %s", id)
			}
			v, votes := n.State().Verdict(id), leader.NewBallot(n.State(), n.Reports(), n.clock()).Votes(id)
			if v.Status != verdict || len(votes) != 1 || votes[0].Vantage != rota.OwnAgent || votes[0].Status != vote || !strings.Contains(votes[0].Reason, reason) {
				t.Errorf("endpoint %d: verdict %v, votes %+v; want %v, %v, %q", endpoint, v.Status, votes, verdict, vote, reason)
			}
			if v.Status != rota.Unknown && (v.Need != 1 || len(v.Votes) != 1) {
				t.Errorf("the verdict rests on %d of %+v", v.Need, v.Votes)
			}
		}
		say := func(x state.EndpointReport) {
			t.Helper()
			if _, err := k.Receive(x); err != nil {
				t.Error(err)
			}
		}
		is(0, rota.Unknown, rota.Unknown, "nothing was said")
		x := sayingOf(n, 0, rota.Up)
		x.Reason, x.Weight = "fine", 52
		say(x)
		say(sayingOf(n, 1, rota.Down))
		say(sayingOf(n, 2, rota.Draining))
		is(0, rota.Up, rota.Up, "reported by token:host0: fine")
		is(1, rota.Down, rota.Down, "reported by token:host1")
		is(2, rota.Draining, rota.Draining, "reported by token:host2")
		id := n.State().Targets()[0].ID
		if w := n.State().Verdict(id).Weight; w != 50 {
			t.Errorf("its weight is %d %%", w)
		}
		index := n.State().Index()
		for i := range 10 { // on the edge between two steps it does not go to and fro
			x.Weight = uint8(52 + i%2)
			say(x)
			time.Sleep(2 * time.Second)
		}
		if got := n.State().Index(); got != index {
			t.Errorf("a trembling weight makes %d events", got-index)
		}
		time.Sleep(30 * time.Second)
		is(0, rota.Up, rota.Unknown, "no report for 30s; the last one was up, reported by token:host0: fine")
		is(1, rota.Down, rota.Unknown, "no report for 30s")
		index = n.State().Index()
		time.Sleep(24 * time.Hour)
		if n.State().Index() != index {
			t.Error("silence changes something")
		}
		x.Status = rota.Down
		say(x)
		is(0, rota.Down, rota.Down, "reported by token:host0: fine")
		// Reports that arrive together are published together.
		k.mu.Lock()
		shown := k.seq
		k.mu.Unlock()
		for i := range 8 {
			x := sayingOf(n, i%3, []rota.Status{rota.Draining, rota.Up}[i/3%2])
			say(x)
		}
		time.Sleep(2 * time.Second)
		k.mu.Lock()
		if got := k.seq - shown; got != 1 {
			t.Errorf("8 sayings are shown %d times", got)
		}
		k.mu.Unlock()
		// Targets that are no longer configured are removed.
		sp := n.State().Spec()
		sp.Services = sp.Services[1:]
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: &sp})
		time.Sleep(2 * time.Second)
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, r := range n.Reports() {
			if len(r.Opinions) != 0 || len(k.targets) != 0 {
				t.Errorf("%d opinions of what is gone, %d words", len(r.Opinions), len(k.targets))
			}
		}
	})
}

// P15. An old number is refused, and two processes with the same name are detected.
func TestP15_ReplaysAndDuplicateReporters(t *testing.T) {
	runSelfReports(t, func(t *testing.T, n *Node, k *SelfReports) {
		for i, c := range []struct {
			after       time.Duration
			incarnation uint64
			seq         uint64
			want        error
		}{
			{0, 7, 1, nil},
			{0, 7, 3, nil},
			{0, 7, 3, ErrOldSelfReport},
			{0, 7, 2, ErrOldSelfReport},
			{time.Hour, 7, 1, ErrOldSelfReport},
			{0, 7, 4, nil},
			{0, 5, 1, nil}, // another process; that its clock is behind does not matter
			{0, 7, 5, ErrOldSelfReport},
			{replacedGrace + time.Second, 7, 6, ErrDuplicateSelfReporter},
			{0, 5, 2, nil},
			{0, 0, 0, nil}, // who does not count cannot be replayed in order either
		} {
			time.Sleep(c.after)
			x := sayingOf(n, 0, rota.Up)
			x.Incarnation, x.Seq = c.incarnation, c.seq
			if _, err := k.Receive(x); !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
				t.Errorf("%d: %v, want %v", i, err, c.want)
			}
		}
		refused, trouble := k.Stats(), fmt.Sprint(k.Troubles())
		if refused["before"] != 4 || refused["twice"] != 1 || !strings.Contains(trouble, "two processes report as token:host0 about agent://10.0.0.0") {
			t.Errorf("%v, %q", refused, trouble)
		}
		time.Sleep(duplicateShownFor)
		if trouble := k.Troubles(); trouble != nil {
			t.Errorf("still %q", trouble)
		}
		// Each reporter has its own numbers, and the number of reporters is limited.
		for i := range 3 * maxReporters {
			time.Sleep(2 * time.Second)
			x := sayingOf(n, 0, rota.Up)
			x.Agent, x.By, x.Incarnation, x.Seq = "", fmt.Sprint("person", i), 1, 1
			if _, err := k.Receive(x); err != nil {
				t.Error(err)
			}
		}
		k.mu.Lock()
		for _, w := range k.targets {
			if len(w.reporters) > maxReporters {
				t.Errorf("%d speakers are remembered", len(w.reporters))
			}
		}
		k.mu.Unlock()
		err := error(nil)
		for range selfReportBurst + 1 {
			_, err = k.Receive(sayingOf(n, 0, rota.Up))
		}
		if !errors.Is(err, ErrTooManySelfReports) {
			t.Errorf("a flood: %v", err)
		}
	})
}

// P16. An agent may only report about the endpoints that name it.
func TestP16_ReportsAboutForeignEndpoints(t *testing.T) {
	runSelfReports(t, func(t *testing.T, n *Node, k *SelfReports) {
		v := n.State().ServiceList().Services()[0]
		for name, c := range map[string]struct {
			change func(*state.EndpointReport)
			want   error
		}{
			"its own":             {func(*state.EndpointReport) {}, nil},
			"another's":           {func(x *state.EndpointReport) { x.Agent = "host1" }, state.ErrNotAllowed},
			"nobody's":            {func(x *state.EndpointReport) { x.Agent = "mallory" }, state.ErrNotAllowed},
			"an operator":         {func(x *state.EndpointReport) { x.Agent = "" }, nil},
			"no such service":     {func(x *state.EndpointReport) { x.Service = "else.example.org." }, state.ErrNoEndpoint},
			"another's address":   {func(x *state.EndpointReport) { x.Address = v.Endpoints[1].Address }, state.ErrNotAllowed},
			"no such endpoint":    {func(x *state.EndpointReport) { x.Address = v.Endpoints[0].Address.Next().Next().Next() }, state.ErrNoEndpoint},
			"the check by name":   {func(x *state.EndpointReport) { x.Check = "own" }, nil},
			"no such check":       {func(x *state.EndpointReport) { x.Check = "other" }, state.ErrNoAgentCheck},
			"another's operator":  {func(x *state.EndpointReport) { x.Agent, x.Address = "", v.Endpoints[1].Address }, nil},
			"by another's number": {func(x *state.EndpointReport) { x.By = "token:host1" }, nil},
		} {
			x := sayingOf(n, 0, rota.Up)
			c.change(&x)
			_, err := k.Receive(x)
			if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) || c.want == state.ErrNotAllowed && !strings.Contains(err.Error(), "may not report for endpoint") {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		}
		// Another service has the same address with another agent.
		sp := n.State().Spec()
		sp.Services = slices.Clone(sp.Services)
		other := sp.Services[0].Endpoints[0]
		other.Agent = "host9"
		sp.Services[1].Endpoints = append([]rota.Endpoint{other}, sp.Services[1].Endpoints[1:]...)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: &sp})
		if _, err := k.Receive(sayingOf(n, 0, rota.Up)); !errors.Is(err, state.ErrNotAllowed) || !strings.Contains(err.Error(), "host9 may report for it") {
			t.Errorf("what it says would count for another's service: %v", err)
		}
	})
}

// Reported loads move shares until they are too old. The history keeps only the newest of these events.
func TestReportedLoadsMoveShares(t *testing.T) {
	runSelfReports(t, func(t *testing.T, n *Node, k *SelfReports) {
		time.Sleep(time.Second)
		sp := n.State().Spec()
		sp.Services[0].TTL, sp.Services[0].Policy.Balance = 30, rota.BalanceReported
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: &sp})
		for range 30 {
			for i, load := range []float64{90, 30, 30} {
				x := sayingOf(n, i, rota.Up)
				x.Load = &load
				if _, err := k.Receive(x); err != nil {
					t.Error(err)
				}
			}
			time.Sleep(10 * time.Second)
		}
		time.Sleep(time.Hour)
		if rrs := n.State().Records(sp.Services[0].Name).Of(rota.TypeA).RRs; rrs[0].Weight*2 > rrs[1].Weight || rrs[0].Weight*4 < rrs[1].Weight {
			t.Errorf("after ten steps: %+v and %+v", rrs[0].Weight, rrs[1].Weight)
		}
		kinds := map[state.EventKind]int{}
		for _, r := range n.Records(0, 0) {
			kinds[r.Event.Kind]++
		}
		if kinds[state.EventLoad] != maxLoadRecords || kinds[state.EventSpec] != 2 {
			t.Errorf("the history has %v", kinds)
		}
	})
}
