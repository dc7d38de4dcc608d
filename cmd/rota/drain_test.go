package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/witness"
)

// `rota drain --wait --until` ends only when the server has reported few enough connections.
func TestDrainUntil(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	var connections atomic.Value
	connections.Store("40")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		count := connections.Load()
		if r.URL.Path == "/metrics" {
			fmt.Fprintf(w, "connections{state=\"open\"} %s\n", count)
			return
		}
		if count != "40" { // it is shutting down
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintf(w, `{"connections": %s, "other": 0}`, count)
	}))
	defer server.Close()
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
defaults: {ttl: 1}
services:
  unchecked.example.test: {endpoints: [127.0.0.1, 127.0.0.2]}
  www.example.test:
    endpoints:
      - 127.0.0.2
      - address: 127.0.0.1
        checks:
          - {type: http, port: %d, json: {/connections: ">= 0"}}
          - {type: node_exporter, port: %[2]d, ping: false, role: observe, rules: {'connections{state="open"}': ">= 0"}}
`, dir, server.Listener.Addr().(*net.TCPAddr).Port)
	testhelp.Until(t, "the name is answered", func() bool { _, everywhere := seenBy(t, dir, url.Values{}); return everywhere })
	drain := func(out *testhelp.Buffer, until string) int {
		return commanded(t.Context(), dir, out, "drain", "127.0.0.1", "--reason", "a deploy", "--wait", "--until", until)
	}

	for until, want := range map[string]string{
		"/other < 5": "no check reads /other", "/connections": "with a limit", "": "with a limit",
		"connections<5": `write "/connections <5"`, "open_files < 5": `write "/open_files < 5"`,
	} {
		var out testhelp.Buffer
		if code := drain(&out, until); code != exitcode.Usage || !strings.Contains(out.String(), want) {
			t.Errorf("%q: exit %d:\n%s", until, code, out.String())
		}
		if commanded(t.Context(), dir, &out, "get", "overrides"); strings.Contains(out.String(), "a deploy") {
			t.Fatalf("%q has drained the server", until)
		}
	}

	var byJSON, byMetric testhelp.Buffer
	ended := make(chan int, 2)
	go func() { ended <- drain(&byJSON, "/connections < 5") }()
	go func() { ended <- drain(&byMetric, `connections{state="open"}<5`) }()
	for i, count := range []string{"40", "null"} {
		connections.Store(count)
		testhelp.Until(t, "both commands wait at "+count, func() bool {
			return strings.Contains(byJSON.String(), "/connections is "+count) &&
				strings.Count(byMetric.String(), "waiting for the condition") > i
		})
	}
	connections.Store("4")
	codes := [2]int{<-ended, <-ended}
	if codes != [2]int{} || !strings.Contains(byJSON.String(), "www.example.test/127.0.0.1: DRAINED") {
		t.Errorf("%s\n%s", byJSON.String(), byMetric.String())
	}
}

// A host that is switched off in one service can still be deployed for its other services.
func TestDeployBesideASwitchedOffEndpoint(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services:
  moved.example.test:
    endpoints: [{address: 127.0.0.3, state: drain}, {address: 127.0.0.4, priority: 2}, {address: 127.0.0.5, priority: 3}]
  old.example.test: {endpoints: [{address: 127.0.0.1, state: maintenance}, 127.0.0.2]}
  www.example.test: {endpoints: [127.0.0.1, 127.0.0.2]}
`, dir)
	testhelp.Until(t, "the name is answered", func() bool { _, everywhere := seenBy(t, dir, url.Values{}); return everywhere })
	const key = "`state: maintenance`"
	for _, c := range []struct {
		command string
		code    int
		want    string
	}{
		{"status --detailed-exitcode", 0, key},
		{"drain 127.0.0.1 --reason deploy", 0, "www.example.test answers 127.0.0.2"},
		{"ready 127.0.0.1 --wait", 0, "www.example.test/127.0.0.1: READY"},
		{"ready 127.0.0.1 --wait", 0, "www.example.test/127.0.0.1: READY"},
		{"ready 127.0.0.1", 0, key},
		{"ready old.example.test/127.0.0.1", exitcode.Held, key},
		{"force up old.example.test/127.0.0.1 --reason outage", 0, key},
		{"ready old.example.test/127.0.0.1 --wait", exitcode.Held, "STILL OUT"},
		{"failover moved.example.test --reason rehearsal", 0, "answers 127.0.0.5"},
	} {
		var out testhelp.Buffer
		code := commanded(t.Context(), dir, &out, strings.Fields(c.command)...)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s", c.command, code, c.code, c.want, out.String())
		}
	}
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

// `rota ready` ends only the overrides of its author, and shows those of others. --wait ends when the endpoints serve, or fails if another override
// remains.
func TestReadyOfSeveralPeople(t *testing.T) {
	dir := t.TempDir()
	n := runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services: {www.example.test: {endpoints: [{address: 192.0.2.1, site: ams}, {address: 192.0.2.2, site: ams}, 192.0.2.3]}}
`, dir)
	testhelp.Until(t, "the service is decided", func() bool {
		return n.State().Selection("www.example.test.") != nil && n.State().Format() == rota.NewestFormat
	})
	cl := clientOf(t, dir)
	ann := api.OverrideRequest{Match: "192.0.2.1", Action: "maintenance", For: "3d", Reason: "new disk" + strings.Repeat(", which takes long", 8), Author: "ann"}
	if err := cl.Call(t.Context(), http.MethodPost, "/api/v1/overrides", nil, ann, nil); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"ready 192.0.2.1", exitcode.Held, "is under maintenance by ann until"},
		{"ready 192.0.2.1", exitcode.Held, " ready 192.0.2.1 --everyone` also ends the overrides of others"},
		{"drain 192.0.2.1 --for 10m --reason deploy", 0, "is MAINT until"},
		{"ready 192.0.2.1", 0, "also by ann: new disk"},
		{"drain 192.0.2.2 --for 10m --reason deploy", 0, "www.example.test answers 192.0.2.3"},
		{"drain 192.0.2.3 --for 10m --reason deploy", exitcode.Held, "no IPv4 address of www.example.test would be left"},
		{"ready 192.0.2.2 --wait --timeout 1m", 0, "www.example.test/192.0.2.2: READY"},
		{"ready 192.0.2.2 --wait --timeout 1m", 0, "www.example.test/192.0.2.2: READY"},
		{"ready 192.0.2.1 --wait --timeout 1m", exitcode.Held, "by ann"},
		{"ready 192.0.2.1 --everyone --wait", 0, "www.example.test/192.0.2.1: READY"},
		{"maint 192.0.2.1 --reason disk", 0, "is MAINT until"},
		{"drain 192.0.2.1 --reason deploy", 0, "is MAINT until"},
		{"ready 192.0.2.1 --dry-run", 0, "WOULD STAY OUT: 192.0.2.1 (another override remains)\nNothing was changed"},
		{"ready 192.0.2.1", 0, "STILL OUT: 192.0.2.1 (another override remains)\nwww.example.test/192.0.2.1 is MAINT"},
		{"status", 0, "192.0.2.2 192.0.2.3"},
		{"ready 192.0.2.1", 0, "this ends MAINT by"},
		{"drain site:ams --reason move", 0, "answers 192.0.2.3"},
		{"status", 0, " ready site:ams`"},
		{"drain 192.0.2.1 --reason deploy", 0, "this replaces DRAIN by"},
		{"ready 192.0.2.9 --wait", exitcode.Failed, "192.0.2.9"},
	} {
		var out testhelp.Buffer
		if code := commanded(t.Context(), dir, &out, strings.Fields(c.args)...); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("rota %s: exit %d, want %d and %q in:\n%s", c.args, code, c.code, c.want, out.String())
		}
	}
}

// If this node does not know what is in a DNS, `rota ready --wait` reads it. It does not wait for a DNS to which rota writes nothing.
func TestReadyAsksTheDNS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	zone := filepath.Join(dir, "zone")
	if err := os.WriteFile(zone, []byte("$ORIGIN example.test.\n@ 60 SOA ns h 1 1 1 1 1\n@ 60 NS ns\nns 60 A 192.0.2.53\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
publish: {tried: {type: zonefile, path: %q, zone: example.test, reload: [/bin/true], dry_run: true}}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], publish: tried}}
`, filepath.Join(dir, "data"), zone)
	testhelp.Until(t, "the service is decided", func() bool { return n.State().Selection("www.example.test.") != nil })
	var out testhelp.Buffer
	if code := commanded(t.Context(), filepath.Join(dir, "data"), &out, "ready", "192.0.2.1", "--wait", "--timeout", "1m"); code != 0 || !strings.Contains(out.String(), "publisher tried writes nothing to this zone") {
		t.Errorf("in a dry run: exit %d and\n%s", code, out.String())
	}
}

// `rota ready --wait` ends for a replica that works, and goes on waiting for a replica that does not.
func TestReadyWaitsForAReplica(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir, servers := t.TempDir(), t.TempDir()
	create := func(name string) { // a check passes while its file exists
		if err := os.WriteFile(filepath.Join(servers, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	create("primary-192.0.2.1")
	create("runs-192.0.2.1")
	n := runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example], delegated: false}}}
checks:
  primary: {type: exec, command: [ls, "%s/primary-{}"], interval: 1s}
  runs: {type: exec, command: [ls, "%[2]s/runs-{}"], interval: 1s, role: observe}
services:
  db.example.test: {endpoints: [192.0.2.1, 192.0.2.2], checks: [primary, runs], policy: {expect_up: 1}}
`, dir, servers)
	testhelp.Until(t, "the service is decided", func() bool { return n.State().Selection("db.example.test.") != nil })

	var out testhelp.Buffer
	ended := make(chan int, 1)
	go func() { ended <- commanded(t.Context(), dir, &out, "ready", "192.0.2.2", "--wait", "--timeout", "1m") }()
	testhelp.Until(t, "the command waits for the dead replica", func() bool {
		return len(ended) > 0 || strings.Contains(out.String(), "it does not pass runs")
	})
	if len(ended) > 0 {
		t.Fatalf("the command has not waited for the dead replica:\n%s", out.String())
	}
	create("runs-192.0.2.2")
	if code := <-ended; code != 0 || !strings.Contains(out.String(), "READY: down as expected") {
		t.Errorf("exit %d and\n%s", code, out.String())
	}
}

func TestReadyOfNodeThatKubernetesDrains(t *testing.T) {
	var b strings.Builder
	writeNothingToEnd(&b, "worker1", []status.EndpointView{{Cause: selection.CauseAnnounced, Why: "draining: its node is drained by an annotation"}})
	if text := b.String(); !strings.Contains(text, "but is still draining: its node") || strings.Contains(text, "checks decide") {
		t.Error(text)
	}
}

func TestReadySaysWhatStaysOut(t *testing.T) {
	id := rota.EndpointID{Service: "www.example.test.", Address: netip.MustParseAddr("192.0.2.1")}
	for name, c := range map[string]struct {
		after    status.EndpointView
		standing rota.Action
		want     string
	}{
		"back":            {after: status.EndpointView{Verdict: rota.Up, InAnswer: true}},
		"standby":         {after: status.EndpointView{Verdict: rota.Up}},
		"replica":         {after: status.EndpointView{Verdict: rota.Down, Expected: true}},
		"down, fail open": {after: status.EndpointView{Verdict: rota.Down, InAnswer: true}},
		"forced up":       {after: status.EndpointView{Verdict: rota.Down}, standing: rota.ActionForceUp},
		"down":            {after: status.EndpointView{Verdict: rota.Down}, want: "STILL OUT: 192.0.2.1 (a check fails)\n"},
		"Kubernetes":      {after: status.EndpointView{Cause: selection.CauseAnnounced}, want: "STILL OUT: 192.0.2.1 (it is draining)\n"},
		"maintenance":     {standing: rota.ActionMaintenance, want: "STILL OUT: 192.0.2.1 (another override remains)\n"},
	} {
		reply := api.OverrideReply{Lifted: []rota.EndpointID{id}}
		if c.standing != "" {
			reply.Standing = []rota.Override{{Endpoint: id, Action: c.standing}}
		}
		var b strings.Builder
		if writeStillOut(&b, reply, map[rota.EndpointID]status.EndpointView{id: c.after}, false); b.String() != c.want {
			t.Errorf("%s: %q, want %q", name, b.String(), c.want)
		}
	}
}

// A reboot drains only what can move, and ends only its own drain. test/shipped/reboot*.sh run the unit itself.
func TestReboot(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler()) // listens only at 127.0.0.1
	defer server.Close()
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
defaults: {ttl: 1, interval: 1s}
services:
  www.example.test:
    endpoints: [{address: 127.0.0.1, check: {type: tcp, port: %d}}, 127.0.0.2]
  single.example.test: {endpoints: [127.0.0.1]}
  family.example.test: {endpoints: [127.0.0.1, "::1"]}
  taken.example.test: {endpoints: [127.0.0.1, 127.0.0.2]}
  unknown.example.test:
    endpoints: [127.0.0.1, {address: 127.0.0.2, check: {type: agent}}]
  strict.example.test: {endpoints: [127.0.0.1, {address: 127.0.0.2, priority: 2}], policy: {failback: strict}}
  manual.example.test: {endpoints: [127.0.0.1, {address: 127.0.0.2, priority: 2}], policy: {failback: manual}}
  keep.example.test: {endpoints: [127.0.0.1, 127.0.0.2], policy: {without_leader: keep}}
  down.example.test:
    endpoints: [{address: 127.0.0.3, check: {type: tcp, port: %[2]d}}, {address: 127.0.0.1, check: {type: tcp, port: %[2]d}}]
`, dir, server.Listener.Addr().(*net.TCPAddr).Port)
	run := func(want int, args ...string) string {
		t.Helper()
		var out testhelp.Buffer
		if code := commanded(t.Context(), dir, &out, args...); code != want {
			t.Fatalf("%v: exit code %d, want %d:\n%s", args, code, want, out.String())
		}
		return out.String()
	}
	expect := func(got string, wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			if !strings.Contains(got, want) {
				t.Errorf("no %q in:\n%s", want, got)
			}
		}
	}
	testhelp.Until(t, "a failed endpoint is left out", func() bool {
		var out testhelp.Buffer
		commanded(t.Context(), dir, &out, "drain", "127.0.0.3", "--reboot", "--dry-run")
		return strings.Contains(out.String(), "leave out down.example.test/127.0.0.3, because the checks already fail")
	})
	run(0, "drain", "taken.example.test/127.0.0.2", "--reason", "the other server")
	run(0, "maint", "www.example.test/127.0.0.1", "--reason", "a repair")

	expect(run(0, "drain", "127.0.0.1", "--reboot"),
		"draining www.example.test/127.0.0.1\n",
		"leaving out down.example.test/127.0.0.1, family.example.test/127.0.0.1, single.example.test/127.0.0.1, "+
			"taken.example.test/127.0.0.1, unknown.example.test/127.0.0.1, because no other endpoint works",
		"leaving out keep.example.test/127.0.0.1, manual.example.test/127.0.0.1, strict.example.test/127.0.0.1, because the failover",
		"www.example.test/127.0.0.1: DRAINED")
	expect(run(0, "get", "overrides"), rota.RebootAuthor, "a repair")

	expect(run(0, "ready", "127.0.0.1", "--reboot"), "has ended")
	expect(run(0, "ready", "127.0.0.1", "--reboot"), "has no drain from a reboot")
	if left := run(0, "get", "overrides"); strings.Contains(left, rota.RebootAuthor) || !strings.Contains(left, "a repair") {
		t.Errorf("only the override of the person should be left:\n%s", left)
	}

	var refusal testhelp.Buffer
	commanded(t.Context(), dir, &refusal, "drain", "www.example.test/127.0.0.1", "--reason", "a test", "--author", rota.RebootAuthor)
	expect(refusal.String(), "rota uses this name for its own overrides")
	expect(run(exitcode.Failed, "drain", "127.0.0.9", "--reboot"), "names no endpoint")
	expect(run(exitcode.Usage, "drain", "127.0.0.1", "--reboot", "--force"), "--force cannot be used with --reboot")
	expect(run(exitcode.Usage, "ready", "127.0.0.1", "--reboot", "--dry-run"), "--dry-run cannot be used with --reboot")
}

// With `proof: off`, an ordinary drain never finishes. A shutdown relies on the read-back and the TTL.
func TestRebootWithoutProof(t *testing.T) {
	t.Parallel()
	bind := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.test."}}})
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
keys: {rota: {file: %q}}
publish: {bind: {type: rfc2136, servers: %q, zone: example.test, key: rota, proof: off}}
services: {www.example.test: {endpoints: [127.0.0.1, 127.0.0.2], ttl: 5, publish: bind}}
`, dir, peers.KeyFile(t), bind.Addr())
	isInZone := func() bool {
		return slices.ContainsFunc(bind.Dump("example.test."), func(record string) bool {
			return strings.HasPrefix(record, "www.") && strings.HasSuffix(record, "127.0.0.1")
		})
	}
	testhelp.Until(t, "the address is in the zone", isInZone)

	var out testhelp.Buffer
	code := commanded(t.Context(), dir, &out, "drain", "127.0.0.1", "--reboot")
	if code != 0 || !strings.Contains(out.String(), "DRAINED: rota has relied on") || isInZone() {
		t.Errorf("exit code %d, in the zone: %v\n%s", code, isInZone(), out.String())
	}

	var refusal testhelp.Buffer
	commanded(t.Context(), dir, &refusal, "ready", "127.0.0.1")
	if !strings.Contains(refusal.String(), "--reboot` ends the drain") {
		t.Errorf("an ordinary `rota ready` does not name the right command:\n%s", refusal.String())
	}
}

func TestUnescapeInstance(t *testing.T) {
	for instance, want := range map[string]string{
		"web-1.example.org":             "web-1.example.org",
		"2001:db8::10":                  "2001:db8::10",
		`label:host\x3dweb-1`:           "label:host=web-1",
		`www.example.org\x2f192.0.2.10`: "www.example.org/192.0.2.10",
		`broken\x`:                      `broken\x`,
	} {
		if got := unescapeInstance(instance); got != want {
			t.Errorf("%s: got %s, want %s", instance, got, want)
		}
	}
}

func TestWithEdits(t *testing.T) {
	getenv := withEdits(
		func(string) string { return "from systemd" },
		map[string]string{"KEPT": "old", "CHANGED": "old", "REMOVED": "old"},
		map[string]string{"KEPT": "old", "CHANGED": "new", "ADDED": "new"},
	)
	for name, want := range map[string]string{"KEPT": "from systemd", "OTHER": "from systemd", "CHANGED": "new", "ADDED": "new", "REMOVED": ""} {
		if got := getenv(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}
