package config

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// expectsUp reports whether a service or template has policy.expect_up.
func expectsUp(n *syntax.Node) bool { return n.Get("policy").Has("expect_up") }

// againstExpectUp warns of keys of a service or template that expect_up overrules, or that defeat it.
func againstExpectUp(r *syntax.Report, v *rota.Service, n *syntax.Node, what string) {
	if v.Policy.ExpectUp == 0 {
		return
	}
	safety := n.Get("safety") // what is written for all services is meant for the others
	if at := safety.Get("fail_open_below"); at != nil {
		r.Warn(at.At, "remove it", "%s: fail_open_below has no effect with expect_up: health counts while one endpoint is up", what)
	}
	if at := safety.Get("min_published"); at != nil && v.Safety.MinPublished > 1 {
		r.Warn(at.At, "remove it", "%s: min_published has no effect with expect_up: health counts while one endpoint is up", what)
	}
	if v.Safety.OnAllDown == rota.OnAllDownAll {
		r.Warn(safety.Get("on_all_down").PlaceOr(n.Get("policy").Get("expect_up").At), "write on_all_down: keep for this service",
			"%s: with on_all_down: all, clients also get the replicas while no endpoint is up", what)
	}
}

// againstStrictFailback refuses a service or template that is meant to run at one site, but sends clients to several.
func againstStrictFailback(r *syntax.Report, v *rota.Service, n *syntax.Node, what string) {
	if v.Policy.Failback.IsStrict() && hasPlace(v) {
		r.Fail(n.Get("policy").Get("failback").PlaceOr(n.At), "remove place and give the standby priority: 2, or write failback: manual",
			"%s: failback: strict cannot be combined with place, which lets several sites serve at the same time", what)
	}
}

// policyFits judges the policy of a configured service by its endpoints.
func policyFits(r *syntax.Report, v *rota.Service, n *syntax.Node, what string) {
	if v.Policy.Balance != "" {
		balanceFits(r, v, slices.Concat(v.Endpoints, v.ByName), n, what)
	}
	if v.Policy.Failback.TakesPerson() && !hasPlace(v) && !v.HasAliases() { // sites and aliases stand by without a priority
		all := slices.Concat(v.Endpoints, v.ByName)
		if len(all) > 0 && !slices.ContainsFunc(all, func(e rota.Endpoint) bool { return e.Priority != all[0].Priority }) {
			r.Warn(n.Get("policy").Get("failback").At, "give the standby a higher number, such as priority: 2",
				"%s: failback: %s has no effect: all endpoints have priority %d", what, v.Policy.Failback, all[0].Priority)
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
			r.Fail(n.Get("policy").Get("expect_up").At, "it counts for IPv4 and for IPv6 separately",
				"%s: expect_up is %d, and it has only %s", what, v.Policy.ExpectUp, humanize.Count(count[family], family+" endpoint"))
		}
	}
}

// againstBalance judges the keys of a service or template that balance and spill_above depend on.
func againstBalance(r *syntax.Report, v *rota.Service, n *syntax.Node, what string) {
	policy := n.Get("policy")
	if v.Policy.SpillAbove > 0 && !policy.Has("place") {
		r.Fail(policy.Get("spill_above").At, "add place: nearest, or remove it", "%s: spill_above moves clients between sites, which needs policy.place", what)
	}
	if v.Policy.SpillAbove > 0 && !policy.Has("balance") {
		r.Fail(policy.Get("spill_above").At, "add balance: cpu, or another load", "%s: spill_above needs policy.balance, which names the load", what)
	}
	if v.Policy.Balance != "" && v.Policy.Pick == rota.PickRotate {
		r.Fail(policy.Get("balance").At, "remove pick", "%s: balance changes weights, which pick: rotate ignores", what)
	}
}

// balanceFits judges whether the checks of a service or template measure its policy.balance.
func balanceFits(r *syntax.Report, v *rota.Service, endpoints []rota.Endpoint, n *syntax.Node, what string) {
	if v.Policy.Balance == "" {
		return
	}
	at := n.Get("policy").Get("balance").At
	if v.HasAliases() {
		r.Fail(at, "give the aliases fixed weights", "%s: balance cannot be used with aliases: rota cannot measure their load", what)
		return
	}
	var first rota.Gauge
	for i := range endpoints {
		e := &endpoints[i]
		switch g, check := e.Gauge(v.Policy.Balance); {
		case check < 0:
			r.Fail(at, gaugeAdvice(e, v.Policy.Balance), "%s: no check%s measures the load %q", what, ofEndpoint(e), short(v.Policy.Balance))
			return
		case i == 0:
			first = g
		case g.Percent != first.Percent:
			r.Fail(at, "write the limit in cores for all endpoints, or for none", "%s: the rule %s%s has another unit than that%s", what, g.Name, ofEndpoint(e), ofEndpoint(&endpoints[0]))
			return
		}
	}
	if limit := v.Policy.SpillAbove; first.Percent && limit > 0 && limit <= 1 {
		r.Warn(n.Get("policy").Get("spill_above").At, "write a percentage, such as 80%", "%s: %s is measured in percent, so clients spill above %g %%", what, first.Name, limit)
	}
}

// ofEndpoint names an endpoint after a noun. That of a template has no name.
func ofEndpoint(e *rota.Endpoint) string {
	switch {
	case e.Address.IsValid():
		return " of endpoint " + e.Address.String()
	case e.Name != "":
		return " of endpoint " + e.Name.Short()
	}
	return ""
}

// gaugeAdvice says what to do about a load that no check of an endpoint measures.
func gaugeAdvice(e *rota.Endpoint, balance string) string {
	advice := "name a rule of a node_exporter check such as cpu, a JSON pointer such as /load, or reported"
	switch {
	case balance == rota.BalanceReported:
		advice = "add a check of type agent"
	case strings.HasPrefix(balance, "/"):
		advice = "add json: {" + short(balance) + `: ">= 0"} to an HTTP check`
	case strings.HasPrefix(balance, "mem_free"):
		advice = "give a node_exporter check this rule with a percentage"
	}
	var names []string
	for _, u := range e.Checks {
		for _, g := range u.Check.Gauges() {
			names = append(names, g.Name)
		}
	}
	if len(names) > 0 {
		advice += "; its checks measure " + humanize.Few(names, ", ")
	}
	return advice
}

// unbalanced warns if clients cannot follow the load. others are the publishers without weights.
func (x *crossChecker) unbalanced(v *rota.Service, others []string) {
	at, _ := x.placeOf(v.Name)
	const advice = "let rota's own name server answer for it"
	if v.Policy.SpillAbove > 0 && slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded }) {
		x.Warn(at, advice, "service %q: policy.spill_above has no effect in other name servers", v.Name.Short())
	}
	if v.Policy.Balance == "" || hasSRV(v) {
		return
	}
	if len(others) > 0 && v.Policy.Answers == 0 {
		x.Warn(at, "add answers: N to the policy, or "+advice, "service %q: policy.balance has no effect in %s: a DNS record has no weight", v.Name.Short(), publisherList(others))
	}
	if v.Policy.Answers == 0 && v.Policy.Pick != rota.PickSticky && slices.Contains(v.Publish, rota.Embedded) {
		x.Warn(at, "add answers: 1 to the policy"+priceOfOneAnswer,
			"service %q: with all addresses in each answer, policy.balance decides only which comes first, and resolvers and clients change the order", v.Name.Short())
	}
}
