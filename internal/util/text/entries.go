package text

import "strings"

// MaxEntries is how many entries the lists and maps of files in YAML or JSON may have. A parser takes some hundred bytes for each, however short it is.
const MaxEntries = 1_500_000

// CountEntries estimates how many entries the lists and maps of a text in YAML or JSON have, without parsing it: one may begin in each line, and
// after each comma or opening bracket. Commas and brackets in quotes count too, so the result is never much too small.
func CountEntries(text string) int {
	n, open := 0, true // open: the next character that is no blank begins an entry
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case ' ', '\t', '\r', ']', '}':
		case '\n', ',':
			open = true
		case '[', '{':
			if open {
				n++
			}
			open = true
		default:
			if open && (c != '#' || i > 0 && !strings.ContainsRune(" \t\n", rune(text[i-1]))) {
				n++
			}
			// After the dash of a list in a block comes its entry, which is counted only if it is such a list again.
			open = open && (c == '-' || c == '?') && startsNestedList(text[i+1:])
		}
	}
	return n
}

func startsNestedList(rest string) bool {
	next := strings.TrimLeft(rest, " \t")
	return len(next) < len(rest) && next != "" && (next[0] == '-' || next[0] == '?')
}
