package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

type doctorNetwork = direct.Network

func newDoctorCommand(ui *console, g *globals, once onceFunc, network doctorNetwork) *cobra.Command {
	var write, strict bool
	var resolver string
	c := &cobra.Command{
		Use: "doctor", Short: "Check this machine and the configuration for common problems", Args: cobra.NoArgs,
		Long: "Check ports, file permissions, limits, clocks and zones, and whether rota may update the zones. " +
			"The command suggests a solution for each problem. It then runs each health check once, queries the name " +
			"servers, and judges each condition that the next failover depends on. The rota daemon does not have to " +
			"be running. If it is, the command asks it for the other nodes of the cluster.\n\n" +
			"The result does not prove that a failover will work. Conditions that the command could not test are " +
			"listed as \"not tried\". To be sure, stop a server and query the name.\n\n" +
			"The command tests the permissions of the current user. The systemd service has extra permissions to " +
			"listen on port 53 and to send pings. Nothing is written to the DNS without --write. If the key may " +
			"change only the names that rota needs, --write lowers the TTL of one of their records by a second, and " +
			"restores it immediately.\n\n" +
			"The exit code is 3 if there is a problem, such as a check that every server answers with 404. A server " +
			"that is down, or a risk such as rota running on the main server, causes only a note. With --strict, " +
			"every note that a failover may not work also causes exit code 3. The last line is \"no problems found\" " +
			"if there are no problems and no such notes.",
	}
	c.Flags().BoolVar(&write, "write", false, "also write test records under a new name in each zone, and remove them immediately")
	c.Flags().BoolVar(&strict, "strict", false, "also exit with 3 if a failover may not work, for example because of a risk that accept_risks does not accept")
	c.Flags().StringVar(&resolver, "resolver", "", "resolver that looks up the zones, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), direct.ProviderTimeout)
		defer cancel()
		ctx, stop := untilHangup(ctx)
		defer stop()
		cfg, err := g.load(config.Options{UnitReads: direct.UnitReads(g.ConfigPath())})
		if err != nil {
			return withKeySteps(ctx, ui, g, err)
		}
		probe := once
		if err := g.mayRunChecks(cfg); err != nil { // all else can still be tried
			probe = func(context.Context, *config.Config, rota.Target) status.Probe {
				return status.Probe{Observation: rota.Observation{Class: rota.ClassPermission, Reason: err.Error()}}
			}
		}
		r, err := direct.NewResolverClient(ctx, resolver)
		if err != nil {
			return err
		}
		findings, err := direct.Doctor(ctx, cfg, direct.DoctorOptions{
			Resolver: r, Once: probe, Write: write, Running: g.runningNode(ctx, cfg), Network: network,
		})
		if err != nil {
			return err
		}
		faulty := firststeps.Faulty(findings)
		err = ui.show(f, append([]firststeps.Finding{}, findings...), func(b *strings.Builder) {
			b.WriteString(ui.screen.Findings(findings))
		})
		return cmp.Or(err, exitIf(faulty || strict && firststeps.Doubtful(findings), exitcode.Found))
	})
	return c
}

// runningNode asks the node that runs with a configuration. The result is empty if that node does not answer.
func (g *globals) runningNode(ctx context.Context, cfg *config.Config) (out direct.RunningNode) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	o := g.Options
	o.Warn = func(string) {}    // the command does not need a node
	if isPipe(g.ConfigPath()) { // it cannot be read again
		o.DataDir = cmp.Or(o.DataDir, cfg.Node.DataDir)
	}
	cl, err := client.New(o)
	if err != nil {
		return out
	}
	cluster, err := cl.Cluster(ctx)
	if err != nil || cluster == nil || cluster.Node != cfg.Node.Name {
		return out
	}
	var report readiness.Report
	_ = cl.Get(ctx, "/api/v1/readiness", nil, &report) // the command does not need the report
	return direct.RunningNode{Members: cluster.Members, Findings: report.Entries}
}

// withKeySteps adds to the error of a configuration how to make the TSIG keys that it lacks. A terminal gets the
// steps first, so that the error stays on the screen.
func withKeySteps(ctx context.Context, ui *console, g *globals, invalid error) error {
	if isPipe(g.ConfigPath()) { // it cannot be read again
		return invalid
	}
	cfg, err := g.load(config.Options{NoSecrets: true})
	if err != nil {
		return invalid
	}
	switch steps := direct.MissingKeySteps(ctx, cfg); {
	case steps == "":
	case ui.errScreen.Width > 0:
		ui.say("%s", ui.errScreen.Steps(steps))
	default:
		return fmt.Errorf("%w\n%s", invalid, strings.TrimSuffix(steps, "\n"))
	}
	return invalid
}
