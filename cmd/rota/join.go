package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func (a *app) joinCommand() *cobra.Command {
	nonvoter := false
	c := &cobra.Command{
		Use:   "join [TOKEN]",
		Short: "Let this node join a cluster",
		Long: "Get this node's certificate with a token of `rota cluster token`; `rota run` then joins the cluster. Pass the token\n" +
			"as @FILE or in ROTA_JOIN_TOKEN, because other users can read arguments.\n\n" +
			"The node becomes a voter when it has caught up.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			cfg, err := a.clusterConfig(c)
			if err != nil {
				return err
			}
			text, err := a.joinToken(args)
			if err != nil {
				return err
			}
			member := node.CountKnownNodes(cfg.Node.DataDir) > 0
			id, joined, err := node.Join(c.Context(), cfg, text, nonvoter)
			if err != nil {
				return err
			}
			if joined && member {
				a.advise("The missing certificates of node %s of cluster %s were created again. If the node runs, it uses them within %v.\n", id.Name, id.Cluster, node.ReloadEvery)
				return nil
			}
			if !joined {
				if token, err := node.ReadToken(text); err == nil && token.Cluster != id.Cluster {
					return fmt.Errorf("node %s is a member of cluster %s, but the token is for cluster %s: nothing was changed. To move the node to that cluster: stop it, move "+
						"its data directory %s away, and join again. The new cluster does not get the state in that directory", id.Name, id.Cluster, token.Cluster, cfg.Node.DataDir)
				}
				a.advise("Node %s is already a member of cluster %s; the token was not used. Start the node with `rota run`. If it was removed\n"+
					"from the cluster, move its data directory %s away, and join again.\n", id.Name, id.Cluster, cfg.Node.DataDir)
				return nil
			}
			a.advise("Node %s can now join cluster %s. Start it with `rota run`; then `rota cluster status` lists it.\n", id.Name, id.Cluster)
			return nil
		},
	}
	c.Flags().BoolVar(&nonvoter, "nonvoter", false, "join as a nonvoter, until \"rota cluster promote\"")
	return c
}

// joinToken returns the token that was given, or @FILE.
func (a *app) joinToken(args []string) (string, error) {
	text := a.getenv(node.JoinTokenEnv)
	if len(args) > 0 {
		text = args[0]
	}
	if text == "" {
		return "", exitcode.Usagef("no join token was given: `rota cluster token` on a node of the cluster prints one")
	}
	return text, nil
}
