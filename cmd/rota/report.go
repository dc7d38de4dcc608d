package main

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

const reportHelp = "Report the status of an endpoint whose service has a check of type agent.\n\n" +
	"rota does not probe such endpoints: they report their own status, or a monitoring system reports it for " +
	"them. A report takes effect at once, and is valid for the check's max_age. After that time the endpoint " +
	"is down. If it also has a check that probes it, or if failback is manual or strict, it keeps its last verdict.\n\n" +
	"On the endpoint's host, use an API token of role agent (ROTA_TOKEN_FILE). The name of the token must be " +
	"the endpoint's `agent:` in the configuration. Then SERVICE without an address means all of the " +
	"service's endpoints that name this agent. Operators can report for every endpoint.\n\n" +
	"A report counts for all services that have the same check at the same address; the command lists them.\n\n" +
	"With policy: {balance: reported}, weights follow the number in --load. A higher number means more load, " +
	"and all endpoints of the service must use the same unit.\n\n" +
	"Run the command more often than max_age, for example from a timer, or use --every."

// reportOptions are those of `rota report`.
type reportOptions struct {
	ui *console
	g  *globals

	check, reason string
	weight        uint8
	load          string
	every         time.Duration
}

func newReportCommand(ui *console, g *globals) *cobra.Command {
	o := reportOptions{ui: ui, g: g}
	c := &cobra.Command{
		Use: "report SERVICE[/ADDRESS] up|down|drain", Short: "Report the status of an endpoint that rota does not probe", Long: reportHelp, Args: cobra.ExactArgs(2),
		Example: "  rota report www.example.org up --addr https://ns1.example.org:8053 --every 15s\n" +
			"  rota report www.example.org up --load 63%\n" +
			"  rota report www.example.org/192.0.2.10 drain --reason 'leaves for an update'",
	}
	f := c.Flags()
	f.StringVar(&o.check, "check", "", "name of the check, if the endpoint has several of type agent")
	f.StringVar(&o.reason, "reason", "", "explanation to show with the status")
	f.Uint8Var(&o.weight, "weight", 0, "percentage of its weight that the endpoint wants now, 1 to 100 (default: the report has no weight)")
	f.StringVar(&o.load, "load", "", "load of the endpoint now, such as 63% or 412, for policy.balance (default: the report has no load)")
	f.DurationVar(&o.every, "every", 0, "repeat the report at this interval, until Ctrl-C")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, form format) error {
		req, err := o.request(args)
		if err != nil {
			return err
		}
		if o.weight == 0 && cmd.Flags().Changed("weight") {
			return exitcode.Usagef("--weight 0: want 1 to 100; to get no new clients, report drain")
		}
		return o.report(cmd.Context(), form, req)
	})
	return c
}

// request returns the request that the arguments and flags describe.
func (o *reportOptions) request(args []string) (api.SayRequest, error) {
	req := api.SayRequest{Service: args[0], Check: o.check, Status: args[1], Reason: o.reason, Weight: o.weight}
	switch req.Status {
	case "up", "down", "drain":
	default:
		return req, exitcode.Usagef("%q: want up, down or drain", req.Status)
	}
	if service, address, ok := strings.Cut(args[0], "/"); ok {
		a, err := netip.ParseAddr(address)
		if err != nil {
			return req, exitcode.Usagef("%q: want SERVICE or SERVICE/ADDRESS", args[0])
		}
		req.Service, req.Address = service, a
	}
	if o.load != "" {
		load, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(o.load, "%")), 64)
		if err != nil || !rota.IsLoad(load) {
			return req, exitcode.Usagef("--load %q: want a number from 0 to %g, such as 63%% or 412", o.load, rota.MaxLoad)
		}
		req.Load = &load
	}
	switch {
	case req.Load != nil && o.every != 0:
		return req, exitcode.Usagef("--load cannot be used with --every, which would repeat an old load: run the command each time the load changes")
	case o.weight > 100:
		return req, exitcode.Usagef("--weight %d: want 1 to 100", o.weight)
	case o.weight > 0 && req.Status != "up":
		return req, exitcode.Usagef("--weight can only be used with up")
	case o.every < 0 || o.every > 0 && o.every < time.Second:
		return req, exitcode.Usagef("--every %v: want at least 1s", o.every)
	case len(o.reason) > text.MaxReason:
		return req, exitcode.Usagef("--reason has %d bytes: want at most %d", len(o.reason), text.MaxReason)
	}
	return req, nil
}

// report sends a report once, or with every until ctx ends. With every, it prints errors and continues.
func (o *reportOptions) report(ctx context.Context, f format, req api.SayRequest) error {
	cl, err := o.g.client()
	if err != nil {
		return err
	}
	req.Incarnation = uint64(o.ui.now().UnixNano())
	for first := true; ; first = false {
		req.Seq++
		req.Sent = o.ui.now().UTC()
		next := time.Now().Add(o.every)
		reply, err := o.send(ctx, cl, req)
		switch {
		case o.every == 0 && err != nil:
			return err
		case ctx.Err() != nil:
			return nil
		case err != nil:
			o.ui.say("rota: the report failed, next try in %v: %v", max(time.Until(next), 0).Round(time.Second), err)
		case first:
			if err := o.ui.show(f, reply, func(b *strings.Builder) { writeSaid(b, reply) }); err != nil {
				return err
			}
			for _, w := range tooSeldom(reply, o.every) {
				o.ui.say("rota: %s", w)
			}
		}
		if o.every == 0 || clock.Pause(ctx, time.Until(next), nil) != nil {
			return nil
		}
	}
}

// minReportTimeout is the least time for a repeated report. It allows for a new connection over a slow line.
const minReportTimeout = 10 * time.Second

// send sends one report. A repeated report is given up when the next report is due: its node may have lost its power,
// and the host would count as silent while it waits.
func (o *reportOptions) send(ctx context.Context, cl *client.Client, req api.SayRequest) (reply api.SayReply, err error) {
	if o.every > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(o.every, minReportTimeout))
		defer cancel()
	}
	err = cl.Call(ctx, http.MethodPost, "/api/v1/opinions", nil, req, &reply)
	return reply, err
}

// tooSeldom returns a warning for each endpoint whose report expires before the next one.
func tooSeldom(r api.SayReply, every time.Duration) []string {
	var out []string
	for _, s := range r.Said {
		if every >= s.Within {
			out = append(out, fmt.Sprintf("--every %v is too long an interval: %s/%v counts as silent %v after each report", every, s.Service, s.Address, s.Within))
		}
	}
	return out
}

func writeSaid(b *strings.Builder, r api.SayReply) {
	for _, s := range r.Said {
		fmt.Fprintf(b, "%s/%v is %s for %v", s.Service, s.Address, humanize.Emphasized(s.Status.String()), s.Within)
		if s.Before != s.Status {
			fmt.Fprintf(b, "; before, it was %s", s.Before)
		}
		if len(s.Also) > 0 {
			fmt.Fprintf(b, "; this also counts for %s, which has the same check", humanize.Few(s.Also, ", "))
		}
		b.WriteByte('\n')
	}
}
