// Package sandbox takes rights from this process that it does not need, for the case that somebody finds a fault in rota. systemd does the same with
// config/rota.service; this package does it without systemd. Nothing that it does can be undone, and programs that the process starts inherit it.
//
// # Files
//
//   - Giving up rights: sandbox*.go
//   - Whether the program has cgo: cgo_linux.go, nocgo_linux.go
package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Needs is what a process does besides reading files and using the network.
type Needs struct {
	Programs []string // what runs programs, in words, such as "a check of type exec"
	DataDir  string   // a directory with all that is in it; empty: none
	Files    []string // that it writes. It may also replace them, so it gets their directories
}

// Limits is what Enter has done. A nil *Limits limits nothing.
type Limits struct {
	folders  []string // the only ones where the process can write; nil: it can write everywhere
	programs bool     // programs have the rights of other programs of this user
}

// Missing returns an error for each file that was not known to Enter and cannot be written before a restart.
func (l *Limits) Missing(n Needs) (missing []error) {
	if l == nil || l.folders == nil {
		return nil
	}
	for _, path := range n.Files {
		for _, folder := range unique(foldersOf(path)) {
			if !slices.ContainsFunc(l.folders, func(allowed string) bool { return isBelow(folder, allowed) }) {
				missing = append(missing, fmt.Errorf("%s: since its start rota can write only in %s (node.sandbox)", path, strings.Join(l.folders, ", ")))
				break
			}
		}
	}
	return missing
}

// LimitsPrograms reports whether programs have fewer rights than other programs of this user.
func (l *Limits) LimitsPrograms() bool { return l != nil && !l.programs }

// isBelow reports whether a path is a directory or something in it.
func isBelow(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// systemFolders are patterns for the directories of the system and of users. Who may write in them can take over the machine or another program's data.
var systemFolders = []string{
	"/boot", "/etc", "/home", "/home/*", "/lib*", "/opt", "/root", "/run", "/usr", "/usr/*", "/usr/local/*", "/dev", "/proc", "/sys",
	"/var", "/var/cache", "/var/lib", "/var/local", "/var/log", "/var/opt", "/var/run", "/var/spool",
	"/var/home", "/var/home/*", "/var/roothome", "/var/usrlocal", "/var/usrlocal/*", // where /home, /root and /usr/local lead on systems with OSTree
}

// allowedFor returns the directories to allow, so that the process can write in dirs. Landlock allows a directory, not its path, and no right can be
// added later. But a deploy or a restore may replace the directory or one above it, or change a link on the path. So it gets the highest directory
// that it can have: for each path as it is written, and with links followed.
func allowedFor(dirs ...string) []string {
	var out []string
	for _, dir := range dirs {
		if dir, err := filepath.Abs(dir); err == nil {
			out = append(out, highestAllowed(dir), highestAllowed(followLinks(dir)))
		}
	}
	return unique(out)
}

// highestAllowed returns the highest directory of an absolute path that is below systemFolders, or the path itself if there is none.
func highestAllowed(dir string) string {
	ofSystem := func(dir string) bool {
		return dir == filepath.Dir(dir) || slices.ContainsFunc(systemFolders, func(pattern string) bool { fits, _ := filepath.Match(pattern, dir); return fits })
	}
	for !ofSystem(dir) && !ofSystem(filepath.Dir(dir)) {
		dir = filepath.Dir(dir)
	}
	return dir
}

// followLinks returns where an absolute path leads, as far as it exists.
func followLinks(path string) string {
	if found, err := filepath.EvalSymlinks(path); err == nil {
		return found
	}
	if up := filepath.Dir(path); up != path {
		return filepath.Join(followLinks(up), filepath.Base(path))
	}
	return path
}

// foldersOf returns the directories in which a file is written: where its name is, and where the file is to which the name leads.
func foldersOf(path string) []string {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil
	}
	var dirs []string
	if dir := filepath.Dir(path); dir != "/dev" { // /dev/stdout may lead to a file. Devices are not replaced
		dirs = append(dirs, dir)
	}
	if file, err := filepath.EvalSymlinks(path); err == nil && filepath.Dir(file) != "/dev" {
		dirs = append(dirs, filepath.Dir(file))
	}
	return dirs
}

// partsOf returns a directory and what links in it lead to, since somebody may have moved a part of it to another disk.
func partsOf(dir string) []string {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil
	}
	out := []string{dir}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type()&os.ModeSymlink == 0 {
			continue
		}
		target, err := filepath.EvalSymlinks(filepath.Join(dir, e.Name()))
		if err != nil {
			continue
		}
		if info, err := os.Stat(target); err == nil && !info.IsDir() {
			target = filepath.Dir(target)
		}
		out = append(out, target)
	}
	return out
}

// unique returns the directories, each once, with links followed.
func unique(dirs []string) []string {
	var out []string
	for _, d := range dirs {
		if d = followLinks(d); !slices.Contains(out, d) {
			out = append(out, d)
		}
	}
	return out
}
