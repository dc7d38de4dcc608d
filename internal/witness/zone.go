package witness

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// zone checks one subject. One goroutine finds its servers, and each server has a goroutine that asks it, so a dead
// server does not delay the others.
type zone struct {
	w  *Witness
	id id

	own            bool // answered by rota's own name server; guarded by w.mu, like parentSchedule
	parentSchedule parentSchedule

	serversChanged chan struct{} // the servers must be searched for again

	mu           sync.Mutex // guards what follows; not held during a query
	subject      Subject
	expects      map[rota.Key]*Expect // those of the subject and of changes after it; see expected
	keys         []rota.Key           // of all RRsets, sorted
	unjudged     []rota.Key           // with Subject.OnlyServers: the RRsets that audits read, sorted
	failingSince time.Time            // of the last call of Witness.PublisherFails
	discards     int                  // counts the calls of discardAnswers
	servers      map[netip.AddrPort]*serverState
	delegation   Delegation
	parent       parentResult
	resolver     resolverResult
	written      string // see Witness.Written
	writtenAt    time.Time
	wasFollowed  bool   // see Reach
	serialCure   string // see Witness.SetSerialCure
	searchError  string // why no server was found; empty: some were
	tracked      map[rota.Key]*trackedChange
	pending      []*trackedChange                   // changes that not all servers show, in the order of asking
	samples      map[uint64]int                     // how many of these each event has
	unsampled    map[uint64]map[*trackedChange]bool // by event: changes that wait for its sample
	pruned       time.Time
	problems     map[problem]*activeProblem
	findings     []ProofFinding
	otherAnswers map[rota.Key][]string // as in view
	took         rota.Histogram        // from the decision until a change is visible on all servers
}

// serverState is one server of a zone with its last answers.
type serverState struct {
	Server        // never changes
	found         time.Time
	readAfter     int // zone.discards at the start of the last audit in which it answered
	fence         fenceSighting
	askNow        chan struct{}
	changePending chan struct{} // a change must be checked now
	round         uint64        // rounds completed
	highestSerial uint32        // ever seen
	hasHighest    bool          // highestSerial is valid
	hadZone       bool          // it has ever answered for the zone
	othersSilent  bool          // no other server answered in the last round either, so the problem may be on this machine
	replies       map[Transport]*Reply
	agreed        map[rota.Key]uint64 // hash of the expected data that the last answer had; 0: it had other data
}

// Reply is a server's last answer for the zone over one transport.
type Reply struct {
	At         time.Time // when it was received or given up; zero: not asked yet
	Trouble    Trouble   // why there was no answer; empty: there was one
	Text       string    // details of Trouble
	Rcode      int
	AA         bool
	Zone       bool     // the server has the zone: it sent an authoritative SOA
	OnlyParent bool     // the server has a zone above, in which this zone does not exist
	Cut        bool     // truncated; TCP will show more
	Resolver   bool     // it has answered as a resolver, as some routers do for their own public address
	SOA        *dns.SOA // if Zone
	Serial     uint32   // if Zone
	Denial     uint32   // if Zone: seconds for which resolvers cache negative answers (RFC 2308 §5)
	RTT        time.Duration
	NS         []string             // of the zone itself, canonical; none: not asked
	Keys       []*dns.DNSKEY        // if Asked
	Asked      bool                 // the keys were asked for and answered
	Sets       map[rota.Key]*Answer // last answers by RRset
}

// path is a server and a transport.
type path struct {
	addr      netip.AddrPort
	transport Transport
}

func newZone(w *Witness, s Subject) *zone {
	z := &zone{
		w: w, id: id{s.Publisher, s.Zone}, serversChanged: make(chan struct{}, 1), servers: map[netip.AddrPort]*serverState{},
		tracked: map[rota.Key]*trackedChange{}, problems: map[problem]*activeProblem{}, took: rota.NewHistogram(visibleBounds),
		samples: map[uint64]int{}, unsampled: map[uint64]map[*trackedChange]bool{},
	}
	z.setSubject(s)
	return z
}

// setSubject replaces the subject and reports whether its servers have changed.
func (z *zone) setSubject(s Subject) (moved bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if old := z.subject; old.Zone != "" && !(slices.Equal(old.Servers, s.Servers) && slices.Equal(old.NS, s.NS) && slices.Equal(old.Origins, s.Origins) && slices.Equal(old.Resolvers, s.Resolvers)) {
		signal(z.serversChanged)
		moved = true
	}
	moved = moved || !sameKeys(&z.subject, &s)
	if !s.Own && s.Signed == nil {
		z.parent = parentResult{}
	}
	if s.OnlyServers != z.subject.OnlyServers {
		z.forgetRecords()
	}
	z.unjudged = nil
	if s.OnlyServers {
		z.unjudged = sortedKeys(s.Expects)
		s.Expects = nil
	}
	oldKeys := z.subject.Keys
	z.subject = s
	z.expects = make(map[rota.Key]*Expect, len(s.Expects))
	for i := range s.Expects {
		z.noteProxy(&s.Expects[i])
		z.expects[s.Expects[i].Key] = &s.Expects[i]
	}
	for _, change := range z.tracked {
		z.noteProxy(&change.Expect)
	}
	if expected := slices.SortedFunc(maps.Keys(z.expects), compareKeys); !z.keysAreCurrent(oldKeys, expected) {
		z.keys = mergeKeys(s.Keys, expected)
	}
	for _, x := range z.servers {
		maps.DeleteFunc(x.agreed, func(k rota.Key, _ uint64) bool {
			_, ok := slices.BinarySearchFunc(z.keys, k, compareKeys)
			return !ok
		})
	}
	return moved
}

// noteProxy adds to e what the subject says about the provider's proxy. The caller holds z.mu.
func (z *zone) noteProxy(e *Expect) {
	if isProxied := z.subject.IsProxied; isProxied != nil {
		e.hasProxy, e.proxied, e.atApex = true, isProxied(e.Name), e.Name == z.id.zone
	}
}

// keysAreCurrent reports whether z.keys has exactly the keys of the subject and the expected ones, so that it need not be made again: that takes megabytes with
// 100,000 services. oldKeys are those of the subject before.
func (z *zone) keysAreCurrent(oldKeys, expected []rota.Key) bool {
	keys := z.subject.Keys
	differs := func(k rota.Key) bool {
		_, has := slices.BinarySearchFunc(z.keys, k, compareKeys)
		_, twice := slices.BinarySearchFunc(keys, k, compareKeys)
		return !has || twice
	}
	return len(keys) > 0 && len(oldKeys) == len(keys) && &oldKeys[0] == &keys[0] && len(z.keys) == len(keys)+len(expected) && !slices.ContainsFunc(expected, differs)
}

// mergeKeys returns the keys of two sorted lists. It changes neither, and nor does an insertion into the result.
func mergeKeys(many, few []rota.Key) []rota.Key {
	if len(few) == 0 {
		return slices.Clip(many)
	}
	out := make([]rota.Key, 0, len(many)+len(few))
	for _, k := range few {
		before, _ := slices.BinarySearchFunc(many, k, compareKeys)
		out, many = append(append(out, many[:before]...), k), many[before:]
	}
	return append(out, many...)
}

// expected returns what is expected of an RRset, or nil. The caller holds z.mu.
func (z *zone) expected(k rota.Key) *Expect {
	if e := z.expects[k]; e != nil {
		return e
	}
	if _, ok := slices.BinarySearchFunc(z.keys, k, compareKeys); !ok {
		return nil
	}
	e := z.subject.Expect(k)
	return &e
}

func compareKeys(a, b rota.Key) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type))
}

func (s *serverState) askSoon() { signal(s.askNow) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run works until ctx ends.
func (z *zone) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := map[netip.AddrPort]context.CancelFunc{}
	defer func() {
		for _, cancel := range running {
			cancel()
		}
	}()
	again := searchRetry
	for {
		z.mu.Lock()
		subject := z.subject
		z.mu.Unlock()
		servers, delegation, err := z.search(ctx, subject)
		if ctx.Err() != nil {
			return
		}
		wait := z.w.jittered(subject.Every)
		if err != nil || len(delegation.Blind) > 0 && (len(subject.Servers) == 0 || len(subject.NS) > 0) {
			wait, again = min(z.w.jittered(again), wait), min(again*2, subject.Every)
		} else {
			again = searchRetry
		}
		for _, s := range z.updateServers(servers, delegation, err) {
			if stop := running[s.Addr]; stop != nil {
				stop()
			}
			sctx, cancel := context.WithCancel(ctx)
			running[s.Addr] = cancel
			wg.Go(func() { z.watchServer(sctx, s) })
		}
		z.mu.Lock()
		for a, cancel := range running {
			if z.servers[a] == nil {
				cancel()
				delete(running, a)
			}
		}
		z.mu.Unlock()
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-z.serversChanged:
		case <-t.C:
		}
		t.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// search finds the servers. Only some zones search at the same time; with thousands the queries would time out.
func (z *zone) search(ctx context.Context, subject Subject) ([]Server, Delegation, error) {
	if len(subject.Servers) == 0 || len(subject.NS) > 0 {
		select {
		case z.w.searches <- struct{}{}:
			defer func() { <-z.w.searches }()
		case <-ctx.Done():
			return nil, Delegation{}, ctx.Err()
		}
	}
	return z.w.findServers(ctx, subject)
}

// searchRetry is when a failed search is repeated, doubled each time.
const searchRetry = 5 * time.Second

func (w *Witness) jittered(d time.Duration) time.Duration {
	return d + time.Duration((w.o.Jitter.Float64(uint64(d))*0.2-0.1)*float64(d))
}

// updateServers stores the result of a search and returns the new servers. If the search failed, the old servers stay.
func (z *zone) updateServers(servers []Server, d Delegation, err error) []*serverState {
	z.mu.Lock()
	defer z.mu.Unlock()
	if err != nil {
		z.searchError = ""
		if len(z.servers) == 0 {
			z.searchError = text.CleanReason("%v", err)
		}
		d.NS, d.Parent, d.Partial = z.delegation.NS, z.delegation.Parent, true
		d.Origins = z.delegation.Origins
		z.delegation = d
		return nil
	}
	z.searchError, z.delegation = "", d
	var fresh []*serverState
	for _, s := range servers {
		if was := z.servers[s.Addr]; was != nil && was.Server == s {
			continue
		}
		x := &serverState{Server: s, found: time.Now(), askNow: make(chan struct{}, 1), changePending: make(chan struct{}, 1), replies: map[Transport]*Reply{UDP: {}, TCP: {}}}
		z.servers[s.Addr] = x
		fresh = append(fresh, x)
	}
	for a, known := range z.servers {
		// An incomplete search may have missed a server, but not an address that stands in the configuration.
		wasConfigured := known.Origin && known.Name == ""
		if (wasConfigured || !d.Partial) && !slices.ContainsFunc(servers, func(s Server) bool { return s.Addr == a }) {
			delete(z.servers, a)
		}
	}
	return fresh
}

// watchServer asks one server: often while a change is pending, and then less and less, down to the pace of audits.
func (z *zone) watchServer(ctx context.Context, s *serverState) {
	pace := firstPace
	var audited time.Time
	turns, leave := z.w.joinQueue(s.Addr)
	defer leave()
	for {
		every := z.every()
		level, turn := z.urgency(s), false
		if level == changeExpected {
			select {
			case turns <- struct{}{}:
				turn = true
			default:
			}
		} else {
			select {
			case turns <- struct{}{}:
				turn = true
			case <-s.changePending:
				pace = firstPace
				continue
			case <-ctx.Done():
				return
			}
		}
		isAuditDue := time.Since(audited) >= every*9/10 || level == unconfirmed || z.hasOutdatedAnswers(s)
		audit := turn && isAuditDue
		if audit {
			audited = time.Now()
		}
		z.askRound(ctx, s, audit)
		if turn {
			<-turns
		}
		if ctx.Err() != nil {
			return
		}
		wait := z.w.jittered(every)
		switch z.urgency(s) {
		case changeExpected:
			wait, pace = pace, min(pace*2, fastPace)
		case unconfirmed, broken:
			wait, pace = fastPace, fastPace
		case slow:
			pace = min(max(pace, fastPace)*2, z.slowestPace())
			wait = z.w.jittered(pace)
		case idle:
			pace = firstPace
		}
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-t.C:
		case <-s.askNow:
			pace = firstPace
		case <-s.changePending:
			pace = firstPace
		}
		t.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// slowestPace returns the longest time between two rounds for a server that has a problem.
func (z *zone) slowestPace() time.Duration {
	z.mu.Lock()
	defer z.mu.Unlock()
	answers := func(s *serverState) bool { return !s.hasNoAnswer() }
	isOutage := len(z.findings) > 0 && !slices.ContainsFunc(z.publicServers(), answers)
	if isOutage {
		return min(z.subject.Every, outagePace)
	}
	return z.subject.Every
}

// urgency says how soon a server must be asked again.
type urgency int

const (
	idle           urgency = iota // no problem, or nothing known yet
	slow                          // a problem that has lasted for long
	broken                        // a confirmed problem
	unconfirmed                   // a new problem, to be confirmed
	changeExpected                // a change should be visible soon
)

func (z *zone) urgency(s *serverState) urgency {
	z.mu.Lock()
	defer z.mu.Unlock()
	now, within, out := time.Now(), z.subject.Within, idle
	if z.doubtsResolver() {
		out = broken
	}
	for _, f := range z.awaited() {
		if f.shownBy(s) {
			continue
		}
		out = max(out, slow)
		if now.Sub(f.heardAt) < within {
			return changeExpected
		}
	}
	if z.fenceDiffers(s) {
		out = max(out, slow)
		if !z.fenceIsOverdue(s) {
			out = max(out, broken)
		}
	}
	for c, h := range z.problems {
		switch {
		case c.addr != s.Addr:
		case now.Sub(h.since) < confirmTime || s.round == h.round:
			out = max(out, unconfirmed)
		case now.Sub(h.since) < within:
			out = max(out, broken)
		default:
			out = max(out, slow)
		}
	}
	return out
}

// hasNoZone reports whether the server was asked and did not answer for the zone.
func (x *Reply) hasNoZone() bool { return !x.At.IsZero() && (x.Trouble != "" || !x.Zone) }

// record stores an answer for the zone (if reply has a time) and for RRsets. It reports whether these are as expected.
func (z *zone) record(s *serverState, t Transport, reply Reply, sets map[rota.Key]*Answer) bool {
	right, news := z.update(s, t, reply, sets)
	for _, v := range news {
		z.w.o.Visible(v)
	}
	return right
}

func (z *zone) every() time.Duration {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.subject.Every
}

func (z *zone) update(s *serverState, t Transport, reply Reply, sets map[rota.Key]*Answer) (right bool, news []Visible) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.servers[s.Addr] != s {
		return true, nil
	}
	have := s.replies[t]
	if !reply.At.IsZero() {
		if reply.NS == nil {
			reply.NS = have.NS
		}
		if !reply.Asked {
			reply.Keys, reply.Asked = have.Keys, have.Asked
		}
		reply.Sets = have.Sets
		*have, s.hadZone = reply, s.hadZone || reply.Zone
		if reply.Zone && (!s.hasHighest || newerSerial(reply.Serial, s.highestSerial)) {
			s.highestSerial, s.hasHighest = reply.Serial, true
		}
	}
	right = true
	var concerned []*trackedChange
	for k, a := range sets {
		if have.Sets == nil {
			have.Sets = map[rota.Key]*Answer{}
		}
		have.Sets[k] = a
		e := z.expected(k)
		if f := z.tracked[k]; f != nil {
			if f.recordAnswer(path{s.Addr, t}, *a); f.sampled && f.visible.IsZero() {
				concerned = append(concerned, f)
			}
		}
		s.noteAgreement(e, a)
		right = right && (e == nil || a.Cut || e.matches(*a))
	}
	z.dropOldAnswers(have)
	if !reply.At.IsZero() { // whether a server answers at all counts for each change
		concerned = z.pending
	}
	return right, z.findVisible(concerned, time.Now())
}

// dropOldAnswers forgets answers that neither a change nor the audit needs.
func (z *zone) dropOldAnswers(s *Reply) {
	if len(s.Sets) <= 4*sampleSize {
		return
	}
	part := z.auditKeys()
	for k := range s.Sets {
		if f := z.tracked[k]; (f == nil || !f.sampled) && !slices.Contains(part, k) {
			delete(s.Sets, k)
		}
	}
	for k := range s.Sets {
		if len(s.Sets) > 4*sampleSize {
			delete(s.Sets, k)
		}
	}
}

// mayBeOutOfReach reports whether the server may be one that works, and that only this machine cannot ask: many routers do not let a machine reach its own
// public address, or answer for it themselves.
func (s *serverState) mayBeOutOfReach() bool { return s.OwnNS && !s.hadZone }

// hasNoAnswer reports whether the server was asked and did not answer for the zone over any transport.
func (s *serverState) hasNoAnswer() bool {
	return s.replies[UDP].hasNoZone() && s.replies[TCP].hasNoZone()
}

// newerSerial compares serial numbers (RFC 1982 §3.2).
func newerSerial(a, b uint32) bool { return a != b && a-b < 1<<31 }
