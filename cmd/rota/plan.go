package main

import (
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
)

func (a *app) planCommand() *cobra.Command {
	var detailed bool
	c := &cobra.Command{
		Use: "plan [PUBLISHER[/ZONE]]", Short: "Show what publishers would write now", Args: cobra.MaximumNArgs(1),
		Long: "Read the DNS of every publisher, and show what rota would write now, or why it does not write.\n\n" +
			"The exit code is 4 if a safety limit holds changes back.",
	}
	c.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit with 3 if there are changes")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		cl, err := a.client()
		if err != nil {
			return err
		}
		where, err := cl.Place(cmd.Context(), args)
		if err != nil {
			return duringOutage(err)
		}
		var l api.List[api.Plan]
		if err := a.get(cmd.Context(), cl, f, "/api/v1/plan", where, &l, func(b *strings.Builder) {
			if len(args) == 0 {
				first := readHeadline(cmd.Context(), cl, "", "rota plan")
				first.releases = slices.ContainsFunc(l.Items, func(p api.Plan) bool {
					return slices.ContainsFunc(p.Held, func(h rota.HeldChange) bool { return h.Releasable() })
				})
				first.write(b)
			}
			writePlans(b, l.Items)
		}); err != nil {
			return duringOutage(err)
		}
		return planCode(l.Items, detailed)
	})
	return c
}

func planCode(plans []api.Plan, detailed bool) error {
	changes, held := 0, 0
	var failed []string
	for _, p := range plans {
		if p.Error != "" {
			failed = append(failed, withPlace(p, p.Error))
		}
		changes += len(p.Changes)
		if !client.HasReason(p, "released") { // rota will never write these
			held += len(p.Held)
		}
	}
	switch {
	case len(failed) > 0:
		return exitcode.With(exitcode.Failed, errors.New(strings.Join(failed, "\n")))
	case held > 0:
		return &exitcode.Error{Code: exitcode.Held}
	case detailed && changes > 0:
		return &exitcode.Error{Code: exitcode.Found}
	}
	return nil
}

func writePlans(b *strings.Builder, plans []api.Plan) {
	t := &table{head: []string{"PUBLISHER", "ZONE", "NAME", "TYPE", "", "DATA", "WHY"}}
	add, remove, held, same := 0, 0, 0, 0
	var unread []string
	for _, p := range plans {
		if p.Error != "" && p.Owner == "" && len(p.Changes)+len(p.Held)+len(p.Unchanged) == 0 {
			unread = append(unread, planPlace(p))
		}
		zone := p.Zone.Short()
		row := func(k rota.Key, sign, data, why string) {
			t.add(p.Publisher, zone, relativeName(k.Name, p.Zone), k.Type.String(), sign, data, why)
		}
		one := func(c rota.Change, why string) {
			for _, d := range c.Removed() {
				row(c.Key(), "-", d, why)
			}
			for _, d := range c.Added() {
				row(c.Key(), "+", d, why)
			}
			if len(c.Removed())+len(c.Added()) == 0 {
				row(c.Key(), "~", fmt.Sprintf("ttl %d → %d", c.Old.TTL, c.New.TTL), why)
			}
		}
		for _, c := range p.Changes {
			why := c.Why
			if i := slices.IndexFunc(p.Forced, func(f api.Forced) bool { return f.Name == c.Key().Name }); i >= 0 {
				f := p.Forced[i]
				why = strings.TrimPrefix(fmt.Sprintf("%s; released by %s until %s: %s", why, f.Actor, f.Until.UTC().Format(time.TimeOnly+"Z"), f.Reason), "; ")
			}
			one(c, why)
			add, remove = add+len(c.Added()), remove+len(c.Removed())
		}
		for _, h := range p.Held {
			one(h.Change, "HELD: "+h.Why)
			held += len(h.Change.Removed()) + len(h.Change.Added())
		}
		for _, s := range p.Unchanged {
			for _, d := range s.Data {
				row(s.Key(), "=", d, fmt.Sprintf("ttl %d", s.TTL))
				same++
			}
		}
	}
	if len(t.rows) > 0 {
		t.write(b, true, false)
	}
	text := fmt.Sprintf("%d to remove, %d to add, %d unchanged.", remove, add, same)
	if held > 0 {
		text = fmt.Sprintf("%d to remove, %d to add, %d HELD, %d unchanged.", remove, add, held, same)
	}
	switch {
	case len(plans) == 0:
		text = "There is nothing to write. Either only rota's own name server has services, or no service has its first verdicts yet; see `rota status`."
	case len(unread) == len(plans) && len(t.rows) == 0:
		text = "No DNS could be read, so the changes are unknown."
	case len(unread) > 0:
		text += " Not included, because they could not be read: " + strings.Join(unread, ", ") + "."
	}
	for _, p := range plans {
		for _, r := range p.Reasons {
			if slices.Contains([]string{"frozen", "dry-run", "released", "conflict"}, r.Code) {
				text += "\n" + planPlace(p) + ": " + strings.ToUpper(r.Code) + ", so rota writes nothing: " + strings.TrimPrefix(r.Text, zonePrefix(p))
			}
		}
	}
	b.WriteString(text + "\n")
}

// withPlace writes a reason after the publisher and the zone of its plan. Some reasons begin with the zone, which is then not repeated.
func withPlace(p api.Plan, text string) string {
	return planPlace(p) + ": " + strings.TrimPrefix(text, zonePrefix(p))
}

// zonePrefix returns the beginning of a reason that names its zone.
func zonePrefix(p api.Plan) string { return p.Zone.Short() + ": " }

// planPlace returns the publisher of a plan, and its zone if that is known.
func planPlace(p api.Plan) string { return strings.TrimSuffix(p.Publisher+" "+p.Zone.Short(), " ") }

// relativeName writes a name without its zone, as zone files do.
func relativeName(n, zone rota.Name) string {
	if n == zone {
		return "@"
	}
	if zone != "" && zone != "." && n.In(zone) {
		return strings.TrimSuffix(strings.TrimSuffix(n.String(), zone.String()), ".")
	}
	return n.Short()
}
