package rfc2136

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/semaphore"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Each zone has its own goroutine, so hundreds of zones would together overflow the socket buffer of their name server.
// A read or a single message therefore waits for its turn in one of the server's four queues:
//
//   - Zones in whose last turn a message got no answer are kept apart from the zones that work. Otherwise they would
//     hold these zones up with each new attempt, also during a failover.
//   - In both groups, the requests that a failover waits for have their own queue, so that they never stand behind
//     other requests. After a restart of the server, for example, every zone counts as silent.

const (
	// queueRoom is the number of queries in flight for a queue. The default socket buffer of Linux has room for about
	// 200 queries, which only all four queues together exceed. BIND drops an UPDATE if 100 others are waiting
	// (update-quota).
	queueRoom = 48
	// failoverRoom is larger, because each round trip to a distant server counts in a failover.
	failoverRoom = 2 * queueRoom
	// updateWeight is the number of queries that an UPDATE counts as, because the server has to write to its disk.
	updateWeight = 4
)

// serverQueues has the queues of one server.
type serverQueues struct {
	working, silent queuePair
	silentZones     sync.Map // has the rota.Name of each zone in whose last turn a message got no answer
}

// queuePair has the queues of one group of zones.
type queuePair struct{ failovers, others *semaphore.Weighted }

// queuesByServer has the *serverQueues of the process, because each zone of a server may have its own publisher.
var queuesByServer sync.Map

func newQueues() *serverQueues {
	return &serverQueues{
		working: queuePair{failovers: semaphore.NewWeighted(failoverRoom), others: semaphore.NewWeighted(queueRoom)},
		silent:  queuePair{failovers: semaphore.NewWeighted(queueRoom), others: semaphore.NewWeighted(queueRoom)},
	}
}

func queuesOf(server string) *serverQueues {
	queues, _ := queuesByServer.LoadOrStore(server, newQueues())
	return queues.(*serverQueues)
}

// turn is the right to send messages. It lapses when the server has not answered for the time after which a message
// counts as lost. Its messages may then go on, but they no longer keep other zones waiting.
type turn struct {
	queues  *serverQueues
	queue   *semaphore.Weighted
	zone    rota.Name    // empty: not known
	room    atomic.Int64 // that the turn holds in queue
	lapse   *time.Timer
	hasLost atomic.Bool // a message got no answer
}

type turnKey struct{}

// take waits until so many queries may be in flight, and returns a context that has the turn. The caller must end the turn.
func (q *serverQueues) take(ctx context.Context, zone rota.Name, weight int64) (context.Context, *turn, error) {
	queue, err := q.wait(ctx, zone, weight)
	if err != nil {
		return nil, nil, &provider.Reason{
			Code: provider.CodeRateLimited, Transient: true, Zone: zone,
			Text: "the time was over while the request waited behind other requests to the same server",
		}
	}
	t := &turn{queues: q, queue: queue, zone: zone}
	t.room.Store(weight)
	t.lapse = time.AfterFunc(resend, func() { t.keepAtMost(0) })
	return context.WithValue(ctx, turnKey{}, t), t, nil
}

// wait returns the queue in which it has got room. A request changes to the queue of failovers while it is waiting, because
// a zone cannot begin its failover before its running round has ended.
func (q *serverQueues) wait(ctx context.Context, zone rota.Name, weight int64) (*semaphore.Weighted, error) {
	if deadline, ok := ctx.Deadline(); ok { // The server gets the other half, or it would be blamed for the wait.
		limited, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
		ctx = limited
	}
	pair := q.working
	if _, isSilent := q.silentZones.Load(zone); isSilent {
		pair = q.silent
	}
	if failover := provider.UrgencyOf(ctx).Failover; failover.Err() == nil {
		untilFailover, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(failover, cancel)()
		if pair.others.Acquire(untilFailover, weight) == nil {
			return pair.others, nil
		}
	}
	return pair.failovers, pair.failovers.Acquire(ctx, weight)
}

// turnFor returns the turn of the context, or else waits for a turn for one message. The caller must call end.
func (q *serverQueues) turnFor(ctx context.Context, m *dns.Msg) (t *turn, end func(), err error) {
	if t := turnOf(ctx); t != nil {
		return t, func() {}, nil
	}
	zone, weight := rota.Name(""), int64(1)
	if m.Opcode == dns.OpcodeUpdate {
		zone, weight = rota.Name(m.Question[0].Name), updateWeight
	}
	if _, t, err = q.take(ctx, zone, weight); err != nil {
		return nil, nil, err
	}
	return t, t.end, nil
}

// keepAtMost gives back the room for further queries.
func (t *turn) keepAtMost(queries int64) {
	for {
		held := t.room.Load()
		if held <= queries {
			return
		}
		if t.room.CompareAndSwap(held, queries) {
			t.queue.Release(held - queries)
			return
		}
	}
}

func (t *turn) noteAnswer() { t.lapse.Reset(resend) }

func (t *turn) noteLoss() { t.hasLost.Store(true) }

func (t *turn) end() {
	t.lapse.Stop()
	t.keepAtMost(0)
	if t.hasLost.Load() && t.zone != "" {
		t.queues.silentZones.Store(t.zone, true)
	} else {
		t.queues.silentZones.Delete(t.zone)
	}
}

// turnOf returns the turn that take has put into a context, or nil.
func turnOf(ctx context.Context) *turn {
	t, _ := ctx.Value(turnKey{}).(*turn)
	return t
}
