package publish

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const serverA, serverB = "192.0.2.1", "192.0.2.2"

// twoNodes plans for two nodes without a leader, which share one DNS.
type twoNodes struct {
	*publishtest.Source
	dns   Planner
	nodes [2]AlonePlanner
	now   time.Time

	alsoDown []string // what the node of runPair finds down, beside the first server
}

func newTwoNodes(t *testing.T, change func(*rota.Service), addresses ...string) *twoNodes {
	v := publishtest.Service("www.example.test", addresses...)
	if v.Safety.MinHold = time.Minute; change != nil {
		change(&v)
	}
	x := &twoNodes{Source: publishtest.NewestState(t, v).Up(addresses...), dns: Planner{Publisher: publishtest.Publisher}, now: time.Now()}
	x.dns.Load(publishtest.Wanted(x.Source), nil)
	return x
}

func (x *twoNodes) finds(down ...string) (f Findings) {
	f.State, f.Report = x.SeenAlone(down...)
	return f
}

// round lets a node read and write, and returns the last characters of the records.
func (x *twoNodes) round(node int, f Findings) (out string) {
	x.now = x.now.Add(time.Second)
	x.dns.WriteAlone(&x.nodes[node], f, 2*time.Second, x.now)
	for _, r := range x.dns.records.answerOf("www.example.test.") {
		out += r.data[len(r.data)-1:]
	}
	return out
}

func secondStandsBy(v *rota.Service) { v.Endpoints[0].Priority, v.Endpoints[1].Priority = 1, 2 }

func TestWaitForTheOtherNodeGrows(t *testing.T) {
	x := newTwoNodes(t, secondStandsBy, serverA, serverB)
	a, b, last := x.finds(serverB), x.finds(serverA), x.now
	var minutes []int
	for range 1500 {
		if got := x.round(0, a); got != "1" {
			t.Fatalf("the first node leaves %s", got)
		}
		if x.round(1, b) != "1" {
			minutes, last = append(minutes, int(x.now.Sub(last).Minutes())), x.now
		}
	}
	if !slices.Equal(minutes, []int{0, 2, 4, 8, 16, 16}) {
		t.Errorf("the second node tries after %v minutes", minutes)
	}
}

func TestWhatNodesWriteAlone(t *testing.T) {
	manual := func(v *rota.Service) { secondStandsBy(v); v.Policy.Failback = rota.FailbackManual }
	addresses := map[rune]string{'1': serverA, '2': serverB, '3': "192.0.2.3", '6': "2001:db8::6", '7': "2001:db8::7"}
	of := func(digits string) (out []string) {
		for _, d := range digits {
			out = append(out, addresses[d])
		}
		return out
	}
	for name, tt := range map[string]struct {
		change    func(*rota.Service)
		endpoints string
		rounds    string // "a2=1": the first node finds the second endpoint down, and then the DNS has the first
	}{
		"the line fails":                {nil, "12", "b=12 a2=1 b1=12 a2=12 b1=12"},
		"a write before the first read": {nil, "12", "a2=1 b1=12 a2=12"},
		"a later failure counts":        {nil, "123", "b=123 a3=12 b3=12 b13=2"},
		"nothing is up":                 {func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownNone }, "12", "a12=12 a1=2 a12=2"},
		"no fallback":                   {func(v *rota.Service) { *v = publishtest.WithFallback(*v) }, "12", "a12=12 a1=2 a12=2"},
		"IPv6 is lost":                  {nil, "1267", "a167=2 a16=27"},
		"IPv6 is lost, with keep":       {func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownWrittenKeep }, "1267", "a167=267 a16=27"},
		"only IPv6 is lost":             {nil, "16", "a6=1 a=16"},
		"IPv6 is lost for one node":     {nil, "16", "b=16 a6=1 b=1 a6=1"},
		"IPv4 is lost":                  {nil, "16", "a1=16"},
		"a hold":                        {nil, "12", "a1=2 a=2"},
		"the main server is closed":     {secondStandsBy, "12", "b1=2 a=2 b1=2"},
		"no hold against the other":     {secondStandsBy, "12", "b1=2 a2=1 b=1"},
		"a limit":                       {func(v *rota.Service) { v.Safety.MinPublished = 2 }, "12", "a1=12"},
		"manual failback waits":         {manual, "12", "b1=1"},
		"the hold of the other":         {func(v *rota.Service) { manual(v); v.Policy.WithoutLeader = rota.WithoutLeaderFailover }, "12", "a=1 b1=2 a=2 a2=1"},
		"a new primary":                 {func(v *rota.Service) { v.Policy.ExpectUp = 1 }, "12", "a2=1 b1=2 a=2"},
	} {
		x := newTwoNodes(t, tt.change, of(tt.endpoints)...)
		for i, round := range strings.Fields(tt.rounds) {
			down, want, _ := strings.Cut(round[1:], "=")
			if got := x.round(int(round[0]-'a'), x.finds(of(down)...)); got != want {
				t.Errorf("%s: round %d (%s) leaves %s", name, i+1, round, got)
			}
		}
	}
}

// The nodes reach each other again, and the hold of the second node is committed while the first node still writes alone.
func TestOnlyAPersonEndsACommittedStrictHold(t *testing.T) {
	const serverC = "192.0.2.3"
	strict := func(v *rota.Service) {
		for i := range v.Endpoints {
			v.Endpoints[i].Priority = uint16(i + 1)
		}
		v.Policy.Failback = rota.FailbackStrict
		v.Policy.WithoutLeader = rota.WithoutLeaderFailover
	}
	keepAnswer := func(t *testing.T, before *state.State, f Findings) *state.State {
		standby := f.Report.Opinions[len(f.Report.Opinions)-1]
		standby.Status = rota.Unknown
		standby.Cause = rota.CauseWithheld
		kept := f.State.WithKeptAnswers(before, f.Report, state.KeepFor{})
		if kept == nil {
			t.Fatal("the node keeps no answer")
		}
		return kept
	}
	failBack := func(t *testing.T, _ *state.State, f Findings) *state.State {
		order := state.Event{Kind: state.EventFailback, At: time.Now(), Failback: []rota.Name{"www.example.test."}}
		next, err := f.State.ApplyLocally(order)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	for what, c := range map[string]struct {
		held           []string // the servers that an earlier failover has left
		inUse, standby string
		localCopy      func(t *testing.T, before *state.State, f Findings) *state.State
		want           string
	}{
		"the node keeps its answer from before the hold": {nil, serverA, serverB, keepAnswer, "2"},
		"that answer has a smaller hold":                 {[]string{serverA}, serverB, serverC, keepAnswer, "3"},
		"a person fails back on the node":                {nil, serverA, serverB, failBack, "1"},
	} {
		t.Run(what, func(t *testing.T) {
			x := newTwoNodes(t, strict, slices.Concat(c.held, []string{c.inUse, c.standby})...)
			for _, server := range c.held {
				x.Down(server)
			}
			x.dns.Load(publishtest.Wanted(x.Source), nil)
			before := x.finds(c.held...)
			x.round(0, before)
			second := x.finds(append(c.held, c.inUse)...)
			if got := x.round(1, second); !strings.HasSuffix(c.standby, "."+got) {
				t.Fatalf("the second node leaves %s", got)
			}
			x.Apply(state.Event{Kind: state.EventHold, Failovers: second.State.OwnFailovers()})

			first := x.finds(append(c.held, c.standby)...)
			first.State = c.localCopy(t, before.State, first)
			x.round(0, first)
			x.now = x.now.Add(shortestWait) // The wait for the record of the second node ends.
			if got := x.round(0, first); got != c.want {
				t.Errorf("the first node leaves %s, want %s", got, c.want)
			}
		})
	}
}

func TestNodeWritesOnlyWhatItHasProbed(t *testing.T) {
	for name, change := range map[string]func(*rota.Report){
		"it abstains":               func(r *rota.Report) { r.Abstain = "no uplink" },
		"the standby is not probed": func(r *rota.Report) { r.Opinions[1].Status = rota.Unknown },
	} {
		x := newTwoNodes(t, secondStandsBy, serverA, serverB)
		f := x.finds(serverA)
		if change(f.Report); x.round(0, f) != "1" {
			t.Errorf("%s, and it writes", name)
		}
	}
}

func TestChangeByHandStaysWithoutALeader(t *testing.T) {
	x := newTwoNodes(t, nil, serverA, serverB)
	x.dns.Load([]rota.RRset{{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.9"}}}, nil)
	if got := x.round(0, x.finds(serverA)); got != "9" {
		t.Errorf("the DNS has %s", got)
	}
}
