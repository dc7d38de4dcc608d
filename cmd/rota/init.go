package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

const initOutput = "rota.yaml"

// initOptions are the flags of `rota init`, and what it has found out about them.
type initOptions struct {
	ui   *console
	once onceFunc
	node client.Options // finds the node that uses the output file

	machine []netip.Addr        // the addresses of this machine; nil: not looked up yet
	summary *firststeps.Summary // collects the lines about each name, if there are many names
	pair    firststeps.Pair     // zero: rota does not run on one of the servers

	output, key, check, server, resolver, provider  string
	endpoints, standbys                             serverList
	force, add, delegate, systemd, dryRun, insecure bool

	existing        existingConfig             // with --add
	hosted          *direct.Provider           // with --provider, after the first lookup
	zones           map[rota.Name]zoneList     // that were listed
	redirectTargets []rota.RRset               // the addresses of other host names on the same servers, to which a site redirects
	addressesInDNS  map[rota.Name][]netip.Addr // of the services, before rota changes them
	moment          moment                     // at which the written file takes effect

	names       []string
	asked       bool // for the key
	proposeUnit bool // a package was installed, so its service is probably meant: it runs already, and a second rota would conflict with it
}

// commandLine returns the command to run next: this one, for the systemd unit if that is proposed.
func (o *initOptions) commandLine() string {
	next := *o
	if o.proposeUnit {
		next.systemd, next.force, next.output = true, true, firststeps.UnitConfig
	}
	if next.output == initOutput {
		next.output = ""
	}
	words := append([]string{"rota", "init"}, o.names...)
	for _, f := range [][2]string{
		{"--endpoint", o.endpoints.String()},
		{"--standby", o.standbys.String()},
		{"--check", o.check},
		{"--provider", o.provider},
		{"--server", o.server},
		{"--resolver", o.resolver},
		{"--key", o.key},
		{"--output", next.output},
	} {
		if f[1] != "" {
			words = append(words, f[:]...)
		}
	}
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"--force", next.force},
		{"--add", o.add},
		{"--systemd", next.systemd},
		{"--delegate", o.delegate},
		{"--dry-run", o.dryRun},
		{"--insecure", o.insecure},
	} {
		if f.set {
			words = append(words, f.name)
		}
	}
	for i, w := range words {
		words[i] = text.ShellWord(w)
	}
	return strings.Join(words, " ")
}

func newInitCommand(ui *console, g *globals, once onceFunc, network doctorNetwork) *cobra.Command {
	o := initOptions{ui: ui, once: once, machine: network.Addresses, zones: map[rota.Name]zoneList{}}
	c := &cobra.Command{
		Use: "init NAME...", Short: "Write a configuration file for a name and its servers", Args: cobra.MinimumNArgs(1),
		Long: `Look up the addresses of each name, find a check that reaches the application, and write a configuration file.
The command does not change the DNS itself, but a running node applies its file within 10 seconds after the command has written it.
If the name is new, or should point to other servers, list the servers with --endpoint. If a server has both an IPv4 and an IPv6 address, list both.
If the name is an alias (CNAME), the command sets up its target. To add names to an existing file, use --add.

If the name server refuses updates, the command shows how to create a key and allow updates in BIND, Knot or PowerDNS.
For a hosted DNS or the API of PowerDNS, use --provider. With --delegate, rota's own name server answers for the names instead.`,
		Example: "  rota init www.example.org\n  rota init www.example.org --endpoint 192.0.2.10 --standby 192.0.2.11 --key /etc/rota/tsig.key\n" +
			"  rota init www.example.org --provider cloudflare --key /etc/rota/provider.token --dry-run\n  rota init www.example.org --delegate --check https://{}/health\n" +
			"  rota init shop.example.org --add --endpoint web1.example.org --standby web2.example.org --key /etc/rota/tsig.key",
	}
	f := c.Flags()
	f.Var(&o.endpoints, "endpoint", "`ADDRESS` or host name of a server; repeat it, or use commas (default: the addresses in the DNS)")
	f.Var(&o.standbys, "standby", "`ADDRESS` or host name of a server that gets clients only when the others fail; repeat it, or use commas")
	f.StringVar(&o.provider, "provider", "", "`TYPE` of the DNS API: "+strings.Join(tokenProviders, ", "))
	f.StringVar(&o.key, "key", "", "`FILE` with the TSIG key for updates, in the format of BIND, Knot or NSD; with --provider, the file with the API token")
	f.StringVar(&o.check, "check", "", "how to check the addresses, such as https://{}/health, tcp://{}:5432 or '{type: https, port: 8006, ca: ca.pem}' (default: try https and http)")
	f.StringVarP(&o.output, "output", "o", initOutput, "`FILE` to write; - is the standard output")
	f.BoolVar(&o.force, "force", false, "overwrite an existing file, including all its services; the old file is kept as FILE.old")
	f.BoolVar(&o.add, "add", false, "add the names to the existing file, and keep its services, comments and layout")
	f.BoolVar(&o.dryRun, "dry-run", false, "configure a dry run, in which rota only shows what it would change in the DNS")
	f.BoolVar(&o.delegate, "delegate", false, "let rota's own name server answer for the names")
	f.StringVar(&o.server, "server", "", "primary name server, HOST or HOST:PORT (default: taken from the zone's SOA and NS records); with --provider powerdns, the URL of the API")
	f.BoolVar(&o.insecure, "insecure", false, "with --provider powerdns, allow plain HTTP to another machine, which exposes the API key")
	f.StringVar(&o.resolver, "resolver", "", "resolver for the names, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	f.BoolVar(&o.systemd, "systemd", false, "write the configuration for the systemd service, and print the commands that start the service")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		o.names, o.key, o.check = args, strings.TrimPrefix(o.key, "file:"), strings.TrimSpace(o.check)
		o.node = g.Options
		if err := o.checkFlags(); err != nil {
			return err
		}
		if o.add {
			var err error
			if o.existing, err = readExistingConfig(o.output); err != nil {
				return err
			}
			return o.run(cmd.Context())
		}
		o.proposeUnit = !o.systemd && !f.Changed("output") && direct.UnitUnconfigured()
		if _, err := os.Lstat(o.output); o.output != "-" && !o.force && !errors.Is(err, fs.ErrNotExist) {
			return exitcode.Usagef("%s exists already: use --add to add to it, --force to replace it, or --output for another file", o.output)
		}
		return o.run(cmd.Context())
	}
	return c
}

// run writes the configuration for some names.
func (o *initOptions) run(ctx context.Context) error {
	if len(o.names) >= firststeps.SummaryFrom {
		o.summary = new(firststeps.Summary)
		o.ui.say("Checking %d names. For all details of one name, run the command with only that name and `--output -`.", len(o.names))
	}
	services, refused, err := o.chooseServices(ctx)
	if o.summary != nil {
		for _, line := range o.summary.Lines() {
			o.ui.say("%s", line)
		}
	}
	if err != nil {
		return err
	}
	if len(refused) > 0 {
		return o.explainRefusal(ctx, refused)
	}
	records := o.recordsOfZones(ctx, services)
	for _, f := range direct.CompareNewServers(ctx, services, filepath.Dir(o.output), o.machineAddresses(), records, o.once) {
		o.ui.say("%s", f)
	}
	o.prepareSecondNode(ctx, services)
	if !o.existing.setsDefault(intervalKeys...) {
		for _, note := range firststeps.LimitProbes(services, o.existing.services) {
			o.ui.say("%s", note)
		}
	}
	o.sayOtherRecords(ctx, services)
	if o.add {
		return o.addToConfig(ctx, services)
	}
	return o.writeFirstConfig(ctx, services)
}

// chooseServices returns the services, and those among the names whose name server has to allow updates first.
func (o *initOptions) chooseServices(ctx context.Context) (services, refused []firststeps.Service, err error) {
	wanted, err := o.wantedNames(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := o.lookUpServers(ctx, wanted); err != nil {
		return nil, nil, err
	}
	o.addressesInDNS = map[rota.Name][]netip.Addr{}
	for _, w := range wanted {
		o.addressesInDNS[w.name] = w.found.Addresses
		s, accepted, err := o.chooseService(ctx, w)
		switch {
		case err != nil:
			o.summary.Fail(w.name)
			return nil, nil, err
		case accepted:
			services = append(services, s)
		default:
			refused = append(refused, s)
		}
	}
	return services, refused, nil
}

// chooseService returns the service for a name, and false if its name server has to allow updates first.
func (o *initOptions) chooseService(ctx context.Context, w wantedName) (firststeps.Service, bool, error) {
	s := firststeps.Service{Name: w.name, Zone: w.found.Zone, DryRun: o.dryRun}
	if err := o.chooseEndpoints(ctx, &s, w); err != nil {
		return s, false, err
	}
	accepted, err := o.choosePublisher(ctx, &s, w.found)
	switch isAlias := w.name != w.asked; {
	case err != nil:
		return s, false, w.explain(err)
	case isAlias && s.Delegated() && !o.delegates(s.Name):
		return s, false, w.explain(fmt.Errorf("no name server accepts updates of %s", s.Name.Short()))
	case !accepted:
		if isAlias && !w.asked.In(s.Zone) {
			o.warn(s.Name, "  %s.", w.aliasAdvice())
		}
		return s, false, nil
	}
	if err := o.existing.reusePublisher(&s); err != nil {
		return s, false, err
	}
	o.chooseTiming(ctx, &s, w.found)
	return s, true, nil
}

// intervalKeys are the keys of defaults that an interval of a service would override or could contradict.
var intervalKeys = []string{"interval", "timeout", "fast_interval", "slow_interval"}

// chooseTiming gives a service its interval and TTL, unless the existing file has defaults for them.
func (o *initOptions) chooseTiming(ctx context.Context, s *firststeps.Service, found *direct.NameInDNS) {
	servers := found.Servers
	if s.ProviderURL != "" {
		servers = o.nameServers(ctx, *s)
	}
	s.SetTiming(servers, found.MinTTL)
	if o.existing.setsDefault(intervalKeys...) {
		s.Interval = 0
	}
	if o.existing.setsDefault("ttl") {
		s.TTL = 0
		o.tell(s.Name, "  rota will set the TTL that %s has under defaults", text.ShellWord(o.output))
	} else if change := found.TTLChange(s.TTL); change != "" {
		o.warn(s.Name, "  %s", change)
	}
}

// chooseEndpoints gives a service its addresses and their check.
func (o *initOptions) chooseEndpoints(ctx context.Context, s *firststeps.Service, w wantedName) error {
	found := w.found
	notes, err := s.SetEndpoints(found.Addresses, o.endpoints, o.standbys)
	if err != nil {
		return err
	}
	if len(found.Addresses) == 0 {
		o.tell(s.Name, "%s has no address yet", s.Name.Short())
	} else {
		o.tell(s.Name, "%s has %s", s.Name.Short(), humanize.Names(humanize.Addresses(found.Addresses), 8))
	}
	o.warnOfEach(s.Name, notes)
	try := func(check string) (firststeps.Trial, error) {
		t, err := direct.TryCheck(ctx, *s, check, filepath.Dir(o.output), o.once)
		isRejected := o.check == "" && !t.Usable() // another check is tried next, or the command fails
		for _, line := range t.Lines() {
			o.report(s.Name, "  "+line, !isRejected && !t.AllUp())
		}
		return t, err
	}
	s.Proxied = w.proxied
	site := firststeps.Site{
		Name: s.Name, Host: w.asked, Try: try, Proxied: w.proxied,
		SameServers: func(host rota.Name) bool { return o.sameServers(ctx, host, s, w) },
	}
	if o.check != "" {
		s.Choice, err = firststeps.GivenCheck(site, o.check)
	} else {
		s.Choice, err = firststeps.ChooseCheck(site)
	}
	if err == nil || o.check == "" { // a malformed check was not tried
		o.warnOfEach(s.Name, s.Notes)
	}
	return err
}

// report prints a line about a name, or adds it to the summary. A summary keeps every line that is important.
func (o *initOptions) report(name rota.Name, line string, important bool) {
	if o.summary == nil {
		o.ui.say("%s", line)
		return
	}
	o.summary.Add(name, line, important)
}

func (o *initOptions) tell(name rota.Name, format string, args ...any) {
	o.report(name, fmt.Sprintf(format, args...), false)
}

func (o *initOptions) warn(name rota.Name, format string, args ...any) {
	o.report(name, fmt.Sprintf(format, args...), true)
}

func (o *initOptions) warnOfEach(name rota.Name, lines []string) {
	for _, line := range lines {
		o.warn(name, "  %s", line)
	}
}

// writeFirstConfig checks and writes the configuration, and says what to do next.
func (o *initOptions) writeFirstConfig(ctx context.Context, services []firststeps.Service) error {
	str := firststeps.Configuration(services)
	if _, err := parseWithoutSecrets(cmp.Or(strings.TrimPrefix(o.output, "-"), initOutput), str); err != nil {
		return fmt.Errorf("the configuration would not be valid: %w\n%s", err, str)
	}
	switch _, err := os.Stat(o.output); {
	case o.output == "-":
		if _, err := io.WriteString(o.ui.out, str); err != nil {
			return err
		}
	case err == nil && o.force:
		if err := o.replaceConfig(ctx, str, services); err != nil {
			return err
		}
	default:
		o.moment = o.momentOf(ctx, str, services)
		o.warnOfLiveChange(services)
		f, err := os.OpenFile(o.output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteString(str)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	o.sayDelegations(services)
	if o.output != "-" {
		if o.systemd {
			if err := os.Chmod(o.output, 0o644); err != nil { // for the unit's user, whatever the umask is; the file has no secret
				return err
			}
		}
		o.ui.say("%s is written. %s", text.ShellWord(o.output), o.moment.effect())
	}
	return o.sayNextSteps(services)
}

func (o *initOptions) sayDelegations(services []firststeps.Service) {
	needsNone := func(s firststeps.Service) bool { return !s.Delegated() || o.existing.Serves(s.Name) }
	switch own := slices.DeleteFunc(slices.Clone(services), needsNone); len(own) {
	case 0:
	case 1:
		o.ui.say("rota's own name server answers for %s: comments in the file say how to delegate the name.", serviceNames(own))
	default:
		o.ui.say("rota's own name server answers for %s: comments in the file say how to delegate the names.", serviceNames(own))
	}
}

// nextSteps says how to start rota with the file that was written, as lines for a shell.
func (o *initOptions) nextSteps(services []firststeps.Service) string {
	path, whole := "FILE", "FILE"
	if o.output != "-" {
		path, whole = text.ShellWord(o.output), absolutePath(o.output)
	}
	switch {
	case o.proposeUnit:
		return "# The systemd service does not read this file. To configure the service, run as root:\n" + o.commandLine() + "\n"
	case o.systemd:
		key := absolutePath(o.key)
		if passes := direct.UnitReads(firststeps.UnitConfig); passes != nil && filepath.Dir(key) == filepath.Dir(firststeps.UnitKey) && passes(key, true) {
			key = ""
		}
		return firststeps.SystemdSteps(services, whole, key) + o.pair.SystemdSteps(services) + firststeps.DryRunSteps(services, firststeps.UnitConfig)
	}
	start := "rota run --config " + path + "\n"
	if o.moment == whenLoaded { // a second node would compete with the first for its port and its zones
		start = "# Only if no node uses this file yet:\n" + start
	}
	return fmt.Sprintf("# Next:\n%[2]s --config %[1]s\nrota test --config %[1]s\n", path, firststeps.DoctorCommand(services)) + start +
		o.pair.ManualSteps(path) + firststeps.DryRunSteps(services, path)
}

// absolutePath returns a path that is valid in every directory, if there is one.
func absolutePath(path string) string {
	whole, _ := filepath.Abs(path)
	return cmp.Or(whole, path)
}
