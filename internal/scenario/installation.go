package scenario

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// How long a write takes. The time that a provider needs to bring it to its name servers is not known.
const (
	updateTime     = 20 * time.Millisecond // by RFC 2136
	otherWriteTime = time.Second
)

// Facts are what a configuration does not say. All are optional.
type Facts struct {
	Nodes     []Node
	Addresses map[string][]netip.Addr // of the nodes' machines, by node
	Hosts     []rota.ResolvedName
	Start     time.Time // without it there is no planned maintenance
}

// Installation is all that an outage needs to know about rota.
type Installation struct {
	Facts
	Spec       rota.Spec // with services and vantages
	Publishers []Publisher
	Zones      map[rota.Name]bool // of rota's own name server; true: it has secondaries
	Uplink     bool               // the nodes have uplink checks
	Lease      time.Duration      // after this time another replica replaces the only node; 0: there is none
	Assumed    []string           // what was guessed or left out, as sentences
}

// FromConfig describes the installation that runs with a configuration.
func FromConfig(c *config.Config, f Facts) Installation {
	in := Installation{Facts: f, Spec: *state.SpecWith(c.Spec, c.Services), Uplink: c.Uplink != nil, Lease: c.Cluster.Lease.Duration}
	guessed := len(in.Nodes) == 0
	if in.Nodes = slices.Clone(in.Nodes); guessed {
		in.guessNodes(c)
	}
	in.guessHosts()
	locations := in.locations()
	if in.Addresses == nil {
		in.placeNodes(c, locations, guessed)
	}
	if guessed {
		in.assumeNodes(c)
	}
	in.Spec.Vantages = slices.DeleteFunc(slices.Clone(c.Spec.Vantages), func(v rota.Vantage) bool { return !v.Agent })
	if c.NodesVote {
		in.AddNodesAsVantages()
	}
	for _, p := range c.Publishers {
		in.addPublisher(p, locations)
	}
	if c.DNS != nil {
		in.Zones = map[rota.Name]bool{}
		for _, z := range c.DNS.Zones {
			in.Zones[z.Name] = z.Transfer != nil
		}
	}
	if c.FindsServices() {
		in.assume("What `discover` finds is left out; `rota explain --if` knows it.")
	}
	if slices.ContainsFunc(in.Spec.Services, func(v rota.Service) bool { return v.Policy.Balance != "" }) {
		in.assume("Load is not simulated, so `balance` and `spill_above` move no clients.")
	}
	if slices.ContainsFunc(in.Spec.Services, func(v rota.Service) bool { return v.Policy.ExpectUp > 0 }) {
		in.assume("With `expect_up` the first endpoints pass their checks, and another one only after `up ADDRESS`.")
	}
	if slices.ContainsFunc(in.Spec.Services, func(v rota.Service) bool { return len(v.Publish) > 1 }) {
		in.assume("If one DNS of a name is down, resolvers ask its others.")
	}
	return in
}

func (in *Installation) assume(format string, args ...any) {
	in.Assumed = append(in.Assumed, fmt.Sprintf(format, args...))
}

func (in *Installation) addPublisher(p config.Publisher, l locations) {
	out := Publisher{Name: p.Name, Zones: p.Zones, WriteTime: otherWriteTime, MinGap: p.MinGap, ReadEvery: p.ReadEvery, MinTTL: p.MinTTL, DryRun: p.DryRun}
	out.WritesAlone, out.AloneReadGap = p.WritesAlone(), p.AloneReadGap
	if out.Primaries = primariesOf(&p, l); p.Type == "rfc2136" {
		out.WriteTime = updateTime
	}
	if s, ok := p.Settings.(settings.Routing); ok && s.Routes() {
		out.Routes = s.RouteLimits()
	}
	in.Publishers = append(in.Publishers, out)
}

// guessNodes sets the nodes. No file lists those of a cluster, so they are spread over the sites of the endpoints.
// A checkout without config.NodeFile says nothing about any node, so each node is then at a site of its own.
func (in *Installation) guessNodes(c *config.Config) {
	if c.Cluster.Election != config.Raft {
		in.Nodes = []Node{{Name: c.Node.Name, Site: c.Node.Site}}
		return
	}
	var sites []string
	if c.Node.Site != c.Node.Name {
		sites = []string{c.Node.Site}
	}
	if !c.LacksNodeFile {
		sites = in.appendSites(sites)
	}
	names := c.Cluster.Nodes
	if len(names) == 0 {
		count := max(len(c.Cluster.Join)|1, 3) // the list may or may not have this node
		// The default says nothing about the number of nodes, but nobody writes this value for three.
		isForTwo := func(p config.Publisher) bool { return p.WithoutLeader == rota.WithoutLeaderFailover }
		if len(c.Cluster.Join) <= 2 && slices.ContainsFunc(c.Publishers, isForTwo) {
			count = 2
		}
		for i := range count {
			names = append(names, fmt.Sprint("n", i+1))
		}
	}
	for i, name := range names {
		n := Node{Name: name, Site: name}
		if len(sites) > 0 {
			n.Site = sites[i%len(sites)]
		}
		in.Nodes = append(in.Nodes, n)
	}
}

// assumeNodes says what was guessed about the nodes.
func (in *Installation) assumeNodes(c *config.Config) {
	var told, withoutSite []string
	for _, n := range in.Nodes {
		if n.Site != n.Name {
			n.Name += " at " + n.Site
		} else {
			withoutSite = append(withoutSite, n.Name)
		}
		told = append(told, n.Name)
	}
	if c.Cluster.Election == config.Raft {
		in.assume("The nodes are %s.", humanize.Names(told, 7))
	} else if in.Nodes[0].Site != c.Node.Site {
		in.assume("The node is %s, like the endpoints of its network.", told[0])
	}
	if c.LacksNodeFile && len(withoutSite) > 0 {
		in.assume("Nodes whose sites are not known (%s) fail independently.", humanize.Names(withoutSite, 7))
	}
}

// AddNodesAsVantages gives each node a vote.
func (in *Installation) AddNodesAsVantages() {
	for _, n := range in.Nodes {
		in.Spec.Vantages = append(in.Spec.Vantages, rota.Vantage{Name: n.Name, Site: cmp.Or(n.Site, n.Name)})
	}
	slices.SortFunc(in.Spec.Vantages, func(a, b rota.Vantage) int { return cmp.Compare(a.Name, b.Name) })
}

// HasSecondaries reports whether secondaries of rota's own name server answer for a service.
func (in *Installation) HasSecondaries(v *rota.Service) bool { return hasSecondaries(in.Zones, v) }

func hasSecondaries(zones map[rota.Name]bool, v *rota.Service) bool {
	for n := v.Name; slices.Contains(v.Publish, rota.Embedded); n = n.Parent() {
		if transferred, isZone := zones[n]; isZone || n == "." {
			return transferred
		}
	}
	return false
}

// Sites returns the sites of the endpoints.
func (in *Installation) Sites() []string { return in.appendSites(nil) }

// appendSites appends the sites of the endpoints that a list does not have yet.
func (in *Installation) appendSites(sites []string) []string {
	for _, v := range in.Spec.Services {
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			if e.Site != "" && !e.WrittenAsAlias() && !slices.Contains(sites, e.Site) {
				sites = append(sites, e.Site)
			}
		}
	}
	return sites
}

// NodesElsewhere returns a sentence for each node whose site has no endpoint. That is right for a third site. But with a mistyped site, a node survives
// the failure of its real one.
func (in *Installation) NodesElsewhere() (out []string) {
	sites := in.Sites()
	for _, n := range in.Nodes {
		if len(sites) > 0 && n.Site != "" && n.Site != n.Name && !slices.Contains(sites, n.Site) {
			out = append(out, fmt.Sprintf("Node %s is at %s, which has no endpoint, so it survives the loss of %s.", n.Name, n.Site, humanize.Names(sites, 5)))
		}
	}
	return out
}

// These are the ranges for benchmarks (RFC 2544, RFC 5180).
var (
	guessedIPv4 = netip.MustParsePrefix("198.18.0.0/15")
	guessedIPv6 = netip.MustParsePrefix("2001:2::/48")
)

func isGuessed(a netip.Addr) bool { return guessedIPv4.Contains(a) || guessedIPv6.Contains(a) }

// guessHosts gives one address to each host name that has none. It is the same after an edit.
func (in *Installation) guessHosts() {
	missing, used := map[rota.Name]rota.AddressFamily{}, map[netip.Addr]bool{}
	for _, v := range in.Spec.Services {
		for u := range v.HostUses() {
			missing[u.Host] = u.Family
		}
	}
	for _, h := range in.Hosts {
		delete(missing, h.Name)
	}
	in.Hosts = slices.Clone(in.Hosts)
	ranges := guessedIPv4.String()
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		h := fnv.New32a()
		h.Write([]byte(name))
		a := netip.AddrFrom4([4]byte{198, 18, byte(h.Sum32() >> 8), byte(h.Sum32())})
		if missing[name] == rota.OnlyIPv6 {
			a = netip.AddrFrom16([16]byte{0x20, 0x01, 0, 2, 14: byte(h.Sum32() >> 8), 15: byte(h.Sum32())})
			ranges = guessedIPv4.String() + " or " + guessedIPv6.String()
		}
		for used[a] {
			a = a.Next()
		}
		used[a], in.Hosts = true, append(in.Hosts, rota.ResolvedName{Name: name, Addresses: []netip.Addr{a}})
	}
	if len(missing) > 0 {
		in.assume("Host names are not looked up: each gets one address from %s.", ranges)
	}
}
