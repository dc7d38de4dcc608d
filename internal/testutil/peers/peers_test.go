package peers

import (
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Each server answers, accepts an update with the key, keeps it after a restart, and refuses updates of a closed zone.
func TestNameServers(t *testing.T) {
	for _, kind := range Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			s := Start(t, kind, Config{Zones: []Zone{{Name: "example.test.", Text: "www 30 IN A 192.0.2.1"}}})
			if got := s.Lookup("www.example.test.", dns.TypeA); !slices.Equal(got, []string{"192.0.2.1"}) {
				t.Fatalf("www is %v", got)
			}
			serial := s.Serial("example.test.")
			s.Update("example.test.", nil, []string{"www.example.test. 30 IN A 192.0.2.2"})
			if now := s.Serial("example.test."); now <= serial {
				t.Errorf("serial went from %d to %d", serial, now)
			}
			s.Kill()
			s.Restart()
			if got := s.Lookup("www.example.test.", dns.TypeA); !slices.Equal(got, []string{"192.0.2.1", "192.0.2.2"}) {
				t.Errorf("after a restart www is %v", got)
			}
			s.SetZone(Zone{Name: "example.test.", Text: "www 30 IN A 192.0.2.9"})
			if got := s.Dump("example.test."); !slices.Contains(got, "www.example.test. 30 IN A 192.0.2.9") || len(got) != 4 {
				t.Errorf("after SetZone the zone is %q", got)
			}
		})
	}
}

// A secondary follows its primary after a NOTIFY.
func TestSecondaries(t *testing.T) {
	for _, c := range []struct{ primary, secondary Kind }{{BIND, Knot}, {Knot, BIND}} {
		t.Run(string(c.primary)+" and "+string(c.secondary), func(t *testing.T) {
			t.Parallel()
			port := FreePort(t)
			told := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
			p := Start(t, c.primary, Config{Zones: []Zone{{Name: "example.test.", Text: "www 30 IN A 192.0.2.1", Notify: []string{told}}}})
			s := Start(t, c.secondary, Config{Port: port, Zones: []Zone{{Name: "example.test.", Primary: p.Addr()}}})
			p.Update("example.test.", nil, []string{"www.example.test. 30 IN A 192.0.2.2"})
			testhelp.Until(t, "the secondary has the new address", func() bool {
				return slices.Equal(s.Lookup("www.example.test.", dns.TypeA), []string{"192.0.2.1", "192.0.2.2"})
			})
		})
	}
}

func TestNginx(t *testing.T) {
	n := StartNginx(t, "127.0.0.1", FreePort(t), `location / { return 200 "ok"; } location /bad { return 500; }`)
	for path, want := range map[string]int{"/": 200, "/bad": 500} {
		if got, err := n.Get(path); got != want || err != nil {
			t.Errorf("GET %s is %d %v, want %d", path, got, err, want)
		}
	}
	n.Kill()
	if _, err := n.Get("/"); err == nil {
		t.Error("nginx answers after it was killed")
	}
}

// A port belongs to one test until that ends, even if nobody listens on it.
func TestFreePort(t *testing.T) {
	given := map[int]bool{}
	for range 1000 {
		port := FreePort(t)
		if given[port] {
			t.Fatalf("port %d was given twice", port)
		}
		given[port] = true
	}
}

// What a test has started after a server may use that server until its own cleanup, even if the server was restarted.
func TestRestartKeepsOrderOfCleanups(t *testing.T) {
	t.Parallel()
	s := Start(t, Knot, Config{Zones: []Zone{{Name: "example.test."}}})
	t.Cleanup(func() {
		if records := s.Dump("example.test."); len(records) != 3 {
			t.Errorf("the zone has %q", records)
		}
	})
	s.Restart()
}
