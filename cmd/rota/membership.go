package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/unit"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func newBootstrapCommand(ui *console, g *globals) *cobra.Command {
	var o unit.BootstrapOptions
	systemd, output, uses := false, "", 0
	c := &cobra.Command{
		Use:   "bootstrap",
		Short: "Create a cluster with this node, and print a join token for the next node",
		Long: "Make this node the first member of a new cluster, and print a join token for the next node.\n\n" +
			"The cluster's id, its CA and the node's certificate are saved in the data directory. The node keeps its state. If the\n" +
			"node is already a member of a cluster, nothing changes.\n\n" +
			"With --systemd the command configures the systemd service. It moves the node's own settings from /etc/rota/rota.yaml to node.yaml,\n" +
			"restarts the service, and writes a join file, which contains a token, the configuration and its secrets. If the node is already a\n" +
			"member, the command only writes a new join file.",
		Example: "  rota cluster bootstrap --systemd --advertise 192.0.2.1 --uses 2",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := checkSystemdFlags(c, g, systemd, "advertise", "join-file", "uses"); err != nil {
				return err
			}
			if systemd {
				return bootstrapService(c.Context(), ui, g, o, output, uses)
			}
			cfg, err := g.clusterConfig(c)
			if err != nil {
				return err
			}
			if !o.Anew {
				if err := checkEarlierCluster(c.Context(), ui, g, cfg); err != nil {
					return err
				}
			}
			member := membership.CountKnownNodes(cfg.Node.DataDir) > 0
			begun, err := membership.Bootstrap(c.Context(), cfg, slog.New(slog.DiscardHandler))
			if err != nil {
				return err
			}
			id, err := cluster.ReadIdentity(cfg.Node.DataDir)
			if err != nil {
				return err
			}
			run, token := ui.hints().Command("rota run"), ui.hints().Command("rota cluster token")
			if !begun {
				ui.say("Node %s is already a member of cluster %s; nothing was changed.\n"+
					"Start it with `%s`. `%s` prints a join token for the next node.", id.Name, id.Cluster, run, token)
				return nil
			}
			if member {
				ui.say("Node %s is the only node of cluster %s. Its certificates were missing and have been recreated. If the node is running, it starts using them within %v.\n"+
					"If the CA is new, all agents must join again.", id.Name, id.Cluster, node.ReloadEvery)
				return nil
			}
			ui.say("Cluster %s was created with node %s.", id.Cluster, id.Name)
			if cfg.Cluster.CertFile != "" {
				ui.say("Start this node with `%s`. Other nodes need certificates from the same CA. You must also set `cluster.join` in their configuration.", run)
				return nil
			}
			t, address, err := membership.FirstToken(c.Context(), cfg, id)
			if err != nil {
				return err
			}
			ui.say("1. Start this node: `%s` (other nodes connect to it at %s).\n"+
				"2. On the next node: `rota cluster join TOKEN`, then `rota run`. The token is valid for one node until %s; `%s` prints more.",
				run, address, t.Expires.UTC().Format("2006-01-02 15:04:05Z"), token)
			fmt.Fprintln(ui.out, t.Reveal())
			return nil
		},
	}
	c.Flags().BoolVar(&o.Anew, "anew", false, "create a new cluster even if the DNS or other nodes show that a cluster already exists")
	c.Flags().BoolVar(&systemd, "systemd", false, "configure and restart the systemd service; needs root")
	c.Flags().StringVar(&o.Advertise, "advertise", "", advertiseHelp)
	c.Flags().StringVar(&output, "join-file", defaultJoinFile, "with --systemd: the join `FILE` to write; - is the standard output")
	c.Flags().IntVar(&uses, "uses", 1, "with --systemd: how many nodes can join with the file")
	return c
}

// checkEarlierCluster returns an error if the DNS or other nodes know an earlier cluster. In a script, where nobody can answer a question, a fence
// record in the DNS is only reported.
func checkEarlierCluster(ctx context.Context, ui *console, g *globals, cfg *config.Config) error {
	fence, err := membership.FindEarlierCluster(ctx, cfg, g.withSecrets)
	if err != nil || fence == nil || ui.in != nil {
		return errors.Join(err, fence)
	}
	_, err = fmt.Fprintf(ui.err, "Note: %s\n", view.Printable(fence.Error()))
	return err
}

// withSecrets reads the configuration again, with its secrets. If this user may not read them, it returns cfg.
func (g *globals) withSecrets(cfg *config.Config) *config.Config {
	if info, err := os.Stat(g.ConfigPath()); err != nil || !info.Mode().IsRegular() { // a pipe can be read once
		return cfg
	}
	if whole, err := g.load(config.Options{}); err == nil {
		return whole
	}
	return cfg
}

func newJoinCommand(ui *console, g *globals) *cobra.Command {
	var o unit.JoinOptions
	systemd := false
	c := &cobra.Command{
		Use:   "join [TOKEN]",
		Short: "Let this node join a cluster",
		Long: "Use a token from `rota cluster token` to get this node's certificate. The node joins the cluster when you start it\nwith `rota run`. Pass the token\n" +
			"as @FILE or in ROTA_JOIN_TOKEN, because other users can read command-line arguments.\n\n" +
			"The node becomes a voter once it has caught up with the event log.\n\n" +
			"With --systemd the command configures the systemd service, and FILE is the join file from `rota cluster bootstrap --systemd`; @- is\n" +
			"the standard input. The command installs the configuration, restarts the service with a new data directory, and waits until the\n" +
			"node is a voter. If the machine is already configured for a cluster, the command keeps that configuration and needs only a token.",
		Example: "  rota cluster join --systemd @rota.join",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkSystemdFlags(c, g, systemd, "name", "advertise", "listen"); err != nil {
				return err
			}
			text := g.Getenv(membership.JoinTokenEnv)
			if len(args) > 0 {
				text = args[0]
			}
			if systemd {
				return joinService(c.Context(), ui, g, o, text)
			}
			cfg, err := g.clusterConfig(c)
			if err != nil {
				return err
			}
			if text == "" {
				return exitcode.Usagef("no join token was given: `rota cluster token` on a node of the cluster prints one")
			}
			member := membership.CountKnownNodes(cfg.Node.DataDir) > 0
			id, joined, err := membership.Join(c.Context(), cfg, text, o.Nonvoter)
			if err != nil {
				return err
			}
			if joined && member {
				ui.say("Node %s is already a member of cluster %s. Its certificates were missing and have been recreated. If the node is running, it starts using them within %v.", id.Name, id.Cluster, node.ReloadEvery)
				return nil
			}
			if !joined {
				if token, err := membership.ReadToken(text); err == nil && token.Cluster != id.Cluster {
					return fmt.Errorf("node %s is a member of cluster %s, but the token is for cluster %s: nothing was changed. To move the node to that cluster: stop it, move "+
						"its data directory %s away, and join again. The state in that directory is not carried over to the new cluster", id.Name, id.Cluster, token.Cluster, cfg.Node.DataDir)
				}
				ui.say("Node %s is already a member of cluster %s; the token was not used. Start the node with `%s`. If it was removed\n"+
					"from the cluster, move its data directory %s away, and join again.", id.Name, id.Cluster, ui.hints().Command("rota run"), cfg.Node.DataDir)
				return nil
			}
			ui.say("Node %s can now join cluster %s. Start it with `%s`; then `%s` lists it.",
				id.Name, id.Cluster, ui.hints().Command("rota run"), ui.hints().Command("rota cluster status"))
			if membership.JoinsAsSecondVoter(cfg.Node.DataDir) {
				adviseTwoVoters(ui, cfg)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&o.Nonvoter, "nonvoter", false, "join as a nonvoter, until \"rota cluster promote\"")
	c.Flags().BoolVar(&systemd, "systemd", false, "configure and restart the systemd service; needs root")
	c.Flags().StringVar(&o.Name, "name", "", "with --systemd: `NAME` of this node (default: the host name)")
	c.Flags().StringVar(&o.Advertise, "advertise", "", advertiseHelp)
	c.Flags().StringSliceVar(&o.Listen, "listen", nil, "with --systemd: `ADDRESS` of this node's name server, optionally with :PORT; may be repeated (default: as on the first node, but with this machine's address)")
	return c
}

func newRecoverCommand(ui *console, g *globals) *cobra.Command {
	yes := false
	c := &cobra.Command{
		Use:   "recover",
		Short: "Make this node the only member of its cluster, if the majority is lost permanently",
		Long: "Make this node the only member of its cluster. Use this command if a majority of the nodes is permanently lost.\nThis node must be stopped. Never start a lost node with its old\n" +
			"data again, because you could end up with two separate clusters.\n\n" +
			"The node keeps its state. Start the node, and then add other nodes. Each of them must start with an empty data\ndirectory. The command is refused if " +
			"a lost node still answers at its known address.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := g.clusterConfig(c)
			if err != nil {
				return err
			}
			id, err := membership.IdentityOf(cfg)
			if err != nil {
				return fmt.Errorf("there is no node to recover: %w", err)
			}
			if !yes {
				if err := ui.confirm(fmt.Sprintf("Node %s will be the only member of cluster %s. The other nodes must never be started again with their old data.", id.Name, id.Cluster), id.Name); err != nil {
					return err
				}
				if err := ui.confirm("Are you certain that the other nodes can never form a majority again, and that none of them is running?", "certain"); err != nil {
					return err
				}
			}
			b, err := membership.Recover(c.Context(), cfg, id)
			if err != nil {
				return err
			}
			ui.say("Node %s is now the only member of its cluster. It has all events up to number %d, from %s. Start it with `%s`.",
				id.Name, b.Index, b.At.Format(time.RFC3339), ui.hints().Command("rota run"))
			return nil
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}
