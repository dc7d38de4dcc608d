package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// newRecordsCommand returns the command `rota records`, or with drift `rota drift`, which shows only the records that differ from the wanted ones.
func newRecordsCommand(ui *console, g *globals, drift bool) *cobra.Command {
	var publisher string
	var detailed bool
	c := &cobra.Command{
		Use: "records [ZONE]", Short: "Show the records that rota manages, as they are in the DNS", Args: cobra.MaximumNArgs(1),
		Long: "Query the DNS for the records that rota manages, and show the state of each record.\n\n" +
			"A record is in-step if it is in sync, and pending if rota will write it soon. HELD means that a safety " +
			"limit holds the change back. DRIFT means that somebody changed the record after rota wrote it.",
	}
	path := "/api/v1/records"
	if drift {
		path = "/api/v1/drift"
		c.Use, c.Short = "drift [ZONE]", "Show the records that are out of sync"
		c.Long = "Show the managed records that are out of sync. For each record, show the intended value and why " +
			"the DNS differs. `rota records` shows all managed records."
		c.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit with 3 if any record is out of sync")
	}
	c.Flags().StringVar(&publisher, "publisher", "", "show only the records of this publisher")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		cl, err := g.client()
		if err != nil {
			return err
		}
		q := client.Query(map[string]string{"zone": strings.Join(args, ""), "publisher": publisher})
		var l api.RecordList
		err = ui.get(cmd.Context(), cl, f, path, q, &l, func(b *strings.Builder) {
			if len(l.Items) > 0 || !drift {
				ui.fitted(recordTable(l.Items, ui.now()), f).Write(b, f == formatWide || drift, true)
			} else if len(l.Unread) == 0 {
				b.WriteString("All records that rota manages are as wanted.\n")
			}
		})
		switch {
		case err != nil:
			return err
		case len(l.Unread) > 0:
			var texts []string
			for _, u := range l.Unread {
				texts = append(texts, strings.TrimSuffix(u.Publisher+" "+u.Zone.Short(), " ")+": "+u.Error)
			}
			return exitcode.With(exitcode.Failed, errors.New(strings.Join(texts, "\n")))
		}
		return exitIf(detailed && len(l.Items) > 0, exitcode.Found)
	}, formatTable, formatWide, formatJSON, formatYAML)
	return c
}

func recordTable(items []api.RecordView, now time.Time) *view.Table {
	t := &view.Table{
		Head: []string{"PUBLISHER", "ZONE", "NAME", "TYPE", "STATE", "TTL", "DATA", "WRITTEN", "WANTED", "WHY"}, Wide: 8,
		Long: "WHY", Spare: []string{"WRITTEN", "TTL"},
	}
	for _, r := range items {
		want := ""
		if r.State != api.RecordInStep {
			want = cmp.Or(humanize.Few(r.Want, " "), "nothing")
		}
		t.Add(r.Publisher, r.Zone.Short(), view.RelativeName(r.Name, r.Zone), r.Type.String(), r.State.Emphasized(), fmt.Sprint(r.TTL),
			cmp.Or(humanize.Few(r.Data, " "), "nothing"), view.Age(r.Written, now), want, r.Why)
	}
	return t
}
