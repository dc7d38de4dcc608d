//go:build linux

package clients

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// client is a process that reads URLs, one a line. It requests each once a second, one request after the other, and allows $TIMEOUT seconds.
// After each request it prints the URL and the status, which is 0 for an error. URLs share no connection.
type client struct {
	name    string
	port    int
	command []string
	urls    io.Writer

	mu       sync.Mutex // guards requests
	requests map[string]requests
}

// usualClients returns those that test/all installs. The first one asks the resolver for each request.
func usualClients(t testing.TB) []*client {
	peers.Program(t, "curl", "curl")
	return []*client{
		{name: "Go, new", port: http1Port, command: []string{os.Args[0], "-client=new"}},
		{name: "Python", port: http1Port, command: []string{peers.Program(t, "/usr/bin/python3", "python3-requests"), "testdata/client.py"}},
		{name: "libcurl", port: http1Port, command: []string{"sh", "testdata/curl.sh"}},
		{name: "Go, HTTP/2", port: http2Port, command: []string{os.Args[0], "-client=http2"}},
		{name: "with pings", port: http2Port, command: []string{os.Args[0], "-client=pings"}},
	}
}

func javaClient(t testing.TB) *client {
	return &client{name: "Java", port: http1Port, command: []string{peers.Program(t, "java", "default-jdk-headless"), "-XX:TieredStopAtLevel=1", "testdata/Client.java"}}
}

// startClient starts a client whose only resolver is that of the lab. Its children end with it.
func (l *lab) startClient(c *client, timeout time.Duration) {
	const script = `mount --bind "$0/resolv.conf" /etc/resolv.conf && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@"`
	cmd := exec.Command("unshare", append([]string{"--mount-proc", "--pid", "--kill-child", "sh", "-c", script, l.dir}, c.command...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), fmt.Sprint("TIMEOUT=", timeout.Seconds())} // without the machine's proxy
	var lines *bufio.Scanner
	c.urls, lines = l.start(c.name, cmd)
	c.requests = map[string]requests{}
	go func() {
		for lines.Scan() {
			url, status, _ := strings.Cut(lines.Text(), " ")
			c.mu.Lock()
			c.requests[url] = append(c.requests[url], request{time.Now(), status != "200"})
			c.mu.Unlock()
		}
	}()
}

func (c *client) url(name string) string { return fmt.Sprintf("http://%s:%d/", name, c.port) }

// begin lets the client request one name of each case from now on.
func (c *client) begin(cases []*testCase, name int) {
	for _, x := range cases {
		fmt.Fprintln(c.urls, c.url(x.names[name])) // awaitRequests notices a client that has ended
	}
}

func (c *client) requestsFor(name string) requests {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests[c.url(name)]
}

type request struct {
	ended  time.Time
	failed bool
}

// requests are those of one client for one name, in their order.
type requests []request

func (rs requests) last() request {
	if len(rs) == 0 {
		return request{}
	}
	return rs[len(rs)-1]
}

// failing returns for how long requests failed. Each counts for the time since the one before, so a timeout counts more than a refusal.
func (rs requests) failing() (sum time.Duration) {
	for i, r := range rs {
		switch {
		case r.failed && i == 0:
			sum += time.Second
		case r.failed:
			sum += r.ended.Sub(rs[i-1].ended)
		}
	}
	return sum
}

// loss returns the mean of failing for the names of a case, and whether one of them still fails.
func (c *client) loss(x *testCase) (mean time.Duration, lasts bool) {
	for _, name := range x.names {
		rs := c.requestsFor(name)
		mean += rs.failing() / time.Duration(len(x.names))
		lasts = lasts || rs.last().failed
	}
	return mean, lasts
}
