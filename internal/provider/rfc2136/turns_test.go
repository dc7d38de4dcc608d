package rfc2136

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// readZones lets many zones read at once. Each read takes 100 ms, or 3 s if it gets no answer.
func readZones(ctx context.Context, q *serverQueues, all *sync.WaitGroup, answered bool) {
	for i := range 60 {
		all.Go(func() {
			_, turn, err := q.take(ctx, rota.Name(fmt.Sprintf("z%d.test.", i)), parallelQueries)
			if err != nil {
				return
			}
			defer turn.end()
			if !answered {
				time.Sleep(3 * time.Second)
				turn.noteLoss()
				return
			}
			time.Sleep(100 * time.Millisecond)
			turn.noteAnswer()
		})
	}
	synctest.Wait()
}

func takeTurn(ctx context.Context, t *testing.T, q *serverQueues) *turn {
	t.Helper()
	_, turn, err := q.take(ctx, "example.test.", parallelQueries)
	if err != nil {
		t.Fatal(err)
	}
	return turn
}

func TestWaitForTurn(t *testing.T) {
	for _, c := range []struct {
		name          string
		answered      bool
		failedBefore  bool          // the other zones have already had a turn
		isSilent      bool          // this zone got no answer in its last turn
		failoverAfter time.Duration // 0: never
		want          time.Duration
	}{
		{name: "behind other zones", answered: true, want: 2 * time.Second},
		{name: "until a failover waits", answered: true, failoverAfter: 250 * time.Millisecond, want: 250 * time.Millisecond},
		{name: "behind zones that have just gone silent", want: 20 * resend},
		{name: "behind zones that are known to be silent", failedBefore: true, want: 0},
		{name: "a silent zone behind other silent zones", failedBefore: true, isSilent: true, want: 20 * resend},
		{
			name: "a silent zone until a failover waits", failedBefore: true, isSilent: true,
			failoverAfter: 250 * time.Millisecond, want: 250 * time.Millisecond,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueues()
				var all sync.WaitGroup
				defer all.Wait()
				if c.failedBefore {
					readZones(t.Context(), q, &all, c.answered)
					all.Wait()
				}
				if c.isSilent {
					turn := takeTurn(t.Context(), t, q)
					turn.noteLoss()
					turn.end()
				}
				readZones(t.Context(), q, &all, c.answered)
				signal, fire := context.WithCancel(t.Context())
				defer fire()
				if c.failoverAfter > 0 {
					time.AfterFunc(c.failoverAfter, fire)
				}
				start := time.Now()
				takeTurn(provider.WithUrgency(t.Context(), provider.Urgency{Failover: signal}), t, q).end()
				if waited := time.Since(start); waited != c.want {
					t.Errorf("waited for %v, want %v", waited, c.want)
				}
			})
		})
	}
}

// Silent zones repeat their failovers until they get an answer, so they must stay out of the queue of working zones.
func TestFailoversOfSilentZonesDelayNoWorkingZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signal, fire := context.WithCancel(t.Context())
		fire()
		failover := provider.WithUrgency(t.Context(), provider.Urgency{Failover: signal})
		q := newQueues()
		var all sync.WaitGroup
		defer all.Wait()
		readZones(failover, q, &all, false)
		all.Wait()
		readZones(failover, q, &all, false)
		start := time.Now()
		takeTurn(failover, t, q).end()
		if waited := time.Since(start); waited != 0 {
			t.Errorf("the failover waited for %v", waited)
		}
	})
}

// Each zone has its own backend here, as with publishers that are written as URLs.
func TestQueriesInFlight(t *testing.T) {
	t.Parallel()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	inFlight, most := 0, 0
	note := func(change int) {
		mu.Lock()
		defer mu.Unlock()
		inFlight += change
		most = max(most, inFlight)
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		note(1)
		time.Sleep(20 * time.Millisecond)
		note(-1)
		answer := new(dns.Msg).SetReply(m)
		answer.Authoritative = true
		w.WriteMsg(answer)
	})}
	go server.ActivateAndServe()
	t.Cleanup(func() { conn.Close() })

	const zones = 60
	var all sync.WaitGroup
	for i := range zones {
		all.Go(func() {
			zone := rota.Name(fmt.Sprintf("z%d.test.", i))
			var keys []rota.Key
			for j := range parallelQueries {
				keys = append(keys, rota.Key{Name: rota.Name(fmt.Sprintf("s%d.%s", j, zone)), Type: rota.TypeA})
			}
			b, err := New(Options{Servers: []string{conn.LocalAddr().String()}, Timeout: timeouts.Patient})
			if err == nil {
				_, err = b.Read(t.Context(), zone, keys)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	note(0)
	// If this process is stopped for a moment, turns lapse, and their queries are repeated. That adds to the room.
	if most > 3*queueRoom {
		t.Errorf("the server had %d queries at once", most)
	}
}
