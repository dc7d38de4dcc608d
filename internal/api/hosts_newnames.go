package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// checkNewNames returns an error if a registration would give rota a name that is in use in another DNS, or whose
// records cannot be read. A renewal, and a host that only joins an existing service, need no read.
func (s *Hosts) checkNewNames(ctx context.Context, st *state.State, e state.Event) error {
	r := e.Registrations[0]
	was, isKnown := st.Hosts().Registration(r.Template, r.Host)
	if s.judge == nil || isKnown && was.Problem == "" {
		return nil
	}
	next, err := stateAfter(st, e)
	if err != nil {
		return nil // The event is refused in any case, and appendOrTry says why.
	}
	host, _ := next.Hosts().Registration(r.Template, r.Host)
	waits := s.judge(ctx, r.Host, newNamesOf(host, st, next))
	if i := slices.IndexFunc(waits, func(w publish.Wait) bool { return w.Cause == publish.WaitForeign }); i >= 0 {
		return huma.NewError(http.StatusConflict, "host "+r.Host+" is not registered: "+waits[i].Text)
	}
	if len(waits) > 0 {
		return retryLater(huma.NewError(http.StatusServiceUnavailable, "host "+r.Host+" is not registered yet: "+waits[0].Text))
	}
	return nil
}

// newNamesOf returns the names that rota gets by the registration of a host, for each publisher of another DNS.
func newNamesOf(host state.Registered, before, after *state.State) map[string][]publish.NewName {
	out := map[string][]publish.NewName{}
	add := func(n publish.NewName, publishers []string) {
		for _, p := range publishers {
			if p != rota.Embedded {
				out[p] = append(out[p], n)
			}
		}
	}
	if v := after.Service(host.Service); v != nil && !before.ServiceList().Has(v.Name) {
		add(publish.NewNameOf(v), v.Publish)
	}
	record := publish.NewName{Name: host.Record}
	var publishers []string
	for _, t := range rota.AddressTypes {
		if c := after.Hosts().Claim(rota.Key{Name: host.Record, Type: t}); c != nil {
			record.Zone, publishers = c.Zone, c.Publish
			record.Data = append(record.Data, c.Set.Data...)
		}
	}
	add(record, publishers)
	return out
}
