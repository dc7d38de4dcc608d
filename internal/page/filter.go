package page

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// maxFilter limits the text of a filter, in characters, as the field on the page does.
const maxFilter = 300

// word is a word in the filter of any page. It finds what it selects as the MATCH of a command. Somebody may still be
// typing, so it also finds whatever contains it. A complete address is no such part: 192.0.2.1 is not 192.0.2.10.
type word struct {
	match   string                   // for the API
	lower   string                   // as it was typed, in lower case
	encoded string                   // lower, in the form in which the state has names
	address netip.Addr               // valid if the word is a complete address
	inText  *regexp.Regexp           // finds that address in a text
	named   map[rota.EndpointID]bool // what a command would select
}

func newWord(st *state.State, typed string) *word {
	w := &word{match: config.EncodeName(asConfigured(st, typed)), lower: strings.ToLower(typed), named: map[rota.EndpointID]bool{}}
	w.encoded = strings.ToLower(w.match)
	ids, _ := st.Matcher().Match(w.match) // most words name no endpoint
	for _, id := range ids {
		w.named[id] = true
	}
	address, err := netip.ParseAddr(typed)
	isPrefix := strings.HasSuffix(typed, "::") // a valid address, but people type it on the way to another address
	if err != nil || isPrefix {
		return w
	}
	before, after := `(^|[^0-9])`, `($|[^0-9])`
	if address.Is6() {
		before, after = `(^|[^0-9a-f:])`, `:?($|[^0-9a-f:])`
	}
	w.address = address.WithZone("")
	w.inText = regexp.MustCompile(before + regexp.QuoteMeta(w.address.String()) + after)
	return w
}

// asConfigured returns a term with `site:` or `label:` in the spelling of the configuration, and other terms unchanged.
// Commands distinguish upper and lower case in these terms, but a filter ignores case unless two spellings exist.
func asConfigured(st *state.State, term string) string {
	kind, typed, _ := strings.Cut(term, ":")
	kind = strings.ToLower(kind)
	if typed == "" || kind != "site" && kind != "label" {
		return term
	}
	spellings := map[string]bool{}
	note := func(site string, labels map[string]string) {
		if kind == "site" && strings.EqualFold(site, typed) {
			spellings[site] = true
		}
		for key, value := range labels {
			if kind == "label" && strings.EqualFold(key+"="+value, typed) {
				spellings[key+"="+value] = true
			}
		}
	}
	for svc := range st.ServiceList().Scan() {
		note("", svc.Labels)
		for i := range svc.Endpoints {
			note(svc.Endpoints[i].Site, svc.Endpoints[i].Labels)
		}
	}
	if len(spellings) == 1 {
		return kind + ":" + slices.Collect(maps.Keys(spellings))[0]
	}
	return kind + ":" + typed
}

// newWords returns the different words of a filter, whose text it cuts to maxFilter.
func newWords(st *state.State, query string) (words []*word) {
	typed := []rune(query)
	for _, field := range humanize.Distinct(strings.Fields(string(typed[:min(len(typed), maxFilter)]))) {
		words = append(words, newWord(st, field))
	}
	return words
}

// allWords reports whether each word finds something.
func allWords[W any](words []W, finds func(W) bool) bool {
	return !slices.ContainsFunc(words, func(w W) bool { return !finds(w) })
}

func (w *word) isInText(text string) bool {
	text = strings.ToLower(text)
	if w.address.IsValid() {
		return strings.Contains(text, w.address.String()) && w.inText.MatchString(text)
	}
	return strings.Contains(text, w.lower) || strings.Contains(text, w.encoded)
}

// isInName searches a name with its final dot. A part of a label in Unicode is no part of the encoded label.
func (w *word) isInName(n rota.Name) bool {
	isUnicode := w.encoded != w.lower
	return w.isInText(string(n)) || isUnicode && w.isInText(config.DecodeName(string(n)))
}

func (w *word) isInAddress(a netip.Addr) bool {
	if w.address.IsValid() {
		return a == w.address
	}
	return strings.Contains(a.String(), w.lower)
}

// findsEndpoint reports whether a command would select an endpoint, or the word is in its address or its host name.
func (w *word) findsEndpoint(service rota.Name, e *rota.Endpoint) bool {
	return w.named[rota.EndpointID{Service: service, Address: e.Address}] || w.isInAddress(e.Address) || w.isInName(e.Name)
}

// endpoints returns the endpoints that the word finds, and those of the services that have it in their names.
func (w *word) endpoints(st *state.State) (ids []rota.EndpointID) {
	for svc := range st.ServiceList().Scan() {
		all := w.isInName(svc.Name)
		for i := range svc.Endpoints {
			if e := &svc.Endpoints[i]; all || w.findsEndpoint(svc.Name, e) {
				ids = append(ids, rota.EndpointID{Service: svc.Name, Address: e.Address})
			}
		}
	}
	return ids
}
