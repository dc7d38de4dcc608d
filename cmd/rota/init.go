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
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

const initOutput = "rota.yaml"

// initOptions are the flags of `rota init`, and what it has found out about them.
type initOptions struct {
	ui   *console
	once onceFunc

	output, key, check, server, resolver string
	force, delegate, systemd, dryRun     bool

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
	for _, f := range [][2]string{{"--check", o.check}, {"--server", o.server}, {"--resolver", o.resolver}, {"--key", o.key}, {"--output", next.output}} {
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
		Use: "init NAME...", Short: "Write a configuration file for names that the DNS already has", Args: cobra.MinimumNArgs(1),
		Long: `Look up the addresses of each name, find a check that they pass, and write a configuration file. Nothing is changed in the DNS.

If the name server refuses updates, the command shows how to make a key and allow them in BIND, Knot or PowerDNS.
With --delegate, rota's own name server answers for the names instead.`,
		Example: "  rota init www.example.org\n  rota init www.example.org --key /etc/rota/tsig.key --dry-run\n  rota init www.example.org --delegate --check https://{}/health",
	}
	f := c.Flags()
	f.StringVar(&o.key, "key", "", "`FILE` with the TSIG key for updates, as BIND, Knot or NSD write it")
	f.StringVar(&o.check, "check", "", "how to check the addresses, such as https://{}/health or tcp://{}:5432 (default: try https, http, ports 443 and 80)")
	f.StringVarP(&o.output, "output", "o", initOutput, "`FILE` to write; - is the standard output")
	f.BoolVar(&o.force, "force", false, "replace an existing file")
	f.BoolVar(&o.dryRun, "dry-run", false, "write a configuration with which rota only shows what it would change in the DNS")
	f.BoolVar(&o.delegate, "delegate", false, "let rota's own name server answer for the names")
	f.StringVar(&o.server, "server", "", "primary name server, HOST or HOST:PORT (default: as the zone says)")
	f.StringVar(&o.resolver, "resolver", "", "resolver for the names, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	f.BoolVar(&o.systemd, "systemd", false, "write the file for the systemd unit, and show what the unit needs for it")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if o.delegate && o.key+o.server != "" {
			return exitcode.Usagef("--delegate needs no --key and no --server: rota then updates no other name server")
		}
		if o.delegate && o.dryRun {
			return exitcode.Usagef("--delegate needs no --dry-run: clients see no change until you delegate the names")
		}
		o.names, o.key = args, strings.TrimPrefix(o.key, "file:")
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
	r, err := direct.NewResolverClient(ctx, o.resolver)
	if err != nil {
		return err
	}
	var services, refused []firststeps.Service
	for _, arg := range o.names {
		name, err := rota.ParseName(arg)
		if err != nil {
			return exitcode.Usagef("%w", err)
		}
		found, err := r.Find(ctx, name)
		if err != nil {
			return err
		}
		o.ui.say("%s has %s", name.Short(), humanize.Names(humanize.Addresses(found.Addresses), 8))
		if len(found.Addresses) == 1 {
			o.ui.say("  With one address there is nothing to choose from: add others under endpoints")
		}
		s := firststeps.Service{Name: name, Addresses: found.Addresses, Zone: found.Zone, TTL: config.DefaultTTL, DryRun: o.dryRun}
		if s.Check, err = o.chooseCheck(ctx, s); err != nil {
			return err
		}
		switch {
		case o.delegate && name == found.Zone:
			return fmt.Errorf("%s is the zone's own name, which cannot be delegated alone: choose a name below it, such as www.%s", name.Short(), name.Short())
		case o.delegate:
		case found.Zone == "":
			return fmt.Errorf("the resolver knows no SOA record for the zone of %s, so nothing takes updates for it: if it is a local entry of the resolver, use --delegate", name.Short())
		case found.Alias != "":
			return fmt.Errorf("%s is an alias (CNAME) of %s: use `rota init %s`, or replace the alias by addresses first", name.Short(), found.Alias.Short(), found.Alias.Short())
		default:
			switch right, err := o.chooseServer(ctx, &s, found.Servers); {
			case err != nil:
				return err
			case right == direct.UpdatesAllowed:
				if ttl, ok := direct.TTLAt(ctx, s.Server, name); ok {
					found.TTL = ttl
				}
			case right != direct.UpdatesUnsupported:
				refused = append(refused, s)
				continue
			}
		}
		if change := firststeps.TTLChange(found.TTL, s.TTL); change != "" {
			o.ui.say("  %s", change)
		}
		services = append(services, s)
	}
	if len(refused) > 0 {
		return o.explainRefusal(ctx, refused)
	}
	return o.writeFirstConfig(services)
}

// chooseCheck returns the given check, or the first usual one that an address passes.
func (o *initOptions) chooseCheck(ctx context.Context, s firststeps.Service) (string, error) {
	checks := firststeps.UsualChecks()
	if o.check != "" {
		checks = []string{o.check}
	}
	for _, check := range checks {
		t, err := direct.TryCheck(ctx, s.Name, s.Addresses, check, o.once)
		if err != nil {
			return "", err
		}
		for _, line := range t.Lines() {
			o.ui.say("  %s", line)
		}
		if t.Usable() || o.check != "" {
			return check, nil
		}
	}
	return "", fmt.Errorf("no address of %s passes one of these checks: choose another one with --check, such as https://{}/health or tcp://{}:5432", s.Name.Short())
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
		if err := files.Replace(o.output, []byte(str)); err != nil {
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
		if s.Server == "" {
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
		return firststeps.SystemdSteps(services, whole, absolutePath(o.key)) + firststeps.DryRunSteps(services, firststeps.UnitConfig)
	}
	return fmt.Sprintf("# Next:\nrota doctor --config %s\nrota test --config %[1]s\nrota run --config %[1]s\n", path) + firststeps.DryRunSteps(services, path)
}

// absolutePath returns a path that is valid in every directory, if there is one.
func absolutePath(path string) string {
	whole, _ := filepath.Abs(path)
	return cmp.Or(whole, path)
}
