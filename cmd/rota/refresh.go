package main

import (
	"cmp"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
)

func (a *app) refreshCommand() *cobra.Command {
	var q instructionFlags
	c := &cobra.Command{
		Use: "refresh NAME", Short: "Write the wanted records of a name now", Args: cobra.ExactArgs(1),
		Long: "Correct the records of a name now.\n\n" +
			"Publishers add the missing records, read them back, and then delete the wrong ones.",
	}
	c.Flags().StringVar(&q.reason, "reason", "", "why")
	c.Flags().StringVar(&q.publisher, "publisher", "", "name of the publisher (default: all)")
	q.flags(c, "show the instruction to the publishers, and do not send it")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := a.client()
		if err != nil {
			return err
		}
		var d api.ServiceDetail
		if err := cl.Get(cmd.Context(), "/api/v1/services/"+url.PathEscape(args[0]), nil, &d); err != nil {
			return err
		}
		in := api.InstructionRequest{
			Verb: string(rota.VerbRefresh), Publisher: q.publisher, Names: []string{d.Service.Service}, Reason: cmp.Or(q.reason, "refresh"),
		}
		if q.dryRun {
			return a.showDryRun([]api.InstructionRequest{in})
		}
		done, err := cl.Instruct(cmd.Context(), in)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.out, "sent, event %d: publishers add the missing records of %s, and then delete the wrong ones\n", done.Event, d.Service.Service)
		return err
	}
	return c
}
