package api

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// limitedOperations are those whose handlers keep to a NameLimit. A token that has one is refused at all others, so also at each new one.
var limitedOperations = strings.Fields(`whoami get-service list-services list-endpoints explain get-history get-answers propagation get-progress plan what-if
	list-overrides set-override lift-override failback failover end-failover shift end-shift list-definitions list-incidents get-availability
	get-service-definition put-service-definition delete-service-definition get-endpoint-definition put-endpoint-definition delete-endpoint-definition`)

// allowedOfExplained leaves out the other services that share a check.
func allowedOfExplained(l auth.NameLimit, x *status.Explained) *status.Explained {
	own := func(short string) bool { return l.Allows(rota.Name(short + ".")) }
	for i := range x.Now {
		x.Now[i].Services, x.Now[i].Trials = immutable.Filter(x.Now[i].Services, own), immutable.Filter(x.Now[i].Trials, own)
	}
	return x
}

// allowedOfPlans returns the part of plans that is about these names, as far as `rota ready --wait` needs it.
func allowedOfPlans(l auth.NameLimit, plans []Plan) (out []Plan) {
	if l == nil {
		return plans
	}
	for _, p := range plans {
		if !l.Allows(p.Zone) && !slices.ContainsFunc(l, func(n rota.Name) bool { return n.In(p.Zone) }) {
			continue
		}
		part := Plan{
			Publisher: p.Publisher, Zone: p.Zone,
			Changes:   immutable.Filter(p.Changes, func(c rota.Change) bool { return l.Allows(c.Key().Name) }),
			Unmanaged: immutable.Filter(p.Unmanaged, func(s rota.RRset) bool { return l.Allows(s.Name) }),
			Unchanged: immutable.Filter(p.Unchanged, func(s rota.RRset) bool { return l.Allows(s.Name) }),
			Held:      immutable.Filter(p.Held, func(h rota.HeldChange) bool { return l.Allows(h.Change.Key().Name) }),
			Reasons:   immutable.Filter(p.Reasons, func(r PlanReason) bool { return r.Name == "" || l.Allows(r.Name) }),
		}
		for i, r := range part.Reasons {
			if r.Name == "" { // texts about the zone may have any name
				part.Reasons[i].Text = string(r.Code)
			}
		}
		if p.Error != "" {
			part.Error = "there is no plan for this zone; a token that is not limited to names shows why"
		}
		out = append(out, part)
	}
	return out
}
