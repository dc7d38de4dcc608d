package status_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Clients get what the DNS has. If that is something else than rota wants, the service says what is in the way.
func TestClientsAndObstacle(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Remembers() // every service has the publisher bind
	www := rota.MustParseName("www.example.org")
	wanted := []string{"198.51.100.10", "198.51.100.11", "198.51.100.12", "198.51.100.13", "198.51.100.14"}
	old := append([]string{"198.51.100.9"}, wanted...)
	held := []rota.HeldChange{{Change: rota.Change{Old: rota.RRset{Name: www, Type: rota.TypeA, Data: old}, New: rota.RRset{Name: www, Type: rota.TypeA, Data: wanted}}}}
	for _, c := range []struct {
		name          string
		zone          *status.PublishedZone
		have          []string
		blocked, text string
	}{
		{"as wanted", &status.PublishedZone{State: "in-step"}, wanted, "", ""},
		{"as wanted, though the last read failed", &status.PublishedZone{State: "failing", Error: "example.org: no answer"}, wanted, "", ""},
		{"failing", &status.PublishedZone{State: "failing", Error: "example.org: REFUSED: not allowed; check the key"}, old, "failing", "rota cannot write to bind: REFUSED: not allowed"},
		{"another name fails", &status.PublishedZone{State: "failing", Names: []rota.Name{"api.example.org."}}, old, "pending", "bind does not have the change yet"},
		{"never read", &status.PublishedZone{State: "failing", Error: "no answer"}, nil, "failing", "rota cannot write to bind: no answer"},
		{"held", &status.PublishedZone{State: "held", Held: held}, old, "held", "a safety limit of bind delays the change"},
		{"frozen", &status.PublishedZone{State: "frozen"}, old, "frozen", "rota is frozen"},
		{"dry run", &status.PublishedZone{State: "dry-run"}, nil, "dry-run", "bind has dry_run"},
		{"released", &status.PublishedZone{State: "released"}, old, "released", "somebody released example.org in bind"},
		{"not written yet", &status.PublishedZone{State: "pending"}, old, "pending", "bind does not have the change yet"},
		{"a state of a newer leader", &status.PublishedZone{State: "paused"}, old, "paused", "bind lacks the change, and its state is paused"},
		{"as wanted in a state of a newer leader", &status.PublishedZone{State: "paused"}, wanted, "", ""},
		{"a new leader has not begun", &status.PublishedZone{State: "standby"}, old, "pending", "bind does not have the change yet"},
		{"no zone is known", nil, nil, "unread", "bind has not been read yet"},
	} {
		x.Sources.Publishers = func() []status.PublisherStatus {
			p := status.PublisherStatus{Publisher: "bind"}
			if c.zone != nil {
				z := *c.zone
				if z.Zone = "example.org."; len(c.have) > 0 {
					z.Records = []rota.RRset{{Name: www, Type: rota.TypeA, Data: c.have}}
				}
				p.Zones = []status.PublishedZone{z}
			}
			return []status.PublisherStatus{p}
		}
		v := x.Sources.View()
		s := v.Service(v.State.Service(www))
		if string(s.Blocked) != c.blocked || !strings.HasPrefix(s.Obstacle, c.text) || (s.Obstacle == "") != (c.text == "") || !slices.Equal(s.Clients, c.have) || !slices.Equal(s.Answer, wanted) {
			t.Errorf("%s: clients get %v, blocked %q: %q; want %v, %q: %q", c.name, s.Clients, s.Blocked, s.Obstacle, c.have, c.blocked, c.text)
		}
	}
}

// A state that only a newer leader knows hides no known fault, and no harmless state hides it.
func TestWorstObstacleOfTwoPublishers(t *testing.T) {
	for _, c := range []struct {
		first, second, want status.ZoneState
		isBad               bool
	}{
		{"failing", "paused", "failing", true},
		{"paused", "failing", "failing", true},
		{"pending", "paused", "paused", true},
		{"paused", "dry-run", "paused", true},
		{"pending", "dry-run", "dry-run", false},
		{"pending", "in-step", "pending", false},
	} {
		x := statustest.NewCluster(t)
		x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Publish = []string{"bind", "knot"} })
		old := []rota.RRset{statustest.Addresses(statustest.API, "192.0.2.20")}
		x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: c.first, Records: old})
		x.Publisher("knot", status.PublishedZone{Zone: "example.org.", State: c.second, Records: old})
		v := x.Sources.View()
		s := v.Service(v.State.Service(rota.MustParseName(statustest.API)))
		if s.Blocked != c.want || status.IsBad(s) != c.isBad {
			t.Errorf("%s and %s: blocked by %q, bad: %v; want %q, %v", c.first, c.second, s.Blocked, status.IsBad(s), c.want, c.isBad)
		}
	}
}

func TestLaggingNameServersOnlyAddASentence(t *testing.T) {
	x := withLayout(t, withBackup)
	x.FailAll(time.Minute, first)
	x.InStep("cf")
	before := x.Sources.View().Findings()
	lag(x, 0)
	v := x.Sources.View()
	for _, said := range []any{x.List(), viewOfAPI(x).Notes, v.Digest().Causes} {
		statustest.Mentions(t, said, "name servers still give the old answer")
	}
	after := v.Findings()
	if len(after) != len(before) {
		t.Fatalf("%d problems instead of %d", len(after), len(before))
	}
	if a, b := &after[0], &before[0]; a.Level != b.Level || a.Title() != b.Title() || a.Patience() != b.Patience() {
		t.Errorf("got %+v, want %+v", a, b)
	}
}
