package syntax

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// File is one file of configuration and its lines.
type File struct {
	Name  string
	Text  string
	lines []int32 // offsets at which lines start

	// For each long line, the offsets in that line after every columnsPerMark characters. See lineFrom.
	marks map[int][]int32

	services lineRange // lines that are read in parts

	// Where position was asked for last: it is asked in order, and a file may be one line of megabytes.
	lastOffset, lastLine, lastColumn int
}

// NewFile returns a file with this text, which it does not check.
func NewFile(name, text string) *File {
	s := &File{Name: name, Text: text, lines: make([]int32, 1, strings.Count(text, "\n")+1)}
	end := 0
	for line := range strings.Lines(text) {
		if len(line) > columnsPerMark {
			s.markColumns(len(s.lines), line)
		}
		end += len(line)
		if strings.HasSuffix(line, "\n") {
			s.lines = append(s.lines, int32(end))
		}
	}
	return s
}

// columnsPerMark is how many characters lineFrom has to count at most.
const columnsPerMark = 1024

// markColumns stores the marks of line n.
func (f *File) markColumns(n int, line string) {
	if f.marks == nil {
		f.marks = map[int][]int32{}
	}
	characters := 0
	for offset := range strings.TrimRight(line, "\r\n") {
		if characters > 0 && characters%columnsPerMark == 0 {
			f.marks[n] = append(f.marks[n], int32(offset))
		}
		characters++
	}
}

// lineFrom returns line n from a column on. Columns count characters, not bytes. The count begins at the nearest mark,
// because a file may be one line with thousands of values.
func (f *File) lineFrom(n, column int) string {
	text, skip := f.Line(n), column-1
	if passed := min(skip/columnsPerMark, len(f.marks[n])); passed > 0 {
		text = text[f.marks[n][passed-1]:]
		skip -= passed * columnsPerMark
	}
	for offset := range text {
		if skip == 0 {
			return text[offset:]
		}
		skip--
	}
	return ""
}

// Line returns line n, from 1, without its end; "" when there is none.
func (f *File) Line(n int) string {
	if n < 1 || n > len(f.lines) {
		return ""
	}
	from, to := f.lines[n-1], int32(len(f.Text))
	if n < len(f.lines) {
		to = f.lines[n] - 1
	}
	return strings.TrimSuffix(f.Text[from:to], "\r")
}

// position returns line and column of a byte offset.
func (f *File) position(offset int) (line, column int) {
	offset = min(max(offset, 0), len(f.Text))
	i, found := slices.BinarySearch(f.lines, int32(offset))
	if !found {
		i--
	}
	from, column := int(f.lines[i]), 1
	if f.lastLine == i+1 && f.lastOffset <= offset {
		from, column = f.lastOffset, f.lastColumn
	}
	column += utf8.RuneCountInString(f.Text[from:offset])
	f.lastOffset, f.lastLine, f.lastColumn = offset, i+1, column
	return i + 1, column
}

// LineCount returns the number of lines. What follows the last line end counts as one.
func (f *File) LineCount() int { return len(f.lines) }

// IsEmpty reports whether a YAML file has only comments and markers of documents.
func (f *File) IsEmpty() bool { return onlyComments(f.Text) }

func onlyComments(text string) bool {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") && line != "---" && line != "..." {
			return false
		}
	}
	return true
}

// LineAt returns the place of the text in a line.
func (f *File) LineAt(line int) Place {
	text := strings.TrimRight(f.Line(line), " \t")
	trimmed := strings.TrimLeft(text, " \t")
	return Place{f, line, len(text) - len(trimmed) + 1, max(1, len([]rune(trimmed)))}
}
