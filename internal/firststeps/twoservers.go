package firststeps

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Pair is the setup with two servers: rota runs on a server of a service, so a second node on another server has to
// write the failover when this machine dies. The zero Pair means that there is no such setup.
type Pair struct {
	Own, Other netip.Addr
	Third      netip.Addr // a further server, if there is one. Three nodes keep a leader when one of them dies
	OnStandby  bool       // this machine is the main server of no service, so its own death needs no failover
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
			others := slices.DeleteFunc(slices.Clone(family), isOwn)
			if own < 0 || len(others) == 0 {
				continue
			}
			p := Pair{Own: family[own], Other: others[0], OnStandby: !isMain}
			if len(others) > 1 {
				p.Third = others[1]
			}
			return p
		}
	}
	return Pair{}
}

// Exists reports whether there is a setup with two servers.
func (p Pair) Exists() bool { return p.Own.IsValid() }

// HasThird reports whether the service has enough servers for three nodes.
func (p Pair) HasThird() bool { return p.Third.IsValid() }

// Explanation says whether further nodes are needed, and where.
func (p Pair) Explanation() string {
	if p.HasThird() {
		return fmt.Sprintf("This machine is the server %s. To keep rota running while this server is down, "+
			"run rota on %s and %s too.", p.Own, p.Other, p.Third)
	}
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

// SystemdSteps says how to add the other servers, after the service runs on this machine.
func (p Pair) SystemdSteps(services []Service) string {
	if !p.Exists() {
		return ""
	}
	others, names, uses := []netip.Addr{p.Other}, p.Other.String(), ""
	if p.HasThird() {
		others, names, uses = append(others, p.Third), names+" and "+p.Third.String(), " --uses 2"
	}
	var copies, joins strings.Builder
	for _, other := range others {
		host := other.String()
		if other.Is6() {
			host = "'[" + host + "]'"
		}
		fmt.Fprintf(&copies, "scp rota.join %s:\n", host)
		fmt.Fprintf(&joins, `# On %[1]s, as root:
rota cluster join --systemd @rota.join --advertise %[1]s
rm rota.join
rota cluster verify
%[2]s
`, other, DoctorCommand(services))
	}
	return fmt.Sprintf(`# Then install rota on %s, and open TCP port 3648 between the servers. Continue here:
rota cluster bootstrap --systemd --advertise %s%s
%srm rota.join
%s`, names, p.Own, uses, &copies, &joins)
}

// ManualSteps is SystemdSteps without systemd. config is the path of the file, as a word for a shell.
func (p Pair) ManualSteps(config string) string {
	if !p.Exists() {
		return ""
	}
	if p.HasThird() {
		return fmt.Sprintf("# Then add nodes on %s and %s: see \"Create a cluster without systemd\" in docs/guides/cluster.md\n", p.Other, p.Third)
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
