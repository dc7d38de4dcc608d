package main

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/api"
)

// problemWidth is the width to which the texts of problems are wrapped.
const problemWidth = 100

// writeProblems writes what is wrong, the worst first, and a blank line.
func writeProblems(b *strings.Builder, problems []api.Problem, now time.Time) {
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
			title += ", for " + age(p.Since, now)
		}
		if p.By != "" {
			title += ", by " + p.By
		}
		fmt.Fprintf(b, "%-*s%s\n", width, p.Word(), title)
		for _, line := range wrapped(p.Text, problemWidth-width) {
			b.WriteString(indent + line + "\n")
		}
		if p.Ends {
			b.WriteString(indent + "to end it: " + p.Next + "\n")
		} else if p.Next != "" {
			b.WriteString(indent + "next: " + p.Next + "\n")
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
