package firststeps

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

// LooseHost is a host name that the check of a service asks for, and that is neither a service nor an alias of one.
type LooseHost struct {
	Name       rota.Name
	Service    *rota.Service
	CanBeAlias bool // it is known not to be the apex of a zone

	// Redirected has the addresses of the name, if an endpoint was seen to redirect the service's own name to it.
	Redirected []netip.Addr
}

// Finding returns a risk if clients are known to be sent to the name, and from there to an endpoint that may fail.
// Otherwise nothing shows that clients use the name, so it is only listed.
func (h LooseHost) Finding() Finding {
	host, service := h.Name.Short(), h.Service.Name.Short()
	add := "`rota init " + host + " --add`"
	alias := "`" + h.Name.String() + " CNAME " + h.Service.Name.String() + "`"
	f := Finding{About: service, Condition: rota.ConditionWrite}
	server, isEndpoint := h.endpointReached()
	if !isEndpoint {
		f.NotTried = true
		f.Text = "the check asks for " + host + ", but the resolver shows no CNAME record from that name to the service"
		f.Cure = "if clients use that name, and it does not follow a failover in another way, make it a service with " + add
		if h.CanBeAlias {
			f.Cure = "if clients use that name, they need " + alias + " to follow a failover; " +
				"do not add that record if the name must always lead to one particular server"
		}
		return f
	}
	f.Doubt, f.Cause, f.Severity = true, readiness.UnmanagedRecord, readiness.Risk
	f.Text = "it redirects clients to " + host + ", which rota does not manage, and which would still point to " +
		server.String() + " after that server has failed"
	f.Cure = "make that name a service with " + add + " and the same servers"
	if h.CanBeAlias {
		f.Cure += ", or replace its records with " + alias
	}
	if h.Service.AcceptsRisk(f.Condition) {
		f.Doubt, f.Cure = false, rota.RiskIsAccepted
	}
	return f
}

// endpointReached returns the first endpoint at which redirected clients arrive, if the service could leave it.
func (h LooseHost) endpointReached() (netip.Addr, bool) {
	for _, e := range h.Service.Endpoints {
		if slices.Contains(h.Redirected, e.Address) && !e.Alias && !hasOneServer(h.Service) {
			return e.Address, true
		}
	}
	return netip.Addr{}, false
}

// OwnFrontPages returns the requests that show where the web servers of a service send clients who ask for the service's
// own name. They have none of the check's header fields and credentials, which are meant for another host.
func OwnFrontPages(v *rota.Service) (out []rota.Target) {
	servers, c := readiness.WebServers(v)
	if c == nil {
		return nil
	}
	front := frontPage(c, v.Name.Short())
	kinds := webSchemes
	if kinds[c.Port] == "" {
		kinds = map[uint16]rota.Kind{c.Port: c.Kind}
	}
	for port, kind := range kinds {
		page := front
		page.Kind, page.Port = kind, port
		if kind == c.Kind {
			page.Verify, page.CA = c.Verify, c.CA
		}
		for _, e := range servers {
			out = append(out, rota.NewTarget(e.Address, page))
		}
	}
	return out
}
