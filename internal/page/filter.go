package page

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
)

// maxFilter limits the text of a filter, in bytes.
const maxFilter = 300

// filter selects services, such as `health:down site:ams shop`. All terms have to match.
type filter struct {
	text   string
	states []string // of services, as in the API; empty: all
	site   string
	labels []string              // KEY=VALUE
	words  []string              // lower case, each is part of the name, an address, the zone or a publisher
	owners map[ownedAddress]bool // of the words that are addresses
}

// ownedAddress is an address, as it was typed, and the name of a service that has an endpoint with it.
type ownedAddress struct{ Address, Service string }

// healthWords are the words for the states of a service that a filter may have after `health:`.
var healthWords = map[string][]string{
	"up": {"up"}, "partly": {"degraded"}, "degraded": {"degraded"}, "down": {"down", "empty"}, "panic": {"panic"},
	"warmup": {"warmup"}, "starting": {"warmup"}, "disabled": {"disabled"}, "bad": {"panic", "down", "empty", "degraded", "warmup"},
}

func parseFilter(text string) (filter, error) {
	f := filter{text: strings.Join(strings.Fields(text), " ")}
	if len(text) > maxFilter {
		return filter{}, fmt.Errorf("the filter is too long: use at most %d bytes", maxFilter)
	}
	for _, term := range strings.Fields(text) {
		key, value, ok := strings.Cut(term, ":")
		switch key = strings.ToLower(key); {
		case ok && key == "health":
			states, known := healthWords[strings.ToLower(value)]
			if !known {
				return f, fmt.Errorf("health:%s is unknown: use up, degraded, down, panic, warmup, disabled or bad", value)
			}
			f.states = append(f.states, states...)
		case ok && key == "site":
			if f.site != "" {
				return f, fmt.Errorf("the filter can name only one site")
			}
			f.site = value
		case ok && key == "label":
			if !strings.Contains(value, "=") {
				return f, fmt.Errorf("label:%s is incomplete: use label:KEY=VALUE", value)
			}
			f.labels = append(f.labels, value)
		default: // also IPv6 addresses
			f.words = append(f.words, strings.ToLower(term))
		}
	}
	return f, nil
}

// input returns the part of the filter that the API applies.
func (f filter) input() *api.FilterInput {
	in := &api.FilterInput{Label: f.labels}
	if f.site != "" {
		in.Match = "site:" + f.site
	}
	return in
}

// matches applies the rest of the filter.
func (f filter) matches(s *status.ServiceView) bool {
	if len(f.states) > 0 && !slices.Contains(f.states, s.Status) {
		return false
	}
	for _, w := range f.words {
		has := func(text string) bool { return strings.Contains(strings.ToLower(text), w) }
		if !has(s.Service) && !slices.ContainsFunc(s.Answer, has) && !has(s.Zone) && !slices.ContainsFunc(s.Publish, has) && !has(s.Status) && !has(s.Label()) &&
			!f.owners[ownedAddress{w, s.Service}] {
			return false
		}
	}
	return true
}
