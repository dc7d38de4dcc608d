package rfc2136

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Limits of the look at names that may need a CNAME. A failover may be waiting for the read to end.
const (
	aliasesPerRead = 20
	aliasesWithin  = time.Second
)

// refusedAliases returns Reading.NoAlias. A routine read asks again for some of the names.
func (b *Backend) refusedAliases(ctx context.Context, zone rota.Name, keys []rota.Key) map[rota.Name]*provider.Reason {
	var names []rota.Name
	for _, k := range keys {
		if k.Type == rota.TypeCNAME {
			names = append(names, k.Name)
		}
	}
	if len(names) > 0 && provider.IsRoutine(ctx) {
		ctx, cancel := context.WithTimeout(ctx, aliasesWithin)
		defer cancel()
		isOurs := func(k rota.Key) bool { return slices.Contains(keys, k) }
		first := rand.IntN(len(names))
		for i := 0; i < min(len(names), aliasesPerRead) && ctx.Err() == nil; i++ {
			name := names[(first+i)%len(names)]
			if err := b.checkNewCNAME(ctx, zone, name, isOurs); err == nil {
				b.noAlias.Delete(name)
			} else if r := provider.ReasonOf(err); r.Code == provider.CodeOther {
				b.noAlias.Store(name, r)
			}
		}
	}
	out := map[rota.Name]*provider.Reason{}
	for _, name := range names {
		if r, ok := b.noAlias.Load(name); ok {
			out[name] = r.(*provider.Reason)
		}
	}
	return out
}
