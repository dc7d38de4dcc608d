package rest

import (
	"context"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

// A bulk write has many changes and no failover. It begins only while a part of each request limit is left, so that a failover in any zone of the
// account need not wait for the end of the period.
const (
	bulkFrom    = 6 // changes
	reservePart = 5 // a fifth; less than keptForChanges, or routine reads could stop bulk writes for ever
)

// markIfBulk returns the context with which the limits are checked for a batch.
func markIfBulk(ctx context.Context, b provider.Batch) context.Context {
	if provider.UrgencyOf(ctx).Interruption == nil || len(b.Changes) < bulkFrom {
		return ctx
	}
	return provider.WithPurpose(ctx, provider.PurposeBulk)
}

// checkReserve returns a reason if ctx is that of a bulk write which may not begin now.
func checkReserve(ctx context.Context, counts []*requestCount, server string, now time.Time) *provider.Reason {
	if provider.UrgencyOf(ctx).Purpose != provider.PurposeBulk {
		return nil
	}
	at := now
	notBefore := func(t time.Time) {
		if t.After(at) {
			at = t
		}
	}
	for _, c := range counts {
		for _, l := range c.Limits {
			if most := l.Most - l.Most/reservePart; l.Per >= time.Minute && len(c.sent) >= most {
				notBefore(c.sent[len(c.sent)-most].Add(l.Per + margin(l.Per)))
			}
		}
		for _, l := range c.left {
			if l.left < l.limit/reservePart {
				notBefore(l.until)
			}
		}
	}
	if !at.After(now) {
		return nil
	}
	r := limitReached(server, "the remaining requests are reserved for failovers; other changes continue at "+FormatTime(at, now), at, now)
	r.Reserved, r.Advice = true, ""
	return r
}
