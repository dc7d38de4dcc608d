package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func (a *app) providerCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "provider", Short: "Test the connection and the credentials of a publisher", Args: cobra.NoArgs,
		Long: "Connect to the DNS of a publisher from this machine, as the configuration file says, without a running rota. Nothing is written.",
		RunE: func(*cobra.Command, []string) error {
			return exitcode.Usagef("a command is missing: want check, zones or records")
		},
	}
	c.AddCommand(
		a.providerSubcommand("check PUBLISHER", "Read the zones of a publisher's services, and show their owners", a.providerCheck, "check-creds"),
		a.providerSubcommand("zones PUBLISHER", "List the zones that a publisher can access", a.providerZones),
		a.providerSubcommand("records PUBLISHER", "Show the present records of the names that a publisher manages", a.providerRecords),
	)
	return c
}

// providerSubcommand is a subcommand for one publisher.
func (a *app) providerSubcommand(use, short string, do func(context.Context, *node.Provider, format) error, aliases ...string) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(1), Aliases: aliases}
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		p, err := a.provider(args[0])
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), node.ProviderTimeout)
		defer cancel()
		return do(ctx, p, f)
	})
	return c
}

// provider reads the configuration and connects to the DNS of a publisher.
func (a *app) provider(name string) (*node.Provider, error) {
	cfg, err := a.load(config.Options{})
	if err != nil {
		return nil, err
	}
	var known []string
	for _, p := range slices.Concat(cfg.Publishers, cfg.Idle) {
		known = append(known, p.Name)
		if p.Name != name {
			continue
		}
		return node.ProviderFor(cfg, p)
	}
	if len(known) == 0 {
		return nil, fmt.Errorf("no publisher %q: the configuration has none", name)
	}
	return nil, fmt.Errorf("no publisher %q: the configuration has %s", name, strings.Join(known, ", "))
}

func (a *app) providerZones(ctx context.Context, p *node.Provider, f format) error {
	zones, err := p.Zones(ctx)
	if err != nil {
		return err
	}
	if err := a.show(f, zones, func(b *strings.Builder) {
		t := &table{head: []string{"ZONE", "NAMES", "PROBLEM"}}
		for _, z := range zones {
			t.add(z.Zone.Short(), strconv.Itoa(len(z.Names)), z.Error)
		}
		t.write(b, false, true)
	}); err != nil {
		return err
	}
	if f == formatTable && slices.ContainsFunc(zones, func(z *node.ProviderZone) bool { return z.Error != "" }) {
		return errors.New("not every name's zone was found")
	}
	return nil
}

func (a *app) providerCheck(ctx context.Context, p *node.Provider, f format) error {
	zones, err := p.Zones(ctx)
	if err != nil {
		return err
	}
	failed := 0
	for _, z := range zones {
		if p.Read(ctx, z); z.Error != "" {
			failed++
		}
	}
	c := p.Backend.Capabilities()
	checked := struct {
		Publisher    string               `json:"publisher"`
		Type         string               `json:"type"`
		Capabilities publish.Capabilities `json:"capabilities"`
		Zones        []*node.ProviderZone `json:"zones"`
	}{p.Name, p.Type, c, zones}
	err = a.show(f, checked, func(b *strings.Builder) {
		t := &table{head: []string{"ZONE", "READ", "NAMES", "OWNER", "EPOCH", "PROBLEM"}}
		for _, z := range zones {
			read, epoch := "yes", ""
			if z.Error != "" {
				read = "NO"
			}
			if z.Epoch > 0 {
				epoch = strconv.FormatUint(z.Epoch, 10)
			}
			t.add(z.Zone.Short(), read, strconv.Itoa(len(z.Names)), z.Owner, epoch, z.Error)
			for _, n := range z.Notes {
				t.note(n)
			}
		}
		fmt.Fprintf(b, "%s (%s): %s\n", p.Name, p.Type, node.DescribeCapabilities(c))
		t.write(b, false, true)
	})
	if err == nil && failed > 0 {
		err = fmt.Errorf("%d of %s cannot be used", failed, humanize.Count(len(zones), "zone"))
	}
	return err
}

func (a *app) providerRecords(ctx context.Context, p *node.Provider, f format) error {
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
	err = a.show(f, records, func(b *strings.Builder) {
		t := &table{head: []string{"ZONE", "NAME", "TYPE", "TTL", "DATA"}}
		for _, r := range records {
			for _, d := range r.Data {
				t.add(r.Zone.Short(), relativeName(r.Name, r.Zone), r.Type.String(), strconv.FormatUint(uint64(r.TTL), 10), d)
			}
		}
		t.write(b, false, true)
	})
	if err == nil && len(failed) > 0 {
		err = fmt.Errorf("some zones could not be read: %s", strings.Join(failed, "; "))
	}
	return err
}
