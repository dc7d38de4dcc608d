package main

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

func newFailoverCommand(ui *console, g *globals) *cobra.Command {
	var req api.FailoverRequest
	c := &cobra.Command{
		Use: "failover SERVICE|site:NAME --reason TEXT", Short: "Move a service or a site to its standby, and back", Args: cobra.ExactArgs(1),
		Long: "Move clients to the standby. For a service, the command drains the main endpoints (those with the " +
			"lowest priority number). For a site, it drains all endpoints. The drain also applies to endpoints that " +
			"you add later: the service's new main endpoints, or the site's new endpoints.\n\n" +
			"Each affected service must have a standby that is up. Otherwise the command is refused.",
	}
	back := c.Flags().Bool("back", false, "end the failover")
	c.Flags().StringVar(&req.For, "for", "", "how long the failover lasts (default 365d)")
	c.Flags().StringVar(&req.Reason, "reason", "", "reason for the failover; required unless you use --back")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&req.Partial, "partial", false, "skip the services that have no working standby, and move the others")
	c.Flags().BoolVar(&req.Here, "here", false, hereHelp)
	c.MarkFlagsMutuallyExclusive("back", "for")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) (err error) {
		var reply api.OverrideReply
		switch {
		case *back:
			q := orderQuery(req.Reason, req.DryRun)
			q.Set("match", args[0])
			if req.Here {
				q.Set("here", "true")
			}
			err = g.ask(cmd.Context(), http.MethodDelete, "/api/v1/failover", q, nil, &reply)
		case strings.TrimSpace(req.Reason) == "" && !req.DryRun:
			err = errNoReason
		default:
			req.Match, req.Author, req.Reason = args[0], client.Author(), cleanReason(req.Reason)
			err = g.ask(cmd.Context(), http.MethodPost, "/api/v1/failover", nil, req, &reply)
		}
		if err != nil {
			return err
		}
		if f == formatTable && !req.DryRun && len(reply.Set)+len(reply.Lifted) > 0 {
			defer noteOpenConnections(ui)
		}
		defer noteDelivery(ui, cmd, f, reply)
		return ui.show(f, reply, func(b *strings.Builder) {
			if *back && len(reply.Lifted) == 0 {
				fmt.Fprintf(b, "%s has no failover to end\n", args[0])
			}
			// The lines below name the failback, with the flags that it needs.
			shown := reply
			shown.Consequences = slices.DeleteFunc(slices.Clone(reply.Consequences), func(c explain.Consequence) bool {
				return c.Code == explain.NeedsFailback
			})
			writeOverrides(b, shown, nil, req.DryRun)
			for _, name := range reply.Skipped {
				fmt.Fprintf(b, "%s is not moved: no standby is up\n", name)
			}
			here := ""
			if reply.Local != nil {
				here = " --here"
			}
			if len(reply.Set) > 0 && !req.DryRun {
				fmt.Fprintf(b, "Clients return after `%s`\n", status.EndCommand(&reply.Set[0])+here)
			}
			for _, s := range reply.Answers {
				failback := "rota failback " + text.ShellWord(s.Service) + here
				switch {
				case s.FailedOverTo == 0:
				case *back:
					fmt.Fprintf(b, "%s stays at the standby, and waits for `%s`; run that %s\n", s.Service, failback, status.FailbackCondition)
				case len(reply.Set) > 0:
					fmt.Fprintf(b, "The clients of %s also need `%s`; run that %s\n", s.Service, failback, status.FailbackCondition)
				}
			}
		})
	})
	return c
}

func newFailbackCommand(ui *console, g *globals) *cobra.Command {
	var req api.FailbackRequest
	c := &cobra.Command{
		Use: "failback SERVICE...", Short: "Move clients back from the standby, for services with manual failback", Args: cobra.MinimumNArgs(1),
		Long: "Move clients back from the standby. This command is for services with `failback: manual` or " +
			"`strict`. With `manual`, the clients move as soon as a preferred endpoint (one with a lower priority " +
			"number) is up. With `strict`, they must be able to move at once. The command waits for the next checks: " +
			"20 seconds, or longer with a long `interval`. It then refuses the service, with exit code 4, but still " +
			"moves the other services.\n\n" +
			"After the next failover, you have to run the command again. The exit code is 0 even if no service was " +
			"waiting for a failback. In place of a SERVICE, you can give any MATCH." + matchHelp,
		Example: "  rota failback www.example.org\n  rota failback site:ams --dry-run",
	}
	c.Flags().StringVar(&req.Reason, "reason", "", "why")
	c.Flags().BoolVar(&req.Here, "here", false, hereHelp)
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would happen, and change nothing")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		req.Services, req.Author, req.Reason = args, client.Author(), cleanReason(req.Reason)
		cl, err := g.client()
		if err != nil {
			return err
		}
		reply, failure := cl.Failback(cmd.Context(), req, func(awaited []status.FailedBack) { noteAwaitedChecks(ui, awaited) })
		if failure != nil && len(reply.Services) == 0 {
			return failure
		}
		err = ui.show(f, reply, func(b *strings.Builder) {
			if req.DryRun {
				b.WriteString("Nothing was changed. Without --dry-run this would be the result:\n")
			}
			writeFailbacks(b, reply.Services)
			writeLocalOrder(b, reply.Local)
		})
		warn(ui, status.FailbackWarnings(reply.Services))
		return cmp.Or(err, failure, refusalOfFailbacks(reply.Services))
	})
	return c
}

// noteAwaitedChecks says why a failback takes longer than usual.
func noteAwaitedChecks(ui *console, awaited []status.FailedBack) {
	var names []string
	var longest time.Duration
	for _, s := range awaited {
		names = append(names, s.Service)
		longest = max(longest, s.ChecksNeed)
	}
	ui.say("note: the checks of %s can take %s to notice a switchover, so the command keeps trying; Ctrl-C cancels that",
		humanize.Names(names, maxAnswers), humanize.Span(longest))
}

// refusalOfFailbacks returns an error that names the services whose failback was refused, or nil.
func refusalOfFailbacks(services []status.FailedBack) error {
	var refused []string
	for _, s := range services {
		if s.Result == status.FailbackRefused {
			refused = append(refused, s.Service)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return exitcode.With(exitcode.Held, fmt.Errorf("the failback of %s is refused", humanize.Names(refused, maxAnswers)))
}

// writeFailbacks lists the services by their result, and of many with the same result the first ones.
func writeFailbacks(b *strings.Builder, services []status.FailedBack) {
	for _, x := range []struct{ result, more string }{
		{"now", "fail back now"},
		{"later", "fail back later"},
		{"nothing", "were not waiting"},
		{status.FailbackRefused, "stay at the standby"},
	} {
		n := 0
		for _, s := range services {
			if s.Result != x.result {
				continue
			}
			if n++; n <= maxAnswers {
				fmt.Fprintf(b, "%s: %s\n", s.Service, s.Text)
			}
		}
		if n > maxAnswers {
			fmt.Fprintf(b, "in all, %d services %s; `-o json` lists them\n", n, x.more)
		}
	}
}
