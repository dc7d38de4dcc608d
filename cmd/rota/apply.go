package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// instructionFlags are the flags that apply, refresh, import and release share.
type instructionFlags struct {
	reason, publisher string
	dryRun, yes       bool
	wait              time.Duration
}

func (q *instructionFlags) flags(c *cobra.Command, dry string) {
	c.Flags().BoolVar(&q.dryRun, "dry-run", false, dry)
}

// defaultWait is how long the commands wait by default until the DNS has the wanted records.
const defaultWait = time.Minute

// heldNames returns the names with changes that a safety limit holds back, sorted.
func heldNames(p api.Plan) []string {
	var out []string
	for _, h := range p.Held {
		out = append(out, h.Change.Key().Name.Short())
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// reportPlans prints the zones that are up to date, and returns an error for the others.
func (a *app) reportPlans(plans []api.Plan) error {
	var open, held, fine []string
	for _, p := range plans {
		where := planPlace(p)
		person := slices.IndexFunc(p.Reasons, func(r api.PlanReason) bool { return r.Code == "frozen" || r.Code == "dry-run" })
		switch {
		case person >= 0 && len(p.Changes) > 0:
			held = append(held, withPlace(p, p.Reasons[person].Text))
		case p.Error != "":
			open = append(open, withPlace(p, p.Error))
		case len(p.Changes) > 0:
			open = append(open, fmt.Sprintf("%s: %s not written yet", where, humanize.Count(len(p.Changes), "change")))
		case client.HasReason(p, "released"):
			fine = append(fine, where+": released, so rota writes nothing there")
		case len(p.Held) > 0:
			held = append(held, fmt.Sprintf("%s: %s held back: %s", where, humanize.Count(len(p.Held), "change"), p.Held[0].Why))
		default:
			fine = append(fine, where+": in sync")
		}
	}
	for _, line := range fine {
		if err := a.printf("%s\n", line); err != nil {
			return err
		}
	}
	switch {
	case len(open) > 0:
		return exitcode.With(exitcode.Failed, errors.New("not in sync: "+strings.Join(append(open, held...), "\n")))
	case len(held) > 0:
		return exitcode.With(exitcode.Held, errors.New(strings.Join(held, "\n")))
	}
	return nil
}

// maxNames is the largest number of names in one request.
const maxNames = 5000

func (a *app) applyCommand() *cobra.Command {
	var q instructionFlags
	var force bool
	var life string
	c := &cobra.Command{
		Use: "apply [PUBLISHER[/ZONE]]", Short: "Update the DNS now, and with --force also what a safety limit holds back", Args: cobra.MaximumNArgs(1),
		Long: "Write the pending changes now, and wait until the DNS has them.\n\n" +
			"Changes that a safety limit holds back are not written, and the exit code is 4. --force allows them for the time of\n" +
			"--for, but only for the names that the command shows.",
		Example: "  rota apply\n  rota apply bind/example.org --force --reason 'site ams is being moved'",
	}
	c.Flags().BoolVar(&force, "force", false, "also write the changes that a safety limit holds back; needs --reason")
	c.Flags().StringVar(&q.reason, "reason", "", "why; required with --force")
	c.Flags().StringVar(&life, "for", "10m", "with --force: how long rota may write these names, at most 24h")
	c.Flags().DurationVar(&q.wait, "wait", defaultWait, "how long to wait until the DNS has the changes")
	c.Flags().BoolVar(&q.yes, "yes", false, "do not ask")
	q.flags(c, "show the instructions to the publishers, and do not send them")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if force && strings.TrimSpace(q.reason) == "" {
			return exitcode.Usagef("--reason is missing: say why, so that others can understand it later")
		}
		cl, err := a.client()
		if err != nil {
			return err
		}
		where, err := cl.Place(cmd.Context(), args)
		if err != nil {
			return err
		}
		plans, err := cl.Plans(cmd.Context(), where)
		if err != nil {
			return err
		}
		if err := a.print(func(b *strings.Builder) { writePlans(b, plans) }); err != nil {
			return err
		}
		var asks []api.InstructionRequest
		names := 0
		for _, p := range plans {
			held := heldNames(p)
			names += len(held)
			for part := range slices.Chunk(held, maxNames) {
				asks = append(asks, api.InstructionRequest{
					Verb: string(rota.VerbApply), Publisher: p.Publisher, Zone: p.Zone.Short(), Names: part, For: life, Reason: q.reason,
				})
			}
		}
		switch {
		case force && len(asks) == 0:
			if _, err := fmt.Fprintln(a.out, "Nothing is held back."); err != nil {
				return err
			}
			fallthrough
		case !force:
			asks = []api.InstructionRequest{{
				Verb: string(rota.VerbApply), Publisher: where.Get("publisher"), Zone: where.Get("zone"), Reason: cmp.Or(q.reason, "look now"),
			}}
		case !q.yes && !q.dryRun:
			if err := a.confirm(fmt.Sprintf("For %s rota may write the changes of %s that are held back.", life, humanize.Count(names, "name")), "release"); err != nil {
				return err
			}
		}
		if q.dryRun {
			return a.showDryRun(asks)
		}
		for _, in := range asks {
			if _, err := cl.Instruct(cmd.Context(), in); err != nil {
				return err
			}
		}
		if plans, err = cl.Settle(cmd.Context(), where, q.wait); err != nil {
			return err
		}
		return a.reportPlans(plans)
	}
	return c
}

// showDryRun prints instructions that are not sent.
func (a *app) showDryRun(asks []api.InstructionRequest) error {
	for _, in := range asks {
		of := strings.Trim(in.Publisher+"/"+in.Zone, "/")
		text := "would send: " + in.Verb + " " + cmp.Or(of, "every publisher")
		for _, x := range []struct{ word, value string }{{"from", in.From}, {"to", in.To}, {"of", humanize.Few(in.Names, " ")}} {
			if x.value != "" {
				text += " " + x.word + " " + x.value
			}
		}
		if _, err := fmt.Fprintln(a.out, printable(text)); err != nil {
			return err
		}
	}
	return nil
}
