package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// format is a format of the output, chosen by -o.
type format string

const (
	formatTable format = "table"
	formatWide  format = "wide"
	formatJSON  format = "json"
	formatYAML  format = "yaml"
	formatName  format = "name"
)

// table is a text table. Only -o wide shows the columns from number wide on.
type table struct {
	head []string
	wide int // number of columns without -o wide; 0: all
	rows [][]string
}

func (t *table) add(cells ...string) { t.rows = append(t.rows, cells) }

// note adds a line of text below the last row.
func (t *table) note(text string) { t.rows = append(t.rows, []string{text}) }

// write writes the table with aligned columns.
func (t *table) write(b *strings.Builder, wide, headers bool) {
	n := len(t.head)
	if t.wide > 0 && !wide {
		n = t.wide
	}
	rows := make([][]string, 0, len(t.rows)+1)
	if headers {
		rows = append(rows, t.head[:n])
	}
	for _, r := range t.rows {
		if len(r) == 1 && n > 1 {
			rows = append(rows, []string{"  " + printable(r[0])})
			continue
		}
		cells := make([]string, n)
		for i := range cells {
			if cells[i] = printable(r[i]); cells[i] == "" {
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

// printable makes text from elsewhere safe for a terminal; line breaks stay. Secrets are hidden.
func printable(s string) string { return rota.EscapeUnsafe(rota.Hide(s), "\n") }

// writeJSON writes an answer of the API, indented; field names and order are the API's.
func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(api.ForOutput(v))
}

// writeYAML writes the same values as writeJSON does, as YAML.
func writeYAML(w io.Writer, v any) error {
	b, err := json.Marshal(api.ForOutput(v))
	if err != nil {
		return err
	}
	var n yaml.Node // a node keeps the order of the fields; JSON is YAML
	if err := yaml.Unmarshal(b, &n); err != nil {
		return err
	}
	block(&n)
	out, err := yaml.Marshal(&n)
	if err != nil {
		return err
	}
	_, err = w.Write(out)
	return err
}

// block selects YAML's block style instead of brackets, and removes quotes that only JSON needs.
func block(n *yaml.Node) {
	n.Style &^= yaml.FlowStyle
	if n.Kind == yaml.ScalarNode && n.Tag == "!!str" {
		n.Style = 0
	}
	if len(n.Content) == 0 && n.Kind != yaml.ScalarNode {
		n.Style |= yaml.FlowStyle
	}
	for _, c := range n.Content {
		block(c)
	}
}

// age writes how long ago t was, with at most two units. It returns "" for the zero time.
func age(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return humanize.Span(now.Sub(t))
}

// expiryText writes when an override ends. It includes the seconds if the override lasts less than an hour.
func expiryText(o rota.Override) string {
	layout := "2006-01-02 15:04Z"
	if o.Expires.Sub(o.Set) < time.Hour {
		layout = "2006-01-02 15:04:05Z"
	}
	return o.Expires.UTC().Format(layout)
}

// shortReason shortens a reason for a table; `rota explain` shows the whole reason.
func shortReason(s string) string {
	const most = 40
	if r := []rune(s); len(r) > most {
		return strings.TrimRight(string(r[:most]), " ") + "…"
	}
	return s
}

// checkTitle writes an address with the name of a check. A check without a name is shown as its URL with the address in it.
func checkTitle(address netip.Addr, check string) string {
	a := address.String()
	if !strings.Contains(check, "{}") {
		return a + " " + check
	}
	if address.Is6() {
		a = "[" + a + "]"
	}
	return strings.Replace(check, "{}", a, 1)
}

// serviceStatusText writes the status of a service, and during a panic the mode that selects the answer.
func serviceStatusText(s api.ServiceView) string {
	text := humanize.Emphasized(s.Status)
	switch {
	case len(s.Replaced) > 0:
		return text + " (old addresses serve)"
	case s.Lost != "" && s.ModeA == rota.ModeFallback:
		return text + " (no " + s.Lost + ", fallback)"
	case s.Lost != "":
		return text + " (no " + s.Lost + ")"
	}
	var modes []string
	for _, m := range []rota.Mode{s.ModeA, s.ModeAAAA} {
		if word := strings.TrimPrefix(m.String(), "panic-"); m.Panic() && !slices.Contains(modes, word) {
			modes = append(modes, word)
		}
	}
	if s.AwaitsFailback {
		text += ", awaits FAILBACK"
	}
	if len(modes) == 0 && len(s.Dead) > 0 {
		return text + ", DEAD ADDRESS"
	}
	if len(modes) == 0 {
		return text
	}
	if s.Status != "panic" {
		text += ", PANIC"
	}
	return text + " (" + strings.Join(modes, ", ") + ")"
}

// durationText writes the duration of a probe in ms or s.
func durationText(d time.Duration) string {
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

func ago(t, now time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return age(t, now) + " ago"
}

// withFormat adds the flag -o to a command, and returns a RunE that passes its value to run. The default formats are table, json and yaml.
func withFormat(c *cobra.Command, run func(cmd *cobra.Command, args []string, f format) error, formats ...format) func(*cobra.Command, []string) error {
	if len(formats) == 0 {
		formats = []format{formatTable, formatJSON, formatYAML}
	}
	words := make([]string, len(formats))
	for i, f := range formats {
		words[i] = string(f)
	}
	last := len(words) - 1
	output := c.Flags().StringP("output", "o", string(formatTable), strings.Join(words[:last], ", ")+" or "+words[last])
	return func(cmd *cobra.Command, args []string) error {
		if !slices.Contains(words, *output) {
			return exitcode.Usagef("-o %q: want %s", *output, strings.Join(words, ", "))
		}
		return run(cmd, args, format(*output))
	}
}

// verboseFlag adds -v to a command. The result reports whether details are wanted. Scripts read them, so only a terminal gets none by default.
func (a *app) verboseFlag(c *cobra.Command, details string) func() bool {
	verbose := c.Flags().BoolP("verbose", "v", false, "show "+details+" (default if the output is not a terminal)")
	return func() bool { return *verbose || !a.terminal && !c.Flags().Changed("verbose") }
}

// show writes value as JSON or YAML, or in other formats what text writes.
func (a *app) show(f format, value any, text func(b *strings.Builder)) error {
	switch f {
	case formatJSON:
		return writeJSON(a.out, value)
	case formatYAML:
		return writeYAML(a.out, value)
	}
	var b strings.Builder
	text(&b)
	_, err := io.WriteString(a.out, printable(a.pasteable(b.String())))
	return err
}

// print writes text, with unsafe characters escaped.
func (a *app) print(text func(b *strings.Builder)) error { return a.show(formatTable, nil, text) }

// printf is print for a formatted text.
func (a *app) printf(format string, args ...any) error {
	return a.print(func(b *strings.Builder) { fmt.Fprintf(b, format, args...) })
}

// ask sends a request to the API, and decodes the answer into out.
func (a *app) ask(ctx context.Context, method, path string, q url.Values, in, out any) error {
	cl, err := a.client()
	if err != nil {
		return err
	}
	return cl.Call(ctx, method, path, q, in, out)
}

// get reads a path of the API into out, and shows the answer. JSON and YAML output also has fields that this version does not know.
func (a *app) get(ctx context.Context, cl *client.Client, f format, path string, q url.Values, out any, text func(b *strings.Builder)) error {
	b, err := cl.Raw(ctx, path, q)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, out); err != nil && f != formatJSON && f != formatYAML {
		return fmt.Errorf("this version of the command cannot read the answer of %s: %w", path, err)
	}
	return a.show(f, json.RawMessage(b), text)
}
