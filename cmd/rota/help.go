package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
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
