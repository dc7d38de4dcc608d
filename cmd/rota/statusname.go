package main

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
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// selected is what `rota status NAME` shows: the endpoints that NAME matches, with their services and the problems of these.
type selected struct {
	Services  []api.ServiceView  `json:"services"`
	Endpoints []api.EndpointView `json:"endpoints"`
	Problems  []api.Problem      `json:"problems"`
}

// statusOf shows the status of the services and endpoints that match.
func (a *app) statusOf(ctx context.Context, cl *client.Client, f format, match string, detailed bool) error {
	s, err := readSelected(ctx, cl, match)
	if err != nil {
		return duringOutage(err)
	}
	if err := a.show(f, s, func(b *strings.Builder) { s.write(b, match, a.now()) }); err != nil {
		return err
	}
	if detailed && slices.ContainsFunc(s.Services, isBad) {
		return &exitcode.Error{Code: exitcode.Found}
	}
	return nil
}

// isBad reports whether a service is not up although it should be, or whether its clients get something else than rota wants. A change that is about to be
// written is not bad, and neither is a dry run.
func isBad(s api.ServiceView) bool {
	return len(s.Dead) > 0 || s.Status != "up" && s.Status != "disabled" || getOther(&s) && slices.Contains([]string{"failing", "held", "frozen"}, s.Blocked)
}

// readSelected reads what matches, or everything if match is empty.
func readSelected(ctx context.Context, cl *client.Client, match string) (*selected, error) {
	s := &selected{Problems: []api.Problem{}}
	q := url.Values{}
	if match != "" {
		q.Set("match", match)
	}
	var endpoints api.List[api.EndpointView]
	err := cl.Get(ctx, "/api/v1/endpoints", q, &endpoints)
	if err != nil { // a service without endpoints matches none
		var one api.ServiceDetail
		if unknown := cl.Get(ctx, "/api/v1/services/"+url.PathEscape(match), nil, &one); unknown != nil {
			if strings.ContainsAny(match, "*/:") {
				return nil, err
			}
			return nil, unknown // it names similar services
		}
		s.Services, s.Endpoints = []api.ServiceView{one.Service}, one.Members
	} else {
		var services api.List[api.ServiceView]
		if err := cl.Get(ctx, "/api/v1/services", q, &services); err != nil {
			return nil, err
		}
		matching := map[string]bool{}
		for _, e := range endpoints.Items {
			matching[e.Service] = true
		}
		s.Endpoints = endpoints.Items
		s.Services = slices.DeleteFunc(services.Items, func(x api.ServiceView) bool { return match != "" && !matching[x.Service] })
	}
	name := ""
	if match != "" && len(s.Services) == 1 {
		name = s.Services[0].Service
	}
	problems, err := cl.Problems(ctx, name)
	if err != nil || problems == nil {
		return s, err
	}
	for _, p := range problems.Items {
		if match == "" || p.StopsVerdicts() || slices.ContainsFunc(s.Services, func(x api.ServiceView) bool { return p.Concerns(x.Service) }) {
			s.Problems = append(s.Problems, p)
		}
	}
	return s, nil
}

func (s *selected) write(b *strings.Builder, match string, now time.Time) {
	if len(s.Problems) > 0 && s.Problems[0].ClientsFail() {
		writeDead(b, &s.Problems[0], "rota status")
	}
	b.WriteString(rememberedText(s.Problems))
	if len(s.Services) == 1 {
		x := &s.Services[0]
		fmt.Fprintf(b, "%s: %s, %d of %s up\nclients get %s (ttl %d)", x.Service, serviceStatusText(*x), x.Up, humanize.Count(x.Endpoints, "endpoint"),
			cmp.Or(humanize.Few(clientsOf(x), " "), "no address"), x.TTL)
		if !x.Changed.IsZero() && !getOther(x) {
			fmt.Fprintf(b, " for %s", age(x.Changed, now))
		}
		b.WriteByte('\n')
		if getOther(x) {
			fmt.Fprintf(b, "rota wants %s: %s\n", cmp.Or(humanize.Few(x.Answer, " "), "no address"), x.Obstacle)
		}
		if text := panicText(x); text != "" {
			b.WriteString(text + "\n")
		}
		for _, note := range otherNotes(x) {
			b.WriteString(note + "\n")
		}
		if failsOnTrial(*x) {
			fmt.Fprintf(b, "%s; next: `rota check %s`\n", trialText(x), rota.ShellWord(x.Service))
			for _, reason := range x.Failing[:min(len(x.Failing), maxFailing)] {
				b.WriteString("  " + reason + "\n")
			}
		}
	} else {
		fmt.Fprintf(b, "%s is in %s\n", match, totalsText(s.Services))
	}
	b.WriteByte('\n')
	writeEndpoints(b, s.Endpoints, len(s.Services) > 1, now)
	if len(s.Problems) > 0 {
		b.WriteByte('\n')
		for i := range s.Problems {
			if p := &s.Problems[i]; strings.HasPrefix(p.Next, "rota status ") { // which this is
				p.Next = "rota explain " + rota.ShellWord(s.Services[0].Service)
			}
		}
		var text strings.Builder
		writeProblems(&text, s.Problems, now)
		b.WriteString(strings.TrimSuffix(text.String(), "\n"))
	}
	down := func(e api.EndpointView) bool {
		return e.Verdict == rota.Down && !e.Expected && e.Override == nil && !e.InAnswer
	}
	if len(s.Endpoints) > 0 &&
		!slices.ContainsFunc(s.Services, func(x api.ServiceView) bool { return len(x.Replaced) > 0 }) &&
		!slices.ContainsFunc(s.Endpoints, func(e api.EndpointView) bool { return !down(e) }) {
		fmt.Fprintf(b, "\nto keep it out of the DNS while you repair it: `rota drain %s --reason repair`\n", rota.ShellWord(match))
	}
}

// writeEndpoints writes a table of endpoints, the worst first. Endpoints with the same address and state in several services are one row.
func writeEndpoints(b *strings.Builder, endpoints []api.EndpointView, withService bool, now time.Time) {
	type row struct {
		api.EndpointView
		services int
	}
	var rows []row
	index := map[string]int{}
	for _, e := range endpoints {
		key := fmt.Sprintln(e.Endpoint, e.Verdict, e.State, e.InAnswer, e.Why)
		i, ok := index[key]
		if !ok {
			i, index[key] = len(rows), len(rows)
			rows = append(rows, row{EndpointView: e})
		}
		rows[i].services++
	}
	slices.SortStableFunc(rows, func(x, y row) int {
		return cmp.Or(cmp.Compare(endpointRank(&x.EndpointView), endpointRank(&y.EndpointView)), cmp.Compare(y.services, x.services))
	})
	t := &table{head: []string{"ENDPOINT", "STATUS", "SINCE", "LATENCY", "ANSWERED", "SERVICE"}, wide: 5}
	for i, r := range rows {
		if i == maxListed {
			t.note(fmt.Sprintf("%d more: see `rota get endpoints`", len(rows)-i))
			break
		}
		service := r.Service
		if r.services > 1 {
			service = humanize.Count(r.services, "service")
		}
		t.add(r.Endpoint.String(), endpointStatusText(&r.EndpointView), age(r.Since, now), latencyText(&r.EndpointView), answeredText(r.InAnswer), service)
		if r.Verdict != rota.Up || r.Override != nil || !r.InAnswer {
			t.note(r.Why)
		}
	}
	t.write(b, withService, true)
}

// endpointRank orders endpoints, the worst first.
func endpointRank(e *api.EndpointView) int {
	switch {
	case e.Override != nil && e.Override.Action != rota.ActionForceUp:
		return 2
	case e.Expected:
		return 4
	case e.Verdict == rota.Down:
		return 0
	case e.Verdict != rota.Up:
		return 1
	}
	return 3
}

// endpointStatusText writes the verdict of an endpoint, and its override.
func endpointStatusText(e *api.EndpointView) string {
	text := endpointVerdictText(e)
	if e.Override != nil {
		text += ", " + humanize.Emphasized(e.State)
	}
	return text
}

// endpointVerdictText writes the verdict of an endpoint, and whether it is of a check on trial.
func endpointVerdictText(e *api.EndpointView) string {
	if e.Expected {
		return "down (expected)"
	}
	text := humanize.Emphasized(e.Verdict.String())
	if e.Trial {
		text += " (on trial)"
	}
	return text
}

// latencyText writes how long the last probe took, if it was successful.
func latencyText(e *api.EndpointView) string {
	if e.Last != rota.Up && e.Last != rota.Draining {
		return string(e.Class)
	}
	return durationText(e.Took)
}
