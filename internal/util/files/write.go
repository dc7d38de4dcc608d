package files

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write writes everything from a reader to a file that only its owner may read. After an error the old file is
// unchanged.
func Write(path string, from io.Reader) (n int64, err error) { return write(path, from, 0o600) }

// Replace changes the content of an existing file and keeps its permissions. If path is a symbolic link, its target is
// changed. After an error the old file is unchanged.
func Replace(path string, text []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	_, err = write(path, bytes.NewReader(text), info.Mode().Perm())
	return err
}

func write(path string, from io.Reader, mode fs.FileMode) (n int64, err error) {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return 0, err
	}
	n, err = io.Copy(f, from)
	if err == nil && mode != 0o600 {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return 0, errors.Join(err, os.Remove(f.Name()))
	}
	return n, nil
}

// GiveToOwnerOfDir lets a service read a private file that root has written into its directory.
func GiveToOwnerOfDir(path string) error {
	info, err := os.Stat(filepath.Dir(path))
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	return os.Lchown(path, int(info.Sys().(*syscall.Stat_t).Uid), -1)
}
