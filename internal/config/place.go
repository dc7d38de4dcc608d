package config

import (
	"fmt"
	"path/filepath"
	"strings"
)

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

// path resolves a path that is written at this place: a relative one begins at the folder of the file.
func (p place) path(path string) string {
	if filepath.IsAbs(path) || p.src == nil {
		return filepath.Clean(path)
	}
	return filepath.Join(filepath.Dir(p.src.name), path)
}

// pattern is like path, for a pattern of files. The name of the folder of the file is no pattern.
func (p place) pattern(pattern string) string {
	if filepath.IsAbs(pattern) || p.src == nil {
		return filepath.Clean(pattern)
	}
	escape := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)
	return filepath.Join(escape.Replace(filepath.Dir(p.src.name)), pattern)
}
