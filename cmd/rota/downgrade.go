package main

import (
	"fmt"
	"net/http"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

const downgradePath = clusterPath + "/downgrade"

func newDowngradeCommand(ui *console, g *globals) *cobra.Command {
	var req api.DowngradeRequest
	var backup string
	var yes bool
	c := &cobra.Command{
		Use: "downgrade [FORMAT]", Short: "Prepare the stored state for an older version of rota", Args: cobra.MaximumNArgs(1),
		Long: "Remove the parts of the stored state that an older version cannot read. Before it removes anything, the command\nlists those parts and saves a backup.\n\n" +
			"FORMAT is the older version's state format; docs/repair/upgrades.md lists the format of each release. Answers may\n" +
			"change at once. The command also works on a node that is not in a cluster.",
		Example: "  rota cluster downgrade 7 --dry-run\n  rota cluster downgrade 7 --backup before.snapshot",
	}
	c.Flags().StringVar(&backup, "backup", "", "new `file` for the backup, or - for standard output (default: a file in the current directory)")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "only list what would be lost")
	c.Flags().BoolVar(&req.Cancel, "cancel", false, "stay with this version, and allow its features again")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if req.Author = client.Author(); len(args) > 0 {
			if req.Format, err = strconv.Atoi(args[0]); err != nil {
				return exitcode.Usagef("%q is not a state format: want a number, such as 7", args[0])
			}
		}
		if err := req.Check(); err != nil {
			return exitcode.Usagef("%v", err)
		}
		if !req.Cancel {
			return downgrade(cmd, ui, g, req, backup, yes)
		}
		var r api.DowngradeReply
		if err := g.ask(cmd.Context(), http.MethodPost, downgradePath, nil, req, &r); err != nil {
			return err
		}
		return ui.printf("the format is %d; `rota cluster snapshot restore FILE` brings back what a downgrade has removed\n", r.Format)
	}
	return c
}

// downgrade leaves the standard output to the backup, except in a dry run.
func downgrade(cmd *cobra.Command, ui *console, g *globals, req api.DowngradeRequest, backup string, yes bool) error {
	var r api.DowngradeReply
	if err := g.ask(cmd.Context(), http.MethodPost, downgradePath, nil, api.DowngradeRequest{Format: req.Format, DryRun: true}, &r); err != nil {
		return err
	}
	if len(r.Losses) == 0 && req.DryRun {
		return ui.printf("format %d loses nothing\n", req.Format)
	}
	list := ""
	for _, loss := range r.Losses {
		list += fmt.Sprintf("format %d loses %s\n", req.Format, loss)
	}
	if req.DryRun {
		return ui.printf("%s", list)
	}
	if backup == "" {
		backup = "before-downgrade-" + ui.now().UTC().Format("20060102-150405") + ".snapshot"
	}
	if _, err := os.Lstat(backup); err == nil && backup != "-" { // after a repeated command it is the only copy of what was removed
		return exitcode.Usagef("%s exists: name a new file with --backup", backup)
	}
	if err := ui.note(list); err != nil {
		return err
	}
	if len(r.Losses) > 0 && !yes {
		if err := ui.confirm("rota will save a backup, and then remove the items listed above from all nodes.", "downgrade"); err != nil {
			return err
		}
	}
	if err := newSaveCommand(ui, g).RunE(cmd, []string{backup}); err != nil {
		return fmt.Errorf("nothing was changed, because the backup failed: %w", err)
	}
	req.Accept = r.Losses
	if err := g.ask(cmd.Context(), http.MethodPost, downgradePath, nil, req, &r); err != nil {
		return err
	}
	return ui.note(fmt.Sprintf("the format is %d: remove newer keys from the configuration, and start the older version, node by node\n", r.Format))
}
