package unit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/process"
)

var (
	configDir = filepath.Dir(firststeps.UnitConfig)
	nodeFile  = filepath.Join(configDir, config.NodeFile)
)

// Say tells the operator of a step.
type Say func(format string, args ...any)

func checkMachine() error {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return exitcode.Usagef("systemd does not run on this machine: leave out --systemd")
	}
	if os.Geteuid() != 0 {
		return exitcode.With(exitcode.Denied, errors.New("--systemd changes files in "+configDir+" and restarts the service: run it as root"))
	}
	if direct.UnitReads(firststeps.UnitConfig) == nil {
		return errors.New("the service rota neither runs nor is enabled: run `systemctl enable rota` first")
	}
	return nil
}

// options reads a configuration as the service would.
func options() config.Options {
	return build.WithKinds(config.Options{UnitReads: direct.UnitReads(firststeps.UnitConfig), Env: direct.UnitEnv})
}

func parse(text []byte) (*config.Config, error) {
	cfg, err := config.Parse(firststeps.UnitConfig, text, options())
	switch {
	case err != nil:
		return nil, err
	case cfg.Cluster.CertFile != "":
		return nil, exitcode.Usagef("--systemd needs rota's own certificates, and %s has cluster.tls: see docs/guides/cluster.md", firststeps.UnitConfig)
	case cfg.Cluster.Election == config.Kubernetes:
		return nil, exitcode.Usagef("--systemd needs raft, and %s has election: kubernetes", firststeps.UnitConfig)
	}
	return cfg, nil
}

func systemctl(ctx context.Context, verb string) error {
	argv, err := build.CommandOf([]string{"systemctl", verb, "rota"})
	if err != nil {
		return err
	}
	out, err := process.New(1, time.Second).Run(ctx, process.Command{Argv: argv, Timeout: process.MaxTimeout})
	if err == nil && out.Code == 0 {
		return nil
	}
	if err == nil {
		line, _, _ := strings.Cut(string(out.Stderr), "\n")
		err = errors.New(strings.TrimSuffix(line, "."))
	}
	return fmt.Errorf("systemctl %s rota: %w; `journalctl -u rota` says why", verb, err)
}

// withPort adds a port to an address or host name that has none.
func withPort(address, port string) string {
	if _, _, err := net.SplitHostPort(address); err == nil || address == "" {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), port)
}

// advertiseOf returns the value of --advertise with the port that the node listens on.
func advertiseOf(flag string, own config.NodeKeys) string {
	listen := append(slices.Clone(own[config.KeyClusterListen]), config.DefaultClusterListen)
	_, port, _ := net.SplitHostPort(listen[0])
	return withPort(flag, port)
}

// advertised returns the address at which the other nodes reach this one.
func advertised(c config.Cluster, others ...string) (string, error) {
	at, err := membership.Advertised(c, others...)
	if err != nil {
		return "", exitcode.Usagef("%w. The flag --advertise ADDRESS does that", err)
	}
	return at, nil
}

// checkFree returns an error if another program listens at one of the addresses.
func checkFree(network string, addresses ...string) error {
	for _, at := range addresses {
		var socket interface{ Close() error }
		var err error
		if network == "udp" {
			socket, err = net.ListenPacket(network, at)
		} else {
			socket, err = net.Listen(network, at)
		}
		if err == nil {
			_ = socket.Close()
		} else if errors.Is(err, syscall.EADDRINUSE) { // an address that the machine lacks may come later
			return fmt.Errorf("another program listens on %s (%s)", at, strings.ToUpper(network))
		}
	}
	return nil
}

// changes are edits of the configuration that can be undone.
type changes struct{ undo []func() error }

// revert undoes all changes, the last one first.
func (c *changes) revert() (err error) {
	for _, undo := range slices.Backward(c.undo) {
		err = errors.Join(err, undo())
	}
	c.undo = nil
	return err
}

// create writes a new file. One that exists must have the same content.
func (c *changes) create(path string, mode fs.FileMode, content []byte) error {
	if _, err := os.Lstat(path); err == nil {
		if have, err := os.ReadFile(path); err != nil || !bytes.Equal(have, content) {
			return fmt.Errorf("%s exists with other content: move it away, and repeat the command", path)
		}
		return nil
	}
	if err := c.createDir(filepath.Dir(path)); err != nil {
		return err
	}
	c.undo = append(c.undo, func() error { return os.RemoveAll(path) })
	return files.WriteBytes(path, mode, content)
}

func (c *changes) createDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.createDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	c.undo = append(c.undo, func() error { return os.Remove(dir) })
	return os.Chmod(dir, 0o755) // for the unit's user, whatever the umask is
}

// replace writes a file, and returns where it has kept the old text. That is empty if there was no file.
func (c *changes) replace(path string, content []byte) (kept string, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", c.create(path, 0o644, content)
	}
	if err != nil {
		return "", err
	}
	old, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	kept = membership.OldName(path)
	if err := c.create(kept, info.Mode().Perm(), old); err != nil {
		return "", err
	}
	write := func(text []byte) error {
		if err := files.Replace(path, text); err != nil {
			return err
		}
		owner := info.Sys().(*syscall.Stat_t) // the service may read the file by its group
		return os.Chown(path, int(owner.Uid), int(owner.Gid))
	}
	if err := write(content); err != nil {
		return "", err
	}
	c.undo = append(c.undo, func() error { return write(old) })
	return kept, nil
}

// checkFlag returns an error if a flag was given that an existing configuration contradicts.
func checkFlag(flag, given, configured string) error {
	if given == "" || given == configured {
		return nil
	}
	return exitcode.Usagef("%s %s differs from the configuration that this node has: leave the flag out, or edit %s and restart rota", flag, given, nodeFile)
}
