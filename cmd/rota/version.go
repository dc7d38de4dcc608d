package main

import (
	"fmt"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/node/build"
)

func newVersionCommand(ui *console, version string) *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Show the version of this command", Args: cobra.NoArgs}
	c.RunE = withFormat(c, func(_ *cobra.Command, _ []string, f format) error {
		v := struct {
			Version string `json:"version"`
			Commit  string `json:"commit,omitempty"`
			Go      string `json:"go"`
			OS      string `json:"os"`
			Arch    string `json:"arch"`
		}{version, build.Commit(), runtime.Version(), runtime.GOOS, runtime.GOARCH}
		return ui.show(f, v, func(b *strings.Builder) {
			commit := ""
			if v.Commit != "" {
				commit = "commit " + v.Commit[:min(12, len(v.Commit))] + ", "
			}
			fmt.Fprintf(b, "rota %s (%s%s, %s/%s)\n", v.Version, commit, v.Go, v.OS, v.Arch)
		})
	})
	return c
}
