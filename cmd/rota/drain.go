package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/client/reboot"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/unit"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// waitFlags are the flags with which drain and ready wait for their effect.
type waitFlags struct {
	wait    bool
	timeout time.Duration
}

func (w *waitFlags) add(c *cobra.Command, usage string) {
	c.Flags().BoolVar(&w.wait, "wait", false, usage)
	c.Flags().DurationVar(&w.timeout, "timeout", 0, "with --wait: stop waiting after this time (default: never)")
}

// check returns an error for flags that contradict each other. other is a command that has the same data as JSON.
func (w *waitFlags) check(c *cobra.Command, dryRun bool, other string) error {
	switch {
	case w.wait && c.Flag("output").Value.String() != string(formatTable):
		return exitcode.Usagef("--wait prints text and cannot be used with -o; `%s -o json` shows the same data", other)
	case w.timeout != 0 && !w.wait:
		return exitcode.Usagef("--timeout can only be used with --wait")
	case w.wait && c.Flags().Changed("here"):
		return exitcode.Usagef("--here may change only one name server, so --wait cannot be used with it")
	case w.wait && dryRun:
		return exitcode.Usagef("--dry-run changes nothing, so --wait cannot be used with it")
	}
	return nil
}

func (w *waitFlags) context(ctx context.Context) (context.Context, context.CancelFunc) {
	if w.timeout > 0 {
		return context.WithTimeout(ctx, w.timeout)
	}
	return context.WithCancel(ctx)
}

func newDrainCommand(ui *console, g *globals) *cobra.Command {
	c := newOverrideCommand(ui, g, "drain", "Remove endpoints from the DNS, so that they get no new clients", rota.ActionDrain)
	var w waitFlags
	w.add(c, "wait until all name servers have removed the addresses, and the TTL has passed")
	c.Long += "\n\nWith --wait the command reports three steps: rota has removed the address from its answer, " +
		"all name servers have removed it, and its TTL in resolvers has expired. Then it prints DRAINED. Open " +
		"connections, client-side caches, and resolvers that ignore TTLs can still use the address, so wait " +
		"before you stop the server: see docs/guides/clients.md.\n\n" +
		"With --until the command then also waits for a number that a check of the endpoint reads, such as its " +
		"open connections. Name a JSON pointer of an HTTP check, or a rule of a node_exporter check."
	var until string
	c.Flags().StringVar(&until, "until", "", `with --wait: also wait for this condition, such as "/connections < 5"`)
	set := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := w.check(cmd, cmd.Flags().Changed("dry-run"), "rota propagation NAME"); err != nil {
			return err
		}
		hasCondition := cmd.Flags().Changed("until")
		if hasCondition && !w.wait {
			return exitcode.Usagef("--until can only be used with --wait")
		}
		if !w.wait {
			return set(cmd, args)
		}
		ctx, cancel := w.context(cmd.Context())
		defer cancel()
		cl, err := g.client()
		if err != nil {
			return err
		}
		drain := await.Drain{Client: cl, Match: args[0]}
		if hasCondition {
			if err := drain.Until(ctx, until); err != nil {
				return err
			}
		}
		if err := client.OrderThroughRestart(ctx, func() error { return set(cmd, args) }); err != nil {
			return err
		}
		err = drain.Wait(ctx, func(line string) { _ = ui.println(line) })
		if ctx.Err() != nil && cmd.Context().Err() == nil {
			return fmt.Errorf("not drained within %v, as far as rota can tell; the override stays in effect", w.timeout)
		}
		if err == nil && !hasCondition {
			noteOpenConnections(ui)
		}
		return err
	}
	const rebootHelp = "before a shutdown: drain for 15m, leave out the names that should not move, and wait up to 90s"
	addRebootFlag(c, ui, g, rebootHelp, reboot.Server.Leave, reboot.Server.Preview)
	return c
}

// noteOpenConnections writes to the standard error, because scripts may read the last line of the output.
func noteOpenConnections(ui *console) { ui.say("note: %s", api.OpenConnectionsNote) }

func newReadyCommand(ui *console, g *globals) *cobra.Command {
	var reason, by string
	var everyone, dryRun, here bool
	var w waitFlags
	c := &cobra.Command{
		Use: "ready MATCH", Short: "End a drain or maintenance, so that the checks decide again", Args: cobra.ExactArgs(1), SuggestFor: []string{"undo", "resume", "enable"},
		Long: "Cancel the override that you set with drain, maint or force. If you have not set one, the command " +
			"ends any planned maintenance of the endpoints instead.\n\n" +
			"If you ran maint and then drain on the same endpoint, the command cancels only the drain. Run it again " +
			"to end the maintenance.\n\n" +
			"Overrides that other people have set stay in effect. If scripts run rota commands, give each script its " +
			"own --author. Then no script can cancel the overrides that you set by hand.\n\n" +
			"With --wait, the override stays until the endpoints have passed a new check, so that an application that " +
			"is still starting gets no clients. An endpoint that is down does not delay those that work. At the " +
			"timeout, the command ends the override and fails. Without --timeout, it ends the override after five " +
			"minutes, and goes on waiting. An interrupt ends the override only if all endpoints are down. An override " +
			"that is set during the wait stays in force, and the exit code is then 4.\n\n" +
			"A replica in a service with expect_up never passes the check for the primary. For such an endpoint, " +
			"--wait waits for the checks with `role: observe` instead.\n\n" +
			"If an endpoint is still left out of the DNS answers, the output begins with STILL OUT. The exit code is " +
			"still 0." + matchHelp,
	}
	c.Flags().StringVar(&by, "author", "", authorHelp)
	c.Flags().BoolVar(&here, "here", false, hereHelp)
	c.Flags().BoolVar(&everyone, "everyone", false, "cancel all overrides, including those that other authors have set")
	w.add(c, "end the override only after the endpoints pass a new check, and wait until they are back in every DNS")
	c.Flags().StringVar(&reason, "reason", "", "why")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		if err := w.check(cmd, dryRun, "rota get endpoints"); err != nil {
			return err
		}
		q := url.Values{"author": {cmp.Or(by, client.Author())}}
		if reason != "" {
			q.Set("reason", cleanReason(reason))
		}
		if everyone {
			q.Set("everyone", "true")
		}
		if here {
			q.Set("here", "true")
		}
		if dryRun {
			q.Set("dry_run", "true")
		}
		order := readyOrder{cmd: cmd, ui: ui, g: g, format: f, query: q}
		if w.wait {
			return order.giveAndWait(args[0], w.timeout)
		}
		reply, err := order.give(cmd.Context(), args[0])
		if err == nil {
			return order.show(cmd.Context(), args[0], reply)
		}
		if !client.NotFound(err) {
			return err
		}
		if endpoints := matching(cmd.Context(), g, args[0]); len(endpoints) > 0 {
			return ui.show(f, api.OverrideReply{}, func(b *strings.Builder) { writeNothingToEnd(b, args[0], endpoints) })
		}
		return err
	})
	const rebootHelp = "after a boot: wait for new checks, and then end only the drain from the shutdown"
	addRebootFlag(c, ui, g, rebootHelp, reboot.Server.Return, nil)
	return c
}

// matching returns the endpoints of the running rota that a match names, or none if it cannot tell.
func matching(ctx context.Context, g *globals, match string) []status.EndpointView {
	var l api.List[status.EndpointView]
	if g.ask(ctx, http.MethodGet, "/api/v1/endpoints", url.Values{"match": {match}}, nil, &l) != nil {
		return nil
	}
	return l.Items
}

// writeNothingToEnd says what decides about endpoints that have no override.
func writeNothingToEnd(b *strings.Builder, match string, endpoints []status.EndpointView) {
	draining := slices.DeleteFunc(slices.Clone(endpoints), func(e status.EndpointView) bool { return drainingText(e) == "" })
	if len(draining) == 0 {
		fmt.Fprintf(b, "%s has no override, so there is nothing to end: its checks decide\n", match)
		return
	}
	aliases := api.AliasNames{}
	for _, e := range draining {
		aliases[e.Endpoint] = e.AddressText()
	}
	eachEndpoint(aliases, draining, await.EndpointID, drainingText, func(who, text string) { fmt.Fprintf(b, "%s has no override%s\n", who, text) })
	b.WriteString("This command only cancels overrides. Remove the cause shown above where it was set.\n")
}

// writeStillOut names, in one line, the endpoints that stay out of the answers although an override of them has ended.
// A standby or a replica is not among them.
func writeStillOut(b *strings.Builder, reply api.OverrideReply, after map[rota.EndpointID]status.EndpointView, dryRun bool) {
	var addresses, causes []string
	for _, id := range reply.Lifted {
		e, cause := after[id], ""
		standing := func(is func(rota.Action) bool) bool {
			return slices.ContainsFunc(reply.Standing, func(o rota.Override) bool { return o.Endpoint == id && is(o.Action) })
		}
		switch {
		case slices.Contains(reply.StillAnswered, id), e.InAnswer && !dryRun:
			continue
		case standing(func(a rota.Action) bool { return a != rota.ActionForceUp }):
			cause = "another override remains"
		case standing(func(a rota.Action) bool { return a == rota.ActionForceUp }), e.Expected:
			continue
		case e.Verdict == rota.Down:
			cause = "a check fails"
		case e.Verdict == rota.Draining, drainingText(e) != "":
			cause = "it is draining"
		default:
			continue
		}
		addresses, causes = append(addresses, reply.Aliases.Text(id.Address)), append(causes, cause)
	}
	if len(addresses) == 0 {
		return
	}
	slices.Sort(addresses)
	slices.Sort(causes)
	verb := "STILL OUT"
	if dryRun {
		verb = "WOULD STAY OUT"
	}
	fmt.Fprintf(b, "%s: %s (%s)\n", verb, humanize.Few(slices.Compact(addresses), " "), strings.Join(slices.Compact(causes), ", or "))
}

const (
	// unitVariable has the name of the unit rota-drain@, if `rota ready --reboot` is its main process.
	unitVariable = "ROTA_DRAIN_UNIT"
	// unitEnvironmentFile is the EnvironmentFile of that unit.
	unitEnvironmentFile = "/etc/rota/drain.env"
)

// addRebootFlag gives drain or ready the flag --reboot, with which the command does one step of a reboot instead.
// withDryRun is nil if the step has no dry run.
func addRebootFlag(c *cobra.Command, ui *console, g *globals, usage string, step, withDryRun func(reboot.Server, context.Context) error) {
	var isReboot bool
	c.Flags().BoolVar(&isReboot, "reboot", false, usage)
	ordinary := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !isReboot {
			return ordinary(cmd, args)
		}
		var unsuitable error
		cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
			suits := f.Name == "reboot" || f.Name == "dry-run" && withDryRun != nil
			if f.Changed && !suits {
				unsuitable = exitcode.Usagef("--%s cannot be used with --reboot", f.Name)
			}
		})
		if unsuitable != nil {
			return unsuitable
		}
		match := unescapeInstance(args[0])
		tell := func(line string) { _ = ui.println(line) }
		if name := g.Getenv(unitVariable); name != "" && cmd.Name() == "ready" {
			drainUnit(g, name, match, tell).Run(cmd.Context())
			return nil
		}
		cl, err := g.client()
		if err != nil {
			return err
		}
		server := reboot.Server{Client: cl, Match: match, Tell: tell}
		if cmd.Flag("dry-run").Value.String() == "true" && withDryRun != nil {
			return withDryRun(server, cmd.Context())
		}
		return step(server, cmd.Context())
	}
}

// drainUnit connects the main process of the unit rota-drain@ with this machine.
func drainUnit(g *globals, name, match string, tell func(string)) reboot.Unit {
	atStart := readUnitEnvironment()
	connect := func() (*client.Client, error) {
		options := g.Options
		options.Getenv = withEdits(g.Getenv, atStart, readUnitEnvironment())
		return client.New(options)
	}
	return reboot.Unit{
		Name: name, Match: match, HasRemoteNode: g.Getenv("ROTA_ADDR") != "",
		Connect: connect, Systemctl: unit.Systemctl, ReadMachine: readMachine, Tell: tell, SetStatus: lifecycle.NotifyStatus,
	}
}

func readUnitEnvironment() map[string]string {
	env, _ := firststeps.UnitEnvironment("[Service]\nEnvironmentFile="+unitEnvironmentFile+"\n", direct.ReadAll)
	return env
}

// withEdits applies the edits of an environment file to getenv. systemd reads the file again for the shutdown, so the
// running process must judge the new values too.
func withEdits(getenv func(string) string, before, now map[string]string) func(string) string {
	return func(name string) string {
		if now[name] != before[name] {
			return now[name]
		}
		return getenv(name)
	}
}

// unescapeInstance returns the MATCH for the instance name of a unit, in which systemctl writes "=" as \x3d. The unit
// cannot leave this to systemd's %I, which would also turn each hyphen of a host name into a slash.
func unescapeInstance(instance string) string {
	match, err := url.PathUnescape(strings.ReplaceAll(instance, `\x`, "%"))
	if err != nil {
		return instance
	}
	return match
}
