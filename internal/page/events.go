package page

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/text"
)

// events is the page with the latest events.
type events struct {
	Heading heading
	Query   string
	Rows    []eventRow
	Older   string // address of the next page

	Incidents    []incident.Incident
	AllIncidents string // address of the page with the others
	Continued    bool   // it has only older events
}

type eventRow struct {
	At                    time.Time
	Index, Kind, By, Text string
}

// eventsOnPage is the number of events on one page.
const eventsOnPage = 100

func (s *Site) events(w http.ResponseWriter, r *http.Request) {
	f := s.frame(r, "/events")
	f.Title = "Events"
	p := &events{Heading: heading{Title: "What happened"}, Query: r.FormValue("q")}
	before, _ := strconv.ParseUint(r.FormValue("before"), 10, 64)
	words := s.eventWords(p.Query)
	p.add(s.api.Reader.Records(), words, before)
	if p.Continued = before > 0; !p.Continued {
		p.Incidents = matchingIncidents(s.incidents(r.Context(), "", 0), words)
	}
	if len(p.Incidents) > incidentsOnPage && r.FormValue("incidents") != "all" {
		p.Incidents, p.AllIncidents = p.Incidents[:incidentsOnPage], "/events?"+url.Values{"incidents": {"all"}, "q": {p.Query}}.Encode()
	}
	s.render(w, r, f, eventsPage(f, p))
}

// eventWord is a word of the filter, with what has happened to the endpoints that it finds. The texts of events and
// incidents name only a few services, so searching them is not enough.
type eventWord struct {
	*word
	*endpointsPast
	matchesEvent func(explain.Record) bool // as the MATCH of a command
}

// endpointsPast is what has happened to some endpoints. It is expensive for many endpoints, and short words often find
// the same ones, so those words share it.
type endpointsPast struct {
	ids        []rota.EndpointID
	findsEvent func(explain.Record) bool
	incidents  map[string]bool // by id
}

func (s *Site) eventWords(query string) (words []eventWord) {
	reader := s.api.Reader
	st := reader.View().State
	for _, w := range newWords(st, query) {
		ids := w.endpoints(st)
		var past *endpointsPast
		if i := slices.IndexFunc(words, func(x eventWord) bool { return slices.Equal(x.ids, ids) }); i >= 0 {
			past = words[i].endpointsPast
		} else {
			past = &endpointsPast{ids, reader.EventsAboutEndpoints(ids), reader.IncidentsAbout(ids)}
		}
		words = append(words, eventWord{w, past, reader.EventsAbout(w.match)})
	}
	return words
}

// matchingIncidents keeps the incidents that all words find.
func matchingIncidents(all []incident.Incident, words []eventWord) []incident.Incident {
	return slices.DeleteFunc(all, func(x incident.Incident) bool {
		return !allWords(words, func(w eventWord) bool {
			hasName := func(service string) bool { return w.isInName(rota.Name(service + ".")) } // it may be removed by now
			return w.incidents[x.ID] || slices.ContainsFunc(x.Services, hasName) || w.isInText(text.Hide(x.Text()))
		})
	})
}

// add adds the newest events before an index that all words find; 0 is no limit.
func (p *events) add(list []explain.Record, words []eventWord, before uint64) {
	for _, x := range slices.Backward(list) {
		if before > 0 && x.Event.Index >= before || x.Event.Kind == state.EventTick && len(x.Transitions) == 0 {
			continue
		}
		row := eventRow{x.Event.At, strconv.FormatUint(x.Event.Index, 10), string(x.Event.Kind), eventtext.Actor(x.Event.Actor), eventtext.Sentence(x)}
		// People, kinds and reasons are only words. The line for scripts has the checks, which the sentence leaves out.
		said := row.Kind + " " + row.By + " " + row.Text + " " + text.Clean(eventtext.Summary(x))
		if !allWords(words, func(w eventWord) bool { return w.isInText(said) || w.findsEvent(x) || w.matchesEvent(x) }) {
			continue
		}
		if len(p.Rows) == eventsOnPage {
			older := url.Values{"before": {p.Rows[eventsOnPage-1].Index}}
			if p.Query != "" {
				older.Set("q", p.Query)
			}
			p.Older = "/events?" + older.Encode()
			return
		}
		p.Rows = append(p.Rows, row)
	}
}
