package humanize

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Messages with the same cause often differ only in names and numbers. So these functions separate the names and numbers from the rest of a text.

// CauseOf returns the text with a star in place of each name and number, and a list of these. Names are words in
// quotes, and words with a dot or a digit. With hosts, IP addresses stay in the text, because faults of different
// hosts have different causes.
func CauseOf(text string, hosts bool) (rest string, names []string) {
	var b strings.Builder
	b.Grow(len(text))
	name := func(s string) {
		if _, err := netip.ParseAddr(s); err == nil && hosts {
			b.WriteString(s)
			return
		}
		names = append(names, strings.TrimSuffix(s, "."))
		b.WriteByte('*')
	}
	for text != "" {
		if word, after, ok := strings.Cut(text[1:], `"`); text[0] == '"' && ok && word != "" && !strings.ContainsAny(word, ` \`) {
			name(word)
			text = after
			continue
		}
		n := strings.IndexFunc(text, func(r rune) bool { return !inWord(r) })
		if n < 0 {
			n = len(text)
		}
		if n == 0 {
			_, n = utf8.DecodeRuneInString(text)
			b.WriteString(text[:n])
			text = text[n:]
			continue
		}
		word := text[:n]
		if _, err := netip.ParseAddr(word); err != nil { // HOST:PORT or FILE:LINE: only the part before the colon
			if colon := strings.IndexByte(word, ':'); colon >= 0 {
				word = word[:max(colon, 1)]
			}
		}
		if strings.ContainsAny(word, "0123456789") || strings.Contains(strings.Trim(word, "."), ".") {
			name(word)
		} else {
			b.WriteString(word)
		}
		text = text[len(word):]
	}
	return b.String(), names
}

func inWord(r rune) bool {
	return strings.ContainsRune(".-_:", r) || unicode.IsLetter(r) || unicode.IsDigit(r)
}

// IsAmount reports whether an element of the list from CauseOf is a number, a duration or a part of a time.
func IsAmount(s string) bool {
	if strings.Trim(s, "0123456789-TZ") == "" {
		return true
	}
	_, err := time.ParseDuration(s)
	if err != nil {
		_, err = strconv.ParseFloat(s, 64)
	}
	return err == nil
}

// DifferingName compares the names of two texts with the same cause. It returns the longest name in is that differs and is not an amount, or an empty
// text.
func DifferingName(is, was []string) string {
	best := ""
	for i, n := range is {
		if len(n) > len(best) && !IsAmount(n) && (i >= len(was) || was[i] != n) {
			best = n
		}
	}
	return best
}

// ByCause groups the texts 0 to n-1 by their cause. The groups are in the order of their first texts.
func ByCause(n int, text func(int) string) [][]int {
	at := map[string]int{}
	var out [][]int
	for i := range n {
		cause, _ := CauseOf(text(i), false)
		j, ok := at[cause]
		if !ok {
			j = len(out)
			at[cause] = j
			out = append(out, nil)
		}
		out[j] = append(out[j], i)
	}
	return out
}

const (
	MaxWhole = 3   // up to so many messages with one cause are shown one by one
	MaxNamed = 100 // maximum number of names in a combined message
)

// ListSome joins names. If there are more than most, it joins only the first ones.
func ListSome(names []string, most int) string {
	names = slices.Compact(slices.Clone(names))
	if len(names) > most {
		return strings.Join(names[:most], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}
