package firststeps

import (
	"fmt"
	"net/netip"
	"slices"
)

// Pair is the setup with two servers: rota runs on a server of a service, so a second node on another server has to
// write the failover when this machine dies. The zero Pair means that there is no such setup.
type Pair struct {
	Own, Other netip.Addr
	OnStandby  bool // this machine is the main server of no service, so its own death needs no failover
}

// FindPair returns the first service's pair, if this machine has one of its addresses, and another server has an
// address of the same family. IPv4 comes first. A main server comes before a standby.
func FindPair(services []Service, machine []netip.Addr) Pair {
	isOwn := func(a netip.Addr) bool { return slices.Contains(machine, a) }
	isMain := slices.ContainsFunc(services, func(s Service) bool { return slices.ContainsFunc(s.Addresses, isOwn) })
	for _, s := range services {
		for _, isOtherFamily := range []func(netip.Addr) bool{netip.Addr.Is6, netip.Addr.Is4} {
			family := slices.DeleteFunc(slices.Concat(s.Addresses, s.Standbys), isOtherFamily)
			own := slices.IndexFunc(family, isOwn)
			other := slices.IndexFunc(family, func(a netip.Addr) bool { return !isOwn(a) })
			if own >= 0 && other >= 0 {
				return Pair{Own: family[own], Other: family[other], OnStandby: !isMain}
			}
		}
	}
	return Pair{}
}

// Exists reports whether there is a setup with two servers.
func (p Pair) Exists() bool { return p.Own.IsValid() }

// Explanation says whether a second node is needed, and where.
func (p Pair) Explanation() string {
	if p.OnStandby {
		return fmt.Sprintf("This machine is the standby %s, so a failover needs no second node. "+
			"A second node on %s keeps rota running while the standby is down.", p.Own, p.Other)
	}
	return fmt.Sprintf("This machine is the server %s, so rota also has to run on %s. "+
		"Until the second node has joined, `rota doctor` notes that a failover may not work.", p.Own, p.Other)
}

// Obstacle returns the note for a setup in which a second node would not help. isDNSHere says that the DNS runs on this
// machine. Otherwise the DNS does not allow without_leader: failover.
func (p Pair) Obstacle(isDNSHere bool) Finding {
	f := Finding{
		About: "this machine", Text: fmt.Sprintf("it is the server %s, and nobody updates the DNS if it dies", p.Own),
		Cure: "this DNS cannot refuse outdated updates, so two nodes are not enough: run rota on another machine, or on three machines",
	}
	if isDNSHere {
		f.Cure = "the primary name server runs here too, so move both the name server and rota to another machine"
	}
	return f
}

// SystemdSteps says how to add the second server, after the service runs on this machine.
func (p Pair) SystemdSteps(services []Service) string {
	if !p.Exists() {
		return ""
	}
	host := p.Other.String()
	if p.Other.Is6() {
		host = "'[" + host + "]'"
	}
	return fmt.Sprintf(`# Then install rota on %[2]s, and open TCP port 3648 between the servers. Continue here:
rota cluster bootstrap --systemd --advertise %[1]s
scp rota.join %[3]s:
rm rota.join
# On %[2]s, as root:
rota cluster join --systemd @rota.join --advertise %[2]s
rm rota.join
rota cluster verify
%[4]s
`, p.Own, p.Other, host, DoctorCommand(services))
}

// ManualSteps is SystemdSteps without systemd. config is the path of the file, as a word for a shell.
func (p Pair) ManualSteps(config string) string {
	if !p.Exists() {
		return ""
	}
	const port = 3648
	return fmt.Sprintf(`# Then copy the file and its key to %[1]s, and open TCP port %[2]d between the servers.
# Add this line to the file here:   cluster: {election: raft, advertise: "%[3]s"}
# Add this line to the file there:  cluster: {election: raft, advertise: "%[4]s"}
# Stop rota here, and start it again with:
rota run --config %[5]s --bootstrap
# In another terminal, create a token, and copy the file join-token to %[1]s:
(umask 077; rota cluster token --config %[5]s >join-token)
# On %[1]s:
rota run --config %[5]s --join @join-token
`, p.Other, port, netip.AddrPortFrom(p.Own, port), netip.AddrPortFrom(p.Other, port), config)
}
