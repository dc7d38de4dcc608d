package nagios

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// If one host takes down a hundred services, they have one common message. It has the reason also if no listed problem does.
func TestNagiosOfAll(t *testing.T) {
	service := func(name string, level problem.Level, up int) status.ServiceView {
		return status.ServiceView{
			Service: name, Level: level, Up: up, Endpoints: 2, Publish: []string{"bind"},
			Failing: []string{"192.0.2.9: down since 02:15Z, connect: refused"},
		}
	}
	var all []status.ServiceView
	for i := range 100 {
		all = append(all, service(fmt.Sprintf("w%d.example.org", i), problem.LevelWarning, 1))
	}
	all = append(all, service("ok.example.org", problem.LevelOK, 2), service("www.example.org", problem.LevelOutage, 0))
	code, text, good := All(all, nil)
	want := "1 of 102 services OK; CRITICAL for www.example.org: 0 of 2 endpoints up; 192.0.2.9: down"
	if code != Critical || good != 1 || !strings.HasPrefix(text, want) || !strings.Contains(text, "WARNING for w0.example.org and 99 more: ") {
		t.Errorf("%v %d %q", code, good, text)
	}
}

// A reason cannot end the line or start the numbers.
func TestNagiosLine(t *testing.T) {
	line := Line(Warning, "a | b\nc\x1b[2J\r "+strings.Repeat("é|", 5000), "up=1")
	if strings.Count(line, "|") != 1 || strings.ContainsAny(line, "\x1b\r\n") || !strings.HasSuffix(line, "… | up=1") || len(line) > 1400 {
		t.Errorf("%q", line)
	}
}
