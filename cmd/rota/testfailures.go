package main

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/scenario/failures"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// failureFlags adds the flags of `rota test` without a file, and returns what runs it.
func failureFlags(c *cobra.Command, ui *console, g *globals) func(context.Context, format) error {
	var o failures.Options
	nodes := c.Flags().StringSlice("nodes", nil, "where rota's nodes run, as a list of `[NAME=]SITE`; for a node on the same machine as an endpoint, give the endpoint as SITE; nodes without NAME are called n1, n2 and so on")
	all := c.Flags().Bool("all", false, "show all findings, and every failure that affects clients")
	c.Flags().IntVar(&o.Pairs, "pairs", 0, "simulate at most `N` pairs of failures (default: 20 to 2000, depending on the size of the configuration)")
	c.Flags().StringSliceVar(&o.Ignore, "ignore", nil, "do not count findings of this `KIND[:NAME]` as problems")
	return func(ctx context.Context, f format) (err error) {
		if o.Pairs < 0 || o.Pairs > failures.MaxPairs {
			return exitcode.Usagef("--pairs %d: want 0 to %d", o.Pairs, failures.MaxPairs)
		}
		if !c.Flags().Changed("pairs") {
			o.Pairs = -1
		}
		for _, text := range o.Ignore {
			if err := failures.CheckIgnore(text); err != nil {
				return exitcode.Usagef("--ignore %w", err)
			}
		}
		cfg, err := g.load(config.Options{NoSecrets: true, Env: envWithoutSecrets, Positions: true})
		if err != nil {
			return err
		}
		if o.Nodes, err = parseNodes(*nodes, cfg); err != nil {
			return err
		}
		r, err := failures.Try(ctx, cfg, o)
		if err != nil {
			return err
		}
		err = ui.show(f, r, func(b *strings.Builder) { b.WriteString(strings.Join(r.Lines(*all), "\n") + "\n") })
		return cmp.Or(err, exitIf(r.Faults() > 0, exitcode.Found))
	}
}

// parseNodes reads --nodes. Nodes without a name are n1, n2, and so on.
func parseNodes(list []string, cfg *config.Config) (nodes []scenario.Node, err error) {
	const most = 50
	switch {
	case len(list) > most:
		return nil, exitcode.Usagef("--nodes has %d nodes: want at most %d", len(list), most)
	case len(list) > 1 && cfg.Cluster.Election != config.Raft:
		return nil, exitcode.Usagef("--nodes: several nodes need `cluster: {election: raft}` in the configuration")
	}
	for i, text := range list {
		name, site, named := strings.Cut(strings.TrimSpace(text), "=")
		if !named {
			name, site = "n"+strconv.Itoa(i+1), name
		}
		if name == "" || site == "" || slices.ContainsFunc(nodes, func(n scenario.Node) bool { return n.Name == name }) {
			return nil, exitcode.Usagef("--nodes %q: want sites such as ams,fra,sto, or different names with sites, such as a=ams,b=fra,c=sto", text)
		}
		nodes = append(nodes, scenario.Node{Name: name, Site: site})
	}
	return nodes, nil
}
