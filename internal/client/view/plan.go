package view

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// PlanCode returns the error with which `rota plan` ends. With detailed, pending changes have an exit code, too.
func PlanCode(plans []api.Plan, detailed bool) error {
	changes, held := 0, 0
	var failed []string
	for _, p := range plans {
		if p.Error != "" {
			failed = append(failed, withPlace(p, p.Error))
		}
		changes += len(p.Changes)
		if !client.HasReason(p, provider.CodeReleased) { // rota will never write these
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

// WritePlans writes the records of plans, their totals, and why rota does not write.
func WritePlans(b *strings.Builder, plans []api.Plan, screen Screen) {
	t := &Table{Head: []string{"PUBLISHER", "ZONE", "NAME", "TYPE", "", "DATA", "WHY"}, Screen: screen, Long: "WHY"}
	add, remove, held, same := 0, 0, 0, 0
	var unread []string
	for _, p := range plans {
		if p.Error != "" && p.Owner == "" && len(p.Changes)+len(p.Held)+len(p.Unchanged) == 0 {
			unread = append(unread, planPlace(p))
		}
		zone := p.Zone.Short()
		row := func(k rota.Key, sign, data, why string) {
			t.Add(p.Publisher, zone, RelativeName(k.Name, p.Zone), k.Type.String(), sign, screen.Whole(data), why)
		}
		one := func(c rota.Change, why string) {
			for _, d := range c.Removed() {
				row(c.Key(), "-", d, why)
			}
			for _, d := range c.Added() {
				row(c.Key(), "+", d, why)
			}
			variants := c.VariantChanges()
			for _, text := range variants {
				row(c.Key(), "~", text, why)
			}
			if len(c.Removed())+len(c.Added())+len(variants) == 0 {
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
		for _, s := range p.Unmanaged {
			for _, d := range s.Data {
				row(s.Key(), "!", d, "not managed by rota: the record is left as it is, without failover")
			}
		}
		for _, s := range p.Unchanged {
			for _, d := range s.Data {
				row(s.Key(), "=", d, fmt.Sprintf("ttl %d", s.TTL))
				same++
			}
		}
	}
	if len(t.rows) > 0 {
		t.Write(b, true, false)
	}
	text := fmt.Sprintf("%d to remove, %d to add, %d unchanged.", remove, add, same)
	if held > 0 {
		text = fmt.Sprintf("%d to remove, %d to add, %d HELD, %d unchanged.", remove, add, held, same)
	}
	switch {
	case len(plans) == 0:
		text = "There is nothing to write. Either all services use rota's own name server, or their first checks have not finished yet; see `rota status`."
	case len(unread) == len(plans) && len(t.rows) == 0:
		text = "No DNS could be read, so the changes are unknown."
	case len(unread) > 0:
		text += " Not included, because they could not be read: " + strings.Join(unread, ", ") + "."
	}
	for _, p := range plans {
		for _, r := range p.Reasons {
			if slices.Contains(stopsAllWrites, r.Code) {
				text += "\n" + planPlace(p) + ": " + strings.ToUpper(string(r.Code)) + ", so rota writes nothing: " + strings.TrimPrefix(r.Text, zonePrefix(p))
			}
		}
	}
	b.WriteString(text + "\n")
	for _, p := range plans {
		for _, r := range p.Reasons {
			if r.IsAboutNewName() {
				b.WriteString("Not published: " + r.Text + ".\n")
			}
		}
	}
}

// withPlace writes a reason after the publisher and the zone of its plan. Some reasons begin with the zone, which is then not repeated.
func withPlace(p api.Plan, text string) string {
	return planPlace(p) + ": " + strings.TrimPrefix(text, zonePrefix(p))
}

// zonePrefix returns the beginning of a reason that names its zone.
func zonePrefix(p api.Plan) string { return p.Zone.Short() + ": " }

// planPlace returns the publisher of a plan, and its zone if that is known.
func planPlace(p api.Plan) string { return strings.TrimSuffix(p.Publisher+" "+p.Zone.Short(), " ") }

// Outcome returns a line for each zone that is up to date, and an error for the others.
func Outcome(plans []api.Plan) (fine string, err error) {
	var open, held []string
	for _, p := range plans {
		where := planPlace(p)
		person := slices.IndexFunc(p.Reasons, func(r api.PlanReason) bool { return r.Code == provider.CodeFrozen || r.Code == provider.CodeDryRun })
		switch {
		case person >= 0 && len(p.Changes) > 0:
			held = append(held, withPlace(p, p.Reasons[person].Text))
		case p.Error != "":
			open = append(open, withPlace(p, p.Error))
		case len(p.Changes) > 0:
			open = append(open, fmt.Sprintf("%s: %s not written yet", where, humanize.Count(len(p.Changes), "change")))
		case client.HasReason(p, provider.CodeReleased):
			fine += where + ": released, so rota writes nothing there\n"
		case len(p.Held) > 0:
			held = append(held, fmt.Sprintf("%s: %s held back: %s", where, humanize.Count(len(p.Held), "change"), p.Held[0].Why))
		default:
			fine += where + ": in sync\n"
		}
	}
	switch {
	case len(open) > 0:
		return fine, exitcode.With(exitcode.Failed, errors.New("not in sync: "+strings.Join(append(open, held...), "\n")))
	case len(held) > 0:
		return fine, exitcode.With(exitcode.Held, errors.New(strings.Join(held, "\n")))
	}
	return fine, nil
}

var stopsAllWrites = []provider.Code{provider.CodeFrozen, provider.CodeDryRun, provider.CodeReleased, provider.CodeConflict}
