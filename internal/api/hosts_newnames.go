package api

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// registerAgainAfter is how soon an agent repeats a registration whose addresses were accepted only in part. The rest
// then follows an import by itself, and a restarted node learns again what waits.
const registerAgainAfter = time.Minute

// judgeNewNames returns the names and address families that a registration would give to rota, but that are in use in
// another DNS, or whose records cannot be read. A renewal needs no read, and neither does a host that only adds
// addresses to the families of an existing service.
func (s *Hosts) judgeNewNames(ctx context.Context, st *state.State, e state.Event) []publish.Wait {
	r := e.Registrations[0]
	was, isKnown := st.Hosts().Registration(r.Template, r.Host)
	isRegistered := isKnown && was.Problem == ""
	if s.judge == nil || isRegistered && slices.Equal(was.Addresses, r.Sorted().Addresses) {
		return nil
	}
	next, err := stateAfter(st, e)
	if err != nil {
		return nil // The event is refused in any case, and appendOrTry says why.
	}
	host, _ := next.Hosts().Registration(r.Template, r.Host)
	return s.judge(ctx, r.Host, newNamesOf(host, isRegistered, st, next))
}

// acceptedAddresses returns the addresses of a host that do not have to wait.
func acceptedAddresses(addresses []netip.Addr, waits []publish.Wait) []netip.Addr {
	return immutable.WithoutFunc(addresses, func(a netip.Addr) bool {
		return slices.ContainsFunc(waits, func(w publish.Wait) bool { return w.Family == 0 || w.Family == rota.AddressType(a) })
	})
}

// refuseHost returns an error if all addresses of a host have to wait. The error asks the host to repeat its request,
// unless only a person can end the wait.
func refuseHost(r rota.Registration, waits []publish.Wait) error {
	blocksAll := func(waits []publish.Wait) bool {
		return len(waits) > 0 && len(acceptedAddresses(r.Addresses, waits)) == 0
	}
	if inUse := immutable.Filter(waits, isInUse); blocksAll(inUse) {
		return huma.NewError(http.StatusConflict, "host "+r.Host+" is not registered: "+inUse[0].Text)
	}
	if blocksAll(waits) {
		why := immutable.WithoutFunc(waits, isInUse)[0].Text
		return retryLater(huma.NewError(http.StatusServiceUnavailable, "host "+r.Host+" is not registered yet: "+why))
	}
	return nil
}

func isInUse(w publish.Wait) bool { return w.Cause == publish.WaitForeign }

// noteWaitingFamily tells a host that only one of its address families was accepted. If the other family waits only for
// a read, it returns an error instead, so that the host repeats its request.
func (r *RegisterReply) noteWaitingFamily(waits []publish.Wait) error {
	inUse := immutable.Filter(waits, isInUse)
	if len(inUse) == 0 {
		why := "only some addresses of host " + r.Host + " are registered so far: " + waits[0].Text
		return retryLater(huma.NewError(http.StatusServiceUnavailable, why))
	}
	for _, w := range inUse {
		r.Notes = append(r.Notes, "some addresses are left out, because "+w.Text+". Then register the host again")
	}
	r.Renew = min(cmp.Or(r.Renew, registerAgainAfter), registerAgainAfter)
	return nil
}

// newNamesOf returns the names and address families that rota gets by the registration of a host, for each publisher of
// another DNS.
func newNamesOf(host state.Registered, wasRegistered bool, before, after *state.State) map[string][]publish.NewName {
	out := map[string][]publish.NewName{}
	add := func(n publish.NewName, isNew bool, publishers []string) {
		if !isNew {
			n.Family = before.MissingFamily(n.Name)
			isOfFamily := func(a netip.Addr) bool { return rota.AddressType(a) == n.Family }
			if !slices.ContainsFunc(host.Addresses, isOfFamily) {
				return
			}
		}
		for _, p := range publishers {
			if p != rota.Embedded {
				out[p] = append(out[p], n)
			}
		}
	}
	if v := after.Service(host.Service); v != nil {
		add(publish.NewNameOf(v), !before.ServiceList().Has(v.Name), v.Publish)
	}
	record := publish.NewName{Name: host.Record}
	var publishers []string
	for _, t := range rota.AddressTypes {
		if c := after.Hosts().Claim(rota.Key{Name: host.Record, Type: t}); c != nil {
			record.Zone, publishers = c.Zone, c.Publish
			record.Data = append(record.Data, c.Set.Data...)
		}
	}
	add(record, !wasRegistered, publishers)
	return out
}
