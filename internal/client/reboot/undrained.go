package reboot

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
)

// Machine is what the unit knows about the server on which it runs.
type Machine struct {
	Addresses []netip.Addr
	Matches   []string // of the enabled instances of the unit
}

// checkUndrained returns a warning for the end of the status if a reboot would surprise the clients of some endpoints.
// That happens when a server gets a further address, for example of IPv6, and nobody thinks of the unit.
func (u Unit) checkUndrained(ctx context.Context) string {
	undrained, err := u.undrained(ctx)
	switch {
	case err != nil:
		return fmt.Sprintf("; the other addresses of this machine were not checked: %v", err)
	case len(undrained) == 0:
		return ""
	}
	return "; WARNING: no enabled instance of this unit drains " + few(undrained) + " on this machine"
}

// undrained returns the endpoints that have an address of this machine, and that no enabled instance matches.
func (u Unit) undrained(ctx context.Context) ([]rota.EndpointID, error) {
	machine, err := u.ReadMachine()
	if err != nil {
		return nil, err
	}
	cl, err := u.Connect()
	if err != nil {
		return nil, err
	}
	defer cl.Close()

	var addresses []string
	for _, a := range machine.Addresses {
		if a.IsGlobalUnicast() { // every machine has the loopback addresses
			addresses = append(addresses, a.String())
		}
	}
	here, err := matchedByAny(ctx, cl, addresses)
	if err != nil {
		return nil, err
	}
	drained, err := matchedByAny(ctx, cl, machine.Matches)
	if err != nil {
		return nil, err
	}
	isDrained := make(map[rota.EndpointID]bool, len(drained))
	for _, id := range drained {
		isDrained[id] = true
	}
	return slices.DeleteFunc(here, func(id rota.EndpointID) bool { return isDrained[id] }), nil
}

func matchedByAny(ctx context.Context, cl *client.Client, matches []string) (ids []rota.EndpointID, _ error) {
	for _, match := range matches {
		endpoints, err := Server{Client: cl, Match: match}.endpoints(ctx, cl.Get)
		if err != nil && !client.NotFound(err) {
			return nil, err
		}
		for _, e := range endpoints {
			ids = append(ids, rota.EndpointID{Service: rota.Name(e.Service + "."), Address: e.Endpoint})
		}
	}
	return ids, nil
}
