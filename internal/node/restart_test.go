package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestInterimAnswers: a restarted process answers before the node exists, also after an edit, and the node takes over.
func TestInterimAnswers(t *testing.T) {
	dir := t.TempDir()
	path, listen := filepath.Join(dir, "rota.yaml"), freeDNSPort(t)
	write := func(address string) {
		text := fmt.Sprintf("node: {name: a, data_dir: data}\napi: {listen: 127.0.0.1:0}\ndns: {listen: %q, zones: {example.org: {ns: [ns.example.net]}}}\n"+
			"checks: {c: {type: tcp, port: 9, accept_refused: true}}\nservices: {www.example.org: {endpoints: [%s], check: c}}\n", listen, address)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	answer := func() string {
		m, _, err := (&dns.Client{Timeout: 100 * time.Millisecond}).Exchange(new(dns.Msg).SetQuestion("www.example.org.", dns.TypeA), listen)
		if err != nil || len(m.Answer) != 1 {
			return ""
		}
		return m.Answer[0].(*dns.A).A.String()
	}
	await := func(want string) {
		t.Helper()
		for answer() != want {
			if t.Context().Err() != nil {
				t.Fatalf("no answer %s", want)
			}
		}
	}
	run := func(r *Restart, want string) {
		t.Helper()
		cfg, err := config.Load(path, build.WithKinds(config.Options{}))
		if err != nil {
			t.Fatal(err)
		}
		n, err := NewAfter(r, cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- n.Run(ctx) }()
		await(want)
		end()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	restart := func() (*Restart, error) {
		r := NewRestart()
		t.Cleanup(r.Close)
		return r, r.Answer(DataDirOf(path, func(string) (string, bool) { return "", false }))
	}

	write("127.0.0.2")
	if _, err := restart(); err == nil {
		t.Error("there are answers before the first start")
	}
	run(nil, "127.0.0.2")
	write("127.0.0.3")
	r, err := restart()
	if err != nil {
		t.Fatal(err)
	}
	await("127.0.0.2")
	run(r, "127.0.0.3")
	r.Close()
	if got := answer(); got != "" {
		t.Errorf("the stopped node answers %s", got)
	}

	stored := filepath.Join(dir, "data", answersFile)
	text, err := os.ReadFile(stored)
	if err != nil {
		t.Fatal(err)
	}
	applied := filepath.Join(dir, "data", "raft", "applied")
	index, err := os.ReadFile(applied)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(applied); err != nil {
		t.Fatal(err)
	}
	if _, err := restart(); err == nil {
		t.Error("answers are given that may be older than the state")
	}
	if err := os.WriteFile(applied, index, 0o600); err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 1
	if err := os.WriteFile(stored, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := restart(); err == nil {
		t.Error("damaged answers are given")
	}
}

// TestStoredAnswersAreNewest: the stored answers are those of the newest state, even if the name server does not have it yet, or the node was frozen.
func TestStoredAnswersAreNewest(t *testing.T) {
	n := newServingNode(t, 2)
	defer n.close()
	awaitLeadership(t, n)
	ended, end := context.WithCancel(t.Context())
	end()
	stored := func() string {
		text, err := os.ReadFile(filepath.Join(n.dir, answersFile))
		if err != nil {
			return ""
		}
		return string(text[:bytes.LastIndexByte(text, '}')]) // without the index
	}
	n.answerer.storeZones(ended)
	got := stored()
	n.dns.Refresh()
	n.answerer.storeZones(ended)
	if want := stored(); got != want {
		t.Error("the answers of an earlier state were stored")
	}

	n.freeze.frozen.Store(&frozenNode{answers: n.State()})
	drainFirst(t, n)
	n.dns.Refresh()
	if err := os.Remove(filepath.Join(n.dir, answersFile)); err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	ending := make(chan struct{})
	go func() {
		defer close(ending)
		n.answerer.storeZones(ctx)
	}()
	testhelp.Until(t, "the answers of the frozen node are stored", func() bool { return stored() != "" })
	if stored() != got {
		t.Error("the stored answers of a frozen node have changed")
	}
	n.freeze.frozen.Store(nil)
	n.dns.Refresh()
	end()
	<-ending
	if stored() == got {
		t.Error("the node is not frozen, but its earlier answers are stored")
	}
}

// TestEachEventIsStored: a node that is killed has stored its answers already.
func TestEachEventIsStored(t *testing.T) {
	n := newServingNode(t, 2)
	defer n.close()
	awaitLeadership(t, n)
	stored := func() bool {
		text, _ := os.ReadFile(filepath.Join(n.dir, answersFile))
		return bytes.Contains(text, fmt.Appendf(nil, "\n%d ", n.State().Index()))
	}
	ctx, end := context.WithCancel(t.Context())
	var storing sync.WaitGroup
	defer storing.Wait()
	defer end()
	storing.Go(func() { n.answerer.storeZones(ctx) })
	testhelp.Until(t, "the answers are stored", stored)
	drainFirst(t, n)
	testhelp.Until(t, "the drain is stored", stored)
}

func drainFirst(t *testing.T, n *Node) {
	t.Helper()
	s, now := n.State().ServiceList().Services()[0], time.Now()
	if _, err := n.own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: s.Name, Address: s.Endpoints[0].Address}, Action: rota.ActionDrain, Author: "x", Reason: "x", Set: now, Expires: now.Add(time.Hour),
	}}}); err != nil {
		t.Fatal(err)
	}
}

func TestCanReplace(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg := new(config.Config)
	cfg.API.Listen = l.Addr().String()
	port := strings.TrimPrefix(cfg.API.Listen, "127.0.0.1")
	for _, tt := range []struct {
		running lifecycle.Offer
		want    string
	}{
		{lifecycle.Offer{Listen: []string{cfg.API.Listen}}, "<nil>"},
		{lifecycle.Offer{Listen: []string{port}}, "<nil>"},
		{lifecycle.Offer{Listen: []string{"127.0.0.2" + port}}, "already in use"},
		{lifecycle.Offer{Systemd: true}, "systemctl restart"},
		{lifecycle.Offer{Election: "raft"}, "cluster.election"},
	} {
		if err := canReplace(t.Context(), tt.running, cfg); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%+v: got %v, want %s", tt.running, err, tt.want)
		}
	}
}

// freeDNSPort returns a loopback address that is free for UDP and TCP.
func freeDNSPort(t *testing.T) string {
	t.Helper()
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		u, err := net.ListenPacket("udp", l.Addr().String())
		l.Close()
		if err == nil {
			u.Close()
			return l.Addr().String()
		}
	}
}

// The next process answers over TLS before it has read its configuration, and its node takes over.
func TestDoTDuringAStart(t *testing.T) {
	dot := freeAddress(t).String()
	cfg := parsed(t, `{node: {name: a, data_dir: %q}, api: {listen: ""}, services: {www.example.test: {endpoints: [127.0.0.1]}},
  dns: {listen: %q, dot: {listen: %q}, doh: {listen: %q}, zones: {example.test: {ns: ns.example.net}}}}`, t.TempDir(), freeAddress(t), dot, freeAddress(t))
	client := dns.Client{Net: "tcp-tls", Timeout: time.Minute, TLSConfig: &tls.Config{InsecureSkipVerify: true}}
	answers := func() bool {
		m, _, err := client.Exchange(new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA), dot)
		return err == nil && len(m.Answer) == 1
	}
	run := func(r *Restart) {
		n, err := NewAfter(r, cfg, quiet)
		if err != nil {
			t.Fatal(err)
		}
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- n.Run(ctx) }()
		testhelp.Until(t, "the node answers", func() bool { return n.Leads() && answers() })
		end()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	run(nil)
	r := NewRestart()
	defer r.Close()
	if err := r.Answer(cfg.Node.DataDir); err != nil || !answers() {
		t.Fatal("no answer from the stored zones: ", err)
	}
	run(r)
}
