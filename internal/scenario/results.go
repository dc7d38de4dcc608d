package scenario

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// simulated is the reason of commands, and ends the reasons of probes.
const simulated = "simulated"

// bySeverity has what can be true of an endpoint, the worst last. The empty verb means that it is as it was at the start.
var bySeverity = []Verb{"", Up, Error, FailCheck, Refuse, Down}

// faultOf returns how an endpoint is for a vantage, or without one for clients.
func (env *environment) faultOf(e *endpoint, vantage string) Verb {
	// A monitor that stands for an endpoint is reached where that is.
	standsForEndpoint := e.monitor && slices.ContainsFunc(env.endpoints().byTarget[e.targets[0]], func(o *endpoint) bool { return !o.monitor })
	if !standsForEndpoint && (env.isolated[vantage] || env.isolatedSites[e.site]) {
		if sameSite := env.isolated[vantage] && env.isolatedSites[e.site] && env.run.vantage(vantage).Site == e.site; !sameSite {
			return Down
		}
	}
	for _, f := range slices.Backward(env.faults[e.Address]) {
		switch {
		case !f.appliesTo(e.Service, vantage):
		case f.verb == Up && env.hasStandbys && !f.named: // a standby returns with its site as a standby
			return ""
		default:
			return f.verb
		}
	}
	return env.siteFaults[e.site]
}

// probe is Options.Probe. A target that several endpoints share has the worst of their faults.
func (env *environment) probe(vantage string, t rota.Target) rota.Observation {
	worst, wasDown := 0, false
	for _, e := range env.endpoints().byTarget[t.ID] {
		worst, wasDown = max(worst, slices.Index(bySeverity, env.faultOf(e, vantage))), wasDown || e.wasDown
	}
	var first *rota.Opinion
	if report := env.firstReports[vantage]; report != nil {
		first = report.Opinion(t.ID)
	}
	if first != nil && first.Status == rota.Unknown && first.Class == rota.ClassNone { // not probed yet
		first = nil
	}
	switch {
	case first != nil && first.Status == rota.Unknown && first.Class.OwnFailure(), first != nil && worst == 0:
		return rota.Observation{Status: first.Status, Class: first.Class, Cause: first.Cause, Reason: first.Reason, Weight: first.Weight}
	case worst == 0 && wasDown: // a new check or vantage
		return resultOf(FailCheck, t.Check)
	}
	return resultOf(bySeverity[worst], t.Check)
}

// Fails reports whether a check fails at an endpoint with this fault.
func (v Verb) Fails(c *rota.Check) bool { return resultOf(v, c).Status == rota.Down }

// resultOf returns what a check finds at an endpoint with a fault.
func resultOf(fault Verb, c *rota.Check) rota.Observation {
	failed := func(class rota.Class, reason string) rota.Observation {
		if c.ExcusesFailure(class) {
			return rota.Observation{Class: rota.ClassExporter, Reason: "the monitor does not answer"}
		}
		return rota.Observation{Status: rota.Down, Class: class, Reason: reason + " (" + simulated + ")"}
	}
	onlyMachine := c.Kind == rota.KindICMP || c.Kind == rota.KindNodeExporter
	onlyPort := (c.Kind == rota.KindTCP || c.Kind == rota.KindTLS) && c.Greeting+c.Expect+c.ExpectHex+c.StartTLS == ""
	switch {
	case fault == "", fault == Up, fault == Refuse && (onlyMachine || c.AcceptRefused), fault == Error && (onlyMachine || onlyPort):
		return rota.Observation{Status: rota.Up, Class: rota.ClassOK}
	case c.Kind == rota.KindAgent && fault == Down:
		return rota.Observation{Class: rota.ClassStale, Reason: "it reports nothing"}
	case c.Kind == rota.KindAgent:
		return failed(rota.ClassSaid, "it reports down")
	case fault == Down:
		o := failed(rota.ClassTimeout, "timeout")
		if c.Connects() {
			o = failed(rota.ClassTimeout, "connect: timeout")
			o.Cause = rota.CauseConnectTimeout
		}
		o.Took = c.Timeout
		if c.NoPing || c.Kind == rota.KindAgentCheck && !c.FailsOnError() {
			o.Status, o.Class = rota.Unknown, rota.ClassExporter
			if c.FailsOnError() {
				o.Status = rota.Down
			}
		}
		return o
	case c.Kind == rota.KindExec:
		return failed(rota.ClassExit, "the command fails")
	case fault == Refuse:
		return failed(rota.ClassRefused, "connection refused")
	}
	return failed(rota.ClassStatus, "wrong answer")
}

// isDead reports whether the clients of a place fail at an endpoint. They see what all vantages of their site see.
func (env *environment) isDead(e *endpoint, p rota.Place) bool {
	works := func(vantage string) bool {
		f := env.faultOf(e, vantage)
		return f == Up || f == FailCheck || f == "" && !e.wasDown || env.isolated[vantage]
	}
	sites := env.run.state.Catalog().SiteMap()
	if p < sites.Places() {
		for _, name := range sites.SitesOf(p) {
			if near := sites.Site(name).Vantages; len(near) > 0 && !slices.ContainsFunc(near, works) {
				return true
			}
		}
	}
	return !works("")
}
