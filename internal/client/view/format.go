package view

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Table is a text table. Only -o wide shows the columns from number Wide on.
type Table struct {
	Head []string
	Wide int // number of columns without -o wide; 0: all
	rows [][]string
}

// Add adds a row.
func (t *Table) Add(cells ...string) { t.rows = append(t.rows, cells) }

// Note adds a line of text below the last row.
func (t *Table) Note(text string) { t.rows = append(t.rows, []string{text}) }

// Write writes the table with aligned columns.
func (t *Table) Write(b *strings.Builder, wide, headers bool) {
	n := len(t.Head)
	if t.Wide > 0 && !wide {
		n = t.Wide
	}
	rows := make([][]string, 0, len(t.rows)+1)
	if headers {
		rows = append(rows, t.Head[:n])
	}
	for _, r := range t.rows {
		if len(r) == 1 && n > 1 {
			rows = append(rows, []string{"  " + Printable(r[0])})
			continue
		}
		cells := make([]string, n)
		for i := range cells {
			if cells[i] = Printable(r[i]); cells[i] == "" {
				cells[i] = "–"
			}
		}
		rows = append(rows, cells)
	}
	width := make([]int, n)
	for _, r := range rows {
		for i, c := range r {
			if len(r) == 1 && n > 1 {
				break // a note
			}
			width[i] = max(width[i], utf8.RuneCountInString(c))
		}
	}
	for _, r := range rows {
		var line strings.Builder
		for i, c := range r {
			line.WriteString(c)
			line.WriteString(strings.Repeat(" ", max(0, width[i]-utf8.RuneCountInString(c))+2))
		}
		b.WriteString(strings.TrimRight(line.String(), " "))
		b.WriteByte('\n')
	}
}

// Lines returns the table as lines, none if it is empty.
func (t *Table) Lines() []string {
	if len(t.rows) == 0 {
		return nil
	}
	var b strings.Builder
	t.Write(&b, true, true)
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

// Printable makes text from elsewhere safe for a terminal; line breaks stay. Secrets are hidden.
func Printable(s string) string { return text.EscapeUnsafe(text.Hide(s), "\n") }

// Age writes how long ago t was, with at most two units. It returns "" for the zero time.
func Age(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return humanize.Span(now.Sub(t))
}

// ExpiryText writes when an override ends. It includes the seconds if the override lasts less than an hour.
func ExpiryText(o rota.Override) string {
	layout := "2006-01-02 15:04Z"
	if o.Expires.Sub(o.Set) < time.Hour {
		layout = "2006-01-02 15:04:05Z"
	}
	return o.EndText(layout)
}

// DurationText writes the duration of a probe in ms or s.
func DurationText(d time.Duration) string {
	switch {
	case d <= 0:
		return ""
	case d < time.Millisecond:
		return fmt.Sprintf("%.1fms", float64(d)/float64(time.Millisecond))
	case d < 10*time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	}
	return fmt.Sprintf("%ds", int(d.Seconds()))
}

// RelativeName writes a name without its zone, as zone files do.
func RelativeName(n, zone rota.Name) string {
	if n == zone {
		return "@"
	}
	if zone != "" && zone != "." && n.In(zone) {
		return strings.TrimSuffix(strings.TrimSuffix(n.String(), zone.String()), ".")
	}
	return n.Short()
}

// AnsweredText writes whether an endpoint is in the answer.
func AnsweredText(inAnswer bool) string {
	if inAnswer {
		return "yes"
	}
	return "no"
}
