package main

import (
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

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
