package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// maxForeignDescribed is how many records a problem describes. The log has all of them.
const maxForeignDescribed = 3

// foreignProblems returns a problem for each zone in which rota has had to undo the changes of another writer.
func (in *situation) foreignProblems() []Finding {
	var out []Finding
	for _, p := range in.publishers {
		for i := range p.Zones {
			if z := &p.Zones[i]; len(z.Foreign) > 0 {
				out = append(out, in.foreignProblem(p.Publisher, z))
			}
		}
	}
	return out
}

// applyCommand returns the command that ends the warnings about what rota has already repaired in a zone.
func applyCommand(publisher, zone string) string {
	return "rota apply " + text.ShellWord(publisher+"/"+zone)
}

// isHarmful reports whether a foreign change needs a person. A single harmless change is usually a person's mistake,
// which is over. A repeated change comes from a program, which would also undo the next failover.
func isHarmful(c rota.ForeignChange) bool { return len(c.BroughtBack) > 0 || c.IsRepeated() }

func (in *situation) foreignProblem(publisher string, z *PublishedZone) Finding {
	zone := z.Zone.Short()
	p := Problem{
		Kind: problemOverwritten, Subject: publisher + " " + zone, Publisher: publisher, Zone: zone, Zones: []string{zone},
		Next: applyCommand(publisher, zone), Ends: true,
	}
	changes := where(z.Foreign, isHarmful)
	if len(changes) == 0 {
		changes = z.Foreign
		p.Level = LevelNote
	}
	var names, broughtBack []string
	p.Since = changes[0].First
	for i, c := range changes {
		if i < maxForeignDescribed {
			p.addCause(foreignChangeText(c))
		}
		if c.First.Before(p.Since) {
			p.Since = c.First
		}
		names = append(names, c.Key.Name.Short())
		broughtBack = append(broughtBack, c.BroughtBack...)
		if in.state.ServiceList().Has(c.Key.Name) {
			p.Services = append(p.Services, c.Key.Name.Short())
		}
	}
	if more := len(changes) - maxForeignDescribed; more > 0 {
		p.addCause("It has also changed " + humanize.Count(more, "other record set") + ".")
	}
	p.Services = humanize.Distinct(p.Services)
	if len(broughtBack) > 0 {
		addresses := humanize.Names(humanize.Distinct(broughtBack), maxNamed)
		p.addEffect("Until rota undid the change, clients got " + addresses + ", which rota had taken out.")
		if ttl := longestTTL(changes); ttl > 0 {
			p.addText("Resolvers may keep that answer for " + humanize.Span(ttl) + ".")
		}
	} else {
		p.addEffect("rota has restored its records.")
	}
	p.addAdvice("Stop the other writer, or exclude rota's names there. " +
		"It is usually a dynamic DNS client such as ddclient, or Terraform, octoDNS or DNSControl.")
	slices.Sort(names)
	title := func() string { return "another program overwrites " + humanize.Names(slices.Compact(names), 2) }
	f := Finding{Problem: p, title: title, undone: in.undoneOutages(z)}
	if p.Level == LevelNote {
		// The note has an identity of its own. Otherwise it would keep an earlier warning of the zone open, and
		// receivers would not be told of the next warning.
		f.OnlyContinues, f.About = true, []string{p.Subject + " (single change)"}
	}
	return f
}

func longestTTL(changes []rota.ForeignChange) time.Duration {
	longest := slices.MaxFunc(changes, func(a, b rota.ForeignChange) int { return cmp.Compare(a.TTL, b.TTL) })
	return time.Duration(longest.TTL) * time.Second
}

// UndoneOutage is a time in which another writer's records gave the clients of a service a dead address, or none. rota
// undoes such a change as soon as it reads it, so no look at the present would find the outage.
type UndoneOutage struct {
	Service     string
	From, Until time.Time // From is the earliest possible time, because rota does not see the write itself
	TTL         time.Duration
	Text        string
}

func (in *situation) undoneOutages(z *PublishedZone) (out []UndoneOutage) {
	for _, c := range z.Foreign {
		if !in.state.ServiceList().Has(c.Key.Name) || !isAnswerType(c.Key.Type) || len(c.Dead) == 0 && len(c.Data) > 0 {
			continue
		}
		name := c.Key.Name.Short()
		out = append(out, UndoneOutage{
			Service: name, From: cmp.Or(c.Since, c.Last), Until: c.Last, TTL: time.Duration(c.TTL) * time.Second,
			Text: foreignChangeText(c) + " That happened at this time or later, and clients of " + name + " failed until rota undid it.",
		})
	}
	return out
}

func foreignChangeText(c rota.ForeignChange) string {
	record := fmt.Sprintf("the %s records of %s", c.Key.Type, c.Key.Name.Short())
	var what string
	switch {
	case len(c.Data) == 0:
		what = "deleted " + record
	case c.OnlyTTL:
		what = fmt.Sprintf("set the TTL of %s to %d", record, c.TTL)
	default:
		what = "set " + record + " to " + text.Clean(humanize.Names(c.Data, maxNamed))
	}
	if c.Times > 1 {
		what += fmt.Sprintf(" (%d changes so far)", c.Times)
	}
	return "Another writer has " + what + "."
}

// foreignTroubles tells the other nodes of the first zone with a harmful foreign change.
func (in *situation) foreignTroubles() []rota.Trouble {
	for _, f := range in.foreignProblems() {
		if f.Level != LevelNote {
			return []rota.Trouble{{Kind: rota.TroubleOverwritten, Cause: f.Title(), Advice: "when it has stopped, `" + f.Next + "` ends this warning"}}
		}
	}
	return nil
}
