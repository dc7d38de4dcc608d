package main

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// The screen fits into every window, the worst service is first, and text from elsewhere cannot control the terminal.
func TestTopFits(t *testing.T) {
	s := &screen{all: true, state: &view.Selection{Problems: []status.Problem{{Kind: "degraded", Subject: "192.0.2.1", Text: "refused\x1b[2J\nfake"}}}}
	for i := range 40 {
		word, verdict := "up", rota.Up
		if i == 30 {
			word, verdict = "down", rota.Down
		}
		name := fmt.Sprintf("s%02d.example.org", i)
		s.state.Services = append(s.state.Services, status.ServiceView{Service: name, Status: word, Endpoints: 1})
		s.state.Endpoints = append(s.state.Endpoints, status.EndpointView{Service: name, Endpoint: netip.MustParseAddr("192.0.2.1"), Verdict: verdict, Last: verdict, Took: time.Duration(i) * time.Millisecond})
	}
	for _, size := range [][2]int{{1, 1}, {10, 3}, {40, 8}, {80, 24}, {300, 200}} {
		lines := s.lines(size[0], size[1], t0)
		if len(lines) > size[1] {
			t.Errorf("%v: %d lines", size, len(lines))
		}
		for _, l := range lines {
			if utf8.RuneCountInString(l) > size[0] || strings.ContainsAny(l, "\x1b\n") {
				t.Errorf("%v: %q", size, l)
			}
		}
	}
	text := strings.Join(s.lines(100, 24, t0), "\n")
	if worst, next := strings.Index(text, "s30.example.org"), strings.Index(text, "s00.example.org"); worst < 0 || next < worst {
		t.Errorf("the service that is down is not first:\n%s", text)
	}
	s.all = false
	if text := strings.Join(s.lines(0, 0, t0), "\n"); strings.Contains(text, "s00.example.org") || !strings.Contains(text, "s30.example.org") {
		t.Errorf("only what is not up:\n%s", text)
	}
}
