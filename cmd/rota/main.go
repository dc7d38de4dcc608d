// Some devices have certificates with a negative serial number. A check with `verify: none` accepts them.
//go:debug x509negativeserial=1

// Command rota does load balancing and failover with DNS. `rota run` is the service. Most other commands use the API of a running rota; some only read or
// write files. Each command is in a file with its name.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/memory"
)

// app has the flags, streams and functions that all commands share.
type app struct {
	out, err io.Writer
	getenv   func(string) string
	now      func() time.Time
	version  string

	config  string // --config
	addr    string // --addr
	dataDir string // --data-dir

	terminal bool      // out is a terminal
	in       io.Reader // for answers of the user; nil: not a terminal
	once     onceFunc  // runs one probe; nil: not supported
}

// clientOptions returns the options for a client of the rota that the command line names.
func (a *app) clientOptions() client.Options {
	return client.Options{Config: a.config, Addr: a.addr, DataDir: a.dataDir, Getenv: a.getenv, Now: a.now, Warn: func(text string) {
		_, _ = fmt.Fprintln(a.err, printable("rota: "+a.pasteable(text)))
	}}
}

func (a *app) client() (*client.Client, error) { return client.New(a.clientOptions()) }

// configPath returns the path of the configuration file that the command line names.
func (a *app) configPath() string { return a.clientOptions().ConfigPath() }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go memory.ReleaseAtRest(ctx)
	node.LibDNSProviders = libDNSProviders()
	cobra.EnableCommandSorting = false // the help lists the commands in the order of commands()
	a := &app{out: os.Stdout, err: os.Stderr, getenv: os.Getenv, now: time.Now, version: node.Version(), once: node.ProbeOnce}
	if info, err := os.Stdin.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		a.in = os.Stdin
	}
	a.terminal = term.IsTerminal(int(os.Stdout.Fd()))
	os.Exit(a.main(ctx, os.Args[1:]))
}

// main runs one command line and returns its exit code.
func (a *app) main(ctx context.Context, args []string) int {
	root := a.root()
	root.SetArgs(args)
	root.SetOut(a.out)
	root.SetErr(a.err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitcode.OK
	}
	if wantsPlugin(args) && err.Error() != "" {
		return a.plugin(nagios.Unknown, err.Error(), "")
	}
	code := exitcode.Of(err)
	if ctx.Err() != nil && !errors.As(err, new(*exitcode.Error)) {
		return code // the user interrupted the command
	}
	var wrong *config.Errors
	switch text := printable(err.Error()); {
	case text == "":
	case errors.As(err, &wrong): // editors expect the file's name at the beginning
		_, _ = fmt.Fprintln(a.err, text)
	default:
		_, _ = fmt.Fprintln(a.err, "rota: "+a.pasteable(text))
	}
	return code
}

// root returns a new command tree. Flags keep their values, so each command line needs its own tree.
func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "rota",
		Short: "DNS load balancing and failover",
		Long: "rota checks endpoints, and removes the addresses of failed ones from the DNS. It updates the\n" +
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
	f.StringVarP(&a.config, "config", "c", "", "configuration file (default /etc/rota/rota.yaml, else rota.yaml)")
	f.StringVar(&a.addr, "addr", "", "API of a running rota: unix:///PATH or http[s]://HOST:PORT (env ROTA_ADDR);\n"+
		"its token is in ROTA_TOKEN or ROTA_TOKEN_FILE, a private CA's file in ROTA_CA")
	f.StringVar(&a.dataDir, "data-dir", "", "find the running rota by its data directory (default: as configured)")
	for _, g := range a.commands() {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.title
			root.AddCommand(c)
		}
		root.SetHelpCommandGroupID(g.title) // the last group gets these two
		root.SetCompletionCommandGroupID(g.title)
	}
	a.addHabits(root)
	a.addCompletion(root)
	addManCommand(root)
	shortenHelp(root)
	acceptLetters(root)
	explainArguments(root)
	return root
}

// explainArguments adds the usage and the help command to errors about wrong arguments.
func explainArguments(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				if len(args) > 0 && c.HasSubCommands() {
					err = fmt.Errorf("unknown command %q%s", args[0], suggestions(c, args[0]))
				} else {
					_, rest, _ := strings.Cut(c.Use, " ")
					err = fmt.Errorf("usage: %s", strings.TrimSpace(c.CommandPath()+" "+rest))
				}
				return exitcode.Usagef("%w; see `%s --help`", err, c.CommandPath())
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		explainArguments(sub)
	}
}

// suggestions returns the commands that are meant for a word, or else those with a similar name.
func suggestions(c *cobra.Command, arg string) string {
	var meant []string
	for _, sub := range c.Commands() {
		if slices.ContainsFunc(sub.SuggestFor, func(word string) bool { return strings.EqualFold(word, arg) }) {
			meant = append(meant, sub.Name())
		}
	}
	if len(meant) > 0 {
		return " (did you mean " + strings.Join(meant, " or ") + "?)"
	}
	if c.SuggestionsMinimumDistance == 0 {
		c.SuggestionsMinimumDistance = 2
	}
	if near := c.SuggestionsFor(arg); len(near) > 0 {
		return " (did you mean " + strings.Join(near, " or ") + "?)"
	}
	return ""
}

// commandGroup is a group of commands in the help.
type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// commands lists the commands in groups, those that are rarely used last.
func (a *app) commands() []commandGroup {
	return []commandGroup{
		{"Start:", []*cobra.Command{a.demoCommand(), a.initCommand(), a.doctorCommand(), a.runCommand(), a.migrateCommand()}},
		{"What is wrong, and why:", []*cobra.Command{
			a.statusCommand(), a.explainCommand(), a.checkCommand(), a.topCommand(), a.getCommand(), a.eventsCommand(), a.propagationCommand(), a.loginCommand(),
		}},
		{"Take endpoints out of the DNS, and bring them back:", []*cobra.Command{
			a.drainCommand(), a.overrideCommand("maint", "Take endpoints out of the DNS for maintenance", rota.ActionMaintenance),
			a.forceCommand(), a.readyCommand(), a.failbackCommand(), a.freezeCommand(), a.thawCommand(),
		}},
		{"Configuration:", []*cobra.Command{a.validateCommand(), a.reloadCommand(), a.configCommand(), a.notifyCommand()}},
		{"Records in the DNS:", []*cobra.Command{
			a.planCommand(), a.applyCommand(), a.recordsCommand(false), a.importCommand(), a.releaseCommand(), a.removeCommand(),
		}},
		{"Several machines:", []*cobra.Command{a.clusterCommand(), a.agentCommand(), a.registerCommand()}},
		{"Rarely used:", []*cobra.Command{
			a.maintenanceCommand(), a.recordsCommand(true), a.refreshCommand(), a.providerCommand(), a.digCommand(), a.fmtCommand(), a.schemaCommand(),
			a.openapiCommand(), a.reportCommand(), a.deregisterCommand(), a.versionCommand(),
		}},
	}
}
