package nameserver

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// validated is a running server with each real validator in front of it.
type validated struct {
	state      atomic.Pointer[state.State]
	server     *Server
	validators []peers.Validator
}

func startValidated(t *testing.T, st *state.State) *validated {
	v, addr := new(validated), ""
	v.state.Store(st)
	v.server, addr = start(t, Options{State: v.state.Load, PrivateKeys: bothKeys})
	anchor := dnskeyOf("example.org.", st.Revision().Signed().Zone("example.org.").Signing()[0])
	for _, kind := range peers.Resolvers() {
		v.validators = append(v.validators, peers.StartValidator(t, kind, anchor, peers.Stub{Zone: "example.org.", Servers: []string{addr}}))
	}
	return v
}

func (v *validated) set(st *state.State) {
	v.state.Store(st)
	v.server.Refresh()
}

// ask returns the answers of the validators that differ, without signatures. All must be secure.
func (v *validated) ask(t *testing.T, question string) string {
	t.Helper()
	name, qtype, _ := strings.Cut(question, " ")
	var all []string
	for _, validator := range v.validators {
		m, err := validator.Secure(name+".example.org.", dns.StringToType[qtype])
		if err != nil {
			t.Fatal(err)
		}
		m.Answer, m.Extra = slices.DeleteFunc(m.Answer, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeRRSIG }), nil
		all = append(all, strings.ToLower(summary(m)))
	}
	return strings.Join(slices.Compact(all), " or ")
}

// TestValidatorsAcceptEachKindOfName: both algorithms, and both kinds of denial.
func TestValidatorsAcceptEachKindOfName(t *testing.T) {
	t.Parallel()
	for missing, st := range map[string]*state.State{"nxdomain": signedExample(t, p256Key, false), "noerror": signedExample(t, edKey, true)} {
		v := startValidated(t, st)
		longest := strings.Repeat(strings.Repeat("x", 59)+".", 4) + "x"
		for _, c := range [][2]string{
			{"nope A", missing},
			{"x.empty A", missing},
			{longest + " A", missing},
			{"empty A", "noerror"},
			{"a.empty TXT", "x"},
			{"x.w TXT", "noerror"},
			{"x.y.w A", "192.0.2.1"},
			{"to A", "x.w 192.0.2.1"},
			{"z.moved A", "w z.w 192.0.2.1"},
			{"mixed HTTPS", "noerror"},
			{"mixed AAAA", "noerror"},
			{"mixed A", "192.0.2.3"},
			{"open DS", "noerror"},
			{"safe DS", "1 13 2 " + strings.Repeat("0", 64)},
			{"ns.child A", "192.0.2.53"},
			{"nope.child A", missing},
		} {
			diff(t, c[0], v.ask(t, c[0]), c[1])
		}
		for _, validator := range v.validators {
			if m, err := validator.Secure("plain.example.org.", dns.TypeSOA); m == nil || len(m.Answer) != 1 {
				t.Errorf("an unsigned child: %v", err)
			}
		}
	}
}

// threeOfTwenty returns a state with 10 weighted endpoints at each of two sites. The clients of a network belong to the first.
func threeOfTwenty(t *testing.T, st *state.State, network string) *state.State {
	sites := []rota.Site{{Name: "a", Networks: []netip.Prefix{netip.MustParsePrefix(network)}}, {Name: "b", Areas: []rota.Area{rota.AreaDefault}}}
	s := service("www.example.org")
	for i := range 20 {
		e := service("x", fmt.Sprintf("192.0.2.%d*%d", i, 1+i%5)).Endpoints[0]
		e.Site = sites[i/10].Name
		s.Endpoints = append(s.Endpoints, e)
	}
	s.TTL, s.Policy.Answers, s.Policy.Place = 0, 3, rota.PlaceNearest // without a TTL resolvers ask each time
	return configure(t, st, sites, s)
}

// TestSignedShares: signed answers follow the weights, with one signature for each endpoint at most.
func TestSignedShares(t *testing.T) {
	const queries = 4000
	s := signingServer(t, new(threeOfTwenty(t, withSignedZones(t, &state.State{}, p256Key, false, exampleZone()), "9.0.0.0/8")))
	before, percent := s.Stats().Signatures, [20]float64{}
	for i := range 2 * queries {
		for _, rr := range askWithDO(t, s, viaUDP, "www.example.org.", dns.TypeA, withSubnet(fmt.Sprint(8+i%2, ".0.0.0/24"))).Answer[:3] {
			percent[rr.(*dns.A).A.To4()[3]] += 100.0 / 3 / queries
		}
	}
	for i, got := range percent {
		if want := float64(1+i%5) * 100 / 30; math.Abs(got-want) > 2 {
			t.Errorf("endpoint %d has %.1f percent, want %.1f", i, got, want)
		}
	}
	if made := s.Stats().Signatures - before; made > 20 {
		t.Errorf("%d signatures", made)
	}
}

// TestValidatorsFollowHealth: answers stay secure while endpoints die, and while a name gains and loses types.
func TestValidatorsFollowHealth(t *testing.T) {
	t.Parallel()
	zone := zoneOf("example.org.", "@ SOA ns hostmaster 0 7200 1800 604800 1\n@ NS ns\nsorry A 192.0.2.99\n")
	v := startValidated(t, withSignedZones(t, &state.State{}, p256Key, false, zone))
	for site, network := range []string{"127.0.0.0/8", "9.0.0.0/8"} {
		v.set(threeOfTwenty(t, v.state.Load(), network))
		var dead []string
		for i := range 10 {
			dead = append(dead, fmt.Sprint("192.0.2.", 10*site+i))
			v.set(judge(t, v.state.Load(), dead...))
			for range 3 {
				v.ask(t, "www A")
			}
		}
	}
	const four, six = "192.0.2.1", "2001:db8::1"
	for _, step := range []struct {
		allDown rota.OnAllDown
		down    []string
		want    string
	}{
		{rota.OnAllDownNone, nil, four + ", " + six},
		{rota.OnAllDownNone, []string{four, six}, "noerror, noerror"},
		{rota.OnAllDownFallback, []string{four, six}, "sorry 192.0.2.99, sorry"},
		{rota.OnAllDownNone, []string{six}, four + ", noerror"},
		{rota.OnAllDownNone, nil, four + ", " + six},
	} {
		s := service("www.example.org", four, six)
		if s.TTL, s.Safety.OnAllDown = 1, step.allDown; step.allDown == rota.OnAllDownFallback {
			s.Safety.Fallback = "sorry.example.org."
		}
		v.set(judge(t, configure(t, v.state.Load(), nil, s), step.down...))
		for changed, tick := time.Now(), time.Tick(200*time.Millisecond); ; <-tick {
			late := time.Since(changed) > 5*time.Second // before the questions, so that their speed does not count
			v.ask(t, "www HTTPS")
			got := v.ask(t, "www A") + ", " + v.ask(t, "www AAAA")
			if got == step.want {
				break
			}
			if late {
				t.Fatalf("got %s, want %s", got, step.want)
			}
		}
	}
}
