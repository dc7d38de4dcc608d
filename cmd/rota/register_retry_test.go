package main

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// A host that boots while the name server restarts still joins its pool.
func TestRegisterRepeatsWhileTheNameServerRestarts(t *testing.T) {
	t.Parallel()
	x := newRegistry(t, peers.BIND)
	x.road.Set(answerServerFailure)
	h := newHome(t, "keys: {ddns: {file: %q}}\npublish: {bind: {type: rfc2136, servers: [%q], key: ddns}}\n"+hiveary,
		x.key, x.road.Addr(), "    publish: bind\n")

	// The name server returns only after the command has reported a refusal.
	errs := &watchedWriter{onWrite: func() { x.road.Set(peers.Pass) }}
	command := &app{out: io.Discard, err: errs, getenv: func(string) string { return "" }, now: time.Now}
	code := command.main(t.Context(), []string{"register", "--name", cyberdyne, "--address", "13.37.0.1", "--data-dir", h.dir})
	if code != exitcode.OK || strings.Count(errs.text.String(), "repeating the request") != 1 {
		t.Fatalf("exit code %d with\n%s", code, &errs.text)
	}
	testhelp.Until(t, "the host is in its pool", func() bool { return slices.Contains(x.all(), a("web", "13.37.0.1")) })
}

// answerServerFailure is a peers.Rule for a name server that has not loaded its zones yet.
func answerServerFailure(p peers.Packet) [][]byte {
	var answer dns.Msg
	if p.Query || answer.Unpack(p.Wire) != nil {
		return peers.Pass(p)
	}
	wire, err := new(dns.Msg).SetRcode(&answer, dns.RcodeServerFailure).Pack()
	if err != nil {
		return nil
	}
	return [][]byte{wire}
}

// watchedWriter keeps what is written, and calls onWrite each time.
type watchedWriter struct {
	text    bytes.Buffer
	onWrite func()
}

func (w *watchedWriter) Write(b []byte) (int, error) {
	w.onWrite()
	return w.text.Write(b)
}
