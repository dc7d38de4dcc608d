package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status/eventtext"
)

// maxEvents is the largest number of events that the API returns at once.
const maxEvents = 10000

func newEventsCommand(ui *console, g *globals) *cobra.Command {
	var follow bool
	var limit int
	var since string
	c := &cobra.Command{
		Use: "events [MATCH]", Short: "Show recent events; with -f, follow new events", Args: cobra.MaximumNArgs(1),
		Long: "Show recent events for all services, or only for MATCH. A terminal shows the time of each event, and a " +
			"sentence that says what happened." + matchHelp,
		Example: "  rota events\n  rota events --since 1h www.example.org\n  rota events -f 192.0.2.11",
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "keep showing new events until you press Ctrl-C")
	c.Flags().IntVar(&limit, "limit", 20, "show at most this many past events; with --since the default is 10000")
	c.Flags().StringVar(&since, "since", "", "show all events since this time, such as 30m, 2h, 3d, 10:46Z or 2026-12-01T01:00:00Z")
	verbose := ui.verboseFlag(c, "the index, kind and actor of each event, in one line for scripts")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		cl, err := g.client()
		if err != nil {
			return err
		}
		if since != "" && !cmd.Flags().Changed("limit") {
			limit = maxEvents
		}
		q := client.Query(map[string]string{"limit": fmt.Sprint(limit), "since": since})
		if len(args) == 1 {
			q.Set("match", args[0])
		}
		show := func(b []byte) error { return writeEvent(ui, b, f, verbose()) }
		if f != formatJSON { // scripts may rely on each index being unique
			q.Set("local", "true")
		}
		if follow {
			return cl.FollowEvents(cmd.Context(), q, show)
		}
		return listEvents(cmd.Context(), cl, q, show)
	}, formatTable, formatJSON)
	c.Flags().Lookup("output").Usage += " (one event per line)"
	return c
}

func listEvents(ctx context.Context, cl *client.Client, q url.Values, show func([]byte) error) error {
	var l api.List[json.RawMessage]
	if err := cl.Get(ctx, "/api/v1/events", q, &l); err != nil {
		return err
	}
	for _, b := range l.Items {
		if err := show(b); err != nil {
			return err
		}
	}
	return nil
}

func writeEvent(ui *console, b []byte, f format, verbose bool) error {
	if f == formatJSON {
		_, err := fmt.Fprintf(ui.out, "%s\n", b)
		return err
	}
	var r explain.Record
	if err := json.Unmarshal(b, &r); err != nil {
		return err
	}
	e := &r.Event
	if verbose {
		at := e.At.UTC().Format("2006-01-02T15:04:05Z")
		return ui.verbatim(fmt.Sprintf("%s  %-6d  %-9s  %s  %s\n", at, e.Index, e.Kind, eventtext.Actor(e.Actor), eventtext.Summary(r)))
	}
	return ui.write(ui.screen.Paragraph(eventTime(e.At, ui.now())+"  ", eventtext.Sentence(r)))
}

// eventTime leaves out the date of today.
func eventTime(at, now time.Time) string {
	if at.UTC().Format(time.DateOnly) == now.UTC().Format(time.DateOnly) {
		return at.UTC().Format(time.TimeOnly + "Z")
	}
	return at.UTC().Format(time.DateTime + "Z")
}
