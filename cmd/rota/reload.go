package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func newReloadCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "reload", Short: "Make the rota daemon reload its configuration file", Args: cobra.NoArgs,
		Long: "Make the rota daemon reload its configuration file, and wait for the result. The command fails if " +
			"the file has errors, or is older than the cluster's configuration. rota also reloads automatically " +
			"when the file changes. To preview an edit, save it as rota.yaml.draft.tmp, and use --dry-run.",
	}
	dryRun := c.Flags().Bool("dry-run", false, "show what would change, and change nothing")
	force := c.Flags().Bool("force", false, "make this node's file and its files with targets the newest edits")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		if _, err := os.Stat(g.Config); g.Config != "" && err != nil {
			return fmt.Errorf("%w; a reload reads the file with which rota was started; --config only selects which daemon to contact", err)
		}
		if *dryRun {
			return showWhatIf(cmd.Context(), ui, g, f, api.WhatIfRequest{Reload: true})
		}
		if f != formatTable {
			return exitcode.Usagef("-o needs --dry-run")
		}
		cl, err := g.client()
		if err != nil {
			return err
		}
		// The reload does not depend on this list.
		var before, after api.List[status.RemovedService]
		known := cl.Get(cmd.Context(), "/api/v1/removed-services", nil, &before) == nil
		done, err := cl.Reload(cmd.Context(), *force, reloadProgress(ui))
		if err != nil {
			return err
		}
		if err := ui.println("reloaded"); err != nil {
			return err
		}
		var lasting strings.Builder
		writeConsequences(&lasting, done.Consequences)
		for _, warning := range done.Warnings {
			lasting.WriteString("warning: " + warning + "\n")
		}
		if err := ui.note(lasting.String()); err != nil {
			return err
		}
		if known && cl.Get(cmd.Context(), "/api/v1/removed-services", nil, &after) == nil {
			err = ui.note(removedSince(before.Items, after.Items))
		}
		if err == nil {
			err = ui.note(replacedWarning(cmd.Context(), cl, ui.hints()))
		}
		return err
	})
	return c
}

// reloadProgressEvery is the time between two lines about a running reload. An ordinary reload ends before the first.
const reloadProgressEvery = 5 * time.Second

// reloadProgress returns a function that tells the user what the node is doing.
func reloadProgress(ui *console) func(step string) {
	began := time.Now()
	next := reloadProgressEvery
	return func(step string) {
		if elapsed := time.Since(began).Round(time.Second); elapsed >= next {
			ui.say("still reloading after %v, %s", elapsed, step)
			next = elapsed + reloadProgressEvery
		}
	}
}

// replacedWarning says which services still answer with addresses that are no longer configured. It asks only for the first ones that wait for verdicts or
// are held, and says nothing if it gets no answer: the reload is as good.
func replacedWarning(ctx context.Context, cl *client.Client, hints view.Hints) string {
	problems, err := cl.Problems(ctx, "")
	if err != nil {
		return ""
	}
	var waiting, names []string
	for _, p := range problems.Items {
		if p.Kind == problem.KindWarmup || p.Kind == problem.KindHeld {
			waiting = append(waiting, p.Named()...)
		}
	}
	for _, name := range waiting[:min(len(waiting), view.MaxListed)] {
		var one status.ServiceDetail
		if cl.Get(ctx, "/api/v1/services/"+url.PathEscape(name), nil, &one) == nil && len(one.Service.Replaced) > 0 {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("note: clients of %s get the old addresses until a new endpoint is up; `%s` shows whether they are still waiting\n", humanize.Names(names, 3), hints.Command("rota status"))
}

// removedSince describes the removed services that are only in after.
func removedSince(before, after []status.RemovedService) string {
	var names []string
	for _, s := range after {
		if !slices.ContainsFunc(before, func(b status.RemovedService) bool { return b.Service == s.Service && b.Since.Equal(s.Since) }) {
			names = append(names, s.Service)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("warning: not in the configuration any more: %s. The records stay in the DNS; `rota remove NAME --reason TEXT` removes them\n", humanize.Names(names, 3))
}
