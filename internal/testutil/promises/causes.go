package promises

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"text/tabwriter"
)

// Verdict is a story with its breaches.
type Verdict struct {
	Story    string
	Layout   string
	Events   []string
	Breaches []Breach
}

// Cause is a known reason why rota breaks promises.
type Cause struct {
	Title    string
	Promises []Promise

	// The story must have one of Events, and one of With. These are patterns for path.Match.
	Events, With []string
	Layouts      []string
	Names        []string // an empty list, here and above, restricts nothing
}

func (c Cause) covers(v Verdict, b Breach) bool {
	isInStory := anyMatches(c.Events, v.Events...) && anyMatches(c.With, v.Events...) && anyMatches(c.Layouts, v.Layout)
	return isInStory && slices.Contains(c.Promises, b.Promise) && anyMatches(c.Names, b.Name)
}

func anyMatches(patterns []string, values ...string) bool {
	for _, pattern := range patterns {
		for _, value := range values {
			if matches, _ := path.Match(pattern, value); matches { // a wrong pattern shows as a cause that is not needed
				return true
			}
		}
	}
	return len(patterns) == 0
}

// Causes is a list of known causes. The first cause that covers a breach counts.
type Causes []Cause

const unknownCause = "NO KNOWN CAUSE"

func (all Causes) titleOf(v Verdict, b Breach) string {
	if i := slices.IndexFunc(all, func(c Cause) bool { return c.covers(v, b) }); i >= 0 {
		return all[i].Title
	}
	return unknownCause
}

// Unexplained returns the breaches of a story that no cause covers.
func (all Causes) Unexplained(v Verdict) []Breach {
	return slices.DeleteFunc(slices.Clone(v.Breaches), func(b Breach) bool { return all.titleOf(v, b) != unknownCause })
}

// Unneeded returns the titles of the causes that explain no breach.
func (all Causes) Unneeded(verdicts []Verdict) (titles []string) {
	needed := map[string]bool{}
	for row := range all.storiesByRow(verdicts) {
		needed[row.cause] = true
	}
	for _, c := range all {
		if !needed[c.Title] {
			titles = append(titles, c.Title)
		}
	}
	return titles
}

type tableRow struct {
	promise Promise
	cause   string
}

func (all Causes) storiesByRow(verdicts []Verdict) map[tableRow][]string {
	stories := map[tableRow][]string{}
	for _, v := range verdicts {
		for _, b := range v.Breaches {
			row := tableRow{b.Promise, all.titleOf(v, b)}
			if !slices.Contains(stories[row], v.Story) {
				stories[row] = append(stories[row], v.Story)
			}
		}
	}
	return stories
}

// Table returns the broken promises by cause, with the number of stories and one example.
func (all Causes) Table(verdicts []Verdict) string {
	stories := all.storiesByRow(verdicts)
	rows := slices.SortedFunc(maps.Keys(stories), func(a, b tableRow) int {
		return cmp.Or(int(a.promise-b.promise), len(stories[b])-len(stories[a]), cmp.Compare(a.cause, b.cause))
	})
	var out strings.Builder
	table := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PROMISE\tSTORIES\tCAUSE\tFOR EXAMPLE")
	for _, row := range rows {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\n", row.promise, len(stories[row]), row.cause, slices.Min(stories[row]))
	}
	_ = table.Flush() // a strings.Builder cannot fail
	flawless := slices.DeleteFunc(slices.Clone(verdicts), func(v Verdict) bool { return len(v.Breaches) > 0 })
	fmt.Fprintf(&out, "%d of %d stories keep all promises.\n", len(flawless), len(verdicts))
	return out.String()
}
