package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

// A report expires after 45 seconds by default, so the report after a lost one must not be late.
func TestRepeatedReportsKeepTheirInterval(t *testing.T) {
	for name, c := range map[string]struct {
		every, secondTakes time.Duration
		want               []int // the seconds at which reports arrive
		fails              bool
	}{
		"the node loses its power":            {15 * time.Second, time.Hour, []int{0, 15, 30, 45}, true},
		"a slow answer within the interval":   {15 * time.Second, 12 * time.Second, []int{0, 15, 30, 45}, false},
		"a slow answer with a short interval": {2 * time.Second, 8 * time.Second, []int{0, 2, 10, 12}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				var mu sync.Mutex // guards arrivals
				var arrivals []int
				begin := time.Now()
				dial := serveInVirtualTime(t, func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/livez" { // another node answers this request on a new connection
						return
					}
					io.Copy(io.Discard, r.Body)
					mu.Lock()
					arrivals = append(arrivals, int(time.Since(begin).Seconds()))
					count := len(arrivals)
					mu.Unlock()
					switch count {
					case 2:
						select {
						case <-time.After(c.secondTakes):
						case <-r.Context().Done():
						}
					case len(c.want):
						stop()
					}
					io.WriteString(w, "{}")
				})

				errs := &watchedWriter{onWrite: func() {}}
				o := reportOptions{
					every: c.every,
					ui:    &console{out: io.Discard, err: errs, now: time.Now},
					g: &globals{Options: client.Options{
						Addr: "unix:///api.sock", DialSocket: dial, Now: time.Now, Getenv: func(string) string { return "" },
					}},
				}
				err := o.report(ctx, formatJSON, api.SayRequest{Service: "www.example.test", Status: "up"})
				if hasFailed := errs.text.Len() > 0; err != nil || hasFailed != c.fails || !slices.Equal(arrivals, c.want) {
					t.Errorf("reports at %v, want %v: %v\n%s", arrivals, c.want, err, &errs.text)
				}
			})
		})
	}
}

// serveInVirtualTime returns a function that connects to the handler.
func serveInVirtualTime(t *testing.T, handler http.HandlerFunc) func(context.Context, string) (net.Conn, error) {
	machine := sim.NewNetwork(1).Process("192.0.2.1")
	listener, err := machine.Listen(t.Context(), "tcp", ":8080")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() {
		server.Close()
		machine.Kill()
		time.Sleep(time.Minute) // lets the connections end
	})
	return func(ctx context.Context, _ string) (net.Conn, error) {
		return machine.DialContext(ctx, "tcp", "192.0.2.1:8080")
	}
}
