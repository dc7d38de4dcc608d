package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// docs/reference/commands.md is made from the commands, so it cannot differ from --help.
func TestCommandReference(t *testing.T) {
	const path = "../../docs/reference/commands.md"
	want := commandReference()
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(have), string(want)); d != "" {
		t.Errorf("docs/reference/commands.md differs from the help of the commands; run UPDATE=1 go test ./cmd/rota -run TestCommandReference\n%s", d)
	}
}

//go:embed testdata/commands-intro.tmpl
var referenceIntro string // with a %s for each list of shared flags

// sharedFlags are described once, by how they are written.
var sharedFlags = map[string]string{
	"-o, --output TEXT": "table (default) or json; most commands also have yaml, some wide and name",
	"--dry-run":         "show what would change, and change nothing",
	"--reason TEXT":     "why, for the event log",
	"--yes":             "do not ask for confirmation",
	"--publisher TEXT":  "only this publisher",
	"--wait DURATION":   "how long to wait for the change to appear in the DNS (default 1m)",
}

// reference is the page while it is written.
type reference struct {
	bytes.Buffer
	described map[string]string // the command under which the line of a flag stands
}

func commandReference() []byte {
	a := &app{out: io.Discard, err: io.Discard, getenv: func(string) string { return "" }}
	root := a.root(a.parts())
	var global, shared strings.Builder
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) { global.WriteString(flagLine(f)) })
	for _, name := range slices.Sorted(maps.Keys(sharedFlags)) {
		fmt.Fprintf(&shared, "- `%s`: %s\n", name, sharedFlags[name])
	}
	r := &reference{described: map[string]string{}}
	fmt.Fprintf(r, referenceIntro, &global, &shared)
	for _, g := range root.Groups() {
		fmt.Fprintf(r, "\n## %s\n", strings.TrimSuffix(g.Title, ":"))
		for _, c := range root.Commands() {
			if c.GroupID == g.ID {
				r.command(c)
			}
		}
	}
	return r.Bytes()
}

// command writes a command, and the commands below it.
func (r *reference) command(c *cobra.Command) {
	if !c.IsAvailableCommand() {
		return
	}
	if c.Name() == "get" {
		r.heading(c.CommandPath(), c)
		r.table(c)
		return
	}
	if c.Name() == "migrate" { // its guide has the table of programs, which all take the same flags
		r.heading(usageLine(c), c)
		r.flags(c.CommandPath(), flagsOf(c.Commands()[0]))
		return
	}
	if !c.HasSubCommands() || c.Long != "" || len(flagsOf(c)) > 0 { // otherwise it only sums up the commands below it
		r.heading(usageLine(c), c)
		r.flags(c.CommandPath(), flagsOf(c))
	}
	for _, sub := range c.Commands() {
		r.command(sub)
	}
}

// heading writes how a command is called, and the first paragraph of its help.
func (r *reference) heading(usage string, c *cobra.Command) {
	text, _, _ := strings.Cut(c.Long, "\n\n")
	if text == "" {
		text = c.Short + "."
	}
	fmt.Fprintf(r, "\n### `%s`\n\n%s\n", usage, markdownText(text))
}

// table writes the commands below c as rows, each with the flags that not all of them have.
func (r *reference) table(c *cobra.Command) {
	subs := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool { return sub.Hidden })
	var all []*pflag.Flag
	fmt.Fprintf(r, "\n| `%s` | for |\n|---|---|\n", c.CommandPath())
	for _, sub := range subs {
		use := []string{strings.ReplaceAll(sub.Use, "|", `\|`)}
		for _, f := range flagsOf(sub) {
			all = append(all, f)
			if slices.ContainsFunc(subs, func(other *cobra.Command) bool { return other.Flags().Lookup(f.Name) == nil }) {
				use = append(use, "[--"+f.Name+"]")
			}
		}
		fmt.Fprintf(r, "| `%s` | %s |\n", strings.Join(use, " "), markdownText(strings.TrimPrefix(sub.Short, "Show ")))
	}
	r.WriteByte('\n')
	for _, f := range all {
		if line := flagLine(f); r.described[line] == "" {
			r.described[line] = c.CommandPath()
			r.WriteString(line)
		}
	}
}

// flags lists the flags of a command that are not shared. Those that an earlier command has too refer to it.
func (r *reference) flags(path string, flags []*pflag.Flag) {
	var b strings.Builder
	same := map[string][]string{}
	for _, f := range flags {
		switch line := flagLine(f); {
		case isShared(f):
		case r.described[line] != "":
			same[r.described[line]] = append(same[r.described[line]], "`--"+f.Name+"`")
		default:
			r.described[line] = path
			b.WriteString(line)
		}
	}
	for _, other := range slices.Sorted(maps.Keys(same)) {
		fmt.Fprintf(&b, "- %s: as for `%s`\n", strings.Join(same[other], ", "), other)
	}
	if b.Len() > 0 {
		r.WriteString("\n" + b.String())
	}
}

// usageLine returns a command with its arguments and shared flags.
func usageLine(c *cobra.Command) string {
	words := []string{c.Parent().CommandPath(), c.Use}
	for _, f := range flagsOf(c) {
		if isShared(f) && !strings.Contains(c.Use, "--"+f.Name) {
			words = append(words, "[--"+f.Name+"]")
		}
	}
	return strings.Join(words, " ")
}

// isShared reports whether sharedFlags describes a flag. A --dry-run that does more than show something needs its own line.
func isShared(f *pflag.Flag) bool {
	return sharedFlags[flagName(f)] != "" && (f.Name != "dry-run" || strings.HasPrefix(f.Usage, "show "))
}

func flagsOf(c *cobra.Command) []*pflag.Flag {
	var out []*pflag.Flag
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			out = append(out, f)
		}
	})
	return out
}

func flagName(f *pflag.Flag) string {
	name := "--" + f.Name
	if kind, _ := pflag.UnquoteUsage(f); kind != "" {
		name += " " + valueWord(kind)
	}
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	return name
}

func flagLine(f *pflag.Flag) string {
	_, usage := pflag.UnquoteUsage(f)
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		usage += " (default " + f.DefValue + ")"
	}
	return fmt.Sprintf("- `%s`: %s\n", flagName(f), strings.ReplaceAll(markdownText(usage), "\n", " "))
}

// valueWord returns the word for the value of a flag: that from its usage, or one for its type.
func valueWord(kind string) string {
	switch kind {
	case "string", "stringArray", "strings":
		return "TEXT"
	case "int", "uint", "uint8":
		return "NUMBER"
	}
	return strings.ToUpper(kind)
}

var markdownSigns = regexp.MustCompile("[*_<>]")

// markdownText escapes the signs that Markdown would interpret, but not between backquotes.
func markdownText(s string) string {
	parts := strings.Split(s, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = markdownSigns.ReplaceAllString(parts[i], `\$0`)
	}
	return strings.Join(parts, "`")
}
