package nameserver

import (
	"math"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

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
