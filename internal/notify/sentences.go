package notify

import "strings"

// saidSentences has the sentences that a message already contains. Problems with one cause often give the same reason
// and the same advice, and the reader needs each only once.
type saidSentences map[string]bool

// onlyNew returns a text without the sentences that were said before, and remembers the others.
func (said saidSentences) onlyNew(text string) string {
	var kept []string
	for _, s := range sentencesOf(text) {
		if !said[s] {
			said[s], kept = true, append(kept, s)
		}
	}
	return strings.Join(kept, " ")
}

// sentencesOf splits a text after each full stop that is followed by a space, except within quotes and brackets.
func sentencesOf(text string) (out []string) {
	begin, depth := 0, 0
	for i, r := range text {
		switch {
		case r == '“' || r == '(':
			depth++
		case r == '”' || r == ')':
			depth = max(0, depth-1)
		case r == '.' && depth == 0 && strings.HasPrefix(text[i:], ". "):
			out = append(out, text[begin:i+1])
			begin = i + len(". ")
		}
	}
	if begin < len(text) {
		out = append(out, text[begin:])
	}
	return out
}
