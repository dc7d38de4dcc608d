package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/unit"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

func newBootstrapCommand(ui *console, g *globals) *cobra.Command {
	var o unit.BootstrapOptions
	systemd, output, uses := false, "", 0
	c := &cobra.Command{
		Use:   "bootstrap",
		Short: "Create a cluster with this node, and print a join token for the next node",
		Long: "Make this node the first member of a new cluster, and print a join token for the next node.\n\n" +
			"The cluster's id, its CA and the node's certificate are saved in the data directory. The node keeps its " +
			"state. If the node is already a member of a cluster, nothing changes.\n\n" +
			"With --systemd the command configures the systemd service. It moves the node's own settings from " +
			"/etc/rota/rota.yaml to node.yaml, restarts the service, and writes a join file, which contains a token, " +
			"the configuration and its secrets. If the node is already a member, the command only writes a new join " +
			"file.",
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
	return ui.note("Note: " + fence.Error() + "\n")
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
		Long: "Use a token from `rota cluster token` to get this node's certificate. The node joins the cluster " +
			"when you start it with `rota run`. Pass the token as @FILE or in ROTA_JOIN_TOKEN, because other users " +
			"can read command-line arguments.\n\n" +
			"The node becomes a voter once it has caught up with the event log.\n\n" +
			"With --systemd the command configures the systemd service, and FILE is the join file from `rota cluster " +
			"bootstrap --systemd`; @- is the standard input. The command installs the configuration, restarts the " +
			"service with a new data directory, and waits until the node is a voter. If the machine is already " +
			"configured for a cluster, the command keeps that configuration and needs only a token.",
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

const (
	defaultJoinFile = "rota.join"
	advertiseHelp   = "with --systemd: `ADDRESS` or host name at which the other nodes reach this node, optionally with :PORT (default: detected automatically, if possible)"

	// memberWait is how long a command waits until the node that it has started is a member.
	memberWait = time.Minute
)

// checkSystemdFlags returns an error if flags that need --systemd lack it, or if the command line names another node than the service.
func checkSystemdFlags(c *cobra.Command, g *globals, systemd bool, flags ...string) error {
	if !systemd {
		if i := slices.IndexFunc(flags, c.Flags().Changed); i >= 0 {
			return exitcode.Usagef("--%s can only be used with --systemd", flags[i])
		}
		return nil
	}
	path, _ := filepath.Abs(cmp.Or(g.Config, g.Getenv("ROTA_CONFIG"), firststeps.UnitConfig))
	if path != firststeps.UnitConfig || cmp.Or(g.Addr, g.Getenv("ROTA_ADDR")) != "" {
		return exitcode.Usagef("--systemd is for the service of this machine, which reads %s: leave out --config and --addr, and unset ROTA_CONFIG and ROTA_ADDR", firststeps.UnitConfig)
	}
	return refuseDataDirFlag(c)
}

// bootstrapService makes the service the first node of a cluster, and writes a join file.
func bootstrapService(ctx context.Context, ui *console, g *globals, o unit.BootstrapOptions, output string, uses int) error {
	if uses < 1 {
		return exitcode.Usagef("--uses %d: want 1 or more", uses)
	}
	if output != "-" {
		if err := unit.CheckOutput(output); err != nil {
			return err
		}
	}
	j, err := unit.Bootstrap(ctx, o, ui.say)
	if err != nil {
		return err
	}
	s, me, err := awaitMember(ctx, g, func(cluster.Member) bool { return true })
	if err != nil {
		return fmt.Errorf("%w: see `rota cluster status`, and repeat the command when there is a leader", err)
	}
	req := api.TokenRequest{Role: "node", Uses: uses, Author: client.Author()}
	var token api.TokenReply
	if err := g.ask(ctx, http.MethodPost, clusterPath+"/tokens", nil, req, &token); err != nil {
		return err
	}
	j.Token = token.Token
	content, err := j.Text()
	if err != nil {
		return err
	}
	name, there := output, text.ShellWord(output)
	if output == "-" {
		name, there = "The output", "FILE"
		_, err = ui.out.Write(content)
	} else {
		_, err = files.Save(output, bytes.NewReader(content))
	}
	if err != nil {
		return err
	}
	ui.say("Node %s is a member of cluster %s. The other nodes must reach it at %s (TCP).", me.Label(), s.Cluster, me.Address)
	ui.say("%s contains a token for %s, valid until %s, and these files: %s. Keep the join file secret.", name, tokenUsers(req), token.Expires.UTC().Format("2006-01-02 15:04:05Z"), strings.Join(j.Names(), ", "))
	ui.say("Copy it to each new machine, and run there: rota cluster join --systemd @%s", there)
	return nil
}

// joinService lets the service join a cluster. argument is @FILE or a token.
func joinService(ctx context.Context, ui *console, g *globals, o unit.JoinOptions, argument string) error {
	content := []byte(argument)
	path, isFile := strings.CutPrefix(argument, "@")
	if _, err := os.Stat(argument); argument == "" || err == nil {
		return exitcode.Usagef("put @ before the name of the join file: rota cluster join --systemd @%s", text.ShellWord(cmp.Or(argument, defaultJoinFile)))
	}
	if isFile {
		var err error
		if content, err = readJoinFile(path); err != nil {
			return exitcode.Usagef("join file: %w", err)
		}
	}
	j, err := unit.ParseJoinFile(content)
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	cfg, joined, err := unit.Join(ctx, j, o, ui.say)
	if err != nil {
		return err
	}
	s, me, err := awaitMember(ctx, g, func(m cluster.Member) bool { return m.Voter || o.Nonvoter })
	if me.Self && err != nil && ctx.Err() == nil {
		ui.say("Node %s is a member, but has no vote yet. `rota cluster status` on the leader says why.", me.Label())
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w. The service keeps trying. Check that the other nodes can connect to this machine at %s (TCP). If the address is wrong, "+
			"write cluster.advertise into its %s, and restart rota",
			err, cmp.Or(cfg.Cluster.Advertise, cfg.Cluster.Listen), config.NodeFile)
	}
	if !joined {
		return nil
	}
	ui.say("Node %s is a %s of cluster %s, which has %s. The other nodes reach it at %s.", me.Label(), memberRole(me), s.Cluster, humanize.Count(len(s.Members), "node"), me.Address)
	if cfg.DNS != nil {
		ui.say("Its name server listens on %s. Add this name server to `ns` and to the delegation, so that clients use it.", strings.Join(cfg.DNS.Listen, ", "))
	}
	voters := slices.DeleteFunc(slices.Clone(s.Members), func(m cluster.Member) bool { return !m.Voter })
	if len(voters) == 2 {
		adviseTwoVoters(ui, cfg)
	}
	return nil
}

// adviseTwoVoters warns of the publishers that would keep the address of a server that dies with its node.
func adviseTwoVoters(ui *console, cfg *config.Config) {
	for _, p := range cfg.Publishers {
		advice := "Add a third node."
		if p.CanWriteAlone() {
			advice = "Add a third node, or remove the publisher's `without_leader: keep` on both nodes."
		}
		if !p.WritesAlone() && !p.DryRun {
			ui.say("warning: with two voters, rota writes to %s only while both nodes are running. %s", p.Name, advice)
		}
	}
}

// maxJoinFile limits a file for joining, in bytes. It contains a configuration with the files that this names.
const maxJoinFile = 64 << 20

func readJoinFile(path string) ([]byte, error) {
	if isPipe(path) {
		return readPipe(path, maxJoinFile)
	}
	return files.ReadRegular(path, maxJoinFile)
}

// awaitMember waits until the node of this machine has a leader, and is a member that satisfies done. With an error it returns what it saw last.
func awaitMember(ctx context.Context, g *globals, done func(cluster.Member) bool) (s *status.ClusterStatus, me cluster.Member, err error) {
	g.ServiceDir = config.DefaultDataDir(direct.UnitEnv()) // a drop-in may have changed it
	cl, err := g.client()
	if err != nil {
		return nil, me, err
	}
	cl.Stale = nil
	ctx, cancel := context.WithTimeout(ctx, memberWait)
	defer cancel()
	for {
		s = new(status.ClusterStatus)
		if cl.Get(ctx, clusterPath, nil, s) == nil && s.Leader != "" {
			if i := slices.IndexFunc(s.Members, func(m cluster.Member) bool { return m.Self }); i >= 0 {
				if me = s.Members[i]; done(me) {
					return s, me, nil
				}
			}
		}
		if clock.Pause(ctx, await.Interval, nil) != nil {
			return s, me, exitcode.With(exitcode.NoLeader, fmt.Errorf("the node could not reach a leader within %s", humanize.Span(memberWait)))
		}
	}
}

func newTokenCommand(ui *console, g *globals) *cobra.Command {
	req := api.TokenRequest{Role: "node"}
	c := &cobra.Command{
		Use: "token", Short: "Create a join token for a node or an agent", Args: cobra.NoArgs,
		Long:    "Print a token that lets a node or an agent join the cluster. The token is shown only once; keep it secret.",
		Example: "  rota cluster token\n  rota cluster token --agent berlin --for 30m\n  rota cluster token revoke 4kq2v7",
	}
	c.Flags().StringVar(&req.Name, "agent", "", "create a token for the agent with this name, not for a node")
	c.Flags().StringVar(&req.For, "for", "", "how long the token is valid, such as 30m or 2d (default 1h)")
	c.Flags().IntVar(&req.Uses, "uses", 1, "how many times the token can be used")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("agent") {
			req.Role = "agent"
		}
		if req.Role == "agent" && req.Name == "" {
			return exitcode.Usagef("--agent needs the name of the agent")
		}
		if req.Uses < 1 {
			return exitcode.Usagef("--uses %d: want 1 or more", req.Uses)
		}
		req.Author = client.Author()
		var r api.TokenReply
		if err := g.ask(cmd.Context(), http.MethodPost, clusterPath+"/tokens", nil, req, &r); err != nil {
			return err
		}
		if err := ui.println(r.Token); err != nil {
			return err
		}
		var b strings.Builder
		fmt.Fprintf(&b, "token %s is valid for %s until %s\n", r.ID, tokenUsers(req), r.Expires.UTC().Format("2006-01-02 15:04:05Z"))
		for _, n := range r.Notes {
			fmt.Fprintln(&b, n)
		}
		return ui.note(b.String())
	}
	c.AddCommand(newRevokeCommand(ui, g))
	return c
}

// tokenUsers writes who can join with a token, and how often.
func tokenUsers(r api.TokenRequest) string {
	switch {
	case r.Role == "agent" && r.Uses == 1:
		return "the agent " + r.Name
	case r.Role == "agent":
		return fmt.Sprintf("the agent %s, %d times,", r.Name, r.Uses)
	case r.Uses == 1:
		return "one node"
	}
	return fmt.Sprintf("%d nodes", r.Uses)
}

func newRevokeCommand(ui *console, g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "revoke ID", Short: "Revoke a token", Args: cobra.ExactArgs(1),
		Long: "Revoke a token. Nodes and agents that have already used the token stay in the cluster. To remove a " +
			"node, run `rota cluster remove`.",
		RunE: func(cmd *cobra.Command, args []string) error {
			var r api.RevokeReply
			if err := g.ask(cmd.Context(), http.MethodDelete, clusterPath+"/tokens/"+url.PathEscape(args[0]), url.Values{"author": {client.Author()}}, nil, &r); err != nil {
				return err
			}
			return ui.printf("token %s is no longer valid\n", r.ID)
		},
	}
}

func newTokensCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{Use: "tokens", Short: "List the join tokens", Args: cobra.NoArgs}
	r := listOf("tokens", clusterPath+"/tokens", 6,
		[]string{"TOKEN", "ROLE", "NAME", "STATE", "EXPIRES", "USED", "CREATED", "BY", "NODE", "NOTE"},
		func(t api.TokenView, now time.Time) []string {
			by := make([]string, len(t.Used))
			for i, u := range t.Used {
				by[i] = u.By
			}
			expires := "in " + humanize.Span(t.Expires.Sub(now))
			if !now.Before(t.Expires) {
				expires = view.Age(t.Expires, now) + " ago"
			}
			return []string{
				t.ID, t.Role, t.Name, t.State, expires, fmt.Sprintf("%d/%d", len(t.Used), t.Uses),
				view.Age(t.Created, now), humanize.Few(by, ", "), t.Node, t.Note,
			}
		}, func(t api.TokenView) string { return t.ID }).narrowed("NOTE", "USED")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		b, err := g.raw(cmd.Context(), r.path, nil)
		if err != nil {
			return err
		}
		return writeResource(ui, r, b, f, true)
	}, formatTable, formatWide, formatJSON, formatYAML, formatName)
	return c
}
