package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/node"
)

func (a *app) recoverCommand() *cobra.Command {
	yes := false
	c := &cobra.Command{
		Use:   "recover",
		Short: "Make this node the only member of its cluster, if the majority is lost permanently",
		Long: "Make this stopped node the only member, after a majority was permanently lost. Never start a lost node with its old\n" +
			"data again: there could be two clusters.\n\n" +
			"The node keeps its state. Start it, and let other nodes join with empty data directories. The command is refused if\n" +
			"a lost node still answers at its known address.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := a.clusterConfig(c)
			if err != nil {
				return err
			}
			id, err := node.IdentityOf(cfg)
			if err != nil {
				return fmt.Errorf("there is no node to recover: %w", err)
			}
			if !yes {
				if err := a.confirm(fmt.Sprintf("Node %s will be the only one of cluster %s. The other nodes must never run again with their data.", id.Name, id.Cluster), id.Name); err != nil {
					return err
				}
				if err := a.confirm("Are you certain that the other nodes can never be a majority again, and that none of them runs now?", "certain"); err != nil {
					return err
				}
			}
			b, err := node.Recover(c.Context(), cfg, id)
			if err != nil {
				return err
			}
			a.advise("Node %s is now the only member of its cluster. It has all events up to number %d, from %s. Start it with `rota run`.\n",
				id.Name, b.Index, b.At.Format(time.RFC3339))
			return nil
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}
