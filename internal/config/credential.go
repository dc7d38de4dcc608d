package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
)

// unitFolder has the secrets that config/rota.service passes to its user, who may not read root's files: the file NAME as the credential NAME.
// Both are the same secret, so a process reads the one that it can. Then one configuration works under the unit and in root's commands.
const unitFolder = "/etc/rota"

// secretFile returns where this process reads a file with a secret.
func (o *Options) secretFile(path string) string {
	dir, passed := o.Env("CREDENTIALS_DIRECTORY")
	if !passed || o.NoSecrets || filepath.Dir(path) != unitFolder {
		return path
	}
	if _, _, err := o.filesystem.Read(path, maxPEM); !errors.Is(err, fs.ErrPermission) {
		return path
	}
	credential := filepath.Join(dir, filepath.Base(path))
	if text, _, _ := o.filesystem.Read(credential, maxPEM); strings.TrimSpace(text) == "" { // the unit's default: there was no file at the start
		return path
	}
	return credential
}

// credentialFile returns where this process reads a credential, and false if it has no such place.
func (o *Options) credentialFile(name string) (string, bool) {
	if dir, passed := o.Env("CREDENTIALS_DIRECTORY"); passed {
		return filepath.Join(dir, name), true
	}
	path := filepath.Join(unitFolder, name)
	_, _, err := o.filesystem.Read(path, maxPEM)
	return path, err == nil || errors.Is(err, fs.ErrPermission)
}

// credentialHint says how to pass a file that the user of a unit may not read. form is how the configuration names a credential, with %s for its name.
func (o *Options) credentialHint(path, form string, err error) string {
	if _, passed := o.Env("CREDENTIALS_DIRECTORY"); !passed || !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	name := filepath.Base(path)
	if filepath.Dir(path) == unitFolder {
		return fmt.Sprintf("run `rota secret add %s` if you have not yet; in any case, restart rota afterwards", name)
	}
	return fmt.Sprintf("add LoadCredential=%s:%s with `systemctl edit rota`, write %s, and restart rota", name, path, fmt.Sprintf(form, name))
}

// checkUnitReads refuses a secret that root has read, and with which the systemd unit would not start.
func (in *input) checkUnitReads(at syntax.Place, path string, others fs.FileMode, asCredential bool) {
	if in.o.UnitReads == nil || others&forAll != 0 && !asCredential || in.o.UnitReads(path, asCredential) {
		return
	}
	hint := fmt.Sprintf("run `rota secret add %s`", filepath.Base(path))
	if filepath.Dir(path) != unitFolder {
		hint = "move it to " + unitFolder + ", and " + hint
	}
	in.Fail(at, hint, "rota could not start: the systemd unit does not pass %s to its user", path)
}
