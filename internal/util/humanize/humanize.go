// Package humanize formats numbers, times, lists and errors for people. Commands, logs and the API use it.
//
// # Files
//
//   - Numbers, times and lists: humanize.go
//   - The width of text on a terminal: width.go
//   - Errors: cause.go, networkerror.go
package humanize

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Count returns a number with a noun. what is the singular.
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// Counted returns a number with a noun and the verb that fits, such as "2 names have".
func Counted(n int, noun, singularVerb, pluralVerb string) string {
	if n == 1 {
		return Count(n, noun) + " " + singularVerb
	}
	return Count(n, noun) + " " + pluralVerb
}

// Few joins a list. If it is long, it joins only the first elements and adds the total number.
func Few(list []string, sep string) string {
	const most, shown = 4, 2
	if len(list) <= most {
		return strings.Join(list, sep)
	}
	return strings.Join(list[:shown], sep) + sep + fmt.Sprintf("… (%d)", len(list))
}

// maxListed is how many texts Listed shows.
const maxListed = 3

// Listed joins the first texts and the number of the others.
func Listed(texts []string) string {
	out := strings.Join(texts[:min(len(texts), maxListed)], "; ")
	if more := len(texts) - maxListed; more > 0 {
		out += fmt.Sprintf("; and %d more", more)
	}
	return out
}

// Span returns a duration in at most two units.
func Span(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm%s", int(d.Minutes()), nonzero(int(d.Seconds())%60, "s"))
	case d < 24*time.Hour:
		return fmt.Sprintf("%dh%s", int(d.Hours()), nonzero(int(d.Minutes())%60, "m"))
	}
	return fmt.Sprintf("%dd%s", int(d.Hours())/24, nonzero(int(d.Hours())%24, "h"))
}

func nonzero(n int, unit string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d%s", n, unit)
}

// Addresses returns the addresses as text.
func Addresses(as []netip.Addr) []string {
	out := make([]string, len(as))
	for i, a := range as {
		out[i] = a.String()
	}
	return out
}

// Emphasized writes a bad status in capitals, so that it stands out without colour.
func Emphasized(s string) string {
	switch s {
	case "down", "drain", "draining":
		return strings.ToUpper(s)
	case "maintenance":
		return "MAINT"
	case "force-down":
		return "FORCED DOWN"
	case "force-up":
		return "FORCED UP"
	}
	return s
}

// Names joins names as in a sentence. If there are more than most, it joins only the first ones and adds the number of the others.
func Names(names []string, most int) string {
	last := len(names) - 1
	switch {
	case last < 1:
		return strings.Join(names, "")
	case len(names) > most:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

var pluralVerbs = map[string]string{"is": "are", "was": "were", "has": "have"}

// Clause joins a subject and a predicate. A leading is, was or has becomes plural if the subject, as from Count or Names, names several things.
func Clause(subject, predicate string) string {
	first, _, hasNoun := strings.Cut(subject, " ")
	count, _ := strconv.Atoi(first) // 0 if it is no number
	verb, _, _ := strings.Cut(predicate, " ")
	if plural, ok := pluralVerbs[verb]; ok && (hasNoun && count > 1 || strings.Contains(subject, " and ")) {
		predicate = plural + predicate[len(verb):]
	}
	return subject + " " + predicate
}

var checkWords = strings.NewReplacer("://{}", "://ENDPOINT", "not done within ", "timeout after ")

// CheckText rewrites the names of checks and the reasons of probes in a text for somebody who has not read the configuration. Both are stored and
// compared between nodes, so they keep their form at the source.
func CheckText(s string) string { return checkWords.Replace(s) }

// Distinct keeps the first of equal texts. It changes all.
func Distinct(all []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(s string) bool {
		known := seen[s]
		seen[s] = true
		return known
	})
}

// InBrackets returns a space and the text in parentheses, or "" if the text is empty.
func InBrackets(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// OneOf lists alternatives, as in "a, b or c".
func OneOf(words []string) string {
	switch len(words) {
	case 1:
		return words[0]
	case 0:
		return "nothing"
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

// MaxInSentence is the number of endpoints, vantages or names that a sentence lists.
const MaxInSentence = 3

// InQuotes returns a person's words as an addition to a sentence, or "" if there are none.
func InQuotes(text string) string {
	if text == "" {
		return ""
	}
	return " (“" + text + "”)"
}

// Strings returns the text of each value.
func Strings[T fmt.Stringer](values []T) []string {
	out := make([]string, len(values))
	for i, x := range values {
		out[i] = x.String()
	}
	return out
}

// JoinSentences joins two texts with a space. Either may be empty.
func JoinSentences(a, b string) string { return strings.TrimSpace(a + " " + strings.TrimSpace(b)) }
