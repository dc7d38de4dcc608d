package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

const shiftHelp = "Give a share of a service's answers to a site or an endpoint, whatever its priority and " +
	"weight are. If a check of the target fails, rota ends the shift, and does not resume it. Repeat the " +
	"command to change the share.\n\n" +
	"The command needs a leader. A share below 100%, and --over, need rota's own name server or Route 53.\n\n" +
	"With only SERVICE, the command shows the running or last shift. The exit code is then 3 if rota has " +
	"ended that shift early."

func newShiftCommand(ui *console, g *globals) *cobra.Command {
	var req api.ShiftRequest
	c := &cobra.Command{
		Use: "shift SERVICE [--to TARGET PERCENT --reason TEXT]", Args: cobra.RangeArgs(1, 2),
		Short: "Send a share of the clients to a site or an endpoint", Long: shiftHelp,
		Example: `  rota shift www.example.org --to site:fra 5% --for 1h \
    --reason "does the standby work?"
  rota shift www.example.org --to site:fra 100% --over 30m \
    --reason "new cluster"
  rota shift www.example.org --back`,
	}
	back := c.Flags().Bool("back", false, "end the shift at once, or end the warning about a shift that has failed")
	c.Flags().StringArrayVar(&req.To, "to", nil, "the `target`: ADDRESS, HOST, site:NAME or label:KEY=VALUE; may be repeated")
	c.Flags().StringVar(&req.Over, "over", "", "reach the share gradually in this time (default at once)")
	c.Flags().StringVar(&req.For, "for", "", "end the shift so long after its beginning (default no limit)")
	c.Flags().StringVar(&req.Reason, "reason", "", "reason for the shift; required unless you use --back")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would change, and change nothing")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) (err error) {
		req.Service = args[0]
		begins := len(args) == 2 || slices.ContainsFunc([]string{"to", "over", "for"}, cmd.Flags().Changed)
		var reply api.ShiftReply
		switch {
		case *back && begins:
			return errors.New("--back ends the shift at once, so it takes no share, --to, --over or --for")
		case *back:
			q := orderQuery(req.Reason, req.DryRun)
			q.Set("service", req.Service)
			err = g.ask(cmd.Context(), http.MethodDelete, "/api/v1/shift", q, nil, &reply)
		case !begins && req.Reason == "" && !req.DryRun:
			return showShift(cmd.Context(), ui, g, f, req.Service)
		case len(args) < 2 || len(req.To) == 0:
			return errors.New("a shift needs a target and a share, as in `rota shift SERVICE --to site:fra 5%`")
		default:
			reply, err = beginShift(cmd.Context(), g, req, args[1])
		}
		if err != nil {
			return err
		}
		return ui.show(f, reply, func(b *strings.Builder) { writeShiftReply(b, reply, req.DryRun, ui.hints()) })
	})
	return c
}

func beginShift(ctx context.Context, g *globals, req api.ShiftRequest, share string) (reply api.ShiftReply, err error) {
	if req.Percent, err = rota.ParsePercent(share); err != nil {
		return reply, err
	}
	if strings.TrimSpace(req.Reason) == "" && !req.DryRun {
		return reply, errNoReason
	}
	req.Author, req.Reason = client.Author(), cleanReason(req.Reason)
	err = g.ask(ctx, http.MethodPost, "/api/v1/shift", nil, req, &reply)
	return reply, err
}

func writeShiftReply(b *strings.Builder, reply api.ShiftReply, dryRun bool, hints view.Hints) {
	if dryRun {
		b.WriteString("Nothing was changed. This would be the result:\n")
	}
	view.WriteShift(b, reply.Service, reply.Shift)
	view.WriteShares(b, reply.Answers)
	writeConsequences(b, reply.Consequences)
	if x := reply.Shift; x != nil && x.Runs() && !dryRun {
		fmt.Fprintf(b, "Clients return if a check of the target fails, or after `%s`\n", hints.Command(state.ShiftBackCommand(x.Service)))
	}
	if x := reply.Shift; x != nil && x.Acknowledged {
		b.WriteString("The warning about this shift is cleared. No client moves, because the shift had already ended.\n")
	}
}

func showShift(ctx context.Context, ui *console, g *globals, f format, service string) error {
	var detail status.ServiceDetail
	if err := g.ask(ctx, http.MethodGet, "/api/v1/services/"+url.PathEscape(service), nil, nil, &detail); err != nil {
		return err
	}
	x := detail.Service.Shift
	shown := struct { // with the keys of api.ShiftReply
		Service string            `json:"service"`
		Shift   *status.ShiftView `json:"shift,omitempty"`
	}{detail.Service.Service, x}
	err := ui.show(f, shown, func(b *strings.Builder) { view.WriteShift(b, shown.Service, x) })
	return cmp.Or(err, exitIf(x != nil && x.Aborted(), exitcode.Found))
}
