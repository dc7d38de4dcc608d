package incident

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestIDOfPrefersTheLastFailure(t *testing.T) {
	n := newNight(t)
	svc := n.State().Service(statustest.API + ".")
	present := func() string { return n.journal.IDOf(svc.Name, n.now(), n.now()) }
	n.fail(time.Minute, standby)
	old := present()
	n.wait(24 * time.Hour)
	n.fail(time.Minute, first)
	recent, during := present(), n.now()
	if all := n.journal.List(Query{Service: svc.Name}, n.now()); len(all) != 2 || all[0].ID != recent || all[1].ID != old {
		t.Fatalf("got %q and then %q of %+v", old, recent, all)
	}
	n.repair(time.Minute, first)
	n.wait(time.Minute)
	if got := present(); got != old {
		t.Errorf("after the repair: %q, want the incident that lasts, %q", got, old)
	}
	if got := n.journal.IDOf(svc.Name, during, n.now()); got != recent {
		t.Errorf("for the past: %q, want %q", got, recent)
	}
	if got := n.journal.IDOf("www.example.org.", during, n.now()); got != "" {
		t.Errorf("another service has the incident %q", got)
	}
}
