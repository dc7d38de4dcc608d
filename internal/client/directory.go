package client

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
)

// The data directories of a node that somebody started in the current folder, and of the service, which has its own from systemd.
const (
	localData   = "rota-data"
	serviceData = "/var/lib/rota"
)

// presence is what is known of the node of a data directory.
type presence int

const (
	noNode      presence = iota // there is no socket
	foreignNode                 // the directory may be somebody else's
	closedNode                  // this user may not use it
	deadNode                    // nobody answers on its socket
	runningNode                 // somebody takes connections
)

// whichNode says whether a command that names no node is meant for the one in the current folder or for the service, and whether who typed
// it may have meant the other. The service comes first.
func whichNode(here, service presence) (isHere, doubtful bool) {
	switch {
	case service == runningNode:
		return false, here == runningNode || here == deadNode || here == foreignNode
	case here == runningNode || here == deadNode:
		return true, false
	case service != noNode:
		return false, here == foreignNode
	}
	return true, false
}

// Directory is the data directory of the rota on this machine that a command is for. An error is why there is none that could be trusted.
type Directory struct {
	Path  string
	Doubt string // which of two nodes is asked; empty: there is no doubt

	whyGuessed func() error // nil: the directory is no guess
}

// WhyGuessed returns why the configuration does not say where the directory is, or nil. The usual places are tried
// then, because the command may not need the configuration. WhyGuessed may read the whole configuration, so call it
// only to explain why no node answers.
func (d Directory) WhyGuessed() error {
	if d.whyGuessed == nil {
		return nil
	}
	return d.whyGuessed()
}

// IsStopped reports whether the socket of the directory is missing or refuses connections.
func (d Directory) IsStopped() bool {
	p := presenceOf(d.Path)
	return p == noNode || p == deadNode
}

// DataDirectory takes --data-dir, else what the configuration says, else that of the service or of a node of this user's in the current folder.
func (o Options) DataDirectory() (Directory, error) {
	d, err := o.namedDirectory()
	d.Path = files.DataDir(d.Path)
	return d, err
}

func (o Options) namedDirectory() (Directory, error) {
	if o.DataDir != "" {
		return Directory{Path: o.DataDir}, nil
	}
	configured, whyGuessed := o.configuredDataDir()
	if configured == "" {
		configured, _, _ = strings.Cut(o.Getenv("STATE_DIRECTORY"), ":") // systemd lists all directories of the unit
	}
	here := func() (presence, error) {
		if err := files.CheckOwner(localData, o.invoker()...); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return foreignNode, err
		}
		return presenceOf(localData), nil
	}
	if configured != "" {
		if !o.configNamed() && presenceOf(configured) == closedNode {
			if at, _ := here(); at == runningNode {
				return Directory{Path: localData, whyGuessed: whyGuessed}, nil
			}
		}
		return Directory{Path: configured, whyGuessed: whyGuessed}, nil
	}
	service := cmp.Or(o.ServiceDir, serviceData)
	at, whose := here()
	isHere, doubtful := whichNode(at, o.presenceOfService(service))
	out := Directory{Path: service, whyGuessed: whyGuessed}
	switch {
	case isHere && at == foreignNode:
		return out, exitcode.With(exitcode.Denied, fmt.Errorf("%w; if that node is meant, name it by --data-dir %s", whose, localData))
	case isHere:
		out.Path = localData
	case doubtful && at == foreignNode:
		out.Doubt = fmt.Sprintf("this asks the service (%s), not the node in this folder, for %v; to ask that node anyway, use --data-dir %s", service, whose, localData)
	case doubtful && at == runningNode:
		out.Doubt = fmt.Sprintf("this asks the service (%s), not the node in this folder; to ask that node, use --data-dir %s", service, localData)
	case doubtful:
		out.Doubt = fmt.Sprintf("this asks the service (%s): the node in this folder (%s) does not run", service, localData)
	}
	return out, nil
}

// presenceOfService is presenceOf for the service. One that was stopped has no socket, but a command with its configuration is still for it.
func (o Options) presenceOfService(dir string) presence {
	p := presenceOf(dir)
	if _, err := os.Stat(dir); p == noNode && err == nil && o.ConfigPath() == serviceConfig {
		return deadNode
	}
	return p
}

// startCommand returns the command that starts the node of a data directory.
func startCommand(dir string) string {
	if _, err := os.Stat("/run/systemd/system"); err == nil && dir == serviceData { // as sd_booted(3) finds systemd
		return "systemctl start rota"
	}
	return "rota run"
}

// presenceOf finds out whether a node answers on the socket of a data directory.
func presenceOf(dir string) presence {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: api.FindSocket(dir), Net: "unix"})
	switch {
	case err == nil:
		_ = c.Close()
	case errors.Is(err, fs.ErrNotExist):
		return noNode
	case errors.Is(err, fs.ErrPermission):
		return closedNode
	case errors.Is(err, syscall.ECONNREFUSED):
		return deadNode
	}
	return runningNode
}

// invoker is the user who became root by sudo, if somebody did: his files are trusted like those of root.
func (o Options) invoker() []int {
	if uid, err := strconv.Atoi(o.Getenv("SUDO_UID")); err == nil && os.Geteuid() == 0 {
		return []int{uid}
	}
	return nil
}

// configNamed reports whether the configuration file was named, and not found.
func (o Options) configNamed() bool { return o.Config != "" || o.Getenv("ROTA_CONFIG") != "" }

// largeConfig is the size from which on a configuration is not read whole to say that it has errors: with 100,000
// services that takes seconds.
const largeConfig = 1 << 20

// configuredDataDir returns the data directory that the configuration names, or else Directory.whyGuessed. Both are
// empty if there is no file and none was named. A file in the current folder counts only if it is nobody else's.
func (o Options) configuredDataDir() (dir string, whyGuessed func() error) {
	path := o.ConfigPath()
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) && !o.configNamed() {
		return "", nil
	}
	if err == nil {
		err = o.CheckConfigOwner(path)
	}
	if err != nil {
		return "", func() error { return err }
	}
	read := config.Options{Checks: probe.Kinds(), Publishers: o.Publishers, Receivers: notify.Kinds(), NoSecrets: true}
	if dir := config.DataDir(path, read); dir != "" || info.Size() > largeConfig {
		return dir, nil
	}
	return "", sync.OnceValue(func() error {
		if _, err := config.Load(path, read); err != nil {
			return fmt.Errorf("%s has errors, which `rota validate` shows", path)
		}
		return nil
	})
}

// CheckConfigOwner says why a configuration that was found in the current folder may be somebody else's.
func (o Options) CheckConfigOwner(path string) error {
	if o.configNamed() || path != localConfig {
		return nil
	}
	if err := files.CheckOwner(path, o.invoker()...); err != nil {
		return fmt.Errorf("%w; if it is meant, name it by --config %s", err, path)
	}
	return nil
}

// ConfigPath is the configuration file: --config, else ROTA_CONFIG, else the system's when it exists, else the one here.
func (o Options) ConfigPath() string {
	if p := cmp.Or(o.Config, o.Getenv("ROTA_CONFIG")); p != "" {
		return p
	}
	if _, err := os.Stat(serviceConfig); err == nil {
		return serviceConfig
	}
	return localConfig
}

// The configurations in the current folder, and of the service.
const (
	localConfig   = "rota.yaml"
	serviceConfig = "/etc/rota/rota.yaml"
)

// LocalDirectory returns the data directory of the node, also if it does not run. It returns an error if the command line names a node elsewhere,
// or if there is no node here.
func (o Options) LocalDirectory() (string, error) {
	var dir Directory
	if addr := cmp.Or(o.Addr, o.Getenv("ROTA_ADDR")); addr == "" {
		var err error
		if dir, err = o.DataDirectory(); err != nil {
			return "", err
		}
	} else if path, local := strings.CutPrefix(addr, "unix://"); local && filepath.Base(path) == api.SocketName {
		dir.Path = filepath.Dir(path)
	} else {
		return "", errors.New("--addr names a node on another machine")
	}
	_, err := os.Stat(filepath.Join(dir.Path, api.SocketName))
	if err != nil && dir.WhyGuessed() != nil {
		return "", dir.WhyGuessed()
	}
	_, err = os.Stat(dir.Path)
	return dir.Path, err
}
