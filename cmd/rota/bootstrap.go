package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
)

func (a *app) bootstrapCommand() *cobra.Command {
	anew := false
	c := &cobra.Command{
		Use:   "bootstrap",
		Short: "Create a cluster with this node, and print a join token for the next node",
		Long: "Make this node the first member of a new cluster, and print a join token for the next one.\n\n" +
			"The cluster's id, its CA and the node's certificate go into the data directory. The node keeps its state. On a\n" +
			"member of a cluster nothing changes.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := a.clusterConfig(c)
			if err != nil {
				return err
			}
			if !anew {
				if err := a.checkEarlierCluster(c.Context(), cfg); err != nil {
					return err
				}
			}
			member := node.CountKnownNodes(cfg.Node.DataDir) > 0
			begun, err := node.Bootstrap(c.Context(), cfg, slog.New(slog.DiscardHandler))
			if err != nil {
				return err
			}
			id, err := cluster.ReadIdentity(cfg.Node.DataDir)
			if err != nil {
				return err
			}
			if !begun {
				a.advise("Node %s is already a member of cluster %s; nothing was changed.\n"+
					"Start it with `rota run`. `rota cluster token` prints a join token for the next node.\n", id.Name, id.Cluster)
				return nil
			}
			if begun && member {
				a.advise("The missing certificates of node %s, the only node of cluster %s, were created again. If the node runs, it uses them within %v.\n"+
					"If the CA is new, all agents must join again.\n", id.Name, id.Cluster, node.ReloadEvery)
				return nil
			}
			a.advise("Cluster %s was created with node %s.\n", id.Cluster, id.Name)
			if cfg.Cluster.CertFile != "" {
				a.advise("Start this node with `rota run`. Other nodes need certificates from the same CA, and the key `cluster.join` in their configuration.\n")
				return nil
			}
			t, address, err := node.FirstToken(c.Context(), cfg, id)
			if err != nil {
				return err
			}
			a.advise("1. Start this node: `rota run` (other nodes connect to it at %s).\n"+
				"2. On the next node: `rota cluster join TOKEN`, then `rota run`. The token is valid for one node until %s; `rota cluster token` prints more.\n",
				address, t.Expires.UTC().Format("2006-01-02 15:04:05Z"))
			fmt.Fprintln(a.out, t.Reveal())
			return nil
		},
	}
	c.Flags().BoolVar(&anew, "anew", false, "create a new cluster even if the DNS or other nodes know an earlier one")
	return c
}

// checkEarlierCluster returns an error if the DNS or other nodes know an earlier cluster. In a script, where nobody can answer a question, a fence
// record in the DNS is only reported.
func (a *app) checkEarlierCluster(ctx context.Context, cfg *config.Config) error {
	fence, err := node.FindEarlierCluster(ctx, cfg, a.withSecrets)
	if err != nil || fence == nil || a.in != nil {
		return errors.Join(err, fence)
	}
	_, err = fmt.Fprintf(a.err, "Note: %s\n", printable(fence.Error()))
	return err
}

// withSecrets reads the configuration again, with its secrets. If this user may not read them, it returns cfg.
func (a *app) withSecrets(cfg *config.Config) *config.Config {
	if info, err := os.Stat(a.configPath()); err != nil || !info.Mode().IsRegular() { // a pipe can be read once
		return cfg
	}
	if whole, err := a.load(config.Options{}); err == nil {
		return whole
	}
	return cfg
}
