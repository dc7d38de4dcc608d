package main

import (
	"bytes"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// `rota freeze` and `rota thaw` work on the data directory of a node that does not run.
func TestFreezeWithoutANode(t *testing.T) {
	dir := t.TempDir()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, now: time.Now, getenv: func(string) string { return "" }}
	rota := func(args ...string) int {
		out.Reset()
		return a.main(t.Context(), append(args, "--data-dir="+dir))
	}
	if code := rota("freeze", "--reason", "the network is gone"); code != exitcode.OK || !strings.Contains(out.String(), "this node: FROZEN by "+filepath.Join(dir, node.FreezeFile)) ||
		!strings.Contains(out.String(), "the cluster: NOT REACHED: no rota runs") {
		t.Errorf("%d: %s", code, &out)
	}
	if f := node.ReadFreeze(dir); f == nil || f.Reason != "the network is gone" || f.Actor == "" || f.Here {
		t.Errorf("%+v", f)
	}
	if code := rota("thaw"); code != exitcode.OK || node.ReadFreeze(dir) != nil || !strings.Contains(out.String(), "this node: thawed") {
		t.Errorf("%d: %s", code, &out)
	}
	if code := rota("thaw"); code != exitcode.Failed {
		t.Errorf("nothing to thaw: %d: %s", code, &out)
	}
	dir = filepath.Join(dir, "nowhere")
	if code := rota("freeze", "--reason", "x"); code != exitcode.Failed || !strings.Contains(out.String(), "this node is not frozen either") {
		t.Errorf("%d: %s", code, &out)
	}
	if code := rota("freeze"); code != exitcode.Usage {
		t.Errorf("without a reason: %d", code)
	}
}

// If another cluster writes to the DNS, `rota freeze` fails and freezes nothing. A node that was already frozen stays frozen.
func TestFreezeRefused(t *testing.T) {
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_, _ = w.Write([]byte(`{"status": 409, "detail": "Type it there: on ams"}`))
	})}
	go func() { _ = srv.Serve(l) }() // ends with srv
	defer srv.Close()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, now: time.Now, getenv: func(string) string { return "" }}
	freeze := func() int { return a.main(t.Context(), []string{"freeze", "--reason", "x", "--data-dir=" + dir}) }
	if code := freeze(); code != exitcode.Held || node.ReadFreeze(dir) != nil || !strings.Contains(out.String(), "Type it there: on ams") {
		t.Errorf("%d: %s", code, &out)
	}
	if err := node.WriteFreeze(dir, node.NodeFreeze{Here: true}); err != nil {
		t.Fatal(err)
	}
	if code := freeze(); code != exitcode.Held || node.ReadFreeze(dir) == nil {
		t.Errorf("frozen before: %d: %s", code, &out)
	}
}
