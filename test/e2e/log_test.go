//go:build linux

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Nobody reads the log of the leader while endpoints die and return, hosts are drained and the leader changes. No name server and no other
// node is affected. ROTA_E2E_UNREAD sets how long the log is not read. One line then counts what was dropped.
func TestUnreadLog(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	unread, _ := time.ParseDuration(os.Getenv("ROTA_E2E_UNREAD"))
	c := newCluster(t, clusterOptions{sites: threeSites, endpoints: 3, bind: true})
	first, e := c.nodes[0], c.endpoints
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := unix.FcntlInt(w.Fd(), unix.F_SETPIPE_SZ, 4096); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(first.config)
	if err != nil {
		t.Fatal(err)
	}
	first.write(string(text) + "log: {level: debug, format: json}\n")
	first.logTo = w
	c.bootstrap()
	w.Close() // the node has its own copy
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.settle()
	c.watch()
	full := func() bool {
		n, err := unix.IoctlGetInt(int(r.Fd()), unix.TIOCINQ)
		return err == nil && n > 3000
	}
	eventually(t, "the log's pipe is full", full)
	busy, calm := context.WithCancel(t.Context())
	var asked sync.WaitGroup
	if unread > 0 { // enough to fill the queue of lines
		asked.Go(func() {
			for busy.Err() == nil {
				_ = first.do(http.MethodPost, "/api/v1/reload", nil, nil)
			}
		})
	}
	for begun, i := time.Now(), 0; i < 2 || time.Since(begun) < unread; i++ {
		e[0].kill()
		c.until("one is dead", c.without(e[0]))
		if err := first.override(e[1], "drain", "a deploy"); err != nil {
			t.Fatal(err)
		}
		c.until("and one drained", c.without(e[0], e[1]))
		c.leader().rota("cluster", "transfer")
		e[0].start()
		if err := first.lift(e[1]); err != nil {
			t.Fatal(err)
		}
		c.until("all are back", c.all)
	}
	calm()
	asked.Wait()
	c.healthy(c.nodes...)
	c.same()

	dropped := make(chan float64, 1)
	go func() {
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			var l struct {
				Msg   string
				Lines float64
			}
			if json.Unmarshal(lines.Bytes(), &l) == nil && strings.HasPrefix(l.Msg, "log lines were dropped") {
				dropped <- l.Lines
			}
		}
		close(dropped)
	}()
	if unread > 0 {
		select {
		case n := <-dropped:
			t.Logf("%v lines were dropped in %v", n, unread)
		case <-time.After(patience):
			t.Log("no line was dropped")
		}
	}
	if s := first.stop(); !s.Success() {
		t.Errorf("it ended with %v", s)
	}
}
