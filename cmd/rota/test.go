package main

import (
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/text"
)

func newTestCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "test [FILE...]", Short: "Simulate failures, and show the answers that clients get", Args: cobra.ArbitraryArgs,
		Long: "Simulate the failure of each endpoint, site, node, agent and publisher. Also simulate pairs of these failures.\nShow the DNS answers that clients would get. With FILE, run the tests in that file instead.\n" +
			"The command does not need the rota daemon, secrets or a network.\nThe exit code is 3 if the simulation finds a problem, or if a test fails.",
	}
	runFiles, runFailures := testFileFlags(c, ui, g), failureFlags(c, ui, g)
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		unused, needs := []string{"run", "junit", "timeline"}, "with"
		if len(args) > 0 {
			unused, needs = []string{"nodes", "all", "pairs", "ignore"}, "without"
		}
		if i := slices.IndexFunc(unused, c.Flags().Changed); i >= 0 {
			return exitcode.Usagef("--%s works only %s FILE", unused[i], needs)
		}
		if len(args) == 0 {
			return runFailures(cmd.Context(), f)
		}
		return runFiles(cmd.Context(), args, f)
	})
	return c
}

// envWithoutSecrets is os.LookupEnv with a placeholder for each secret that is not set. A simulation sends nothing, so any value will do.
func envWithoutSecrets(name string) (string, bool) {
	if value, ok := os.LookupEnv(name); ok || !text.SecretName(name) {
		return value, ok
	}
	return name + "-is-not-set", true
}
