package view

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Selection is what `rota status NAME` shows: the endpoints that NAME matches, with their services and the problems of these.
type Selection struct {
	Services  []status.ServiceView  `json:"services"`
	Endpoints []status.EndpointView `json:"endpoints"`
	Problems  []problem.Problem     `json:"problems"`

	Failover *status.ServiceFailover `json:"failover,omitempty"` // nil: several services match
	Drains   []api.HostDrain         `json:"drains,omitempty"`   // of the matching endpoints; see ReadDrains

	Screen *Screen `json:"-"` // of the person who reads the text; nil: a script may read it
}

// ReadSelection reads what matches, or everything if match is empty.
func ReadSelection(ctx context.Context, cl *client.Client, match string) (*Selection, error) {
	s := &Selection{Problems: []problem.Problem{}}
	q := client.Query(map[string]string{"match": match})
	var endpoints api.List[status.EndpointView]
	err := cl.Get(ctx, "/api/v1/endpoints", q, &endpoints)
	if err != nil { // a service without endpoints matches none
		var one status.ServiceDetail
		if unknown := cl.Get(ctx, "/api/v1/services/"+url.PathEscape(match), nil, &one); unknown != nil {
			if strings.ContainsAny(match, "*/:") {
				return nil, err
			}
			return nil, unknown // it names similar services
		}
		s.Services, s.Endpoints = []status.ServiceView{one.Service}, one.Members
	} else {
		var services api.List[status.ServiceView]
		if err := cl.Get(ctx, "/api/v1/services", q, &services); err != nil {
			return nil, err
		}
		matching := map[string]bool{}
		for _, e := range endpoints.Items {
			matching[e.Service] = true
		}
		s.Endpoints = endpoints.Items
		s.Services = slices.DeleteFunc(services.Items, func(x status.ServiceView) bool { return match != "" && !matching[x.Service] })
	}
	name := ""
	if match != "" && len(s.Services) == 1 {
		name = s.Services[0].Service
		if s.Failover, err = readFailover(ctx, cl, name); err != nil {
			return nil, err
		}
	}
	problems, err := cl.Problems(ctx, name)
	if err != nil {
		return s, err
	}
	for _, p := range problems.Items {
		if match == "" || len(affected(&p, s.Services)) > 0 {
			s.Problems = append(s.Problems, p)
		}
	}
	return s, nil
}

// ReadDrains adds whether the hosts of the endpoints are safe to stop. It sends no request if none is taken out.
func (s *Selection) ReadDrains(ctx context.Context, cl *client.Client, match string) {
	if slices.ContainsFunc(s.Endpoints, func(e status.EndpointView) bool { return e.Override.TakesOut() }) {
		s.Drains = readDrains(ctx, cl, match)
	}
}

// Write writes the selection. match is what the user asked for.
func (s *Selection) Write(b *strings.Builder, match string, hints Hints, now time.Time) {
	if s.Screen != nil {
		s.writeForPeople(b, match, hints, now)
	} else {
		s.writeForScripts(b, match, hints, now)
	}
	if len(s.Drains) > 0 {
		b.WriteByte('\n')
		writeDrains(b, s.Drains, *cmp.Or(s.Screen, &Screen{}), hints)
	}
	s.writeDrainAdvice(b, match, hints)
}

// writeForPeople says each thing once: what clients get, what is wrong, and then the endpoints.
func (s *Selection) writeForPeople(b *strings.Builder, match string, hints Hints, now time.Time) {
	if !status.ProtectsAll(s.Problems) {
		b.WriteString(RememberedText(s.Problems))
	}
	if len(s.Services) == 1 {
		x := &s.Services[0]
		writeAnswer(b, x, x.Label(), now)
		if explained := slices.ContainsFunc(s.Problems, func(p problem.Problem) bool { return p.Gets != "" }); !explained {
			writeNotes(b, x, hints)
		} else {
			writeNotesBesideProblem(b, x)
		}
	} else {
		services := humanize.Count(len(s.Services), "service")
		fmt.Fprintf(b, "%s is in %s: %s\n", match, services, status.CountLabels(s.Services))
	}
	b.WriteByte('\n')
	writeCauses(b, asCauses(status.Ranked(s.listedProblems())), *s.Screen, hints, now)
	writeEndpoints(b, s.Endpoints, len(s.Services) > 1, *s.Screen, hints, now)
	if len(s.Services) == 1 && !s.Services[0].Served.Gets.IsOutage() { // during an outage, "not ready" repeats its cause
		writeFailover(b, s.Failover, *s.Screen)
	}
}

func (s *Selection) writeForScripts(b *strings.Builder, match string, hints Hints, now time.Time) {
	if len(s.Problems) > 0 {
		writeFailure(b, &s.Problems[0], s.Problems[0].Word(), "rota status", hints)
	}
	b.WriteString(RememberedText(s.Problems))
	if len(s.Services) == 1 {
		writeAnswer(b, &s.Services[0], ServiceStatusText(s.Services[0]), now)
		writeNotes(b, &s.Services[0], hints)
	} else {
		fmt.Fprintf(b, "%s is in %s\n", match, TotalsText(s.Services))
	}
	b.WriteByte('\n')
	writeEndpoints(b, s.Endpoints, len(s.Services) > 1, Screen{}, hints, now)
	if problems := s.listedProblems(); len(problems) > 0 {
		var text strings.Builder
		writeProblems(&text, problems, Screen{}, hints, now)
		b.WriteString("\n" + strings.TrimSuffix(text.String(), "\n"))
	}
	writeFailover(b, s.Failover, Screen{})
}

// writeAnswer writes the state of a service, and what its clients get.
func writeAnswer(b *strings.Builder, x *status.ServiceView, state string, now time.Time) {
	answer := "clients get " + status.WithUntouched(humanize.Few(x.ShownClients(), " "), x.Untouched) + status.ByPlace(x.Place, x.ShownClients())
	if x.ClientsUnknown() {
		answer = status.WantedText(cmp.Or(humanize.Few(x.ShownWanted(), " "), "no address"))
	}
	ttl := max(x.TTL, x.Served.TTL) // A provider may have raised the configured TTL.
	fmt.Fprintf(b, "%s: %s, %d of %s up\n%s (ttl %d)", x.Service, state, x.Up, humanize.Count(x.Endpoints, "endpoint"), answer, ttl)
	if !x.Changed.IsZero() && !x.ClientsGetOther() {
		fmt.Fprintf(b, " for %s", Age(x.LastChange(), now))
	}
	b.WriteByte('\n')
}

// writeNotes writes what is unusual about the answer of a service.
func writeNotes(b *strings.Builder, x *status.ServiceView, hints Hints) {
	notes := wantedNote(x)
	if x.ClientsUnknown() {
		notes = []string{cmp.Or(x.Obstacle, "rota receives no records from the DNS")}
	}
	if text := panicText(x); text != "" {
		notes = append(notes, text)
	}
	for _, note := range append(notes, otherNotes(x)...) {
		b.WriteString(note + "\n")
	}
	if x.FailsOnTrial {
		fmt.Fprintf(b, "%s; next: `%s`\n", trialText(x), hints.Command("rota check "+text.ShellWord(x.Service)))
		for _, reason := range x.Failing[:min(len(x.Failing), maxFailing)] {
			b.WriteString("  " + reason + "\n")
		}
	}
}

// writeNotesBesideProblem writes the notes that a problem of the service does not repeat.
func writeNotesBesideProblem(b *strings.Builder, x *status.ServiceView) {
	if x.Shift != nil && x.Shift.Runs() {
		b.WriteString(x.Shift.Text + "\n")
	}
	for _, cut := range x.Cuts {
		b.WriteString(cut.String() + "\n")
	}
}

// listedProblems returns the problems that no other part of the output shows.
func (s *Selection) listedProblems() []problem.Problem {
	problems := slices.Clone(s.Problems)
	if s.Failover != nil { // it shows the same
		problems = slices.DeleteFunc(problems, func(p problem.Problem) bool { return p.IsUnready() })
	}
	for i := range problems {
		if p := &problems[i]; strings.HasPrefix(p.Next, "rota status ") { // which this is
			p.Next = "rota explain " + text.ShellWord(s.Services[0].Service)
		}
	}
	return problems
}

// writeDrainAdvice suggests a drain if all selected endpoints have failed and are out of the answers.
func (s *Selection) writeDrainAdvice(b *strings.Builder, match string, hints Hints) {
	down := func(e status.EndpointView) bool {
		return e.Verdict == rota.Down && !e.Expected && e.Override == nil && !e.InAnswer
	}
	if len(s.Endpoints) > 0 &&
		!slices.ContainsFunc(s.Services, func(x status.ServiceView) bool { return len(x.Replaced) > 0 }) &&
		!slices.ContainsFunc(s.Endpoints, func(e status.EndpointView) bool { return !down(e) }) {
		fmt.Fprintf(b, "\nto keep it out of the DNS while you repair it: `%s`\n", hints.Command("rota drain "+text.ShellWord(match)+" --reason repair"))
	}
}

// writeEndpoints writes a table of endpoints, the worst first. Endpoints with the same address and state in several services are one row.
func writeEndpoints(b *strings.Builder, endpoints []status.EndpointView, withService bool, screen Screen, hints Hints, now time.Time) {
	type row struct {
		status.EndpointView
		services int
	}
	var rows []row
	index := map[string]int{}
	for _, e := range endpoints {
		key := fmt.Sprintln(e.Endpoint, e.Verdict, e.State, answeredCell(&e), e.Why)
		i, ok := index[key]
		if !ok {
			i, index[key] = len(rows), len(rows)
			rows = append(rows, row{EndpointView: e})
		}
		rows[i].services++
	}
	slices.SortStableFunc(rows, func(x, y row) int {
		return cmp.Or(cmp.Compare(EndpointRank(&x.EndpointView), EndpointRank(&y.EndpointView)), cmp.Compare(y.services, x.services))
	})
	t := &Table{
		Head: []string{"ENDPOINT", "STATUS", "SINCE", "LATENCY", "ANSWERED", "SERVICE"}, Wide: 5,
		Screen: screen, Spare: []string{"LATENCY", "SINCE"},
	}
	for i, r := range rows {
		if i == MaxListed {
			t.Note(fmt.Sprintf("%d more: see `%s`", len(rows)-i, hints.Command("rota get endpoints")))
			break
		}
		service := r.Service
		if r.services > 1 {
			service = humanize.Count(r.services, "service")
		}
		name := r.AddressText()
		if r.Alias && name != r.Name {
			name = r.Name + " at " + name
		}
		t.Add(name, EndpointStatusText(&r.EndpointView), Age(r.Since, now), LatencyText(&r.EndpointView), answeredCell(&r.EndpointView), service)
		isAnswered := r.InAnswer && !r.Omitted
		if r.Verdict != rota.Up || r.Override != nil || !isAnswered {
			t.Note(r.Why)
		}
	}
	t.Write(b, withService, true)
}

// answeredCell says whether clients get an endpoint. If that is not known, it says whether rota wants them to.
func answeredCell(e *status.EndpointView) string {
	switch {
	case e.InDNS == status.InDNSYes, e.InDNS == status.InDNSNo:
		return string(e.InDNS)
	case e.InAnswer && !e.Omitted && !e.Untouched:
		return "wanted"
	}
	return string(status.InDNSUnknown)
}
