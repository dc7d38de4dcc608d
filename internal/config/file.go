package config

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// source is one file of configuration and its lines.
type source struct {
	name  string
	text  string
	lines []int32 // offsets at which lines start

	services lineRange // lines that are read in parts

	// Where position was asked for last: it is asked in order, and a file may be one line of megabytes.
	lastOffset, lastLine, lastColumn int
}

// newSource returns a file with this text, which it does not check.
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

// lineCount returns the number of lines. What follows the last line end counts as one.
func (s *source) lineCount() int { return len(s.lines) }

// isEmpty reports whether a YAML file has only comments and markers of documents.
func (s *source) isEmpty() bool { return onlyComments(s.text) }

func onlyComments(text string) bool {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") && line != "---" && line != "..." {
			return false
		}
	}
	return true
}

// lineAt returns the place of the text in a line.
func (s *source) lineAt(line int) place {
	text := strings.TrimRight(s.line(line), " \t")
	trimmed := strings.TrimLeft(text, " \t")
	return place{s, line, len(text) - len(trimmed) + 1, max(1, len([]rune(trimmed)))}
}
