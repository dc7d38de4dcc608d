package main

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// readyOrder is the request of `rota ready`. With --wait, the command may give it for only some of its endpoints.
type readyOrder struct {
	cmd    *cobra.Command
	ui     *console
	g      *globals
	format format
	query  url.Values // without the match
}

// give ends the overrides of the endpoints that match a pattern.
func (o readyOrder) give(ctx context.Context, match string) (reply api.OverrideReply, err error) {
	query := maps.Clone(o.query)
	query.Set("match", match)
	err = o.g.ask(ctx, http.MethodDelete, "/api/v1/overrides", query, nil, &reply)
	return reply, err
}

func (o readyOrder) asDryRun() readyOrder {
	o.query = maps.Clone(o.query)
	o.query.Set("dry_run", "true")
	return o
}

// show prints the reply of give.
func (o readyOrder) show(ctx context.Context, match string, reply api.OverrideReply) error {
	defer noteDelivery(o.ui, o.cmd, o.format, reply)
	after := map[rota.EndpointID]status.EndpointView{}
	if len(reply.Lifted) > 0 && o.format == formatTable {
		for _, e := range matching(ctx, o.g, match) {
			after[await.EndpointID(e)] = e
		}
	}
	isDryRun := o.query.Has("dry_run")
	return o.ui.show(o.format, reply, func(b *strings.Builder) {
		writeStillOut(b, reply, after, isDryRun)
		writeOverrides(b, reply, after, isDryRun)
	})
}

// giveAndWait gives the order when the endpoints have restarted, and waits until they serve.
//
// A lost ssh connection must not kill the command, because the override would then stay in force unnoticed. So SIGHUP
// is an interrupt, and the command goes on if nobody reads its output.
func (o readyOrder) giveAndWait(match string, timeout time.Duration) error {
	cl, err := o.g.client()
	if err != nil {
		return err
	}
	signal.Ignore(syscall.SIGPIPE) // until the exit, because main still prints the error
	ctx, stop := untilHangup(o.cmd.Context())
	defer stop()

	end := func(ctx context.Context, match string) error {
		reply, err := o.give(ctx, match)
		if err == nil {
			_ = o.show(ctx, match, reply)
		}
		return err
	}
	ready := await.Ready{
		Client: cl, Match: match, Timeout: timeout, Preview: o.asDryRun().give, End: end,
		Tell: func(line string) { _ = o.ui.println(line) },
	}
	return ready.Run(ctx)
}
