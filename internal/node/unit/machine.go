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
	"github.com/rota-dns/rota/internal/util/process"
)

var (
	configDir = filepath.Dir(firststeps.UnitConfig)
	nodeFile  = filepath.Join(configDir, config.NodeFile)
)

const dropInFile = "/etc/systemd/system/rota.service.d/join.conf"

// Say tells the operator of a step.
type Say func(format string, args ...any)

func systemdRuns() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

func checkMachine() error {
	if !systemdRuns() {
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

// options reads a configuration as the service would. So the variables of root's shell do not count.
func options() config.Options {
	env := direct.UnitEnvironment()
	return build.WithKinds(config.Options{UnitReads: direct.UnitReads(firststeps.UnitConfig), Env: func(name string) (string, bool) {
		value, ok := env[name]
		return value, ok
	}})
}

// variablesAdvice says where a variable must be set, if an error is about one.
func variablesAdvice(err error) error {
	if !strings.Contains(err.Error(), "variable") {
		return err
	}
	return fmt.Errorf("%w\nThe service has only the variables of its unit: set them with `systemctl edit rota`, as Environment= or EnvironmentFile= below [Service]", err)
}

func parse(text []byte) (*config.Config, error) {
	cfg, err := config.Parse(firststeps.UnitConfig, text, options())
	switch {
	case err != nil:
		return nil, variablesAdvice(err)
	case cfg.Cluster.CertFile != "":
		return nil, exitcode.Usagef("--systemd needs rota's own certificates, and %s has cluster.tls: see docs/guides/cluster.md", firststeps.UnitConfig)
	case cfg.Cluster.Election == config.Kubernetes:
		return nil, exitcode.Usagef("--systemd needs raft, and %s has election: kubernetes", firststeps.UnitConfig)
	}
	return cfg, nil
}

// Systemctl runs systemctl, and returns its output.
func Systemctl(ctx context.Context, args ...string) (string, error) {
	argv, err := build.CommandOf(append([]string{"systemctl"}, args...))
	if err != nil {
		return "", err
	}
	command := process.Command{Argv: argv, Timeout: process.MaxTimeout, Keep: process.MaxKeep}
	out, err := process.New(1, time.Second).Run(ctx, command)
	if err == nil && out.Code != 0 {
		line, _, _ := strings.Cut(string(out.Stderr), "\n")
		err = errors.New(strings.TrimSuffix(line, "."))
	}
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w", strings.Join(args, " "), err)
	}
	return string(out.Stdout), nil
}

// systemctl gives systemd an order that concerns rota.service.
func systemctl(ctx context.Context, args ...string) error {
	if _, err := Systemctl(ctx, args...); err != nil {
		return fmt.Errorf("%w; `journalctl -u rota` says why", err)
	}
	return nil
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
func (c *changes) create(path string, a access, content []byte) error {
	if _, err := os.Lstat(path); err == nil {
		if have, err := os.ReadFile(path); err != nil || !bytes.Equal(have, content) {
			return fmt.Errorf("%s exists with other content: move it away, and repeat the command", path)
		}
		return c.permit(path, a)
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		if err := c.createDir(filepath.Dir(path), public(0o755)); err != nil {
			return err
		}
	}
	c.undo = append(c.undo, func() error { return os.RemoveAll(path) })
	return a.write(path, content)
}

// createDir makes a directory, or changes the access to the one that exists.
func (c *changes) createDir(dir string, a access) error {
	switch err := os.Mkdir(dir, 0o700); {
	case errors.Is(err, fs.ErrExist):
		return c.permit(dir, a)
	case err != nil:
		return err
	}
	c.undo = append(c.undo, func() error { return os.Remove(dir) })
	return a.set(dir)
}

// permit changes the access to a file or directory.
func (c *changes) permit(path string, a access) error {
	old, err := accessOf(path)
	if err != nil || old == a {
		return err
	}
	c.undo = append(c.undo, func() error { return old.set(path) })
	return a.set(path)
}

// replace writes a file, and returns where it has kept the old text. That is empty if there was no file.
func (c *changes) replace(path string, a access, content []byte) (kept string, err error) {
	was, err := accessOf(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", c.create(path, a, content)
	}
	if err != nil {
		return "", err
	}
	old, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	kept = membership.OldName(path)
	if err := c.create(kept, was, old); err != nil {
		return "", err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return "", err
	}
	c.undo = append(c.undo, func() error { return was.write(path, old) })
	return kept, a.write(path, content)
}

// checkFlag returns an error if a flag was given that an existing configuration contradicts.
func checkFlag(flag, given, configured, file string) error {
	if given == "" || given == configured {
		return nil
	}
	return exitcode.Usagef("%s %s differs from the configuration that this node has: leave the flag out, or edit %s and restart rota", flag, given, file)
}
