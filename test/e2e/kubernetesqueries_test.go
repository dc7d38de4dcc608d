//go:build linux

package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// queries asks each node of a cluster for a name 100 times a second, each time from a new port, as resolvers do.
type queries struct {
	*manual
	name    string
	ctx     context.Context //nolint:containedctx // it ends the goroutines
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex // guards result
	result queryResult
}

// lookupTimeout is that of the first try of glibc.
const lookupTimeout = 5 * time.Second

// queryResult has the numbers of a time.
type queryResult struct {
	lost            []int // by node: without an answer within lookupTimeout
	wrong           []string
	lookups, failed int // through the resolver
}

func (r queryResult) String() string {
	return fmt.Sprintf("lost %v, wrong %q, %d of %d look-ups failed", r.lost, r.wrong, r.failed, r.lookups)
}

func (m *manual) startQueries(name string) *queries {
	q := &queries{manual: m, name: name}
	q.ctx, q.cancel = context.WithCancel(context.Background())
	m.t.Cleanup(q.stop)
	q.take()
	for i, w := range m.workers {
		q.repeat(10*time.Millisecond, w.addr+":53", lookupTimeout, func(answer *dns.Msg) {
			if answer == nil || answer.Truncated { // after a pause of the machine the rate limit may apply
				q.result.lost[i]++
			} else if !q.isRight(answer) && len(q.result.wrong) < 5 {
				q.result.wrong = append(q.result.wrong, fmt.Sprint(w.name, " ", time.Now().Format(time.TimeOnly), " ", dns.RcodeToString[answer.Rcode], answer.Answer))
			}
		})
	}
	return q
}

// through also looks the name up ten times a second.
func (q *queries) through(resolver string) {
	q.repeat(100*time.Millisecond, resolver, lookupTimeout, func(answer *dns.Msg) {
		if q.result.lookups++; answer == nil || !q.isRight(answer) {
			q.result.failed++
		}
	})
}

// repeat calls count with mu held, and with nil if there was no answer.
func (q *queries) repeat(every time.Duration, server string, timeout time.Duration, count func(*dns.Msg)) {
	q.running.Go(func() {
		for tick := time.Tick(every); q.ctx.Err() == nil; <-tick {
			q.running.Go(func() {
				var answer *dns.Msg
				if c, err := q.client.dial("udp", server); err == nil {
					if answer, _, err = (&dns.Client{Timeout: timeout}).ExchangeWithConn(new(dns.Msg).SetQuestion(dns.Fqdn(q.name), dns.TypeA), &dns.Conn{Conn: c}); err != nil {
						answer = nil
					}
					c.Close()
				}
				q.mu.Lock()
				defer q.mu.Unlock()
				count(answer)
			})
		}
	})
}

// isRight reports whether an answer has addresses, and only those of nodes.
func (q *queries) isRight(answer *dns.Msg) bool {
	return answer.Rcode == dns.RcodeSuccess && len(answer.Answer) > 0 && !slices.ContainsFunc(answer.Answer, func(rr dns.RR) bool {
		a, ok := rr.(*dns.A)
		return !ok || !slices.Contains(addressesOfNodes(q.kubernetes), a.A.String())
	})
}

// take returns the numbers since its last call.
func (q *queries) take() queryResult {
	q.mu.Lock()
	defer q.mu.Unlock()
	out := q.result
	q.result = queryResult{lost: make([]int, len(q.workers))}
	return out
}

func (q *queries) stop() {
	q.cancel()
	q.running.Wait()
}
