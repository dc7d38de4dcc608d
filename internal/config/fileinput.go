package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota"
)

// fileInput reads files, and collects the problems that are found in them.
type fileInput struct {
	*report
	*recorder
	texts map[string]*source // by name
}

// newFileInput returns a fileInput that has read nothing yet.
func newFileInput(fsys filesystem) *fileInput {
	return &fileInput{
		report:   &report{said: map[Problem]bool{}, warnedOf: map[Problem]bool{}},
		recorder: newRecorder(fsys), texts: map[string]*source{},
	}
}

// err returns all errors as *Errors, or nil.
func (in *fileInput) err() error {
	if !in.failed() {
		return nil
	}
	return &Errors{Problems: in.allErrors(), More: in.more, Sources: in.recorded()}
}

// allErrors returns the errors in the order of the files and lines, with secrets hidden.
func (in *fileInput) allErrors() []Problem { return in.sorted(in.problems) }

// allWarnings returns the warnings in the same way.
func (in *fileInput) allWarnings() []Problem { return in.sorted(in.warnings) }

// allNotes returns the notes in the same way.
func (in *fileInput) allNotes() []Problem { return in.sorted(in.notes) }

// sorted sorts problems by file, in the order of reading, line and column.
func (in *fileInput) sorted(ps []Problem) []Problem {
	rank := make(map[string]int, len(in.paths()))
	for i, f := range in.paths() {
		if _, ok := rank[f]; !ok {
			rank[f] = i
		}
	}
	if len(ps) == 0 {
		return nil
	}
	for i := range ps {
		ps[i].Source, ps[i].Before = strings.Clone(ps[i].Source), strings.Clone(ps[i].Before) // they would keep the text of the file in memory
		for _, part := range in.secrets {
			hide := func(s string) string { return strings.ReplaceAll(s, part, rota.Hidden) }
			ps[i].Source, ps[i].caret = masked(ps[i].Source, ps[i].caret, hide)
			for _, t := range []*string{&ps[i].Before, &ps[i].Message, &ps[i].Hint} {
				*t = hide(*t)
			}
		}
	}
	slices.SortStableFunc(ps, func(a, b Problem) int {
		if a.File != b.File {
			if d := rank[a.File] - rank[b.File]; d != 0 {
				return d
			}
			return strings.Compare(a.File, b.File)
		}
		if a.Line != b.Line {
			return a.Line - b.Line
		}
		return a.Column - b.Column
	})
	return ps
}

// clean checks the bytes of a file and returns its text: UTF-8, without byte order mark and without characters that have no
// place in a configuration. The first fault is noted and ends the reading. limit is in bytes.
func (in *fileInput) clean(name, s string, limit int) (*source, bool) {
	whole := func(format string, args ...any) (*source, bool) {
		in.problem(Problem{File: name, Message: fmt.Sprintf(format, args...)})
		return nil, false
	}
	if len(s) > limit {
		return whole("configuration of more than %d MiB in all files together is not read", maxConfig>>20)
	}
	if strings.HasPrefix(s, "\xff\xfe") || strings.HasPrefix(s, "\xfe\xff") {
		return whole("is UTF-16; save it as UTF-8")
	}
	s = strings.TrimPrefix(s, "\ufeff")
	src := newSource(name, s)
	in.texts[name] = src
	if strings.HasPrefix(strings.TrimSpace(s), "```") {
		in.fail(place{src, 1, 1, 3}, "remove this line, and the one at the end", "a line of Markdown")
		return nil, false
	}
	for i, r := range s {
		if r >= ' ' && r < 0x7f {
			continue
		}
		bad, hint := "", "is this a text file?"
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\ufffd"):
			bad, hint = fmt.Sprintf("byte 0x%02x is not UTF-8", s[i]), "save the file as UTF-8"
		case r == 0:
			bad = "NUL byte"
		case r == '\r' && !strings.HasPrefix(s[i:], "\r\n"):
			bad, hint = "carriage return without a line feed", "save the file with the line ends of Unix or Windows"
		case r < ' ' && r != '\t' && r != '\n' && r != '\r', r == 0x7f, r >= 0x80 && r < 0xa0:
			bad = fmt.Sprintf("control character U+%04X", r)
		case r == 0xfeff:
			bad = "byte order mark inside the text"
		}
		if bad != "" {
			line, column := src.position(i)
			in.fail(place{src, line, column, 1}, hint, "%s", bad)
			return nil, false
		}
	}
	return src, true
}
