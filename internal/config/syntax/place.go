package syntax

import (
	"fmt"
	"path/filepath"
	"strings"
)

// Place is where something stands.
type Place struct {
	File         *File
	Line, Column int
	Width        int // characters; 0: as far as the quotes go
}

// maxLine bounds the lines that are shown, in bytes.
const maxLine = 4096

func (p Place) String() string {
	if p.File == nil {
		return "?"
	}
	return fmt.Sprintf("%s:%d:%d", p.File.Name, p.Line, p.Column)
}

// SeenFrom says where p is to who looks at the place here: the line, and in another file the file as well.
func (p Place) SeenFrom(here Place) string {
	if p.File != here.File {
		return p.String()
	}
	return fmt.Sprintf("line %d", p.Line)
}

// Problem makes a Problem that shows the place. Without a hint, a blank on the line that nobody can see to be none is the hint.
func (p Place) Problem(message, hint string) Problem {
	q := p.ProblemWithoutLines(message, hint)
	if p.File != nil {
		if line := p.File.Line(p.Line); len(line) <= maxLine {
			if hint == "" {
				q.Hint = p.File.falseBlank(p.Line, p.Line)
			}
			if p.Width == 0 {
				q.Width = quotedWidth([]rune(line), p.Column)
			}
			q.Source, q.caret = masked(line, p.Column, p.File.maskOf(p.Line))
		}
		if line := p.File.Line(p.Line - 1); len(line) <= maxLine {
			q.Before = p.File.maskOf(p.Line - 1)(line)
		}
	}
	return q
}

// ProblemWithoutLines makes a Problem that only names the place.
func (p Place) ProblemWithoutLines(message, hint string) Problem {
	q := Problem{Message: message, Hint: hint}
	if p.File != nil {
		q.File, q.Line, q.Column, q.Width = p.File.Name, p.Line, p.Column, max(1, p.Width)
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

// Path resolves a path that is written at this place: a relative one begins at the folder of the file.
func (p Place) Path(path string) string {
	if filepath.IsAbs(path) || p.File == nil {
		return filepath.Clean(path)
	}
	return filepath.Join(filepath.Dir(p.File.Name), path)
}

// Pattern is like Path, for a pattern of files. The name of the folder of the file is no pattern.
func (p Place) Pattern(pattern string) string {
	if filepath.IsAbs(pattern) || p.File == nil {
		return filepath.Clean(pattern)
	}
	escape := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)
	return filepath.Join(escape.Replace(filepath.Dir(p.File.Name)), pattern)
}
