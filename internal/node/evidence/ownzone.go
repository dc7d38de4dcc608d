package evidence

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/witness"
)

// ToBeDelegated reports whether the parent zone must delegate a zone to rota's name servers. It need not if the
// configuration says so, or if the parent zone is rota's own too.
func ToBeDelegated(cfg *config.Config, zone rota.Name) bool {
	return zone != "." && !slices.ContainsFunc(cfg.DNS.Zones, func(z config.Zone) bool {
		return z.Name == zone && z.Undelegated || z.Name != zone && zone.In(z.Name)
	})
}

// inheritDelegations gives each own zone that lies in another own zone the delegation of the highest of them.
func inheritDelegations(zones map[rota.Name]readiness.Zone) {
	for name, z := range zones {
		for above := name; above != "."; {
			above = above.Parent()
			if parent, ok := zones[above]; ok {
				z.Delegation = parent.Delegation
			}
		}
		zones[name] = z
	}
}

// ownZone judges a zone of rota's own name server.
func (s sighting) ownZone() readiness.Zone {
	out := readiness.Zone{Name: s.Name}
	if s.cfg.DNS == nil {
		return out
	}
	zones := s.cfg.DNS.Zones
	i, found := slices.BinarySearchFunc(zones, s.Name, func(z config.Zone, n rota.Name) int { return cmp.Compare(z.Name, n) })
	if !found { // a reload has removed it
		return out
	}
	z := &zones[i]
	out.Transferred = z.Transfer != nil
	out.Delegation, out.Secondaries = s.ownDelegation(z), s.ownSecondaries(z)
	if out.Delegation.Result == readiness.Fails && s.mayGetForwardedQueries() {
		out.Delegation.MayBeIntended = true
		out.Delegation.Passing = !s.Reach.Missing // for that, `rota doctor` insists on `delegated: false`
	}
	if out.NameServers = nameServers(s.Reach.Servers); out.NameServers == nil {
		for _, name := range z.NS {
			out.NameServers = append(out.NameServers, readiness.Server{Name: name.Short(), Addresses: z.AddressesOf(name)})
		}
	}
	return out
}

const (
	orUndelegated = "; if the zone is not meant to be delegated, set `delegated: false` on it"
	listenCure    = "set dns.listen to port 53 of an address that the delegation names" + orUndelegated
)

func isOwn(s witness.SeenServer) bool { return s.Own }

func hasOtherZone(s witness.SeenServer) bool { return s.SOA != nil && !s.Own }

func delegateCure(z *config.Zone, server rota.Name) string {
	return fmt.Sprintf("add `%s NS %s` to the parent zone", z.Name, server)
}

// otherCopyCure advises on a delegation whose servers have another copy of the zone.
func otherCopyCure(z *config.Zone, delegated []witness.SeenServer) string {
	var faulty []rota.Name
	for _, s := range delegated {
		if hasOtherZone(s) || refuses(s) {
			faulty = append(faulty, rota.Name(s.Name+"."))
		}
	}
	usable := witness.UsableNS(z.NS, faulty)
	if len(usable) == 0 {
		return witness.RepairCure
	}
	return delegateCure(z, usable[0]) + " in place of its present NS records"
}

// ownDelegation says whether the parent zone leads clients to rota's own name server, or to its secondaries.
func (s sighting) ownDelegation(z *config.Zone) readiness.Evidence {
	servers := s.Reach.Servers
	// Secondaries cannot have the zone before rota has run.
	mayBeEmpty := z.Transfer != nil && !s.Reach.OwnAnswers
	switch {
	case z.Undelegated:
		return notTried("zone %s has `delegated: false`", s.Zone)
	case slices.ContainsFunc(servers, isOwn):
		return holds
	case witness.NeverDelegated(s.Name):
		return notTried("%s is a private zone, which no parent zone delegates", s.Zone)
	case s.Reach.Missing:
		return fails(delegateCure(z, z.NS[0])+orUndelegated, "%s does not delegate %s, so resolvers do not find it", s.Reach.ParentText(), s.Zone)
	case slices.ContainsFunc(servers, hasOtherZone) && s.shared:
		return notTried("the delegation of %s leads to %s, which may belong to another publisher", s.Zone, listed(servers))
	case slices.ContainsFunc(servers, hasOtherZone):
		return fails(otherCopyCure(z, servers)+orUndelegated,
			"the delegation of %s leads to %s, which is not rota's name server and has another copy of the zone",
			s.Zone, listed(immutable.Filter(servers, hasOtherZone)))
	case len(servers) > 0 && z.Transfer == nil && s.listensElsewhere():
		return fails(listenCure, "the delegation of %s leads to %s, but rota listens only on %s",
			s.Zone, listed(servers), strings.Join(s.cfg.DNS.Listen, " and "))
	case len(servers) > 0 && len(immutable.Filter(servers, refuses)) == len(servers) && !mayBeEmpty:
		return fails("correct the delegation and its addresses in the parent zone, or start rota on these servers",
			"the delegation of %s leads to servers that do not have the zone: %s", s.Zone, listed(servers))
	case len(servers) > 0: // many routers do not let a machine reach its own public address
		out := notTried("the delegation of %s leads to servers that do not answer from this machine: %s", s.Zone, listed(servers))
		if !s.Reach.OwnAnswers { // not in Cure, which would make this a suspicion
			out.Text += "; that is expected if rota is not running yet"
		}
		return out
	}
	out := notTried("the delegation of %s has not been found", s.Zone)
	if z.Transfer == nil && !slices.ContainsFunc(Listeners(s.cfg), isReachable) {
		out.Text += ", and rota listens only on loopback"
		out.Cure = listenCure
	}
	return out
}

// listensElsewhere reports whether no address of the delegation can lead to this node. An address that this machine
// does not have may still lead here through NAT, or to another node.
func (s sighting) listensElsewhere() bool {
	listeners := Listeners(s.cfg)
	mayBeBehindNAT := func(l netip.AddrPort) bool { return l.Addr().IsUnspecified() || l.Addr().IsPrivate() }
	hasOtherNodes := Election(s.cfg) != readiness.SingleNode
	mayLeadToRota := func(server witness.SeenServer) bool {
		to := server.Addr.Addr()
		for _, l := range listeners {
			if l.Port() == server.Addr.Port() && (l.Addr() == to || l.Addr().IsUnspecified()) {
				return true
			}
		}
		if to.IsLoopback() || slices.Contains(s.machine, to) {
			return false
		}
		return slices.ContainsFunc(listeners, mayBeBehindNAT) || hasOtherNodes && slices.ContainsFunc(listeners, isReachable)
	}
	return !slices.ContainsFunc(s.Reach.Servers, mayLeadToRota)
}

// mayGetForwardedQueries reports whether rota listens only where no delegation can lead: on loopback, or on another port
// than 53. A resolver or a firewall rule may then forward the queries.
func (s sighting) mayGetForwardedQueries() bool {
	const dnsPort = 53
	return !slices.ContainsFunc(Listeners(s.cfg), func(l netip.AddrPort) bool { return isReachable(l) && l.Port() == dnsPort })
}

func isReachable(l netip.AddrPort) bool { return !l.Addr().IsLoopback() }

// Listeners returns the addresses in dns.listen. A host that is no address counts as all addresses.
func Listeners(cfg *config.Config) (out []netip.AddrPort) {
	for _, listen := range cfg.DNS.Listen {
		name, service, _ := net.SplitHostPort(listen) // the configuration was checked
		port, _ := net.LookupPort("udp", service)
		address, err := netip.ParseAddr(name)
		if name == "localhost" {
			address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		} else if err != nil {
			address = netip.IPv4Unspecified()
		}
		out = append(out, netip.AddrPortFrom(address.Unmap(), uint16(port)))
	}
	return out
}

// ownSecondaries says whether the other servers of an own zone have its newest version.
func (s sighting) ownSecondaries(z *config.Zone) readiness.Evidence {
	isSecondary := func(server string) bool {
		return z.Transfer != nil && slices.ContainsFunc(z.Transfer.Notify, func(a netip.AddrPort) bool { return a.String() == server })
	}
	if stuck, ok := s.stuck(isSecondary); ok {
		return stuck
	}
	strangers := immutable.Filter(s.Reach.Servers, func(x witness.SeenServer) bool { return hasOtherZone(x) && !s.shared || refuses(x) })
	if len(strangers) > 0 && slices.ContainsFunc(s.Reach.Servers, isOwn) {
		return fails("let that server transfer the zone from rota, or remove it from the delegation",
			"the delegation of %s also leads to %s, which does not have rota's zone", s.Zone, listed(strangers))
	}
	if z.Transfer == nil {
		return holds
	}
	inStep := func(server string) bool {
		return slices.ContainsFunc(s.Servers, func(x witness.ProofServer) bool { return x.Server == server && x.State == witness.ServerInStep })
	}
	ownAnswers := slices.ContainsFunc(s.Servers, func(x witness.ProofServer) bool { return !isSecondary(x.Server) && x.Serial != 0 })
	for _, secondary := range z.Transfer.Notify {
		if !ownAnswers || !inStep(secondary.String()) {
			return notTried("the secondary %s has not shown that it has rota's serial of %s", secondary, s.Zone)
		}
	}
	if len(z.Transfer.Notify) == 0 {
		return notTried("the secondaries of %s are not in transfer.notify, so rota does not know their serials", s.Zone)
	}
	return holds
}
