package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// ignoredWrites is the Backend of one zone. Each write replaces the fence, so a write that starts from the fence that
// an accepted one has replaced shows that the DNS ignores writes. It is not sent until pause is over: it would use up
// the provider's limits. Only one goroutine uses an ignoredWrites.
type ignoredWrites struct {
	provider.Backend
	pause time.Duration

	replaced []string  // the fence before the last accepted write
	until    time.Time // the end of the pause after it; zero once another fence was seen
}

// Read ends the pause if the fence has changed. The old one may come back with a backup, which is no ignored write.
func (w *ignoredWrites) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	have, err := w.Backend.Read(ctx, zone, keys)
	if err == nil && slices.Contains(keys, provider.FenceKey(zone)) && !slices.Equal(provider.FindRRset(have.Sets, provider.FenceKey(zone)).Data, w.replaced) {
		w.endPause()
	}
	return have, err
}

// Write writes, unless the last write was ignored a short time ago.
func (w *ignoredWrites) Write(ctx context.Context, b provider.Batch) (int, error) {
	if time.Now().Before(w.until) && slices.Equal(b.Fence.Old.Data, w.replaced) {
		return 0, provider.FenceNotApplied(b.Zone)
	}
	n, err := w.Backend.Write(ctx, b)
	if err == nil || provider.ReasonOf(err).Code == provider.CodeNotApplied {
		w.replaced, w.until = b.Fence.Old.Data, time.Now().Add(w.pause)
	}
	return n, err
}

func (w *ignoredWrites) endPause() { w.until = time.Time{} }
