package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/util/exitcode"
)

// firstCommands are those that `rota --help` shows, in the order in which people need them.
var firstCommands = []string{"demo", "init", "doctor", "run", "status", "explain", "drain", "ready", "reload", "cluster"}

// shortenHelp moves the list of all commands to `rota help all`. It hides no command, because completion and manual pages leave hidden ones out.
func shortenHelp(root *cobra.Command) {
	full := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c != root {
			full(c, args)
			return
		}
		_, _ = fmt.Fprint(c.OutOrStdout(), shortHelp(root))
	})
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil {
		help.AddCommand(&cobra.Command{
			Use: "all", Short: "List all commands", Args: cobra.NoArgs,
			Run: func(*cobra.Command, []string) {
				root.InitDefaultHelpFlag()
				full(root, nil)
			},
		})
	}
}

func shortHelp(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(root.Long + "\n\nUsage:\n  rota [command]\n\nCommands:\n")
	for _, name := range firstCommands {
		if c, _, err := root.Find([]string{name}); err == nil {
			fmt.Fprintf(&b, "  %-*s %s\n", c.NamePadding(), name, c.Short)
		}
	}
	b.WriteString("\nFlags:\n" + root.LocalFlags().FlagUsages())
	b.WriteString("\n`rota help all` lists all commands, and `rota COMMAND --help` describes one.\n")
	return b.String()
}

// explainArguments adds the usage and the help command to errors about wrong arguments.
func explainArguments(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				if len(args) > 0 && c.HasSubCommands() {
					err = fmt.Errorf("unknown command %q%s", args[0], suggestions(c, args[0]))
				} else {
					_, rest, _ := strings.Cut(c.Use, " ")
					err = fmt.Errorf("usage: %s", strings.TrimSpace(c.CommandPath()+" "+rest))
				}
				return exitcode.Usagef("%w; see `%s --help`", err, c.CommandPath())
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		explainArguments(sub)
	}
}

// suggestions returns the commands that are meant for a word, or else those with a similar name.
func suggestions(c *cobra.Command, arg string) string {
	var meant []string
	for _, sub := range c.Commands() {
		if slices.ContainsFunc(sub.SuggestFor, func(word string) bool { return strings.EqualFold(word, arg) }) {
			meant = append(meant, sub.Name())
		}
		if sub.Name() == "get" {
			meant = append(meant, listsNamed(sub, arg)...)
		}
	}
	if len(meant) > 0 {
		return " (did you mean " + strings.Join(meant, " or ") + "?)"
	}
	if c.SuggestionsMinimumDistance == 0 {
		c.SuggestionsMinimumDistance = 2
	}
	if near := c.SuggestionsFor(arg); len(near) > 0 {
		return " (did you mean " + strings.Join(near, " or ") + "?)"
	}
	return ""
}

// listsNamed returns the commands below `rota get` that list what a word names, in the singular or the plural.
func listsNamed(get *cobra.Command, word string) (out []string) {
	for _, list := range get.Commands() {
		if strings.EqualFold(list.Name(), word) || strings.EqualFold(list.Name(), word+"s") {
			out = append(out, "`"+list.CommandPath()+"`")
		}
	}
	return out
}

// usageError returns the RunE of a command that only has subcommands.
func usageError(format string, args ...any) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error { return exitcode.Usagef(format, args...) }
}
