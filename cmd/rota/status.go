package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func newStatusCommand(ui *console, g *globals) *cobra.Command {
	var detailed, verbose bool
	var nagios pluginFlag
	c := &cobra.Command{
		Use: "status [MATCH]", Short: "Show current problems and the status of the services",
		Args: func(c *cobra.Command, args []string) error {
			if nagios.name == "" {
				return cobra.MaximumNArgs(1)(c, args)
			}
			return cobra.NoArgs(c, args)
		},
		Long: "Say whether clients are served, what is broken, and which command to run next. Then list the " +
			"services, the worst first. If the output is not a terminal, it always has the details of -v, and the " +
			"sentences of a problem stand only below the first of its names. Scripts should read -o json, because " +
			"the sentences can change between releases.\n\n" +
			"The exit code is 0 if the status could be read. With --detailed-exitcode it is 3 if a service is not up " +
			"or has an outage, if a failing or stopped publisher leaves wrong records, or if another installation " +
			"owns a zone. With --nagios it is 0 OK, 1 WARNING, 2 CRITICAL or 3 UNKNOWN.\n\n" +
			"If the node does not know its services yet, the command waits up to three seconds, and then says why. " +
			"With MATCH or --detailed-exitcode the exit code is then 1, and with --nagios it is 3." + matchHelp,
		Example: "  rota status\n  rota status www.example.org\n  rota status 192.0.2.11\n  rota status --nagios www.example.org",
	}
	c.Flags().Var(&nagios, "nagios", "act as a Nagios plugin: print one line about one service or all services, and exit with a Nagios code")
	c.Flags().Lookup("nagios").NoOptDefVal = "true"
	c.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit with 3 if a service is not up or has an outage, or if the records in the DNS are out of sync")
	c.Flags().BoolVarP(&verbose, "verbose", "v", false, "also show the nodes, the votes, the publishers and the reasons for each service")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		if nagios.on {
			return pluginStatus(cmd.Context(), ui, g, strings.Join(append(args, nagios.name), ""))
		}
		cl, err := g.client()
		if err != nil {
			return err
		}
		warnUnless := deferStaleWarning(ui, cl)
		if err := await.FirstState(cmd.Context(), cl, ui.now); errors.Is(err, await.ErrNoState) && len(args) == 0 && !detailed {
			g.Warn(err.Error()) // the status of its cluster may show the cause
		} else if err != nil {
			return duringOutage(err)
		}
		s := statusRequest{ui: ui, client: cl, format: f, verbose: verbose, detailed: detailed, warnUnless: warnUnless}
		if len(args) == 1 {
			return s.showSome(cmd.Context(), args[0])
		}
		return s.showAll(cmd.Context())
	})
	c.MarkFlagsMutuallyExclusive("nagios", "output")
	c.MarkFlagsMutuallyExclusive("nagios", "detailed-exitcode")
	return c
}

// statusRequest is one run of `rota status`.
type statusRequest struct {
	ui         *console
	client     *client.Client
	format     format
	verbose    bool
	detailed   bool // --detailed-exitcode
	warnUnless func(protectsAll bool)
}

func (r *statusRequest) showSome(ctx context.Context, match string) error {
	ui := r.ui
	s, err := view.ReadSelection(ctx, r.client, match)
	if err != nil {
		return duringOutage(err)
	}
	s.ReadDrains(ctx, r.client, match)
	r.warnUnless(status.ProtectsAll(s.Problems))
	if ui.terminal {
		screen := ui.hintedScreen()
		s.Screen = &screen
	}
	err = ui.show(r.format, s, func(b *strings.Builder) { s.Write(b, match, ui.hints(), ui.now()) })
	return cmp.Or(err, exitIf(r.detailed && slices.ContainsFunc(s.Services, status.IsBad), exitcode.Found))
}

func (r *statusRequest) showAll(ctx context.Context) error {
	ui := r.ui
	shown, err := r.showGlance(ctx)
	if err != nil || shown && !r.detailed {
		return err
	}
	o, err := view.ReadOverview(ctx, r.client, r.format == formatTable)
	if err != nil {
		return duringOutage(err)
	}
	if !shown {
		r.warnUnless(false)
		o.Terminal, o.Screen = ui.terminal, ui.hintedScreen()
		err = ui.show(r.format, o, func(b *strings.Builder) { o.Write(b, ui.hints(), ui.now()) })
	}
	return cmp.Or(err, exitIf(r.detailed && o.Bad(), exitcode.Found))
}

// showGlance shows the status for people. It shows nothing if a script may read the output.
func (r *statusRequest) showGlance(ctx context.Context) (shown bool, err error) {
	ui := r.ui
	if !ui.terminal || r.format != formatTable {
		return false, nil
	}
	glance, err := view.ReadGlance(ctx, r.client)
	if err != nil {
		return false, duringOutage(err)
	}
	r.warnUnless(glance.Digest.ProtectsAll)
	glance.Screen, glance.Verbose = ui.hintedScreen(), r.verbose
	return true, ui.print(func(b *strings.Builder) { glance.Write(b, ui.hints(), ui.now()) })
}

// pluginTimeout is shorter than that of NRPE, which kills a plugin after 10 s, before it prints anything.
const pluginTimeout = 8 * time.Second

// pluginFlag is the flag --nagios. It has an optional value, the name of a service, after = or as the next argument.
type pluginFlag struct {
	on   bool
	name string
}

func (f *pluginFlag) String() string { return f.name }

func (f *pluginFlag) Type() string { return "bool" } // so that the value is optional

func (f *pluginFlag) Set(s string) error {
	f.on = true
	if s != "true" {
		f.name = s
	}
	return nil
}

// wantsPlugin reports whether a command line has --nagios, even if cobra refuses it.
func wantsPlugin(args []string) bool {
	return slices.Contains(args, "status") && slices.ContainsFunc(args, func(a string) bool {
		return a == "--nagios" || strings.HasPrefix(a, "--nagios=")
	})
}

// plugin writes the line of a Nagios plugin, and returns the exit code.
func plugin(ui *console, c nagios.Code, text, numbers string) int {
	_, _ = fmt.Fprintln(ui.out, nagios.Line(c, text, numbers))
	return int(c)
}

// pluginStatus prints the status of a service, or of all if name is empty, as a plugin for Nagios and Icinga: with one line and the exit code. Errors
// of the command itself are UNKNOWN.
func pluginStatus(ctx context.Context, ui *console, g *globals, name string) error {
	ctx, cancel := context.WithTimeout(ctx, pluginTimeout)
	defer cancel()
	cl, err := g.client()
	if err != nil {
		return err
	}
	if err := await.FirstState(ctx, cl, ui.now); err != nil {
		return err
	}
	services, problems, err := cl.Status(ctx, name)
	if err != nil {
		return err
	}
	if name != "" {
		s := &services[0]
		code, text := nagios.Service(s, problems)
		return &exitcode.Error{Code: plugin(ui, code, s.Service+": "+text, fmt.Sprintf("up=%d;;;0;%d answered=%d;;;0", s.Up, s.Endpoints, len(s.Answered())))}
	}
	code, text, good := nagios.All(services, problems)
	return &exitcode.Error{Code: plugin(ui, code, text, fmt.Sprintf("ok=%d;;;0;%d", good, status.CountServices(services)))}
}
