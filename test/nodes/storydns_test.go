package nodes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/promises"
)

// The name servers of a story. rota writes to a hidden primary, which two public servers follow without a delay. The
// resolver of the nodes gets the zone from the primary, as is usual within a company.
const (
	storyPrimary  = "192.0.2.53"
	storyResolver = "192.0.2.54"
	storyPublic1  = "198.51.100.53"
	storyPublic2  = "203.0.113.53"
)

var (
	errServerFails     = errors.New("the server answers SERVFAIL")
	errReceiverRefuses = errors.New("hooks.example.test: HTTP 503 Service Unavailable")
	errNoConnection    = &notify.UnreachableError{Err: &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}}
)

func (w *storyWorld) connectDNS(c *nodetest.Cluster) {
	c.Publishers = fmt.Sprintf("  bind: {%s, zones: [%s], proof: {servers: [%s, %s], resolvers: %s}}\n",
		c.BIND, nodetest.Zone, storyPublic1, storyPublic2, storyResolver)
	c.Exchange = w.answerQuery
	primary := c.Servers["bind"]
	write := primary.OnWrite
	primary.OnWrite = func(ctx context.Context, from *nodetest.Node, b provider.Batch) (int, error) {
		n, err := write(ctx, from, b)
		for _, change := range b.Changes[:n] {
			if change.Key().Type == rota.TypeA {
				w.recordAnswer(change.Key().Name.Short(), change.New, false)
			}
		}
		return n, err
	}
}

func (w *storyWorld) recordAnswer(name string, set rota.RRset, foreign bool) {
	w.write(func(r *promises.Record, now time.Duration) {
		r.Answers = append(r.Answers, promises.Answer{
			At: now, Name: name, Addresses: slices.Sorted(slices.Values(set.Data)),
			TTL: time.Duration(set.TTL) * time.Second, Foreign: foreign,
		})
	})
}

func (w *storyWorld) writeAsOtherProgram(name, address string, ttl uint32) {
	w.EditRecord("bind", rota.Key{Name: rota.MustParseName(name), Type: rota.TypeA}, func(set *rota.RRset) {
		set.Data, set.TTL = []string{address}, ttl
		w.recordAnswer(name, *set, true)
	})
}

// answerQuery is a quickExchange.
func (w *storyWorld) answerQuery(ctx context.Context, from *nodetest.Node, server netip.Addr, q *dns.Msg) (*dns.Msg, error) {
	isPublic := server.String() == storyPublic1 || server.String() == storyPublic2
	isDead := isPublic && w.is("", promises.NameServersDead) || !isPublic && w.is(storyPrimary, promises.MachineDown)
	isLost := w.Net.LosesPacket(from.Host, nodetest.DNSHost) || isDead
	if isLost {
		<-ctx.Done()
		return nil, os.ErrDeadlineExceeded
	}
	if !isPublic && w.is("", promises.DNSFails) {
		return new(dns.Msg).SetRcode(q, dns.RcodeServerFailure), nil
	}
	answer, err := w.Servers["bind"].Answer(ctx, q)
	if err == nil && q.RecursionDesired {
		answer.Authoritative, answer.RecursionAvailable = false, true
	}
	return answer, err
}
