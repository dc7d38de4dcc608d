package agent

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
)

// secretPrefix begins the names of variables and systemd credentials that an agent may send to endpoints. Others
// may be secrets of the agent itself.
const secretPrefix = "ROTA_SECRET_"

// secrets reads the files, variables and credentials that checks use on an agent. An agent has no configuration
// that names them, so it reads only files in dir, and variables and credentials with the prefix. If dir is empty, it
// reads no files.
func secrets(dir string) func(rota.SecretSource) ([]byte, error) {
	return func(p rota.SecretSource) ([]byte, error) {
		switch form, name, _ := strings.Cut(string(p), ":"); form {
		case "file":
			if dir == "" {
				return nil, fmt.Errorf("this agent may not read %s; put the file into a directory for secrets, and start the agent with --secrets DIR", name)
			}
			if !inside(dir, name) {
				return nil, fmt.Errorf("this agent reads only files in %s (--secrets), and %s is not in it", dir, name)
			}
		case "env", "credential":
			if !strings.HasPrefix(name, secretPrefix) {
				return nil, fmt.Errorf("this agent reads only variables and credentials with names that begin with %s, not %s", secretPrefix, name)
			}
		}
		return config.ReadPlace(p, config.Options{})
	}
}

// inside reports whether a file is in a directory or below it, after symbolic links are followed.
func inside(dir, file string) bool {
	within, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return false
	}
	real, err := filepath.EvalSymlinks(file)
	if err != nil { // the file may be missing: whoever reads it reports that
		if real, err = filepath.EvalSymlinks(filepath.Dir(file)); err != nil {
			return false
		}
	}
	rel, err := filepath.Rel(within, real)
	return err == nil && filepath.IsLocal(rel)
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
