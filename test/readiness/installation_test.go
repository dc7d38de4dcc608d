package readiness_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
)

// machine is the number of a machine. The first three may be endpoints.
type machine int

const elsewhere machine = 10 // and all higher numbers

func (m machine) address() netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(m) + 1}) }

var mainIPv6 = netip.MustParseAddr("2001:db8::1")

// addressOf returns the IPv4 address of a machine.
func (in installation) addressOf(m machine) netip.Addr {
	if in.PrivateStandbys && m > 0 && int(m) < in.Endpoints {
		return netip.AddrFrom4([4]byte{10, 0, 0, byte(m) + 1})
	}
	return m.address()
}

// addressesOf returns all addresses of a machine.
func (in installation) addressesOf(m machine) []netip.Addr {
	if in.MainIPv6 && m == 0 {
		return []netip.Addr{m.address(), mainIPv6}
	}
	return []netip.Addr{in.addressOf(m)}
}

// installation is the truth about a small installation with the service www.example.org.
type installation struct {
	Endpoints  int
	Standby    bool // only the first endpoint has the best priority
	Check      string
	TTL        time.Duration
	Manual     bool // failback: manual
	NeedsAllUp bool // min_published is the number of endpoints
	Quorum     string
	SlowCheck  bool // interval: 1h
	MainIPv6   bool // the first machine also has an IPv6 address, and no other machine has one

	Nodes       []machine
	OwnServer   bool // otherwise BIND
	WritesAlone bool
	DryRun      bool
	Primary     machine
	NameServers []machine // of BIND's zone

	Redirects       bool  // the proxy answers the check, even if the application is dead
	StandbysDown    bool  // all endpoints but the first
	CertificateDays int   // that the certificates of these endpoints have left
	RefusedNodes    []int // their key is refused
	StoppedNode     bool  // the last node
	Frozen          bool
	DomainMoved     bool
	StuckSecondary  bool
	PrivateStandbys bool // all endpoints but the first
	Proxied         bool // the DNS refuses private addresses for the name
	OldTTL          bool // resolvers may hold the name for another day
}

const (
	checkHTTPS = "https://{}/"
	checkPing  = "icmp"
)

func randomInstallation(seed uint64) installation {
	r := rand.New(rand.NewPCG(seed, 0))
	rarely := func() bool { return r.IntN(14) == 0 }
	in := installation{
		Endpoints: 2 + r.IntN(2), Standby: r.IntN(3) > 0, Check: checkHTTPS, TTL: time.Minute, CertificateDays: 60,
		Manual: r.IntN(5) == 0, OwnServer: r.IntN(3) == 0, WritesAlone: r.IntN(2) == 0,
		NeedsAllUp: rarely(), Redirects: rarely(), StandbysDown: rarely(), Frozen: rarely(), DomainMoved: rarely(),
	}
	other := elsewhere
	place := func(oneIn int) machine {
		if r.IntN(oneIn) == 0 {
			return machine(r.IntN(in.Endpoints))
		}
		other++
		return other
	}
	for range 1 + r.IntN(3) {
		if m := place(2); !slices.Contains(in.Nodes, m) {
			in.Nodes = append(in.Nodes, m)
		}
	}
	in.StoppedNode = len(in.Nodes) == 3 && r.IntN(3) == 0
	if rarely() {
		in.Check = []string{"", checkPing}[r.IntN(2)]
	}
	if rarely() {
		in.TTL = 24 * time.Hour
	}
	if len(in.Nodes) > 1 && !in.StoppedNode && rarely() {
		in.Quorum = "all"
	}
	if in.Check == checkHTTPS && r.IntN(8) == 0 {
		in.CertificateDays = []int{2, -1}[r.IntN(2)]
	}
	in.SlowCheck = in.Check != "" && r.IntN(25) == 0
	in.MainIPv6, in.OldTTL = r.IntN(25) == 0, rarely()
	if in.OwnServer {
		return in
	}
	in.Proxied = r.IntN(3) == 0
	in.PrivateStandbys = in.Standby && !in.NeedsAllUp && r.IntN(5) == 0
	in.DryRun, in.StuckSecondary = rarely(), rarely()
	in.Primary = place(6)
	for range 1 + r.IntN(2) {
		in.NameServers = append(in.NameServers, place(4))
	}
	for i := range in.Nodes {
		if r.IntN(8) == 0 {
			in.RefusedNodes = append(in.RefusedNodes, i)
		}
	}
	return in
}

func nodeName(position int) string { return fmt.Sprint("n", position+1) }

// configuration returns rota.yaml. With asProxy, an HTTPS check becomes what a redirecting proxy makes of it: a check
// that passes as long as the port is open.
func (in installation) configuration(asProxy bool) string {
	var b strings.Builder
	if len(in.Nodes) > 1 {
		b.WriteString("cluster: {election: raft}\n")
	}
	if in.Quorum != "" {
		b.WriteString("vantage: {quorum: " + in.Quorum + "}\n")
	}
	publisher := "bind"
	if in.OwnServer {
		publisher = rota.Embedded
		b.WriteString("dns: {zones: {example.org: {ns: [ns.example.net]}}}\n")
	} else {
		alone := map[bool]string{true: "failover", false: "keep"}[in.writesAlone()]
		fmt.Fprintf(&b, "publish: {bind: {type: rfc2136, servers: %v, dry_run: %t, without_leader: %s}}\n",
			in.addressOf(in.Primary), in.DryRun, alone)
	}
	fmt.Fprintf(&b, "services:\n  www.example.org:\n    publish: %s\n    ttl: %ds\n    endpoints:\n", publisher, int(in.TTL.Seconds()))
	for m := range machine(in.Endpoints) {
		for _, a := range in.addressesOf(m) {
			fmt.Fprintf(&b, "      - {address: '%v', priority: %d}\n", a, 1+rota.OneIf(in.Standby && m > 0))
		}
	}
	if in.SlowCheck {
		b.WriteString("    interval: 1h\n")
	}
	switch {
	case in.Check == checkPing:
		b.WriteString("    check: {type: icmp}\n")
	case in.Check != "" && asProxy:
		b.WriteString("    check: {type: tcp, port: 443}\n")
	case in.Check != "":
		fmt.Fprintf(&b, "    check: %q\n", in.Check)
	}
	if in.Manual && in.Standby {
		b.WriteString("    policy: {failback: manual}\n")
	}
	if in.NeedsAllUp {
		fmt.Fprintf(&b, "    safety: {min_published: %d}\n", in.Endpoints)
	}
	return b.String()
}

func (in installation) writesAlone() bool { return in.WritesAlone && len(in.Nodes) > 1 }

// standbysFail reports whether all endpoints but the first fail their clients after so many days.
func (in installation) standbysFail(days int) bool {
	return in.StandbysDown || in.CertificateDays < days
}

// facts returns what a node of the installation would have seen.
func (in installation) facts(st *state.State) *readiness.Facts {
	evidence := func(fails bool) readiness.Evidence {
		if fails {
			return readiness.Evidence{Result: readiness.Fails, Text: "it fails"}
		}
		return readiness.Evidence{Result: readiness.Holds}
	}
	f := &readiness.Facts{Now: st.At(), State: st}
	f.Probe = func(id rota.TargetID) readiness.Probe { return in.probe(st, id) }
	if len(in.Nodes) > 1 {
		f.Election = readiness.Raft
	}
	for i, m := range in.Nodes {
		f.Nodes = append(f.Nodes, readiness.Node{
			Name: nodeName(i), Addresses: in.addressesOf(m), Down: in.StoppedNode && i == len(in.Nodes)-1,
			Writes: map[string]readiness.Evidence{"bind": evidence(slices.Contains(in.RefusedNodes, i))},
		})
	}
	zone := readiness.Zone{Name: "example.org.", Delegation: evidence(in.DomainMoved), Secondaries: evidence(in.StuckSecondary)}
	for _, m := range in.NameServers {
		zone.NameServers = append(zone.NameServers, in.serverOn(m))
	}
	p := readiness.Publisher{Name: rota.Embedded, Kind: readiness.OwnNameServer}
	if !in.OwnServer {
		p = readiness.Publisher{
			Name: "bind", Kind: readiness.OwnServers, DryRun: in.DryRun, WritesAlone: in.writesAlone(),
			Primaries: []readiness.Server{in.serverOn(in.Primary)},
		}
	}
	if in.Proxied {
		p.ProxiesNew = func(nameIsProxied bool) bool { return nameIsProxied }
		zone.FixedTTLs = map[rota.Key]bool{{Name: www, Type: rota.TypeA}: true}
	}
	if in.OldTTL {
		f.OldTTLs = func(string, rota.Name) readiness.OldTTL {
			return readiness.OldTTL{Seconds: 86400, Until: st.At().Add(24 * time.Hour)}
		}
	}
	p.Zones = []readiness.Zone{zone}
	f.Publishers = []readiness.Publisher{p}
	return f
}

func (in installation) serverOn(m machine) readiness.Server {
	return readiness.Server{Addresses: []netip.Addr{in.addressOf(m)}}
}

func (in installation) probe(st *state.State, id rota.TargetID) readiness.Probe {
	const day = 24 * time.Hour
	target, _ := st.Target(id)
	p := readiness.Probe{Last: rota.Observation{Status: st.Verdict(id).Status}}
	isStandby := !slices.Contains(in.addressesOf(0), target.Address)
	if in.Check != checkHTTPS || isStandby && in.StandbysDown {
		return p
	}
	if in.Redirects {
		p.Redirect = "https://login.example.org/"
	}
	end := st.At().Add(60 * day)
	if isStandby {
		end = st.At().Add(time.Duration(in.CertificateDays) * day)
	}
	p.Certificate = readiness.Certificate{NotBefore: end.Add(-90 * day), NotAfter: end}
	if end.Before(st.At()) {
		p.Last.Class, p.Certificate.Fault = rota.ClassCertificate, readiness.CertificateExpired
	}
	return p
}

// cured returns the installation after its owner has followed the advice of a finding, and changed nothing else.
func (in installation) cured(f readiness.Finding) installation {
	switch f.Cause {
	case readiness.NoCheck, readiness.OnlyMachine:
		in.Check = checkHTTPS
	case readiness.OnlyRedirect:
		in.Redirects = false
	case readiness.StandbyDown:
		in.StandbysDown = false
	case readiness.NoStandby:
		in.NeedsAllUp = false
	case readiness.StandbyRefused:
		in.PrivateStandbys = false
	case readiness.SlowCheck:
		in.SlowCheck = false
	case readiness.CertificateEnds, readiness.CertificateRefused:
		in.CertificateDays = 60
	case readiness.NodeOnEndpoint:
		in = in.withBetterNodes(f.Cure)
	case readiness.NodesDown:
		in.StoppedNode = false
	case readiness.Frozen:
		in.Frozen = false
	case readiness.PrimaryOnEndpoint:
		in.Primary = 50
	case readiness.ServersOnEndpoint:
		in.NameServers = append(slices.Clone(in.NameServers), 51)
		if in.OwnServer {
			in = in.withBetterNodes("")
		}
	case readiness.CannotWrite:
		in.RefusedNodes = slices.DeleteFunc(slices.Clone(in.RefusedNodes), func(i int) bool { return nodeName(i) == f.Subject })
	case readiness.NotPublished:
		in.DryRun = false
	case readiness.NotDelegated:
		in.DomainMoved = false
	case readiness.SecondaryBehind:
		in.StuckSecondary = false
	case readiness.LongTTL:
		in.TTL = time.Minute
	}
	return in
}

func (in installation) withBetterNodes(cure string) installation {
	switch {
	case strings.HasPrefix(cure, "lower vantage.quorum"), strings.HasSuffix(cure, "remove vantage.quorum"):
		in.Quorum = ""
	case strings.HasPrefix(cure, "add a third node"):
		in.Nodes = append(slices.Clone(in.Nodes), 52)
	default:
		in.Nodes = []machine{53}
	}
	return in
}
