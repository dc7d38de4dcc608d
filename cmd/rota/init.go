package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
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

	output, key, check, server, resolver, provider string
	endpoints, standbys                            addressList
	force, delegate, systemd, dryRun               bool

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
	}{{"--force", next.force}, {"--systemd", next.systemd}, {"--delegate", o.delegate}, {"--dry-run", o.dryRun}} {
		if f.set {
			words = append(words, f.name)
		}
	}
	for i, w := range words {
		words[i] = text.ShellWord(w)
	}
	return strings.Join(words, " ")
}

func newInitCommand(ui *console, once onceFunc) *cobra.Command {
	o := initOptions{ui: ui, once: once}
	c := &cobra.Command{
		Use: "init NAME...", Short: "Write a configuration file for a name and its servers", Args: cobra.MinimumNArgs(1),
		Long: `Look up the addresses of each name, find a check that reaches the application, and write a configuration file. Nothing is changed in the DNS.
If the name is new, or should point to other servers, list the servers with --endpoint. If a server has both an IPv4 and an IPv6 address, list both.

If the name server refuses updates, the command shows how to create a key and allow updates in BIND, Knot or PowerDNS.
For a hosted DNS, use --provider. With --delegate, rota's own name server answers for the names instead.`,
		Example: "  rota init www.example.org\n  rota init www.example.org --endpoint 192.0.2.10 --standby 192.0.2.11 --key /etc/rota/tsig.key\n" +
			"  rota init www.example.org --provider cloudflare --key /etc/rota/provider.token --dry-run\n  rota init www.example.org --delegate --check https://{}/health",
	}
	f := c.Flags()
	f.Var(&o.endpoints, "endpoint", "`ADDRESS` of a server; repeat it, or use commas (default: the addresses in the DNS)")
	f.Var(&o.standbys, "standby", "`ADDRESS` of a server that gets clients only when the others fail; repeat it, or use commas")
	f.StringVar(&o.provider, "provider", "", "`TYPE` of the hosted DNS: "+strings.Join(tokenProviders, ", "))
	f.StringVar(&o.key, "key", "", "`FILE` with the TSIG key for updates, in the format of BIND, Knot or NSD; with --provider, the file with the API token")
	f.StringVar(&o.check, "check", "", "how to check the addresses, such as https://{}/health, tcp://{}:5432 or '{type: https, port: 8006, verify: none}' (default: try https and http)")
	f.StringVarP(&o.output, "output", "o", initOutput, "`FILE` to write; - is the standard output")
	f.BoolVar(&o.force, "force", false, "overwrite an existing file, including all its services; the old file is kept as FILE.old")
	f.BoolVar(&o.dryRun, "dry-run", false, "configure a dry run, in which rota only shows what it would change in the DNS")
	f.BoolVar(&o.delegate, "delegate", false, "let rota's own name server answer for the names")
	f.StringVar(&o.server, "server", "", "primary name server, HOST or HOST:PORT (default: taken from the zone's SOA and NS records)")
	f.StringVar(&o.resolver, "resolver", "", "resolver for the names, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	f.BoolVar(&o.systemd, "systemd", false, "write the configuration for the systemd service, and print the commands that start the service")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		o.names, o.key, o.check = args, strings.TrimPrefix(o.key, "file:"), strings.TrimSpace(o.check)
		if err := o.checkFlags(); err != nil {
			return err
		}
		o.proposeUnit = !o.systemd && !f.Changed("output") && direct.UnitUnconfigured()
		if _, err := os.Lstat(o.output); o.output != "-" && !o.force && !errors.Is(err, fs.ErrNotExist) {
			return exitcode.Usagef("%s exists already: use --force to replace it, or --output for another file", o.output)
		}
		return o.run(cmd.Context())
	}
	return c
}

// run writes the configuration for some names.
func (o *initOptions) run(ctx context.Context) error {
	var services, refused []firststeps.Service
	for _, arg := range o.names {
		name, err := rota.ParseName(arg)
		if err != nil {
			return exitcode.Usagef("%w", err)
		}
		found, err := o.find(ctx, name)
		if err != nil {
			return err
		}
		s := firststeps.Service{Name: name, Zone: found.Zone, DryRun: o.dryRun}
		if err := o.chooseEndpoints(ctx, &s, found); err != nil {
			return err
		}
		accepted, err := o.choosePublisher(ctx, &s, found)
		if err != nil {
			return err
		}
		if !accepted {
			refused = append(refused, s)
			continue
		}
		s.SetTiming(found.Servers, found.MinTTL)
		if change := found.TTLChange(s.TTL); change != "" {
			o.ui.say("  %s", change)
		}
		services = append(services, s)
	}
	if len(refused) > 0 {
		return o.explainRefusal(ctx, refused)
	}
	return o.writeFirstConfig(services)
}

// find returns what the DNS has for a name.
func (o *initOptions) find(ctx context.Context, name rota.Name) (*direct.NameInDNS, error) {
	if o.provider != "" {
		return direct.FindAtProvider(ctx, o.provider, absolutePath(o.key), name)
	}
	r, err := direct.NewResolverClient(ctx, o.resolver)
	if err != nil {
		return nil, err
	}
	return r.Find(ctx, name)
}

// chooseEndpoints gives a service its addresses and their check.
func (o *initOptions) chooseEndpoints(ctx context.Context, s *firststeps.Service, found *direct.NameInDNS) error {
	if found.Alias != "" && !o.delegate {
		return fmt.Errorf("%s is an alias (CNAME) of %s: use `rota init %[2]s`, or replace the alias with address records first", s.Name.Short(), found.Alias.Short())
	}
	notes, err := s.SetEndpoints(found.Addresses, o.endpoints, o.standbys)
	if err != nil {
		return err
	}
	if len(found.Addresses) == 0 {
		o.ui.say("%s has no address yet", s.Name.Short())
	} else {
		o.ui.say("%s has %s", s.Name.Short(), humanize.Names(humanize.Addresses(found.Addresses), 8))
	}
	o.sayIndented(notes)
	try := func(check string) (firststeps.Trial, error) {
		t, err := direct.TryCheck(ctx, *s, check, filepath.Dir(o.output), o.once)
		o.sayIndented(t.Lines())
		return t, err
	}
	if o.check != "" {
		s.Choice, err = firststeps.GivenCheck(o.check, try)
	} else {
		s.Choice, err = firststeps.ChooseCheck(s.Name, try)
	}
	if err == nil {
		o.sayIndented(s.Notes)
	}
	return err
}

func (o *initOptions) sayIndented(lines []string) {
	for _, line := range lines {
		o.ui.say("  %s", line)
	}
}

// writeFirstConfig checks and writes the configuration, and says what to do next.
func (o *initOptions) writeFirstConfig(services []firststeps.Service) error {
	str := firststeps.Configuration(services)
	if _, err := config.Parse(cmp.Or(strings.TrimPrefix(o.output, "-"), initOutput), []byte(str), build.WithKinds(config.Options{NoSecrets: true})); err != nil {
		return fmt.Errorf("the configuration would not be valid: %w\n%s", err, str)
	}
	switch _, err := os.Stat(o.output); {
	case o.output == "-":
		if _, err := io.WriteString(o.ui.out, str); err != nil {
			return err
		}
	case err == nil && o.force:
		if err := o.replaceConfig(str, services); err != nil {
			return err
		}
	default:
		f, err := os.OpenFile(o.output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteString(str)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	for _, s := range services {
		if s.Delegated() {
			o.ui.say("rota's own name server answers for %s: comments in the file say how to delegate the name.", s.Name.Short())
		}
	}
	if o.output != "-" {
		if o.systemd {
			if err := os.Chmod(o.output, 0o644); err != nil { // for the unit's user, whatever the umask is; the file has no secret
				return err
			}
		}
		o.ui.say("%s is written. Nothing was changed in the DNS.", text.ShellWord(o.output))
	}
	return o.ui.note("\n" + o.nextSteps(services))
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
		return firststeps.SystemdSteps(services, whole, key) + firststeps.DryRunSteps(services, firststeps.UnitConfig)
	}
	return fmt.Sprintf("# Next:\n%[2]s --config %[1]s\nrota test --config %[1]s\nrota run --config %[1]s\n", path, firststeps.DoctorCommand(services)) + firststeps.DryRunSteps(services, path)
}

// absolutePath returns a path that is valid in every directory, if there is one.
func absolutePath(path string) string {
	whole, _ := filepath.Abs(path)
	return cmp.Or(whole, path)
}
