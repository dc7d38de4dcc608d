package source

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/rota-dns/rota/internal/util/files"
)

// MaxSize limits the bytes of one file, and of all files of a configuration together.
const MaxSize = 16 << 20

// FS is where files are read.
type FS interface {
	// Read refuses what is not a regular file, and more than limit bytes. It never blocks on a pipe. others is what users
	// for whom a secret is not meant may do with the file (files.ExcessPermissions).
	Read(path string, limit int) (text string, others fs.FileMode, err error)
	// Version tells a file from another one in its place, and changes with most edits. An edit that leaves size and time
	// as they were is not seen.
	Version(path string) (Version, error)
	// Glob returns the files that a pattern of include names, and an error when it could not see all of them.
	Glob(pattern string) ([]string, error)
}

// Version is what the file system says of a file without reading it.
type Version struct {
	Size int64

	device, inode uint64
	time          int64
}

// Disk is the filesystem of the machine.
type Disk struct{}

// Version implements FS.
func (Disk) Version(path string) (Version, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Version{}, err
	}
	v := Version{Size: info.Size(), time: info.ModTime().UnixNano()}
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		v.device, v.inode = uint64(s.Dev), s.Ino
	}
	return v, nil
}

// Read implements FS.
func (Disk) Read(path string, limit int) (string, fs.FileMode, error) {
	// Without O_NONBLOCK, opening a named pipe waits for a writer.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "", 0, plainPathError(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", 0, plainPathError(err)
	}
	switch {
	case info.IsDir():
		return "", 0, errors.New("is a directory; name a file, which may hold include: [DIRECTORY/*.yaml]")
	case !info.Mode().IsRegular():
		return "", 0, fmt.Errorf("is no regular file (%s)", info.Mode().Type())
	case info.Size() > int64(limit):
		return "", 0, TooLarge(limit)
	}
	var all strings.Builder // not a buffer, whose text would be copied
	all.Grow(int(info.Size()))
	if _, err := io.Copy(&all, io.LimitReader(f, int64(limit)+1)); err != nil {
		return "", 0, plainPathError(err)
	}
	if all.Len() > limit {
		return "", 0, TooLarge(limit)
	}
	return all.String(), files.ExcessPermissions(info), nil
}

// TooLarge returns the error for a file of more than limit bytes. Its text follows the name of the file.
func TooLarge(limit int) error {
	if limit < 1<<20 {
		return fmt.Errorf("is larger than %d KiB, the limit", limit>>10)
	}
	return fmt.Errorf("is larger than %d MiB, the limit", limit>>20)
}

// plainPathError drops operation and path, which the problem names already, and says what to do.
func plainPathError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if p, ok := errors.AsType[*fs.PathError](err); ok {
			if target, err := os.Readlink(p.Path); err == nil {
				return fmt.Errorf("is a link to %s, which is not there", target)
			}
		}
		return errors.New("no such file")
	case errors.Is(err, fs.ErrPermission):
		return notPermitted{}
	}
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// notPermitted is fs.ErrPermission with the user.
type notPermitted struct{}

func (notPermitted) Error() string {
	return fmt.Sprintf("may not be read by this user (uid %d)", os.Getuid())
}

func (notPermitted) Unwrap() error { return fs.ErrPermission }
