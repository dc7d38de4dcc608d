package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func (a *app) removeCommand() *cobra.Command {
	var q instructionFlags
	var keep bool
	c := &cobra.Command{
		Use: "remove NAME... --reason TEXT", Short: "Remove the records of services that are not in the configuration any more", Args: cobra.MinimumNArgs(1),
		Long: "Delete the records that a service left in the DNS when it was removed from the configuration.\n\n" +
			"The command shows them first, and waits until the DNS has the change. Records that others added to the name stay.\n" +
			"`rota get removed-services` lists such services.",
		Example: "  rota remove old.example.org --reason 'moved to another provider'\n  rota remove old.example.org --keep",
	}
	c.Flags().BoolVar(&keep, "keep", false, "leave the records in the DNS, and forget them")
	c.Flags().StringVar(&q.reason, "reason", "", "why; required without --keep")
	c.Flags().DurationVar(&q.wait, "wait", defaultWait, "how long to wait until the DNS has the change")
	c.Flags().BoolVar(&q.yes, "yes", false, "do not ask")
	q.flags(c, "show the records, and remove nothing")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if strings.TrimSpace(q.reason) == "" && !keep && !q.dryRun {
			return exitcode.Usagef("--reason is missing: say why, so that others can understand it later")
		}
		cl, err := a.client()
		if err != nil {
			return err
		}
		found, err := removedServices(cmd.Context(), cl, args)
		if err != nil {
			return err
		}
		if err := a.print(func(b *strings.Builder) { writeRemoved(b, found) }); err != nil {
			return err
		}
		if keep {
			if q.dryRun {
				return nil
			}
			in := api.InstructionRequest{Verb: string(rota.VerbKeep), Names: args, Reason: cmp.Or(strings.TrimSpace(q.reason), "the records stay")}
			if _, err := cl.Instruct(cmd.Context(), in); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.out, "These records stay in the DNS, and rota has forgotten them.")
			return err
		}
		return a.removeRecords(cmd.Context(), cl, q, found)
	}
	return c
}

// removedServices returns the removed services with these names. It returns an error if one of them is none.
func removedServices(ctx context.Context, cl *client.Client, names []string) ([]api.RemovedService, error) {
	var l api.List[api.RemovedService]
	if err := cl.Get(ctx, "/api/v1/removed-services", nil, &l); err != nil {
		return nil, err
	}
	var out []api.RemovedService
	for _, name := range names {
		n, err := rota.ParseName(name)
		if err != nil {
			return nil, exitcode.Usagef("%v", err)
		}
		if i := slices.IndexFunc(l.Items, func(r api.RemovedService) bool { return r.Service == n.Short() }); i >= 0 {
			out = append(out, l.Items[i])
			continue
		}
		var services api.List[api.ServiceView]
		if err := cl.Get(ctx, "/api/v1/services", nil, &services); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(services.Items, func(s api.ServiceView) bool { return s.Service == n.Short() }) {
			return nil, fmt.Errorf("%s is still a service: remove it from the configuration first, then run this command again", n.Short())
		}
		return nil, fmt.Errorf("rota knows no removed service %s with records in a DNS; `rota get removed-services` lists them", n.Short())
	}
	return out, nil
}

func writeRemoved(b *strings.Builder, found []api.RemovedService) {
	t := &table{head: []string{"PUBLISHER", "NAME", "TYPE", "DATA", "STATE"}}
	for _, s := range found {
		for _, r := range s.Records {
			for _, data := range r.Data {
				t.add(r.Publisher, s.Service, r.Type.String(), data, r.State)
			}
		}
	}
	t.write(b, true, true)
}

// removeRecords tells the publishers to remove the records, and waits until they are gone.
func (a *app) removeRecords(ctx context.Context, cl *client.Client, q instructionFlags, found []api.RemovedService) error {
	names := map[string][]string{} // of services, by publisher
	var publishers, lost []string
	removing := false
	for _, s := range found {
		for _, r := range s.Records {
			switch {
			case r.State == api.LeftRemoving:
				removing = true
			case r.State == api.LeftUnreachable && !slices.Contains(lost, r.Publisher):
				lost = append(lost, r.Publisher)
			case r.State == api.LeftKept && !slices.Contains(names[r.Publisher], s.Service):
				if names[r.Publisher] == nil {
					publishers = append(publishers, r.Publisher)
				}
				names[r.Publisher] = append(names[r.Publisher], s.Service)
			}
		}
	}
	var byHand error
	if len(lost) > 0 {
		byHand = exitcode.With(exitcode.Held, fmt.Errorf("rota cannot remove the records in %s, because this publisher was removed from the configuration, too.\n"+
			"Delete them there by hand, for example with nsupdate, and then run this command with --keep", humanize.Names(lost, len(lost))))
	}
	var asks []api.InstructionRequest
	for _, p := range publishers {
		for part := range slices.Chunk(names[p], maxNames) {
			asks = append(asks, api.InstructionRequest{Verb: string(rota.VerbRemove), Publisher: p, Names: part, Reason: q.reason})
		}
	}
	switch {
	case q.dryRun:
		if err := a.showDryRun(asks); err != nil {
			return err
		}
		return byHand
	case len(asks) == 0 && !removing:
		return byHand
	case len(asks) > 0 && !q.yes:
		question := fmt.Sprintf("rota removes these records from %s. Other records of these names stay.", humanize.Names(publishers, len(publishers)))
		if err := a.confirm(question, "remove"); err != nil {
			return err
		}
	}
	for _, in := range asks {
		if _, err := cl.Instruct(ctx, in); err != nil {
			return err
		}
	}
	if err := a.awaitRemoval(ctx, cl, found, q.wait); err != nil {
		return err
	}
	return byHand
}

// awaitRemoval waits until no publisher has to remove records of these services. It returns an error if this takes too long, or waits for a person.
func (a *app) awaitRemoval(ctx context.Context, cl *client.Client, found []api.RemovedService, wait time.Duration) error {
	end := time.Now().Add(wait)
	for next := 250 * time.Millisecond; ; next = min(2*next, 4*time.Second) {
		var l api.List[api.RemovedService]
		if err := cl.Get(ctx, "/api/v1/removed-services", nil, &l); err != nil {
			return err
		}
		open := url.Values{}
		for _, s := range l.Items {
			for _, r := range s.Records {
				if r.State == api.LeftRemoving && slices.ContainsFunc(found, func(f api.RemovedService) bool { return f.Service == s.Service }) {
					open.Set("publisher", r.Publisher)
				}
			}
		}
		if len(open) == 0 {
			_, err := fmt.Fprintln(a.out, "The DNS has no such record any more.")
			return err
		}
		plans, err := cl.Plans(ctx, open)
		if err != nil {
			return err
		}
		plans = slices.DeleteFunc(plans, func(p api.Plan) bool { return !concerns(p, found) })
		late := time.Now().Add(next).After(end)
		if late || slices.ContainsFunc(plans, func(p api.Plan) bool { return client.HasReason(p, "frozen", "dry-run", "released") }) {
			if err := a.reportPlans(plans); err != nil {
				return err
			}
			return exitcode.With(exitcode.Held, fmt.Errorf("%s has not removed the records yet; `rota get removed-services` shows when they are gone", open.Get("publisher")))
		}
		if err := clock.Pause(ctx, next, nil); err != nil {
			return err
		}
	}
}

// concerns reports whether a plan is for a zone of one of these services.
func concerns(p api.Plan, found []api.RemovedService) bool {
	return slices.ContainsFunc(found, func(s api.RemovedService) bool { return p.Zone == "" || rota.Name(s.Service+".").In(p.Zone) })
}
