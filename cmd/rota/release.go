package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
)

func (a *app) releaseCommand() *cobra.Command {
	var q instructionFlags
	var to string
	c := &cobra.Command{
		Use: "release ZONE --reason TEXT", Short: "Stop writing to a zone; its records stay", Args: cobra.ExactArgs(1),
		Long: "Stop writing to a zone, until `rota import`. The records in the zone stay as they are.\n\nWith --to, only this owner can take the\n" +
			"zone over, with `rota import --from`.",
	}
	c.Flags().StringVar(&to, "to", "", "the next owner of the zone")
	c.Flags().StringVar(&q.publisher, "publisher", "", "name of the publisher, if several have the zone")
	c.Flags().StringVar(&q.reason, "reason", "", "why; required")
	c.Flags().BoolVar(&q.yes, "yes", false, "do not ask")
	q.flags(c, "show the zone, and release nothing")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, p, err := a.zonePlan(cmd.Context(), q, args[0])
		if err != nil {
			return err
		}
		if to != "" && p.Owner == "" {
			return fmt.Errorf("%s has no owner, so --to cannot reserve it for the next one. Take it back first with `rota import`", p.Zone.Short())
		}
		in := api.InstructionRequest{Verb: string(rota.VerbRelease), Publisher: p.Publisher, Zone: p.Zone.Short(), To: to, Reason: q.reason}
		question := fmt.Sprintf("rota stops writing to %s %s: the records stay as they are, even if endpoints fail.", p.Publisher, p.Zone.Short())
		done, err := a.confirmAndInstruct(cmd.Context(), cl, q, in, question)
		if done == nil || err != nil {
			return err
		}
		return a.printf("released, event %d; `rota import %s` takes it back\n", done.Event, p.Zone.Short())
	}
	return c
}
