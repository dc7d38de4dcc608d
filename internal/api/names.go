package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// NameLimit has the services that a token may read and change. *.DOMAIN stands for all names below the domain. nil allows all.
type NameLimit []rota.Name

// limitedOperations are those whose handlers keep to a NameLimit. A token that has one is refused at all others, so also at each new one.
var limitedOperations = strings.Fields(`whoami get-service list-services list-endpoints explain get-history propagation plan what-if
	list-overrides set-override lift-override failback failover end-failover list-definitions
	get-service-definition put-service-definition delete-service-definition get-endpoint-definition put-endpoint-definition delete-endpoint-definition`)

// allows reports whether a name is among them.
func (l NameLimit) allows(n rota.Name) bool {
	return l == nil || slices.ContainsFunc(l, func(p rota.Name) bool { return n == p || p.Label() == "*" && n.Parent().In(p.Parent()) })
}

func (c caller) limitText() string {
	return c.actor + " is limited to some names, which /api/v1/whoami lists"
}

// checkName refuses a name that the caller may not use.
func (c caller) checkName(n rota.Name) error {
	if c.names.allows(n) {
		return nil
	}
	return httpError(http.StatusForbidden, "%s: %s is not among them", c.limitText(), n.Short())
}

// checkMatch refuses a pattern of rota.Matcher that may name a service of others. To use only the caller's part of it would be wrong: who has drained an
// address believes that no client gets it. The errors name no other service.
func (c caller) checkMatch(st *rota.State, pattern string) error {
	if c.names == nil {
		return nil
	}
	if pattern == "" { // `rota status NAME` sends this, too
		return httpError(http.StatusForbidden, "%s, and this request is about all: use `rota explain NAME`, or the parameter match", c.limitText())
	}
	service, _, _ := strings.Cut(pattern, "/")
	n, err := rota.ParseName(service)
	if err != nil || strings.Contains(service, ":") || !c.names.allows(n) {
		return httpError(http.StatusForbidden, "%s: name one of them, as SERVICE or SERVICE/ADDRESS", c.limitText())
	}
	matched := st.Matcher().MatchServices(pattern)
	if len(matched) == 0 {
		return httpError(http.StatusNotFound, "%q names no endpoint", pattern)
	}
	for _, m := range matched { // the pattern may be a host, and an override counts for all names of a service
		if slices.ContainsFunc(st.Catalog().NamesOf(m), func(n rota.Name) bool { return !c.names.allows(n) }) {
			return httpError(http.StatusForbidden, "%s: %q also stands for other names", c.limitText(), pattern)
		}
	}
	return nil
}

// checkService is checkMatch for the name of one service.
func (c caller) checkService(st *rota.State, name string) error {
	if c.names == nil {
		return nil
	}
	n, err := rota.ParseName(name)
	if err != nil {
		return httpError(http.StatusUnprocessableEntity, "%v", err)
	}
	if c.names.allows(n) && !st.ServiceList().Has(n) {
		return httpError(http.StatusNotFound, "no service %s", n.Short())
	}
	return c.checkName(n)
}

// allowedOfExplained leaves out the other services that share a check.
func allowedOfExplained(l NameLimit, x *Explained) *Explained {
	own := func(short string) bool { return l.allows(rota.Name(short + ".")) }
	for i := range x.Now {
		x.Now[i].Services, x.Now[i].Trials = keep(x.Now[i].Services, own), keep(x.Now[i].Trials, own)
	}
	return x
}

// allowedOfPlans returns the part of plans that is about these names, as far as `rota ready --wait` needs it.
func allowedOfPlans(l NameLimit, plans []Plan) (out []Plan) {
	if l == nil {
		return plans
	}
	for _, p := range plans {
		if !l.allows(p.Zone) && !slices.ContainsFunc(l, func(n rota.Name) bool { return n.In(p.Zone) }) {
			continue
		}
		part := Plan{
			Publisher: p.Publisher, Zone: p.Zone,
			Changes:   keep(p.Changes, func(c rota.Change) bool { return l.allows(c.Key().Name) }),
			Unchanged: keep(p.Unchanged, func(s rota.RRset) bool { return l.allows(s.Name) }),
			Held:      keep(p.Held, func(h rota.HeldChange) bool { return l.allows(h.Change.Key().Name) }),
			Reasons:   keep(p.Reasons, func(r PlanReason) bool { return r.Name == "" || l.allows(r.Name) }),
		}
		for i, r := range part.Reasons {
			if r.Name == "" { // texts about the zone may have any name
				part.Reasons[i].Text = r.Code
			}
		}
		if p.Error != "" {
			part.Error = "there is no plan for this zone; a token that is not limited to names shows why"
		}
		out = append(out, part)
	}
	return out
}
