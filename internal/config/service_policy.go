package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

var policyKeys = []field{
	{
		key: "pick", doc: "weighted (default when weights differ), rotate, or sticky: one address, and the same for each network of clients.",
		shape: word("weighted", "sticky", "rotate"), bind: to(func(p *rota.Policy) any { return &p.Pick }),
	},
	{
		key: "answers", doc: "Most addresses in an answer, per family; never more than 100. Default: as many as fit into an answer over UDP, 1232 bytes; other name servers: 100.",
		shape: integer(1, 1000), bind: to(func(p *rota.Policy) any { return &p.Answers }),
	},
	{
		key: "slow_start", doc: "An endpoint that comes back after it was down reaches its weight over this time, in ten steps. Default: 0s, at once.",
		shape: orZero(duration(rota.MinSlowStart, rota.MaxSlowStart)), bind: to(func(p *rota.Policy) any { return &p.SlowStart }),
	},
	{
		key: "families", doc: "separate (default): IPv4 and IPv6 choose a priority each; together: if too few endpoints of one are up, both use the next priority.",
		shape: word("separate", "together"), bind: to(func(p *rota.Policy) any { return &p.Families }),
	},
	{
		key: "failback", doc: "automatic (default; also auto): a better priority is used as soon as it is up. " +
			"manual: after a failover, not before rota failback, unless no standby is up. strict: never before rota failback.",
		shape: word("automatic", "auto", "manual", "strict"),
		bind: by(func(_ *scope, n *syntax.Node, p *rota.Policy) {
			p.Failback = failbackOf(n.Text)
		}, func(p *rota.Policy) any { return string(p.Failback) }),
	},
	{
		key: "without_leader", doc: "failover: a node without a leader leaves what it finds down out of its own answers. keep: it keeps them. Default: failover; with failback: manual, keep.",
		shape: word(string(rota.WithoutLeaderFailover), string(rota.WithoutLeaderKeep)), bind: to(func(p *rota.Policy) any { return &p.WithoutLeader }),
	},
	{
		key: "expect_up", doc: "Number of endpoints of each address family that pass the checks when all is well, such as the 1 primary of a database. Default: all.",
		shape: integer(1, rota.MaxEndpoints), bind: to(func(p *rota.Policy) any { return &p.ExpectUp }),
	},
	{
		key: "place", doc: "nearest: a client gets the endpoints of the site that serves it, as sites says. Default: all clients get the same.",
		shape: word(string(rota.PlaceNearest)), hint: "write place: nearest, and the countries or networks of each site in sites.NAME.serves",
		bind: to(func(p *rota.Policy) any { return &p.Place }),
	},
	{
		key: "stay", doc: "true: clients get only their own site and its next, also when these are down. Default: false.",
		shape: boolean, hint: "true keeps clients at their own site and those in sites.NAME.next", bind: to(func(p *rota.Policy) any { return &p.Stay }),
	},
	{
		key: "balance", doc: "The load that weights even out: a rule of a node_exporter check such as cpu, a JSON pointer of an HTTP check such as /load, or reported (rota report --load).", shape: required,
		bind: to(func(p *rota.Policy) any { return &p.Balance }),
	},
	{
		key: "spill_above", doc: "Load of a site, such as 80% or 500, above which some of its clients go to their next site.",
		shape: scalar{want: "a percentage or a number", parse: parsed(parseLoad)},
		bind:  by(func(_ *scope, n *syntax.Node, p *rota.Policy) { p.SpillAbove, _ = parseLoad(n.Text) }, func(p *rota.Policy) any { return formatLoad(p.SpillAbove) }),
	},
	{key: "best_of", hint: "write balance: cpu, or the name of another measured load"},
}

// failbackOf reads the value of policy.failback.
func failbackOf(text string) rota.Failback {
	if f := rota.Failback(text); f == rota.FailbackManual || f == rota.FailbackStrict {
		return f
	}
	return rota.FailbackAutomatic
}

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

// tier is the endpoints of one address family and priority of a service: those that serve together.
type tier struct {
	t        rota.Type
	priority uint16
	site     string // only with place
}

func tierOf(v *rota.Service, e *rota.Endpoint, t rota.Type) tier {
	if hasPlace(v) {
		return tier{t, e.Priority, e.Site}
	}
	return tier{t: t, priority: e.Priority}
}

// answers warns of what the name servers that answer for a service cannot do with it: more endpoints than an answer holds, and weights.
func (x *crossChecker) answers() {
	publishers := publishersByName(x.c.Publishers)
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return !simpleAnswer(v) }) {
		x.answersOf(v, publishers)
	}
}

func publishersByName(all []Publisher) map[string]*Publisher {
	out := map[string]*Publisher{}
	for i := range all {
		out[all[i].Name] = &all[i]
	}
	return out
}

func (x *crossChecker) answersOf(v *rota.Service, publishers map[string]*Publisher) {
	others := slices.DeleteFunc(slices.Clone(v.Publish), func(p string) bool { return p == rota.Embedded })
	weights, most := map[tier][]uint32{}, map[rota.Type]int{}
	for _, e := range v.Endpoints {
		if e.Address.Zone() != "" {
			continue
		}
		at := tierOf(v, &e, rota.TypeAAAA)
		if e.Address.Is4() {
			at.t = rota.TypeA
		}
		weights[at] = append(weights[at], e.Weight)
		most[at.t] = max(most[at.t], len(weights[at]))
	}
	for _, e := range v.ByName {
		if at := tierOf(v, &e, rota.TypeA); e.Flattened {
			weights[at] = append(weights[at], e.Weight)
		}
	}
	for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		x.crowded(v, t, most[t], others)
	}
	others = slices.DeleteFunc(others, func(p string) bool { return publishers[p] != nil && publishers[p].writesWeights(v) })
	if !hasSRV(v) { // SRV records have the weights
		x.unweighted(v, weights, others)
	}
	x.unkept(v, others)
	x.unbalanced(v, others)
}

// ServiceWarner gives discovered and registered services the warnings about their answers that those of the file get.
type ServiceWarner struct{ publishers []Publisher }

// ServiceWarner returns a warner that does not keep the rest of the configuration in memory.
func (c *Config) ServiceWarner() ServiceWarner { return ServiceWarner{c.Publishers} }

// MayWarn reports whether services with these settings can have a warning. It is a filter for state.ServiceList.Like.
func (ServiceWarner) MayWarn(v *rota.Service) bool { return !simpleAnswer(v) }

// Warnings returns the warnings for a service, each with its advice.
func (w ServiceWarner) Warnings(v *rota.Service) (out []string) {
	if !w.MayWarn(v) {
		return nil
	}
	report := syntax.NewReport()
	report.WithoutLines = true
	report.OnWarning = func(_ syntax.Place, hint, message string) { out = append(out, message+" ("+hint+")") }
	x := &crossChecker{Report: report, placeOf: func(rota.Name) (syntax.Place, bool) { return syntax.Place{}, false }}
	x.answersOf(v, publishersByName(w.publishers))
	return out
}

// simpleAnswer reports whether there is nothing to warn of, whoever answers. That is so for most services.
func simpleAnswer(v *rota.Service) bool {
	return len(v.Endpoints) <= rota.MaxAnswer && v.Policy.SlowStart == 0 && v.Policy.Balance == "" && v.Policy.Pick != rota.PickRotate && !v.HasFlattened() &&
		!slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Weight != v.Endpoints[0].Weight })
}

// refusesMore is why no answer should hold more than rota.MaxAnswer records of a type.
const refusesMore = "resolvers such as BIND answer SERVFAIL for more"

// crowded warns of a service with more endpoints of one type and priority than an answer holds, where they do not take turns or where the
// policy asks for more.
func (x *crossChecker) crowded(v *rota.Service, t rota.Type, n int, others []string) {
	switch at, _ := x.placeOf(v.Name); {
	case n <= rota.MaxAnswer:
	case v.Policy.Answers > rota.MaxAnswer:
		x.Warn(at, fmt.Sprintf("write answers: %d", rota.MaxAnswer), "service %q: an answer holds at most %d addresses, not the %d of policy.answers: %s",
			v.Name.Short(), rota.MaxAnswer, v.Policy.Answers, refusesMore)
	case len(others) > 0 && v.Policy.Answers == 0:
		x.Warn(at, "split the service, or let rota's own name server answer for it: there all take turns",
			"service %q has %d %s endpoints, and %s gets %d of them: %s. The others are published only when some of those fail",
			v.Name.Short(), n, t, publisherList(others), rota.MaxAnswer, refusesMore)
	}
}

// priceOfOneAnswer ends each advice to write `answers: 1`.
const priceOfOneAnswer = "; but then clients have no second address to try when a server fails"

// unweighted warns of weights that clients do not go by.
func (x *crossChecker) unweighted(v *rota.Service, weights map[tier][]uint32, others []string) {
	differ, together := false, false // together: in one answer, where only their order tells them apart
	for at, ws := range weights {
		ws = slices.DeleteFunc(ws, func(w uint32) bool { return w == 0 }) // it serves when no other does, which every DNS can say
		if len(ws) > 0 && slices.Min(ws) != slices.Max(ws) {
			differ = true
			together = together || v.Policy.FitInAnswer(at.t, rota.AnswerOverhead(v.Name)) >= len(ws)
		}
	}
	at, _ := x.placeOf(v.Name)
	if differ && len(others) > 0 {
		x.Warn(at, "let rota's own name server answer for it, or leave the weights out",
			"service %q: its endpoints have different weights, which %s cannot write: a DNS record has no weight, and clients get each address alike",
			v.Name.Short(), publisherList(others))
	}
	if together && slices.Contains(v.Publish, rota.Embedded) && v.Policy.Pick != rota.PickRotate && v.Policy.Pick != rota.PickSticky {
		x.Warn(at, "write policy: {answers: 1}"+priceOfOneAnswer,
			"service %q: its endpoints have different weights and are together in each answer: weights decide only which comes first, and resolvers and clients change the order",
			v.Name.Short())
	}
}

// unkept warns of policies that only rota's own name server can keep.
func (x *crossChecker) unkept(v *rota.Service, others []string) {
	if len(others) == 0 {
		return
	}
	var lost []string
	standby := slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Priority != v.Endpoints[0].Priority })
	if v.Policy.SlowStart > 0 && standby && v.Policy.Pick != rota.PickRotate {
		at, _ := x.placeOf(v.Name)
		x.Warn(at, "leave it out if two priorities must not serve together",
			"service %q: during policy.slow_start, %s has the addresses of two priorities, because a DNS record has no weight", v.Name.Short(), publisherList(others))
	} else if v.Policy.SlowStart > 0 {
		lost = append(lost, "policy.slow_start")
	}
	if v.Policy.Pick == rota.PickRotate {
		lost = append(lost, "policy.pick")
	}
	if len(lost) == 0 {
		return
	}
	at, _ := x.placeOf(v.Name)
	x.Warn(at, "let rota's own name server answer for it, which keeps them, or leave them out",
		"service %q: %s without effect in %s: a DNS record has no weight, and the name server there decides the order",
		v.Name.Short(), strings.Join(lost, " and ")+map[bool]string{true: " is", false: " are"}[len(lost) == 1], publisherList(others))
}

func publisherList(names []string) string {
	if len(names) == 1 {
		return fmt.Sprintf("publisher %q", names[0])
	}
	return "each of the publishers " + strings.Join(names, ", ")
}

// needsChoice returns the settings of a service that need a choice for each query. weights and place say what the DNS in question can choose by.
func needsChoice(v *rota.Service, weights, place bool) (lost []string) {
	add := func(setting string, has bool) {
		if has {
			lost = append(lost, setting)
		}
	}
	lastWeight, differ := map[uint16]uint32{}, false // by priority
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		if e.Weight > 0 {
			differ = differ || lastWeight[e.Priority] != 0 && lastWeight[e.Priority] != e.Weight
			lastWeight[e.Priority] = e.Weight
		}
	}
	add("weights", !weights && differ && v.Policy.Pick != rota.PickRotate)
	add("policy.place", !place && hasPlace(v))
	add("policy.pick: sticky", v.Policy.Pick == rota.PickSticky)
	add("policy.balance", !weights && v.Policy.Balance != "" && (v.Policy.Answers == 0 || !v.PublishesElsewhere()))
	add("policy.slow_start", !weights && v.Policy.SlowStart > 0)
	return lost
}

// LostAtSecondaries returns the settings of a service that have no effect at the secondaries of rota's own name server.
func LostAtSecondaries(v *rota.Service) []string {
	lost := needsChoice(v, false, false)
	if takesTurns(v) {
		lost = append(lost, "the rotation of policy.answers")
	}
	return lost
}

// takesTurns reports whether more endpoints of a service may serve together than one answer has.
func takesTurns(v *rota.Service) bool {
	if v.Policy.Answers == 0 || v.Policy.Pick == rota.PickSticky || v.Policy.ExpectUp > 0 && v.Policy.ExpectUp <= v.Policy.Answers {
		return false
	}
	sizes := map[tier]int{}
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		at := tierOf(v, &e, rota.TypeA)
		if e.Address.Is6() {
			at.t = rota.TypeAAAA
		}
		if sizes[at]++; sizes[at] > v.Policy.Answers {
			return true
		}
	}
	return false
}
