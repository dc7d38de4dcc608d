package unit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// Secret is a file beside the configuration that systemd passes to the service.
//
// Each has a drop-in of its own. One line in the unit could pass a whole directory, but systemd before 251 would not start with it.
type Secret struct{ Path, dropIn string }

// NewSecret returns the secret with this file name, if this process can add it.
func NewSecret(name string) (Secret, error) {
	s, err := secretIn(configDir, filepath.Dir(dropInFile), name)
	switch {
	case err != nil:
		return s, err
	case !direct.UnitInstalled():
		return s, errors.New("the systemd unit of rota is not installed: without it, write the secret into any file that only rota's user can read")
	case os.Geteuid() != 0:
		return s, exitcode.With(exitcode.Denied, errors.New("this changes files in "+configDir+" and the systemd unit: run it as root"))
	}
	return s, nil
}

func secretIn(dir, dropIns, name string) (Secret, error) {
	if filepath.Dir(name) == dir {
		name = filepath.Base(name)
	}
	switch {
	case !firststeps.IsSecretName(name):
		return Secret{}, exitcode.Usagef("NAME is a file in %s, such as provider.token: use letters, digits, dots, hyphens and underscores", dir)
	case slices.Contains([]string{firststeps.UnitConfig, nodeFile}, filepath.Join(configDir, name)):
		return Secret{}, exitcode.Usagef("%s is the configuration: choose another name", name)
	}
	return Secret{filepath.Join(dir, name), filepath.Join(dropIns, "secret-"+name+".conf")}, nil
}

// Exists reports whether the file has a secret.
func (s Secret) Exists() bool {
	info, err := os.Stat(s.Path)
	return err == nil && info.Size() > 0
}

// Add saves the secret, and lets systemd pass it from the next start on. Without content, the file must exist.
func (s Secret) Add(ctx context.Context, content []byte, replace bool) error {
	if err := s.write(content, replace); err != nil || !systemdRuns() {
		return err
	}
	return systemctl(ctx, "daemon-reload")
}

func (s Secret) write(content []byte, replace bool) error {
	old, err := os.ReadFile(s.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	given, exists := len(bytes.TrimSpace(content)) > 0, len(bytes.TrimSpace(old)) > 0
	switch {
	case !given && (!exists || replace):
		return exitcode.Usagef("the secret is empty: give it on the standard input")
	case given && exists && !replace && !bytes.Equal(old, content):
		return exitcode.Usagef("%s has another secret: use --force to replace it", s.Path)
	case given:
		if err := public(0o600).write(s.Path, content); err != nil {
			return err
		}
	}
	if _, err := os.Stat(filepath.Dir(s.dropIn)); err != nil {
		if err := new(changes).createDir(filepath.Dir(s.dropIn), public(0o755)); err != nil {
			return err
		}
	}
	const text = "# Written by `rota secret add`. The empty default lets rota start after the file is deleted.\n[Service]\nLoadCredential=%s:%s\nSetCredential=%[1]s:\\n\n"
	return public(0o644).write(s.dropIn, fmt.Appendf(nil, text, filepath.Base(s.Path), s.Path))
}
