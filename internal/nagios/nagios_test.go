package nagios

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// detail returns a service with an endpoint for each letter: u up, d down, ? unknown, r draining (announced by
// itself), m maintenance, f forced up.
func detail(endpoints, code string) *status.ServiceDetail {
	s := &status.ServiceDetail{Service: status.ServiceView{
		Service: "www.example.org", Status: code, Endpoints: len(endpoints), Publish: []string{"bind"}, Answer: []string{"192.0.2.1"},
		Failing: []string{"192.0.2.9: down since 02:15Z, connect: refused"},
	}}
	for i, c := range endpoints {
		e := status.EndpointView{Endpoint: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), State: "ready", Verdict: rota.Down}
		switch c {
		case 'u':
			e.Verdict = rota.Up
			s.Service.Up++
		case '?':
			e.Verdict = rota.Unknown
		case 'r':
			e.Verdict = rota.Draining
		case 'm':
			e.State = "maintenance"
		case 'f':
			e.State = "force-up"
		}
		s.Members = append(s.Members, e)
	}
	return s
}

// The table in docs/guides/monitoring.md.
func TestNagiosCodes(t *testing.T) {
	healthy := func() *Situation {
		return &Situation{
			Cluster: &status.ClusterStatus{NodeStatus: rota.NodeStatus{Leader: "a", Leading: true}}, Vantages: status.VantageList{Voting: 3, Need: 2, Voices: 3},
			Publishers: []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{{Zone: "example.org.", State: "in-step"}}}},
		}
	}
	zone := func(z status.PublishedZone) func(*status.ServiceDetail, *Situation) {
		return func(_ *status.ServiceDetail, w *Situation) { z.Zone = "example.org."; w.Publishers[0].Zones[0] = z }
	}
	www := rota.RRset{Name: "www.example.org.", Type: rota.TypeA}
	other := rota.RRset{Name: "other.example.org.", Type: rota.TypeA}
	for _, c := range []struct {
		endpoints, status string
		change            func(*status.ServiceDetail, *Situation)
		want              Code
		text              string
	}{
		{"uuu", "up", nil, OK, "3 of 3 endpoints up"},
		{"uu", "disabled", func(s *status.ServiceDetail, _ *Situation) {
			s.Service.Dead, s.Service.Notes = []string{"192.0.2.1"}, []string{"clients get 192.0.2.1"}
		}, Critical, "clients get 192.0.2.1; it is disabled in the configuration; last known: 2 of 2 endpoints up"},
		{"uu", "up", func(_ *status.ServiceDetail, w *Situation) {
			w.Problems = []status.Problem{{Kind: "undecided", Text: "Too few vote."}}
		}, Warning, "Too few vote; last known: 2 of 2 endpoints up"},
		{"ud", "degraded", func(s *status.ServiceDetail, _ *Situation) { s.Service.Lost = "IPv6" }, Critical, "no IPv6 endpoint is up"},
		{"d", "down", func(s *status.ServiceDetail, _ *Situation) { s.Service.Replaced = []string{"192.0.2.1"} }, Warning, "clients still get 192.0.2.1"},
		{"uum", "degraded", nil, OK, "1 taken out by hand"},
		{"uur", "degraded", nil, OK, "2 of 3 endpoints up"},
		{"df", "degraded", nil, Warning, "connect: refused"},
		{"ud", "degraded", nil, Warning, "connect: refused"},
		{"u?", "degraded", nil, Warning, "1 endpoint without a verdict"},
		{"mm", "degraded", nil, Warning, "taken out by hand"},
		{"udd", "panic", nil, Critical, "too few"},
		{"dd", "down", nil, Critical, "no endpoint is up"},
		{"dm", "down", nil, Critical, "no endpoint is up"},
		{"rr", "degraded", nil, Critical, "no endpoint accepts clients"},
		{"ud", "up", func(s *status.ServiceDetail, _ *Situation) { s.Members[1].Expected, s.Service.ExpectedDown = true, 1 }, OK, "1 down, as expected"},
		{"uu", "degraded", func(s *status.ServiceDetail, _ *Situation) { s.Service.Unexpected = []string{"192.0.2.2"} }, Critical, "more endpoints are up"},
		{"uu", "up", func(s *status.ServiceDetail, _ *Situation) { s.Service.AwaitsFailback = true }, Warning, "rota failback www.example.org"},
		{"??", "warmup", nil, Unknown, "a verdict yet"},
		{"dd", "disabled", nil, OK, "disabled"},
		{"", "empty", nil, Warning, "answered instead"},
		{"", "empty", func(s *status.ServiceDetail, _ *Situation) { s.Service.Answer = nil }, Critical, "nothing is answered"},
		{"uu", "up", func(s *status.ServiceDetail, _ *Situation) { s.Service.Publish = nil }, Warning, "published nowhere"},
		{"uu", "up", func(s *status.ServiceDetail, _ *Situation) { s.Service.Trials = []string{"web"} }, Warning, "passed web yet"},
		{"uu", "up", zone(status.PublishedZone{State: "failing", Error: "REFUSED"}), Warning, "publisher bind: REFUSED"},
		{"ud", "degraded", func(s *status.ServiceDetail, w *Situation) {
			zone(status.PublishedZone{State: "failing", Error: "REFUSED"})(s, w)
			s.Members[1].Published = []status.PublishedIn{{Publisher: "bind", State: "leaving"}}
		}, Critical, "REFUSED"},
		{"uu", "up", zone(status.PublishedZone{State: "held", Held: []rota.HeldChange{{Change: rota.Change{New: www}}}}), Warning, "rota plan"},
		{"uu", "up", zone(status.PublishedZone{State: "held", Held: []rota.HeldChange{{Change: rota.Change{New: other}}}}), OK, ""},
		{"uu", "up", zone(status.PublishedZone{State: "dry-run"}), OK, "nothing is written"},
		{"uu", "up", func(_ *status.ServiceDetail, w *Situation) {
			w.Freeze.Cluster = &rota.Freeze{At: time.Now(), Actor: "alice", Reason: "x"}
		}, Warning, "FROZEN"},
		{"uu", "up", func(_ *status.ServiceDetail, w *Situation) { w.Cluster.Leading = false }, OK, "only the leader a knows the status of its publishers"},
		{"uu", "up", func(_ *status.ServiceDetail, w *Situation) { w.Cluster.Leader = "" }, Warning, "no node leads"},
		{"uu", "up", func(_ *status.ServiceDetail, w *Situation) { w.Vantages.Voting = 1 }, Warning, "too few vantages"},
		{"uu", "up", func(_ *status.ServiceDetail, w *Situation) { w.Vantages.Voting = -1 }, OK, ""},
		{"dd", "down", func(_ *status.ServiceDetail, w *Situation) { w.Cluster.Leader = "" }, Critical, "no endpoint is up"},
	} {
		s, w := detail(c.endpoints, c.status), healthy()
		if c.change != nil {
			c.change(s, w)
		}
		if got, text := Judge(s, w); got != c.want || !strings.Contains(text, c.text) {
			t.Errorf("%s %s: %v %q, want %v and %q", c.endpoints, c.status, got, text, c.want, c.text)
		}
	}
}

// If one host takes down a hundred services, they have one common message.
func TestNagiosOfAll(t *testing.T) {
	var all []status.ServiceDetail
	for i := range 100 {
		s := detail("ud", "degraded")
		s.Service.Service = fmt.Sprintf("w%d.example.org", i)
		all = append(all, *s)
	}
	all = append(all, *detail("uu", "up"), *detail("dd", "down"))
	code, text, good := JudgeAll(all, &Situation{})
	want := "1 of 102 services OK; CRITICAL for www.example.org: 0 of 2 endpoints up"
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
