package foundservices

import (
	"context"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// serviceWarningsEvery limits how often all services are examined while the state keeps changing.
const serviceWarningsEvery = 10 * time.Second

// maxServiceWarnings keeps a template that warns for each of its services from flooding the log.
const maxServiceWarnings = 100

// logServiceWarnings logs the warnings of services that discovery or registration has made, until ctx ends.
// It logs a warning once while it lasts.
func (ds *Sources) logServiceWarnings(ctx context.Context, cfg *config.Config) {
	if len(cfg.TargetFiles)+len(cfg.Kubernetes)+len(cfg.Spec.Registers) == 0 {
		return
	}
	logged := map[string]bool{}
	for {
		changed, current := ds.o.Raft.Changed(), map[string]bool{}
		for _, warning := range serviceWarnings(cfg.ServiceWarner(), ds.o.Raft.State()) {
			if !logged[warning] {
				ds.o.Log.Warn("a discovered service does not answer as its settings ask", "warning", warning)
			}
			current[warning] = true
		}
		logged = current
		select {
		case <-ctx.Done():
		case <-changed:
		}
		if clock.Pause(ctx, serviceWarningsEvery, nil) != nil {
			return
		}
	}
}

// serviceWarnings leaves out the services that only the file or the API defines, because both give their own warnings.
func serviceWarnings(warner config.ServiceWarner, st *state.State) (out []string) {
	catalog := st.Catalog()
	for v := range st.ServiceList().Like(warner.MayWarn) {
		isWritten := catalog.ConfiguredServices().Has(v.Name) || catalog.Added().Named(v.Name).With(nil) != nil
		if isWritten && !v.Shared {
			continue
		}
		if out = append(out, warner.Warnings(v)...); len(out) >= maxServiceWarnings {
			break
		}
	}
	return out
}
