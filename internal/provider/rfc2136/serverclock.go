package rfc2136

import (
	"context"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// ClockDifference returns how far the clock of the server is ahead of ours, by the time in a signed answer. It returns false if there is no key. If the clocks
// are too far apart for signatures, the error says so.
func (b *Backend) ClockDifference(ctx context.Context, zone rota.Name) (time.Duration, bool, error) {
	if b.o.Key == nil {
		return 0, false, nil
	}
	answer, _, err := b.ask(ctx, b.writes, query(zone, rota.TypeSOA))
	if err != nil {
		return 0, false, err
	}
	tsig := answer.IsTsig()
	if tsig == nil {
		return 0, false, nil
	}
	return time.Unix(int64(tsig.TimeSigned), 0).Sub(time.Now().Truncate(time.Second)), true, nil
}
