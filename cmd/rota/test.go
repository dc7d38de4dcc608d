package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/scenario/failures"
	"github.com/rota-dns/rota/internal/scenario/testfile"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/memory"
	"github.com/rota-dns/rota/internal/util/text"
)

func newTestCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "test [FILE...]", Short: "Simulate failures, and show the answers that clients get", Args: cobra.ArbitraryArgs,
		Long: "Simulate the failure of each endpoint, site, node, agent and publisher. Also simulate pairs of " +
			"these failures. Show the DNS answers that clients would get. With FILE, run the tests in that file " +
			"instead. The command does not need the rota daemon, secrets or a network. The exit code is 3 if the " +
			"simulation finds a problem, or if a test fails.",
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

// failureFlags adds the flags of `rota test` without a file, and returns what runs it.
func failureFlags(c *cobra.Command, ui *console, g *globals) func(context.Context, format) error {
	var o failures.Options
	nodes := c.Flags().StringSlice("nodes", nil, "where rota's nodes run, as a list of `[NAME=]SITE`; for a node on the same machine as an endpoint, give the endpoint as SITE; nodes without NAME are called n1, n2 and so on")
	all := c.Flags().Bool("all", false, "show all findings, and every failure that affects clients")
	c.Flags().IntVar(&o.Pairs, "pairs", 0, "simulate at most `N` pairs of failures (default: 20 to 2000, depending on the size of the configuration)")
	c.Flags().StringSliceVar(&o.Ignore, "ignore", nil, "do not count findings of this `KIND[:NAME]` as problems")
	return func(ctx context.Context, f format) (err error) {
		if o.Pairs < 0 || o.Pairs > failures.MaxPairs {
			return exitcode.Usagef("--pairs %d: want 0 to %d", o.Pairs, failures.MaxPairs)
		}
		if !c.Flags().Changed("pairs") {
			o.Pairs = -1
		}
		for _, text := range o.Ignore {
			if err := failures.CheckIgnore(text); err != nil {
				return exitcode.Usagef("--ignore %w", err)
			}
		}
		cfg, err := g.load(config.Options{NoSecrets: true, Env: envWithoutSecrets, Positions: true, Checkout: true})
		if err != nil {
			return err
		}
		if err := noteLeftOut(ui, g.ConfigPath(), cfg); err != nil {
			return err
		}
		if o.Nodes, err = parseNodes(*nodes, cfg); err != nil {
			return err
		}
		if cfg.Services.Len() <= fewServices {
			memory.PreferSpeed()
		}
		r, err := failures.Try(ctx, cfg, o)
		if err != nil {
			return err
		}
		err = ui.show(f, r, func(b *strings.Builder) { b.WriteString(strings.Join(r.Lines(ui.screen, *all), "\n") + "\n") })
		return cmp.Or(err, exitIf(r.Faults() > 0, exitcode.Found))
	}
}

// fewServices is the size up to which the simulations may use more memory to save time. They may run on a small node.
const fewServices = 300

// parseNodes reads --nodes. Nodes without a name are n1, n2, and so on.
func parseNodes(list []string, cfg *config.Config) (nodes []scenario.Node, err error) {
	const most = 50
	switch {
	case len(list) > most:
		return nil, exitcode.Usagef("--nodes has %d nodes: want at most %d", len(list), most)
	case len(list) > 1 && cfg.Cluster.Election != config.Raft:
		return nil, exitcode.Usagef("--nodes: several nodes need `cluster: {election: raft}` in the configuration")
	}
	for i, text := range list {
		name, site, named := strings.Cut(strings.TrimSpace(text), "=")
		if !named {
			name, site = "n"+strconv.Itoa(i+1), name
		}
		if name == "" || site == "" || slices.ContainsFunc(nodes, func(n scenario.Node) bool { return n.Name == name }) {
			return nil, exitcode.Usagef("--nodes %q: want sites such as ams,fra,sto, or different names with sites, such as a=ams,b=fra,c=sto", text)
		}
		nodes = append(nodes, scenario.Node{Name: name, Site: site})
	}
	return nodes, nil
}

// testFileFlags adds the flags of `rota test FILE...`, and returns the function that runs it.
func testFileFlags(c *cobra.Command, ui *console, g *globals) func(context.Context, []string, format) error {
	o := testfile.Options{Load: loadEachOnce(ui), CheckReload: configfile.CheckReload}
	only := c.Flags().String("run", "", "run only the tests whose names match this `REGEXP`")
	junit := c.Flags().String("junit", "", "also write the results as JUnit XML to this `PATH`")
	c.Flags().BoolVar(&o.Timeline, "timeline", false, "show each action and each new answer")
	return func(ctx context.Context, paths []string, f format) (err error) {
		if o.Only, err = regexp.Compile(*only); err != nil {
			return exitcode.Usagef("--run: %w", err)
		}
		if ext := filepath.Ext(*junit); ext == ".yaml" || ext == ".yml" { // as in --junit *_test.yaml
			return exitcode.Usagef("--junit would overwrite %s: want a path such as results.xml", *junit)
		}
		var results []*testfile.Result
		for _, path := range paths {
			switch r, err := runTestFile(ctx, g, path, o); {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil:
				results = append(results, &testfile.Result{File: path, Error: err.Error()})
			case len(r.Tests) > 0:
				results = append(results, r)
			}
		}
		if len(results) == 0 {
			return exitcode.Usagef("--run %q matches no test", *only)
		}
		return reportTests(ui, f, *junit, results)
	}
}

// loadEachOnce returns a function that reads configurations without secrets. Many test files name the same one, and a pipe can be read only once.
func loadEachOnce(ui *console) func(string) (*config.Config, error) {
	loaded := map[string]*config.Config{}
	return func(path string) (*config.Config, error) {
		if cfg := loaded[path]; cfg != nil {
			return cfg, nil
		}
		cfg, err := loadOnce(path, config.Options{NoSecrets: true, Env: envWithoutSecrets, Checkout: true})
		if err != nil {
			return nil, err
		}
		loaded[path] = cfg
		return cfg, noteLeftOut(ui, path, cfg)
	}
}

func runTestFile(ctx context.Context, g *globals, path string, o testfile.Options) (*testfile.Result, error) {
	tests, err := loadTests(path)
	if err != nil {
		return nil, err
	}
	if g.Config != "" || tests.Config.Text == "" {
		o.Config = g.ConfigPath()
	}
	return testfile.Run(ctx, tests, o)
}

func loadTests(path string) (*config.TestFile, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil, fmt.Errorf("%s: is a directory: name its files, as in %s", path, filepath.Join(path, "*_test.yaml"))
	}
	if !isPipe(path) {
		return config.LoadTests(path)
	}
	text, err := readPipe(path, source.MaxSize)
	if err != nil {
		return nil, err
	}
	return config.ParseTests("input", text)
}

// reportTests shows the results, and returns an error with their exit code.
func reportTests(ui *console, f format, junit string, results []*testfile.Result) error {
	var errs []string // files with the same wrong configuration have the same error
	var text strings.Builder
	failed, failedFiles := 0, 0
	for _, r := range results {
		if r.Failed() > 0 || r.Error != "" {
			failedFiles++
		}
		if failed += r.Failed(); r.Error == "" {
			text.WriteString(r.Text(ui.screen))
		} else if !slices.Contains(errs, r.Error) {
			errs = append(errs, r.Error)
		}
	}
	if err := ui.show(f, map[string]any{"files": results}, func(b *strings.Builder) { b.WriteString(text.String()) }); err != nil {
		return err
	}
	for _, e := range errs {
		ui.say("%s", e)
	}
	if ui.terminal && f == formatTable && len(results) > 1 { // otherwise the last file's summary would look like the verdict
		if err := ui.println(filesVerdict(failedFiles, len(results))); err != nil {
			return err
		}
	}
	if junit != "" {
		if err := os.WriteFile(junit, testfile.JUnit(results), 0o644); err != nil {
			return fmt.Errorf("--junit: %w", err)
		}
	}
	if len(errs) > 0 {
		return &exitcode.Error{Code: exitcode.Failed}
	}
	return exitIf(failed > 0, exitcode.Found)
}

func filesVerdict(failed, all int) string {
	if failed == 0 {
		return "\n" + humanize.Count(all, "file") + " passed"
	}
	return fmt.Sprintf("\n%d of %s failed", failed, humanize.Count(all, "file"))
}
