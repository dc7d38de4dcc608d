package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The file keeps its first content, and one that cannot be read freezes too.
func TestFreezeFile(t *testing.T) {
	dir := t.TempDir()
	if ReadFreeze(dir) != nil || RemoveFreeze(dir) != nil {
		t.Error("frozen by nothing")
	}
	at := time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)
	first := NodeFreeze{rota.Freeze{At: at, Actor: "alice", Reason: "the probes are wrong"}, true}
	for _, f := range []NodeFreeze{first, {rota.Freeze{At: at, Actor: "bob", Reason: "me too"}, false}} {
		if err := WriteFreeze(dir, f); err != nil {
			t.Fatal(err)
		}
	}
	if got := ReadFreeze(dir); got == nil || *got != first {
		t.Errorf("read %+v", got)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("files %v, %v", files, err)
	}
	if info, err := os.Stat(filepath.Join(dir, FreezeFile)); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	for name, text := range map[string]string{"empty": "", "words": "stop it\n", "huge": strings.Repeat(" ", maxFreeze) + "{}", "another kind": "[]"} {
		if err := os.WriteFile(filepath.Join(dir, FreezeFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := ReadFreeze(dir); got == nil || !got.Here || !strings.Contains(got.Reason, "cannot be read") {
			t.Errorf("%s: %+v", name, got)
		}
	}
	for name, make := range map[string]func(string) error{
		"a link to nowhere": func(at string) error { return os.Symlink(filepath.Join(dir, "nowhere"), at) },
		"a link to itself":  func(at string) error { return os.Symlink(at, at) },
		"a pipe":            func(at string) error { return syscall.Mkfifo(at, 0o600) },
		"a directory":       func(at string) error { return os.Mkdir(at, 0o700) },
	} {
		if err := errors.Join(RemoveFreeze(dir), make(filepath.Join(dir, FreezeFile)), WriteFreeze(dir, first)); err != nil {
			t.Fatal(err)
		}
		if got := ReadFreeze(dir); got == nil || !got.Here || got.At.IsZero() || !strings.Contains(got.Reason, "cannot be read") {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if err := RemoveFreeze(dir); err != nil || ReadFreeze(dir) != nil {
		t.Errorf("still frozen: %v", err)
	}
	if err := WriteFreeze(filepath.Join(dir, "nowhere"), first); err == nil {
		t.Error("written where there is no directory")
	}
}

// The file freezes a running node and one that starts. When the cluster is thawed, the node notices.
func TestFrozenNode(t *testing.T) {
	n := newServingNode(t, 3)
	awaitLeadership(t, n)
	query := func() int {
		q := new(dns.Msg)
		q.SetQuestion("www.example.test.", dns.TypeA)
		r, _, err := new(dns.Client).Exchange(q, n.dns.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		return len(r.Answer)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := n.dns.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	wg.Go(func() {
		if err := n.freeze.watchFile(ctx); err != nil {
			t.Error(err)
		}
	})
	wg.Go(func() { _ = n.answerer.refreshAnswers(ctx) })
	n.dns.Refresh()
	defer wg.Wait()
	defer cancel()
	drain := func(i int) {
		t.Helper()
		now := time.Now()
		e := n.State().ServiceList().Services()[0].Endpoints[i]
		id := rota.EndpointID{Service: n.State().ServiceList().Services()[0].Name, Address: e.Address}
		if _, err := n.own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: id, Action: rota.ActionDrain, Author: "x", Reason: "x", Set: now, Expires: now.Add(time.Hour),
		}}}); err != nil {
			t.Fatal(err)
		}
	}
	if got := query(); got != 3 || n.own.Load().publishing.whyFrozen() != "" {
		t.Fatalf("%d answers before anything", got)
	}
	if err := os.WriteFile(filepath.Join(n.dir, FreezeFile), []byte("stop"), 0o644); err != nil {
		t.Fatal(err)
	}
	testhelp.Until(t, "the node is frozen", func() bool { return n.own.Load().publishing.whyFrozen() != "" })
	drain(0)
	if got := query(); got != 3 {
		t.Errorf("%d answers although frozen", got)
	}
	if err := n.freeze.thaw("alice"); err != nil {
		t.Fatal(err)
	}
	if got := query(); got != 2 || n.freeze.current() != nil {
		t.Errorf("%d answers after the thaw", got)
	}
	// When the cluster is frozen the file is removed, unless only this node was meant.
	for _, here := range []bool{false, true} {
		if err := n.freeze.freeze(rota.Freeze{At: time.Now(), Actor: "alice", Reason: "why not"}, here); err != nil {
			t.Fatal(err)
		}
		if _, err := n.own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventFreeze, Actor: "alice", Reason: "why not"}); err != nil {
			t.Fatal(err)
		}
		n.freeze.readFile()
		if still := n.freeze.current() != nil; still != here || (ReadFreeze(n.dir) != nil) != here {
			t.Errorf("here %v: frozen by itself %v", here, still)
		}
	}
	drain(1)
	if got := query(); got != 2 {
		t.Errorf("%d answers of a node that is meant to stand", got)
	}
	if f := n.freeze.current(); f.At.IsZero() || f.Actor != "alice" {
		t.Errorf("frozen: %v", f)
	}
	if v := publishedZone(publish.Status{Leading: true}, publish.ZoneStatus{Reasons: []*provider.Reason{
		{Code: provider.CodeFrozen, Text: n.own.Load().publishing.whyFrozen()}, {Code: provider.CodeUnreachable, Text: "no way there"},
	}}); v.State != "failing" || v.Error != "no way there" {
		t.Errorf("what fails is hidden by a freeze: %+v", v)
	}
	cancel()
	wg.Wait()
	if err := errors.Join(n.api.Run(ctx), n.own.Load().raft.Close()); err != nil {
		t.Fatal(err)
	}
	again, err := New(n.current.Load().cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer again.own.Load().raft.Close()
	if again.freeze.current() == nil || again.State().Frozen() == nil || again.states.answered() != again.freeze.frozen.Load().answers {
		t.Error("thawed by a restart")
	}
}
