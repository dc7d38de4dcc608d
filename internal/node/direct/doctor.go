package direct

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// DoctorOptions say how Doctor asks the world.
type DoctorOptions struct {
	Resolver *ResolverClient
	Once     Once
	Write    bool // it also writes a record into each zone, and removes it at once
	Running  RunningNode
	Network
}

// Network replaces the surroundings of this machine in tests.
type Network struct {
	Port      uint16       // of the name servers in a delegation; 0: 53
	Addresses []netip.Addr // of this machine; nil: those that it has
}

// Doctor finds what would keep a configuration from working on this machine. It also gathers the facts about the next
// failover, and adds what the judge of readiness says about them.
func Doctor(ctx context.Context, cfg *config.Config, o DoctorOptions) ([]firststeps.Finding, error) {
	st, names, err := WithAddresses(ctx, cfg)
	if err != nil {
		return nil, err
	}
	out := slices.Concat(portFindings(cfg), names, skippedRecordNotes(cfg), machineFindings(ctx, cfg, st.Targets()))

	facts := nodeFacts(ctx, cfg, o)
	self := facts.Nodes[0]
	if st, err = withVantages(cfg, st, facts.Nodes[1:], o.Running.Members); err != nil {
		return nil, err
	}
	round, found, err := firstRound(ctx, cfg, st, o.Once)
	if err != nil {
		return nil, err
	}
	facts.State, facts.Probe = round.State, round.Evidence
	out = append(out, found...)

	var tried []triedZone
	for _, p := range cfg.Publishers {
		trial := tryPublisher(ctx, cfg, p, round.State, o.Write)
		self.Writes[p.Name] = trial.write
		tried = append(tried, trial.zones...)
		for _, f := range trial.findings {
			f.Publisher = p.Name
			out = append(out, f)
		}
	}
	facts.Publishers = publisherFacts(ctx, cfg, o, tried, self.Addresses)
	aliases, unlisted := findAliases(ctx, o.Resolver, round.State, tried)
	around := firststeps.Surroundings{IsProxied: readiness.NewJudge(facts).IsProxied, Machine: self.Addresses, Aliases: aliases}
	if comparisons := round.Comparisons(around); len(comparisons) > 0 {
		inUse := firststeps.AddressesInUse(round.State.ServiceList().Services(), recordsOfClients(round.State, tried))
		out = append(out, compareServers(ctx, cfg, comparisons, inUse, o.Once)...)
		out = append(out, firststeps.OtherPagesNotTried)
	}
	out = append(out, unlisted...)
	facts.PagesCompared = true
	facts.OldTTLs = ttlsInDNS(tried)
	out = append(out, delegationFindings(facts.Publishers)...)
	out = append(out, fixedSerialNotes(tried, facts.Publishers)...)
	out = append(out, checkedHostFindings(ctx, round.State, cfg, o, tried)...)
	facts.HostsLookedUp = true
	if cfg.DNS != nil {
		out = append(out, ownZoneFindings(ctx, cfg, o.Resolver)...)
	}
	out = append(out, firststeps.SiteLoss(round.State.ServiceList().Services())...)

	report := readiness.NewJudge(facts).All(nil)
	report.Entries = append(o.Running.onlyKnownToNode(report, out), report.Entries...)
	return firststeps.Judged(append(out, dryRunFindings(cfg, report)...), report), nil
}

// machineFindings looks at the files, limits and permissions that rota needs.
func machineFindings(ctx context.Context, cfg *config.Config, targets []rota.Target) []firststeps.Finding {
	return slices.Concat(
		firststeps.DataDir(cfg.Node.DataDir, checkWritable(cfg.Node.DataDir)),
		unitFindings(cfg),
		secretFindings(cfg),
		geoIPFindings(cfg),
		firststeps.OpenFiles(probe.DescriptorLimit(), len(targets)),
		firststeps.ProbeLoad(targets),
		pingFindings(ctx, targets),
	)
}

// skippedRecordNotes returns only notes, because an old zone file may have records of other zones on purpose.
func skippedRecordNotes(cfg *config.Config) (out []firststeps.Finding) {
	for _, p := range cfg.Skipped {
		place := fmt.Sprintf("%s:%d", p.File, p.Line)
		out = append(out, firststeps.Finding{About: place, Text: p.Message, Cure: p.Hint})
	}
	return out
}

// dryRunFindings names the dry runs that the report lacks, such as a dry run beside a publisher that writes.
func dryRunFindings(cfg *config.Config, report *readiness.Report) (out []firststeps.Finding) {
	for _, p := range cfg.Publishers {
		reports := func(e readiness.Entry) bool { return e.Cause == readiness.NotPublished && e.Subject == p.Name }
		if p.DryRun && !slices.ContainsFunc(report.Entries, reports) {
			out = append(out, firststeps.Finding{
				Doubt: true, About: "publisher " + p.Name, Text: "this is a dry run, so rota writes nothing", Cure: "set dry_run to false to end it",
			})
		}
	}
	return out
}

// portFindings tries to listen on all configured addresses.
func portFindings(cfg *config.Config) []firststeps.Finding {
	var out []firststeps.Finding
	try := func(key, network, address string) {
		if address == "" {
			return
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return // the configuration was checked
		}
		at := address
		if host == "" {
			at = "0.0.0.0:" + port
		}
		var c interface{ Close() error }
		if network == "udp" {
			c, err = net.ListenPacket(network, at)
		} else {
			c, err = net.Listen(network, at)
		}
		if err == nil {
			_ = c.Close()
			return
		}
		out = append(out, firststeps.Port(key, address+"/"+network, err, portHolder(network, host, port))...)
	}
	if cfg.DNS != nil {
		for _, l := range cfg.DNS.Listen {
			try("dns.listen", "udp", l)
			try("dns.listen", "tcp", l)
		}
		for _, l := range cmp.Or(cfg.DNS.DoT, new(config.Encrypted)).Listen {
			try("dns.dot.listen", "tcp", l)
		}
		for _, l := range cmp.Or(cfg.DNS.DoH, new(config.Encrypted)).Listen {
			try("dns.doh.listen", "tcp", l)
		}
	}
	try("api.listen", "tcp", cfg.API.Listen)
	if cfg.Cluster.Election == config.Raft {
		try("cluster.listen", "tcp", cfg.Cluster.Listen)
	}
	return out
}

// portHolder returns the program that has a port of this machine. Its name is empty if it cannot be found, as on systems without /proc, or for programs of
// other users. Of several it is rota, because systemd keeps a copy of its sockets.
func portHolder(network, host, port string) (holder firststeps.Process) {
	inodes := map[string]bool{}
	for _, table := range []string{network, network + "6"} {
		text, _ := os.ReadFile("/proc/net/" + table)
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line) // number, local address, remote address, state, …, inode
			if len(f) < 10 {
				continue
			}
			bound, hex, _ := strings.Cut(f[1], ":")
			const listening, unconnected = "0A", "07"
			if hex == fmt.Sprintf("%04X", portNumber(port)) && overlaps(host, bound) && (f[3] == listening || f[3] == unconnected) {
				inodes["socket:["+f[9]+"]"] = true
			}
		}
	}
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, d := range descriptors {
		if link, err := os.Readlink(d); err != nil || !inodes[link] {
			continue
		}
		dir := filepath.Dir(filepath.Dir(d))
		name, _ := os.ReadFile(filepath.Join(dir, "comm"))
		p := firststeps.Process{Name: strings.TrimSpace(string(name))}
		if own, _ := os.ReadFile("/proc/self/comm"); len(own) > 0 && string(own) == string(name) && dir != "/proc/"+strconv.Itoa(os.Getpid()) {
			p.Name = "rota" // under another file name
		}
		_, _ = fmt.Sscan(filepath.Base(dir), &p.PID)
		if holder.Name == "" || p.Name == "rota" {
			holder = p
		}
	}
	return holder
}

// overlaps reports whether listening on host needs an address of /proc/net, which has 32-bit words in the byte order of the machine.
func overlaps(host, listed string) bool {
	var raw []byte
	for digits := range slices.Chunk([]byte(listed), 8) {
		word, _ := strconv.ParseUint(string(digits), 16, 32)
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	bound, _ := netip.AddrFromSlice(raw)
	want, err := netip.ParseAddr(host)
	return err != nil || want.IsUnspecified() || bound.IsUnspecified() || bound.Unmap() == want.WithZone("")
}

func portNumber(port string) int {
	n, _ := net.LookupPort("tcp", port)
	return n
}

// checkWritable reports why no file can be created in a directory, or in the nearest one above that exists.
func checkWritable(dir string) error {
	for {
		f, err := os.CreateTemp(dir, ".rota-doctor-*")
		if err == nil {
			return errors.Join(f.Close(), os.Remove(f.Name()))
		}
		if up := filepath.Dir(dir); errors.Is(err, os.ErrNotExist) && up != dir {
			dir = up
			continue
		}
		return err
	}
}

// secretFindings looks at the permissions of files with keys and tokens.
func secretFindings(cfg *config.Config) []firststeps.Finding {
	var sources []string
	for _, k := range cfg.Keys {
		sources = append(sources, k.Secret.Source())
	}
	for _, p := range slices.Concat(cfg.Publishers, cfg.Idle) {
		for _, k := range p.Keys {
			sources = append(sources, k.Secret.Source())
		}
	}
	for _, t := range cfg.API.Tokens {
		sources = append(sources, t.Token.Source())
	}
	if p := cfg.API.Proxy; p != nil {
		sources = append(sources, p.Secret.Source())
	}
	for _, z := range cmp.Or(cfg.DNS, new(config.DNS)).Zones {
		if z.DNSSEC != nil {
			sources = append(sources, z.DNSSEC.Key.Source())
		}
	}
	slices.Sort(sources)
	var out []firststeps.Finding
	for _, s := range slices.Compact(sources) {
		path, ok := strings.CutPrefix(s, "file:")
		if !ok {
			continue
		}
		if info, err := os.Stat(path); err == nil {
			out = append(out, firststeps.KeyFile(path, files.ExcessPermissions(info))...)
		}
	}
	return out
}

// pingFindings pings this machine if a check needs ICMP, to see whether it is permitted.
func pingFindings(ctx context.Context, targets []rota.Target) []firststeps.Finding {
	if !slices.ContainsFunc(targets, func(t rota.Target) bool {
		return t.Check.Kind == rota.KindICMP || t.Check.Kind == rota.KindNodeExporter && !t.Check.NoPing
	}) {
		return nil
	}
	p := ProbeOnce(ctx, nil, rota.NewTarget(netip.MustParseAddr("127.0.0.1"), rota.Check{Kind: rota.KindICMP, Timing: rota.DefaultTiming()}))
	if p.Status != rota.Unknown {
		return nil
	}
	return []firststeps.Finding{{Fault: true, About: "ICMP", Text: p.Reason}}
}

// updater is a backend that can say what this client may do.
type updater interface {
	provider.RightChecker
	ClockDifference(ctx context.Context, zone rota.Name) (time.Duration, bool)
	Serial(ctx context.Context, zone rota.Name) (uint32, error)
}

// publisherTrial is the result of the trials of one publisher.
type publisherTrial struct {
	findings []firststeps.Finding
	blocked  []firststeps.Finding // about single names; the plan finds these too, and further ones
	write    readiness.Evidence   // of the publisher as a whole
	zones    []triedZone          // that could be read
}

// triedZone is a zone of a publisher after its trials.
type triedZone struct {
	*ProviderZone
	provider *Provider
	write    readiness.Evidence
	serials  *witness.KeyedSerials // without After; nil: the publisher sends no dynamic updates
}

// tryPublisher reads the zones of a publisher, tries its rights, and makes its plan.
func tryPublisher(ctx context.Context, cfg *config.Config, p config.Publisher, st *state.State, write bool) (out publisherTrial) {
	provider, err := ProviderFor(cfg, p)
	var zones []*ProviderZone
	if err == nil {
		provider.service = st.Service // with the addresses of host names
		zones, err = provider.Zones(ctx)
	}
	switch {
	case errors.Is(err, errNoZones): // its services come later, for example from registrations
		out.findings = []firststeps.Finding{{
			NotTried: true, Condition: rota.ConditionWrite, About: "publisher " + p.Name,
			Text: "the right to write was not tried, because the file has no service for this publisher",
			Cure: "add `zones: [NAME]` to the publisher, and run `rota provider check " + text.ShellWord(p.Name) + " --write`",
		}}
	case err != nil:
		out.findings = []firststeps.Finding{firststeps.CannotWrite("publisher "+p.Name, text.Clean(err.Error()), "")}
	default:
		out = provider.tryZones(ctx, cfg, zones, write)
	}
	out.write = publisherEvidence(out)
	if firststeps.Faulty(out.findings) { // the plan would repeat it
		out.findings = slices.Concat(out.findings, out.blocked, setupFindings(ctx, cfg, p))
		return out
	}
	out.findings = append(out.findings, provider.otherRecordFindings(ctx, zones, st)...)
	out.findings = append(out.findings, planFindings(ctx, cfg, provider, zones, st)...)
	return out
}

// publisherEvidence says whether this node can write with a publisher. If some zones could be read, a failure belongs
// to its zone, and must not count against the names in the other zones.
func publisherEvidence(t publisherTrial) readiness.Evidence {
	if len(t.zones) == 0 {
		return firststeps.WriteEvidence(slices.Concat(t.findings, t.blocked))
	}
	for _, z := range t.zones {
		if z.write.Result == readiness.NotTried {
			return z.write
		}
	}
	return readiness.Evidence{Result: readiness.Holds}
}

func (p *Provider) tryZones(ctx context.Context, cfg *config.Config, zones []*ProviderZone, write bool) (out publisherTrial) {
	ttls := map[rota.Name]uint32{}
	for _, v := range cfg.Services.Services() {
		ttls[v.Name] = max(v.TTL, p.MinTTL)
	}
	for _, z := range zones {
		if len(z.Names) == 0 {
			continue // the account also has other zones
		}
		p.Read(ctx, z)
		for _, r := range z.blocked {
			out.blocked = append(out.blocked, firststeps.CannotWrite("publisher "+p.Name, text.Clean(r.String()), ""))
		}
		if len(z.blocked) > 0 { // The other names may have problems of their own.
			z = z.withoutBlocked()
		}
		if z.Error != "" {
			out.findings = append(out.findings, firststeps.CannotWrite("publisher "+p.Name, text.Clean(z.Error), ""))
		}
		if z.Error != "" || len(z.Names) == 0 {
			continue
		}
		for _, name := range z.Names {
			ttls[name] = max(ttls[name], z.minTTL)
		}
		found := firststeps.TTLs(z.setsWithOwnTTL(), ttls)
		serials := p.serialsAround(ctx, z.Zone, func() {
			found = append(found, p.writeFindings(ctx, z, write)...)
		})
		found = append(found, ownerFindings(cfg, z)...)
		out.findings = append(out.findings, found...)
		out.zones = append(out.zones, triedZone{z, p, firststeps.WriteEvidence(found), serials})
	}
	return out
}

// writeFindings tries the right to write to a zone, with write also by a real change.
func (p *Provider) writeFindings(ctx context.Context, z *ProviderZone, write bool) (out []firststeps.Finding) {
	untried := "the right to write was not tried: a publisher of type " + p.Type + " can only try it by a real change"
	u, tellsRights := p.updater()
	if tellsRights {
		out, untried = p.rightFindings(ctx, u, z), "the server accepts the key; a real change was not tried"
	}
	f := firststeps.Finding{
		NotTried: true, RightIsConfirmed: tellsRights, Condition: rota.ConditionWrite,
		About: "zone " + z.Zone.Short(), Text: untried, Cure: "use --write to add a record and remove it at once",
	}
	switch {
	case firststeps.Faulty(out):
		return out
	case p.DryRun && !tellsRights: // a dry run often has a token that may only read
		f.Cure = "in a dry run, use `rota provider check " + text.ShellWord(p.Name) + " --write`"
	case write:
		return append(out, p.trialFindings(ctx, z)...)
	}
	return append(out, f)
}

// maxTriedNames limits the search for a refused name, after which the steps for the server are printed.
const maxTriedNames = 50

// rightFindings compares the clocks, and finds out whether the zone's server accepts updates.
func (p *Provider) rightFindings(ctx context.Context, u updater, z *ProviderZone) []firststeps.Finding {
	var out []firststeps.Finding
	if ahead, isKnown := u.ClockDifference(ctx, z.Zone); isKnown {
		out = firststeps.Clock(z.Zone.Short(), ahead)
	}
	return append(out, p.refusalFindings(ctx, u, z)...)
}
