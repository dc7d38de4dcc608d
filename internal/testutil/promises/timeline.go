package promises

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// line is a line of the time line.
type line struct {
	at           time.Duration
	source, text string
}

// Timeline returns what the world did, what the DNS answered and what the receiver got, followed by the incidents.
func (r *Record) Timeline() string {
	lines := slices.Concat(r.worldLines(), r.answerLines(), r.messageLines())
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	for _, e := range r.Effects {
		lines = append(lines, line{e.Began, "incident", fmt.Sprintf("%s: %s for %s", e.Incident, e.Name, seconds(e.Affected))})
	}
	var out strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&out, "%7s  %-8s  %s\n", seconds(l.at), l.source, l.text)
	}
	return out.String()
}

func (r *Record) worldLines() (out []line) {
	for _, n := range r.Notes {
		out = append(out, line{n.At, "world", n.Text})
	}
	for _, c := range r.Changes {
		text := strings.TrimSpace(c.Part + " " + string(c.State))
		if !c.Holds {
			text = "no longer: " + text
		}
		if c.At >= 0 {
			out = append(out, line{c.At, "world", text})
		}
	}
	return out
}

// answerLines has one line for all names that got the same answer in the same second.
func (r *Record) answerLines() (out []line) {
	var order []line
	names := map[line][]string{}
	for _, a := range r.Answers {
		l := line{a.At.Round(time.Second), "DNS", fmt.Sprintf("%v with TTL %s", a.Addresses, seconds(a.TTL))}
		if a.Foreign {
			l.text += " from another program"
		}
		if names[l] == nil && a.At >= 0 {
			order = append(order, l)
		}
		label, _, _ := strings.Cut(a.Name, ".")
		names[l] = append(names[l], label)
	}
	for _, l := range order {
		l.text += " for " + strings.Join(names[l], ", ")
		out = append(out, l)
	}
	return out
}

func (r *Record) messageLines() (out []line) {
	const margin = "\n                   | "
	for _, m := range r.Messages {
		text := strings.ReplaceAll(strings.TrimSpace(m.Text), "\n\n", "\n")
		out = append(out, line{m.Received, "message", m.Node + ": " + m.Title + margin + strings.ReplaceAll(text, "\n", margin)})
	}
	return out
}
