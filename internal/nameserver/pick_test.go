package nameserver

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// everyOutcome runs f once for each possible sequence of random numbers, and passes its probability.
func everyOutcome(f func(rnd draw, probability func() *big.Rat)) {
	for script := []uint64{}; ; {
		limits := []uint64{}
		f(func(n uint64) uint64 {
			i := len(limits)
			limits = append(limits, n)
			if i == len(script) {
				script = append(script, 0)
			}
			return script[i]
		}, func() *big.Rat {
			p := big.NewRat(1, 1)
			for _, n := range limits {
				p.Mul(p, big.NewRat(1, int64(n)))
			}
			return p
		})
		// Count on: the last draw that has another value takes it, those behind it begin anew.
		i := len(script) - 1
		for ; i >= 0 && script[i]+1 == limits[i]; i-- {
		}
		if i < 0 {
			return
		}
		script = append(script[:i:i], script[i]+1)
	}
}

func candidatesOf(weights ...uint64) []candidate {
	var out []candidate
	for i, w := range weights {
		out = append(out, candidate{addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), weight: w})
	}
	return out
}

// TestPickDistribution computes the exact probability of each address at each position, from all possible random
// numbers.
func TestPickDistribution(t *testing.T) {
	tests := []struct {
		weights []uint64
		policy  rota.Policy
		want    [][]string // by place, by candidate
	}{
		{[]uint64{1}, rota.Policy{}, [][]string{{"1"}}},
		{[]uint64{1, 1, 1}, rota.Policy{}, [][]string{{"1/3", "1/3", "1/3"}, {"1/3", "1/3", "1/3"}, {"1/3", "1/3", "1/3"}}},
		{[]uint64{1, 1, 1}, rota.Policy{Answers: 1}, [][]string{{"1/3", "1/3", "1/3"}}},
		{[]uint64{3, 1}, rota.Policy{Answers: 1}, [][]string{{"3/4", "1/4"}}},
		{[]uint64{3, 1}, rota.Policy{Answers: 1, Pick: rota.PickRotate}, [][]string{{"1/2", "1/2"}}},
		{[]uint64{2, 2}, rota.Policy{Answers: 1, Pick: rota.PickWeighted}, [][]string{{"1/2", "1/2"}}},
		{[]uint64{1, 2, 3}, rota.Policy{}, [][]string{{"1/6", "1/3", "1/2"}, {"1/4", "2/5", "7/20"}, {"7/12", "4/15", "3/20"}}},
		{[]uint64{5, 0, 0}, rota.Policy{}, [][]string{{"1", "0", "0"}, {"0", "1/2", "1/2"}, {"0", "1/2", "1/2"}}},
		{[]uint64{0, 0}, rota.Policy{Answers: 1, Pick: rota.PickWeighted}, [][]string{{"1/2", "1/2"}}},
		{[]uint64{1, 1, 1, 1}, rota.Policy{Answers: 9}, [][]string{
			{"1/4", "1/4", "1/4", "1/4"}, {"1/4", "1/4", "1/4", "1/4"}, {"1/4", "1/4", "1/4", "1/4"}, {"1/4", "1/4", "1/4", "1/4"},
		}},
	}
	for _, tt := range tests {
		t.Run(fmt.Sprint(tt.weights, tt.policy), func(t *testing.T) {
			cs := candidatesOf(tt.weights...)
			sums := make([][]*big.Rat, len(tt.want))
			for i := range sums {
				for range cs {
					sums[i] = append(sums[i], new(big.Rat))
				}
			}
			everyOutcome(func(rnd draw, probability func() *big.Rat) {
				got := pick(cs, tt.policy, rnd)
				if len(got) != len(tt.want) {
					t.Fatalf("%d addresses, want %d", len(got), len(tt.want))
				}
				seen := map[netip.Addr]bool{}
				for place, a := range got {
					if seen[a] {
						t.Fatalf("%v twice in %v", a, got)
					}
					seen[a] = true
					s := sums[place][a.As4()[3]]
					s.Add(s, probability())
				}
			})
			for place, row := range tt.want {
				for i, want := range row {
					if got := sums[place][i].RatString(); got != want {
						t.Errorf("place %d holds candidate %d with %s, want %s", place, i, got, want)
					}
				}
			}
		})
	}
}

// TestSubsets: answers have no more different sets than there are endpoints, and subsets lists exactly these. Yet each endpoint has its exact share of
// the first place, and of the answers unless one is in all of them.
func TestSubsets(t *testing.T) {
	text := func(a []netip.Addr) string {
		return fmt.Sprint(slices.SortedFunc(slices.Values(a), netip.Addr.Compare))
	}
	for seed := range uint64(60) {
		rnd := seeded(seed)
		weights, sum := make([]uint64, 1+rnd(6)), uint64(0)
		policy := rota.Policy{Answers: min(len(weights), 1+int(rnd(3))), Pick: []rota.Pick{rota.PickRotate, "", ""}[seed%3]}
		for i := range weights {
			if weights[i] = 1; policy.Pick == "" {
				weights[i] = rnd(4)
			}
			sum += weights[i]
		}
		cs, k := candidatesOf(weights...), uint64(policy.Answers)
		listed, picked := map[string]bool{}, map[string]bool{}
		all := subsets(cs, policy.Answers, weighted(cs, policy.Pick))
		for _, s := range all {
			listed[text(s.addresses)] = true
		}
		if len(all) > len(cs) {
			t.Errorf("%d of %v: %d sets", k, weights, len(all))
		}
		isFirst, isMember := make([]float64, len(cs)), make([]float64, len(cs))
		everyOutcome(func(rnd draw, probability func() *big.Rat) {
			got := pick(cs, policy, rnd)
			p, _ := probability().Float64()
			picked[text(got)] = true
			isFirst[got[0].As4()[3]] += p
			for _, a := range got {
				isMember[a.As4()[3]] += p
			}
		})
		diff(t, fmt.Sprintf("%d of %v", k, weights), listed, picked)
		for i, w := range weights {
			want := float64(w) / float64(sum)
			if sum > 0 && (math.Abs(isFirst[i]-want) > 1e-9 || slices.Max(weights)*k <= sum && math.Abs(isMember[i]-want*float64(k)) > 1e-9) {
				t.Errorf("%d of %v: endpoint %d is in %v of the answers, and first in %v", k, weights, i, isMember[i], isFirst[i])
			}
		}
	}
}

// TestPickLarge: sums of weights beyond 32 bits do not wrap.
func TestPickLarge(t *testing.T) {
	const most = math.MaxUint32 * 100
	cs := candidatesOf(most, most, 1)
	sum := uint64(0)
	got := pick(cs, rota.Policy{Answers: 1}, func(n uint64) uint64 {
		sum = n
		return n - 1
	})
	if sum != 2*most+1 || got[0] != cs[2].addr {
		t.Errorf("drew of %d and picked %v", sum, got)
	}
}

// TestServerRandomness: with real random numbers and a fixed seed, the results are close to the weights.
func TestServerRandomness(t *testing.T) {
	cs, rnd := candidatesOf(6, 3, 1), seeded(11)
	count := [3]int{}
	const n = 30000
	for range n {
		count[pick(cs, rota.Policy{Answers: 1}, rnd)[0].As4()[3]]++
	}
	chi := 0.0
	for i, share := range []float64{0.6, 0.3, 0.1} {
		d := float64(count[i]) - share*n
		chi += d * d / (share * n)
	}
	if chi > 13.8 { // p = 0.001 with two degrees of freedom
		t.Errorf("counts %v, chi-square %.1f", count, chi)
	}
}

// TestPickShares: an endpoint with a part of its weight gets exactly this share, even if the weight is small and all
// others are equal.
func TestPickShares(t *testing.T) {
	st := stateOf(t, []rota.Service{service("www.example.org", "192.0.2.0", "192.0.2.1", "192.0.2.2")})
	e := state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventVerdicts}
	for _, target := range st.Targets() {
		v := rota.Verdict{Target: target.ID, Status: rota.Up}
		if target.Address.As4()[3] == 1 {
			v.Weight = 5
		}
		e.Verdicts = append(e.Verdicts, v)
	}
	st = apply(t, st, e)
	v := &st.ServiceList().Services()[0]
	v.Policy.Answers = 1
	got := [3]*big.Rat{new(big.Rat), new(big.Rat), new(big.Rat)}
	everyOutcome(func(rnd draw, probability func() *big.Rat) {
		first := pick(candidates(st.Records(v.Name).Of(rota.TypeA).RRs, v.Policy.Pick), v.Policy, rnd)[0]
		p := got[first.As4()[3]]
		p.Add(p, probability())
	})
	for i, want := range []string{"20/41", "1/41", "20/41"} {
		if got[i].RatString() != want {
			t.Errorf("%d is answered with %s, want %s", i, got[i].RatString(), want)
		}
	}
}

// TestLivingFirstInPanic: in a panic the addresses that are up begin each answer, and take turns. The others only fill it. This also holds after a
// change of health that leaves the addresses as they are, and for stored answers.
func TestLivingFirstInPanic(t *testing.T) {
	dead := []string{"192.0.2.1", "192.0.2.3", "192.0.2.5"}
	for _, policy := range []rota.Policy{{}, {Answers: 1}, {Answers: 3}, {Pick: rota.PickRotate}, {Pick: rota.PickRotate, Answers: 2}, {Pick: rota.PickWeighted}} {
		v := service("www.example.org", "192.0.2.1*9", "192.0.2.2", "192.0.2.3", "192.0.2.4*2", "192.0.2.5")
		v.Policy = policy
		st := stateOf(t, []rota.Service{v})
		s, err := New(Options{Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
		if err != nil {
			t.Fatal(err)
		}
		st = judge(t, st, dead...)
		s.Refresh()
		stored := restartedFrom(t, storedBy(t, s))
		query, _ := new(dns.Msg).SetQuestion("www.example.org.", dns.TypeA).Pack()
		first := map[string]bool{}
		for seed := range uint64(50) {
			sameAnswers(t, s.source.Load(), query, true, seed)
			var m dns.Msg
			if err := m.Unpack(lookedUp(stored, query, seed)); err != nil || len(m.Answer) != cmp.Or(policy.Answers, 5) {
				t.Fatalf("%+v: %v, %v", policy, err, m.Answer)
			}
			for i, rr := range m.Answer {
				if slices.Contains(dead, rr.(*dns.A).A.String()) != (i >= 2) {
					t.Fatalf("%+v: %v", policy, m.Answer)
				}
			}
			first[m.Answer[0].String()] = true
		}
		if len(first) != 2 {
			t.Errorf("%+v: answers begin with %v", policy, first)
		}
	}
}

// TestPickTurns: if an answer does not have all addresses, each is in it, and first in it, as often as its weight
// says. The probabilities are exact.
func TestPickTurns(t *testing.T) {
	for _, tt := range []struct {
		weights     []uint64
		answers     int
		held, first string // by candidate
	}{
		{[]uint64{1, 2, 3}, 2, "1/3 2/3 1", "1/6 1/3 1/2"},
		{[]uint64{1, 9, 1, 1}, 2, "1/3 1 1/3 1/3", "1/12 3/4 1/12 1/12"}, // more than 1 is not to be had, and the others share the rest
		{[]uint64{8, 4, 1, 1, 2}, 3, "1 1 1/4 1/4 1/2", "1/2 1/4 1/16 1/16 1/8"},
		{[]uint64{3, 0, 0}, 2, "1 1/2 1/2", "1 0 0"},
		{[]uint64{3, 2, 0}, 2, "1 1 0", "3/5 2/5 0"},
		{[]uint64{1, 1, 1, 1}, 3, "3/4 3/4 3/4 3/4", "1/4 1/4 1/4 1/4"},
	} {
		held, first := make([]*big.Rat, len(tt.weights)), make([]*big.Rat, len(tt.weights))
		for i := range held {
			held[i], first[i] = new(big.Rat), new(big.Rat)
		}
		everyOutcome(func(rnd draw, probability func() *big.Rat) {
			got := pick(candidatesOf(tt.weights...), rota.Policy{Answers: tt.answers}, rnd)
			if len(got) != tt.answers {
				t.Fatalf("%v: %d addresses, want %d", tt.weights, len(got), tt.answers)
			}
			for place, a := range got {
				i := a.As4()[3]
				held[i].Add(held[i], probability())
				if place == 0 {
					first[i].Add(first[i], probability())
				}
			}
		})
		if h, f := ratios(held), ratios(first); h != tt.held || f != tt.first {
			t.Errorf("%d of %v: in an answer with %s, want %s; first with %s, want %s", tt.answers, tt.weights, h, tt.held, f, tt.first)
		}
	}
}

func ratios(rs []*big.Rat) string {
	var out []string
	for _, r := range rs {
		out = append(out, r.RatString())
	}
	return strings.Join(out, " ")
}

// many makes a service of n endpoints of each family.
func many(name string, n int) rota.Service {
	var addrs []string
	for i := range n {
		addrs = append(addrs, fmt.Sprintf("10.0.%d.%d", i/200, i%200+1), fmt.Sprintf("2001:db8::%x", i+1))
	}
	return service(name, addrs...)
}

// TestThroughBIND: a resolver can answer for a service with more endpoints than fit into an RRset, and over time it
// gets all of them.
func TestThroughBIND(t *testing.T) {
	v := many("www.example.org", 150)
	v.TTL = 0
	st := stateOf(t, []rota.Service{v})
	_, addr := start(t, Options{State: func() *state.State { return st }, Zones: []Zone{exampleZone()}})
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	resolver := runBIND(t, t.TempDir(), "recursion yes; forward only; forwarders { "+host+" port "+port+"; };", "", "example.org.")
	for qtype, want := range map[uint16]int{dns.TypeA: 72, dns.TypeAAAA: 41} {
		seen := map[string]bool{}
		for tries := 0; len(seen) < 150; tries++ {
			m := new(dns.Msg).SetQuestion("www.example.org.", qtype)
			m.SetEdns0(1232, false)
			r, _, err := (&dns.Client{Timeout: timeouts.Patient}).Exchange(m, resolver)
			if err != nil {
				t.Fatal(err)
			}
			if r.Rcode != dns.RcodeSuccess || len(r.Answer) != want || tries > 1000 {
				t.Fatalf("%s: %s with %d addresses, want %d; %d of 150 were seen", dns.TypeToString[qtype], dns.RcodeToString[r.Rcode], len(r.Answer), want, len(seen))
			}
			for _, rr := range r.Answer {
				seen[dns.Field(rr, 1)] = true
			}
		}
	}
}

// TestAnswerFits: without a configured limit an answer has as many addresses as fit into one over UDP, whatever its
// name. So no resolver needs TCP, which returns the same number. Only clients that accept less over UDP get TC.
func TestAnswerFits(t *testing.T) {
	long := strings.Repeat(strings.Repeat("l", 49)+".", 4)
	const escaped = `a\.\000\255b.example.org.`
	services := []rota.Service{many("www.example.org", 300), many(long+"example.org", 300), many(escaped, 300), many("*.any.example.org", 300), many("two.example.org", 2)}
	limited := many("limited.example.org", 300)
	limited.Policy.Answers = 200
	st := stateOf(t, append(services, limited))
	c := zoneIndexOf(t, st, zoneOf("example.org.", "alias CNAME WWW\n"+long+"alias CNAME "+long+"example.org.\nalias2 CNAME "+long+"alias\nmx MX 1 www\n"))
	for _, tt := range []struct {
		name      string
		four, six int // what an answer holds; 0: whatever fits
	}{
		{"www.example.org.", 72, 41},
		{"WWW.example.ORG.", 72, 41},
		{escaped, 0, 0},
		{"alias.example.org.", 0, 0},
		{long + "example.org.", 0, 0},
		{long + "alias.example.org.", 0, 0},
		{"alias2.example.org.", 0, 0},
		{"x.any.example.org.", 0, 0},
		{long + "any.example.org.", 0, 0},
		{"two.example.org.", 2, 2},
		{"limited.example.org.", 100, 100},
	} {
		for qtype, want := range map[uint16]int{dns.TypeA: tt.four, dns.TypeAAAA: tt.six} {
			ask := func(udp bool, edit ...func(*dns.Msg)) (addresses, size int, tc bool) {
				p := packed(t, tt.name, qtype, edit...)
				reply, _ := respond(c, st, p, resolver(udp), seeded(5))
				m := checkReply(t, p, reply, maxSize)
				for _, rr := range m.Answer {
					if rr.Header().Rrtype == qtype {
						addresses++
					}
				}
				return addresses, len(reply), m.Truncated
			}
			what := fmt.Sprintf("%s %s", tt.name, dns.TypeToString[qtype])
			all, _, _ := ask(false)
			if want != 0 && all != want {
				t.Errorf("%s: %d addresses over TCP, want %d", what, all, want)
			}
			n, size, tc := ask(true, withCookie(8)) // the largest OPT record
			full := size <= 1232 && size+rota.AddressSize(rota.Type(qtype)) > 1232
			if limit := want == 100; tc != limit || !limit && n != all || want == 0 && !full {
				t.Errorf("%s: %d addresses in %d octets over UDP, TC %v, and %d over TCP", what, n, size, tc, all)
			}
			if n, _, tc := ask(true); tc != (n < all) || tc != (all > 2) {
				t.Errorf("%s: without EDNS %d of %d addresses, TC %v", what, n, all, tc)
			}
		}
	}
	// Beside another answer it is the same number, or nothing where that does not fit.
	for udp, want := range map[bool]int{true: 0, false: 72 + 41} {
		p := packed(t, "mx.example.org.", dns.TypeMX, withCookie(8))
		reply, _ := respond(c, st, p, resolver(udp), first)
		if m := checkReply(t, p, reply, maxSize); m.Truncated || len(m.Answer) != 1 || len(m.Extra) != want+1 {
			t.Errorf("MX, UDP %v: TC %v and %d additional records, want %d", udp, m.Truncated, len(m.Extra)-1, want)
		}
	}
}

func TestSharesAreThoseOfTheAnswers(t *testing.T) {
	const queries = 10_000
	random := rand.New(rand.NewPCG(1, 2))
	for _, weights := range [][]uint64{{1, 1, 1}, {1, 2, 3, 4}, {1, 100, 2, 40}, {1, 0, 0}} {
		var rrs []selection.RR
		for i, w := range weights {
			rrs = append(rrs, selection.RR{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: w})
		}
		for k := 1; k <= len(rrs); k++ {
			first, anywhere := map[netip.Addr]float64{}, map[netip.Addr]float64{}
			for range queries {
				answer := pick(candidates(rrs, ""), rota.Policy{Answers: k}, random.Uint64N)
				first[answer[0]] += 1.0 / queries
				for _, a := range answer {
					anywhere[a] += 1 / float64(queries*k)
				}
			}
			for _, s := range sharesOf(rrs, k) {
				if math.Abs(s.First-first[s.Address]) > 0.02 || math.Abs(s.Shuffled-anywhere[s.Address]) > 0.02 {
					t.Errorf("%d of %v: %+v, and the answers have %.2f and %.2f", k, weights, s, first[s.Address], anywhere[s.Address])
				}
			}
		}
	}
}
