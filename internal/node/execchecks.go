package node

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/process"
)

// Limits for the programs of exec checks: how many run at once, how long they may take to end before they are killed,
// and how many bytes of stdout and of stderr are kept.
const (
	execsAtOnce = 32
	execGrace   = 100 * time.Millisecond
	execKeep    = 4 << 10
)

// execRunner runs the programs of exec checks. find returns the path of a program, or why it may not run; user returns
// who runs it.
func execRunner(find func(argv []string) (string, error), user func() string) func(context.Context, probe.ExecCommand) (probe.ExecResult, error) {
	r := process.New(execsAtOnce, execGrace)
	return func(ctx context.Context, c probe.ExecCommand) (probe.ExecResult, error) {
		program, err := find(c.Check)
		if err != nil {
			return probe.ExecResult{Code: -1}, err
		}
		argv := append([]string{program}, c.Argv[1:]...)
		out, err := r.Run(ctx, process.Command{Argv: argv, Env: c.Env, User: user(), Keep: execKeep, Timeout: c.Limit, QueueTimeout: c.Limit})
		return probe.ExecResult{
			Started: out.Started, Code: out.Code, Stdout: out.Stdout, Stderr: out.Stderr[:min(len(out.Stderr), execKeep)], Took: out.Took, HitProcessLimit: out.HitProcessLimit,
		}, err
	}
}

// nodeCommands allows the commands that are in the node's own configuration, word for word. A command that comes from
// the cluster may have been written by somebody else.
func nodeCommands(cfg func() *config.Config) func([]string) (string, error) {
	return func(argv []string) (string, error) {
		if !slices.ContainsFunc(cfg().Commands, func(own []string) bool { return slices.Equal(own, argv) }) {
			return "", fmt.Errorf("this node may not run %s: its own configuration file must have a check with exactly this command", argv[0])
		}
		found, err := commandOf(argv)
		if err != nil {
			return "", err
		}
		return found[0], nil
	}
}

// nodeProgramUser returns the user who runs programs, by the node's own configuration.
func nodeProgramUser(cfg func() *config.Config) func() string {
	return func() string { return cfg().Node.ProgramUser }
}

// execDir is the directory whose programs an agent may run for exec checks, with any arguments. If it is empty, the
// agent runs none.
type execDir string

// find returns the path of a program in the directory, or why it may not run. Only root and the agent's own user may be
// able to change the program: they must own it, its directory and all directories above, and others may not write
// there. Symbolic links are not followed.
func (d execDir) find(argv []string) (string, error) {
	if d == "" {
		return "", fmt.Errorf("this agent may not run %s: start it with --exec-dir and the directory of its programs", argv[0])
	}
	path := argv[0]
	if !filepath.IsAbs(path) {
		path = filepath.Join(string(d), path)
	}
	if filepath.Dir(path) != string(d) {
		return "", fmt.Errorf("this agent may not run %s: the program is not in %s (--exec-dir)", argv[0], string(d))
	}
	if err := d.Check(); err != nil {
		return "", err
	}
	return path, checkOwner(path, 0)
}

// Check returns what is wrong with the directory.
func (d execDir) Check() error {
	if !filepath.IsAbs(string(d)) || filepath.Clean(string(d)) != string(d) || d == "/" {
		return fmt.Errorf("%s: want the absolute path of a directory, such as /etc/rota/checks", string(d))
	}
	if err := checkOwner(string(d), fs.ModeDir); err != nil {
		return err
	}
	for above := filepath.Dir(string(d)); ; above = filepath.Dir(above) {
		// In a directory with the sticky bit, such as /tmp, others can only remove their own files.
		if err := checkOwner(above, fs.ModeDir|fs.ModeSticky); err != nil {
			return err
		}
		if above == "/" {
			return nil
		}
	}
}

// checkOwner returns an error if a file has another type than mode, belongs to another user, or is writable for others.
// A directory with the sticky bit may be writable if mode has that bit.
func checkOwner(path string, mode fs.FileMode) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	uid, ours := files.Owner(info)
	switch is := info.Mode(); {
	case is.Type() != mode.Type():
		return fmt.Errorf("%s has the wrong file type (%v): want a directory or program, not a symbolic link", path, is)
	case !ours:
		return fmt.Errorf("%s belongs to user %d: it must belong to root or to the user of this process", path, uid)
	case is&0o022 != 0 && is&mode&fs.ModeSticky == 0:
		return fmt.Errorf("%s is writable for other users (%v): chmod go-w %s", path, is, path)
	}
	return nil
}
