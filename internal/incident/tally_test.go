package incident

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestTallyCountsWhatTheListShows(t *testing.T) {
	hosts := sharedHost(t, 60)
	for _, address := range []string{first, second, standby} {
		hosts.fail(time.Hour, address)
		hosts.repair(time.Minute, address)
	}
	site, _ := loseSite(t, 60, rota.Policy{})
	for _, n := range []*night{hosts, site} {
		tally := n.journal.Tally(statustest.Start, n.now().Add(time.Second))
		for svc := range n.State().ServiceList().All() {
			want := len(n.journal.List(Query{Service: svc.Name}, n.now()))
			if got, _ := tally.Of(svc.Name); got != want || want == 0 {
				t.Errorf("%s: counted %d, listed %d", svc.Name, got, want)
			}
		}
	}
	manual, _ := loseSite(t, 600, rota.Policy{Failback: rota.FailbackManual}) // too many to be examined
	for n, want := range map[*night]bool{hosts: false, site: false, manual: true} {
		got, atLeast := n.journal.Tally(statustest.Start, n.now().Add(time.Second)).Of("other.example.org.")
		if got != 0 || atLeast != want {
			t.Errorf("another service has %d incidents, at least: %v, want %v", got, atLeast, want)
		}
	}
}

func TestTallyKnowsOfDroppedIncidents(t *testing.T) {
	n := newNight(t)
	svc := n.State().Service(statustest.API + ".")
	var ends []time.Time
	for range 6 {
		n.fail(time.Hour, first)
		n.repair(time.Minute, first)
		ends = append(ends, n.now())
	}
	for _, e := range n.journal.entries {
		e.Cause = strings.Repeat("x", MaxBytes/5)
		e.changed()
	}
	n.wait(time.Hour)
	n.restartWith(n.journal.Entries())
	for since, want := range map[time.Time]bool{ends[0]: true, ends[1]: false} {
		if count, atLeast := n.journal.Tally(since, n.now()).Of(svc.Name); count != 4 || atLeast != want {
			t.Errorf("got %d, at least: %v; want 4, at least: %v", count, atLeast, want)
		}
	}
}

func TestTallyKnowsOfIncidentsWithoutRoom(t *testing.T) {
	n := newNight(t)
	n.fail(0, first)
	svc := n.State().Service(statustest.API + ".")
	for len(n.journal.entries) < maxOpen {
		if _, atLeast := n.journal.Tally(statustest.Start, n.now()).Of(svc.Name); atLeast {
			t.Fatalf("%d ongoing incidents leave room for more", len(n.journal.entries))
		}
		n.journal.entries = append(n.journal.entries, new(*n.journal.entries[0]))
		n.journal.trim(n.now())
	}
	if _, atLeast := n.journal.Tally(statustest.Start, n.now()).Of(svc.Name); !atLeast {
		t.Error("the count claims to be complete")
	}
}

func TestReportListsEachServiceOnce(t *testing.T) {
	for services, rest := range map[int]string{3: "!more", 60: "-o json` lists all"} {
		n := sharedHost(t, services)
		n.fail(0, first)
		x := n.journal.List(Query{}, n.now())[0]
		_, list, _ := strings.Cut(x.Text(), "Services:")
		list, _, _ = strings.Cut(list, "\n\n")
		for _, name := range []string{www, wiki} {
			if strings.Count(list, name) != 1 {
				t.Errorf("want %s once in:%s", name, list)
			}
		}
		total := 0
		for _, g := range x.ServiceGroups() {
			total += len(g.Services) + g.Unlisted
		}
		if total != services+2 {
			t.Errorf("the groups have %d services, want %d", total, services+2)
		}
		statustest.Mentions(t, list, rest)
		if all := n.journal.List(Query{ID: x.ID}, n.now())[0].Impacts; len(all) != total || all[0].Service != wiki {
			t.Errorf("the incident has %d impacts, first that on %s", len(all), all[0].Service)
		}
	}
}
