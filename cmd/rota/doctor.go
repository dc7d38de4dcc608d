package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func newDoctorCommand(ui *console, g *globals, once onceFunc) *cobra.Command {
	var write bool
	var resolver string
	c := &cobra.Command{
		Use: "doctor", Short: "Check this machine and the configuration for common problems", Args: cobra.NoArgs,
		Long: `Check ports, file permissions, limits, clocks and zones, and whether rota may update the zones. The command suggests
a solution for each problem. It then runs each health check once, and calculates which records rota would publish now, and after the
failure of each address. The rota daemon does not have to be running.

The result does not prove that a failover will work. The calculation assumes that rota and the name server keep running
when a server fails, and that the name server can store the update. To be sure, stop a server and query the name.

The command tests the permissions of the current user. The systemd service has extra permissions to listen on port 53 and to send pings.
Nothing is written to the DNS without --write.

The exit code is 3 if there is a problem, such as a check that every server answers with 404. A server that is down
causes only a note. The last line is "no problems found" if there are no problems and no notes that suggest a failover might not work.`,
	}
	c.Flags().BoolVar(&write, "write", false, "also write test records under a new name in each zone, and remove them immediately")
	c.Flags().StringVar(&resolver, "resolver", "", "resolver that looks up the zones, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), direct.ProviderTimeout)
		defer cancel()
		ctx, stop := untilHangup(ctx)
		defer stop()
		cfg, err := g.load(config.Options{UnitReads: direct.UnitReads(g.ConfigPath())})
		if err != nil {
			return withKeySteps(ctx, g, err)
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
		findings, err := direct.Doctor(ctx, cfg, r, probe, write)
		if err != nil {
			return err
		}
		faulty := firststeps.Faulty(findings)
		err = ui.show(f, append([]firststeps.Finding{}, findings...), func(b *strings.Builder) {
			for _, f := range findings {
				b.WriteString(f.String() + "\n" + f.Steps)
			}
			if !faulty {
				b.WriteString(firststeps.Conclusion(findings))
			}
		})
		return cmp.Or(err, exitIf(faulty, exitcode.Found))
	})
	return c
}

// withKeySteps adds to the error of a configuration how to make the TSIG keys that it lacks.
func withKeySteps(ctx context.Context, g *globals, invalid error) error {
	if isPipe(g.ConfigPath()) { // it cannot be read again
		return invalid
	}
	cfg, err := g.load(config.Options{NoSecrets: true})
	if err != nil {
		return invalid
	}
	if steps := direct.MissingKeySteps(ctx, cfg); steps != "" {
		return fmt.Errorf("%w\n%s", invalid, strings.TrimSuffix(steps, "\n"))
	}
	return invalid
}
