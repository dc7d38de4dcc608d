package main

import (
	"context"
	"fmt"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/writetrial"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func newProviderCheckCommand(ui *console, g *globals) *cobra.Command {
	var write bool
	var c *cobra.Command
	c = newProviderSubcommand(ui, g, "check [PUBLISHER]", "Read the zones of a publisher's services, and show their owners",
		func(ctx context.Context, ui *console, p *direct.Provider, f format) error {
			zones, err := p.Zones(ctx)
			if err == nil && write {
				zones, err = p.ZonesToTry(zones)
			}
			if err != nil {
				return err
			}
			for _, z := range zones {
				p.Read(ctx, z)
			}
			if write {
				tryWrites(c.Context(), ui, p, zones) // each step has its own time limit
			}
			if err = showProviderCheck(ui, p, zones, f); err == nil && !write && ui.terminal {
				ui.say("Only read access was tested. Add --write to test write access too.")
			}
			return err
		}, "check-creds")
	c.Flags().BoolVar(&write, "write", false, "also add, replace and remove records at rota-check.ZONE, and wait for the name servers")
	return c
}

// untilHangup lets a lost terminal end ctx in place of the process, so that a trial still removes its records.
func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) { // as by nohup
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

func tryWrites(ctx context.Context, ui *console, p *direct.Provider, zones []*direct.ProviderZone) {
	ctx, stop := untilHangup(ctx)
	defer stop()
	for _, z := range zones {
		if z.Error != "" {
			continue
		}
		if ui.terminal && ctx.Err() == nil {
			fmt.Fprintf(ui.err, "trying writes in %s; if you press Ctrl-C, rota removes its test records before it exits\n", z.Zone.Short())
		}
		p.TryWrites(ctx, z)
	}
}

func showProviderCheck(ui *console, p *direct.Provider, zones []*direct.ProviderZone, f format) error {
	failed, skipped := 0, 0
	for _, z := range zones {
		if z.Error != "" || writetrial.Failed.In(z.Trial) {
			failed++
		} else if len(z.Trial) > 0 && z.Trial[0].Result == writetrial.Skipped { // a later step is not needed to prove writes
			skipped++
		}
	}
	c := p.Backend.Capabilities()
	checked := struct {
		Publisher    string                 `json:"publisher"`
		Type         string                 `json:"type"`
		Capabilities provider.Capabilities  `json:"capabilities"`
		Zones        []*direct.ProviderZone `json:"zones"`
	}{p.Name, p.Type, c, zones}
	err := ui.show(f, checked, func(b *strings.Builder) {
		t := &view.Table{Head: []string{"ZONE", "READ", "NAMES", "OWNER", "EPOCH", "PROBLEM"}}
		for _, z := range zones {
			read, epoch := "yes", ""
			if z.Error != "" {
				read = "NO"
			}
			if z.Epoch > 0 {
				epoch = strconv.FormatUint(z.Epoch, 10)
			}
			t.Add(z.Zone.Short(), read, strconv.Itoa(len(z.Names)), z.Owner, epoch, z.Error)
			for _, n := range z.Notes {
				t.Note(n)
			}
		}
		fmt.Fprintf(b, "%s (%s): %s\n", p.Name, p.Type, build.DescribeCapabilities(c))
		t.Write(b, false, true)
		for _, z := range zones {
			writeTrial(b, z)
		}
	})
	if err == nil && failed > 0 {
		err = fmt.Errorf("%d of %s cannot be used", failed, humanize.Count(len(zones), "zone"))
	}
	if err == nil && skipped > 0 {
		err = fmt.Errorf("writes are not proven: the trial could not run in %d of %s", skipped, humanize.Count(len(zones), "zone"))
	}
	return err
}

func writeTrial(b *strings.Builder, z *direct.ProviderZone) {
	if len(z.Trial) == 0 {
		return
	}
	t := &view.Table{Head: []string{"STEP", "RESULT", "TIME", "DETAIL"}}
	for _, s := range z.Trial {
		result := string(s.Result)
		if s.Result != writetrial.Passed {
			result = strings.ToUpper(result)
		}
		t.Add(s.Name, result, s.Took.Round(time.Millisecond).String(), s.Text)
	}
	fmt.Fprintf(b, "\nwrites in %s:\n", z.Zone.Short())
	t.Write(b, true, true)
}
