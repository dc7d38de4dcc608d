package main

import (
	"bytes"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/memory"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/util/textfile"
)

func newConfigCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "config show|diff", Short: "Show the configuration, or compare two versions", Args: cobra.NoArgs,
		RunE: usageError("a command is missing: `rota config show` or `rota config diff OLD NEW`"),
	}
	var effective, running bool
	show := &cobra.Command{
		Use: "show [FILE]", Short: "Show the configuration, as written or with all defaults", Args: cobra.MaximumNArgs(1),
		Long: "Show the configuration file as you wrote it. With --effective, show it with all defaults filled in.",
	}
	show.Flags().BoolVar(&effective, "effective", false, "expand short forms, add defaults, hide secrets")
	show.Flags().BoolVar(&running, "running", false, "show the configuration that the daemon is using")
	show.RunE = func(cmd *cobra.Command, args []string) error {
		if running {
			if len(args) > 0 {
				return exitcode.Usagef("--running takes no FILE")
			}
			b, err := g.raw(cmd.Context(), "/api/v1/config", nil)
			if err != nil {
				return err
			}
			return ui.verbatim(string(b))
		}
		path := g.fileOrConfig(args)
		if !effective {
			b, err := readOnce(path)
			if err != nil {
				return err
			}
			_, err = ui.out.Write(textfile.Decode(b))
			return err
		}
		out, err := effectiveText(path, config.Options{NoSecrets: true, KeyNames: true})
		if err != nil {
			return err
		}
		if bytes.Contains(out, []byte(text.Hidden)) {
			if err := ui.note("warning: " + text.Hidden + " replaces a secret that is written directly in the configuration: before you use this output as a configuration, " +
				"write {file: PATH}, {env: NAME} or {credential: NAME} there, or the arguments of the command\n"); err != nil {
				return err
			}
		}
		_, err = ui.out.Write(out)
		return err
	}
	c.AddCommand(show, newConfigDiffCommand(ui))
	return c
}

func newConfigDiffCommand(ui *console) *cobra.Command {
	c := &cobra.Command{
		Use: "diff OLD NEW", Short: "Show what an edit of the configuration changes", Args: cobra.ExactArgs(2),
		Long: "Compare the effective values of two configuration files.\n\n" +
			"The command lists removed, added and changed services, each changed key with both values, and the keys " +
			"that need a restart. It needs neither the rota daemon nor the files of secrets, and it hides secrets. " +
			"Each version is read with the includes, targets and certificates of its own folder.",
		Example: "  git worktree add /tmp/main main\n  rota config diff /tmp/main/rota.yaml rota.yaml",
	}
	detailed := c.Flags().Bool("detailed-exitcode", false, "exit with 3 if the versions differ")
	c.RunE = withFormat(c, func(_ *cobra.Command, args []string, f format) error {
		memory.PreferSpeed()
		reader := config.VersionReader{Options: build.WithKinds(config.Options{})}
		old, err := readVersion(&reader, args[0])
		if err != nil {
			return err
		}
		next, err := readVersion(&reader, args[1])
		if err != nil {
			return err
		}
		if old, err = reader.Align(old); err != nil {
			return err
		}
		d := configfile.Diff(old.Config, next.Config)
		if err := d.CompareFiles(old, next); err != nil {
			return err
		}
		if err := ui.show(f, d, func(b *strings.Builder) { b.WriteString(d.Text()) }); err != nil {
			return err
		}
		return exitIf(*detailed && !d.IsEqual(), exitcode.Found)
	})
	return c
}

// readVersion is loadOnce for `rota config diff`.
func readVersion(reader *config.VersionReader, path string) (*config.Version, error) {
	text, err := readInput(path, source.MaxSize) // the advice of readOnce is about --config
	if err != nil {
		return nil, err
	}
	if isPipe(path) {
		return reader.Parse("input", text)
	}
	cfg, err := reader.Parse(path, text)
	if err != nil {
		return nil, explainOldConfig(path, err)
	}
	return cfg, nil
}

// effectiveText returns the effective configuration. Its paths are absolute, so that it means the same wherever it is saved; those in errors are as they
// were given.
func effectiveText(path string, o config.Options) ([]byte, error) {
	o = build.WithKinds(o)
	load := func(name string) (*config.Config, error) { return config.Load(name, o) }
	name := path
	if isPipe(path) {
		text, err := readPipe(path, source.MaxSize)
		if err != nil {
			return nil, err
		}
		name, load = "input", func(name string) (*config.Config, error) { return config.Parse(name, text, o) }
	}
	whole, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	cfg, err := load(whole)
	if err == nil {
		return cfg.Effective(), nil
	}
	if _, again := load(name); again != nil { // with the path as it was given
		err = again
	}
	if name == path {
		err = explainMissingConfig(path, explainOldConfig(path, err))
	}
	return nil, err
}

func newFmtCommand(ui *console, g *globals) *cobra.Command {
	var showDiff, write bool
	c := &cobra.Command{
		Use: "fmt [FILE]", Short: "Format a configuration file", Args: cobra.MaximumNArgs(1),
		Long: "Print a configuration with standard spacing. Comments, quotes, line breaks and the order of keys are preserved.",
	}
	c.Flags().BoolVar(&showDiff, "diff", false, "show the lines that would change, and exit with 1 if there are any")
	c.Flags().BoolVarP(&write, "write", "w", false, "write the file")
	c.MarkFlagsMutuallyExclusive("diff", "write")
	c.RunE = func(_ *cobra.Command, args []string) error {
		path := g.fileOrConfig(args)
		if write && path == "-" {
			return exitcode.Usagef("--write needs a file, not standard input")
		}
		old, err := readOnce(path)
		if err != nil {
			return err
		}
		text, err := config.Format(path, old)
		if err != nil {
			return err
		}
		switch {
		case showDiff:
			if bytes.Equal(old, text) {
				return nil
			}
			d := string(diff.Diff(path, textfile.Decode(old), path+" (formatted)", text))
			if d == "" {
				d = path + ": only the encoding would change, to UTF-8 without a byte order mark\n"
			}
			if err := ui.verbatim(d); err != nil {
				return err
			}
			return &exitcode.Error{Code: exitcode.Failed}
		case write:
			if bytes.Equal(old, text) {
				return nil
			}
			return files.Replace(path, text)
		}
		_, err = ui.out.Write(text)
		return err
	}
	return c
}
