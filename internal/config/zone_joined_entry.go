package config

import (
	"strings"

	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// joinedEntry follows an entry of a zone file while YAML appends lines to it. It keeps only what isComplete needs, so
// that each line is read once, however long the entry becomes.
type joinedEntry struct {
	size        int // in bytes
	isDirective bool

	head    []zonelex.Word // the owner and the type, as far as they have been read
	hasData bool           // the words so far make a record

	openWord        string // stands for the beginning of a word that continues in the next line; empty: none
	openParentheses int
	closesTooMany   bool // a closing parenthesis had no partner
	inComment       bool // the rest of the entry is a comment, because YAML has removed the line breaks
}

// The values of joinedEntry.openWord.
const (
	openQuote    = `"`
	escapedBlank = `\ `
)

// isComplete reports whether the entry needs no continuation. The next line may complete an owner without a type, or an
// open quote, even if that line looks like a record.
func (j *joinedEntry) isComplete() bool {
	if j.size > maxZoneEntry { // it is refused for its length
		return false
	}
	isBalanced := j.openWord != openQuote && j.openParentheses == 0 && !j.closesTooMany
	isBlank := len(j.head) == 0
	return j.isDirective || isBalanced && (isBlank || j.hasData)
}

// add appends a line, and the blank with which YAML replaces its line break.
func (j *joinedEntry) add(line string) {
	for e := range zonelex.Entries(j.openWord + line + " ") { // a line has only one entry
		if j.size == 0 {
			j.isDirective = zoneread.IsDirective(e)
		}
		if !j.inComment {
			j.read(e)
		}
	}
	j.size += len(line) + 1
}

// read notes the words of a line, and what stands between them.
func (j *joinedEntry) read(line zonelex.Entry) {
	words, end := line.Words(), 0
	for _, w := range words {
		j.readGap(line.Text[end:w.Offset])
		end = w.Offset + len(w.Raw)
	}
	j.readGap(line.Text[end:])

	if j.openWord != "" { // the first word began in an earlier line
		words = words[1:]
	}
	j.addWords(words)

	switch {
	case line.Unmatched == '"':
		j.openWord = openQuote
	case end == len(line.Text):
		j.openWord = escapedBlank
	default:
		j.openWord = ""
	}
}

// readGap notes the parentheses and the comment in a text without words.
func (j *joinedEntry) readGap(gap string) {
	gap, _, j.inComment = strings.Cut(gap, ";")
	for _, c := range gap {
		switch {
		case c == '(':
			j.openParentheses++
		case c == ')' && j.openParentheses > 0:
			j.openParentheses--
		case c == ')':
			j.closesTooMany = true
		}
	}
}

// addWords continues the record. TTLs and classes are dropped, because a record is complete with or without them.
func (j *joinedEntry) addWords(words []zonelex.Word) {
	if j.hasData || len(words) == 0 {
		return
	}
	words = append(j.head, words...)
	record, err := (&zoneread.Reader{Origin: "."}).Split(words, true)
	j.hasData = err == nil
	j.head = words[:1]
	if record.Type.Raw != "" {
		j.head = append(j.head, record.Type)
	}
}
