package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/migrate"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
)

// Every input of a command has a limit, and files.ReadAll applies it. So a wrong path, such as that of a disk image,
// costs neither memory nor time.

// standardInput is what messages call the input "-".
const standardInput = "the standard input"

// readInput reads a file, a pipe or, for "-", the standard input. It refuses more than limit bytes.
func readInput(path string, limit int) ([]byte, error) {
	if isPipe(path) {
		return readPipe(path, limit)
	}
	return files.Read(path, limit)
}

// isPipe reports whether a path stands for standard input or a pipe: that of a shell for <(COMMAND), or one with a name (mkfifo).
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return path == "-" || path == "/dev/stdin" || err == nil && info.Mode()&fs.ModeNamedPipe != 0 ||
		strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/fd/")
}

// readPipe reads all that is written to a pipe. While it waits for somebody who writes, a signal ends the program.
func readPipe(path string, limit int) ([]byte, error) {
	defer exitOnSignal()()
	if path == "-" || path == "/dev/stdin" { // to open it again fails for a socket, and for another user's file
		return files.ReadAll(os.Stdin, standardInput, limit)
	}
	return files.Read(path, limit)
}

// exitOnSignal lets SIGINT and SIGTERM end the program at once, until stop is called. It is for work that no context
// can interrupt, and that leaves nothing to clean up.
func exitOnSignal() (stop func()) {
	signaled, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	cancel := context.AfterFunc(signaled, func() { os.Exit(exitcode.Failed) })
	return func() {
		cancel()
		release()
	}
}

// loadOnce reads a configuration for a command that needs it only once, so path may be a pipe.
func loadOnce(path string, o config.Options) (*config.Config, error) {
	o = build.WithKinds(o)
	if isPipe(path) {
		text, err := readPipe(path, source.MaxSize)
		if err != nil {
			return nil, err
		}
		return config.Parse("input", text, o)
	}
	cfg, err := config.Load(path, o)
	if err != nil {
		return nil, explainMissingConfig(path, explainOldConfig(path, err))
	}
	return cfg, nil
}

// noteLeftOut tells the user if a configuration was read without the file of its node.
func noteLeftOut(ui *console, path string, cfg *config.Config) error {
	if !cfg.LacksNodeFile {
		return nil
	}
	return ui.note(fmt.Sprintf("note: %s was read without %s, which does not exist here. "+
		"rota assumes a cluster, and has not checked the names, sites and addresses of its nodes\n", path, config.NodeFile))
}

// readOnce returns the text of a configuration. Like loadOnce, it also reads pipes.
func readOnce(path string) ([]byte, error) {
	b, err := readInput(path, source.MaxSize)
	if err != nil && !isPipe(path) {
		return nil, explainMissingConfig(path, err)
	}
	return b, err
}

// explainMissingConfig returns err, or an error with advice if there is no configuration at path.
func explainMissingConfig(path string, err error) error {
	if isPipe(path) {
		return errors.New("rota rereads its configuration while it runs, so standard input and pipes cannot be used: save the configuration in a file")
	}
	if _, missing := os.Stat(path); errors.Is(missing, fs.ErrNotExist) {
		return fmt.Errorf("%s: there is no such file: create it (the README has an example), or name another file with --config. "+
			"`rota demo` needs no configuration", path)
	}
	return err
}

// explainOldConfig returns err, or an error with advice if the file at path belongs to a program that `rota migrate` knows.
func explainOldConfig(path string, err error) error {
	const largest = 1 << 20 // to recognize a larger file would delay its errors by seconds
	if info, statErr := os.Stat(path); statErr != nil || !info.Mode().IsRegular() || info.Size() > largest {
		return err
	}
	text, readErr := readMigrated(path)
	if readErr != nil {
		return err
	}
	program, ok := migrate.Recognize(text)
	if !ok {
		return err
	}
	target := "rota.yaml"
	if filepath.Clean(path) == target { // the shell would empty it before it is read
		target = "new.yaml"
	}
	return fmt.Errorf("%s is not a configuration of rota, but a file of %s. To convert it: rota migrate %s %s >%s", path, program.Title, program.Name, path, target)
}

// takesNames recognizes commands with domain names as arguments.
var takesNames = regexp.MustCompile(`\b(NAME|MATCH|SERVICE|ZONE)\b`)

// acceptLetters lets people type names as they write them, such as bücher.example.org. The DNS and the API have xn--bcher-kva.example.org.
func acceptLetters(c *cobra.Command) {
	if run := c.RunE; run != nil && takesNames.MatchString(c.Use) && !strings.Contains(c.Use, "FILE") {
		c.RunE = func(c *cobra.Command, args []string) error {
			for i, a := range args {
				args[i] = config.EncodeName(a)
			}
			return run(c, args)
		}
	}
	for _, sub := range c.Commands() {
		acceptLetters(sub)
	}
}
