package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// maintenanceCommand shows what `rota get maintenance` shows.
func (a *app) maintenanceCommand() *cobra.Command {
	all := resources()
	c := a.getResource(all[slices.IndexFunc(all, func(r resource) bool { return r.name == "maintenance" })])
	c.Use, c.Aliases, c.Short = "maintenance [list]", nil, "Show planned maintenance: what runs, and what comes next"
	c.Long = c.Short + ". It is planned in the configuration, under maintenance.\n\nWhile it runs, `rota ready MATCH` brings endpoints back early."
	c.Example = "  rota maintenance\n  rota maintenance -o json"
	c.Args = cobra.ArbitraryArgs
	show := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && !slices.Equal(args, []string{"list"}) {
			return exitcode.Usagef("maintenance only shows what is planned; `rota maint %s --reason repair` takes endpoints out at once", rota.ShellWord(args[0]))
		}
		return show(cmd, nil)
	}
	return c
}
