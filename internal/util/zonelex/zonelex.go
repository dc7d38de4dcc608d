// Package zonelex cuts the text of a zone file into entries and words (RFC 1035 §5.1), and leaves their meaning to
// its callers. The parser of the DNS library cannot do this: it stops at the first error, and does not tell which
// text a record came from.
package zonelex

import (
	"iter"
	"strings"
)

// Entry is a record, a directive, a comment or an empty line. It has several lines if parentheses or quotes join them.
type Entry struct {
	Text  string // with its comments and its last line break
	Line  int    // of its beginning, from 1
	Blank bool   // it has no words, and nothing is unmatched

	// Unmatched is a quote or a parenthesis without a partner, or 0. An opening one extends the entry to the end of
	// the file.
	Unmatched     byte
	UnmatchedLine int
}

// Word is a word of an entry. Blanks between quotes are part of it.
type Word struct {
	Raw    string // with its quotes and backslashes
	Line   int
	Offset int // in bytes, from the beginning of the entry
}

// Entries yields the entries of a text. Together they are the whole text.
func Entries(text string) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for rest, line := text, 1; rest != ""; {
			e := scan(rest, line, func(Word) {})
			if !yield(e) {
				return
			}
			rest, line = rest[len(e.Text):], line+strings.Count(e.Text, "\n")
		}
	}
}

// Words returns the words of the entry. They are not stored in it, because they take more memory than its text.
func (e Entry) Words() (words []Word) {
	scan(e.Text, e.Line, func(w Word) { words = append(words, w) })
	return words
}

// scan returns the first entry of a text that begins in the given line, and passes its words to found.
func scan(text string, line int, found func(Word)) Entry {
	e := Entry{Text: text, Line: line, Blank: true}
	unmatched := func(c byte, line int) { e.Unmatched, e.UnmatchedLine, e.Blank = c, line, false }
	depth, opened := 0, 0 // opened is the line of the outermost parenthesis
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\n' && depth == 0:
			e.Text = text[:i+1]
			return e
		case c == '\n':
			line++
		case c == ';':
			comment, _, _ := strings.Cut(text[i+1:], "\n")
			i += len(comment)
		case c == '(' && depth == 0:
			depth, opened = 1, line
		case c == '(':
			depth++
		case c == ')' && depth == 0:
			unmatched(c, line)
		case c == ')':
			depth--
		case !endsWord(c):
			word, isOpen := firstWord(text[i:])
			found(Word{word, line, i})
			if isOpen {
				unmatched('"', line)
				return e
			}
			e.Blank = false
			line += strings.Count(word, "\n")
			i += len(word) - 1
		}
	}
	if depth > 0 {
		unmatched('(', opened)
	}
	return e
}

// firstWord returns the word that begins a text, and whether a quote in it is never closed.
func firstWord(text string) (word string, isOpen bool) {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && !strings.HasPrefix(text[i+1:], "\n"):
			i++
		case c == '"':
			isOpen = !isOpen
		case !isOpen && endsWord(c):
			return text[:i], false
		}
	}
	return text, isOpen
}

func endsWord(c byte) bool {
	return c == ' ' || '\t' <= c && c <= '\r' || c == ';' || c == '(' || c == ')'
}
