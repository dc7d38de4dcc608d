package view

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// problemWidth is the width to which the texts of problems are wrapped.
const problemWidth = 100

// writeProblems writes what is wrong in the form that scripts know, the worst first, and a blank line.
func writeProblems(b *strings.Builder, problems []status.Problem, hints Hints, now time.Time) {
	causes := asCauses(problems)
	for i := range causes {
		causes[i].Label = problems[i].Word()
	}
	causeList{width: problemWidth}.write(b, causes, hints, now)
}

// writeCauses writes what is wrong for people, and a blank line.
func writeCauses(b *strings.Builder, causes []status.Cause, width int, hints Hints, now time.Time) {
	causeList{width: width, earlyCommand: true}.write(b, causes, hints, now)
}

func asCauses(problems []status.Problem) []status.Cause {
	out := make([]status.Cause, len(problems))
	for i := range problems {
		out[i] = problems[i].AsCause()
	}
	return out
}

// causeList is the layout of a list of causes.
type causeList struct {
	width int

	// earlyCommand moves the next command into the title if the text has several lines. The command for the worst
	// cause is then always among the first five lines.
	earlyCommand bool
}

func (l causeList) write(b *strings.Builder, causes []status.Cause, hints Hints, now time.Time) {
	if len(causes) == 0 {
		return
	}
	labelWidth := 0
	for _, c := range causes {
		labelWidth = max(labelWidth, utf8.RuneCountInString(c.Label)+2)
	}
	for _, c := range causes {
		title, lines := causeTitle(&c, now), wrapped(c.Text, l.width-labelWidth)
		switch next := nextStep(&c, hints); {
		case next == "":
		case l.earlyCommand && len(lines) > 1:
			title += "; " + next
		default:
			lines = append(lines, next)
		}
		for _, text := range c.Also {
			lines = append(lines, wrapped(text, l.width-labelWidth)...)
		}
		fmt.Fprintf(b, "%-*s%s\n", labelWidth, c.Label, title)
		for _, line := range lines {
			b.WriteString(strings.Repeat(" ", labelWidth) + line + "\n")
		}
	}
	b.WriteByte('\n')
}

func causeTitle(c *status.Cause, now time.Time) string {
	title := c.Subject
	if !c.Since.IsZero() {
		title += ", for " + Age(c.Since, now)
	}
	if c.By != "" {
		title += ", by " + c.By
	}
	return title
}

func nextStep(c *status.Cause, hints Hints) string {
	switch {
	case c.Ends:
		return "to end it: " + hints.Command(c.Next)
	case c.Next != "":
		return "next: " + hints.Command(c.Next)
	}
	return ""
}

// clientsFirst moves the problem that this node decides alone to the end, if the node protects every name.
func clientsFirst(problems []status.Problem) []status.Problem {
	return slices.SortedStableFunc(slices.Values(problems), func(a, b status.Problem) int {
		return rota.OneIf(a.ProtectsAll) - rota.OneIf(b.ProtectsAll)
	})
}

// wrapped breaks a text at spaces into lines of at most width characters. Longer words stay whole, and so do commands in backquotes, which people copy.
func wrapped(text string, width int) []string {
	var out []string
	line, n := "", 0
	for _, word := range strings.Fields(text) {
		w := utf8.RuneCountInString(word)
		if n > 0 && n+1+w > width && strings.Count(line, "`")%2 == 0 {
			out, line, n = append(out, line), "", 0
		}
		if n > 0 {
			line, n = line+" ", n+1
		}
		line, n = line+word, n+w
	}
	if n > 0 {
		out = append(out, line)
	}
	return out
}

// RememberedText is what to write before numbers of endpoints that are up, if a problem makes them outdated.
func RememberedText(problems []status.Problem) string {
	if slices.ContainsFunc(problems, func(p status.Problem) bool { return p.Alone }) {
		return "AS THIS NODE SEES IT: "
	}
	if slices.ContainsFunc(problems, func(p status.Problem) bool { return p.StopsVerdicts() }) {
		return "LAST KNOWN, may be wrong now: "
	}
	return ""
}

// failsOnTrial reports whether a service is up only because a check that fails is on trial.
func failsOnTrial(s status.ServiceView) bool {
	return s.FailsOnTrial || olderFailsOnTrial(s)
}
