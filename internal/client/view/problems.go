package view

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/status"
)

// problemWidth is the width to which the texts of problems are wrapped.
const problemWidth = 100

// writeProblems writes what is wrong, the worst first, and a blank line.
func writeProblems(b *strings.Builder, problems []status.Problem, hints Hints, now time.Time) {
	if len(problems) == 0 {
		return
	}
	width := 0
	for _, p := range problems {
		width = max(width, utf8.RuneCountInString(p.Word())+2)
	}
	indent := strings.Repeat(" ", width)
	for _, p := range problems {
		title := p.Subject
		if !p.Since.IsZero() {
			title += ", for " + Age(p.Since, now)
		}
		if p.By != "" {
			title += ", by " + p.By
		}
		fmt.Fprintf(b, "%-*s%s\n", width, p.Word(), title)
		for _, line := range wrapped(p.Text, problemWidth-width) {
			b.WriteString(indent + line + "\n")
		}
		if p.Ends {
			b.WriteString(indent + "to end it: " + hints.Command(p.Next) + "\n")
		} else if p.Next != "" {
			b.WriteString(indent + "next: " + hints.Command(p.Next) + "\n")
		}
	}
	b.WriteByte('\n')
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
