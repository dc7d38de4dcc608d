package leader_test

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/text"
)

const balanced rota.Name = "www.example.org."

var exporterCheck = &rota.Check{Name: "node", Kind: rota.KindNodeExporter, Port: 9100, Timing: rota.DefaultTiming(), Rules: []rule.Rule{{Name: "load1", Want: "<= cores"}, {Name: "cpu", Want: "< 100%"}}}

// Loads with a special meaning in loadRun.report.
const (
	notMeasured = -1
	isDown      = -2
)

// loadRun is a leader with one vantage and one service. Endpoint i has the address 192.0.2.i.
type loadRun struct {
	*testing.T
	state  *state.State
	leader leader.Leader
	now    time.Time
	last   *rota.Report
	moves  []state.Event

	mayChangeRecords bool // of other name servers, by load
}

// newLoadRun has an endpoint for each word of sites. Site a serves DefaultPlace and has b as next.
func newLoadRun(t *testing.T, policy rota.Policy, sites string) *loadRun {
	r := &loadRun{T: t, state: &state.State{}, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	policy.Balance, policy.Answers = "cpu", 1
	v := rota.Service{Name: balanced, TTL: 30, Safety: rota.DefaultSafety(), Policy: policy}
	for i, site := range strings.Fields(sites) {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: 1, Priority: 1, Site: site, Checks: []rota.Use{{Check: exporterCheck}}})
	}
	r.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}})
	r.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}, Vantages: []rota.Vantage{{Name: "n1"}}, Sites: []rota.Site{
		{Name: "a", Areas: []rota.Area{rota.AreaDefault}, Next: []string{"b"}}, {Name: "b", Areas: []rota.Area{"GB"}}, {Name: "c", Areas: []rota.Area{"US"}},
	}}})
	return r
}

func (r *loadRun) apply(e state.Event) {
	r.Helper()
	e.Index, e.At = r.state.Index()+1, r.now
	next, err := r.state.Apply(e)
	if err != nil {
		r.Fatal(err)
	}
	if e.Kind == state.EventLoad {
		if n := len(r.moves); n > 0 && e.At.Sub(r.moves[n-1].At) < time.Duration(next.Service(balanced).TTL)*time.Second {
			r.Fatal("two events within a TTL")
		}
		if !r.mayChangeRecords && (next.Serial() != r.state.Serial() || len(explain.Transitions(r.state, next)) > 0) || !slices.Contains(slices.Collect(state.ChangedServices(r.state, next)), balanced) {
			r.Fatalf("%v must change the service, but not its zone", e.Balances)
		}
		r.moves = append(r.moves, e)
	}
	r.state = next
}

func (r *loadRun) edit(change func(*rota.Service)) {
	spec := r.state.Spec()
	change(&spec.Services[0])
	r.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
}

// report lets ten seconds pass, and gives the leader a packed report.
func (r *loadRun) report(loads ...float64) {
	r.Helper()
	r.now = r.now.Add(rota.ReportInterval)
	sent, targets := &rota.Report{Vantage: "n1"}, r.state.Targets()
	for i, t := range targets {
		sent.Opinions = append(sent.Opinions, &rota.Opinion{Target: t.ID, Status: rota.Up})
		if loads[i] == isDown {
			sent.Opinions[i].Status = rota.Down
		} else if loads[i] >= 0 && t.Measures.Has(1) {
			sent.Loads = append(sent.Loads, rota.Measurement{Target: t.ID, Rule: 1, Load: float32(loads[i])})
		}
	}
	table := reportwire.TableOf(targets)
	r.last = mustUnpack(r.T, &reportwire.Unpacker{}, table, table.Pack(sent), r.now)
	events, _ := r.leader.Next(r.state, []*rota.Report{r.last}, r.now, r.now)
	for _, e := range events {
		r.apply(e)
	}
}

func (r *loadRun) hold(d time.Duration, loads ...float64) {
	r.Helper()
	for range d / rota.ReportInterval {
		r.report(loads...)
	}
}

// spill returns how many percent of the clients of DefaultPlace spill, and what the first of them get.
func (r *loadRun) spill() (percent int, to selection.Records) {
	all := r.state.SpillsFor(balanced, rota.DefaultPlace)
	if len(all) == 0 {
		return 0, nil
	}
	return all[len(all)-1].Percent, all[0].Records
}

func (r *loadRun) weights() (out []uint64) {
	for _, rr := range r.state.Records(balanced).Of(rota.TypeA).RRs {
		out = append(out, rr.Weight)
	}
	return out
}

func (r *loadRun) wantWeights(want ...uint64) {
	r.Helper()
	if got := r.weights(); !slices.Equal(got, want) {
		r.Fatalf("weights %v, want %v", got, want)
	}
}

func (r *loadRun) restart() {
	var snapshot state.Snapshot
	text, err := json.Marshal(r.state.Snapshot())
	if err != nil || json.Unmarshal(text, &snapshot) != nil {
		r.Fatal("the snapshot is no JSON", err)
	}
	if r.state, err = state.Restore(snapshot); err != nil {
		r.Fatal(err)
	}
	r.leader = leader.Leader{}
}

// cachedDemand is the demand behind one cached answer.
type cachedDemand struct {
	network   netip.Addr
	size      float64
	ttl, left int // in reports
	endpoint  byte
}

// resolverPopulation has 2,000 resolvers of Zipf sizes with a demand of 1 together. A tenth of each keeps answers ten times as long as the TTL.
type resolverPopulation struct {
	rng    *rand.Rand
	caches []cachedDemand
	place  rota.Place
}

func newResolverPopulation(seed uint64) *resolverPopulation {
	p, sum := &resolverPopulation{rng: rand.New(rand.NewPCG(seed, 0))}, 0.0
	for i := range 2000 {
		size, network := math.Pow(float64(i+1), -0.6), netip.AddrFrom4([4]byte{11, byte(i >> 8), byte(i), 0})
		sum += size
		p.caches = append(p.caches, cachedDemand{network, 0.9 * size, 3, p.rng.IntN(3), 0}, cachedDemand{network, 0.1 * size, 30, p.rng.IntN(30), 0})
	}
	for i := range p.caches {
		p.caches[i].size /= sum
	}
	return p
}

// demand renews the answers that have expired, and returns the demand on each endpoint.
func (p *resolverPopulation) demand(s *state.State) (out [4]float64) {
	own, spills := s.RecordsFor(balanced, p.place).Of(rota.TypeA).RRs, s.SpillsFor(balanced, p.place)
	for i := range p.caches {
		c := &p.caches[i]
		if c.left--; c.left <= 0 {
			rrs, sum := own, uint64(0)
			if i := selection.SpilledClient(balanced, c.network, spills); i >= 0 {
				rrs = spills[i].Records.Of(rota.TypeA).RRs
			}
			for _, rr := range rrs {
				if sum += rr.Weight; p.rng.Uint64N(sum) < rr.Weight {
					c.endpoint, c.left = rr.Address.As4()[3], c.ttl
				}
			}
		}
		out[c.endpoint] += c.size
	}
	return out
}

// Four endpoints, two twice as large, at a mean load of 60 %. An hour is judged after half an hour.
func TestSharesEvenOutLoad(t *testing.T) {
	simulate := func(seed uint64, balance string) (mean, p95 float64) {
		r, clients := newLoadRun(t, rota.Policy{}, "a a a a"), newResolverPopulation(seed)
		r.edit(func(v *rota.Service) { v.Policy.Balance = balance })
		var fullest []float64
		for i := range 540 {
			d := clients.demand(r.state)
			loads := []float64{360 * d[0], 360 * d[1], 180 * d[2], 180 * d[3]}
			if r.report(loads...); i >= 180 {
				fullest, mean = append(fullest, slices.Max(loads)), mean+slices.Max(loads)/360
			}
		}
		slices.Sort(fullest)
		p95 = fullest[len(fullest)*95/100]
		t.Logf("seed %d, balance %q: fullest endpoint %.1f %% on average, 95th percentile %.1f %%; %d events in 180 TTLs; weights %v", seed, balance, mean, p95, len(r.moves), r.weights())
		return mean, p95
	}
	if mean, _ := simulate(0, ""); mean < 90 {
		t.Error("equal weights overload nobody")
	}
	for seed := range uint64(3) {
		if mean, p95 := simulate(seed, "cpu"); mean > 70 || p95 > 78 {
			t.Error("want at most 70 % and 78 %")
		}
	}
}

func TestSpillSettlesAndComesBack(t *testing.T) {
	for _, c := range []struct {
		name                string
		demand, size, other float64 // on a; size and own load of b
		fits                bool
	}{
		{"equal sites", 100, 1, 30, true},
		{"slightly full", 83, 1, 30, true},
		{"large next site", 200, 5, 20, true},
		{"small next site", 120, 0.2, 30, false},
		{"too little room", 130, 1, 60, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, clients := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80}, "a b"), newResolverPopulation(1)
			var a, b, peak float64
			run := func(demand float64) (percents []int) {
				for range 270 {
					d := clients.demand(r.state)
					a, b = demand*d[0], c.other+demand*d[1]/c.size
					r.report(a+2*clients.rng.NormFloat64(), b+2*clients.rng.NormFloat64())
					percent, _ := r.spill()
					percents, peak = append(percents, percent), max(peak, b)
				}
				return percents
			}
			percents := run(c.demand)
			t.Logf("loads %.0f and %.0f (at most %.0f) after the spills %v", a, b, peak, slices.Compact(slices.Clone(percents)))
			if late := percents[90:]; slices.Max(late)-slices.Min(late) > 2 || b > 82 || peak > 95 || c.fits && (a > 81 || a < 70) || !c.fits && b < 70 {
				t.Error("it has not settled at the limit after 15 minutes")
			}
			if percents = run(50); slices.Max(percents[90:]) > 0 {
				t.Errorf("the clients do not come back: %v", slices.Compact(percents))
			}
		})
	}
}

// Four sites have their own clients. The first one dies, and its clients go to b. A check fails after half a minute above 130 %, and passes after a minute below 100 %.
func TestSpillAfterASiteDies(t *testing.T) {
	testhelp.Long(t)
	const limit = 80
	for name, c := range map[string]struct{ demand, size [4]float64 }{
		"the neighbor is overloaded":   {[4]float64{55, 55, 20, 20}, [4]float64{1, 1, 1, 1}},
		"and the next site is small":   {[4]float64{55, 60, 15, 30}, [4]float64{1, 1, 0.3, 2}},
		"and the next site is full":    {[4]float64{55, 60, 70, 10}, [4]float64{1, 1, 1, 1}},
		"the neighbor fails under it":  {[4]float64{75, 75, 40, 40}, [4]float64{1, 1, 2, 2}},
		"a small neighbor fails under": {[4]float64{70, 25, 40, 40}, [4]float64{1, 0.5, 2, 2}},
	} {
		for seed := range uint64(3) {
			r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: limit}, "a b c d")
			spec := r.state.Spec()
			spec.Sites = append(slices.Clone(spec.Sites), rota.Site{Name: "d", Areas: []rota.Area{"JP"}})
			spec.Sites[0].Next, spec.Sites[1].Next = []string{"b", "c", "d"}, []string{"c", "d"}
			r.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
			var clients [4]*resolverPopulation
			for i := range clients {
				clients[i] = newResolverPopulation(4*seed + uint64(i))
				clients[i].place = rota.Place(i)
			}
			var above, against [4]int // reports in a row
			var down [4]bool
			longest, failures, lateMoves := 0, 0, 0
			for now := -60; now < 360; now++ {
				loads := make([]float64, 4)
				for i, p := range clients {
					for site, d := range p.demand(r.state) {
						loads[site] += c.demand[i] * d / c.size[site]
					}
				}
				down[0] = now >= 0
				for i := 1; i < len(loads) && now >= 0; i++ {
					above[i] = (above[i] + 1) * rota.OneIf(loads[i] > limit+2) // the measurements are that noisy
					against[i] = (against[i] + 1) * rota.OneIf(!down[i] && loads[i] > 130 || down[i] && loads[i] < 100)
					if longest = max(longest, above[i]); against[i] == 3+3*rota.OneIf(down[i]) {
						down[i], against[i], failures = !down[i], 0, failures+rota.OneIf(!down[i])
					}
				}
				for i := range loads {
					if loads[i] += clients[0].rng.NormFloat64(); down[i] {
						loads[i] = isDown
					}
				}
				moves := len(r.moves)
				if r.report(loads...); now >= 150 {
					lateMoves += len(r.moves) - moves
				}
			}
			over := time.Duration(longest) * rota.ReportInterval
			t.Logf("%s: above the limit for %v, %d failures by load, %d steps after 25 minutes; %s", name, over, failures, lateMoves, explain.Balance(*r.state.Balance(balanced)))
			if over > 5*time.Minute || failures > 1 || lateMoves > 4 {
				t.Errorf("%s, seed %d: too slow, or it swings", name, seed)
			}
		}
	}
}

func TestSpillPassesAFullSite(t *testing.T) {
	r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80}, "a b c")
	r.hold(time.Minute, 90, 20, 10)
	first, _ := r.spill()
	r.hold(time.Minute, 90, 79, 10)
	if all := r.state.SpillsFor(balanced, rota.DefaultPlace); len(all) != 2 || all[0].Percent != first {
		t.Errorf("%+v", all)
	}
	r.report(90, isDown, 10)
	if _, to := r.spill(); !slices.Equal(to.Of(rota.TypeA).Data(), []string{"192.0.2.2"}) {
		t.Errorf("after b has failed, its clients get %v", to.Addresses())
	}
}

func TestLessLoadedHostsAtAPublisher(t *testing.T) {
	r := newLoadRun(t, rota.Policy{}, "a a a")
	r.edit(func(v *rota.Service) { v.Publish, v.Policy.Answers = []string{"bind"}, 2 })
	out := func() int {
		return slices.IndexFunc(r.state.Selection(balanced).V4.Candidates, func(m selection.Candidate) bool { return m.Step == selection.StepLimit })
	}
	r.hold(time.Minute, 50, 50, 50)
	first, serial, loads := out(), r.state.Serial(), []float64{50, 50, 50}
	loads[first], loads[(first+1)%3] = 5, 95
	if r.hold(time.Minute, loads...); out() != first {
		t.Error("a short peak has changed the answer")
	}
	r.mayChangeRecords = true
	if r.hold(5*time.Minute, loads...); out() != (first+1)%3 || r.state.Serial() == serial {
		t.Errorf("with the loads %v, endpoint %d is left out; serial %d, then %d", loads, out(), serial, r.state.Serial())
	}
}

func TestWhereClientsSpill(t *testing.T) {
	for _, c := range []struct {
		name  string
		stay  bool
		loads []float64
		want  string
	}{
		{"next", false, []float64{95, 20, 20}, "192.0.2.1"},
		{"below the limit", false, []float64{79, 20, 20}, ""},
		{"next is full", false, []float64{95, 85, 20}, "192.0.2.2"},
		{"next is down", false, []float64{95, isDown, 20}, "192.0.2.2"},
		{"next is not measured", false, []float64{95, notMeasured, 20}, "192.0.2.2"},
		{"all are full", false, []float64{95, 85, 85}, ""},
		{"stay", true, []float64{95, 85, 20}, ""},
		{"stay allows next", true, []float64{95, 20, 20}, "192.0.2.1"},
		{"after a failover", false, []float64{isDown, 95, 20}, "192.0.2.2"},
	} {
		r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80, Stay: c.stay}, "a b c")
		r.hold(time.Minute, c.loads...)
		r.restart()
		if percent, to := r.spill(); strings.Join(to.Of(rota.TypeA).Data(), " ") != c.want || (percent == 0) != (c.want == "") {
			t.Errorf("%s: %d %% go to %v, want %q", c.name, percent, to.Addresses(), c.want)
		}
	}
}

func TestSpillEndsAtOnce(t *testing.T) {
	for name, end := range map[string]func(*loadRun){
		"its site fails":     func(r *loadRun) { r.report(isDown, 20, 85) },
		"the next one fails": func(r *loadRun) { r.report(95, isDown, 85) },
		"the key is removed": func(r *loadRun) { r.edit(func(v *rota.Service) { v.Policy.SpillAbove = 0 }) },
	} {
		r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80}, "a b c")
		r.hold(time.Minute, 95, 20, 85)
		if x, _ := explain.AnswerFor(r.state, balanced, rota.TypeA, rota.DefaultPlace); !strings.Contains(x.Summary, "% of the client networks of a spill to b (set at a load of 95 % in a; spill_above is 80 %)") {
			t.Fatal(x.Summary)
		}
		end(r)
		if percent, to := r.spill(); percent != 0 {
			t.Errorf("%s: %d %% still go to %v", name, percent, to.Addresses())
		}
	}
}

func TestSpillKeepsBothFamilies(t *testing.T) {
	r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80}, "a b a")
	r.edit(func(v *rota.Service) {
		v.Endpoints[2].Address, v.Safety.OnAllDown = netip.MustParseAddr("2001:db8::1"), rota.OnAllDownNone
	})
	r.hold(time.Minute, 95, 20, 95)
	if _, to := r.spill(); !slices.Equal(text.Strings(to.Addresses()), []string{"192.0.2.1", "2001:db8::1"}) {
		t.Errorf("spilled clients get %v", to.Addresses())
	}
}

func TestSharesStay(t *testing.T) {
	for name, c := range map[string]struct {
		begin func(*loadRun)
		loads []float64
	}{
		"equal loads":    {loads: []float64{50, 50.5, 50, 50, 50}},
		"idle":           {loads: []float64{0, 1, 4, 2, 0}},
		"no measurement": {loads: []float64{notMeasured, notMeasured, notMeasured, notMeasured, 90}},
		"panic":          {loads: []float64{90, 10, isDown, isDown, isDown}},
		"freeze":         {func(r *loadRun) { r.apply(state.Event{Kind: state.EventFreeze}) }, []float64{90, 10, 10, 10, 10}},
		"disabled":       {func(r *loadRun) { r.edit(func(v *rota.Service) { v.Disabled = true }) }, []float64{90, 10, 10, 10, 10}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLoadRun(t, rota.Policy{}, "a a a a a")
			r.hold(time.Minute, 90, 10, 10, 10, 10)
			if r.restart(); c.begin != nil {
				c.begin(r)
			}
			r.hold(5*time.Minute, c.loads...)
			if r.wantWeights(90, 100, 100, 100, 100); len(r.moves) != 1 {
				t.Errorf("%d events", len(r.moves))
			}
		})
	}
}

func TestSharesWithinASite(t *testing.T) {
	r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest}, "a a b b")
	r.edit(func(v *rota.Service) { v.TTL = 70 })
	r.hold(time.Hour, 90, 0, 70, 70)
	r.wantWeights(10, 100, 100, 100)
	x, _ := explain.Answer(r.state, balanced, rota.TypeA)
	if x.AddLoads(r.state, []*rota.Report{r.last}, r.now); !strings.HasSuffix(x.Endpoints[0].Why, "10 % of its weight counts (set at a load of 90 %); its load is 90 % now") {
		t.Error(x.Endpoints[0].Why)
	}
	if got := explain.Balance(r.moves[0].Balances[0]); got != "www.example.org: 192.0.2.0 gets 90 % at load 90, 192.0.2.1 gets 100 % at load 0" {
		t.Error(got)
	}
	before := r.state.TargetSet()
	spec := r.state.Spec()
	spec.Services[0].Policy.Balance = ""
	r.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
	r.wantWeights(100, 100, 100, 100)
	if x := r.state.TargetSet().Since(before); len(x.Gone) > 0 || len(x.Set) != 4 || x.Set[0].Measures != 0 || r.state.Snapshot().Balances != nil {
		t.Errorf("without balance: %+v, %v", x, r.state.Snapshot().Balances)
	}
}

func TestLoadIsTheMedianOfVotes(t *testing.T) {
	now := time.Unix(1e9, 0)
	s, err := new(state.State).Apply(state.Event{Index: 1, At: now, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statetest.Vantages("a", "b", "c", "old", "abstains", "without")}})
	if err != nil {
		t.Fatal(err)
	}
	of := func(load float32) []rota.Measurement { return []rota.Measurement{{Target: "t", Rule: 0, Load: load}} }
	reports := leader.NewLoadReports(s, []*rota.Report{
		{Vantage: "a", At: now, Loads: of(1e9)},
		{Vantage: "b", At: now, Loads: of(40)},
		{Vantage: "c", At: now, Loads: of(42)},
		{Vantage: "without", At: now},
		{Vantage: "old", Loads: of(0)},
		{Vantage: "abstains", At: now, Abstain: "x", Loads: of(0)},
		{Vantage: "unknown", At: now, Loads: of(0)},
	}, now)
	if got, _ := reports.Load(state.EndpointGauge{Target: "t"}); got != 42 {
		t.Errorf("load %v, want 42", got)
	}
}

func mustUnpack(t testing.TB, u *reportwire.Unpacker, table *reportwire.Table, b []byte, at time.Time) *rota.Report {
	t.Helper()
	r, err := u.Unpack(table, b, at)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	return r
}
