package readiness

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// judgeNameServers asks whether each DNS of the service would still take changes and answer clients after the failure
// of each machine in the answer.
func (s *service) judgeNameServers() {
	for _, o := range s.published {
		if o.Kind == Hosted {
			continue
		}
		s.add(o.unlocated...)
		for i := range s.machines {
			s.judgeNameServersOn(&s.machines[i], o)
		}
	}
}

func (s *service) judgeNameServersOn(m *machine, o *outlet) {
	hostsAllNodes := len(m.nodes) > 0 && len(m.nodes) == len(s.facts.Nodes) && !s.facts.OtherNodesUnknown
	isLost := func(server Server) bool {
		if slices.ContainsFunc(server.Addresses, netip.Addr.IsLoopback) { // it runs beside each node that writes
			return hostsAllNodes
		}
		return m.hosts(server)
	}
	if o.Kind == OwnServers && all(o.primaries(), isLost) {
		evidence := "the primary name server of publisher " + o.Name + " runs on " + m.label +
			", so rota could not write the failure of that server"
		s.add(risk(PrimaryOnEndpoint, m.label, evidence,
			"move the primary to the standby or to another machine, or move the name or its whole zone to rota's own name server"))
	}
	mayHostAllNodes := true
	for i := range s.facts.Nodes {
		n := &s.facts.Nodes[i]
		mayHostAllNodes = mayHostAllNodes && (m.nodes.has(n) || m.mayRun(n))
	}
	mayBeLost := func(server Server) bool {
		if slices.ContainsFunc(server.Addresses, netip.Addr.IsLoopback) {
			return mayHostAllNodes
		}
		return isLost(server) || len(server.Addresses) > 0 && m.mayHide(server.Addresses)
	}
	if o.Kind == OwnServers && all(o.primaries(), mayBeLost) && !all(o.primaries(), isLost) {
		s.add(notTried(rota.ConditionDNS, o.Name, "rota knows no public address of the primary name server of publisher "+
			o.Name+", so it cannot tell whether that server runs on an endpoint's machine"))
	}
	losesOwnServers := o.Kind == OwnNameServer && !o.zone.Transferred && hostsAllNodes
	if losesOwnServers || all(o.zone.NameServers, isLost) {
		evidence := "all name servers of " + o.label() + " run on " + m.label +
			", so clients would get no answer after the failure of that server"
		s.add(risk(ServersOnEndpoint, m.label, evidence, "add a name server on another machine to the zone's NS records"))
	}
}

// unlocatedServers returns a finding for the servers of an outlet whose machines are unknown.
func (o *outlet) unlocatedServers() (out []Finding) {
	add := func(why string) { out = append(out, notTried(rota.ConditionDNS, o.Name, why)) }
	if o.Kind == Opaque {
		add("rota does not know on which machines the DNS of publisher " + o.Name + " runs")
		return out
	}
	if o.Kind == OwnServers && !located(o.primaries()) {
		add("rota does not know the address of the primary name server of publisher " + o.Name)
	}
	answersItself := o.Kind == OwnNameServer && !o.zone.Transferred
	if !answersItself && !located(o.zone.NameServers) {
		add("rota does not know the addresses of the name servers of " + o.label())
	}
	return out
}

func located(servers []Server) bool {
	return all(servers, func(s Server) bool { return len(s.Addresses) > 0 })
}

// all reports whether there are servers, and whether each of them is such.
func all(servers []Server, such func(Server) bool) bool {
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(s Server) bool { return !such(s) })
}
