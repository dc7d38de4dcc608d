package main

import (
	"bytes"
	"io"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func (a *app) fmtCommand() *cobra.Command {
	var diff, write bool
	c := &cobra.Command{
		Use: "fmt [FILE]", Short: "Format a configuration file", Args: cobra.MaximumNArgs(1),
		Long: "Print a configuration with standard spacing. Comments, quotes, line breaks and the order of keys stay.",
	}
	c.Flags().BoolVar(&diff, "diff", false, "show the lines that would change, and exit with 1 if there are any")
	c.Flags().BoolVarP(&write, "write", "w", false, "write the file")
	c.MarkFlagsMutuallyExclusive("diff", "write")
	c.RunE = func(_ *cobra.Command, args []string) error {
		path := a.configPath()
		if len(args) == 1 {
			path = args[0]
		}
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
		case diff:
			d := humanize.LineDiff(string(old), string(text))
			if d == "" {
				return nil
			}
			if _, err := io.WriteString(a.out, printable("--- "+path+"\n+++ "+path+" (formatted)\n"+d)); err != nil {
				return err
			}
			return &exitcode.Error{Code: exitcode.Failed}
		case write:
			if bytes.Equal(old, text) {
				return nil
			}
			return files.Replace(path, text)
		}
		_, err = a.out.Write(text)
		return err
	}
	return c
}
