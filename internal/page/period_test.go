package page

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestTimeAxis(t *testing.T) {
	now := time.Date(2026, 10, 25, 12, 59, 0, 0, time.UTC) // summer time has ended in the night
	for zone, want := range map[string]string{
		"UTC":           "[{20.8% 18:00} {45.8% 00:00} {70.8% 06:00}]",
		"Europe/Berlin": "[{12.5% 18:00} {37.5% 00:00} {66.7% 06:00} {91.7% 12:00}]",
	} {
		in, err := parseZone(zone)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(periodUntil(now.In(in), "24h").axis()); got != want {
			t.Errorf("%s: got %s, want %s", zone, got, want)
		}
	}
}

// recordedFor gives the node a history, and the service at standbyPath one that may be shorter.
func recordedFor(node, service time.Duration) func(*api.Options) {
	return func(o *api.Options) {
		at := o.Now().Add(-node)
		store := history.New(func() time.Time { return at })
		store.Resume()
		at = o.Now().Add(-service)
		store.SetService("s00001.example.org.", history.Up, true, []history.Endpoint{{Address: netip.MustParseAddr(active), State: history.Up}})
		at = o.Now()
		o.History = api.StoredHistory{Store: store}
	}
}

func TestChartsBeginWithTheRecord(t *testing.T) {
	const young = 7 * time.Minute
	for _, c := range []struct {
		node time.Duration
		path string
		want []string
	}{
		{young, "/", []string{"Past 7 min", "The record begins at 02:08:00"}},
		{young, "/?span=7d", []string{"Past 7 min"}},
		{young, "/?span=2m", []string{"Past 2 minutes", "!The record begins"}},
		{young, "/hosts/" + active, []string{"Past 7 min", "up all the time"}},
		{young, standbyPath, []string{"The past 7 min", "up all the time", "!90 days."}},
		{3 * day, standbyPath, []string{"The past 7 min", "up all the time"}},
		{3 * day, "/", []string{"Past 24 hours", "!The record begins"}},
	} {
		t.Run(fmt.Sprint(c.node, c.path), func(t *testing.T) {
			_, h := siteWithStandby(t, nil, recordedFor(c.node, young))
			statustest.Mentions(t, load(h, c.path), c.want...)
		})
	}
}

func TestEveryLengthOfARecordGetsAReadableAxis(t *testing.T) {
	now := start.Add(1234567 * time.Millisecond)
	for recorded := shortestPeriod; recorded < 8*day; recorded += recorded / 9 {
		p := periodUntil(now, "7d").since(now.Add(-recorded), now)
		empty := now.Add(-recorded).Sub(p.from)
		if labels := len(p.axis()); empty >= p.step || p.steps() < 20 || p.steps() > 170 || labels > 7 || labels == 0 && recorded > time.Minute {
			t.Errorf("%v: %v are empty, with %d steps and %d labels", recorded, empty, p.steps(), labels)
		}
	}
}
