package main

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/witness"
)

// commanded runs a command for the node of a data directory, and returns the output and the exit code.
func commanded(ctx context.Context, dir string, out *testhelp.Buffer, args ...string) int {
	a := &app{out: out, err: out, getenv: func(string) string { return "" }, now: time.Now, version: "test"}
	return a.main(ctx, append([]string{"--data-dir", dir}, args...))
}

// clientOf returns a client for the node of a data directory.
func clientOf(t *testing.T, dir string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{DataDir: dir, Now: time.Now, Warn: func(string) {}, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// seenBy returns what the servers of every publisher answer for www.example.test, and whether all have the wanted records.
func seenBy(t *testing.T, dir string, query url.Values) (all []witness.Propagation, everywhere bool) {
	t.Helper()
	var l api.List[witness.Propagation]
	query.Set("name", "www.example.test")
	if err := clientOf(t, dir).Get(t.Context(), "/api/v1/propagation", query, &l); err != nil {
		return nil, false
	}
	return l.Items, !slices.ContainsFunc(l.Items, func(p witness.Propagation) bool { return !p.Everywhere })
}

// `rota drain --wait` waits until the address is removed from the answer, from BIND, Knot and rota's own name server, and has expired in caches.
func TestDrainWaits(t *testing.T) {
	t.Parallel()
	zone := peers.Zone{Name: "example.test."}
	bind, knot := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{zone}}), peers.Start(t, peers.Knot, peers.Config{Zones: []peers.Zone{zone}})
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
keys: {rota: {file: %q}}
publish:
  bind: {type: rfc2136, servers: [%q], key: rota, zone: example.test, proof: {servers: [%[3]q]}}
  knot: {type: rfc2136, servers: [%[4]q], key: rota, zone: example.test, proof: {servers: [%[4]q]}}
services: {www.example.test: {ttl: 2, endpoints: [192.0.2.1, 192.0.2.2], publish: [bind, knot, dns]}}
`, dir, peers.KeyFile(t), bind.Addr(), knot.Addr())
	testhelp.Until(t, "both endpoints are everywhere", func() bool { all, everywhere := seenBy(t, dir, url.Values{}); return everywhere && len(all) == 3 })

	endless, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var events, watched testhelp.Buffer
	ended := make(chan int, 2)
	go func() { ended <- commanded(endless, dir, &events, "events", "-f") }()
	go func() { ended <- commanded(endless, dir, &watched, "propagation", "www.example.test", "--watch") }()

	var out testhelp.Buffer
	begin := time.Now()
	if code := commanded(t.Context(), dir, &out, "drain", "www.example.test/192.0.2.2", "--reason", "a test", "--wait", "--timeout", "1m"); code != 0 {
		t.Fatalf("exit %d:\n%s", code, out.String())
	}
	text := out.String()
	if took := time.Since(begin); took < 2*time.Second {
		t.Errorf("drained after %v, before a cache that asked at the last moment forgot it", took)
	}
	caches := strings.Index(text, "removed from all name servers; caches may have it until") // missing if it is seen only after that time
	if end := strings.Index(text, "www.example.test/192.0.2.2: DRAINED"); end < 0 || end < caches || !strings.Contains(text[end:], "note: Open connections") {
		t.Errorf("the steps are:\n%s", text)
	}
	testhelp.Until(t, "events -f shows the override", func() bool { return strings.Contains(events.String(), "a test") })
	testhelp.Until(t, "propagation --watch shows the end", func() bool { return strings.Contains(watched.String(), "has expired in caches") })
	interrupt()
	<-ended
	<-ended

	out = testhelp.Buffer{}
	if code := commanded(t.Context(), dir, &out, "propagation", "www.example.test"); code != 0 {
		t.Fatalf("exit %d:\n%s", code, out.String())
	}
	for _, want := range []string{
		"by bind: all name servers have the wanted records", "by knot: all name servers have the wanted records", "by dns: all name servers have the wanted records", bind.Addr(), knot.Addr(),
		"on all name servers", "192.0.2.2 has expired in caches since",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("propagation does not say %q:\n%s", want, out.String())
		}
	}
	metrics, err := clientOf(t, dir).Raw(t.Context(), "/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	if counts := regexp.MustCompile(`(?m)^rota_visible_seconds_count\{.*\} [1-9]`).FindAll(metrics, -1); len(counts) != 3 {
		t.Errorf("%d publishers have a time from decision to visible, want 3", len(counts))
	}
}

// If a name server does not answer, `rota drain --wait` never reports DRAINED. A failed publisher does not delay others.
func TestDrainWithSilentServer(t *testing.T) {
	t.Parallel()
	zone := peers.Zone{Name: "example.test."}
	bind, knot := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{zone}}), peers.Start(t, peers.Knot, peers.Config{Zones: []peers.Zone{zone}})
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
keys: {rota: {file: %q}}
publish:
  bind: {type: rfc2136, servers: [%q], key: rota, zone: example.test, proof: {servers: [%[3]q]}}
  knot: {type: rfc2136, servers: [%[4]q], key: rota, zone: example.test, proof: {servers: [%[4]q]}}
services: {www.example.test: {ttl: 1, endpoints: [192.0.2.1, 192.0.2.2], publish: [bind, knot]}}
`, dir, peers.KeyFile(t), bind.Addr(), knot.Addr())
	testhelp.Until(t, "both endpoints are everywhere", func() bool { all, everywhere := seenBy(t, dir, url.Values{}); return everywhere && len(all) == 2 })
	knot.Kill()
	var out testhelp.Buffer
	code := commanded(t.Context(), dir, &out, "drain", "www.example.test/192.0.2.2", "--reason", "a test", "--wait", "--timeout", "8s")
	if code != exitcode.Failed || strings.Contains(out.String(), "DRAINED") || !strings.Contains(out.String(), "not drained within") {
		t.Fatalf("exit %d:\n%s", code, out.String())
	}
	testhelp.Until(t, "BIND has the change without Knot", func() bool {
		all, _ := seenBy(t, dir, url.Values{"gone": {"192.0.2.2"}})
		return len(all) == 2 && all[0].Everywhere && all[0].Leaving[0].Proven
	})
}

// `rota propagation` shows all data, with all problems.
func TestWritePropagation(t *testing.T) {
	now := time.Date(2026, 1, 2, 13, 59, 8, 0, time.UTC)
	p := witness.Propagation{
		Name: "www.example.test", Publisher: "bind", Zone: "example.test", At: now, Want: []witness.Wanted{{Type: rota.TypeA, Data: []string{"192.0.2.2"}, TTL: 300}},
		Views: []witness.ServerView{
			{Server: "ns1 192.0.2.51:53", Transport: "udp", Serial: 7, Type: rota.TypeA, Data: []string{"192.0.2.2"}, TTL: 300, Rcode: "NOERROR", RTT: 3 * time.Millisecond, Agrees: true},
			{Server: "ns2 192.0.2.52:53", Transport: "tcp", Type: rota.TypeA, Data: []string{}, Trouble: "silent", Text: "i/o timeout"},
		},
		Public:  []witness.ServerView{{Server: "192.0.2.9:53", Transport: "udp", Type: rota.TypeA, Data: []string{"192.0.2.1"}, TTL: 17, Rcode: "NOERROR"}},
		Changes: []witness.ChangeSeen{{Event: 12, Type: rota.TypeA, First: []witness.FirstSeen{{Server: "ns1", Transport: "udp", After: 80 * time.Millisecond}}, Visible: now, Took: 312 * time.Millisecond}},
		Leaving: []witness.LeavingData{
			{Data: "192.0.2.1", Proven: true, Until: now.Add(4*time.Minute + 12*time.Second)},
			{Data: "192.0.2.3", Unseen: []string{"ns2 192.0.2.52:53"}},
		},
	}
	var b strings.Builder
	writePropagation(&b, p)
	for _, want := range []string{
		"www.example.test in example.test by bind: NOT all name servers have the wanted records", "wanted  A 192.0.2.2 (ttl 300)", "SILENT: i/o timeout", "192.0.2.9:53 (resolver)", "17",
		"event 12, A: on all name servers 312ms after the event; first at ns1 over udp after 80ms",
		"caches may have 192.0.2.1 until 14:03:20Z (in 4m12s)", "caches may have 192.0.2.3: rota could not confirm that these servers removed it: ns2 192.0.2.52:53",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not told:\n%s", want, b.String())
		}
	}
	// Nobody says otherwise, but not everybody was found.
	b.Reset()
	p.Views = p.Views[:1]
	if writePropagation(&b, p); !strings.Contains(b.String(), "the name servers that answered have the wanted records, but not all were found") {
		t.Error(b.String())
	}
	// Of rota's own name servers each node asks its own, and there is nothing to configure.
	b.Reset()
	p.Publisher = rota.Embedded
	if writePropagation(&b, p); !strings.Contains(b.String(), "by dns: this node has the wanted records; run the command on the other nodes to check those\n") {
		t.Error(b.String())
	}
}
