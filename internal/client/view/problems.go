package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// writeProblems writes what is wrong in the form that scripts know, the worst first, and a blank line.
func writeProblems(b *strings.Builder, problems []problem.Problem, screen Screen, hints Hints, now time.Time) {
	causes := asCauses(problems)
	for i := range causes {
		causes[i].Label = problems[i].Word()
	}
	causeList{screen: screen}.write(b, causes, hints, now)
}

// writeCauses writes what is wrong for people, and a blank line.
func writeCauses(b *strings.Builder, causes []status.Cause, screen Screen, hints Hints, now time.Time) {
	causeList{screen: screen, earlyCommand: true}.write(b, causes, hints, now)
}

func asCauses(problems []problem.Problem) []status.Cause {
	out := make([]status.Cause, len(problems))
	for i := range problems {
		out[i] = status.AsCause(&problems[i])
	}
	return out
}

// causeList is the layout of a list of causes.
type causeList struct {
	screen Screen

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
		labelWidth = max(labelWidth, widthOf(c.Label)+2)
	}
	width, indent := l.screen.textWidth()-labelWidth, strings.Repeat(" ", labelWidth)
	for _, c := range causes {
		title, lines := causeTitle(&c, now), l.screen.wrap(c.Text, width)
		next := l.screen.Whole(nextStep(&c, hints))
		isEarly := next != "" && l.earlyCommand && len(lines) > 1
		switch {
		case next == "":
		case isEarly && l.screen.isTerminal() && widthOf(title+"; "+next) > width:
			lines = slices.Insert(lines, 0, next)
		case isEarly:
			title += "; " + next
		default:
			lines = append(lines, next)
		}
		for _, text := range c.Also {
			lines = append(lines, l.screen.wrap(text, width)...)
		}
		b.WriteString(l.screen.Paragraph(fmt.Sprintf("%-*s", labelWidth, c.Label), title))
		for _, line := range lines {
			b.WriteString(l.screen.Paragraph(indent, l.screen.Whole(line)))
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

// RememberedText is what to write before numbers of endpoints that are up, if a problem makes them outdated.
func RememberedText(problems []problem.Problem) string {
	if slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Alone }) {
		return "AS THIS NODE SEES IT: "
	}
	if slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.StopsVerdicts() }) {
		return "LAST KNOWN, may be wrong now: "
	}
	return ""
}

// failsOnTrial reports whether a service is up only because a check that fails is on trial.
func failsOnTrial(s status.ServiceView) bool {
	return s.FailsOnTrial
}
