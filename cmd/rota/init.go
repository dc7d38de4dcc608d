package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/exitcode"
	"github.com/rota-dns/rota/internal/files"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/humanize"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/rota"
)

// initOptions are the flags of `rota init`.
type initOptions struct {
	output, key, check, server, resolver string
	force, delegate, systemd             bool
}

func (a *app) initCommand() *cobra.Command {
	var o initOptions
	c := &cobra.Command{
		Use: "init NAME...", Short: "Write a configuration file for names that the DNS already has", Args: cobra.MinimumNArgs(1),
		Long: `Look up the addresses of each name, find out how to check them, and whether the name server accepts updates. Then write a configuration
file with a few lines. The command changes nothing in the DNS.

The checks that are tried are https, http, and a plain connection to port 443 or 80. --check chooses another one: a URL with {} for the address.

If the name server does not accept updates, use --delegate: then rota's own name server answers for the names, and comments in the file say how
to delegate them.`,
		Example: "  rota init www.example.org --key /etc/rota/tsig.key\n  rota init www.example.org --check https://{}/health --output -\n  rota init www.example.org --delegate",
	}
	f := c.Flags()
	f.StringVar(&o.key, "key", "", "`FILE` with the TSIG key for updates, as BIND, Knot or NSD write it")
	f.StringVar(&o.check, "check", "", "how to check the addresses, such as https://{}/health or tcp://{}:5432")
	f.StringVarP(&o.output, "output", "o", "rota.yaml", "`FILE` to write; - is the standard output")
	f.BoolVar(&o.force, "force", false, "replace an existing file")
	f.BoolVar(&o.delegate, "delegate", false, "let rota's own name server answer for the names")
	f.StringVar(&o.server, "server", "", "primary name server, HOST or HOST:PORT (default: as the zone says)")
	f.StringVar(&o.resolver, "resolver", "", "resolver for the names, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	f.BoolVar(&o.systemd, "systemd", false, "write the file for the systemd unit, and show what the unit needs for it")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if o.delegate && o.key+o.server != "" {
			return exitcode.Usagef("--delegate needs no --key and no --server: rota then updates no other name server")
		}
		if _, err := os.Lstat(o.output); o.output != "-" && !o.force && !errors.Is(err, fs.ErrNotExist) {
			return exitcode.Usagef("%s exists already: use --force to replace it, or --output for another file", o.output)
		}
		return a.initConfig(cmd.Context(), args, &o)
	}
	return c
}

// initConfig writes the configuration for some names.
func (a *app) initConfig(ctx context.Context, args []string, o *initOptions) error {
	say := func(format string, args ...any) { _, _ = fmt.Fprintln(a.err, printable(fmt.Sprintf(format, args...))) }
	r, err := node.NewResolverClient(ctx, o.resolver)
	if err != nil {
		return err
	}
	var services []firststeps.Service
	for _, arg := range args {
		name, err := rota.ParseName(arg)
		if err != nil {
			return exitcode.Usagef("%w", err)
		}
		found, err := r.Find(ctx, name)
		if err != nil {
			return err
		}
		say("%s has %s, with a TTL of %s", name.Short(), humanize.Names(humanize.Addresses(found.Addresses), 8), humanize.Span(time.Duration(found.TTL)*time.Second))
		if len(found.Addresses) == 1 {
			say("  With one address there is nothing to choose from: add others under endpoints")
		}
		s := firststeps.Service{Name: name, Addresses: found.Addresses, Zone: found.Zone}
		if s.Check, err = a.chooseCheck(ctx, s, o.check, say); err != nil {
			return err
		}
		switch {
		case o.delegate && name == found.Zone:
			return fmt.Errorf("%s is the zone's own name, which cannot be delegated alone: choose a name below it, such as www.%s", name.Short(), name.Short())
		case o.delegate:
		case found.Alias != "":
			return fmt.Errorf("%s is an alias (CNAME) of %s: use `rota init %s`, or replace the alias by addresses first", name.Short(), found.Alias.Short(), found.Alias.Short())
		default:
			if err := a.chooseServer(ctx, &s, found.Servers, o, say); err != nil {
				return err
			}
		}
		services = append(services, s)
	}
	return a.writeFirstConfig(services, o, say)
}

// chooseCheck returns the given check, or the first usual one that an address passes.
func (a *app) chooseCheck(ctx context.Context, s firststeps.Service, given string, say func(string, ...any)) (string, error) {
	checks := firststeps.UsualChecks()
	if given != "" {
		checks = []string{given}
	}
	for _, check := range checks {
		t, err := node.TryCheck(ctx, s.Name, s.Addresses, check, a.once)
		if err != nil {
			return "", err
		}
		for _, line := range t.Lines() {
			say("  %s", line)
		}
		if t.Usable() || given != "" {
			return check, nil
		}
	}
	return "", fmt.Errorf("no address of %s passes one of these checks: choose another one with --check, such as https://{}/health or tcp://{}:5432", s.Name.Short())
}

// chooseServer finds a name server that accepts updates of the service's name, and asks for the key if it needs one.
func (a *app) chooseServer(ctx context.Context, s *firststeps.Service, servers []string, o *initOptions, say func(string, ...any)) error {
	zone := s.Zone.Short()
	if o.server != "" {
		servers = []string{o.server}
	}
	servers = servers[:min(len(servers), 3)] // each one may take some seconds
	var refused error
	for _, server := range servers {
		right, err := a.tryServer(ctx, s, server, o, say)
		switch {
		case err != nil && right == node.UpdatesAllowed: // the key cannot be read
			return err
		case right == node.UpdatesAllowed, o.delegate:
			return nil
		case right != node.UpdatesUnsupported:
			refused = cmp.Or(refused, err)
		}
		say("  %s does not accept updates of %s: %v", server, zone, err)
	}
	if refused != nil && o.key != "" {
		return fmt.Errorf("the name server refuses updates with the key in %s: correct the key or the server's update policy. With --delegate rota's own name server "+
			"answers for %s instead", o.key, s.Name.Short())
	}
	if refused != nil {
		return exitcode.Usagef("the name server of %s wants a key for updates: use --key FILE. If you cannot get one, use --delegate: then rota's own name server "+
			"answers for %s", zone, s.Name.Short())
	}
	if s.Name == s.Zone {
		return fmt.Errorf("no name server accepts updates of %s, and a zone's own name cannot be delegated alone: use a name below it, such as www.%s", zone, zone)
	}
	return nil
}

// tryServer asks one name server, first without a key if none was given. On success it completes the service.
func (a *app) tryServer(ctx context.Context, s *firststeps.Service, server string, o *initOptions, say func(string, ...any)) (node.UpdateRight, error) {
	if o.key == "" {
		right, err := node.CheckUpdateRight(ctx, server, nil, s.Zone, s.Name)
		if right == node.UpdatesAllowed {
			say("  %s accepts updates of %s without a key, so everyone who reaches it can change the zone", server, s.Zone.Short())
			s.Server = server
			return right, nil
		}
		if right != node.UpdatesNeedKey || a.in == nil {
			return right, err
		}
		answer, ok := a.askLine(fmt.Sprintf("%s accepts no updates of %s without a key.\nFile with the key (empty: let rota's own name server answer for the name): ", server, s.Zone.Short()))
		if o.key, o.delegate = answer, ok && answer == ""; answer == "" {
			return right, err
		}
	}
	key, err := config.ReadKey("file:"+strings.TrimPrefix(o.key, "file:"), config.Options{})
	if err != nil {
		return node.UpdatesAllowed, err
	}
	right, err := node.CheckUpdateRight(ctx, server, &key, s.Zone, s.Name)
	if right == node.UpdatesAllowed {
		say("  %s accepts updates of %s with the key %s", server, s.Zone.Short(), key.Name.Short())
		s.Server, s.Key = server, o.keyReference()
	}
	return right, err
}

// askLine asks the user a question and returns the answer without spaces around it. It returns false if nobody answers: /dev/null looks like a terminal.
func (a *app) askLine(question string) (string, bool) {
	_, _ = fmt.Fprint(a.err, printable(question))
	line, err := bufio.NewReader(io.LimitReader(a.in, 4096)).ReadString('\n')
	if err != nil {
		_, _ = fmt.Fprintln(a.err)
	}
	return strings.TrimSpace(line), err == nil
}

// keyReference returns how the configuration names the key: relative paths in it start at its own directory.
func (o *initOptions) keyReference() string {
	path := strings.TrimPrefix(o.key, "file:")
	if o.systemd {
		return "credential:" + filepath.Base(path)
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "file:" + path
	}
	if o.output != "-" {
		if dir, err := filepath.Abs(filepath.Dir(o.output)); err == nil {
			if near, err := filepath.Rel(dir, absolute); err == nil && filepath.IsLocal(near) {
				return "file:" + near
			}
		}
	}
	return "file:" + absolute
}

// writeFirstConfig checks and writes the configuration, and says what to do next.
func (a *app) writeFirstConfig(services []firststeps.Service, o *initOptions, say func(string, ...any)) error {
	text := firststeps.Configuration(services)
	if _, err := config.Parse(cmp.Or(strings.TrimPrefix(o.output, "-"), "rota.yaml"), []byte(text), node.WithKinds(config.Options{NoSecrets: true})); err != nil {
		return fmt.Errorf("the configuration would not be valid: %w\n%s", err, text)
	}
	switch _, err := os.Stat(o.output); {
	case o.output == "-":
		if _, err := io.WriteString(a.out, text); err != nil {
			return err
		}
	case err == nil && o.force:
		if err := files.Replace(o.output, []byte(text)); err != nil {
			return err
		}
	default:
		f, err := os.OpenFile(o.output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteString(text)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	for _, s := range services {
		if s.Server == "" {
			say("rota's own name server answers for %s: comments in the file say how to delegate the name.", s.Name.Short())
		}
	}
	if o.systemd {
		if o.output != "-" {
			if err := os.Chmod(o.output, 0o644); err != nil { // for the unit's user, whatever the umask is; the file has no secret
				return err
			}
		}
		_, err := io.WriteString(a.err, printable(firststeps.SystemdSteps(services, o.output, strings.TrimPrefix(o.key, "file:"))))
		return err
	}
	path := rota.ShellWord(o.output)
	if o.output == "-" {
		path = "FILE"
	} else {
		say("%s is written. Nothing was changed in the DNS.", path)
	}
	say("Next:")
	for _, next := range [][2]string{
		{"rota doctor --config " + path, "find what would keep it from working on this machine"},
		{"rota run --config " + path, "check the addresses, and keep the DNS up to date"},
		{"rota plan", "while it runs: show what it changes in the DNS"},
	} {
		say("  %-*s  %s", len("rota doctor --config "+path), next[0], next[1])
	}
	return nil
}
