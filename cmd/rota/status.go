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
	var detailed bool
	var nagios pluginFlag
	c := &cobra.Command{
		Use: "status [MATCH]", Short: "Show current problems and the status of the services",
		Args: func(c *cobra.Command, args []string) error {
			if nagios.name == "" {
				return cobra.MaximumNArgs(1)(c, args)
			}
			return cobra.NoArgs(c, args)
		},
		Long: "Show current problems, starting with the most serious. Then show the status of the node and its services.\n\n" +
			"The exit code is 0 if the status could be read. With --detailed-exitcode it is 3 if a service is not up or has an\n" +
			"outage, if a failing or stopped publisher leaves wrong records, or if another installation owns a zone. With --nagios\n" +
			"it is 0 OK, 1 WARNING, 2 CRITICAL or 3 UNKNOWN.\n\n" +
			"If the node does not know its services yet, the command waits up to three seconds, and then says why. With MATCH or\n" +
			"--detailed-exitcode the exit code is then 1, and with --nagios it is 3." + matchHelp,
		Example: "  rota status\n  rota status www.example.org\n  rota status 192.0.2.11\n  rota status --nagios www.example.org",
	}
	c.Flags().Var(&nagios, "nagios", "act as a Nagios plugin: print one line about one service or all services, and exit with a Nagios code")
	c.Flags().Lookup("nagios").NoOptDefVal = "true"
	c.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit with 3 if a service is not up or has an outage, or if the records in the DNS are out of sync")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		if nagios.on {
			return pluginStatus(cmd.Context(), ui, g, strings.Join(append(args, nagios.name), ""))
		}
		cl, err := g.client()
		if err != nil {
			return err
		}
		if err := await.FirstState(cmd.Context(), cl, ui.now); errors.Is(err, await.ErrNoState) && len(args) == 0 && !detailed {
			g.Warn(err.Error()) // the status of its cluster may show the cause
		} else if err != nil {
			return duringOutage(err)
		}
		if len(args) == 1 {
			s, err := view.ReadSelection(cmd.Context(), cl, args[0])
			if err != nil {
				return duringOutage(err)
			}
			err = ui.show(f, s, func(b *strings.Builder) { s.Write(b, args[0], ui.hints(), ui.now()) })
			return cmp.Or(err, exitIf(detailed && slices.ContainsFunc(s.Services, view.IsBad), exitcode.Found))
		}
		o, err := view.ReadOverview(cmd.Context(), cl, f == formatTable)
		if err != nil {
			return duringOutage(err)
		}
		o.Terminal = ui.terminal
		err = ui.show(f, o, func(b *strings.Builder) { o.Write(b, ui.hints(), ui.now()) })
		return cmp.Or(err, exitIf(detailed && o.Bad(), exitcode.Found))
	})
	c.MarkFlagsMutuallyExclusive("nagios", "output")
	c.MarkFlagsMutuallyExclusive("nagios", "detailed-exitcode")
	return c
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
		return &exitcode.Error{Code: plugin(ui, code, s.Service+": "+text, fmt.Sprintf("up=%d;;;0;%d answered=%d;;;0", s.Up, s.Endpoints, len(s.Answer)))}
	}
	code, text, good := nagios.All(services, problems)
	return &exitcode.Error{Code: plugin(ui, code, text, fmt.Sprintf("ok=%d;;;0;%d", good, status.CountServices(services)))}
}

// duringOutage adds to the error that no rota runs here what clients get meanwhile.
func duringOutage(err error) error {
	if !client.NotRunning(err) {
		return err
	}
	return fmt.Errorf("%w\nother name servers keep answering with the records that they have; rota's name server on this machine does not answer", err)
}
