package rfc2136

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// parallelQueries is the number of queries that one Read has in flight.
const parallelQueries = 16

// readTime is the time limit of one Read. Otherwise a slow server could delay new changes for hours.
func readTime(keys int) time.Duration {
	return provider.ReadWithin + time.Duration(keys)*20*time.Millisecond
}

// Read sends one query for each key. This needs no permission for transfers, and its cost does not depend on the size
// of the zone. For many keys it uses a zone transfer, if the server allows that.
func (b *Backend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	ctx, turn, err := b.queues.take(ctx, zone, int64(min(parallelQueries, len(keys))))
	if err != nil {
		return provider.Reading{}, err
	}
	defer turn.end()
	total := b.readLimit(len(keys))
	end := time.Now().Add(total)
	bounded, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	out, err := b.readAll(bounded, zone, keys)
	if err == nil {
		b.hasRead.Store(true)
		out.NoAlias, out.OnlyAsked = b.refusedAliases(ctx, zone, keys), true
	}
	if err != nil && ctx.Err() == nil && !time.Now().Before(end) {
		return provider.Reading{}, &provider.Reason{
			Code: provider.CodeUnreachable, Transient: true, Zone: zone, Text: fmt.Sprintf("%d RRsets could not be read within %v", len(keys), total),
			Advice: "the server or the network is slow: allow transfers of the zone, or use a server that is nearer",
		}
	}
	return out, err
}

func (b *Backend) readAll(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	whole, single := b.transfers.split(zone, keys)
	if len(whole) > 0 {
		out, err := b.reads[b.current.Load()].transfer(ctx, zone, whole)
		switch {
		case ctx.Err() != nil:
			return provider.Reading{}, context.Cause(ctx)
		case err != nil:
			b.transfers.pause(zone)
			single = keys
		case len(single) == 0:
			return out, nil
		default:
			rest, err := b.readEach(ctx, zone, single)
			if err != nil {
				return provider.Reading{}, err
			}
			b.transfers.noteAsked(single, rest.Blocked)
			maps.Copy(out.Blocked, rest.Blocked)
			out.Sets = append(out.Sets, rest.Sets...)
			return out, nil
		}
	}
	out, err := b.readEach(ctx, zone, single)
	if err == nil {
		b.transfers.noteAsked(single, out.Blocked)
	}
	return out, err
}

// maxFailedNames is how many names of one Read may fail before the whole zone counts as failing.
const maxFailedNames = 40

// readEach sends one query for each key.
func (b *Backend) readEach(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	whole := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	type finding struct {
		sets    []rota.RRset
		blocked *provider.Reason
		failed  bool // blocked is the error of the query
	}
	serverFault := sync.OnceValue(func() error { return b.askWhetherAlive(ctx, zone) })
	found := make([]finding, len(keys))
	var next, failed atomic.Int64
	var wg sync.WaitGroup
	for range min(parallelQueries, len(keys)) {
		wg.Go(func() {
			servers := make([]*serverConn, len(b.reads))
			for i, r := range b.reads {
				servers[i] = r.keepingSockets()
				defer servers[i].close()
			}
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= len(keys) {
					return
				}
				answer, conn, err := b.askForRRset(ctx, servers, zone, keys[i])
				if err == nil {
					found[i].sets, found[i].blocked, err = conn.read(answer, zone, keys[i])
				}
				if err == nil {
					continue
				}
				reason := *provider.ReasonOf(err)
				isUnanswered := reason.Code == provider.CodeUnreachable
				mayBeAboutName := isUnanswered || answer != nil && reason.MayBeAboutNames()
				if !mayBeAboutName || keys[i] == provider.FenceKey(zone) || failed.Add(1) > maxFailedNames {
					cancel(err)
					return
				}
				reason.Zone, reason.Name = "", keys[i].Name // Perhaps only this name fails; that is checked below.
				found[i].blocked, found[i].failed = &reason, true
				if isUnanswered {
					if err := serverFault(); err != nil {
						cancel(err)
					}
				}
			}
		})
	}
	wg.Wait()
	turnOf(ctx).keepAtMost(1) // The remaining queries follow each other.
	if err := context.Cause(ctx); err != nil {
		return provider.Reading{}, b.explainMissingZone(whole, zone, err)
	}
	if failed.Load() > 0 {
		first := *found[slices.IndexFunc(found, func(f finding) bool { return f.failed })].blocked
		first.Zone, first.Name = zone, ""
		if err := b.explainMissingZone(whole, zone, &first); provider.ReasonOf(err).Code == provider.CodeNoZone || int(failed.Load()) == len(keys) {
			return provider.Reading{}, err
		}
	}
	out := provider.Reading{Blocked: map[rota.Name]*provider.Reason{}}
	seen := map[rota.Key]bool{}
	for i, f := range found {
		if f.blocked != nil {
			out.Blocked[keys[i].Name] = f.blocked
		}
		for _, s := range f.sets {
			if !seen[s.Key()] {
				seen[s.Key()] = true
				out.Sets = append(out.Sets, s)
			}
		}
	}
	return out, b.removeWildcardAnswers(ctx, zone, &out)
}

// askForRRset sends the query for a key. BIND and PowerDNS follow a CNAME inside the zone, and answer SERVFAIL if that is
// a loop. For example, a wildcard that points to a missing name leads to itself, so every query for a missing name fails.
// After a SERVFAIL, askForRRset therefore finds out in other ways whether the name has a CNAME, or no record at all.
func (b *Backend) askForRRset(
	ctx context.Context, servers []*serverConn, zone rota.Name, k rota.Key,
) (*dns.Msg, *serverConn, error) {
	answer, conn, err := b.ask(ctx, servers, query(k.Name, k.Type))
	if err != nil || answer.Rcode != dns.RcodeServerFailure {
		return answer, conn, err
	}
	alias, aliasConn, err := b.ask(ctx, servers, query(k.Name, rota.TypeCNAME))
	isCNAMEOfName := func(rr dns.RR) bool {
		owner, err := rota.ParseName(rr.Header().Name)
		return err == nil && owner == k.Name && rr.Header().Rrtype == dns.TypeCNAME
	}
	switch {
	case err != nil:
	case slices.ContainsFunc(alias.Answer, isCNAMEOfName): // A CNAME excludes all other types.
		return alias, aliasConn, nil
	case alias.Rcode == dns.RcodeServerFailure && b.isUnused(ctx, zone, k.Name): // PowerDNS always follows a wildcard.
		return &dns.Msg{MsgHdr: dns.MsgHdr{Authoritative: true, Rcode: dns.RcodeNameError}}, conn, nil
	}
	return answer, conn, nil // The SERVFAIL has another cause, so it is unknown what the name has.
}

// isUnused reports whether the server confirms that a name has no records. It sends an UPDATE with a prerequisite and
// without changes (RFC 2136 §2.4.5).
func (b *Backend) isUnused(ctx context.Context, zone, name rota.Name) bool {
	m := new(dns.Msg)
	m.SetUpdate(zone.String())
	m.NameNotUsed([]dns.RR{&dns.ANY{Hdr: dns.RR_Header{Name: name.String()}}})
	answer, _, err := b.ask(ctx, b.writes, m)
	return err == nil && answer.Rcode == dns.RcodeSuccess
}

// askWhetherAlive asks for the SOA record. After a query without an answer, that tells a dead server from a server or
// firewall that drops only some queries.
func (b *Backend) askWhetherAlive(ctx context.Context, zone rota.Name) error {
	_, _, err := b.ask(ctx, b.reads, query(zone, rota.TypeSOA))
	return err
}

// explainMissingZone asks for the SOA after an error. If the server does not have the zone, it returns a reason that
// says so, otherwise err.
func (b *Backend) explainMissingZone(ctx context.Context, zone rota.Name, err error) error {
	r := provider.ReasonOf(err)
	if r.Code != provider.CodeRefused && r.Code != provider.CodeLame && r.Code != provider.CodeNotAuth && r.Code != provider.CodeServfail {
		return err
	}
	answer, _, qerr := b.ask(ctx, b.reads, query(zone, rota.TypeSOA))
	says := "an unsigned refusal"
	switch {
	case qerr != nil && provider.ReasonOf(qerr).Code != provider.CodeRefused, qerr == nil && answer.Rcode == dns.RcodeSuccess && answer.Authoritative:
		return err
	case qerr == nil:
		says = dns.RcodeToString[answer.Rcode]
	}
	return &provider.Reason{
		Code: provider.CodeNoZone, Zone: zone, Server: r.Server,
		Text: fmt.Sprintf("the server does not hold the zone, or not for this key (%s when asked for its SOA)", says),
		Advice: "if the zone is configured there, read in the server's log why it is not loaded; " +
			"otherwise create the zone there, or configure the server that holds it; rota never creates zones",
	}
}

// read returns the RRset from an answer. Records of other names are ignored.
func (r *serverConn) read(answer *dns.Msg, zone rota.Name, k rota.Key) ([]rota.RRset, *provider.Reason, error) {
	if answer.Rcode != dns.RcodeSuccess && answer.Rcode != dns.RcodeNameError {
		why := r.explain(answer, answer.Rcode, 0)
		why.Zone = zone
		return nil, nil, why
	}
	for _, rr := range slices.Concat(answer.Answer, answer.Ns) {
		owner, err := rota.ParseName(rr.Header().Name)
		if err != nil || !k.Name.In(owner) {
			continue
		}
		switch rr := rr.(type) {
		case *dns.DNAME:
			return nil, provider.Redirected(k.Name, owner, rr.Target, r.server), nil
		case *dns.NS:
			if owner != zone && owner.In(zone) && !answer.Authoritative {
				return nil, provider.Delegated(k.Name, owner, r.server), nil
			}
		case *dns.SOA:
			if owner != zone && owner.In(zone) {
				return nil, &provider.Reason{
					Code: provider.CodeDelegated, Name: k.Name, Server: r.server, Text: fmt.Sprintf("it is in the zone %s of the same server", owner.Short()),
					Advice: "configure that zone for the service",
				}, nil
			}
		}
	}
	if !answer.Authoritative {
		return nil, nil, &provider.Reason{
			Code: provider.CodeLame, Zone: zone, Server: r.server, Text: "the server is not authoritative for the zone",
			Advice: "configure a primary server of the zone, not a resolver",
		}
	}
	sets := map[rota.Type]*rota.RRset{}
	for _, rr := range answer.Answer {
		h := rr.Header()
		t := rota.Type(h.Rrtype)
		owner, err := rota.ParseName(h.Name)
		if err != nil || owner != k.Name || h.Class != dns.ClassINET || t != k.Type && t != rota.TypeCNAME {
			continue
		}
		s := sets[t]
		if s == nil {
			s = &rota.RRset{Name: k.Name, Type: t, TTL: h.Ttl}
			sets[t] = s
		}
		data, err := provider.RData(rr)
		if err != nil {
			return nil, nil, &provider.Reason{
				Code: provider.CodeMalformed, Zone: zone, Name: k.Name, Server: r.server, Text: text.CleanReason("%v", err), Transient: true,
			}
		}
		s.TTL = min(s.TTL, h.Ttl)
		s.Data = append(s.Data, data)
	}
	var out []rota.RRset
	for _, t := range []rota.Type{k.Type, rota.TypeCNAME} {
		if s := sets[t]; s != nil {
			slices.Sort(s.Data)
			s.Data = slices.Compact(s.Data)
			out = append(out, *s)
			delete(sets, t)
		}
	}
	return out, nil, nil
}

// removeWildcardAnswers removes RRsets that come from a wildcard, because the names themselves have no such RRset
// (RFC 4592 §2.2). If the data of a name and of the wildcard are the same, an UPDATE without changes finds out
// whether the RRset exists.
func (b *Backend) removeWildcardAnswers(ctx context.Context, zone rota.Name, have *provider.Reading) error {
	type at struct {
		name rota.Name
		typ  rota.Type
	}
	stars := map[at]rota.RRset{}
	star := func(name rota.Name, t rota.Type) (rota.RRset, error) {
		k := at{name, t}
		if s, ok := stars[k]; ok {
			return s, nil
		}
		answer, conn, err := b.ask(ctx, b.reads, query(name, t))
		if err != nil {
			return rota.RRset{}, err
		}
		s := rota.RRset{}
		if sets, blocked, err := conn.read(answer, zone, rota.Key{Name: name, Type: t}); err == nil && blocked == nil && len(sets) > 0 {
			s = sets[0]
		}
		stars[k] = s
		return s, nil
	}
	var err error
	have.Sets = slices.DeleteFunc(have.Sets, func(s rota.RRset) bool {
		for p := s.Name.Parent(); err == nil && s.Name != zone && p.In(zone); p = p.Parent() {
			var w rota.RRset
			if w, err = star(p.Wildcard(), s.Type); err == nil && w.Name != s.Name && w.Type == s.Type && slices.Equal(w.Data, s.Data) {
				var own bool
				if own, err = b.exists(ctx, zone, s.Key()); err != nil && provider.ReasonOf(err).Disallowed() {
					r := *provider.ReasonOf(err)
					r.Name, r.InDoubt = s.Name, false
					have.Blocked[s.Name], err = &r, nil
				}
				return err == nil && !own
			}
			if p == zone {
				break
			}
		}
		return false
	})
	return err
}

// exists reports whether an RRset exists, not only a wildcard. It sends an UPDATE with a prerequisite and without
// changes (RFC 2136 §2.4.1).
func (b *Backend) exists(ctx context.Context, zone rota.Name, k rota.Key) (bool, error) {
	m := new(dns.Msg)
	m.SetUpdate(zone.String())
	m.RRsetUsed([]dns.RR{&dns.ANY{Hdr: classHeader(k, dns.ClassINET)}})
	answer, conn, err := b.ask(ctx, b.writes, m)
	if err != nil {
		return false, err
	}
	switch answer.Rcode {
	case dns.RcodeSuccess:
		return true, nil
	case dns.RcodeNXRrset:
		return false, nil
	}
	return false, conn.explain(m, answer.Rcode, 0)
}
