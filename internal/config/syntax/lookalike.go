package syntax

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/util/text"
)

// Word processors and web pages put characters in the place of blanks, hyphens and quotes that look the same and mean something else.

// IsDash reports whether a character is a dash or minus sign, and no hyphen.
func IsDash(r rune) bool { return r != '-' && unicode.Is(unicode.Pd, r) || r == 0x2212 }

// IsTypographic reports whether a character is a quote or apostrophe as word processors make them of ' and ".
func IsTypographic(r rune) bool {
	return r >= 0x80 && unicode.In(r, unicode.Pi, unicode.Pf) || r == 0x201a || r == 0x201e
}

// inQuotes reports whether a text begins and ends with typographic quotes.
func inQuotes(s string) bool {
	first, _ := utf8.DecodeRuneInString(s)
	last, n := utf8.DecodeLastRuneInString(s)
	return IsTypographic(first) && IsTypographic(last) && len(s) > n
}

// PlainRune returns a character as it was before a word processor changed it; -1: nothing was there.
func PlainRune(r rune) rune {
	switch {
	case IsDash(r):
		return '-'
	case IsTypographic(r), text.FalseBlank(r) != "":
		return -1
	}
	return r
}

// Lookalike names the first character of a text that a word processor or web page put there, with what is wrong with it. It is empty when there is none.
func Lookalike(s string) string {
	for _, r := range s {
		switch {
		case r < 0x80:
		case text.FalseBlank(r) != "":
			return fmt.Sprintf("a %s, U+%04X", text.FalseBlank(r), r)
		case IsDash(r):
			return fmt.Sprintf("a dash, U+%04X, where only a hyphen can stand", r)
		case IsTypographic(r):
			return fmt.Sprintf("a typographic quote, U+%04X", r)
		}
	}
	return ""
}

// falseBlank names the first false blank on some lines, comments aside, and what to do. It is empty when there is none.
func (f *File) falseBlank(from, to int) string {
	for n := from; n <= to; n++ {
		column := 0
		line, _, _ := strings.Cut(f.Line(n), " #")
		for _, r := range line {
			column++
			if name := text.FalseBlank(r); name != "" {
				return fmt.Sprintf("line %d, column %d holds a %s, U+%04X: write an ordinary space or nothing there", n, column, name, r)
			}
		}
	}
	return ""
}

// WarnOfLookalikes warns of a key or value that has a character of which nobody sees that it is part of it.
func (r *Report) WarnOfLookalikes(at Place, s string, quoted bool) {
	switch i := strings.IndexFunc(s, func(c rune) bool { return text.FalseBlank(c) != "" }); {
	case i >= 0:
		c, _ := utf8.DecodeRuneInString(s[i:])
		r.Warn(at, "write an ordinary space or nothing there", "a %s, U+%04X, is part of this text", text.FalseBlank(c), c)
	case !quoted && inQuotes(s):
		c, _ := utf8.DecodeRuneInString(s)
		r.Warn(at, `write " or ' around the text`, "a typographic quote, U+%04X, is no quote in YAML, but part of this text", c)
	}
}
