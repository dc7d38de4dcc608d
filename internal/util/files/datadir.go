package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// IdentityFile is in the data directory of each node that has run.
const IdentityFile = "identity.json"

// privateDir is the data directory inside a volume that everyone may write.
const privateDir = "rota-private"

// DataDir returns the directory with the data of a node that was configured with dir. That is dir itself, unless everyone may write it and it
// belongs to another user, so that rota cannot change its mode. Volumes of containers are like this: an emptyDir of Kubernetes is root's and has
// the mode 0777. Then it is a subdirectory. Data stays where it is when the mode changes later, or when another user asks.
func DataDir(dir string) string {
	private := filepath.Join(dir, privateDir)
	if _, err := os.Lstat(filepath.Join(dir, IdentityFile)); dir == "" || err == nil {
		return dir
	}
	if _, err := os.Lstat(private); err == nil {
		return private
	}
	if info, err := os.Stat(dir); err == nil && isWorldWritable(info) && !isOwn(info) {
		return private
	}
	return dir
}

// MakeDataDir creates a result of DataDir if it is missing. It returns an error if anyone could have changed what is in it.
func MakeDataDir(dir string) error {
	if dir == "" {
		return errors.New("no data directory is configured")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if filepath.Base(dir) == privateDir { // anyone may have made it before rota did
		entry, err := os.Lstat(dir)
		if err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
		if uid, _ := Owner(entry); !entry.IsDir() || !isOwn(entry) {
			return fmt.Errorf("data directory %s is a link or belongs to another user (%d), and anyone may have made it: run rota as that user, "+
				"or write another node.data_dir in the configuration", dir, uid)
		}
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if isWorldWritable(info) {
		return fmt.Errorf("data directory %s is writable for everyone (mode %04o), so anyone could change the state: as its owner, run chmod 700 %s",
			dir, info.Mode().Perm(), dir)
	}
	return nil
}

func isWorldWritable(info fs.FileInfo) bool { return info.IsDir() && info.Mode().Perm()&0o002 != 0 }

func isOwn(info fs.FileInfo) bool {
	uid, _ := Owner(info)
	return uid == os.Geteuid()
}
