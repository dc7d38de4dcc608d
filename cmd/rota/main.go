// Some devices have certificates with a negative serial number. A check with `verify: none` accepts them.
//go:debug x509negativeserial=1

// Go would prefer P-384 to P-256, and ignores the order in tls.Config. Each TLS probe would then need much more processor time.
//go:debug tlsdemote256ecc=0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/memory"
)

// app is what the program gets from its process. Tests replace it.
type app struct {
	out, err  io.Writer
	in        io.Reader
	terminal  bool
	screen    view.Screen
	errScreen view.Screen
	getenv    func(string) string
	now       func() time.Time
	version   string
	once      onceFunc
	network   doctorNetwork

	dialSocket func(ctx context.Context, path string) (net.Conn, error) // as in client.Options
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go memory.KeepSmall(ctx)
	build.LibDNSProviders = libDNSProviders()
	cobra.EnableCommandSorting = false // the help lists the commands in the order of commands()
	a := &app{out: os.Stdout, err: os.Stderr, getenv: os.Getenv, now: time.Now, version: build.Version(), once: direct.ProbeOnce}
	if info, err := os.Stdin.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		a.in = os.Stdin
	}
	a.terminal = term.IsTerminal(int(os.Stdout.Fd()))
	a.screen, a.errScreen = screenOf(os.Stdout), screenOf(os.Stderr)
	os.Exit(a.main(ctx, os.Args[1:]))
}

// screenOf returns the zero value if a file is no terminal.
func screenOf(f *os.File) view.Screen {
	width, height, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return view.Screen{}
	}
	return view.Screen{Width: width, Height: height}
}

// main runs one command line and returns its exit code.
func (a *app) main(ctx context.Context, args []string) int {
	ui, g := a.parts()
	root := a.root(ui, g)
	root.SetArgs(args)
	root.SetOut(a.out)
	root.SetErr(a.err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitcode.OK
	}
	if wantsPlugin(args) && err.Error() != "" {
		return plugin(ui, nagios.Unknown, err.Error(), "")
	}
	code := exitcode.Of(err)
	if ctx.Err() != nil && !errors.As(err, new(*exitcode.Error)) {
		return code // the user interrupted the command
	}
	var wrong *syntax.Errors
	switch text := view.Printable(err.Error()); {
	case text == "":
	case errors.As(err, &wrong): // editors expect the file's name at the beginning
		ui.say("%s", text)
	default:
		g.Warn(text)
	}
	return code
}

// parts returns what the commands of one command line share.
func (a *app) parts() (*console, *globals) {
	g := &globals{Options: client.Options{Getenv: a.getenv, Now: a.now, DialSocket: a.dialSocket, Publishers: all.Kinds()}}
	ui := &console{out: a.out, err: a.err, in: a.in, terminal: a.terminal, screen: a.screen, errScreen: a.errScreen, now: a.now}
	ui.hints = func() view.Hints { return view.Hints{Config: g.Config, Addr: g.Addr, DataDir: g.DataDir} }
	g.Warn = func(text string) { ui.say("rota: %s", ui.hints().InText(text)) }
	return ui, g
}

// root returns a new command tree. Flags keep their values, so each command line needs its own tree.
func (a *app) root(ui *console, g *globals) *cobra.Command {
	root := &cobra.Command{
		Use:   "rota",
		Short: "DNS load balancing and failover",
		Long: "rota checks endpoints, and removes the addresses of failed endpoints from the DNS. It updates the " +
			"name server that you already have, or answers queries with its own name server.",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.NoArgs,
		RunE:          func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return exitcode.Usagef("%w; see `%s --help`", err, c.CommandPath())
	})
	f := root.PersistentFlags()
	f.StringVarP(&g.Config, "config", "c", "", "configuration file (default /etc/rota/rota.yaml, else rota.yaml)")
	f.StringVar(&g.Addr, "addr", "", "API address of the rota daemon: unix:///PATH or http[s]://HOST:PORT (env "+
		"ROTA_ADDR); set ROTA_TOKEN or ROTA_TOKEN_FILE for the token, and ROTA_CA for the file of a private CA")
	f.StringVar(&g.DataDir, "data-dir", "", "find the rota daemon by its data directory (default: as configured)")
	for _, group := range a.commands(ui, g) {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, c := range group.commands {
			c.GroupID = group.title
			root.AddCommand(c)
		}
		root.SetHelpCommandGroupID(group.title) // the last group gets these two
		root.SetCompletionCommandGroupID(group.title)
	}
	addHabits(ui, g, a.version, root)
	addCompletion(g, root)
	addManCommand(root)
	setHelp(root, ui.screen)
	acceptLetters(root)
	explainArguments(root)
	return root
}

// commandGroup is a group of commands in the help.
type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// commands lists the commands in groups, those that are rarely used last.
func (a *app) commands(ui *console, g *globals) []commandGroup {
	return []commandGroup{
		{"Start:", []*cobra.Command{newDemoCommand(ui, g), newInitCommand(ui, g, a.once, a.network), newDoctorCommand(ui, g, a.once, a.network), newRunCommand(ui, g), newMigrateCommand(ui)}},
		{"What is wrong, and why:", []*cobra.Command{
			newStatusCommand(ui, g), newExplainCommand(ui, g), newCheckCommand(ui, g, a.once), newTopCommand(ui, g), newGetCommand(ui, g),
			newEventsCommand(ui, g), newReplayCommand(ui, g), newPropagationCommand(ui, g), newLoginCommand(ui, g),
		}},
		{"Take endpoints out of the DNS, and bring them back:", []*cobra.Command{
			newDrainCommand(ui, g), newOverrideCommand(ui, g, "maint", "Take endpoints out of the DNS for maintenance", rota.ActionMaintenance),
			newForceCommand(ui, g), newReadyCommand(ui, g), newFailoverCommand(ui, g), newFailbackCommand(ui, g), newShiftCommand(ui, g),
			newFreezeCommand(ui, g), newThawCommand(ui, g),
		}},
		{"Configuration:", []*cobra.Command{
			newValidateCommand(ui, g), newTestCommand(ui, g), newReloadCommand(ui, g), newConfigCommand(ui, g), newServiceCommand(ui, g), newNotifyCommand(ui, g),
			newSecretCommand(ui),
		}},
		{"Records in the DNS:", []*cobra.Command{
			newPlanCommand(ui, g), newApplyCommand(ui, g), newRecordsCommand(ui, g, false), newImportCommand(ui, g), newReleaseCommand(ui, g), newRemoveCommand(ui, g),
			newDNSSECCommand(ui, g),
		}},
		{"Several machines:", []*cobra.Command{newClusterCommand(ui, g), newAgentCommand(ui, g), newRegisterCommand(ui, g)}},
		{"Rarely used:", []*cobra.Command{
			newMaintenanceCommand(ui, g), newRecordsCommand(ui, g, true), newRefreshCommand(ui, g), newProviderCommand(ui, g), newDigCommand(ui, g),
			newFmtCommand(ui, g), newSchemaCommand(ui), newOpenapiCommand(ui, a.version),
			newReportCommand(ui, g), newDeregisterCommand(ui, g), newVersionCommand(ui, a.version),
		}},
	}
}

func newVersionCommand(ui *console, version string) *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Show the version of this command", Args: cobra.NoArgs}
	c.RunE = withFormat(c, func(_ *cobra.Command, _ []string, f format) error {
		v := struct {
			Version string `json:"version"`
			Commit  string `json:"commit,omitempty"`
			Go      string `json:"go"`
			OS      string `json:"os"`
			Arch    string `json:"arch"`
		}{version, build.Commit(), runtime.Version(), runtime.GOOS, runtime.GOARCH}
		return ui.show(f, v, func(b *strings.Builder) {
			commit := ""
			if v.Commit != "" {
				commit = "commit " + v.Commit[:min(12, len(v.Commit))] + ", "
			}
			fmt.Fprintf(b, "rota %s (%s%s, %s/%s)\n", v.Version, commit, v.Go, v.OS, v.Arch)
		})
	})
	return c
}
