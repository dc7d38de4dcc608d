package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/client/view"
)

// The descriptions of commands and flags are written as paragraphs, without line breaks, and are wrapped here. Examples
// keep their lines, so a long example needs a backslash.

// firstCommands are those that `rota --help` shows, in the order in which people need them.
var firstCommands = []string{"demo", "init", "test", "doctor", "run", "status", "explain", "drain", "ready", "reload", "cluster"}

// pipedHelpWidth is the width of the help in a pipe, which usually leads to a pager.
const pipedHelpWidth = 80

// setHelp makes the help fit the screen, and moves the list of all commands to `rota help all`. It hides no command,
// because completion and manual pages leave hidden commands out.
func setHelp(root *cobra.Command, screen view.Screen) {
	screen.Width = cmp.Or(screen.Width, pipedHelpWidth)
	show := func(c *cobra.Command, write func(*helpPage, *cobra.Command)) {
		page := &helpPage{screen: screen}
		write(page, c)
		_, _ = fmt.Fprint(c.OutOrStdout(), screen.Fit(page.String()))
	}
	root.SetHelpFunc(func(c *cobra.Command, _ []string) {
		if c == root {
			show(c, (*helpPage).writeFirstScreen)
		} else {
			show(c, (*helpPage).writeCommand)
		}
	})
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil {
		help.Long = "Describe a command, as `rota COMMAND --help` does."
		help.AddCommand(&cobra.Command{
			Use: "all", Short: "List all commands", Args: cobra.NoArgs,
			Run: func(*cobra.Command, []string) {
				root.InitDefaultHelpFlag()
				show(root, (*helpPage).writeCommand)
			},
		})
	}
}

// helpPage is the help of one command, before it is fitted to the screen.
type helpPage struct {
	strings.Builder
	screen view.Screen
}

// writeFirstScreen writes what fits a terminal of 24 rows.
func (p *helpPage) writeFirstScreen(root *cobra.Command) {
	p.writeDescription(root)
	p.writeLines("Usage:", "  rota [command]")
	var first []*cobra.Command
	for _, name := range firstCommands {
		if c, _, err := root.Find([]string{name}); err == nil {
			first = append(first, c)
		}
	}
	p.writeCommands("Commands:", first)
	p.WriteString("\n`rota help all` lists all commands and the flags that they share, and `rota COMMAND --help` describes one command.\n")
}

func (p *helpPage) writeCommand(c *cobra.Command) {
	p.writeDescription(c)
	var usage []string
	if c.Runnable() {
		usage = append(usage, "  "+c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		usage = append(usage, "  "+c.CommandPath()+" [command]")
	}
	p.writeLines("Usage:", strings.Join(usage, "\n"))
	if len(c.Aliases) > 0 {
		p.WriteString("\nAliases:\n  " + c.NameAndAliases() + "\n")
	}
	p.writeLines("Examples:", c.Example)
	groups := slices.Concat(c.Groups(), []*cobra.Group{{Title: "Available Commands:"}})
	for _, group := range groups {
		isOmitted := func(sub *cobra.Command) bool {
			isListed := sub.IsAvailableCommand() || sub.Name() == "help"
			return !isListed || sub.GroupID != group.ID
		}
		p.writeCommands(group.Title, slices.DeleteFunc(slices.Clone(c.Commands()), isOmitted))
	}
	p.writeFlags("Flags:", c.LocalFlags().FlagUsages())
	p.writeFlags("Global Flags:", c.InheritedFlags().FlagUsages())
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(p, "\n`%s COMMAND --help` describes one command.\n", c.CommandPath())
	}
}

func (p *helpPage) writeDescription(c *cobra.Command) {
	for line := range strings.Lines(strings.TrimSpace(cmp.Or(c.Long, c.Short)) + "\n") {
		if command, isCommand := strings.CutPrefix(line, "\t"); isCommand { // in cobra's own help for completion
			line = p.screen.Whole("  " + command)
		}
		p.WriteString(line)
	}
}

// writeLines writes a section whose lines people copy.
func (p *helpPage) writeLines(title, lines string) {
	if lines != "" {
		p.WriteString("\n" + title + "\n" + p.screen.Whole(lines) + "\n")
	}
}

func (p *helpPage) writeCommands(title string, commands []*cobra.Command) {
	if len(commands) == 0 {
		return
	}
	p.WriteString("\n" + title + "\n")
	for _, c := range commands {
		p.WriteString(p.screen.Paragraph(fmt.Sprintf("  %-*s ", c.NamePadding(), c.Name()), c.Short))
	}
}

// flagUsage finds the names of a flag and its description in a line of pflag's list. It leaves out the values that pflag
// shows for every switch, because nobody needs to type them.
var flagUsage = regexp.MustCompile(`(?m)^( +-.*?)(?:\[=true\|false\])?  +(\S.*)$`)

func (p *helpPage) writeFlags(title, usages string) {
	if usages == "" {
		return
	}
	p.WriteString("\n" + title + "\n")
	flags, width := flagUsage.FindAllStringSubmatch(usages, -1), 0
	for _, flag := range flags {
		width = max(width, len(flag[1]))
	}
	for _, flag := range flags {
		p.WriteString(p.screen.Paragraph(fmt.Sprintf("%-*s   ", width, flag[1]), flag[2]))
	}
}
