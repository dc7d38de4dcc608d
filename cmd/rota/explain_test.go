package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// When a site dies, only its clients move, and `rota explain --client` says what `rota dig --subnet` gets.
func TestClientsOfADeadSite(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	var dead sync.Map
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, ok := dead.Load(r.URL.Path[1:]); ok {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(web.Close)
	const lon, fra, nyc, office = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"
	var endpoints []string
	for site, address := range map[string]string{"lon": lon, "fra": fra, "nyc": nyc, "office": office} {
		endpoints = append(endpoints, fmt.Sprintf("{address: %s, site: %s, monitor: 127.0.0.1, check: {type: http, port: %d, path: /%[1]s, interval: 1s, fast_interval: 200ms, fall: 2, rise: 1}}",
			address, site, web.Listener.Addr().(*net.TCPAddr).Port))
	}
	dir := t.TempDir()
	n := runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", ecs: true, zones: {example.test: {ns: [ns.example.net]}}}
safety: {min_hold: 0s}
sites:
  lon: {serves: [81.2.0.0/16], next: [fra]}
  fra: {serves: [2.16.0.0/13]}
  nyc: {serves: [default]}
  office: {serves: [10.0.0.0/8], at: [8.7, 50.1]}
services:
  www.example.test: {endpoints: [%s], policy: {place: nearest}}
  stay.example.test: {endpoints: [%[2]s], policy: {place: nearest, stay: true}}
  sticky.example.test: {endpoints: [192.0.2.11, 192.0.2.12, 192.0.2.13], policy: {pick: sticky}, records: {https: {hints: true}}}
`, dir, strings.Join(endpoints, ", "))
	run := func(command string) string {
		var out testhelp.Buffer
		commanded(t.Context(), dir, &out, strings.Fields(command)...)
		return strings.Join(strings.Fields(out.String()), " ")
	}
	// On a busy machine a probe may time out, so that an endpoint is down for a moment.
	says := func(command string, wants ...string) {
		t.Helper()
		var got string
		defer func() {
			if t.Failed() {
				t.Log(got)
			}
		}()
		for _, want := range wants {
			testhelp.Until(t, fmt.Sprintf("rota %s says %q", command, want), func() bool { got = run(command); return strings.Contains(got, want) })
		}
	}
	clientsGet := func(addresses ...string) {
		t.Helper()
		for i, client := range []string{"81.2.69.0/24", "2.16.1.0/24", "9.9.9.0/24", "10.1.2.0/24"} {
			says("dig www.example.test --subnet "+client, "ANSWER SECTION: www.example.test. 30 IN A "+addresses[i]+" ;;")
			says("explain www.example.test --client "+client, "A answers "+addresses[i]+" (ttl")
		}
	}
	testhelp.Until(t, "all services are up", func() bool {
		return n.State().ServiceList().Len() == 3 && len(slices.Collect(n.State().UnusualServices())) == 0
	})
	clientsGet(lon, fra, nyc, office)
	says("dig www.example.test --subnet 81.2.69.160", "scope /16: resolvers may give this answer to all clients in 81.2.0.0/16")
	says("explain www.example.test", "SITE SERVED BY IF THAT FAILS CLIENTS nyc nyc none all others", "lon lon fra 81.2.0.0/16 order: lon, then fra, then nyc")
	says("explain www.example.test", "country nearest to the coordinates: office (Somalia)")
	for i := range 8 {
		client := fmt.Sprintf("9.9.%d.0/24", i)
		_, rest, _ := strings.Cut(run("explain sticky.example.test --client "+client), "A answers ")
		address, _, _ := strings.Cut(rest, " (ttl")
		says("dig sticky.example.test --subnet "+client, "IN A "+address+" ;; scope /24")
		says("dig sticky.example.test HTTPS --subnet "+client, `ipv4hint="`+address+`"`)
		says("explain sticky.example.test --client "+client, "all clients in "+client, "HTTPS 1 . ipv4hint="+address)
	}

	dead.Store(lon, true)
	clientsGet(fra, fra, nyc, office)
	says("status", "the clients of site lon now go to fra.")
	says("explain www.example.test --client 81.2.69.160",
		"site lon, by the entry 81.2.0.0/16 in serves order these clients use lon, then fra, then nyc now served by fra (moved from lon); if that fails, by nyc",
		"all clients in 81.2.0.0/16", "site nyc is not used while a nearer site serves", "site office serves only its own networks")

	dead.Store(fra, true)
	clientsGet(nyc, nyc, nyc, office)
	says("explain stay.example.test --client 81.2.69.160", "these clients use lon, then fra now", "(PANIC", "because of policy.stay, these clients do not use site nyc")
	says("status", "no endpoint is up for the clients of sites fra and lon")
	if got := run("dig stay.example.test --subnet 81.2.69.0/24"); strings.Contains(got, nyc) || strings.Contains(got, office) || !strings.Contains(got, "IN A 192.0.2.") {
		t.Errorf("with stay: %s", got)
	}
}

// `rota explain` accepts NAME/ADDRESS like other commands. A name may contain a slash, too.
func TestExplainOne(t *testing.T) {
	o, _ := nightOptions()
	h, a := apiFor(t, o, auth.RoleViewer)
	srv := httptest.NewServer(h)
	defer srv.Close()
	var out bytes.Buffer
	a.out, a.err = &out, &out
	explain := func(want int, args ...string) string {
		t.Helper()
		out.Reset()
		if code := a.main(t.Context(), append([]string{"explain", "--addr=" + srv.URL}, args...)); code != want {
			t.Errorf("%q: exit code %d, want %d\n%s", args, code, want, &out)
		}
		return out.String()
	}
	one := explain(exitcode.OK, "www.example.org", "192.0.2.11")
	if got := explain(exitcode.OK, "www.example.org/192.0.2.11"); got != one || !strings.Contains(got, "\n192.0.2.11 ") || strings.Contains(got, "\n192.0.2.10 ") {
		t.Errorf("%s\nwant\n%s", got, one)
	}
	if got := explain(exitcode.Failed, "0/25.2.0.192.in-addr.arpa"); !strings.Contains(got, "0/25.2.0.192.in-addr.arpa") {
		t.Errorf("%s", got)
	}
}

// With an address, `rota explain` shows only that endpoint. Long lists are shortened.
func TestExplanationIsShort(t *testing.T) {
	x := status.Explained{Explanation: explain.Explanation{Service: "www.example.org.", Type: rota.TypeA, Index: 7}, Transition: &status.ChangeView{Event: 7}}
	for i := range 100 {
		a := netip.AddrFrom4([4]byte{127, 0, 1, byte(i + 1)})
		x.Answer = append(x.Answer, a.String())
		x.Transition.Why = append(x.Transition.Why, a.String()+" down")
	}
	if text := explanationText(x, netip.Addr{}, t0); !strings.Contains(text, "answers 127.0.1.1 127.0.1.2 … (100)") || !strings.Contains(text, "127.0.1.2 down; … (100)") {
		t.Errorf("of all:\n%s", text)
	}
	text := explanationText(x, netip.MustParseAddr("127.0.1.9"), t0)
	if !strings.Contains(text, "event 7: 127.0.1.9 down\n") || strings.Contains(text, "127.0.1.10 down") {
		t.Errorf("of one:\n%s", text)
	}
}

// A panic that did not change the answer is shown with its own event, not as the reason of the last change.
func TestExplanationOfPanic(t *testing.T) {
	x := status.Explained{
		Explanation: explain.Explanation{Service: "www.example.org.", Type: rota.TypeA, Index: 7, Changed: t0.Add(-time.Hour)},
		Transition:  &status.ChangeView{Event: 9, At: t0.Add(-8 * time.Second), Mode: selection.ModeKeep, Was: selection.ModeNormal, Why: []string{"PANIC: 0 of 2 up"}},
	}
	want := "  changed 1h ago, event 7\n  mode panic-keep for 8s, event 9: PANIC: 0 of 2 up\n"
	if text := explanationText(x, netip.Addr{}, t0); !strings.Contains(text, want) {
		t.Errorf("no %q in\n%s", want, text)
	}
}

// A vantage with too few successes has no reason against the endpoint.
func TestVotes(t *testing.T) {
	var got []string
	writeVotes(func(format string, args ...any) { got = append(got, fmt.Sprintf(format, args...)) }, status.CheckView{Votes: []status.VoteView{
		{Vote: rota.Vote{Vantage: "ams", Status: rota.Unknown, Class: rota.ClassOK, Reason: "status 200"}},
		{Vote: rota.Vote{Vantage: "fra", Status: rota.Unknown, Class: rota.ClassPermission, Reason: "not permitted here"}},
	}}, t0)
	want := []string{"  vote      ams unknown: status 200, too few successes so far", "  vote      fra unknown: not permitted here"}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// If the last probe failed, it is shown only once, even if it ended before its first phase.
func TestLastProbeIsShownOnce(t *testing.T) {
	last := rota.Observation{At: t0, Status: rota.Unknown, Class: rota.ClassPermission, Reason: "not permitted here"}
	before := last
	before.At = t0.Add(-time.Second)
	for _, c := range []struct {
		recent []status.Probe
		want   int
	}{
		{[]status.Probe{{Observation: before}, {Observation: last}}, 1},
		{[]status.Probe{{Observation: before}}, 2}, // the details of the last one were dropped
	} {
		text := ""
		writeVotes(func(format string, args ...any) { text += fmt.Sprintf(format, args...) }, status.CheckView{Probes: &status.TargetProbes{
			Streak: rota.Streak{Last: last}, Recent: c.recent,
		}}, t0)
		if got := strings.Count(text, "not permitted here"); got != c.want {
			t.Errorf("told %d times, want %d: %s", got, c.want, text)
		}
		if got := strings.Count(text, "took"); got != 1 {
			t.Errorf("one probe has details, and %d have a duration: %s", got, text)
		}
	}
}

func TestExplainSaysWhatWasNotExamined(t *testing.T) {
	first, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	partly := &status.TargetProbes{Unexamined: "body_not searched only a part"}
	var x status.Explained
	x.Now = []status.CheckView{
		{Check: "web", Address: first, Probes: partly},
		{Check: "web", Address: second, Probes: partly},
		{Check: "complete", Address: first, Probes: &status.TargetProbes{}},
		{Check: "unprobed", Address: first},
	}
	for only, want := range map[netip.Addr]string{
		{}:     "check web of 192.0.2.1, 192.0.2.2: body_not searched only a part\n",
		second: "check web of 192.0.2.2: body_not searched only a part\n",
	} {
		if got := briefExplanationText(x, only, view.Screen{}, time.Now()); !strings.Contains(got, want) || strings.Count(got, "check ") != 1 {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// No question changes anything.
func TestWhatIfCommands(t *testing.T) {
	o, f := nightOptions()
	o.Admission = auth.Admission{LocalRole: auth.RoleAdmin}
	o.Reload = func(context.Context, bool) error { t.Error("a reload"); return nil }
	o.WhatIf = func(_ context.Context, q api.Question) (*api.Forecast, error) {
		return &api.Forecast{Notes: []string{fmt.Sprint(q.Names, q.Steps, q.Client, " event:", q.Event != nil, " reload:", q.Reload)}}, nil
	}
	s, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	before := f.State()
	web := httptest.NewServer(s.Handler())
	defer web.Close()
	for command, want := range map[string]string{
		"explain www.example.org --if down=site:ams --if drain=label:a=b --client 203.0.113.7": "[down site:ams drain label:a=b] 203.0.113.7",
		"reload --dry-run":                                   "reload:true",
		"drain www.example.org/192.0.2.10 --dry-run":         "event:true",
		"drain www.example.org/192.0.2.10 --dry-run -o json": `"forecast": {`,
	} {
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
		code := a.main(t.Context(), strings.Fields(command+" --addr "+web.URL))
		if code != 0 || !strings.Contains(out.String(), want) || f.State() != before {
			t.Errorf("%s: exit code %d\n%s", command, code, &out)
		}
	}
}

// A dry run shows its reply before it waits for a forecast.
func TestNodeWithoutSimulations(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	want := func(text string) {
		if got, _ := os.ReadFile(out.Name()); !strings.Contains(string(got), text) {
			t.Errorf("want %q in %q", text, got)
		}
	}
	o, _ := nightOptions()
	o.Admission = auth.Admission{LocalRole: auth.RoleAdmin}
	s, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/what-if" {
			want("is DRAIN")
			r.URL.Path = "/api/v1/unknown"
		}
		s.Handler().ServeHTTP(w, r)
	}))
	defer web.Close()
	a := &app{out: out, err: out, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
	a.main(t.Context(), strings.Fields("drain www.example.org/192.0.2.10 --dry-run --addr "+web.URL))
	want("is DRAIN")
}
