package source

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// Bounds of what one pattern of include may search.
const (
	maxListed  = 50_000 // entries of folders
	maxFolders = 32     // folders below one another that ** enters
)

// matches is what a pattern of include found.
type matches struct {
	paths   []string // sorted
	trouble string   // why it could not see all; empty: it could
}

func match(fsys FS, pattern string) (matches, error) {
	paths, err := fsys.Glob(pattern)
	if err != nil {
		return matches{trouble: err.Error()}, err
	}
	slices.Sort(paths)
	return matches{paths: slices.Compact(paths)}, nil
}

// Glob finds files as a shell does. * does not match hidden files, nor what editors leave beside a file. ** alone between slashes stands for
// any number of folders, none included; it follows links. Every folder that the pattern leads through has to be readable, and to be there unless
// it is named below a wildcard: sites/*/conf.d asks for those that sites have.
func (Disk) Glob(pattern string) ([]string, error) {
	folder, rest := ".", pattern
	if filepath.IsAbs(pattern) {
		folder, rest = "/", strings.TrimPrefix(pattern, "/")
	}
	parts := strings.Split(rest, "/")
	if _, err := filepath.Match(pattern, ""); err != nil {
		return nil, err
	}
	if parts[len(parts)-1] == "**" {
		parts = append(parts, "*")
	}
	parts = slices.CompactFunc(parts, func(a, b string) bool { return a == "**" && b == "**" })
	s := &search{deep: slices.Contains(parts, "**")}
	err := s.in(folder, parts)
	return s.found, err
}

// search is one run of glob.
type search struct {
	deep   bool // the pattern has **: a folder that its last part matches is no file that was meant
	wild   bool // a wildcard led here
	found  []string
	listed int // entries of folders so far
}

// in finds what the parts of a pattern match in a folder.
func (s *search) in(folder string, parts []string) error {
	part, rest := parts[0], parts[1:]
	if part == "**" {
		return s.below(folder, rest, nil)
	}
	if name, ok := literal(part); ok {
		path := filepath.Join(folder, name)
		if len(rest) > 0 {
			if _, err := os.Lstat(path); s.wild && errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return s.in(path, rest)
		}
		if _, err := os.Stat(folder); err != nil {
			return folderError(folder, err)
		}
		if _, err := os.Lstat(path); err == nil {
			s.found = append(s.found, path)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return folderError(folder, err)
		}
		return nil
	}
	entries, err := s.list(folder)
	if err != nil {
		return err
	}
	defer func(was bool) { s.wild = was }(s.wild)
	s.wild = true
	for _, e := range entries {
		if ok, err := filepath.Match(part, e.Name()); err != nil || !ok || passedOver(e.Name(), part) {
			continue
		}
		path := filepath.Join(folder, e.Name())
		if len(rest) == 0 && !s.deep {
			s.found = append(s.found, path)
			continue
		}
		info, err := os.Stat(path)
		switch {
		case len(rest) == 0 && (err != nil || !info.IsDir()): // a file that cannot be read is refused when it is read
			s.found = append(s.found, path)
		case err != nil:
			return folderError(path, err)
		case len(rest) > 0 && info.IsDir():
			if err := s.in(path, rest); err != nil {
				return err
			}
		}
	}
	return nil
}

// below finds what the parts match in a folder and in all folders below it; above are those that led here.
func (s *search) below(folder string, parts []string, above []fs.FileInfo) error {
	here, err := os.Stat(folder)
	switch {
	case err != nil:
		return folderError(folder, err)
	case slices.ContainsFunc(above, func(i fs.FileInfo) bool { return os.SameFile(i, here) }):
		return fmt.Errorf("folder %s leads back to a folder above it, by a link: remove the link", folder)
	case len(above) == maxFolders:
		return fmt.Errorf("folder %s is more than %d folders deep, which ** does not enter", folder, maxFolders)
	}
	defer func(was bool) { s.wild = was }(s.wild)
	s.wild = s.wild || len(above) > 0
	if err := s.in(folder, parts); err != nil {
		return err
	}
	entries, err := s.list(folder)
	if err != nil {
		return err
	}
	above = append(slices.Clip(above), here)
	for _, e := range entries {
		link := e.Type()&fs.ModeSymlink != 0
		if !e.IsDir() && !link || passedOver(e.Name(), "**") {
			continue
		}
		path := filepath.Join(folder, e.Name())
		if link {
			// A link that leads nowhere may have been to a folder, whose files are unknown then.
			if info, err := os.Stat(path); err != nil {
				return folderError(path, err)
			} else if !info.IsDir() {
				continue
			}
		}
		if err := s.below(path, parts, above); err != nil {
			return err
		}
	}
	return nil
}

// Lost says which folder is gone that a pattern names below a wildcard, of those that files of s were included from. It may have been moved or
// unmounted, and its services would leave the DNS. Where the folder above it is gone as well, somebody removed both.
func (s Files) Lost(next Files) error {
	for pattern, was := range s.globs {
		now, ok := next.globs[pattern]
		if _, named := literal(filepath.Base(filepath.Dir(pattern))); !ok || !named {
			continue
		}
		for _, path := range was.paths {
			folder := filepath.Dir(path)
			if slices.Contains(now.paths, path) {
				continue
			}
			if _, err := os.Lstat(folder); !errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if _, err := os.Stat(filepath.Dir(folder)); err == nil {
				return fmt.Errorf("include %s: %w", pattern, folderError(folder, fs.ErrNotExist))
			}
		}
	}
	return nil
}

// list returns what is in a folder. Without O_NONBLOCK, opening a named pipe in its place could wait for ever.
func (s *search) list(folder string) ([]fs.DirEntry, error) {
	f, err := os.OpenFile(folder, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, folderError(folder, err)
	}
	defer f.Close()
	entries, err := f.ReadDir(maxListed - s.listed + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, folderError(folder, err)
	}
	if s.listed += len(entries); s.listed > maxListed {
		return nil, fmt.Errorf("the folders that it searches hold more than %d files: give the configuration folders of its own", maxListed)
	}
	return entries, nil
}

// folderError says why a folder cannot be searched, and what to do.
func folderError(folder string, err error) error {
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("%s is no folder", folder)
	case errors.Is(err, fs.ErrNotExist):
		if target, err := os.Readlink(folder); err == nil {
			return fmt.Errorf("folder %s is a link to %s, which is not there: put that back, or remove the link", folder, target)
		}
		return missingFolder(folder)
	}
	return fmt.Errorf("folder %s: %w", folder, plainPathError(err))
}

// missingFolder is fs.ErrNotExist with advice.
type missingFolder string

func (f missingFolder) Error() string {
	return "folder " + string(f) + " is not there: put it back, or make an empty one if nothing is to be included"
}

func (missingFolder) Unwrap() error { return fs.ErrNotExist }

// literal returns the name that a part of a pattern stands for when it can match only that one.
func literal(part string) (string, bool) {
	var name strings.Builder
	for i := 0; i < len(part); i++ {
		switch c := part[i]; {
		case strings.IndexByte("*?[", c) >= 0:
			return "", false
		case c == '\\' && i+1 < len(part):
			i++
		}
		name.WriteByte(part[i])
	}
	return name.String(), true
}

// leftover matches the end of names that editors, version control and package managers give to copies and remains of a file.
var leftover = regexp.MustCompile(`(?i)(~|,v|\.(bak|old|orig|rej|save|tmp|swp|swo|swx|(dpkg|ucf)-[a-z]+|rpm(new|save|orig)|pac(new|save|orig)))$`)

// passedOver reports whether a part of a pattern leaves out a name that it would match: a hidden one, as in a shell, and a copy of a file (a.yaml~,
// #a.yaml#, a.yaml.dpkg-old). A part that begins or ends with the same characters means them.
func passedOver(name, part string) bool {
	end := leftover.FindString(name)
	return name[0] == '.' && part[0] != '.' || name == "lost+found" || // of a file system, which root alone may read
		end != "" && !strings.HasSuffix(part, end) ||
		name[0] == '#' && strings.HasSuffix(name, "#") && part[0] != '#'
}
