package rota

import (
	"slices"
	"time"
)

// FailoverCondition names one of the things that a failover depends on. Package readiness judges them, and the key
// accept_risks of a service lists those whose risks its owner has chosen.
type FailoverCondition string

// The conditions of a failover.
const (
	ConditionCheck      FailoverCondition = "check"      // the check reaches the application
	ConditionStandby    FailoverCondition = "standby"    // another endpoint would serve
	ConditionNode       FailoverCondition = "node"       // rota survives the failure, and can decide
	ConditionDNS        FailoverCondition = "dns"        // the DNS survives the failure
	ConditionWrite      FailoverCondition = "write"      // every node that may lead can write
	ConditionDelegation FailoverCondition = "delegation" // clients ask the DNS that rota writes
	ConditionTTL        FailoverCondition = "ttl"        // clients follow soon
)

// FailoverConditions returns all conditions, in the order in which a failover needs them.
func FailoverConditions() []FailoverCondition {
	return []FailoverCondition{
		ConditionCheck, ConditionStandby, ConditionNode, ConditionDNS, ConditionWrite, ConditionDelegation, ConditionTTL,
	}
}

// AcceptsRisk reports whether the owner of the service has accepted the risks of a condition.
func (v *Service) AcceptsRisk(c FailoverCondition) bool { return slices.Contains(v.AcceptRisks, c) }

// Risk is a reason why a failover may not work. `rota validate` reads the file, `rota test` simulates failures, and
// `rota doctor` asks the real servers. Each therefore finds other risks, but all take their judgment from one table.
type Risk struct {
	Cause     string            // a sentence for the manual
	Condition FailoverCondition // its word in accept_risks
	Limit     uint32            // the risk begins above this TTL, in seconds; 0: it is not about the TTL
	Cure      string            // empty: the cure depends on the evidence, so the command that has the evidence words it

	Validate, Test, Doctor RiskReport // the zero value: the command does not report the risk
}

// RiskReport says how one command reports a risk.
type RiskReport struct {
	// Code is the command's name for the risk. The codes of `rota test` and `rota doctor` are released, and never change.
	// Rows that share a code have the same condition, and a search by that code finds the first of them.
	Code string

	// Counts is set if the risk fails the command, for validate and doctor with --strict. Otherwise it is a note.
	Counts bool
}

func counted(code string) RiskReport { return RiskReport{Code: code, Counts: true} }

func noted(code string) RiskReport { return RiskReport{Code: code} }

// The codes of the warnings of `rota validate` that are risks.
const (
	WarnNoCheck      = "no check"
	WarnNoSecondSite = "no second site"
	WarnMaxChange    = "max_change"
	WarnAllOut       = "all out"
	WarnLongTTL      = "long TTL"
)

const (
	// UsualTTL is the longest TTL, in seconds, that no command reports.
	UsualTTL = 60
	// LongestTTL is the longest TTL that fails no command. It is the lowest TTL that many DNS hosts allow.
	LongestTTL = 300
	// LongestNotice is the longest time to notice a failure that fails no command.
	LongestNotice = LongestTTL * time.Second
)

const (
	cureNoCheck    = "add a required check that connects to the application, such as `check: https://{}/`"
	cureBlindCheck = "add a required check that reads an answer from the application, such as `check: https://{}/`, " +
		"or for a database a plugin that logs in (`type: exec`)"
	cureLongTTL = "write `ttl: 60s` or less"
)

// RiskIsAccepted is shown in place of the cure of an accepted risk.
const RiskIsAccepted = "accept_risks accepts this"

// risks is the table. A file that passes a command must also pass it in later releases, because deployments run these
// commands. So a report may become a note, but no existing row may begin to count. A new row may count only for doctor.
var risks = []Risk{
	{
		Cause: "The service has no check.", Condition: ConditionCheck, Cure: cureNoCheck,
		Validate: counted(WarnNoCheck), Test: counted("unnoticed"), Doctor: counted("no_check"),
	},
	{
		Cause: "No required check fails when an endpoint stops answering.", Condition: ConditionCheck, Cure: cureNoCheck,
		Test: counted("unnoticed"), Doctor: counted("no_check"),
	},
	{
		Cause: "The check asks only the machine, as a ping does.", Condition: ConditionCheck, Cure: cureBlindCheck,
		Test: counted("unnoticed"), Doctor: counted("only_machine"),
	},
	{
		Cause: "The check only opens a connection, as `tcp://` does.", Condition: ConditionCheck, Cure: cureBlindCheck,
		Test: counted("unnoticed"), Doctor: noted("not_tried"),
	},
	{Cause: "The check sees only a redirect, as a proxy sends it.", Condition: ConditionCheck, Doctor: counted("only_redirect")},
	{Cause: "The check reaches only a login page, or a redirect to another path on the same host.", Condition: ConditionCheck, Doctor: noted("not_tried")},
	{Cause: "A rule of the check cannot be applied.", Condition: ConditionCheck, Doctor: counted("partly_examined")},
	{Cause: "No endpoint passes the check.", Condition: ConditionCheck, Doctor: counted("check_never_passes")},
	{Cause: "rota gets no verdict on an endpoint.", Condition: ConditionCheck, Doctor: counted("no_verdict")},

	{
		Cause: "No other endpoint can take over the clients.", Condition: ConditionStandby,
		Test: counted("no-spare"), Doctor: counted("no_standby"),
	},
	{
		Cause: "No other endpoint can take over IPv6, and you have set on_all_down to keep.", Condition: ConditionStandby,
		Test: noted("no-spare"), Doctor: counted("no_standby"),
	},
	{
		Cause: "Some clients have no second site, because the other sites serve only networks.", Condition: ConditionStandby,
		Validate: counted(WarnNoSecondSite), Test: counted("no-spare"), Doctor: counted("no_standby"),
	},
	{
		Cause: "One failure causes a panic.", Condition: ConditionStandby,
		Test: counted("panic"), Doctor: counted("no_standby"),
	},
	{
		Cause: "Your `max_change` holds back the removal of one address or site.", Condition: ConditionStandby,
		Validate: counted(WarnMaxChange), Test: counted("held"), Doctor: noted("not_tried"),
	},
	{Cause: "A failover overloads a site.", Condition: ConditionStandby, Test: counted("overload")},
	{
		Cause: "The next failover needs a standby that is down, or that a command keeps out.", Condition: ConditionStandby,
		Doctor: counted("standby_down"),
	},
	{
		Cause: "The next failover needs a standby that has `state: maintenance`.", Condition: ConditionStandby,
		Test: counted("no-spare"), Doctor: counted("standby_down"),
	},
	{
		Cause: "All endpoints have `state: maintenance`.", Condition: ConditionStandby,
		Validate: counted(WarnAllOut), Test: counted("no-spare"), Doctor: counted("standby_down"),
	},
	{
		Cause: "The standby has a private address, and Cloudflare proxies the name.", Condition: ConditionStandby,
		Doctor: counted("standby_refused"),
	},
	{Cause: "A certificate is about to expire.", Condition: ConditionStandby, Doctor: counted("certificate_ends")},
	{Cause: "The check refuses a certificate.", Condition: ConditionStandby, Doctor: counted("certificate_refused")},

	{
		Cause: "rota loses its only node, its majority or its quorum together with an endpoint.", Condition: ConditionNode,
		Test: counted("no-majority"), Doctor: counted("node_on_endpoint"),
	},
	{Cause: "Too many nodes or agents are down now.", Condition: ConditionNode, Doctor: counted("nodes_down")},
	{Cause: "A site that is cut off outvotes the others.", Condition: ConditionNode, Test: counted("no-uplink")},
	{Cause: "`vantage.uplink` has never answered.", Condition: ConditionNode, Doctor: counted("uplink_never_up")},
	{
		Cause: "The service is disabled.", Condition: ConditionNode, Cure: "remove `disabled: true`",
		Test: noted("disabled"), Doctor: counted("frozen"),
	},
	{Cause: "rota is frozen.", Condition: ConditionNode, Doctor: counted("frozen")},

	{
		Cause: "The primary name server fails together with an endpoint.", Condition: ConditionDNS,
		Test: counted("no-primary"), Doctor: counted("primary_on_endpoint"),
	},
	{Cause: "All name servers run on one endpoint.", Condition: ConditionDNS, Doctor: counted("servers_on_endpoint")},
	{Cause: "One rota node is the only name server.", Condition: ConditionDNS, Test: noted("no-server")},

	{Cause: "A node cannot write to the DNS.", Condition: ConditionWrite, Doctor: counted("cannot_write")},
	{Cause: "The publisher is a dry run, or there is none.", Condition: ConditionWrite, Doctor: counted("not_published")},
	{Cause: "rota does not manage an address record.", Condition: ConditionWrite, Doctor: counted("unmanaged_record")},
	{Cause: "Another program keeps overwriting the records.", Condition: ConditionWrite, Doctor: counted("overwritten")},

	{Cause: "Clients ask another DNS.", Condition: ConditionDelegation, Doctor: counted("not_delegated")},
	{Cause: "A secondary gets no changes.", Condition: ConditionDelegation, Doctor: counted("secondary_behind")},

	{Cause: "rota needs more than 300 seconds to notice a failure.", Condition: ConditionTTL, Doctor: counted("slow_check")},
	{Cause: "Resolvers may still hold a former, longer TTL.", Condition: ConditionTTL, Doctor: noted("not_tried")},
	// RiskOfTTL needs the highest limit first. It knows no failover time, so it finds the first row of each limit.
	{
		Cause: "The TTL is very long, and longer than the failover.", Condition: ConditionTTL, Limit: 3600, Cure: cureLongTTL,
		Validate: counted(WarnLongTTL), Test: counted("long-ttl"), Doctor: counted("long_ttl"),
	},
	{
		Cause: "The TTL is long, and longer than the failover.", Condition: ConditionTTL, Limit: LongestTTL, Cure: cureLongTTL,
		Test: counted("long-ttl"), Doctor: counted("long_ttl"),
	},
	{
		Cause: "The TTL is long, but the failover takes at least as long.", Condition: ConditionTTL, Limit: LongestTTL,
		Cure: cureLongTTL, Doctor: counted("long_ttl"),
	},
	{
		Cause: "The TTL is at least ten times the failover time.", Condition: ConditionTTL, Limit: UsualTTL, Cure: cureLongTTL,
		Test: noted("long-ttl"),
	},
}

// Risks returns the whole table, in the order of the conditions.
func Risks() []Risk { return slices.Clone(risks) }

// RiskInValidate returns the risk that has this code in `rota validate`.
func RiskInValidate(code string) Risk {
	return firstRisk(func(r *Risk) bool { return r.Validate.Code == code })
}

// RiskInTest returns the risk that has this code in `rota test`.
func RiskInTest(code string) Risk {
	return firstRisk(func(r *Risk) bool { return r.Test.Code == code })
}

// RiskInDoctor returns the risk that has this code in `rota doctor`, `rota status` and the metrics.
func RiskInDoctor(code string) Risk {
	return firstRisk(func(r *Risk) bool { return r.Doctor.Code == code })
}

// RiskOfTTL returns the risk with the highest limit that a TTL exceeds.
func RiskOfTTL(seconds uint32) Risk {
	return firstRisk(func(r *Risk) bool { return r.Limit > 0 && seconds > r.Limit })
}

// firstRisk returns the zero value if no row fits. No command reports that value, and no service accepts it.
func firstRisk(fits func(*Risk) bool) Risk {
	for i := range risks {
		if fits(&risks[i]) {
			return risks[i]
		}
	}
	return Risk{}
}
