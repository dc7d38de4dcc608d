package view

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Glance is what `rota status` shows to a person: the headline, each cause once, and the worst services.
type Glance struct {
	Digest  *status.Digest
	Screen  Screen
	Verbose bool // also show the nodes, the votes, the publishers and all reasons

	node Overview // without the services and the problems
}

// ReadGlance reads the digest and the status of a node.
func ReadGlance(ctx context.Context, c *client.Client) (*Glance, error) {
	g := &Glance{node: Overview{Terminal: true}}
	if err := c.Get(ctx, "/api/v1/digest", nil, &g.Digest); err != nil {
		return nil, err
	}
	return g, g.node.readNode(ctx, c, true)
}

// HeadlineText returns the sentences that `rota status` and `rota top` begin with.
func HeadlineText(h status.Headline) string { return strings.TrimSpace(h.Title + ". " + h.Text) }

// fewestRows is the number of services that are listed even if they do not fit on the screen.
const fewestRows = 3

// Write writes the status so that the headline is on the screen at the end. For that it shortens the table, and if that
// is not enough, it repeats the headline.
func (g *Glance) Write(b *strings.Builder, hints Hints, now time.Time) {
	headline := HeadlineText(g.Digest.Headline)
	var top strings.Builder
	top.WriteString(headline + "\n\n")
	g.writeCauses(&top, hints, now)
	g.writeState(&top, hints, now)

	rows := len(g.Digest.Services)
	all := top.String() + g.table(rows, hints, now)
	for ; !g.Verbose && rows > fewestRows && g.Screen.linesLeft(all) < 0; rows-- {
		all = top.String() + g.table(rows-1, hints, now)
	}
	all = strings.TrimRight(all, "\n") + "\n"
	b.WriteString(all)
	if g.Screen.linesLeft(all) < 0 {
		b.WriteString("\n" + headline + "\n")
	}
}

// writeCauses writes what is wrong, and what people have ordered.
func (g *Glance) writeCauses(b *strings.Builder, hints Hints, now time.Time) {
	causes := slices.Concat(g.Digest.Causes, overrideCauses(g.node.Overrides.Items))
	writeCauses(b, causes, g.Screen, hints, now)
	if n := g.Digest.Omitted; n > 0 {
		fmt.Fprintf(b, "%s: `%s` lists them\n\n", humanize.Count(n, "more problem"), hints.Command("rota status -o json"))
	}
}

// writeState writes whether the next failover would work, and the state of rota itself.
func (g *Glance) writeState(b *strings.Builder, hints Hints, now time.Time) {
	before := b.Len()
	writeDrains(b, g.node.Drains, g.Screen, hints)
	if outlook := g.Digest.Failover; outlook != "" {
		if r := g.node.Failover; r != nil && r.Heading() != "" {
			outlook += "; `" + hints.Command("rota status NAME") + "` says why"
		}
		b.WriteString(outlook + "\n")
	}
	if g.Verbose {
		g.node.writeNode(b, hints, now)
	} else {
		g.writeBriefNode(b, now)
	}
	if b.Len() > before {
		b.WriteByte('\n')
	}
	isUrgent := func(c status.Cause) bool { return c.Level != problem.LevelNote }
	if g.Verbose || !slices.ContainsFunc(g.Digest.Causes, isUrgent) { // a risk can wait until the outage is over
		writeRisks(b, g.node.Failover, g.Screen, hints, now)
	}
}

// writeBriefNode writes one line about a cluster, and what no problem reports because it is no fault.
func (g *Glance) writeBriefNode(b *strings.Builder, now time.Time) {
	if c := g.node.Cluster; c != nil {
		if len(c.Members) > 1 {
			b.WriteString(clusterLine(c) + "\n")
		}
		for _, advice := range c.Advice {
			b.WriteString("Advice: " + advice + "\n")
		}
	}
	if p := g.node.Proof; p != nil {
		for _, z := range p.Zones {
			writeDenials(b, z, now)
		}
	}
	g.node.writeMaintenance(b, now)
}

func clusterLine(c *status.ClusterStatus) string {
	answering := 0
	for _, m := range c.Members {
		answering += rota.OneIf(m.SilentSince.IsZero())
	}
	role := "there is no leader"
	switch {
	case c.Leading:
		role = "this node (" + c.Node + ") is the leader"
	case c.Leader != "":
		role = "the leader is " + c.Leader
	case !c.AloneSince.IsZero():
		role = "this node (" + c.Node + ") decides alone"
	}
	return fmt.Sprintf("Cluster: %d of %d nodes in contact; %s", answering, len(c.Members), role)
}

// table returns the first services, and counts the others.
func (g *Glance) table(rows int, hints Hints, now time.Time) string {
	if rows == 0 {
		return ""
	}
	entries := g.Digest.Services[:rows]
	notes, rowsWith := make([][]string, rows), map[string]int{}
	for i := range entries {
		notes[i] = humanize.Distinct(g.notesOf(&entries[i], hints))
		for _, note := range notes[i] {
			rowsWith[note]++
		}
	}
	t, told := newServiceTable(g.Screen), map[string]bool{}
	for i := range entries {
		s := &entries[i].Service
		addServiceRow(t, s, s.Label(), now)
		for _, note := range notes[i] {
			switch others := rowsWith[note] - 1; {
			case g.Verbose || others == 0:
				t.Note(note)
			case !told[note]:
				t.Note(note + " (also for " + humanize.Count(others, "name") + " below)")
			}
			told[note] = true
		}
	}
	var b strings.Builder
	t.Write(&b, true, true)
	if hidden := g.Digest.Total - rows; hidden > 0 {
		fmt.Fprintf(&b, "%s: `%s` lists all\n", humanize.Count(hidden, "more service"), hints.Command("rota get services"))
	}
	return b.String()
}

// notesOf returns what is unusual about a service, without what a cause already says.
func (g *Glance) notesOf(entry *status.DigestEntry, hints Hints) []string {
	s := &entry.Service
	notes := checkNotes(s, hints)
	if g.Verbose || !entry.Explained {
		return slices.Concat(wantedNote(s), failureNotes(s, hints), notes)
	}
	if s.Shift != nil && s.Shift.Runs() {
		return append(notes, s.Shift.Text)
	}
	return notes
}

// mostOrders limits the orders of people that are described one by one.
const mostOrders = 3

var overrideLabels = map[rota.Action]string{
	rota.ActionDrain:       "drained",
	rota.ActionMaintenance: "maintenance",
	rota.ActionForceUp:     "forced up",
	rota.ActionForceDown:   "forced down",
}

// overrideCauses returns an entry for each order of a person. One order sets an override in each service of a host.
// Overrides of removed endpoints change no answer, and are left out.
func overrideCauses(all []api.ListedOverride) []status.Cause {
	type order struct {
		action                  rota.Action
		subject, author, reason string
	}
	var out []status.Cause
	listed := map[order]bool{}
	for i := range all {
		o := &all[i]
		key := order{o.Action, cmp.Or(o.Match, o.EndpointText()), o.Author, o.Reason}
		if listed[key] || o.Gone {
			continue
		}
		listed[key] = true
		details := "Until " + ExpiryText(o.Override)
		if o.Reason != "" {
			details += ": " + text.Clean(o.Reason)
		}
		out = append(out, status.Cause{
			Label: overrideLabels[o.Action], Level: problem.LevelNote, Subject: key.subject, Since: o.Set, By: o.Author,
			Text: details, Next: o.EndCommand(), Ends: true,
		})
	}
	if more := len(out) - mostOrders; more > 0 {
		rest := status.Cause{Label: "overrides", Level: problem.LevelNote, Subject: fmt.Sprintf("%d more", more), Next: "rota get overrides"}
		return append(out[:mostOrders], rest)
	}
	return out
}
