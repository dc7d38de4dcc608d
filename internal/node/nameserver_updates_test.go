package node

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func answersOf(t *testing.T, m *nodetest.Node, name string, qtype uint16) int {
	t.Helper()
	in, _, err := (&dns.Client{Net: "tcp", Timeout: time.Minute}).Exchange(new(dns.Msg).SetQuestion(name, qtype), inside(m).dns.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	return len(in.Answer)
}

// TestUpdatesInCluster sends updates to a follower, most of them with BIND's nsupdate.
func TestUpdatesInCluster(t *testing.T) {
	t.Parallel()
	const challenge = "_acme-challenge.shop.example.test."
	const add = "add " + challenge + " 5 TXT token\n"
	program, key := peers.Program(t, "nsupdate", "bind9-dnsutils"), peers.KeyFile(t)
	var block atomic.Value
	block.Store(", update: {key: rota}")
	c := nodetest.StartInRealTime(t, 3, func(int) string {
		return fmt.Sprintf("services: {'*.example.test': {endpoints: [192.0.2.1]}}\npublish: {}\nkeys: {rota: {file: %q}}\n"+
			"dns: {listen: '127.0.0.1:0', zones: {example.test: {ns: ns.example.net%s}}}", key, block.Load())
	})
	to := c.AwaitFollower()
	// Only the wait for other nodes refreshes this name server, so it cannot have an update by chance.
	other := c.Nodes[(to.Index+1)%len(c.Nodes)]
	var refreshedWith atomic.Pointer[state.State]
	idle, err := nameserver.New(nameserver.Options{State: func() *state.State {
		inside(other).dns.Refresh()
		refreshedWith.Store(other.State())
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	inside(other).own.Load().updates.dns = idle
	nsupdate := func(commands, want string, flags ...string) (took time.Duration) {
		t.Helper()
		var out []byte
		c.Await("a leader takes the update", func() bool {
			begun, at := time.Now(), inside(to).dns.Addrs()[0]
			cmd := exec.CommandContext(t.Context(), program, append(flags, "-u", "60", "-k", key)...)
			cmd.Stdin = strings.NewReader(fmt.Sprintf("server %s %d\nzone example.test\n%s\nsend\n", at.Addr(), at.Port(), strings.TrimSpace(commands)))
			out, _ = cmd.CombinedOutput() // it prints each failure
			took = time.Since(begun)
			return want == "SERVFAIL" || !strings.Contains(string(out), "SERVFAIL")
		})
		if !strings.Contains(string(out), want) || want == "" && len(out) > 0 {
			t.Fatalf("%s: %q, want %q", commands, out, want)
		}
		return took
	}
	allHave := func(values int) bool {
		return !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
			return answersOf(t, m, challenge, dns.TypeTXT) != values || answersOf(t, m, "shop.example.test.", dns.TypeA) != 1
		})
	}
	c.Await("the serial is final", func() bool {
		return inside(to).Settled("*.example.test.") && !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
			return to.State().Revision().Zones().Of(inside(m).own.Load().raft.ID()) == nil
		})
	})

	serial := to.State().ZoneSerial("example.test.")
	nsupdate("add shop.example.test 5 A 192.0.2.7", "REFUSED")
	nsupdate("add shop.example.test 5 TXT token", "REFUSED", "-v")
	nsupdate(add+"add shop.example.test 5 A 192.0.2.7", "REFUSED")
	nsupdate("prereq yxrrset "+challenge+" TXT\n"+add, "NXRRSET")
	if to.State().ZoneSerial("example.test.") != serial || !allHave(0) {
		t.Fatal("a refused update has changed the zone")
	}
	testhelp.Until(t, "refusals are counted", func() bool { return inside(to).dns.Stats().Updates["REFUSED"] == 3 })
	if !slices.ContainsFunc(inside(to).mode.Records(0, 0), func(r explain.Record) bool {
		return r.Event.Actor == "key:rota" && strings.Contains(eventtext.Summary(r), `TXT "token"; REFUSED: the prerequisite`)
	}) {
		t.Error("no event has the prerequisite that failed")
	}
	if took := nsupdate(add, ""); took < spreadTimeout && (refreshedWith.Load().Updates().Records == nil || !allHave(1)) {
		t.Error("the update was confirmed before all nodes had it")
	}

	var saved bytes.Buffer
	backup := filepath.Join(t.TempDir(), "backup")
	if err := errors.Join(inside(to).own.Load().raft.WriteBackup(&saved), os.WriteFile(backup, saved.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}

	message, signed := new(dns.Msg).SetUpdate("example.test."), time.Now().Unix()
	message.Insert([]dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: challenge, Rrtype: dns.TypeTXT}, Txt: []string{"once"}}})
	client := &dns.Client{Timeout: time.Minute, TsigSecret: map[string]string{"rota.": peers.DefaultKey().Secret}}
	for i, m := range c.Nodes {
		c.Await("the same message is confirmed", func() bool {
			in, _, err := client.Exchange(message.Copy().SetTsig("rota.", dns.HmacSHA256, 300, signed), inside(m).dns.Addrs()[0].String())
			return err == nil && in.Rcode == dns.RcodeSuccess
		})
		if i == 0 {
			nsupdate("delete "+challenge, "", "-v")
		}
	}
	c.Await("the replays have added nothing", func() bool { return allHave(0) })
	c.Await("a leader restores the backup", func() bool {
		_, err := inside(to).own.Load().raft.RestoreBackup(t.Context(), backup, false, "test", inside(to).own.Load().raft.Append)
		return err == nil
	})
	c.Await("its challenge is back", func() bool { return allHave(1) })

	c.Nodes[slices.IndexFunc(c.Nodes, func(m *nodetest.Node) bool { return m != to && !inside(m).Leads() })].End()
	nsupdate(add, "")
	if err := inside(to).freeze.freeze(rota.Freeze{}, true); err != nil {
		t.Fatal(err)
	}
	nsupdate(add, "SERVFAIL")
	block.Store("")
	_ = inside(to).reload(t.Context(), "a test") // the key is revoked even if the rest fails
	nsupdate(add, "BADKEY")
}
