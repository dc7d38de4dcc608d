package status_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// replaceMachines gives two services a new address at a time, and lets their publisher hold the changes.
func replaceMachines(t *testing.T, at time.Time, fails bool) *statustest.Cluster {
	const old, next = "192.0.2.20", "192.0.2.99"
	x := statustest.Newest(t)
	names := []string{statustest.API, "www.example.org"}
	setAddress := func(after time.Duration, address string) {
		x.Edit(after, func(api *rota.Service, all *rota.Spec) {
			api.Endpoints = statustest.Service(names[0], address).Endpoints
			all.Services[2] = statustest.Service(names[1], address)
		})
	}
	setAddress(0, old)
	setAddress(at.Sub(statustest.Start), next)
	if fails {
		x.FailAll(at.Sub(statustest.Start), next)
	}
	z := status.PublishedZone{Zone: "example.org.", State: "held", Unproven: map[rota.Key]bool{}}
	for _, n := range names {
		change := rota.Change{Old: statustest.Addresses(n, old), New: statustest.Addresses(n, next)}
		z.Held = append(z.Held, rota.HeldChange{Change: change, Since: at, Why: "the records stay", Forceable: true})
		z.Unproven[change.Key()] = true
	}
	x.Publisher("bind", z)
	return x
}

func TestReplacedMachinesAreOneProblem(t *testing.T) {
	for _, c := range []struct {
		name         string
		age          time.Duration
		fails        bool
		level        problem.Level
		advisesForce bool
	}{
		{"not checked yet", time.Second, false, problem.LevelNote, false},
		{"never checked", 5 * time.Minute, false, problem.LevelWarning, false},
		{"booting", 59 * time.Second, true, problem.LevelNote, false},
		{"overdue", time.Minute, true, problem.LevelWarning, true},
	} {
		x := replaceMachines(t, ago(c.age), c.fails)
		view := x.Sources.View()
		held := slices.DeleteFunc(view.Findings(), func(f status.Finding) bool { return f.Kind != "held" })
		if len(held) != 1 || len(held[0].Services) != 2 {
			t.Fatalf("%s: want one problem of two services:\n%s", c.name, x.List())
		}
		if f := held[0]; f.Level != c.level || f.OnlyContinues != (c.level == problem.LevelNote) {
			t.Errorf("%s: level %s, muted %v", c.name, f.Level, f.OnlyContinues)
		}
		row := fmt.Sprint(view.Service(x.State().Service(statustest.API + ".")))
		for _, said := range []string{x.List(), row} {
			if strings.Contains(said, "anyway") != c.advisesForce {
				t.Errorf("%s: %s", c.name, said)
			}
		}
	}
}

func TestStandbyHasNotLeftTheAnswer(t *testing.T) {
	x := statustest.WithPolicy(t, rota.Policy{})
	x.FailAll(time.Minute, "192.0.2.22")
	statustest.Mentions(t, x.List(), "It is not in the answer.", "!left")
	x.Recover(2*time.Minute, "192.0.2.22")
	x.FailAll(3*time.Minute, "192.0.2.20")
	statustest.Mentions(t, x.List(), "It left the answer.")
}

func TestFailingFamilyOfAHostNameNamesTheKey(t *testing.T) {
	const host = "router.example.net."
	all := []string{"192.0.2.70", "2001:db8::70", "2001:db8::71"}
	for name, c := range map[string]struct {
		alias   bool
		failing []string
		want    []string
	}{
		"IPv6 fails":           {false, all[1:], []string{"over IPv6, set `family: ipv4`", "standby must then omit IPv6"}},
		"IPv4 fails":           {false, all[:1], []string{"over IPv4, set `family: ipv6`"}},
		"a part of IPv6 fails": {false, all[2:], []string{"!`family:"}},
		"both families fail":   {false, all, []string{"!`family:"}},
		"an alias has no key":  {true, all[1:], []string{"!`family:"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			x.Edit(0, func(api *rota.Service, _ *rota.Spec) {
				api.ByName = []rota.Endpoint{{Name: host, Alias: c.alias, Weight: 1, Checks: api.Endpoints[0].Checks}}
				api.Endpoints = nil
			})
			found := rota.ResolvedName{Name: host}
			for _, a := range all {
				found.Addresses = append(found.Addresses, netip.MustParseAddr(a))
			}
			x.Must(t, state.Event{At: statustest.Start, Kind: state.EventResolve, Resolved: []rota.ResolvedName{found}})
			for _, a := range all {
				x.Recover(time.Second, a)
			}
			x.FailAll(time.Minute, c.failing...)
			statustest.Mentions(t, x.List(), c.want...)
		})
	}
}
