package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// EndpointReport is the status of an endpoint, reported by the endpoint or somebody else for a check of KindAgent.
type EndpointReport struct {
	Service rota.Name   `json:"service"`
	Address netip.Addr  `json:"address"`
	Check   string      `json:"check,omitempty"` // name of the check; empty: the only one of KindAgent
	Status  rota.Status `json:"status"`          // Up, Down or Draining
	Reason  string      `json:"reason,omitempty"`
	Weight  uint8       `json:"weight,omitempty"` // percent of its weight that the endpoint asks for, 1 to 100; 0: not reported
	Load    *float64    `json:"load,omitempty"`   // for BalanceReported; nil: not reported

	// Agent must equal Endpoint.Agent. Empty: an operator, who may report for any endpoint.
	Agent string `json:"agent,omitempty"`
	By    string `json:"by"` // who reports, for people

	Incarnation uint64 `json:"incarnation,omitempty"` // start time of the reporting process; 0, with Seq 0: it does not number its reports
	Seq         uint64 `json:"seq,omitempty"`         // grows with each report of this process
}

// Errors of Catalog.ReportedTarget.
var (
	ErrNoEndpoint   = errors.New("no such endpoint")
	ErrNoAgentCheck = errors.New("the endpoint has no check that accepts reports")
	ErrNotAllowed   = errors.New("no permission for this endpoint")
)

// ReportedTarget returns the target of a report. It returns ErrNoEndpoint, ErrNoAgentCheck if the endpoint has no such check, or ErrNotAllowed
// if the agent may not report for it, wrapped with what to do.
func (c *Catalog) ReportedTarget(x EndpointReport) (rota.Target, error) {
	v := c.service(x.Service)
	if v == nil {
		return rota.Target{}, fmt.Errorf("%w: there is no service %s", ErrNoEndpoint, x.Service.Short())
	}
	e := v.Endpoint(x.Address)
	if e == nil {
		return rota.Target{}, fmt.Errorf("%w: service %s has no endpoint %v", ErrNoEndpoint, v.Name.Short(), x.Address)
	}
	var found []rota.Target
	var names []string
	for _, u := range e.Checks {
		if u.Check.Kind != rota.KindAgent {
			continue
		}
		names = append(names, u.Check.Name)
		if x.Check == "" || x.Check == u.Check.Name {
			found = append(found, e.Target(u))
		}
	}
	switch {
	case len(names) == 0:
		return rota.Target{}, fmt.Errorf("%w: endpoint %v of %s has no check of type agent", ErrNoAgentCheck, e.Address, v.Name.Short())
	case len(found) == 0:
		return rota.Target{}, fmt.Errorf("%w: endpoint %v of %s has no check %q of type agent, it has %s", ErrNoAgentCheck, e.Address, v.Name.Short(), text.CleanReason("%s", x.Check), strings.Join(names, ", "))
	case len(found) > 1:
		return rota.Target{}, fmt.Errorf("%w: endpoint %v of %s has several checks of type agent, name one: %s", ErrNoAgentCheck, e.Address, v.Name.Short(), strings.Join(names, ", "))
	}
	if x.Agent == "" {
		return found[0], nil
	}
	if e.Agent != x.Agent {
		return rota.Target{}, fmt.Errorf("%w: %s may not report for endpoint %v of %s; see its `agent:` in the configuration", ErrNotAllowed, x.Agent, e.Address, v.Name.Short())
	}
	for _, id := range c.EndpointsWith(found[0].ID) { // another service may have the same check of the same address
		if other := c.service(id.Service).Endpoint(id.Address); other.Agent != x.Agent {
			return rota.Target{}, fmt.Errorf("%w: %v is also an endpoint of %s, where %s may report for it", ErrNotAllowed, id.Address, id.Service.Short(), cmp.Or(other.Agent, "no agent"))
		}
	}
	return found[0], nil
}

// EndpointsWith lists the endpoints that a report for a target of KindAgent concerns, sorted by service: all with the same check and address.
func (c *Catalog) EndpointsWith(id rota.TargetID) []rota.EndpointID {
	var out []rota.EndpointID
	for _, n := range c.ServicesWith(id) {
		for _, e := range c.service(n).Endpoints {
			if slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return u.Check.Kind == rota.KindAgent && e.Target(u).ID == id }) {
				out = append(out, rota.EndpointID{Service: n, Address: e.Address})
			}
		}
	}
	return out
}

// AgentQuorum is the quorum for reported targets: one report is enough.
var AgentQuorum = rota.Quorum{Need: "any"}

// QuorumFor returns the quorum for a target and the number of possible votes.
func (c *Catalog) QuorumFor(id rota.TargetID) (q rota.Quorum, voices int) {
	if id.IsReported() {
		return AgentQuorum, 1
	}
	spec := &c.spec
	return spec.Quorum, spec.Quorum.VotesOf(spec.Vantages)
}
