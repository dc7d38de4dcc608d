package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/exitcode"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node"
)

func (a *app) doctorCommand() *cobra.Command {
	var write bool
	var resolver string
	c := &cobra.Command{
		Use: "doctor", Short: "Find what would keep the configuration from working on this machine", Args: cobra.NoArgs,
		Long: `Look for problems around a configuration: ports that other programs have, the permission to ping, clocks, zones and their name servers, the right to
update them, limits, and permissions of files. Each problem is one line with its cure. The command needs no running rota, and judges what the current
user may do; the systemd unit may listen on port 53 and ping.

Nothing is written to the DNS, unless you use --write. The exit code is 3 if there is a problem.`,
	}
	c.Flags().BoolVar(&write, "write", false, "also add a TXT record below _rota.ZONE in each zone, and remove it at once")
	c.Flags().StringVar(&resolver, "resolver", "", "resolver that looks up the zones, HOST or HOST:PORT (default: those in /etc/resolv.conf)")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		cfg, err := a.load(config.Options{})
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), node.ProviderTimeout)
		defer cancel()
		r, err := node.NewResolverClient(ctx, resolver)
		if err != nil {
			return err
		}
		findings, err := node.Doctor(ctx, cfg, r, write)
		if err != nil {
			return err
		}
		faulty := slices.ContainsFunc(findings, func(f firststeps.Finding) bool { return f.Fault })
		err = a.show(f, append([]firststeps.Finding{}, findings...), func(b *strings.Builder) {
			for _, f := range findings {
				b.WriteString(f.String() + "\n")
			}
			if !faulty {
				b.WriteString("no problems found\n")
			}
		})
		if err == nil && faulty {
			err = &exitcode.Error{Code: exitcode.Found}
		}
		return err
	})
	return c
}
