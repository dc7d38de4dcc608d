package witness

import (
	"context"
	"crypto/rand"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// Some routers answer every query to port 53 themselves, and some firewalls let only the resolver send such queries.
// Behind them, working name servers look lame or dead. A zone is *hidden* if none of its name servers has ever given
// this machine an authoritative answer, while the resolver gets fresh answers from it. The proof is then not tried.

const (
	resolverPace = 5 * time.Second // the shortest pause between two questions to the resolver about one zone

	// resolverPatience is how long the resolver must fail until a hidden zone counts as broken. Otherwise one lost
	// answer, or a restart of the router, would be an outage.
	resolverPatience = 30 * time.Second
)

// resolverResult says whether the resolver gets fresh answers from a zone.
type resolverResult struct {
	asked        time.Time // when the last question ended; zero: there is no result yet
	asking       bool
	fresh        bool      // it stays true for resolverPatience after the first failure
	failingSince time.Time // zero unless fresh is still true although the last answer was not fresh
}

func (r *resolverResult) record(fresh bool, now time.Time) {
	r.asked = now
	if r.fresh && !fresh && r.failingSince.IsZero() {
		r.failingSince = now
	}
	if fresh || now.Sub(r.failingSince) >= resolverPatience {
		r.fresh = fresh
		r.failingSince = time.Time{}
	}
}

// noteAuthority notes that a server has answered with authority.
func (w *Witness) noteAuthority(at netip.AddrPort) {
	if _, isKnown := w.authoritative.LoadOrStore(at, true); isKnown {
		return
	}
	select {
	case w.newAnswerer <- struct{}{}:
	default:
	}
}

// Answered returns the servers that have ever given this machine an authoritative answer, sorted.
func (w *Witness) Answered() (servers []netip.AddrPort) {
	for at := range w.authoritative.Range {
		servers = append(servers, at.(netip.AddrPort))
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return servers
}

// SetAnswered adds what Answered has returned in an earlier process.
func (w *Witness) SetAnswered(servers []netip.AddrPort) {
	for _, at := range servers {
		w.authoritative.Store(at, true)
	}
}

// NewAnswerer receives when a server has answered for the first time. It is for one goroutine.
func (w *Witness) NewAnswerer() <-chan struct{} { return w.newAnswerer }

// canReach reports whether queries of this machine are known to arrive at a server. No router stands before loopback.
func (w *Witness) canReach(s Server) bool {
	_, hasAnswered := w.authoritative.Load(s.Addr)
	return hasAnswered || s.Addr.Addr().IsLoopback()
}

// reachesNoServer reports whether the zone has public servers, and none of them is known to get this machine's queries.
// rota's own name server runs on this machine, so mayBeOutOfReach covers its zones. The caller holds z.mu.
func (z *zone) reachesNoServer() bool {
	if z.id.publisher == rota.Embedded || len(z.servers) == 0 {
		return false
	}
	return !slices.ContainsFunc(z.publicServers(), func(s *serverState) bool { return z.w.canReach(s.Server) })
}

// mayBeHidden reports whether the zone is hidden, or may still turn out to be. Meanwhile, missing answers of its public
// servers are no finding. The caller holds z.mu.
func (z *zone) mayBeHidden() bool {
	return (z.resolver.fresh || z.resolver.asked.IsZero()) && z.reachesNoServer()
}

// isHidden reports whether the proof is not tried. The caller holds z.mu.
func (z *zone) isHidden() bool {
	if !z.resolver.fresh || !z.reachesNoServer() {
		return false
	}
	return !slices.ContainsFunc(z.publicServers(), func(s *serverState) bool { return !s.hasNoAnswer() })
}

// doubtsResolver reports whether the resolver has begun to fail for a hidden zone. The caller holds z.mu.
func (z *zone) doubtsResolver() bool { return !z.resolver.failingSince.IsZero() && z.isHidden() }

// checkResolver asks the resolver for a fresh answer, if the result decides whether the zone is hidden.
func (z *zone) checkResolver(ctx context.Context) {
	z.mu.Lock()
	isDue := !z.resolver.asking && time.Since(z.resolver.asked) >= resolverPace && z.reachesNoServer() &&
		slices.ContainsFunc(z.publicServers(), (*serverState).hasNoAnswer)
	if isDue {
		z.resolver.asking = true
	}
	subject := z.subject
	z.mu.Unlock()
	if !isDue {
		return
	}
	fresh := z.w.getsFreshAnswers(ctx, subject)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.resolver.asking = false
	if isNews := fresh != z.resolver.fresh || z.resolver.asked.IsZero(); isNews {
		for _, s := range z.publicServers() {
			s.askSoon() // only a round updates the findings, and the next audit may be minutes away
		}
	}
	if ctx.Err() == nil {
		z.resolver.record(fresh, time.Now())
	}
}

// getsFreshAnswers asks the resolver for a random name, which no cache can have. Only a server of the zone can deny
// that name with the zone's SOA record. An authoritative reply proves nothing, because it comes from the resolver's
// own copy of the zone.
func (w *Witness) getsFreshAnswers(ctx context.Context, subject Subject) bool {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := w.newSearch(subject.Resolvers)
	askBelow := func(name rota.Name) (*dns.Msg, error) {
		return s.resolve(ctx, strings.ToLower(rand.Text()[:12])+"."+name.String(), dns.TypeTXT)
	}
	answer, err := askBelow(subject.Zone)
	if isWildcard := err == nil && len(answer.Answer) > 0; isWildcard && subject.Fence.Name != "" {
		answer, err = askBelow(subject.Fence.Name) // a wildcard does not answer below a name that exists (RFC 4592)
	}
	if err != nil || answer.Authoritative {
		return false
	}
	return slices.ContainsFunc(answer.Ns, func(rr dns.RR) bool {
		return rr.Header().Rrtype == dns.TypeSOA && canonical(rr.Header().Name) == subject.Zone.String()
	})
}

// findsHidden is isHidden for a command that does not watch the zone.
func (w *Witness) findsHidden(ctx context.Context, subject Subject, servers []Server) bool {
	public := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return s.Origin })
	if len(public) == 0 {
		public = servers
	}
	if slices.ContainsFunc(public, w.canReach) || !w.getsFreshAnswers(ctx, subject) {
		return false
	}
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	var isSeen atomic.Bool
	var wg sync.WaitGroup
	for _, at := range public {
		wg.Go(func() {
			answer, err := w.newSearch(subject.Resolvers).exchange(asking, at.Addr, question(subject.Zone, dns.TypeSOA))
			if err == nil && answer.Authoritative {
				isSeen.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return !isSeen.Load() && ctx.Err() == nil
}

// HiddenText says why the proof of a zone is not tried.
func HiddenText(zone string) string {
	return "no name server of " + zone + " gives this machine an authoritative answer, although the zone resolves; " +
		"a router or a firewall probably intercepts port 53"
}

// hideAnswers replaces the answers of public servers, because they come from another machine.
func hideAnswers(views []ServerView) {
	for i, v := range views {
		if v.Trouble == "" && !v.Agrees && !v.Origin {
			views[i] = ServerView{
				Server: v.Server, Transport: v.Transport, Type: v.Type, Trouble: string(Blind), Text: "no authoritative answer",
			}
		}
	}
}
