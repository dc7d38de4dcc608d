package main

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// maxNoted is the number of zones whose notes `rota status` shows: thousands of zones may have the same note.
const maxNoted = 3

// writeProof writes the problems for `rota status` that rota found by asking the name servers of all zones.
func writeProof(b *strings.Builder, p *api.Proof, now time.Time) {
	if p == nil {
		return
	}
	noted := 0
	for _, z := range p.Zones {
		for _, f := range node.OldestFirst(z.Findings) {
			fmt.Fprintf(b, "propagation: %s %s\n", z.Zone, findingLine(f, now))
		}
		if len(z.Notes) > 0 {
			noted++
		}
		for _, text := range z.Notes {
			if noted <= maxNoted {
				fmt.Fprintf(b, "propagation: %s note: %s\n", z.Zone, text)
			}
		}
		writeDenials(b, z, now)
		if z.Pending > 0 && now.Sub(z.Oldest) > time.Minute {
			fmt.Fprintf(b, "propagation: %s by %s: %s not on all name servers after %s: see `rota propagation NAME`\n", z.Zone, z.Publisher,
				humanize.Count(z.Pending, "change"), age(z.Oldest, now))
		}
	}
	if more := noted - maxNoted; more > 0 {
		fmt.Fprintf(b, "propagation: %s with notes: see `rota explain NAME`\n", humanize.Count(more, "more zone"))
	}
	for _, d := range p.Disagreements {
		fmt.Fprintf(b, "DISAGREE: %s: %s, for %s\n", d.Service, d.Text, age(d.Since, now))
	}
}

// writeServiceProof writes the problems for `rota explain` that rota found by asking the name servers of the service's zones.
func writeServiceProof(b *strings.Builder, p *api.Proof, service string, now time.Time) {
	if p == nil {
		return
	}
	for _, z := range p.Zones {
		if !rota.Name(service + ".").In(rota.Name(strings.TrimSuffix(z.Zone, ".") + ".")) {
			continue
		}
		for _, f := range node.OldestFirst(z.Findings) {
			if f.Name == "" || f.Name == service {
				fmt.Fprintf(b, "propagation: %s %s\n", z.Zone, findingLine(f, now))
			}
		}
		for _, text := range z.Notes {
			fmt.Fprintf(b, "propagation: %s note: %s\n", z.Zone, text)
		}
		for _, d := range z.Denials {
			if d.Name == service && longDenial(d) {
				fmt.Fprintf(b, "propagation: %s\n", denialLine(d, now))
			}
		}
	}
}

func findingLine(f rota.ProofFinding, now time.Time) string {
	where := ""
	if f.Server != "" {
		where = f.Server + " "
	}
	return fmt.Sprintf("%s: %s%s, for %s; %s", strings.ToUpper(f.Code), where, f.Text, age(f.Since, now), f.Advice)
}

// watchInterval is the time between two requests of --watch and --wait.
const watchInterval = 2 * time.Second

func (a *app) propagationCommand() *cobra.Command {
	var watch bool
	c := &cobra.Command{
		Use: "propagation NAME", Short: "Query all name servers for a name, and show until when caches may have old records", Args: cobra.ExactArgs(1),
		Long: "Query all authoritative servers of a name, and the resolvers under `proof`. Show which are in sync, and until when\n" +
			"caches may have old records.\n\n" +
			"The servers are queried over UDP and TCP. See docs/guides/outages.md.",
		Example: "  rota propagation www.example.org\n  rota propagation www.example.org --watch",
	}
	c.Flags().BoolVarP(&watch, "watch", "w", false, "repeat until Ctrl-C")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		cl, err := a.client()
		if err != nil {
			return err
		}
		q := url.Values{"name": {args[0]}}
		for {
			var l api.List[rota.Propagation]
			if err := a.get(cmd.Context(), cl, f, "/api/v1/propagation", q, &l, func(b *strings.Builder) {
				for _, p := range l.Items {
					writePropagation(b, p)
				}
			}); err != nil {
				return err
			}
			if !watch {
				return nil
			}
			if clock.Pause(cmd.Context(), watchInterval, nil) != nil {
				return nil
			}
		}
	})
	return c
}

// writePropagation writes what name servers and resolvers answer for a name. Times are from the clock of the node that sent the queries.
func writePropagation(b *strings.Builder, p rota.Propagation) {
	verdict := "NOT all name servers have the wanted records"
	switch {
	case p.Everywhere && p.Publisher == rota.Embedded && len(p.Notes)+len(p.Blind) > 0:
		verdict = "rota's name server has the wanted records; it is not certain that resolvers find this name server"
	case p.Everywhere:
		verdict = "all name servers have the wanted records"
	case slices.ContainsFunc(p.Findings, func(f rota.ProofFinding) bool { return misleadsClients(f, p) }):
	case len(p.Views) > 0 && !slices.ContainsFunc(p.Views, func(v rota.ServerView) bool { return !v.Agrees }):
		verdict = "the name servers that answered have the wanted records, but not all were found: list them in `proof: servers`"
		if p.Publisher == rota.Embedded {
			verdict = "this node has the wanted records; run the command on the other nodes to check those"
		}
	}
	fmt.Fprintf(b, "%s in %s by %s: %s\n", p.Name, p.Zone, p.Publisher, verdict)
	for _, x := range p.Want {
		word := cmp.Or(strings.Join(x.Data, " "), "no records of rota")
		if x.Some && len(x.Data) > 1 {
			word = "some of " + word
		}
		fmt.Fprintf(b, "  wanted  %s %s (ttl %d)\n", x.Type, word, x.TTL)
	}
	t := &table{head: []string{"SERVER", "VIA", "TYPE", "SERIAL", "ANSWER", "TTL", "RTT", "AGREES"}}
	for _, v := range p.Views {
		serial := ""
		if v.Serial != 0 {
			serial = fmt.Sprint(v.Serial)
		}
		server := v.Server
		if v.Origin {
			server += " (origin)"
		}
		t.add(server, v.Transport, v.Type.String(), serial, answerOf(v), ttlOf(v), durationText(v.RTT), yesNo(v.Agrees))
	}
	for _, v := range p.Public {
		t.add(v.Server+" (resolver)", v.Transport, v.Type.String(), "", answerOf(v), ttlOf(v), durationText(v.RTT), yesNo(v.Agrees))
	}
	t.write(b, true, true)
	for _, f := range node.OldestFirst(p.Findings) {
		fmt.Fprintf(b, "%s\n", findingLine(f, p.At))
	}
	for _, text := range p.Notes {
		fmt.Fprintf(b, "note: %s\n", text)
	}
	for _, d := range p.Denials {
		fmt.Fprintf(b, "%s\n", denialLine(d, p.At))
	}
	for _, text := range p.Blind {
		fmt.Fprintf(b, "cannot be checked: %s\n", text)
	}
	for _, c := range p.Changes {
		fmt.Fprintf(b, "%s\n", changeLine(c))
	}
	for _, l := range p.Leaving {
		fmt.Fprintf(b, "%s\n", leavingLine(l, p.At))
	}
	b.WriteByte('\n')
}

// misleadsClients reports whether clients get a wrong answer because of a finding, although all servers have the wanted records.
func misleadsClients(f rota.ProofFinding, p rota.Propagation) bool {
	return p.Publisher == rota.Embedded || f.Code == witness.CodeMissingZone || f.Code == witness.CodeWildcard && f.Name == p.Name
}

func answerOf(v rota.ServerView) string {
	switch {
	case v.Trouble != "":
		return strings.ToUpper(v.Trouble) + ": " + v.Text
	case v.Cut:
		return "truncated"
	case v.Alias != "":
		return "CNAME " + strings.TrimSuffix(v.Alias, ".")
	case len(v.Data) == 0 && v.Rcode == "NOERROR":
		return "nothing"
	case len(v.Data) == 0:
		return v.Rcode
	}
	return humanize.Few(v.Data, " ")
}

func ttlOf(v rota.ServerView) string {
	if len(v.Data) == 0 {
		return ""
	}
	return fmt.Sprint(v.TTL)
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "NO"
}

func changeLine(c rota.ChangeSeen) string {
	text := fmt.Sprintf("event %d, %s: not on all name servers yet", c.Event, c.Type)
	if !c.Visible.IsZero() {
		text = fmt.Sprintf("event %d, %s: on all name servers %s after the event", c.Event, c.Type, durationText(c.Took))
	}
	if n := len(c.First); n > 0 {
		text += fmt.Sprintf("; first at %s over %s after %s", c.First[0].Server, c.First[0].Transport, durationText(c.First[0].After))
		if n > 1 {
			last := "last"
			if c.Visible.IsZero() {
				last = "so far last"
			}
			text += fmt.Sprintf(", %s at %s over %s after %s", last, c.First[n-1].Server, c.First[n-1].Transport, durationText(c.First[n-1].After))
		}
	}
	if len(c.Unseen) > 0 {
		text += "; not checked: " + humanize.Few(c.Unseen, ", ")
	}
	return text
}

func leavingLine(l rota.LeavingData, now time.Time) string {
	switch {
	case !l.Proven:
		return fmt.Sprintf("caches may have %s: rota could not confirm that these servers removed it: %s", l.Data, humanize.Few(l.Unseen, ", "))
	case l.Until.After(now):
		return fmt.Sprintf("caches may have %s until %s (in %s)", l.Data, l.Until.UTC().Format("15:04:05Z"), humanize.Span(l.Until.Sub(now)))
	}
	return fmt.Sprintf("%s has expired in caches since %s", l.Data, l.Until.UTC().Format("15:04:05Z"))
}

func longDenial(d rota.Denial) bool { return time.Duration(d.TTL)*time.Second > node.ShortNegativeTTL }

func denialLine(d rota.Denial, now time.Time) string {
	answer, until := "that it does not exist", d.Until.UTC().Format("15:04:05Z")
	if d.Says != "" {
		answer = d.Says + " from a wildcard record"
	}
	if d.Open {
		until = "at least " + until
	}
	return fmt.Sprintf("%s %s has records again; resolvers that asked before may answer %s until %s (for %s)", d.Name, d.Type, answer, until, humanize.Span(d.Until.Sub(now)))
}

// maxDenials is the number of names in one zone that `rota status` lists: an outage may affect hundreds.
const maxDenials = 3

// writeDenials writes, for `rota status`, names that have records again but that resolvers may still have cached as nonexistent.
func writeDenials(b *strings.Builder, z rota.ProofZone, now time.Time) {
	var long []rota.Denial
	for _, d := range z.Denials {
		if longDenial(d) {
			long = append(long, d)
		}
	}
	for _, d := range long[:min(len(long), maxDenials)] {
		fmt.Fprintf(b, "propagation: %s\n", denialLine(d, now))
	}
	if more := len(long) - maxDenials; more > 0 {
		fmt.Fprintf(b, "propagation: %s: the same for %s: see `rota propagation NAME`\n", z.Zone, humanize.Count(more, "more name"))
	}
}
