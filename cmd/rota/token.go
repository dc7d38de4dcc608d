package main

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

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
		Long: "Revoke a token. Nodes and agents that have already used the token stay in the cluster.\nTo remove a node, run `rota cluster remove`.",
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
		}, func(t api.TokenView) string { return t.ID })
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		b, err := g.raw(cmd.Context(), r.path, nil)
		if err != nil {
			return err
		}
		return writeResource(ui, r, b, f, true)
	}, formatTable, formatWide, formatJSON, formatYAML, formatName)
	return c
}
