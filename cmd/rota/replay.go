package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/scenario/replay"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/text"
)

func newReplayCommand(ui *console, g *globals) *cobra.Command {
	var since, until, dir string
	var anonymize bool
	c := &cobra.Command{
		Use: "replay [MATCH...]", Short: "Turn a past outage into a test",
		Long:    "Export the history of all services as test files for `rota test`. With MATCH, export only the matching services." + matchHelp,
		Example: "  rota replay --since 12h\n  rota replay --since 02:00Z --until 03:30Z --anonymize www.example.org",
	}
	c.Flags().StringVar(&since, "since", "24h", "start of the period, such as 2h, 10:46Z or 2026-12-01T01:00:00Z")
	c.Flags().StringVar(&until, "until", "", "end of the period (default now)")
	c.Flags().StringVar(&dir, "dir", "replay", "new directory for the files")
	c.Flags().BoolVar(&anonymize, "anonymize", false, "replace all names and addresses")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := g.client()
		if err != nil {
			return err
		}
		q := client.Query(map[string]string{"since": since, "until": until, "anonymize": fmt.Sprint(anonymize)})
		q["match"] = args
		var got api.Replay
		if err := cl.Get(cmd.Context(), "/api/v1/replay", q, &got); err != nil {
			return err
		}
		return saveReplay(cmd.Context(), ui, dir, replay.Files(got))
	}
	return c
}

// saveReplay also saves files that do not run, because a person can correct them.
func saveReplay(ctx context.Context, ui *console, dir string, f replay.Files) error {
	failed := f.Verify(ctx, build.WithKinds(config.Options{}))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := os.Mkdir(dir, 0o700); errors.Is(err, fs.ErrExist) { // it might have the real rota.yaml
		return exitcode.Usagef("%s exists: name a new directory with --dir", dir)
	} else if err != nil {
		return err
	}
	test, cfg := filepath.Join(dir, replay.TestFile), filepath.Join(dir, replay.ConfigFile)
	if err := errors.Join(os.WriteFile(test, []byte(f.Test), 0o600), os.WriteFile(cfg, []byte(f.Config), 0o600)); err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Wrote %s and %s.\n", test, cfg)
	for _, note := range f.Notes {
		fmt.Fprintln(&b, view.Printable(note))
	}
	if failed != nil {
		return errors.Join(ui.write(b.String()), fmt.Errorf("the test does not pass as it is written: %w", failed))
	}
	if !f.ChecksFailure() {
		b.WriteString("The test checks no failure. Either this node recorded no failure in that period, or it recorded no DNS answer after the failure. Choose another time, or ask another node.\n")
		return ui.write(b.String())
	}
	fmt.Fprintf(&b, "The test passes. To try another configuration: rota test --config FILE %s\n", text.ShellWord(test))
	return ui.write(b.String())
}
