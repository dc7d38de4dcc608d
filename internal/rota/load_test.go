package rota

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

const balanced Name = "www.example.org."

var exporterCheck = &Check{Name: "node", Kind: KindNodeExporter, Port: 9100, Timing: DefaultTiming(), Rules: []Rule{{"load1", "<= cores"}, {"cpu", "< 100%"}}}

// Loads with a special meaning in loadRun.report.
const (
	notMeasured = -1
	isDown      = -2
)

// loadRun is a leader with one vantage and one service. Endpoint i has the address 192.0.2.i.
type loadRun struct {
	*testing.T
	state  *State
	leader Leader
	now    time.Time
	last   *Report
	moves  []Event
}

// newLoadRun has an endpoint for each word of sites. Site a serves DefaultPlace and has b as next.
func newLoadRun(t *testing.T, policy Policy, sites string) *loadRun {
	r := &loadRun{T: t, state: &State{}, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	policy.Balance, policy.Answers = "cpu", 1
	v := Service{Name: balanced, TTL: 30, Safety: DefaultSafety(), Policy: policy}
	for i, site := range strings.Fields(sites) {
		v.Endpoints = append(v.Endpoints, Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: 1, Priority: 1, Site: site, Checks: []Use{{Check: exporterCheck}}})
	}
	r.apply(Event{Kind: EventLead, Lead: &Lead{Node: "n1", Term: 1, Format: NewestFormat}})
	r.apply(Event{Kind: EventSpec, Spec: &Spec{Services: []Service{v}, Vantages: []Vantage{{Name: "n1"}}, Sites: []Site{
		{Name: "a", Areas: []Area{AreaDefault}, Next: []string{"b"}}, {Name: "b", Areas: []Area{"GB"}}, {Name: "c", Areas: []Area{"US"}},
	}}})
	return r
}

func (r *loadRun) apply(e Event) {
	r.Helper()
	e.Index, e.At = r.state.Index()+1, r.now
	next, err := r.state.Apply(e)
	if err != nil {
		r.Fatal(err)
	}
	if e.Kind == EventLoad {
		if n := len(r.moves); n > 0 && e.At.Sub(r.moves[n-1].At) < time.Duration(next.Service(balanced).TTL)*time.Second {
			r.Fatal("two events within a TTL")
		}
		if next.Serial() != r.state.Serial() || len(Transitions(r.state, next)) > 0 || !slices.Contains(slices.Collect(ChangedServices(r.state, next)), balanced) {
			r.Fatalf("%v must change the service, but not its zone", e.Balances)
		}
		r.moves = append(r.moves, e)
	}
	r.state = next
}

func (r *loadRun) edit(change func(*Service)) {
	spec := r.state.Spec()
	change(&spec.Services[0])
	r.apply(Event{Kind: EventSpec, Spec: &spec})
}

// report lets ten seconds pass, and gives the leader a packed report.
func (r *loadRun) report(loads ...float64) {
	r.Helper()
	r.now = r.now.Add(ReportInterval)
	sent, targets := &Report{Vantage: "n1"}, r.state.Targets()
	for i, t := range targets {
		sent.Opinions = append(sent.Opinions, &Opinion{Target: t.ID, Status: Up})
		if loads[i] == isDown {
			sent.Opinions[i].Status = Down
		} else if loads[i] >= 0 && t.Measures.Has(1) {
			sent.Loads = append(sent.Loads, Measurement{t.ID, 1, float32(loads[i])})
		}
	}
	table := TableOf(targets)
	r.last = mustUnpack(r.T, &Unpacker{}, table, table.Pack(sent, ReportPlain), r.now)
	events, _ := r.leader.Next(r.state, []*Report{r.last}, r.now, r.now)
	for _, e := range events {
		r.apply(e)
	}
}

func (r *loadRun) hold(d time.Duration, loads ...float64) {
	r.Helper()
	for range d / ReportInterval {
		r.report(loads...)
	}
}

func (r *loadRun) weights() (out []uint64) {
	for _, rr := range r.state.Records(balanced).Of(TypeA).RRs {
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
	var snapshot Snapshot
	text, err := json.Marshal(r.state.Snapshot())
	if err != nil || json.Unmarshal(text, &snapshot) != nil {
		r.Fatal("the snapshot is no JSON", err)
	}
	if r.state, err = Restore(snapshot); err != nil {
		r.Fatal(err)
	}
	r.leader = Leader{}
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
func (p *resolverPopulation) demand(s *State) (out [4]float64) {
	percent, to := s.SpillFor(balanced, DefaultPlace)
	own, spilled := s.RecordsFor(balanced, DefaultPlace).Of(TypeA).RRs, to.Of(TypeA).RRs
	for i := range p.caches {
		c := &p.caches[i]
		if c.left--; c.left <= 0 {
			rrs, sum := own, uint64(0)
			if percent > 0 && Spills(balanced, c.network, percent) {
				rrs = spilled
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
		r, clients := newLoadRun(t, Policy{}, "a a a a"), newResolverPopulation(seed)
		r.edit(func(v *Service) { v.Policy.Balance = balance })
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
			r, clients := newLoadRun(t, Policy{Place: PlaceNearest, SpillAbove: 80}, "a b"), newResolverPopulation(1)
			var a, b, peak float64
			run := func(demand float64) (percents []int) {
				for range 270 {
					d := clients.demand(r.state)
					a, b = demand*d[0], c.other+demand*d[1]/c.size
					r.report(a+2*clients.rng.NormFloat64(), b+2*clients.rng.NormFloat64())
					percent, _ := r.state.SpillFor(balanced, DefaultPlace)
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
		r := newLoadRun(t, Policy{Place: PlaceNearest, SpillAbove: 80, Stay: c.stay}, "a b c")
		r.hold(time.Minute, c.loads...)
		r.restart()
		if percent, to := r.state.SpillFor(balanced, DefaultPlace); strings.Join(to.Of(TypeA).Data(), " ") != c.want || (percent == 0) != (c.want == "") {
			t.Errorf("%s: %d %% go to %v, want %q", c.name, percent, to.Addresses(), c.want)
		}
	}
}

func TestSpillEndsAtOnce(t *testing.T) {
	for name, end := range map[string]func(*loadRun){
		"its site fails":     func(r *loadRun) { r.report(isDown, 20, 20) },
		"the next one fails": func(r *loadRun) { r.report(95, isDown, 20) },
		"the key is removed": func(r *loadRun) { r.edit(func(v *Service) { v.Policy.SpillAbove = 0 }) },
	} {
		r := newLoadRun(t, Policy{Place: PlaceNearest, SpillAbove: 80}, "a b c")
		r.hold(time.Minute, 95, 20, 20)
		if x, _ := r.state.ExplainFor(balanced, TypeA, DefaultPlace); !strings.Contains(x.Summary, "% of the client networks of a spill to b (set at a load of 95 % in a; spill_above is 80 %)") {
			t.Fatal(x.Summary)
		}
		end(r)
		if percent, to := r.state.SpillFor(balanced, DefaultPlace); percent != 0 {
			t.Errorf("%s: %d %% still go to %v", name, percent, to.Addresses())
		}
	}
}

func TestSpillKeepsBothFamilies(t *testing.T) {
	r := newLoadRun(t, Policy{Place: PlaceNearest, SpillAbove: 80}, "a b a")
	r.edit(func(v *Service) {
		v.Endpoints[2].Address, v.Safety.OnAllDown = netip.MustParseAddr("2001:db8::1"), OnAllDownNone
	})
	r.hold(time.Minute, 95, 20, 95)
	if _, to := r.state.SpillFor(balanced, DefaultPlace); !slices.Equal(texts(to.Addresses()), []string{"192.0.2.1", "2001:db8::1"}) {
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
		"freeze":         {func(r *loadRun) { r.apply(Event{Kind: EventFreeze}) }, []float64{90, 10, 10, 10, 10}},
		"disabled":       {func(r *loadRun) { r.edit(func(v *Service) { v.Disabled = true }) }, []float64{90, 10, 10, 10, 10}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLoadRun(t, Policy{}, "a a a a a")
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
	r := newLoadRun(t, Policy{Place: PlaceNearest}, "a a b b")
	r.edit(func(v *Service) { v.TTL = 70 })
	r.hold(time.Hour, 90, 0, 70, 70)
	r.wantWeights(10, 100, 100, 100)
	x, _ := r.state.Explain(balanced, TypeA)
	if x.AddLoads(r.state, []*Report{r.last}, r.now); !strings.HasSuffix(x.Endpoints[0].Why, "10 % of its weight counts (set at a load of 90 %); its load is 90 % now") {
		t.Error(x.Endpoints[0].Why)
	}
	if got := r.moves[0].Balances[0].String(); got != "www.example.org: 192.0.2.0 gets 90 % at load 90, 192.0.2.1 gets 100 % at load 0" {
		t.Error(got)
	}
	before := r.state.TargetSet()
	r.apply(Event{Kind: EventLead, Lead: &Lead{Node: "old", Term: 2, Format: 6}})
	r.wantWeights(100, 100, 100, 100)
	if x := r.state.TargetSet().Since(before); len(x.Gone) > 0 || len(x.Set) != 4 || x.Set[0].Measures != 0 || r.state.Snapshot().Balances != nil {
		t.Errorf("without balance: %+v, %v", x, r.state.Snapshot().Balances)
	}
}

func TestLoadIsTheMedianOfVotes(t *testing.T) {
	now := time.Unix(1e9, 0)
	s, err := new(State).Apply(Event{Index: 1, At: now, Kind: EventSpec, Spec: &Spec{Vantages: named("a", "b", "c", "old", "abstains", "without")}})
	if err != nil {
		t.Fatal(err)
	}
	of := func(load float32) []Measurement { return []Measurement{{"t", 0, load}} }
	reports := newLoadReports(s, []*Report{
		{Vantage: "a", At: now, Loads: of(1e9)},
		{Vantage: "b", At: now, Loads: of(40)},
		{Vantage: "c", At: now, Loads: of(42)},
		{Vantage: "without", At: now},
		{Vantage: "old", Loads: of(0)},
		{Vantage: "abstains", At: now, Abstain: "x", Loads: of(0)},
		{Vantage: "unknown", At: now, Loads: of(0)},
	}, now)
	if got, _ := reports.load(endpointGauge{target: "t"}); got != 42 {
		t.Errorf("load %v, want 42", got)
	}
}

func TestLoadsChangeNoOpinion(t *testing.T) {
	table, u := testTable(300), &Unpacker{}
	r := upReport(table)
	first := mustUnpack(t, u, table, table.Pack(r, ReportPlain), time.Time{})
	r.Times, r.Loads = []ProbeTime{3}, []Measurement{{table.ids[0], 0, 0}, {table.ids[0], 31, 2.5}, {table.ids[299], 1, 1e9}}
	if got := mustUnpack(t, u, table, table.Pack(r, ReportPlain), time.Time{}); !reflect.DeepEqual(got.Loads, r.Loads) || &got.Opinions[0] != &first.Opinions[0] {
		t.Errorf("loads %v, or new opinions", got.Loads)
	}
}

func FuzzReadLoads(f *testing.F) {
	for _, seed := range []string{"\x01\x00\x00\x00\x80\x3f", "\x01\x00\x00", "\x09\x00\x00\x00\x00\x00", "\x00\x00\xff\xff\xff\x7f", "\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"} {
		f.Add([]byte(seed))
	}
	table := testTable(9)
	f.Fuzz(func(t *testing.T, b []byte) {
		got, _ := table.readLoads(b)
		again, err := table.readLoads(table.packLoads(got, maxLoads))
		if err != nil || !slices.Equal(got, again) || !slices.IsSortedFunc(got, Measurement.Compare) {
			t.Errorf("%v, then %v, %v", got, again, err)
		}
	})
}
