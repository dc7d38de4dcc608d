package main

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
)

func (a *app) failbackCommand() *cobra.Command {
	var req api.FailbackRequest
	c := &cobra.Command{
		Use: "failback SERVICE...", Short: "Let services with manual failback return to their best priority", Args: cobra.MinimumNArgs(1),
		Long: "Let services with `failback: manual` return to a better priority as soon as one is up.\n\n" +
			"After the next failover they wait again. The exit code is also 0 if nothing was waiting. Each SERVICE can be a\n" +
			"MATCH." + matchHelp,
		Example: "  rota failback www.example.org\n  rota failback site:ams --dry-run",
	}
	c.Flags().StringVar(&req.Reason, "reason", "", "why")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would happen, and change nothing")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		req.Services, req.Author, req.Reason = args, client.Author(), cleanReason(req.Reason)
		var reply api.FailbackReply
		if err := a.ask(cmd.Context(), http.MethodPost, "/api/v1/failback", nil, req, &reply); err != nil {
			return err
		}
		return a.show(f, reply, func(b *strings.Builder) {
			if req.DryRun {
				b.WriteString("Nothing was changed. Without --dry-run this would be the result:\n")
			}
			writeFailbacks(b, reply.Services)
		})
	})
	return c
}

// writeFailbacks lists the services by their result, and of many with the same result the first ones.
func writeFailbacks(b *strings.Builder, services []api.FailedBack) {
	for _, x := range []struct{ result, more string }{{"now", "fail back now"}, {"later", "fail back later"}, {"nothing", "were not waiting"}} {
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
