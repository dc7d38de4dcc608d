package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func newProviderCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "provider", Short: "Test the connection and the credentials of a publisher", Args: cobra.NoArgs,
		Long: "Connect from this machine to a publisher's DNS server or provider. The command uses the settings in the configuration file.\nThe rota daemon does not have to be running. Nothing is written without --write.",
		RunE: usageError("a command is missing: want check, zones or records"),
	}
	c.AddCommand(
		newProviderCheckCommand(ui, g),
		newProviderSubcommand(ui, g, "zones [PUBLISHER]", "List the zones that a publisher can access", providerZones),
		newProviderSubcommand(ui, g, "records [PUBLISHER]", "Show the current records of the names that a publisher manages", providerRecords),
	)
	return c
}

// newProviderSubcommand is a subcommand for one publisher.
func newProviderSubcommand(ui *console, g *globals, use, short string, do func(context.Context, *console, *direct.Provider, format) error, aliases ...string) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.MaximumNArgs(1), Aliases: aliases}
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		p, err := openProvider(g, cmp.Or(args...))
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), direct.ProviderTimeout)
		defer cancel()
		return do(ctx, ui, p, f)
	})
	return c
}

// openProvider reads the configuration and connects to the DNS of a publisher. The only one needs no name.
func openProvider(g *globals, name string) (*direct.Provider, error) {
	cfg, err := g.load(config.Options{})
	if err != nil {
		return nil, err
	}
	var known []string
	all := slices.Concat(cfg.Publishers, cfg.Idle)
	for _, p := range all {
		known = append(known, p.Name)
		if p.Name == name || name == "" && len(all) == 1 {
			return direct.ProviderFor(cfg, p)
		}
	}
	list := cmp.Or(strings.Join(known, ", "), "none")
	if name == "" {
		return nil, exitcode.Usagef("name a publisher: the configuration has %s", list)
	}
	return nil, fmt.Errorf("no publisher %q: the configuration has %s", name, list)
}

func providerZones(ctx context.Context, ui *console, p *direct.Provider, f format) error {
	zones, err := p.Zones(ctx)
	if err != nil {
		return err
	}
	if err := ui.show(f, zones, func(b *strings.Builder) {
		t := &view.Table{Head: []string{"ZONE", "NAMES", "PROBLEM"}}
		for _, z := range zones {
			t.Add(z.Zone.Short(), strconv.Itoa(len(z.Names)), z.Error)
		}
		t.Write(b, false, true)
	}); err != nil {
		return err
	}
	if f == formatTable && slices.ContainsFunc(zones, func(z *direct.ProviderZone) bool { return z.Error != "" }) {
		return errors.New("the zone of at least one name was not found")
	}
	return nil
}

func providerRecords(ctx context.Context, ui *console, p *direct.Provider, f format) error {
	zones, err := p.Zones(ctx)
	if err != nil {
		return err
	}
	type record struct {
		Zone rota.Name `json:"zone"`
		rota.RRset
	}
	records := []record{}
	var failed []string
	for _, z := range zones {
		if p.Read(ctx, z); z.Error != "" {
			failed = append(failed, strings.TrimPrefix(z.Zone.Short()+": "+z.Error, ": "))
		}
		for _, s := range z.Sets {
			records = append(records, record{z.Zone, s})
		}
	}
	err = ui.show(f, records, func(b *strings.Builder) {
		t := &view.Table{Head: []string{"ZONE", "NAME", "TYPE", "TTL", "DATA"}}
		for _, r := range records {
			for _, d := range r.Data {
				t.Add(r.Zone.Short(), view.RelativeName(r.Name, r.Zone), r.Type.String(), strconv.FormatUint(uint64(r.TTL), 10), d)
			}
		}
		t.Write(b, false, true)
	})
	if err == nil && len(failed) > 0 {
		err = fmt.Errorf("some zones could not be read: %s", strings.Join(failed, "; "))
	}
	return err
}
