//go:build linux

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// echo sends back every packet that arrives at a machine until the test ends, and counts them.
func echo(t *testing.T, p *machine) *atomic.Int64 {
	t.Helper()
	heard := new(atomic.Int64)
	var c net.PacketConn
	var err error
	p.within(func() { c, err = net.ListenPacket("udp", p.addr+":7") })
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		buf := make([]byte, 1500)
		for {
			n, from, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			heard.Add(1)
			_, _ = c.WriteTo(buf[:n], from) // the sender waits for it
		}
	}()
	t.Cleanup(func() {
		c.Close()
		<-done
	})
	return heard
}

// ping sends packets one after the other from one machine to the echo of another. It returns how many came back, and the shortest time.
func ping(t *testing.T, from, to *machine, count int, wait time.Duration) (back int, shortest time.Duration) {
	t.Helper()
	c, err := from.dial("udp", to.addr+":7")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	shortest = time.Hour
	for i := range count {
		begin := time.Now()
		text := strconv.Itoa(i)
		if _, err := c.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 100)
		for c.SetReadDeadline(begin.Add(wait)) == nil {
			n, err := c.Read(buf)
			if err != nil {
				break
			}
			if string(buf[:n]) == text {
				back++
				shortest = min(shortest, time.Since(begin))
				break
			}
		}
	}
	return back, shortest
}

// The simulated faults work: a cut in one or both directions, delays and loss for packets and connections; and heal ends all of them.
func TestNetworkFaults(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	w := newTestNetwork(t)
	a, b, c := w.machine("a"), w.machine("b"), w.machine("c")
	heard := map[*machine]*atomic.Int64{}
	for _, p := range []*machine{a, b, c} {
		heard[p] = echo(t, p)
	}
	reaches := func(from, to *machine, want bool) bool {
		count := 3
		if want {
			count = 100 // a busy machine may be slow
		}
		for range count {
			if back, _ := ping(t, from, to, 1, 200*time.Millisecond); back > 0 {
				return true
			}
		}
		return false
	}
	check := func(when string, want map[string]bool) {
		t.Helper()
		for _, x := range []struct {
			name     string
			from, to *machine
		}{{"a-b", a, b}, {"b-c", b, c}, {"a-c", a, c}, {"eye-a", w.client, a}} {
			if got := reaches(x.from, x.to, want[x.name]); got != want[x.name] {
				t.Errorf("%s: %s reach each other: %v, want %v", when, x.name, got, want[x.name])
			}
		}
	}
	all := map[string]bool{"a-b": true, "b-c": true, "a-c": true, "eye-a": true}
	check("at first", all)
	w.cut(a, b)
	check("a and b cut", map[string]bool{"b-c": true, "a-c": true, "eye-a": true})
	w.isolate(c)
	check("c isolated too", map[string]bool{"eye-a": true})
	w.heal()
	check("healed", all)

	w.oneWay(b, a)
	before := heard[b].Load()
	if reaches(a, b, false) {
		t.Error("one way: a hears the answers of b")
	}
	eventually(t, "one way: b hears a", func() bool { return heard[b].Load() > before })
	w.heal()

	web := w.endpoint("web")
	w.worsen(a, b, 100*time.Millisecond, 0)
	w.worsen(a, web.machine, 100*time.Millisecond, 0)
	back, shortest := ping(t, a, b, 5, patience)
	if back != 5 || shortest < 200*time.Millisecond {
		t.Errorf("slow: %d of 5 came back, the fastest after %v; want all, none before 200ms", back, shortest)
	}
	begin := time.Now()
	var conn net.Conn
	var err error
	if a.within(func() { conn, err = net.DialTimeout("tcp", web.addr+":80", patience) }); err != nil {
		t.Errorf("slow: no connection: %v", err)
	} else {
		conn.Close()
		if took := time.Since(begin); took < 200*time.Millisecond {
			t.Errorf("slow: a connection took %v only", took)
		}
	}
	eventually(t, "a packet between a and c, which have no delay, is quicker than the delay", func() bool {
		_, took := ping(t, a, c, 1, patience)
		return took < 100*time.Millisecond
	})
	w.worsen(a, b, 0, 20)
	if back, _ := ping(t, a, b, 40, 200*time.Millisecond); back == 0 || back == 40 {
		t.Errorf("a fifth of the packets lost each way: %d of 40 came back", back)
	}
	w.heal()
	check("healed again", all)
}

// A real BIND and an endpoint run on simulated machines. The watcher sees BIND's answers, and reports when there are none.
func TestNetworkWithBind(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	w := newTestNetwork(t)
	e := w.endpoint("e1")
	at := w.machine("dns1")
	b := peers.Start(t, peers.BIND, peers.Config{
		Zones: []peers.Zone{{Name: zoneName + ".", Text: "www 5 IN A " + e.addr}}, At: at.at(),
	})
	watcher := watchFrom(t, w.client, b.Addr(), service, e.addr)
	eventually(t, "the watcher hears", func() bool { return watcher.answering(e.addr) })
	b.Update(zoneName+".", nil, []string{service + ". 5 IN A 192.0.2.1"})
	eventually(t, "the watcher hears what is foreign", func() bool {
		watcher.mu.Lock()
		defer watcher.mu.Unlock()
		return len(watcher.wrong) > 0
	})
	w.cut(w.client, at)
	eventually(t, "the watcher notes the silence", func() bool {
		watcher.mu.Lock()
		defer watcher.mu.Unlock()
		return watcher.silence > time.Second
	})
	watcher.mu.Lock()
	watcher.wrong, watcher.silence = nil, 0 // these were intended
	watcher.mu.Unlock()
	watcher.excuse(true)
	if _, err := askFrom(w.client, e.addr+":53", service, dns.TypeA); err == nil {
		t.Error("an endpoint answers DNS")
	}
	back := peers.NewProxyAt(t, w.machine("road1").at(), b.Addr())
	if got, err := askPatiently(w.client, back.Addr(), service, dns.TypeA); err != nil || len(got) != 2 {
		t.Errorf("over a road: %v, %v", got, err)
	}
}

// networkChild makes TestNetworkEndsWithTheTest run as the process that is killed.
const networkChild = "ROTA_TEST_WORLD_CHILD"

// Nothing survives the process of a test, even if it is killed: no process and no network.
func TestNetworkEndsWithTheTest(t *testing.T) {
	testhelp.Full(t)
	if os.Getenv(networkChild) != "" {
		x := launch(t, newTestNetwork(t).machine("a"), exec.Command("sleep", "600"))
		fmt.Printf("CHILD %d\n", x.cmd.Process.Pid)
		<-x.done
		return
	}
	testhelp.Parallel(t)
	c := exec.Command(os.Args[0], "-test.run=^TestNetworkEndsWithTheTest$")
	c.Env = append(os.Environ(), networkChild+"=1")
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = os.Stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	pid := 0
	for lines := bufio.NewScanner(out); pid == 0 && lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), "CHILD "); ok {
			if pid, err = strconv.Atoi(text); err != nil {
				t.Fatal(err)
			}
		}
	}
	if pid == 0 {
		t.Fatal("the child made no network")
	}
	if err := c.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // it was killed
	eventually(t, "the processes in the network have ended", func() bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) })
}
