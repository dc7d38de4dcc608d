package config

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// expectsUp reports whether a service or template has policy.expect_up.
func expectsUp(n *node) bool { return n.get("policy").has("expect_up") }

// againstExpectUp warns of keys of a service or template that expect_up overrules, or that defeat it.
func againstExpectUp(r *report, v *rota.Service, n *node, what string) {
	if v.Policy.ExpectUp == 0 {
		return
	}
	safety := n.get("safety") // what is written for all services is meant for the others
	if at := safety.get("fail_open_below"); at != nil {
		r.warn(at.at, "remove it", "%s: fail_open_below has no effect with expect_up: health counts while one endpoint is up", what)
	}
	if at := safety.get("min_published"); at != nil && v.Safety.MinPublished > 1 {
		r.warn(at.at, "remove it", "%s: min_published has no effect with expect_up: health counts while one endpoint is up", what)
	}
	if v.Safety.OnAllDown == rota.OnAllDownAll {
		r.warn(safety.get("on_all_down").placeOr(n.get("policy").get("expect_up").at), "write on_all_down: keep for this service",
			"%s: with on_all_down: all, clients also get the replicas while no endpoint is up", what)
	}
}

// policyFits judges the policy of a configured service by its endpoints.
func policyFits(r *report, v *rota.Service, n *node, what string) {
	if v.Policy.Failback == rota.FailbackManual {
		all := slices.Concat(v.Endpoints, v.ByName)
		if len(all) > 0 && !slices.ContainsFunc(all, func(e rota.Endpoint) bool { return e.Priority != all[0].Priority }) {
			r.warn(n.get("policy").get("failback").at, "give the standby a higher number, such as priority: 2",
				"%s: failback: manual has no effect: all endpoints have priority %d", what, all[0].Priority)
		}
	}
	if v.Policy.ExpectUp == 0 || len(v.ByName) > 0 { // a host name may have any number of addresses
		return
	}
	count := map[string]int{}
	for _, e := range v.Endpoints {
		switch {
		case e.Address.Is4():
			count["IPv4"]++
		case e.Address.Zone() == "":
			count["IPv6"]++
		}
	}
	for _, family := range sortedKeys(count) {
		if count[family] < v.Policy.ExpectUp {
			r.fail(n.get("policy").get("expect_up").at, "it counts for IPv4 and for IPv6 separately",
				"%s: expect_up is %d, and it has only %s", what, v.Policy.ExpectUp, humanize.Count(count[family], family+" endpoint"))
		}
	}
}
