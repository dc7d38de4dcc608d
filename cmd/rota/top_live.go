package main

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// topKeys is the line that explains the keys of `rota top`.
const topKeys = "q: quit   a: hide or show what is up   n: sort by name or severity"

// lines returns what a person sees in a window. A height of 0 has no limit, and no keys are explained.
//
// The problems get at most half of the rows, and the failing servers a third. The names get the other rows, and the
// servers that work get only what the names leave.
func (s *screen) lines(window view.Screen, now time.Time) []string {
	out := fittedLines(window, window.Paragraph("", text.Clean(s.headline())))
	if window.Height > 0 {
		out = append(out, now.UTC().Format("15:04:05Z")+"  "+topKeys)
	}
	room := cmp.Or(window.Height, math.MaxInt) - len(out)
	servers, failing := s.servers()
	serverPart := func(count, room int) []string {
		return fitPart(count, room, "server", func(n int) []string {
			if explained := serverLines(servers[:n], true, window, now); n == count && len(explained) < room {
				return explained
			}
			return serverLines(servers[:n], false, window, now) // the reasons must not take the row of another server
		})
	}
	problems, services := s.otherProblems(), s.services()

	problemRows := fitPart(len(problems), room/2, "problem", func(n int) []string { return topProblemLines(problems[:n], window, now) })
	serverRows := serverPart(failing, room/3)
	room -= len(problemRows) + len(serverRows)
	nameRows := fitPart(len(services), room, "name", func(n int) []string {
		return fittedLines(window, topServiceTable(services[:n], window, (*status.ServiceView).Label, shortAnswer, now).Lines()...)
	})
	if spare := room - len(nameRows); spare > 0 {
		serverRows = serverPart(len(servers), len(serverRows)+spare)
	}
	return clip(slices.Concat(out, problemRows, serverRows, nameRows), window)
}

// headline returns the headline of `rota status`. A selection of services has only its totals.
func (s *screen) headline() string {
	switch {
	case s.failure != nil:
		return "NO ANSWER, this may be out of date: " + s.failure.Error()
	case s.state.digest != nil:
		return view.HeadlineText(s.state.digest.Headline)
	}
	services := humanize.Count(len(s.state.Services), "service")
	return view.RememberedText(s.state.Problems) + services + ": " + status.CountLabels(s.state.Services)
}

// fitPart returns a blank line and as many entries as have room, and counts the others. first writes the first n entries.
func fitPart(count, room int, noun string, first func(n int) []string) []string {
	if count == 0 {
		return nil
	}
	for n := min(count, room); n >= 0; n-- {
		part := append([]string{""}, first(n)...)
		if n < count {
			part = append(part, "… "+humanize.Count(count-n, "more "+noun))
		}
		if len(part) <= room {
			return part
		}
	}
	return nil
}

// fittedLines fits texts to a window, and returns their lines.
func fittedLines(window view.Screen, texts ...string) (out []string) {
	for line := range strings.Lines(window.Fit(strings.Join(texts, "\n"))) {
		out = append(out, strings.TrimSuffix(line, "\n"))
	}
	return out
}

// clip cuts off what still does not fit, because a line that the terminal wraps would move the whole screen.
func clip(lines []string, window view.Screen) []string {
	if window.Height == 0 {
		return lines
	}
	lines = lines[:min(len(lines), window.Height)]
	for i, line := range lines {
		if window.Width > 0 && humanize.Width(line) > window.Width {
			lines[i] = humanize.Shorten(line, window.Width-1)
		}
	}
	return lines
}

// otherProblems returns the problems that say more than the rows of the failing servers.
func (s *screen) otherProblems() []problem.Problem {
	return slices.DeleteFunc(slices.Clone(s.state.Problems), func(p problem.Problem) bool {
		return p.Kind == problem.KindDegraded && p.Level != problem.LevelOutage
	})
}

// topProblemLines writes the beginning of each problem. `rota status` has the whole text.
func topProblemLines(problems []problem.Problem, window view.Screen, now time.Time) (out []string) {
	const mostLines, more = 2, " …"
	narrower := view.Screen{Width: max(window.Width-humanize.Width(more), 0)}
	for i := range problems {
		p := &problems[i]
		lines := fittedLines(narrower, narrower.Paragraph(topProblemLabel(p.Label()), text.Clean(topProblemText(p, now))))
		if len(lines) > mostLines {
			lines = lines[:mostLines]
			lines[mostLines-1] += more
		}
		out = append(out, lines...)
	}
	return out
}

func shortAnswer(addresses []string) string { return humanize.Few(addresses, " ") }

// server is an address with its worst state in any service.
type server struct {
	*status.EndpointView
	names int // in which it has that state
}

// servers returns each address once, and how many of the first ones need attention.
func (s *screen) servers() (all []server, failing int) {
	endpoints := slices.Clone(s.state.Endpoints)
	if !s.all {
		endpoints = slices.DeleteFunc(endpoints, isFine)
	}
	slices.SortStableFunc(endpoints, func(x, y status.EndpointView) int {
		return cmp.Or(rota.OneIf(isFine(x))-rota.OneIf(isFine(y)), worstEndpointFirst(x, y))
	})
	rows := map[netip.Addr]int{}
	for i := range endpoints {
		e := &endpoints[i]
		row, known := rows[e.Endpoint]
		if !known {
			row, rows[e.Endpoint] = len(all), len(all)
			all = append(all, server{EndpointView: e})
			failing += rota.OneIf(!isFine(*e))
		}
		all[row].names += rota.OneIf(view.EndpointStatusText(e) == view.EndpointStatusText(all[row].EndpointView))
	}
	if s.byName {
		byAddress := func(x, y server) int { return x.Endpoint.Compare(y.Endpoint) }
		slices.SortFunc(all[:failing], byAddress)
		slices.SortFunc(all[failing:], byAddress)
	}
	return all, failing
}

func serverLines(servers []server, withReasons bool, window view.Screen, now time.Time) []string {
	t := &view.Table{
		Head:   []string{"SERVER", "STATUS", "LATENCY", "SINCE", "IN", "WHY"},
		Screen: window, Spare: []string{"LATENCY"}, Long: "WHY",
	}
	if !withReasons {
		t.Head = t.Head[:len(t.Head)-1]
	}
	for _, x := range servers {
		e, names := x.EndpointView, x.Service
		if x.names > 1 {
			names = fmt.Sprintf("%d names", x.names)
		}
		why := text.Clean(humanize.CheckText(cmp.Or(e.Brief, e.Why)))
		t.Add(e.AddressText(), view.EndpointStatusText(e), view.LatencyText(e), view.Age(e.Since, now), names, why)
	}
	return fittedLines(window, t.Lines()...)
}
