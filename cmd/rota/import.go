package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func (a *app) importCommand() *cobra.Command {
	var q instructionFlags
	var from string
	c := &cobra.Command{
		Use: "import ZONE --reason TEXT", Short: "Take over an existing zone, or existing records in it", Args: cobra.ExactArgs(1),
		Long: "Take over a zone from another installation or after `rota release`, or records that have no owner in a TXT\n" +
			"registry.\n\n" +
			"The command first shows the owner, the records and what would change.",
	}
	c.Flags().StringVar(&from, "from", "", "the present owner of the zone, as its fence record names it")
	c.Flags().StringVar(&q.publisher, "publisher", "", "name of the publisher, if several have the zone")
	c.Flags().StringVar(&q.reason, "reason", "", "why; required")
	c.Flags().DurationVar(&q.wait, "wait", defaultWait, "how long to wait until the DNS has the changes")
	c.Flags().BoolVar(&q.yes, "yes", false, "do not ask")
	q.flags(c, "show what would change, and change nothing")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, p, err := a.zonePlan(cmd.Context(), q, args[0])
		if err != nil {
			return err
		}
		if !client.HasReason(p, "conflict", "not-owned", "released") && p.Offer == "" {
			_, err := fmt.Fprintln(a.out, "There is nothing to take over.")
			return err
		}
		if client.HasReason(p, "conflict") && from == "" && p.Offer == "" {
			return exitcode.With(exitcode.Held, errors.New("another installation owns the zone: to take it over, name this owner with --from"))
		}
		in := api.InstructionRequest{Verb: string(rota.VerbImport), Publisher: p.Publisher, Zone: p.Zone.Short(), From: from, Reason: q.reason}
		question := fmt.Sprintf("rota takes over %s %s and writes the changes above.", p.Publisher, p.Zone.Short())
		done, err := a.confirmAndInstruct(cmd.Context(), cl, q, in, question)
		if done == nil || err != nil {
			return err
		}
		plans, err := cl.Settle(cmd.Context(), url.Values{"publisher": {p.Publisher}, "zone": {p.Zone.Short()}}, q.wait)
		if err != nil {
			return err
		}
		return a.reportPlans(plans)
	}
	return c
}

// showZonePlan shows a zone's plan with its owner, and the reasons why records are not written.
func (a *app) showZonePlan(p api.Plan) error {
	return a.print(func(b *strings.Builder) {
		writePlans(b, []api.Plan{p})
		switch {
		case p.Offer != "":
			fmt.Fprintf(b, "The zone is owned by %q, who offers it to %q.\n", p.Owner, p.Offer)
		case p.Owner != "":
			fmt.Fprintf(b, "The zone is owned by %q.\n", p.Owner)
		}
		for _, r := range p.Reasons {
			if r.Code != "released" { // writePlans shows this reason
				fmt.Fprintf(b, "%s: %s\n", r.Code, r.Text)
			}
		}
	})
}

// zonePlan gets and shows the plan of a zone that the user wants to import or release. It returns an error if --reason is missing.
func (a *app) zonePlan(ctx context.Context, q instructionFlags, zone string) (*client.Client, api.Plan, error) {
	if strings.TrimSpace(q.reason) == "" && !q.dryRun {
		return nil, api.Plan{}, exitcode.Usagef("--reason is missing: say why, so that others can understand it later")
	}
	cl, err := a.client()
	if err != nil {
		return nil, api.Plan{}, err
	}
	p, err := cl.PlanOf(ctx, q.publisher, zone)
	if err != nil {
		return nil, api.Plan{}, err
	}
	return cl, p, a.showZonePlan(p)
}

// confirmAndInstruct asks the user to confirm, and sends the instruction. In a dry run it only shows the instruction and returns nil.
func (a *app) confirmAndInstruct(ctx context.Context, cl *client.Client, q instructionFlags, in api.InstructionRequest, question string) (*api.InstructionReply, error) {
	if q.dryRun {
		return nil, a.showDryRun([]api.InstructionRequest{in})
	}
	if !q.yes {
		if err := a.confirm(question, in.Verb); err != nil {
			return nil, err
		}
	}
	done, err := cl.Instruct(ctx, in)
	return &done, err
}
