package link

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

// All connections of an agent die without a message. That costs one request, and not one for each of them.
func TestAgentDropsSilentConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, network := newTestCluster(t, "c"), sim.NewNetwork(1)
		t.Cleanup(func() { time.Sleep(time.Second) }) // until the ends of connections have arrived
		var old sync.Map                              // the agent's ends of the connections that die
		var lost atomic.Bool
		w.node("a", func(o *PortOptions) {
			o.Network, o.Listen = network.Process("192.0.2.1"), "192.0.2.1:3648"
			o.Peer = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if !lost.Load() {
					old.Store(r.RemoteAddr, true)
					time.Sleep(time.Second) // so that each request needs its own connection
				} else if _, dead := old.Load(r.RemoteAddr); dead {
					<-r.Context().Done()
				}
			})
		})
		d := w.dialer(w.credentials(w.identity(Agent, "x")), func(o *DialerOptions) { o.Network = network.Process("192.0.2.2") })
		ask := func(when string, answers bool) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			answer, err := d.Client().Do(must(http.NewRequestWithContext(ctx, http.MethodGet, "https://a/", nil))(t))
			if err == nil {
				answer.Body.Close()
			}
			if (err == nil) != answers {
				t.Errorf("%s: the error is %v", when, err)
			}
		}
		var requests sync.WaitGroup
		for range 3 {
			requests.Go(func() { ask("at first", true) })
		}
		requests.Wait()
		lost.Store(true)
		ask("on a dead connection", false)
		ask("the next request", true)
	})
}
