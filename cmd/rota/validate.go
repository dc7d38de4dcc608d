package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/unit"
	"github.com/rota-dns/rota/internal/provider/zonefile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func newValidateCommand(ui *console, g *globals) *cobra.Command {
	var strict, noSecrets bool
	var as string
	c := &cobra.Command{
		Use: "validate [FILE]", Short: "Check a configuration file, and show all errors", Args: cobra.MaximumNArgs(1),
		Long: "Read a configuration file as `rota run` does, and show all errors with their line numbers. For a " +
			"valid file, the output says how safely each publisher can write to its DNS. The command starts nothing " +
			"and uses no network.\n\n" +
			"Deployment tools often check a temporary copy before they install a file. In that case, use --as to " +
			"give the path where the file will be installed. rota then resolves the relative paths in FILE correctly.",
		Example: "  rota validate\n  rota validate --as /etc/rota/rota.yaml /tmp/rota.yaml.new",
	}
	c.Flags().StringVar(&as, "as", "", "read FILE as if it were at this `PATH`")
	c.Flags().BoolVar(&strict, "strict", false, "treat warnings as errors; notes are not warnings")
	c.Flags().BoolVar(&noSecrets, "no-secrets", false, "do not read secrets or the GeoIP database, or look for programs; use this flag to check a file that is meant for another machine")
	c.RunE = func(_ *cobra.Command, args []string) error {
		path := g.fileOrConfig(args)
		o := config.Options{NoSecrets: noSecrets, IsEdit: true, Checkout: true}
		if !noSecrets {
			o.Program, o.User, o.UnitReads = build.FindProgram, build.UserExists, direct.UnitReads(cmp.Or(as, path))
		}
		if o.UnitReads != nil {
			o.Env = direct.UnitEnv()
		}
		var cfg *config.Config
		var err error
		if c.Flags().Changed("as") {
			if len(args) == 0 {
				return exitcode.Usagef("--as needs FILE, too; - is the standard input")
			}
			cfg, err = loadAs(as, path, o)
			path = as
		} else {
			cfg, err = loadOnce(path, o)
		}
		if err != nil {
			return err
		}
		if cfg.LacksNodeFile && needsNodeFile(path, cfg, as == "", noSecrets) {
			return fmt.Errorf("%s: include %q: no such file. rota cannot start on this machine without it: restore the file. "+
				"To check a checkout that is meant for other machines, use --no-secrets", path, config.NodeFile)
		}
		if err := noteLeftOut(ui, path, cfg); err != nil {
			return err
		}
		if err := ui.note(warningText(cfg.Warnings) + problemText("note", cfg.Notes)); err != nil {
			return err
		}
		if strict && len(cfg.Warnings) > 0 {
			return fmt.Errorf("%s has %s", path, humanize.Count(len(cfg.Warnings), "warning"))
		}
		if !noSecrets {
			err := unit.CheckStart(path, cfg)
			if as != "" && errors.Is(err, unit.ErrNoCluster) && unit.AwaitsCluster() { // the file has to come before the join
				err = ui.note("note: " + unit.ErrNoCluster.Error() + "\n")
			}
			if err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
			if err := validateGeoIP(ui, cfg, strict); err != nil {
				return fmt.Errorf("%s: dns.geoip: %w", path, err)
			}
		}
		built, err := build.ForReading(cfg)
		if err != nil && !noSecrets { // with --no-secrets other files may be missing, too
			return fmt.Errorf("%s: %w", path, err)
		}
		var kept []string
		for i, p := range cfg.Publishers {
			backend := built.Backends[i]
			if backend == nil {
				continue
			}
			if z, ok := p.Settings.(*zonefile.Options); ok && !noSecrets {
				if err := zonefile.Check(z.Path); err != nil {
					return fmt.Errorf("%s: publish.%s: %w", path, p.Name, err)
				}
			}
			dry := ""
			if p.DryRun {
				dry = ", dry run"
			}
			kept = append(kept, fmt.Sprintf("publisher %s (%s%s): %s\n", p.Name, p.Type, dry, build.DescribeCapabilities(backend.Capabilities())))
		}
		services := cfg.Services.Services()
		if !noSecrets {
			named, err := servicesOfFiles(c.Context(), ui, cfg, strict)
			if err != nil {
				return err
			}
			services = append(services, named...)
		}
		endpoints := 0
		for _, s := range services {
			endpoints += len(s.Endpoints) + len(s.ByName)
		}
		verdict := fmt.Sprintf("%s is fine: %s, %s\n", path, humanize.Count(len(services), "service"), humanize.Count(endpoints, "endpoint"))
		return ui.write(verdict + strings.Join(kept, ""))
	}
	return c
}

// needsNodeFile reports whether a configuration belongs to a node of this machine, and so is not merely a checkout.
// isInPlace says that the file is at path already.
func needsNodeFile(path string, cfg *config.Config, isInPlace, forOtherMachine bool) bool {
	_, serviceReadsIt := direct.UnitText(path)
	serviceIsMember := membership.IsMember(config.DefaultDataDir(direct.UnitEnv()))
	switch {
	case membership.IsMember(cfg.Node.DataDir):
		return true
	case serviceReadsIt:
		return isInPlace || serviceIsMember
	}
	return serviceIsMember && !forOtherMachine
}

// validateGeoIP reads the database, and warns of areas that it lacks. A site without clients never fails the strict
// check: it still takes over for its neighbors, and that may be all that it is meant for.
func validateGeoIP(ui *console, cfg *config.Config, strict bool) error {
	w, err := direct.ReadGeoIP(cfg)
	if err != nil {
		return err
	}
	if strict && w.Areas != "" {
		return errors.New(w.Areas)
	}
	var notes string
	for _, text := range []string{w.Areas, w.Sites} {
		if text != "" {
			notes += "warning: " + text + "\n"
		}
	}
	return ui.note(notes)
}

// servicesOfFiles returns the services of the files with targets. The error has what is wrong with these files. Files that are missing may come later, so they
// are warned of. So are single targets that cannot be used, unless strict is set.
func servicesOfFiles(ctx context.Context, ui *console, cfg *config.Config, strict bool) ([]rota.Service, error) {
	if len(cfg.TargetFiles) == 0 {
		return nil, nil
	}
	spec := cfg.Spec
	spec.Services = cfg.Services.Services()
	st, err := new(state.State).Apply(state.Event{Index: 1, At: time.Now(), Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		return nil, err
	}
	st, missing, faults, err := build.WithTargetFiles(ctx, cfg, st, nil)
	if err != nil {
		return nil, err
	}
	warnings, troubles := slices.Concat(missing, faults.LeftOut), faults.Troubles
	if strict {
		warnings, troubles = missing, faults.All()
	}
	for _, d := range st.Catalog().Discovered() {
		warnings = append(warnings, cfg.ServiceWarner().Warnings(&d.Service)...)
	}
	for _, text := range warnings {
		if err := ui.note("warning: " + text + "\n"); err != nil {
			return nil, err
		}
	}
	if len(troubles) > 0 {
		return nil, errors.New(strings.Join(troubles, "\n"))
	}
	var out []rota.Service
	for _, d := range st.Catalog().Discovered() {
		out = append(out, d.Service)
	}
	return out, nil
}

// loadAs reads the configuration at path as if it were at as. Errors name as, because path may be a temporary file.
func loadAs(as, path string, o config.Options) (*config.Config, error) {
	o = build.WithKinds(o)
	if info, err := os.Stat(as); as == "" || strings.HasSuffix(as, "/") || err == nil && info.IsDir() {
		return nil, exitcode.Usagef("--as %q: want the path of the file itself, such as /etc/rota/rota.yaml", as)
	}
	text, err := readOnce(path)
	if err != nil {
		return nil, err
	}
	return config.Parse(as, text, o)
}

func warningText(all []syntax.Problem) string { return problemText("warning", all) }

// problemText writes one warning or note per line. If many have the same cause, it writes the first, and then a list of what the others are about.
func problemText(kind string, warnings []syntax.Problem) string {
	text := func(i int) string { return warnings[i].Message + " " + warnings[i].Hint }
	var b strings.Builder
	for _, same := range humanize.ByCause(len(warnings), text) {
		most := len(same)
		if most > humanize.MaxWhole {
			most = 1
		}
		for _, i := range same[:most] {
			b.WriteString(kind + ": " + warnings[i].Error() + "\n")
		}
		if most == len(same) {
			continue
		}
		_, first := humanize.CauseOf(text(same[0]), false)
		var about []string
		for _, i := range same[1:] {
			_, names := humanize.CauseOf(text(i), false)
			about = append(about, cmp.Or(humanize.DifferingName(names, first), fmt.Sprintf("%s:%d", warnings[i].File, warnings[i].Line)))
		}
		fmt.Fprintf(&b, "%s: the same applies to %d more: %s\n", kind, len(about), humanize.ListSome(about, 10))
	}
	if len(warnings) >= syntax.MaxWarnings {
		fmt.Fprintf(&b, "%s: there may be more %[1]ss: only the first %[2]d %[1]ss are counted\n", kind, syntax.MaxWarnings)
	}
	return b.String()
}
