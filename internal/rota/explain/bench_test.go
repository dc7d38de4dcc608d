package explain

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// Goal: at most 1 ms.
func BenchmarkExplain(b *testing.B) {
	s, _ := statetest.Grown(b, 100_000)
	n := s.ServiceList().Services()[5000].Name
	b.ReportAllocs()
	for b.Loop() {
		if x, ok := Answer(s, n, rota.TypeA); !ok || len(x.Endpoints) != 10 {
			b.Fatal("not explained")
		}
	}
}
