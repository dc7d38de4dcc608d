package main

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The screen fits into every window, the worst service is first, and text from elsewhere cannot control the terminal.
func TestTopFits(t *testing.T) {
	s := &screen{all: true, state: topState{Selection: &view.Selection{}}}
	s.state.Problems = []problem.Problem{{Kind: "down", Subject: "192.0.2.1", Text: "refused\x1b[2J\nfake"}}
	for i := range 40 {
		word, verdict := "up", rota.Up
		if i == 30 {
			word, verdict = "down", rota.Down
		}
		name := fmt.Sprintf("s%02d.example.org", i)
		s.state.Services = append(s.state.Services, status.ServiceView{Service: name, Status: selection.ServiceState(word), Endpoints: 1})
		s.state.Endpoints = append(s.state.Endpoints, status.EndpointView{Service: name, Endpoint: netip.MustParseAddr("192.0.2.1"), Verdict: verdict, Last: verdict, Took: time.Duration(i) * time.Millisecond})
	}
	for _, size := range [][2]int{{1, 1}, {10, 3}, {40, 8}, {80, 24}, {300, 200}} {
		lines := s.lines(view.Screen{Width: size[0], Height: size[1]}, t0)
		if len(lines) > size[1] {
			t.Errorf("%v: %d lines", size, len(lines))
		}
		for _, l := range lines {
			if utf8.RuneCountInString(l) > size[0] || strings.ContainsAny(l, "\x1b\n") {
				t.Errorf("%v: %q", size, l)
			}
		}
	}
	text := strings.Join(s.lines(view.Screen{Width: 100, Height: 24}, t0), "\n")
	if worst, next := strings.Index(text, "s30.example.org"), strings.Index(text, "s00.example.org"); worst < 0 || next < worst {
		t.Errorf("the service that is down is not first:\n%s", text)
	}
	s.all = false
	if text := strings.Join(s.lines(view.Screen{}, t0), "\n"); strings.Contains(text, "s00.example.org") || !strings.Contains(text, "s30.example.org") {
		t.Errorf("only what is not up:\n%s", text)
	}
}

// deadMainServer returns the screen for 20 names that have failed over from the same server.
func deadMainServer() *screen {
	headline := status.Headline{Title: "20 names have failed over", Text: "A publisher fails."}
	s := &screen{all: true, state: topState{Selection: &view.Selection{}, digest: &status.Digest{Headline: headline}}}
	s.state.Problems = []problem.Problem{{Kind: "degraded", Level: problem.LevelWarning, Subject: "192.0.2.10", Text: "It is down."}}
	for i := range 20 {
		name := fmt.Sprintf("www%d.example.org", i)
		s.state.Services = append(s.state.Services, status.ServiceView{Service: name, Status: "degraded", Up: 1, Endpoints: 2})
		s.state.Endpoints = append(s.state.Endpoints,
			status.EndpointView{Service: name, Endpoint: netip.MustParseAddr("192.0.2.10"), Verdict: rota.Down, Why: "down by 1 of 1", Brief: "refused"},
			status.EndpointView{Service: name, Endpoint: netip.MustParseAddr("192.0.2.11"), Verdict: rota.Up})
	}
	return s
}

func TestTopGivesItsRowsToTheNames(t *testing.T) {
	s := deadMainServer()
	show := func(height int) string {
		return strings.Join(s.lines(view.Screen{Width: 80, Height: height}, t0), "\n")
	}
	text := show(24)
	if !strings.HasPrefix(text, "20 names have failed over. A publisher fails.\n") {
		t.Errorf("the headline is not first:\n%s", text)
	}
	if strings.Count(text, "192.0.2.10") != 1 || strings.Count(text, ".example.org") != 16 {
		t.Errorf("want the dead server once, and 16 names:\n%s", text)
	}
	statustest.Mentions(t, text, "20 names  refused", "… 4 more names", "!192.0.2.11")
	statustest.Mentions(t, show(40), "192.0.2.11", "!more")

	s.state.Problems[0].Level = problem.LevelOutage
	statustest.Mentions(t, show(24), "It is down.")
	s.state.digest = nil
	statustest.Mentions(t, show(24), "20 services: 20 degraded")
	s = deadMainServer()
	s.failure = errors.New("timeout")
	statustest.Mentions(t, show(24), "NO ANSWER", "!have failed over")
}

func TestTopNamesFailingServersBeforeItExplainsThem(t *testing.T) {
	s := deadMainServer()
	for i := range s.state.Endpoints {
		e := &s.state.Endpoints[i]
		e.Verdict, e.Brief = rota.Down, strings.Repeat("a long reason ", 10)
	}
	text := strings.Join(s.lines(view.Screen{Width: 80, Height: 24}, t0), "\n")
	statustest.Mentions(t, text, "192.0.2.10", "192.0.2.11", "!more server")
}
