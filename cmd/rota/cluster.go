package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

const clusterPath = "/api/v1/cluster"

func newClusterCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "cluster", Short: "Show and change the members of the cluster", Args: cobra.NoArgs,
		Long: "Show and change the members of the cluster. These commands work on any node.",
		RunE: usageError("a command is missing: `rota cluster --help` lists them"),
	}
	c.AddCommand(
		newClusterStatusCommand(ui, g), newVerifyCommand(ui, g),
		newBootstrapCommand(ui, g), newTokenCommand(ui, g), newTokensCommand(ui, g), newJoinCommand(ui, g), newAddCommand(ui, g),
		newMemberCommand(ui, g, api.OpPromote, "promote NODE", "Give a node a vote",
			"Make a node a voter. The node must be reachable, and must have caught up with the event log."),
		newMemberCommand(ui, g, api.OpDemote, "demote NODE", "Remove a node's vote",
			"Make a node a nonvoter. The node still receives all events, runs checks and answers queries.\n\n"+
				"The command is refused if the cluster would lose its quorum."),
		newMemberCommand(ui, g, api.OpRemove, "remove NODE", "Remove a node from the cluster permanently",
			"Remove a node from the cluster. The node can join again only as a new node, with an empty data directory.\n\n"+
				"The command is refused if the cluster would lose its quorum."),
		newMemberCommand(ui, g, api.OpTransfer, "transfer [NODE]", "Make another node the leader",
			"Make NODE the leader. Without NODE, rota chooses another node that is able to lead."),
		newMemberCommand(ui, g, api.OpLeave, "leave", "Remove this node from the cluster permanently",
			"Remove this machine's node from the cluster. With --addr, remove the node at that address instead.\n\n"+
				"The node can join again only as a new node, with an empty data directory."),
		newRotateCACommand(ui, g), newSnapshotCommand(ui, g), newRecoverCommand(ui, g),
	)
	return c
}

func newClusterStatusCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "status", Short: "Show the nodes of the cluster and the leader", Args: cobra.NoArgs,
		Long: "Show the nodes, when each last answered the leader (CONTACT), and how many events it lags behind (TRAILING).\n\n" +
			"The exit code is 5 if there is no leader.",
	}
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		cl, err := g.client()
		if err != nil {
			return err
		}
		cl.Stale = nil // writeCluster shows this
		var s status.ClusterStatus
		err = ui.get(cmd.Context(), cl, f, clusterPath, nil, &s, func(b *strings.Builder) { writeCluster(b, ui, &s, f) })
		return cmp.Or(err, exitIf(s.Leader == "", exitcode.NoLeader))
	}, formatTable, formatWide, formatJSON, formatYAML)
	return c
}

func writeCluster(b *strings.Builder, ui *console, s *status.ClusterStatus, f format) {
	if s.Cluster != "" {
		fmt.Fprintf(b, "cluster %s, ", s.Cluster)
	}
	fmt.Fprintf(b, "leader %s, term %d, event %d\n", cmp.Or(s.Leader, "NONE"), s.Term, s.Applied)
	fmt.Fprintf(b, "answered by %s, %s\n", s.Node, s.Raft)
	if !s.StaleSince.IsZero() {
		fmt.Fprintf(b, "STALE: %s\n", client.StaleText(s.StaleSince, ui.now()))
	}
	view.WriteWarnings(b, s)
	if len(s.Members) > 0 {
		b.WriteByte('\n')
		ui.fitted(memberTable(s.Members), f).Write(b, f == formatWide, true)
	}
}

func memberTable(members []cluster.Member) *view.Table {
	t := &view.Table{Head: []string{"NODE", "SITE", "ADDRESS", "ROLE", "CONTACT", "TRAILING", "ID"}, Wide: 6, Spare: []string{"SITE", "TRAILING"}}
	for _, m := range members {
		contact, trailing := "", ""
		switch {
		case m.Self:
			contact = "self"
		case m.LastContact >= 0 && !m.Leader: // The contacts are those of the leader.
			contact = view.DurationText(max(m.LastContact, 1))
		case !m.SilentSince.IsZero():
			contact = "silent"
		}
		if m.LastContact >= 0 {
			trailing = fmt.Sprint(m.Trailing)
		}
		t.Add(m.Label(), m.Site, m.Address, memberRole(m), contact, trailing, m.ID)
	}
	return t
}

func memberRole(m cluster.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "nonvoter"
}

func writeChange(b *strings.Builder, r api.ClusterChanged) {
	switch r.Op {
	case api.OpAdd:
		role := "member" // if this node does not have the event yet
		for _, m := range r.Members {
			if m.Name == r.Node || m.ID == r.Node {
				role = memberRole(m)
			}
		}
		fmt.Fprintf(b, "%s is now a member of the cluster, as %s\n", r.Node, role)
	case api.OpPromote:
		fmt.Fprintf(b, "%s now has a vote\n", r.Node)
	case api.OpDemote:
		fmt.Fprintf(b, "%s no longer has a vote\n", r.Node)
	case api.OpRemove, api.OpLeave:
		fmt.Fprintf(b, "%s is no longer a member of the cluster\n", cmp.Or(r.Node, "the node"))
	case api.OpTransfer:
		if r.Leader == "" {
			b.WriteString("the leader has resigned; `rota cluster status` shows the new leader after the election\n")
		} else {
			fmt.Fprintf(b, "%s is the leader\n", r.Leader)
		}
	}
	for _, n := range r.Notes {
		fmt.Fprintln(b, n)
	}
}

func newAddCommand(ui *console, g *globals) *cobra.Command {
	var req api.MemberRequest
	c := &cobra.Command{
		Use: "add NAME|ID ADDRESS", Short: "Add a node that is waiting to join", Args: cobra.ExactArgs(2),
		Long: "Add a node that is waiting to join, or change a member's address (HOST:PORT).\n\n" +
			"All other nodes must be able to reach the address. The node's name and site come from its own " +
			"configuration. The node becomes a voter once it has caught up with the event log.",
		Example: "  rota cluster add fra1 fra1.example.org:3648\n  rota cluster add fra1 192.0.2.7:3648 --nonvoter",
	}
	c.Flags().BoolVar(&req.Nonvoter, "nonvoter", false, "add the node as a nonvoter, which still receives all events, runs checks and answers queries")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		req.Node, req.Address, req.Author = args[0], args[1], client.Author()
		var r api.ClusterChanged
		if err := g.ask(cmd.Context(), http.MethodPost, clusterPath+"/members", nil, req, &r); err != nil {
			return err
		}
		return ui.show(f, r, func(b *strings.Builder) { writeChange(b, r) })
	})
	return c
}

// newMemberCommand returns a command that changes one member and has no flags.
func newMemberCommand(ui *console, g *globals, op api.ClusterOp, use, short, long string) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: long, Args: cobra.ExactArgs(1)}
	switch op {
	case api.OpTransfer:
		c.Args = cobra.MaximumNArgs(1)
	case api.OpLeave:
		c.Args = cobra.NoArgs
	}
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		method, path, q := http.MethodPost, "/"+string(op), url.Values{"author": {client.Author()}}
		switch {
		case op == api.OpTransfer && len(args) == 1:
			q.Set("to", args[0])
		case op == api.OpRemove:
			method, path = http.MethodDelete, "/members/"+url.PathEscape(args[0])
		case op == api.OpPromote, op == api.OpDemote:
			path = "/members/" + url.PathEscape(args[0]) + path
		}
		var r api.ClusterChanged
		if err := g.ask(cmd.Context(), method, clusterPath+path, q, nil, &r); err != nil {
			return err
		}
		return ui.show(f, r, func(b *strings.Builder) { writeChange(b, r) })
	})
	return c
}

func newVerifyCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "verify", Short: "Check every node of the cluster", Args: cobra.NoArgs,
		Long: "Check that every node answers and is in sync. Also check each node's clock and certificate, and " +
			"whether it could write a failover. After a start or a reload, the command waits up to 30 seconds until the " +
			"nodes have tested their publishers. The exit code is 1 if a node fails one of these checks.",
	}
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		v, err := client.AwaitVerification(cmd.Context(), func(v *api.ClusterVerification) error {
			return g.ask(cmd.Context(), http.MethodGet, clusterPath+"/verify", nil, nil, v)
		})
		if err != nil {
			return err
		}
		err = ui.show(f, v, func(b *strings.Builder) { writeVerification(b, v, ui.hintedScreen()) })
		return cmp.Or(err, exitIf(!v.OK, exitcode.Failed))
	})
	return c
}

func writeVerification(b *strings.Builder, v api.ClusterVerification, screen view.Screen) {
	t := &view.Table{
		Head:   []string{"NODE", "ROLE", "ANSWERS", "BEHIND", "STATE", "CLOCK", "CERTIFICATE", "VERSION"},
		Screen: screen, Spare: []string{"ROLE", "BEHIND", "CLOCK"},
	}
	for _, m := range v.Members {
		role := memberRole(cluster.Member{Voter: m.Voter})
		if !m.Answers {
			t.Add(cmp.Or(m.Name, m.ID), role, "NO", "", "", "", "", "")
			t.Note(cmp.Or(m.Error, "the node does not answer"))
			continue
		}
		state, certificate := "", ""
		switch {
		case m.Compared == 0:
		case m.Same:
			state = fmt.Sprintf("same at %d", m.Compared)
		default:
			state = fmt.Sprintf("DIFFERS at %d", m.Compared)
		}
		if !m.Expires.IsZero() {
			certificate = "until " + m.Expires.UTC().Format("2006-01-02 15:04Z")
		}
		t.Add(cmp.Or(m.Name, m.ID), role, "yes", fmt.Sprint(m.Behind), state, m.Offset.Round(time.Millisecond).String(), certificate, m.Version)
	}
	t.Write(b, true, true)
	for _, p := range v.Problems {
		fmt.Fprintf(b, "PROBLEM: %s\n", p)
	}
	if v.OK {
		b.WriteString("no problems found\n")
	}
}

// rotateInterval is the time between two requests for the state of the change.
const rotateInterval = time.Second

func newRotateCACommand(ui *console, g *globals) *cobra.Command {
	var r api.AuthorityRequest
	detach := false
	c := &cobra.Command{
		Use: "rotate-ca", Short: "Replace the CA that signs the cluster's certificates", Args: cobra.NoArgs,
		Long: "Replace the CA that signs the cluster's certificates, without an interruption.\n\n" +
			"The change has three steps. All nodes and agents first start trusting the new CA, then get certificates " +
			"from it, and finally stop trusting the old CA. If a node was compromised, first run `rota cluster " +
			"remove NODE`.\n\n" +
			"The change continues if this command is interrupted or another node becomes the leader. To see its " +
			"state, run the command again. The change waits for nodes and agents that do not answer; the command " +
			"names them. Join tokens that were created before the change become invalid.",
		Example: "  rota cluster remove fra && rota cluster rotate-ca\n  rota cluster rotate-ca --without-agents",
	}
	c.Flags().BoolVar(&r.WithoutAgents, "without-agents", false, "do not wait for agents that do not answer or whose version cannot change its CA; these agents must join again")
	c.Flags().BoolVar(&detach, "detach", false, "start the change, and do not wait for it to finish")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		r.Author = client.Author()
		var v api.AuthorityView
		if err := g.ask(cmd.Context(), http.MethodPost, clusterPath+"/authority", nil, r, &v); err != nil {
			return err
		}
		show := authorityProgress{write: ui.write}
		if f != formatTable {
			show.write = func(string) error { return nil }
		}
		err := show.next(v)
		for ; err == nil && v.Step != api.AuthorityDone && !detach; err = show.next(v) {
			if clock.Pause(cmd.Context(), rotateInterval, nil) != nil {
				return nil // the cluster continues the change
			}
			v = api.AuthorityView{}
			if err := g.ask(cmd.Context(), http.MethodGet, clusterPath+"/authority", nil, nil, &v); err != nil {
				return fmt.Errorf("%w; the change continues, and `rota cluster rotate-ca` shows its state again", err)
			}
		}
		return errors.Join(err, ui.show(f, v, func(*strings.Builder) {})) // the text was shown step by step
	})
	return c
}

// A change of the authority, step by step.
var (
	authoritySteps = []api.AuthorityStep{api.AuthorityTrust, api.AuthorityIssue, api.AuthorityRetire, api.AuthorityDone}
	authorityTexts = []string{"Nodes and agents trust the new CA.", "Nodes and agents get certificates from the new CA.", "Nodes and agents stop trusting the old CA."}
)

// authorityProgress writes each step of a change of the CA once, and each node or agent that delays it once.
type authorityProgress struct {
	write func(text string) error
	step  api.AuthorityStep
	shown []string       // what was written about nodes and agents that delay the change
	waits map[string]int // number of answers that had such a text
}

// lateAfter is the number of answers after which a node or agent is named, if the user need not do anything about it.
const lateAfter = 10

func (s *authorityProgress) next(v api.AuthorityView) error {
	var b strings.Builder
	if s.step == "" {
		s.waits = map[string]int{}
		if v.Step != api.AuthorityDone {
			b.WriteString("The cluster's CA is being replaced. Until this is done, anyone with the old CA's key can still issue valid certificates.\n")
		}
	}
	if v.Step != s.step { // also write steps that began and ended between two answers
		for i := slices.Index(authoritySteps, s.step) + 1; i < min(slices.Index(authoritySteps, v.Step)+1, len(authorityTexts)); i++ {
			fmt.Fprintf(&b, "%d. %s\n", i+1, authorityTexts[i])
		}
		s.step = v.Step
	}
	for _, w := range v.Waits {
		text := w.Name + ": " + w.Why
		if w.Agent {
			text = "agent " + text
		}
		if s.waits[text]++; slices.Contains(s.shown, text) || w.Do == "" && s.waits[text] < lateAfter {
			continue
		}
		s.shown = append(s.shown, text)
		if w.Do != "" {
			text += ". To do: " + w.Do
		}
		b.WriteString("   " + text + "\n")
	}
	if v.Step == api.AuthorityDone {
		b.WriteString("Done: the cluster no longer accepts the old CA and its certificates.\n" +
			"API clients that have a copy of the old CA's certificate (ROTA_CA, --cacert, ca_file) still trust the old CA: replace the copy with the new link/ca.crt.\n")
	}
	return s.write(b.String())
}

func newRecoverCommand(ui *console, g *globals) *cobra.Command {
	yes := false
	c := &cobra.Command{
		Use:   "recover",
		Short: "Make this node the only member of its cluster, if the majority is lost permanently",
		Long: "Make this node the only member of its cluster. Use this command if a majority of the nodes is " +
			"permanently lost. This node must be stopped. Never start a lost node with its old data again, because " +
			"you could end up with two separate clusters.\n\n" +
			"The node keeps its state. Start the node, and then add other nodes. Each of them must start with an " +
			"empty data directory. The command is refused if a lost node still answers at its known address.",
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

// refuseDataDirFlag returns an error if --data-dir was given to a command that works on the data directory of the configuration.
func refuseDataDirFlag(c *cobra.Command) error {
	if f := c.Flag("data-dir"); f != nil && f.Changed {
		return exitcode.Usagef("--data-dir cannot be used here: this command uses node.data_dir of the configuration")
	}
	return nil
}

// clusterConfig reads the configuration of a node that is or will be a member of a cluster. It reads no secrets: the commands do not need them, and
// systemd gives credentials only to the service.
func (g *globals) clusterConfig(c *cobra.Command) (*config.Config, error) {
	if err := refuseDataDirFlag(c); err != nil {
		return nil, err
	}
	cfg, err := g.load(config.Options{NoSecrets: true})
	if err != nil {
		return nil, err
	}
	if cfg.Cluster.Election != config.Raft {
		return nil, exitcode.Usagef("%s: this node is not configured for a cluster: add `cluster: {election: raft}`, or use --systemd for the service", g.ConfigPath())
	}
	return cfg, nil
}
