package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

func newImportCommand(ui *console, g *globals) *cobra.Command {
	q := instructionOptions{ui: ui, g: g}
	var from string
	var replaceRouting bool
	c := &cobra.Command{
		Use: "import ZONE [NAME...] --reason TEXT", Short: "Take over an existing zone, or existing records in it",
		Args: cobra.MinimumNArgs(1),
		Long: "Take over a zone that another installation owns, or a zone that was given up with `rota release`. " +
			"The command also takes over records that have no owner in a TXT registry, and Route 53's routing " +
			"records and aliases at the names of your services. It also takes over the names that Kubernetes objects or " +
			"registering hosts did not get because other records exist. To choose among these names, list them after " +
			"the zone. If the command also takes over the zone or routing records, it takes only the names that you list.\n\n" +
			"The command first shows the owner, the records and what would change. If it has to replace Route 53 " +
			"routing records, it first saves a backup in the current directory. Examples of routing records are " +
			"weighted and failover records. With --from, the command replaces routing records only if you add " +
			"--replace-routing.",
	}
	c.Flags().StringVar(&from, "from", "", "the current owner of the zone, as named in its _rota TXT record")
	c.Flags().BoolVar(&replaceRouting, "replace-routing", false, "with --from: also replace Route 53's routing records and aliases")
	c.Flags().StringVar(&q.publisher, "publisher", "", "name of the publisher, if several publishers have the zone")
	c.Flags().StringVar(&q.reason, "reason", "", "why; required")
	c.Flags().DurationVar(&q.wait, "wait", defaultWait, "how long to wait for the changes to appear in the DNS")
	c.Flags().BoolVar(&q.yes, "yes", false, "do not ask")
	c.Flags().BoolVar(&q.dryRun, "dry-run", false, "show what would change, and change nothing")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		// --from moves a zone between installations. Scripts that do so must not delete records that neither of them wrote.
		return q.importZone(cmd.Context(), args[0], args[1:], from, from == "" && len(args) == 1 || replaceRouting)
	}
	return c
}

func (q *instructionOptions) importZone(ctx context.Context, zone string, chosen []string, from string, replaceRouting bool) error {
	cl, p, err := q.zonePlan(ctx, zone)
	if err != nil {
		return err
	}
	if len(p.Replacements) > 0 && !replaceRouting {
		p.Replacements = nil
		if err := q.ui.println("The provider's routing records stay as they are. To replace them too, add --replace-routing."); err != nil {
			return err
		}
	}
	if err := q.ui.print(func(b *strings.Builder) { view.WriteReplacements(b, p, q.ui.hintedScreen()) }); err != nil {
		return err
	}
	ids, originals := client.Replaceable(p)
	changesZone := client.HasReason(p, provider.CodeConflict, provider.CodeNotOwned, provider.CodeReleased) || p.Offer != "" || len(ids) > 0
	hasOtherPurpose := changesZone || from != "" || len(p.Replacements) > 0
	names, err := q.namesToImport(ctx, cl, p, chosen, hasOtherPurpose)
	if err != nil {
		return err
	}
	switch nothing := !changesZone && len(names) == 0; {
	case nothing && len(p.Replacements) > 0:
		return exitcode.With(exitcode.Held, errors.New("nothing was changed: rota cannot replace these records yet, for the reasons above"))
	case nothing:
		return q.ui.println("There is nothing to take over.")
	case client.HasReason(p, provider.CodeConflict) && from == "" && p.Offer == "":
		return exitcode.With(exitcode.Held, errors.New("another installation owns the zone: to take it over, name this owner with --from"))
	}
	if len(ids) > 0 && !q.dryRun {
		if err := q.saveRoutingRecords(p.Zone, originals); err != nil {
			return err
		}
	}
	in := api.InstructionRequest{
		Verb: string(state.VerbImport), Publisher: p.Publisher, Zone: p.Zone.Short(),
		From: from, Names: names, Replace: ids, Reason: q.reason,
	}
	question := fmt.Sprintf("rota takes over %s %s and writes the changes above.", p.Publisher, p.Zone.Short())
	if len(names) > 0 {
		question += " It will also replace the addresses of " + humanize.Listed(names) + "."
	}
	done, err := q.confirmAndInstruct(ctx, cl, in, question)
	if done == nil || err != nil {
		return err
	}
	if len(names) > 0 {
		err := q.ui.printf("rota may now publish %s. Kubernetes objects get their names at once; hosts must register again within %s.\n",
			humanize.Listed(names), humanize.Span(state.DefaultInstruction))
		if err != nil || !changesZone { // There is nothing to wait for, because these names are no services yet.
			return err
		}
	}
	plans, err := cl.Settle(ctx, url.Values{"publisher": {p.Publisher}, "zone": {p.Zone.Short()}}, q.wait)
	if err != nil {
		return err
	}
	return q.reportPlans(plans)
}

// namesToImport returns the discovered and registered names whose foreign records the import hands over to rota.
// An import with another purpose takes only the chosen names. For example, somebody who takes a released zone back
// during an outage has not agreed that an Ingress replaces the address of the mail server.
func (q *instructionOptions) namesToImport(
	ctx context.Context, cl *client.Client, p api.Plan, chosen []string, hasOtherPurpose bool,
) (names []string, _ error) {
	inUse := client.NamesInUse(p)
	for _, word := range chosen {
		name, err := rota.ParseName(word)
		if err != nil {
			return nil, exitcode.Usagef("%v", err)
		}
		mayWait := slices.Contains(inUse, name.Short())
		if !mayWait {
			if mayWait, err = cl.HostsMayWaitFor(ctx, p, name); err != nil {
				return nil, err
			}
		}
		if !mayWait {
			return nil, fmt.Errorf("nothing was changed, because %s does not wait for an import on this node; "+
				"`rota plan` lists the names that do", name.Short())
		}
		names = append(names, name.Short())
	}
	switch {
	case len(chosen) > 0:
		return names, nil
	case hasOtherPurpose && len(inUse) > 0:
		return nil, q.ui.printf("The names that are in use keep their records, and do not fail over. To take them over too, run this next:\n"+
			"  %s\n", q.ui.hints().Command(importCommand(p, inUse)))
	}
	return inUse, nil
}

// importCommand returns the command that hands names over to rota.
func importCommand(p api.Plan, names []string) string {
	words := []string{"rota import", p.Zone.Short()}
	for _, name := range names {
		words = append(words, text.ShellWord(name))
	}
	return strings.Join(words, " ") + " --publisher " + text.ShellWord(p.Publisher) + " --reason TEXT"
}

// saveRoutingRecords writes records into the working directory. The name of the file has their hash, so that a later import overwrites no others.
func (q *instructionOptions) saveRoutingRecords(zone rota.Name, originals []json.RawMessage) error {
	content, err := json.MarshalIndent(originals, "", "  ")
	if err != nil {
		return err
	}
	path := fmt.Sprintf("replaced-%s-%.4x.json", url.PathEscape(zone.Short()), sha256.Sum256(content))
	if err := files.WriteBytes(path, 0o644, append(content, '\n')); err != nil {
		return fmt.Errorf("nothing was changed, because the routing records could not be saved: %w; run the command in a directory that you can write to", err)
	}
	return q.ui.printf("The records marked with a minus sign are saved in %s.\n", path)
}

// showZonePlan shows a zone's plan with its owner, and the reasons why records are not written.
func (q *instructionOptions) showZonePlan(p api.Plan) error {
	return q.ui.print(func(b *strings.Builder) {
		view.WritePlans(b, []api.Plan{p}, q.ui.hintedScreen())
		switch {
		case p.Offer != "":
			fmt.Fprintf(b, "The zone is owned by %q, who offers it to %q.\n", p.Owner, p.Offer)
		case p.Owner != "":
			fmt.Fprintf(b, "The zone is owned by %q.\n", p.Owner)
		}
		for _, r := range p.Reasons {
			if r.Code != provider.CodeReleased && !r.IsAboutNewName() { // view.WritePlans shows these reasons
				fmt.Fprintf(b, "%s: %s\n", r.Code, r.Text)
			}
		}
	})
}

// zonePlan gets and shows the plan of a zone that the user wants to import or release. It returns an error if --reason is missing.
func (q *instructionOptions) zonePlan(ctx context.Context, zone string) (*client.Client, api.Plan, error) {
	if strings.TrimSpace(q.reason) == "" && !q.dryRun {
		return nil, api.Plan{}, errNoReason
	}
	cl, err := q.g.client()
	if err != nil {
		return nil, api.Plan{}, err
	}
	p, err := cl.PlanOf(ctx, q.publisher, zone)
	if err != nil {
		return nil, api.Plan{}, err
	}
	return cl, p, q.showZonePlan(p)
}

// confirmAndInstruct asks the user to confirm, and sends the instruction. In a dry run it only shows the instruction and returns nil.
func (q *instructionOptions) confirmAndInstruct(ctx context.Context, cl *client.Client, in api.InstructionRequest, question string) (*api.InstructionReply, error) {
	if q.dryRun {
		return nil, q.showDryRun([]api.InstructionRequest{in})
	}
	if !q.yes {
		if err := q.ui.confirm(question, in.Verb); err != nil {
			return nil, err
		}
	}
	done, err := cl.Instruct(ctx, in)
	return &done, err
}

func newReleaseCommand(ui *console, g *globals) *cobra.Command {
	q := instructionOptions{ui: ui, g: g}
	var to string
	c := &cobra.Command{
		Use: "release ZONE --reason TEXT", Short: "Stop writing to a zone, and leave its records in place", Args: cobra.ExactArgs(1),
		Long: "Stop writing to a zone until you run `rota import`. The records in the zone stay as they are.\n\n" +
			"With --to, only the owner that you name can take the zone over, with `rota import`.",
	}
	c.Flags().StringVar(&to, "to", "", "the next owner of the zone")
	c.Flags().StringVar(&q.publisher, "publisher", "", "name of the publisher, if several publishers have the zone")
	c.Flags().StringVar(&q.reason, "reason", "", "why; required")
	c.Flags().BoolVar(&q.yes, "yes", false, "do not ask")
	c.Flags().BoolVar(&q.dryRun, "dry-run", false, "show the zone, and release nothing")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, p, err := q.zonePlan(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		if to != "" && p.Owner == "" {
			return fmt.Errorf("%s has no owner, so --to cannot reserve it for the next owner. First take the zone back with `rota import`", p.Zone.Short())
		}
		in := api.InstructionRequest{Verb: string(state.VerbRelease), Publisher: p.Publisher, Zone: p.Zone.Short(), To: to, Reason: q.reason}
		question := fmt.Sprintf("rota stops writing to %s %s: the records stay as they are, even if endpoints fail.", p.Publisher, p.Zone.Short())
		done, err := q.confirmAndInstruct(cmd.Context(), cl, in, question)
		if done == nil || err != nil {
			return err
		}
		return ui.printf("released, event %d; `%s` takes it back\n", done.Event, ui.hints().Command("rota import "+p.Zone.Short()))
	}
	return c
}
