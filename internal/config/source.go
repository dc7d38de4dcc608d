package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/util/files"
)

// filesystem is where files are read. read refuses what is not a regular file and more than limit bytes, and never blocks on
// a pipe; others is what others than those whom a secret is meant for may do with the file (files.ExcessPermissions). glob returns the files that a pattern of include names, and an error when it could not see
// all of them.
//
// version tells a file from another one in its place, and before from after most changes: none is seen that leaves size and time as they were.
type filesystem interface {
	read(path string, limit int) (text string, others fs.FileMode, err error)
	version(path string) (version, error)
	glob(pattern string) ([]string, error)
}

// version is what the file system says of a file without reading it.
type version struct {
	device, inode uint64
	size, time    int64
}

// forAll is the bit of a file's mode by which everybody on the machine may read it.
const forAll fs.FileMode = 0o004

// machine is the filesystem of the machine.
type machine struct{}

func (machine) version(path string) (version, error) {
	info, err := os.Stat(path)
	if err != nil {
		return version{}, err
	}
	v := version{size: info.Size(), time: info.ModTime().UnixNano()}
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		v.device, v.inode = uint64(s.Dev), s.Ino
	}
	return v, nil
}

func (machine) read(path string, limit int) (string, fs.FileMode, error) {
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
		return "", 0, tooLarge(limit)
	}
	var all strings.Builder // not a buffer, whose text would be copied
	all.Grow(int(info.Size()))
	if _, err := io.Copy(&all, io.LimitReader(f, int64(limit)+1)); err != nil {
		return "", 0, plainPathError(err)
	}
	if all.Len() > limit {
		return "", 0, tooLarge(limit)
	}
	return all.String(), files.ExcessPermissions(info), nil
}

func tooLarge(limit int) error {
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

// source is one file of configuration and its lines.
type source struct {
	name  string
	text  string
	lines []int32 // offsets at which lines start

	services lineRange // lines that are read in parts

	// Where position was asked for last: it is asked in order, and a file may be one line of megabytes.
	lastOffset, lastLine, lastColumn int
}

func newSource(name, text string) *source {
	s := &source{name: name, text: text, lines: make([]int32, 1, strings.Count(text, "\n")+1)}
	for at := 0; ; {
		n := strings.IndexByte(text[at:], '\n')
		if n < 0 {
			return s
		}
		at += n + 1
		s.lines = append(s.lines, int32(at))
	}
}

// line returns line n, from 1, without its end; "" when there is none.
func (s *source) line(n int) string {
	if n < 1 || n > len(s.lines) {
		return ""
	}
	from, to := s.lines[n-1], int32(len(s.text))
	if n < len(s.lines) {
		to = s.lines[n] - 1
	}
	return strings.TrimSuffix(s.text[from:to], "\r")
}

// position returns line and column of a byte offset.
func (s *source) position(offset int) (line, column int) {
	offset = min(max(offset, 0), len(s.text))
	i, found := slices.BinarySearch(s.lines, int32(offset))
	if !found {
		i--
	}
	from, column := int(s.lines[i]), 1
	if s.lastLine == i+1 && s.lastOffset <= offset {
		from, column = s.lastOffset, s.lastColumn
	}
	column += utf8.RuneCountInString(s.text[from:offset])
	s.lastOffset, s.lastLine, s.lastColumn = offset, i+1, column
	return i + 1, column
}

// place is where something stands.
type place struct {
	src          *source
	line, column int
	width        int // characters; 0: as far as the quotes go
}

// maxLine bounds the lines that are shown, in bytes.
const maxLine = 4096

func (p place) String() string {
	if p.src == nil {
		return "?"
	}
	return fmt.Sprintf("%s:%d:%d", p.src.name, p.line, p.column)
}

// as says where p is to who looks at the place here: the line, and in another file the file as well.
func (p place) as(here place) string {
	if p.src != here.src {
		return p.String()
	}
	return fmt.Sprintf("line %d", p.line)
}

// problem makes a Problem that shows the place. Without a hint, a blank on the line that nobody can see to be none is the hint.
func (p place) problem(message, hint string) Problem {
	q := p.problemWithoutLines(message, hint)
	if p.src != nil {
		if line := p.src.line(p.line); len(line) <= maxLine {
			if hint == "" {
				q.Hint = p.src.falseBlank(p.line, p.line)
			}
			if p.width == 0 {
				q.Width = quotedWidth([]rune(line), p.column)
			}
			q.Source, q.caret = masked(line, p.column, mask)
		}
		if line := p.src.line(p.line - 1); len(line) <= maxLine {
			q.Before = mask(line)
		}
	}
	return q
}

// problemWithoutLines makes a Problem that only names the place.
func (p place) problemWithoutLines(message, hint string) Problem {
	q := Problem{Message: message, Hint: hint}
	if p.src != nil {
		q.File, q.Line, q.Column, q.Width = p.src.name, p.line, p.column, max(1, p.width)
	}
	return q
}

// quotedWidth returns how many characters the quoted text at column takes on its line.
func quotedWidth(line []rune, column int) int {
	if column < 1 || column > len(line) {
		return 1
	}
	rest := line[column-1:]
	q := rest[0]
	if q != '"' && q != '\'' {
		return 1
	}
	for i := 1; i < len(rest); i++ {
		switch {
		case q == '"' && rest[i] == '\\':
			i++
		case rest[i] == q && q == '\'' && i+1 < len(rest) && rest[i+1] == q:
			i++
		case rest[i] == q:
			return i + 1
		}
	}
	return len(rest)
}

// within resolves a path that stands in the file of src.
func within(src *source, path string) string {
	if filepath.IsAbs(path) || src == nil {
		return filepath.Clean(path)
	}
	return filepath.Join(filepath.Dir(src.name), path)
}
