package state

import (
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// WindowIndex finds the services that a maintenance window may name. A configuration can have a window for each server,
// so a search of all services for each window would take quadratic time.
type WindowIndex struct {
	all    ServiceList
	byWord map[string][]rota.Name // by the address or name of an endpoint, and by the name of the service; sorted
}

// NewWindowIndex reads each service once.
func NewWindowIndex(services ServiceList) WindowIndex {
	x := WindowIndex{services, map[string][]rota.Name{}}
	for v := range services.Scan() {
		x.add(v.Name.Short(), v.Name)
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			x.add(e.Address.String(), v.Name)
			x.add(e.Name.Short(), v.Name)
			x.add(e.Labels[rota.NodeLabel], v.Name)
		}
	}
	return x
}

func (x WindowIndex) add(word string, service rota.Name) {
	known := x.byWord[word]
	if isNew := len(known) == 0 || known[len(known)-1] != service; isNew {
		x.byWord[word] = append(known, service)
	}
}

// Candidates yields at least the services in which WindowMatcher accepts an endpoint, sorted. A service is valid only
// until the next service is yielded.
func (x WindowIndex) Candidates(w *rota.Window) iter.Seq[*rota.Service] {
	for _, pattern := range w.Match { // An endpoint must match all patterns, so any of them can choose the candidates.
		if word, ok := wordOf(pattern); ok {
			return x.servicesWith(word)
		}
	}
	return x.all.Scan()
}

func (x WindowIndex) servicesWith(word string) iter.Seq[*rota.Service] {
	return func(yield func(*rota.Service) bool) {
		for _, name := range x.byWord[word] {
			if !yield(x.all.Service(name)) {
				return
			}
		}
	}
}

// wordOf returns the address or name with which a pattern ends. Sites, labels and wildcards have none.
func wordOf(pattern string) (string, bool) {
	if strings.HasPrefix(pattern, "site:") || strings.HasPrefix(pattern, "label:") {
		return "", false
	}
	if _, endpoint, ok := strings.Cut(pattern, "/"); ok {
		pattern = endpoint
	}
	if a, err := netip.ParseAddr(pattern); err == nil {
		return a.String(), true
	}
	name, ok := parseHost(pattern)
	return name.Short(), ok
}
