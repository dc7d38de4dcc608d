package resolve_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

// web is a client, and a server that takes as long as a request says.
type web struct {
	*sim.WebServer
	client http.Client
	major  int // version of HTTP
}

func (w *web) get(ctx context.Context, takes time.Duration) error {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("https://%s/%v", sim.WebHost, takes), nil)
	a, err := w.client.Do(r)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	_, err = io.ReadAll(a.Body)
	return err
}

func (w *web) works(t *testing.T, takes time.Duration) {
	t.Helper()
	if err := w.get(t.Context(), takes); err != nil {
		t.Error(err)
	}
}

func withEachVersion(t *testing.T, test func(*testing.T, *web)) {
	for _, major := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP ", major), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := sim.NewWebServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					if r.ProtoMajor != major {
						t.Errorf("a request with %s", r.Proto)
					}
					takes, _ := time.ParseDuration(r.URL.Path[1:])
					select {
					case <-time.After(takes):
					case <-r.Context().Done():
					}
				}))
				w := &web{s, http.Client{Transport: s.Transport(major == 2), Timeout: 15 * time.Second}, major}
				var all sync.WaitGroup
				for range 4 { // HTTP/1 keeps a connection for each
					all.Go(func() { w.works(t, time.Second) })
				}
				all.Wait()
				test(t, w)
			})
		})
	}
}

func TestSilentFaultCostsOneRequest(t *testing.T) {
	for name, fault := range map[string]func(*web){
		"lost connections": func(w *web) { w.LoseConnections() },
		"no data":          func(w *web) { w.BreakAddress(sim.NoData) },
		"no handshake":     func(w *web) { w.client.CloseIdleConnections(); w.BreakAddress(sim.NoData) },
		"no answer":        func(w *web) { w.BreakAddress(sim.NoAnswer) },
		"half a body":      func(w *web) { w.BreakAddress(sim.HalfABody) },
	} {
		t.Run(name, func(t *testing.T) {
			withEachVersion(t, func(t *testing.T, w *web) {
				for range 2 { // the second time it must not return to the first address
					if fault(w); w.get(t.Context(), 0) == nil {
						t.Fatal("the fault has no effect")
					}
					w.works(t, 0)
				}
			})
		})
	}
}

func TestPingsFindALostConnection(t *testing.T) {
	withEachVersion(t, func(t *testing.T, w *web) {
		w.LoseConnections()
		time.Sleep(11 * time.Second)
		if err := w.get(t.Context(), 0); (err == nil) != (w.major == 2) {
			t.Errorf("the error is %v; want one only without pings", err)
		}
	})
}

func TestTimeoutLeavesOtherRequestsRunning(t *testing.T) {
	withEachVersion(t, func(t *testing.T, w *web) {
		go w.get(t.Context(), time.Hour)
		time.Sleep(10 * time.Second)
		w.works(t, 14*time.Second)
	})
}

func TestCanceledRequestKeepsTheConnections(t *testing.T) {
	withEachVersion(t, func(t *testing.T, w *web) {
		before := w.Connections()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_ = w.get(ctx, time.Hour)
		if w.works(t, 0); w.Connections() != before {
			t.Error("the next request has opened a connection")
		}
	})
}
