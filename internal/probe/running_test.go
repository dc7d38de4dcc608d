package probe

import (
	"context"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// runProber runs p until the test ends.
func runProber(t *testing.T, p *Prober) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = p.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
}

func count(p *Prober, s rota.Status) (n int) {
	for _, k := range p.Stats().Kinds {
		for _, r := range k.Results {
			if r.Status == s {
				n += int(r.Count)
			}
		}
	}
	return n
}
