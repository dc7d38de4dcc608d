package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The words that a filter may have after `health:`.
const (
	healthUp       = "up"
	healthDegraded = "degraded"
	healthDown     = "down"
	healthPanic    = "panic"
	healthWarmup   = "warmup"
	healthDisabled = "disabled"
	healthBad      = "bad"
)

var (
	healthWords    = []string{healthUp, healthDegraded, healthDown, healthPanic, healthWarmup, healthDisabled, healthBad}
	healthSynonyms = map[string]string{"partly": healthDegraded, "starting": healthWarmup}
)

// healthFilter has some of healthWords. It finds the rows that have one of them, or all rows if it is empty.
type healthFilter []string

func (f healthFilter) finds(ofRow ...string) bool {
	return len(f) == 0 || slices.ContainsFunc(ofRow, func(word string) bool { return slices.Contains(f, word) })
}

// cutHealth separates the terms with `health:` from the other terms of a filter.
func cutHealth(query string) (f healthFilter, rest []string, _ error) {
	for _, term := range strings.Fields(query) {
		typed, isHealth := strings.CutPrefix(strings.ToLower(term), "health:")
		switch word := cmp.Or(healthSynonyms[typed], typed); {
		case !isHealth:
			rest = append(rest, term)
		case slices.Contains(healthWords, word):
			f = append(f, word)
		default:
			return nil, nil, fmt.Errorf("health:%.40s is unknown: use up, degraded, down, panic, warmup, disabled or bad", typed)
		}
	}
	return f, rest, nil
}
