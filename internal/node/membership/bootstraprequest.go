package membership

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Empty files in the data directory that act like --bootstrap and --anew at the next start. Unlike a flag in the unit, they are lost together with the
// data, so a node with a new disk does not begin a second cluster. Only their existence counts: the service cannot read what root writes.
const (
	bootstrapFile = "bootstrap"
	anewFile      = "bootstrap-anew"
)

// RequestBootstrap makes the node of a data directory create a cluster at its next start.
func RequestBootstrap(dir string, anew bool) error {
	if err := CancelBootstrap(dir); err != nil {
		return err
	}
	name := bootstrapFile
	if anew {
		name = anewFile
	}
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // O_EXCL follows no link
	if err != nil {
		return err
	}
	return f.Close()
}

// CancelBootstrap undoes RequestBootstrap.
func CancelBootstrap(dir string) error {
	for _, name := range []string{bootstrapFile, anewFile} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// BootstrapRequested reports whether RequestBootstrap waits for a start.
func BootstrapRequested(dir string) bool {
	return has(dir, bootstrapFile) || has(dir, anewFile)
}

// IsMember reports whether the node of a data directory has created or joined a cluster. It changes nothing there.
func IsMember(dir string) bool {
	certified, _ := exists(CertificateFiles(dir).Cert)
	return certified || CountKnownNodes(dir) > 0
}

func has(dir, name string) bool {
	found, _ := exists(filepath.Join(dir, name))
	return found
}
