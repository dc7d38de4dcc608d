package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func TestFew(t *testing.T) {
	hundred := make([]string, 100)
	for i := range hundred {
		hundred[i] = "127.0.1." + strconv.Itoa(i+1)
	}
	for _, c := range []struct {
		list []string
		want string
	}{
		{nil, ""},
		{hundred[:4], "127.0.1.1 127.0.1.2 127.0.1.3 127.0.1.4"},
		{hundred, "127.0.1.1 127.0.1.2 … (100)"},
	} {
		if got := humanize.Few(c.list, " "); got != c.want {
			t.Errorf("%d become %q, want %q", len(c.list), got, c.want)
		}
	}
}

func TestAsked(t *testing.T) {
	addr := netip.MustParseAddr("2001:db8::1")
	check := rota.Check{Kind: rota.KindHTTP, Port: 80, Path: "/", Host: "www.example.org", Timing: rota.Timing{Interval: time.Second}}
	const want = "http://[2001:db8::1]:80/ host www.example.org"
	if got := rota.NewTarget(addr, check).ID.Question(); got != want {
		t.Errorf("the id reads %q, want %q", got, want)
	}
	if got := checkTitle(addr, check.Describe()); got != want {
		t.Errorf("the title is %q, want %q", got, want)
	}
	for want, c := range map[string]rota.Check{
		"dns://[2001:db8::1]:53/a.example.org. AAAA": {Kind: rota.KindDNS, Port: 53, Query: "a.example.org.", QueryType: "AAAA"},
		"grpc://[2001:db8::1]:1/a.B":                 {Kind: rota.KindGRPC, Port: 1, Service: "a.B", TLS: true, ServerName: "x.y"},
		"exec://[2001:db8::1] /bin/a ***":            {Kind: rota.KindExec, Command: []string{"/bin/a", "-b", "c&d="}},
		"http://[2001:db8::1]:80/ host a.b":          {Kind: rota.KindHTTP, Port: 80, Host: "a.b", Body: `x&host="c.d"`},
	} {
		if got := rota.NewTarget(addr, c).ID.Question(); got != want {
			t.Errorf("the id reads %q, want %q", got, want)
		}
	}
	if got := checkTitle(addr, "web"); got != "2001:db8::1 web" {
		t.Errorf("the title of a named check is %q", got)
	}
}

func TestSpan(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0s", 41 * time.Second: "41s", 5 * time.Minute: "5m", 3*time.Hour + 4*time.Minute: "3h4m", 98 * time.Hour: "4d2h",
	} {
		if got := humanize.Span(d); got != want {
			t.Errorf("%v gives %s, want %s", d, got, want)
		}
	}
}

// All commands mark the answer of a disconnected node as STALE, once.
func TestStaleIsShown(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Rota-State-Since", t0.Format(http.TimeFormat))
		_, _ = w.Write([]byte("{}"))
	}))
	defer s.Close()
	var said bytes.Buffer
	a := &app{err: &said, now: func() time.Time { return t0.Add(time.Minute) }, getenv: func(string) string { return "" }}
	_, g := a.parts()
	g.Addr = s.URL
	for range 2 {
		if _, err := g.raw(t.Context(), "/api/v1/services", nil); err != nil || strings.Count(said.String(), "rota: STALE: this node may have missed") != 1 {
			t.Errorf("%v: %s", err, &said)
		}
	}
}

// For scripts, an empty list in JSON is [], never null.
func TestNoCommandWritesNull(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	lines := []string{
		"test", "config diff", // they need a configuration, which failures.txtar and diff.txtar have
		"check www.example.org", "cluster add b 192.0.2.9:1", "cluster demote b", "cluster leave", "cluster promote b", "cluster remove b", "cluster rotate-ca", "cluster status", "cluster tokens",
		"cluster transfer", "cluster verify", "drain www.example.org/192.0.2.10 --reason x", "drift", "events", "explain www.example.org", "force down www.example.org/192.0.2.10 --reason x",
		"force up www.example.org --reason x", "get ep", "get svc", "maintenance", "members", "maint www.example.org/192.0.2.10 --reason x", "notify test", "plan", "propagation www.example.org", "ready www.example.org", "records", "report www.example.org up",
		"status", "status www.example.org", "version", "failback www.example.org", "dnssec status",
		"failover www.example.org --back", "service put www.example.org/192.0.2.9", "service delete www.example.org/192.0.2.9", "reload --dry-run",
		"shift www.example.org",
	}
	for _, r := range resources() {
		lines = append(lines, "get "+r.name)
	}
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		line := strings.TrimPrefix(c.CommandPath(), "rota ")
		direct := slices.Contains([]string{"register", "deregister", "provider", "init", "doctor"}, strings.Fields(line)[0]) // they speak to a DNS; writeJSON is the same
		if c.Flags().Lookup("output") != nil && !direct && !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l+" ", line+" ") }) {
			t.Errorf("rota %s is not tried here", line)
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	var a app
	walk(a.root(a.parts()))

	night, _ := nightOptions()
	quiet := &fold{state: &state.State{}, changed: make(chan struct{})}
	spec := rota.Spec{Services: []rota.Service{{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety()}}}
	if _, err := quiet.Append(t.Context(), state.Event{At: t0, Kind: state.EventSpec, Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	none := api.Options{Source: quiet, Append: quiet.Append, Records: quiet.Records, Operator: new(crew), Now: night.Now, Plan: func(context.Context, string) ([]api.Plan, error) {
		return []api.Plan{{Publisher: "a"}}, nil
	}}
	written := 0
	for name, o := range map[string]api.Options{"much": night, "little": none} {
		h, a := apiFor(t, o, auth.RoleAdmin)
		srv := httptest.NewServer(h)
		defer srv.Close()
		for _, line := range lines {
			var out bytes.Buffer
			a.out, a.err = &out, io.Discard
			a.main(t.Context(), append(strings.Fields(line), "-o", "json", "--addr="+srv.URL, "--config="+filepath.Join(t.TempDir(), "none")))
			if regexp.MustCompile(`[:\[,]\s*null\b`).Match(out.Bytes()) {
				t.Errorf("%s: rota %s: %s", name, line, &out)
			}
			if out.Len() > 0 {
				written++
			} else {
				t.Logf("%s: rota %s writes nothing", name, line)
			}
		}
	}
	if written < 45 {
		t.Errorf("%d answers were looked at", written)
	}

	var out bytes.Buffer
	if err := errors.Join(writeJSON(&out, struct{ A []string }{}), writeYAML(&out, struct{ A []string }{})); err != nil || out.String() != "{\n  \"A\": []\n}\nA: []\n" {
		t.Errorf("%v %q", err, &out)
	}
}
