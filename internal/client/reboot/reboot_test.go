package reboot

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/client"
)

// pipeListener accepts connections in memory, so that a server can run in virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	conn, isOpen := <-l
	if !isOpen {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// serverWithReplies returns a Server whose node has fixed replies for "METHOD PATH", and refuses all other requests.
func serverWithReplies(t *testing.T, replies map[string]string) (Server, *strings.Builder) {
	return serverWithNode(t, func(w http.ResponseWriter, r *http.Request) {
		reply, isKnown := replies[r.Method+" "+r.URL.Path]
		if !isKnown {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, reply)
	})
}

func serverWithNode(t *testing.T, handler http.HandlerFunc) (Server, *strings.Builder) {
	listener := make(pipeListener)
	node := &http.Server{Handler: handler}
	go func() { _ = node.Serve(listener) }()
	t.Cleanup(func() { _ = node.Close() })
	cl, err := client.New(client.Options{
		Addr: "unix:///rota.sock", Getenv: func(string) string { return "" },
		DialSocket: func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener <- far
			return near, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	log := &strings.Builder{}
	return Server{Client: cl, Match: "192.0.2.10", Tell: func(line string) { fmt.Fprintln(log, line) }}, log
}

const drainOfIPv4 = `{"endpoint": {"service": "www.example.org.", "address": "192.0.2.10"}, "author": "rota reboot"}`

func TestFailedWaitStillLastsForTheTTL(t *testing.T) {
	for ttl, want := range map[int]time.Duration{30: 32 * time.Second, 300: leaveWithin} {
		synctest.Test(t, func(t *testing.T) {
			s, log := serverWithReplies(t, map[string]string{
				"POST /api/v1/overrides": fmt.Sprintf(`{"set": [%s], "services": [{"ttl": %d}, {"ttl": 5}]}`, drainOfIPv4, ttl),
			})
			began := time.Now()
			err := s.Leave(t.Context())
			if took := time.Since(began); err == nil || took != want {
				t.Errorf("TTL %d: got %v after %v, want an error after %v\n%s", ttl, err, took, want, log)
			}
		})
	}
}

func TestWarningOfOtherAddressFamily(t *testing.T) {
	const drainOfIPv6 = `{"endpoint": {"service": "www.example.org.", "address": "2001:db8::10"}}`
	for _, c := range []struct {
		drains, answer string
		warns          bool
	}{
		{drainOfIPv4, `"192.0.2.11"`, false},
		{drainOfIPv4, `"192.0.2.11", "2001:db8::10"`, true},
		{drainOfIPv4 + "," + drainOfIPv6, `"192.0.2.11", "2001:db8::11"`, false},
	} {
		s, log := serverWithReplies(t, map[string]string{
			"POST /api/v1/overrides": fmt.Sprintf(`{"set": [%s], "services": [{"service": "www.example.org", "answer": [%s]}]}`, c.drains, c.answer),
		})
		err := s.Preview(t.Context())
		if err != nil || strings.Contains(log.String(), "only one address family") != c.warns {
			t.Errorf("%+v: %v\n%s", c, err, log)
		}
	}
}

// The regular probes pass in all cases, as they do if they ask only the port that redirects.
func TestReturnAsksForProbes(t *testing.T) {
	const passes, fails, unknown = `{"done": true}`, `{"text": "status 502"}`, `{"done": true, "not_tried": "silence"}`
	const s = time.Second
	for name, c := range map[string]struct {
		names       int
		reply       string // for the goal passing, until the application has started
		starts      time.Duration
		least, most time.Duration
		says        string
	}{
		"it works":               {1, passes, 0, 0, 2 * s, "passes its checks"},
		"it is starting":         {1, fails, 90 * s, 90 * s, 98 * s, "passes its checks"},
		"it is silent at first":  {1, unknown, 15 * s, 15 * s, 23 * s, "passes its checks"},
		"there is no result":     {1, unknown, never, 60 * s, 68 * s, "without a new check"},
		"twenty names":           {20, passes, 0, 19 * s, 21 * s, "passes its checks"},
		"twenty names that fail": {20, fails, 30 * s, 30 * s, 60 * s, "passes its checks"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var endpoints, drains []string
			for i := range c.names {
				const endpoint = `{"service": "w%d.example.org", "endpoint": "192.0.2.10", "verdict": "up", "probed": true,
					"last_status": "up", "last_passed": "2100-01-01T00:00:00Z"}`
				endpoints = append(endpoints, fmt.Sprintf(endpoint, i))
				drains = append(drains, strings.Replace(drainOfIPv4, "www", fmt.Sprint("w", i), 1))
			}
			began := time.Now()
			lastProbes := map[string]time.Time{} // of each name, and under "" of the server
			server, log := serverWithNode(t, func(w http.ResponseWriter, r *http.Request) {
				switch query := r.URL.Query(); {
				case query.Get("goal") == "passing":
					if time.Since(lastProbes[""]) < s || time.Since(lastProbes[query.Get("name")]) < 5*s {
						t.Errorf("%s: the probe after %v comes too soon", name, time.Since(began))
					}
					lastProbes[""], lastProbes[query.Get("name")] = time.Now(), time.Now()
					if time.Since(began) < c.starts {
						fmt.Fprint(w, c.reply)
					} else {
						fmt.Fprint(w, passes)
					}
				case r.URL.Path == "/api/v1/endpoints":
					fmt.Fprintf(w, `{"items": [%s]}`, strings.Join(endpoints, ","))
				default:
					fmt.Fprintf(w, `{"items": [%s]}`, strings.Join(drains, ","))
				}
			})
			err := server.Return(t.Context())
			if took := time.Since(began); err != nil || took < c.least || took > c.most || !strings.Contains(log.String(), c.says) {
				t.Errorf("%s: got %v after %v, want %q after %v to %v\n%s", name, err, took, c.says, c.least, c.most, log)
			}
		})
	}
}

// Further requests could exceed a rate limit that the regular probes respect.
func TestReturnWaitsForRegularProbesThatSuffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const starts = 8 * time.Second
		began := time.Now()
		server, log := serverWithNode(t, func(w http.ResponseWriter, r *http.Request) {
			passed := began.Add(-time.Second)
			if time.Since(began) >= starts {
				passed = began.Add(starts)
			}
			switch {
			case r.URL.Query().Get("goal") == "passing":
				t.Error("the command has asked for a probe")
				fmt.Fprint(w, `{"done": true}`)
			case r.URL.Path == "/api/v1/endpoints":
				const endpoints = `{"items": [{"service": "www.example.org", "endpoint": "192.0.2.10", "verdict": "up",
					"probed": true, "probes_confirm": true, "last_passed": %q}]}`
				fmt.Fprintf(w, endpoints, passed.Format(time.RFC3339))
			default:
				fmt.Fprintf(w, `{"items": [%s]}`, drainOfIPv4)
			}
		})
		err := server.Return(t.Context())
		if took := time.Since(began); err != nil || took < starts || took > starts+2*time.Second {
			t.Errorf("got %v after %v\n%s", err, took, log)
		}
	})
}

func TestReturnWithoutProbeClaimsNoCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := serverWithReplies(t, map[string]string{
			"GET /api/v1/endpoints":    `{"items": [{"service": "www.example.org", "endpoint": "192.0.2.10", "verdict": "up"}]}`,
			"GET /api/v1/progress":     `{}`,
			"GET /api/v1/overrides":    `{"items": [` + drainOfIPv4 + `]}`,
			"DELETE /api/v1/overrides": `{}`,
			"POST /api/v1/overrides":   `{}`,
		})
		if err := s.Return(t.Context()); err != nil || !strings.Contains(log.String(), "without a new check") {
			t.Errorf("%v\n%s", err, log)
		}
	})
}
