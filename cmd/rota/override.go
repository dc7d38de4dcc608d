package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// matchHelp is the last paragraph in the help of commands that take MATCH.
const matchHelp = "\n\nMATCH is SERVICE, ADDRESS, HOST, SERVICE/ADDRESS, SERVICE/HOST, site:NAME or " +
	"label:KEY=VALUE. * stands for any text in a service's name. HOST is an endpoint's host name, or the " +
	"name of a registered host or Kubernetes node."

// takeOutHelp is for the commands that take endpoints out.
const takeOutHelp = "\n\ndead:MATCH selects only failed endpoints that are still in the DNS answer. It skips " +
	"a service if that service has no other endpoint.\n\n" +
	"The command is refused with exit code 4 if a service would lose its last working IPv4 address or its " +
	"last working IPv6 address. With --force, rota keeps the last answer until another endpoint can serve, " +
	"unless on_all_down is none."

var errNoReason = exitcode.Usagef("--reason is missing: say why, so that others can understand it later")

const authorHelp = "name of the override's author, such as deploy (default: the current user)"

const hereHelp = "if the cluster has no leader, apply the change on this node now, and forward the change once a leader is elected"

// cleanReason returns a reason in the form in which rota stores it.
func cleanReason(reason string) string { return text.CleanReason("%s", reason) }

// orderQuery returns the parameters that say who orders a change, and why.
func orderQuery(reason string, dryRun bool) url.Values {
	return client.Query(map[string]string{"author": client.Author(), "reason": cleanReason(reason), "dry_run": strconv.FormatBool(dryRun)})
}

// newOverrideCommand returns a command that sets overrides.
func newOverrideCommand(ui *console, g *globals, verb, short string, action rota.Action) *cobra.Command {
	req := api.OverrideRequest{Action: string(action)}
	var by string
	c := &cobra.Command{
		Use: verb + " MATCH --reason TEXT", Short: short, Args: cobra.ExactArgs(1), SuggestFor: []string{string(action)},
		Long: short + ".\n\nThe override survives restarts. It lasts until it expires or you cancel it with `rota ready`." + matchHelp,
	}
	force, lasts := "no effect: force up is never refused", "24h"
	if action != rota.ActionForceUp {
		c.Long += takeOutHelp
		force, lasts = "proceed even if a service would have no working address left", "365d"
	}
	if action.IsAbsence() {
		lasts += ", or until 24h after the endpoint has gone"
	}
	c.Flags().StringVar(&by, "author", "", authorHelp)
	c.Flags().StringVar(&req.For, "for", "", "duration of the override, such as 30m, 2h or 3d (default "+lasts+")")
	c.Flags().StringVar(&req.Reason, "reason", "", "why; required")
	c.Flags().BoolVar(&req.Here, "here", false, hereHelp)
	c.Flags().BoolVar(&req.Force, "force", false, force)
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what the override would change, and change nothing")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		if strings.TrimSpace(req.Reason) == "" && !req.DryRun {
			return errNoReason
		}
		req.Match, req.Author, req.Reason = args[0], cmp.Or(by, client.Author()), cleanReason(req.Reason)
		var reply api.OverrideReply
		if err := g.ask(cmd.Context(), http.MethodPost, "/api/v1/overrides", nil, req, &reply); err != nil {
			return err
		}
		defer noteDelivery(ui, cmd, f, reply)
		if req.DryRun && !req.Here { // a forecast begins with the committed state
			return showOverrideForecast(cmd.Context(), ui, g, f, req, reply)
		}
		return ui.show(f, reply, func(b *strings.Builder) { writeOverrides(b, reply, nil, req.DryRun) })
	})
	return c
}

func newForceCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "force up|down MATCH --reason TEXT", Short: "Treat endpoints as up or down, regardless of their check results", Args: cobra.ArbitraryArgs,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // so that a missing up or down is reported first
		RunE:               usageError("up or down is missing: `rota force up MATCH` or `rota force down MATCH`"),
	}
	c.AddCommand(
		newOverrideCommand(ui, g, "up", "Treat endpoints as up, regardless of their check results", rota.ActionForceUp),
		newOverrideCommand(ui, g, "down", "Treat endpoints as down, regardless of their check results", rota.ActionForceDown),
	)
	return c
}

// showOverrideForecast shows the reply to a dry run, and what clients would get. The reply is useful without that, too.
func showOverrideForecast(ctx context.Context, ui *console, g *globals, f format, req api.OverrideRequest, reply api.OverrideReply) error {
	if f == formatTable { // the simulation may take many seconds
		if err := ui.show(f, reply, func(b *strings.Builder) { writeOverrides(b, reply, nil, true) }); err != nil {
			return err
		}
	}
	forecast, missing := askWhatIf(ctx, g, api.WhatIfRequest{Override: &req})
	both := struct {
		api.OverrideReply
		Forecast *api.Forecast `json:"forecast,omitempty"`
	}{reply, forecast}
	err := ui.show(f, both, func(b *strings.Builder) {
		if forecast != nil {
			b.WriteByte('\n')
			view.WriteForecast(b, forecast)
		}
	})
	if err == nil && missing != nil {
		err = ui.note(fmt.Sprintf("note: the effect on clients was not simulated: %v\n", missing))
	}
	return err
}

// maxAnswers is the number of services whose answers are listed after a change of overrides.
const maxAnswers = 10

// eachEndpoint calls write with each endpoint and what is said of it. If the same is said of an address in many services, it calls write once for them.
func eachEndpoint[T any](
	aliases api.AliasNames, list []T, endpoint func(T) rota.EndpointID, text func(T) string, write func(who, text string),
) {
	type key struct{ address, text string }
	var order []key
	of := map[key][]rota.EndpointID{}
	for _, x := range list {
		k := key{aliases.Text(endpoint(x).Address), text(x)}
		if of[k] == nil {
			order = append(order, k)
		}
		of[k] = append(of[k], endpoint(x))
	}
	for _, k := range order {
		if n := len(of[k]); n > maxAnswers {
			write(fmt.Sprintf("%s in %d services", k.address, n), k.text)
			continue
		}
		for _, id := range of[k] {
			write(id.Service.Short()+"/"+k.address, k.text)
		}
	}
}

// drainingText continues a sentence about an endpoint without overrides, if something drains it that `rota ready` cannot end.
func drainingText(e status.EndpointView) string {
	if e.Cause != selection.CauseAnnounced && !e.Override.IsConfigured() {
		return ""
	}
	return ", but is still " + e.Why
}

// writeOverrides writes the result of a change. after has the endpoints whose overrides were ended.
func writeOverrides(b *strings.Builder, reply api.OverrideReply, after map[rota.EndpointID]status.EndpointView, dryRun bool) {
	if dryRun {
		b.WriteString("Nothing was changed. Without --dry-run this would be the result:\n")
	}
	eachEndpoint(reply.Aliases, reply.Set, func(o rota.Override) rota.EndpointID { return o.Endpoint },
		func(o rota.Override) string {
			return humanize.Emphasized(string(o.Action)) + " until " + view.ExpiryText(o)
		},
		func(who, text string) { fmt.Fprintf(b, "%s is %s\n", who, text) })
	describe := func(list []rota.Override, format string) {
		eachEndpoint(reply.Aliases, list, func(o rota.Override) rota.EndpointID { return o.Endpoint }, func(o rota.Override) string {
			return fmt.Sprintf("%s by %s until %s: %s", humanize.Emphasized(string(o.Action)), o.Author, view.ExpiryText(o), o.Reason)
		}, func(who, text string) { fmt.Fprintf(b, format, who, text) })
	}
	describe(reply.Replaced, "%s: this replaces %s\n")
	routine := func(o rota.Override) bool { return o.Action == rota.ActionDrain && o.Kind != rota.OverrideForWindow }
	describe(slices.DeleteFunc(slices.Clone(reply.Ended), routine), "%s: this ends %s\n")
	free := slices.DeleteFunc(slices.Clone(reply.Lifted), func(id rota.EndpointID) bool {
		return slices.ContainsFunc(reply.Standing, func(o rota.Override) bool { return o.Endpoint == id })
	})
	eachEndpoint(reply.Aliases, free, func(id rota.EndpointID) rota.EndpointID { return id }, func(id rota.EndpointID) string {
		return "has no override any more" + cmp.Or(drainingText(after[id]), ": its checks decide again")
	},
		func(who, text string) { fmt.Fprintf(b, "%s %s\n", who, text) })
	eachEndpoint(reply.Aliases, reply.Standing, func(o rota.Override) rota.EndpointID { return o.Endpoint }, func(o rota.Override) string {
		return fmt.Sprintf("%s until %s, also by %s: %s", humanize.Emphasized(string(o.Action)), view.ExpiryText(o), o.Author, o.Reason)
	}, func(who, text string) { fmt.Fprintf(b, "%s is %s\n", who, text) })
	for i, s := range reply.Answers {
		if i == maxAnswers && len(reply.Answers) > maxAnswers+1 {
			fmt.Fprintf(b, "%s more: see `rota get services`\n", humanize.Count(len(reply.Answers)-i, "service"))
			break
		}
		if addresses := humanize.Few(s.Answered(), " "); reply.IsWritten(i) {
			fmt.Fprintf(b, "%s answers %s\n", s.Service, cmp.Or(addresses, "nothing"))
		} else {
			fmt.Fprintf(b, "%s: %s\n", s.Service, status.WantedText(cmp.Or(addresses, "no address")))
		}
	}
	for i, rest := 0, reply.StillAnswered; i < len(rest); {
		service, addrs := rest[i].Service, []string{}
		for ; i < len(rest) && rest[i].Service == service; i++ {
			addrs = append(addrs, reply.Aliases.Text(rest[i].Address))
		}
		fmt.Fprintf(b, "STILL ANSWERED: %s (no other endpoint can serve %s; with on_all_down: none the name would be empty)\n", humanize.Few(addrs, " "), service.Short())
	}
	writeConsequences(b, reply.Consequences)
	writeLocalOrder(b, reply.Local)
}

// noteDelivery says on the standard error if a change cannot reach the clients, or else how to wait until it has.
func noteDelivery(ui *console, cmd *cobra.Command, f format, reply api.OverrideReply) {
	warnings := reply.Warnings()
	warn(ui, warnings)
	underWay := slices.IndexFunc(reply.DNS, func(d status.Delivery) bool { return !d.Written })
	isChanged := reply.Event != 0
	isWorthWaiting := isChanged && underWay >= 0 && len(warnings) == 0
	if !isWorthWaiting || f != formatTable {
		return
	}
	switch wait := cmd.Flags().Lookup("wait"); {
	case wait == nil:
		ui.say("note: `%s` shows when the DNS has the change", ui.hints().Command("rota propagation "+text.ShellWord(reply.DNS[underWay].Service)))
	case !wait.Changed:
		ui.say("note: with --wait, the command returns only when the DNS has the change")
	}
}

func warn(ui *console, warnings []string) {
	for _, warning := range warnings {
		ui.say("warning: %s", warning)
	}
}

// writeConsequences writes the lasting effects of a command.
func writeConsequences(b *strings.Builder, all []explain.Consequence) {
	for _, c := range all[:min(len(all), maxAnswers)] {
		fmt.Fprintf(b, "LASTING EFFECT: %s\n", c.Text)
	}
	if more := len(all) - maxAnswers; more > 0 {
		fmt.Fprintf(b, "The list leaves out %s.\n", humanize.Count(more, "more lasting effect"))
	}
}

// writeLocalOrder says where an order counts that could not be committed. o may be nil.
func writeLocalOrder(b *strings.Builder, o *api.LocalOrder) {
	if o == nil {
		return
	}
	fmt.Fprintf(b, "ONLY HERE: until the cluster has a leader again, this command affects only what %s answers or writes. Repeat the command on the other nodes that clients use.\n", o.Node)
	if o.NotStored != "" {
		fmt.Fprintf(b, "NOT STORED: repeat the command if this node restarts (%s)\n", o.NotStored)
	}
	if o.Frozen {
		b.WriteString("FROZEN: the answers of this node change after `rota thaw --here`\n")
	}
}
