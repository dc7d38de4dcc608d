package incident

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// In the simulated farm, a failure is confirmed and published after these times.
const detection, propagation = 4 * time.Second, 2 * time.Second

// farmHost is a server in the site that all hosts share. Its names have different roles for it.
type farmHost struct {
	address  string
	names    map[rota.Name]Impact // what a failure of the host means for the name
	failures [][2]time.Duration   // from the verdict until the recovery
}

func newFarm(random *rand.Rand) (hosts []*farmHost, spec *rota.Spec) {
	spec = &rota.Spec{Vantages: statustest.Vantages}
	for h := range 5 {
		host := &farmHost{address: fmt.Sprintf("10.0.0.%d", h+1), names: map[rota.Name]Impact{}}
		hosts = append(hosts, host)
		for range []int{5, 19, 21, 41, 300, 2000}[random.IntN(6)] {
			impact := []Impact{ImpactFailover, ImpactFailover, ImpactOutage, ImpactNone}[random.IntN(4)]
			addresses := map[Impact][]string{
				ImpactFailover: {host.address, standby}, ImpactOutage: {host.address}, ImpactNone: {standby, host.address},
			}
			svc := statustest.Service(fmt.Sprintf("s%08x-%d.example.org", random.Uint32(), h), addresses[impact]...)
			svc.Publish, svc.Safety.MinHold = []string{rota.Embedded}, 0
			for i := range svc.Endpoints {
				svc.Endpoints[i].Priority = uint16(1 + i)
			}
			spec.Services, host.names[svc.Name] = append(spec.Services, svc), impact
		}
		// Each host fails in its own minute of five, because servers that fail together share their incident.
		slot := func(most int) time.Duration { return time.Duration(1+random.IntN(most)) * 5 * time.Minute }
		at := 2*time.Hour + time.Duration(h)*time.Minute
		for range 3 {
			from := at + slot(6)
			at = from + slot(4)
			host.failures = append(host.failures, [2]time.Duration{from, at})
		}
	}
	slices.SortFunc(spec.Services, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
	return hosts, spec
}

// affected is the oracle. It returns the affected time of a name in each of its incidents, the newest first.
func (h *farmHost) affected(name rota.Name) (out []time.Duration) {
	for i, f := range h.failures {
		if i == 0 || f[0]-h.failures[i-1][1] >= returnsWithin {
			out = slices.Insert(out, 0, 0)
		}
		out[0] += map[Impact]time.Duration{
			ImpactFailover: detection + propagation, ImpactOutage: detection + f[1] - f[0],
		}[h.names[name]]
	}
	return out
}

// run lets the hosts fail. The journal is copied or restarted now and then.
func (n *night) run(hosts []*farmHost, random *rand.Rand) {
	follower := new(Journal)
	firstFailures, removals := map[rota.TargetID]time.Time{}, map[string]time.Time{}
	n.Sources.FirstFailure = func(id rota.TargetID) time.Time { return firstFailures[id] }
	n.Sources.Removal = func(_ string, _ rota.Key, address string) witness.Removal {
		return witness.Removal{Visible: removals[address]}
	}
	for n.passed < 5*time.Hour {
		n.passed += time.Minute
		for _, h := range hosts {
			for _, f := range h.failures {
				switch n.passed {
				case f[0]:
					firstFailures[statustest.Verdict(h.address, rota.Down, "").Target] = n.now().Add(-detection)
					n.fail(0, h.address)
					removals[h.address] = n.now().Add(propagation)
					n.wait(time.Minute / 2)
					n.follow(follower)
					n.passed -= time.Minute / 2
				case f[1]:
					n.repair(0, h.address)
					n.follow(follower)
					if random.IntN(3) == 0 {
						n.restartWith(n.journal.Entries())
						n.wait(0)
					}
				}
			}
		}
	}
}

func TestEachNameHasExactlyTheIncidentsOfItsHost(t *testing.T) {
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(151, seed))
		n := newNight(t)
		hosts, spec := newFarm(random)
		n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: spec})
		for _, h := range hosts {
			n.repair(0, h.address)
		}
		n.run(hosts, random)

		got := map[rota.Name][]ServiceImpact{}
		for _, x := range n.journal.List(Query{}, n.now()) {
			for _, s := range n.journal.List(Query{ID: x.ID}, n.now())[0].Impacts {
				got[fullName(s.Service)] = append(got[fullName(s.Service)], s)
			}
		}
		tally := n.journal.Tally(statustest.Start, n.now())
		for _, h := range hosts {
			for name, impact := range h.names {
				want := h.affected(name)
				isRight := func(s ServiceImpact, affected time.Duration) bool {
					return s.Impact == impact && s.Affected == affected && !s.AtLeast && s.FailedText() == h.address
				}
				count, atLeast := tally.Of(name)
				if !slices.EqualFunc(got[name], want, isRight) || count != len(want) || atLeast {
					t.Fatalf("seed %d: %s has %d incidents, want %s for %v of %v:\n%+v", seed, name, count, impact, want, h.failures, got[name])
				}
			}
		}
	}
}
