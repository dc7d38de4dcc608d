package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// Clients get what the DNS has. If that is something else than rota wants, the service says what is in the way.
func TestClientsAndObstacle(t *testing.T) {
	x := newTroubled(t)
	x.remembers() // every service has the publisher bind
	www := rota.MustParseName("www.example.org")
	wanted := []string{"198.51.100.10", "198.51.100.11", "198.51.100.12", "198.51.100.13", "198.51.100.14"}
	old := append([]string{"198.51.100.9"}, wanted...)
	held := []rota.HeldChange{{Change: rota.Change{Old: rota.RRset{Name: www, Type: rota.TypeA, Data: old}, New: rota.RRset{Name: www, Type: rota.TypeA, Data: wanted}}}}
	for _, c := range []struct {
		name          string
		zone          *PublishedZone
		have          []string
		blocked, text string
	}{
		{"as wanted", &PublishedZone{State: "in-step"}, wanted, "", ""},
		{"as wanted, though the last read failed", &PublishedZone{State: "failing", Error: "example.org: no answer"}, wanted, "", ""},
		{"failing", &PublishedZone{State: "failing", Error: "example.org: REFUSED: not allowed; check the key"}, old, "failing", "rota cannot write to bind: REFUSED: not allowed"},
		{"another name fails", &PublishedZone{State: "failing", Names: []rota.Name{"api.example.org."}}, old, "pending", "bind does not have the change yet"},
		{"never read", &PublishedZone{State: "failing", Error: "no answer"}, nil, "failing", "rota cannot write to bind: no answer"},
		{"held", &PublishedZone{State: "held", Held: held}, old, "held", "a safety limit of bind delays the change"},
		{"frozen", &PublishedZone{State: "frozen"}, old, "frozen", "rota is frozen"},
		{"dry run", &PublishedZone{State: "dry-run"}, nil, "dry-run", "bind has dry_run"},
		{"released", &PublishedZone{State: "released"}, old, "released", "somebody released example.org in bind"},
		{"not written yet", &PublishedZone{State: "pending"}, old, "pending", "bind does not have the change yet"},
		{"no zone is known", nil, nil, "unread", "bind has not been read yet"},
	} {
		x.o.Publishers = func() []PublisherStatus {
			p := PublisherStatus{Publisher: "bind"}
			if c.zone != nil {
				z := *c.zone
				if z.Zone = "example.org."; len(c.have) > 0 {
					z.Records = []rota.RRset{{Name: www, Type: rota.TypeA, Data: c.have}}
				}
				p.Zones = []PublishedZone{z}
			}
			return []PublisherStatus{p}
		}
		v := x.o.view()
		s := v.service(v.state.Service(www))
		if s.Blocked != c.blocked || !strings.HasPrefix(s.Obstacle, c.text) || (s.Obstacle == "") != (c.text == "") || !slices.Equal(s.Clients, c.have) || !slices.Equal(s.Answer, wanted) {
			t.Errorf("%s: clients get %v, blocked %q: %q; want %v, %q: %q", c.name, s.Clients, s.Blocked, s.Obstacle, c.have, c.blocked, c.text)
		}
	}
}
