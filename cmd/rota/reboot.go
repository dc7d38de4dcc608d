package main

import (
	"context"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/reboot"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/unit"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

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
		Connect: connect, Systemctl: unit.Systemctl, Tell: tell, SetStatus: lifecycle.NotifyStatus,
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
