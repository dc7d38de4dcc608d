package page

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// lastNight gives the service at standbyPath a history of two days. Five hours ago, its main server was down for an hour.
func lastNight(o *api.Options) {
	const name = "s00001.example.org."
	main, spare := netip.MustParseAddr(active), netip.MustParseAddr(standby)
	at := o.Now().Add(-2 * day)
	store := history.New(func() time.Time { return at })
	store.Resume()
	store.SetVantage("ams", history.Up, true)
	record := func(health history.State, share float64, lasts time.Duration) {
		store.SetService(name, health, true, []history.Endpoint{{Address: main, State: health}, {Address: spare, State: history.Up}})
		store.SetVote(name, main, "ams", health, rota.ProbeTimeOf(10*time.Millisecond))
		store.SetAnswer(name, history.Answer{TTL: 30, Endpoints: []history.Answered{
			{Address: main, Health: health, Share: share}, {Address: spare, Health: history.Up, Share: 1 - share},
		}})
		at = at.Add(lasts)
	}
	record(history.Up, 1, 43*time.Hour)
	record(history.Down, 0, time.Hour)
	record(history.Up, 1, 4*time.Hour)
	o.History = api.StoredHistory{Store: store}
}

func load(h http.Handler, path string) string { return ask(h, http.MethodGet, path, nil).Body.String() }

func TestLastNight(t *testing.T) {
	_, h := siteWithStandby(t, nil, lastNight)
	const badge = "/badge/s00001.example.org.svg?availability="
	for path, want := range map[string][]string{
		standbyPath: {
			"this name, past 24 h</dt><dd>99.98 %", "its main server alone</dt><dd>95.83 %", "from checks and TTLs",
			"The past 24 hours", "failing while in the answer for at most 12 min", "checks took up to 10 ms", "tcp://192.0.2.3:443",
		},
		standbyPath + "?span=1h":         {"The past hour", "!failing while in the answer", "95.83 %"},
		standbyPath + "?span=7d&by=site": {"The past 48 h", ">All 48 h</a>", ">24 h</a>", "!>7 days</a>", `<span class="m">fra</span>`, "!<img"},
		"/":                              {"99.98 %", "no data"},
		"/?span=1h":                      {">100 %", "!99.98 %"},
		"/hosts/" + active:               {"99.98 %", "down for at most 72 min"},
		badge + "24h":                    {"99.98 % of 24 h"},
		badge + "90d":                    {"99.99 % of 48 h"},
		badge + "1y":                     {"use availability=24h"},

		"/api/v1/history?name=s00001.example.org": {`"unavailable_ns":15000000000`, `"percent":95.83`},
	} {
		t.Run(path, func(t *testing.T) { statustest.Mentions(t, load(h, path), want...) })
	}
}

func TestPercentIsNeverRoundedUp(t *testing.T) {
	for percent, want := range map[float64]string{100: "100 %", 99.9999999: "99.999 %", 99.996: "99.99 %", 99.1: "99.10 %", 0: "0 %"} {
		if got := percentText(percent); got != want {
			t.Errorf("%v: got %s, want %s", percent, got, want)
		}
	}
}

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

func TestTimeZone(t *testing.T) {
	_, h := siteWith(t, 2)
	form := formWith(t, load(h, standbyPath+"?span=7d"), "Set")
	for _, zone := range []string{"Mars/Olympus", "../UTC", "Local", words, strings.Repeat("x", 100)} {
		form.Set("zone", zone)
		if w := ask(h, http.MethodPost, "/time-zone", form); w.Code != http.StatusUnprocessableEntity {
			t.Errorf("%s: %d", zone, w.Code)
		}
	}
	form.Set("zone", "Asia/Kolkata")
	reply := ask(h, http.MethodPost, "/time-zone", form).Header()
	if to := reply.Get("Location"); to != "."+standbyPath+"?span=7d" {
		t.Errorf("the form leads to %s", to)
	}
	browser := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Cookie", reply.Get("Set-Cookie"))
		h.ServeHTTP(w, r)
	})
	statustest.Mentions(t, load(browser, standbyPath), "07:45:00 IST", ">07:30<", "!UTC")
}

func TestCheckLine(t *testing.T) {
	target := rota.NewTarget(netip.MustParseAddr("2001:db8::1"), rota.Check{Kind: rota.KindHTTPS, Port: 443, Path: "/health"})
	const checked = "https://[2001:db8::1]:443/health"
	for left, want := range map[time.Duration]checkLine{
		40 * day: {checked, "certificate expires on 2026-12-31, in 40 d", false},
		3 * day:  {checked, "certificate expires on 2026-11-24, in 3 d", true},
		-day:     {checked, "certificate expired on 2026-11-20", true},
	} {
		c := readiness.Certificate{NotBefore: start.Add(left - 90*day), NotAfter: start.Add(left)}
		if got := newCheckLine(target, c, start); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestActionsAreMarked(t *testing.T) {
	_, h := siteWithStandby(t, nil)
	token := formToken.FindStringSubmatch(load(h, standbyPath))[1:]
	for _, do := range []string{"order", "ready"} {
		ask(h, http.MethodPost, standbyPath, url.Values{"form": token, "do": {do}, "endpoint": {active}, "reason": {words}})
	}
	statustest.Mentions(t, load(h, standbyPath), "02:15:00: drain of 192.0.2.3 by", "192.0.2.3 brought back by", "!<img")
	statustest.Mentions(t, load(h, "/services/s00000.example.org"), "!drain of")
}

func TestMarksNameThePerson(t *testing.T) {
	for actor, want := range map[string]string{"proxy:u@example.org": "u@example.org", "token:ops": "ops", "unix:0": "root"} {
		if got := personOf(&state.Event{Kind: state.EventLift, Actor: actor}); got != want {
			t.Errorf("%s: got %s, want %s", actor, got, want)
		}
	}
}

func TestCaptionClaimsOnlyObservedTime(t *testing.T) {
	for observed, want := range map[time.Duration]string{
		5 * time.Minute:   "this name, 5 min observed",
		day - time.Minute: "this name, past 24 h",
	} {
		if got := dayCaption(api.Uptime{Observed: observed}); got != want {
			t.Errorf("%v: got %q, want %q", observed, got, want)
		}
	}
}
