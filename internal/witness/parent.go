package witness

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// For zones that rota's own name server answers, its answers do not show whether clients are sent there. So the parent
// is asked for the delegation, and the servers in it are asked for the zone.

// parentResult is the last result for the parent of an own zone.
type parentResult struct {
	problems map[problem]description
	notes    []string     // perhaps intended, so no problem
	unseen   []string     // what could not be checked
	trust    dnssec.Trust // empty: rota does not sign the zone
	reach    Reach
}

// parentSchedule says when the parent of an own zone is asked next.
type parentSchedule struct {
	next time.Time // zero: at once
	pace time.Duration
	busy bool // being asked now
}

// Limits for asking parents. Delegations change rarely, and thousands of own zones use the same resolver.
const (
	parentsAtOnce    = 8
	parentsPerSecond = 2
	wrongDSRetry     = 15 * time.Second // the zone is out of service, and somebody waits for the end of the alarm
)

// watchParents asks the parents of own zones until ctx ends: each after Every, or sooner while there is a problem.
func (w *Witness) watchParents(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots, limit := make(chan struct{}, parentsAtOnce), rate.NewLimiter(parentsPerSecond, parentsAtOnce)
	for {
		z, wait := w.nextParent(time.Now())
		if z != nil {
			if limit.Wait(ctx) != nil {
				return
			}
			select {
			case <-ctx.Done():
				return
			case slots <- struct{}{}:
			}
			wg.Go(func() {
				z.askParent(ctx)
				<-slots
				signal(w.parentDue)
			})
			continue
		}
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-w.parentDue:
		case <-t.C:
		}
		t.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// nextParent returns the own zone whose parent must be asked now, or how long to wait.
func (w *Witness) nextParent(now time.Time) (next *zone, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	wait = DefaultEvery
	for _, z := range w.zones {
		if !z.own || z.parentSchedule.busy {
			continue
		}
		due := z.parentSchedule.next.Sub(now)
		if wait = min(wait, due); due <= 0 && (next == nil || z.parentSchedule.next.Before(next.parentSchedule.next)) {
			next = z
		}
	}
	if next != nil {
		next.parentSchedule.busy = true
	}
	return next, wait
}

// askParent asks the parent once and stores the result.
func (z *zone) askParent(ctx context.Context) {
	z.mu.Lock()
	subject := z.subject
	z.mu.Unlock()
	var says parentResult
	if subject.Own {
		says = z.w.checkParent(ctx, subject)
	}
	if subject.Signed != nil {
		says.addDS(subject.Signed, z.w.AskDS(ctx, subject.Zone, subject.DS))
	}
	if ctx.Err() != nil {
		return
	}
	now := time.Now()
	z.w.mu.Lock() // so the subject stays until the next time is set
	defer z.w.mu.Unlock()
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.parentSchedule.busy = false; !sameKeys(&subject, &z.subject) {
		return // the result is outdated, and Set has asked for another one
	}
	for c, r := range says.problems {
		if _, again := z.parent.problems[c]; again {
			r.unconfirmed = false
			says.problems[c] = r
		}
	}
	if says.trust != z.parent.trust {
		z.parentSchedule.pace = 0 // to confirm it soon
	}
	z.parent = says
	z.updateFindings(now)

	wait := subject.Every
	unreached := subject.Hidden && !slices.ContainsFunc(says.reach.Servers, func(s SeenServer) bool { return s.Own })
	if pace := max(z.parentSchedule.pace, searchRetry); len(says.problems)+len(says.notes)+len(says.unseen) > 0 || unreached {
		wait, z.parentSchedule.pace = min(pace, wait), min(2*pace, subject.Every)
	} else {
		z.parentSchedule.pace = 0
	}
	if _, broken := says.problems[problem{code: CodeWrongDS}]; broken {
		wait = min(wait, wrongDSRetry)
	}
	z.parentSchedule.next = now.Add(z.w.jittered(wait))
}

// askParentSoon asks the parent again, for somebody who looks at the zone now.
func (z *zone) askParentSoon() {
	z.w.mu.Lock()
	z.parentSchedule.next = time.Time{}
	z.w.mu.Unlock()
	signal(z.w.parentDue)
}

// OwnZone is a zone as rota's name server on this machine answers it.
type OwnZone struct {
	SOA   *dns.SOA
	NS    []string                // canonical, sorted
	Hosts map[string][]netip.Addr // of servers whose names are inside the zone
}

// delegatedServer is an address to which the parent sends clients.
type delegatedServer struct {
	host    string // canonical
	at      netip.AddrPort
	soa     *dns.SOA // of the zone; nil: none
	failure string   // why there is no soa
	unclear bool     // no answer, or perhaps from another machine
}

func (s delegatedServer) String() string {
	return Server{Name: rota.Name(s.host).Short(), Addr: s.at}.String()
}

// checkParent asks the parent of an own zone and the servers in the delegation.
func (w *Witness) checkParent(ctx context.Context, subject Subject) parentResult {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s, zone := w.newSearch(subject.Resolvers), subject.Zone
	answered := s.readOwnZone(ctx, subject)
	own := cmp.Or(answered, subject.Configured)
	if own == nil {
		return parentResult{unseen: []string{"rota's own name server does not answer for " + zone.Short() + " yet"}}
	}
	s.askDelegation(ctx, zone)
	if !s.found.Missing && len(s.found.NS) == 0 && len(s.own) == 0 && s.found.Parent != "" {
		// Perhaps a firewall lets only resolvers reach the parent's servers.
		answer, err := s.resolve(ctx, zone.String(), dns.TypeNS)
		s.found.Missing = err == nil && saysNotDelegated(answer, zone)
	}
	if subject.Configured != nil && !s.found.Missing && len(s.delegatedHosts()) == 0 {
		s.askResolverForDelegation(ctx, zone)
	}
	delegated := s.askDelegated(ctx, zone)
	var out parentResult
	if !subject.Hidden {
		out = s.judgeParent(own, subject, delegated)
	}
	out.reach = delegatedReach(own, &s.found, delegated)
	out.reach.OwnAnswers = answered != nil
	return out
}

// askResolverForDelegation takes the name servers of a zone from a resolver. The resolver that a person names may be the
// server of the parent zone, which answers with a referral.
func (s *search) askResolverForDelegation(ctx context.Context, zone rota.Name) {
	answer, err := s.resolve(ctx, zone.String(), dns.TypeNS)
	if err != nil {
		return
	}
	s.own = nsOf(&dns.Msg{Answer: slices.Concat(answer.Answer, answer.Ns)}, zone)
	s.found.Missing = saysNotDelegated(answer, zone)
}

// judgeParent returns the problems of the delegation of an own zone.
func (s *search) judgeParent(own *OwnZone, subject Subject, delegated []delegatedServer) parentResult {
	if s.found.Missing {
		return s.notDelegated(own, subject)
	}
	s.found.Signed = s.found.Signed && subject.Signed == nil // otherwise addDS judges the records
	out := compareParent(subject.Zone, own, &s.found, s.glue, delegated)
	out.unseen = append(out.unseen, s.found.Blind...)
	if subject.Private { // for example a test copy of a zone that is public elsewhere
		for c, r := range out.problems {
			out.notes = append(out.notes, strings.TrimSpace(c.key.Name.Short()+" "+r.text))
		}
		slices.Sort(out.notes)
		out.problems = nil
	}
	return out
}

// notDelegated returns the result for a zone that is not delegated, with the records to add.
func (s *search) notDelegated(own *OwnZone, subject Subject) parentResult {
	parent := s.found.Parent.Short()
	str := fmt.Sprintf("the parent zone %s does not delegate %s: only clients that ask this name server directly can resolve it", parent, subject.Zone.Short())
	if subject.Private {
		return parentResult{notes: []string{str}}
	}
	var records []string
	for _, n := range own.NS {
		records = append(records, fmt.Sprintf("%s NS %s", subject.Zone, n))
		for _, a := range own.Hosts[n] {
			t := "A"
			if a.Is6() {
				t = "AAAA"
			}
			records = append(records, fmt.Sprintf("%s %s %s", n, t, a))
		}
	}
	return parentResult{problems: map[problem]description{{code: CodeMissingZone}: {
		text: text.CleanReason("%s", str),
		advice: text.Clean(fmt.Sprintf("add to %s: %s; or write delegated: false at the zone in the configuration, if that is intended",
			parent, strings.Join(records, ", "))),
	}}}
}

// readOwnZone reads the zone from rota's name server on this machine; nil: no answer.
func (s *search) readOwnZone(ctx context.Context, subject Subject) *OwnZone {
	for _, at := range s.configured(ctx, subject.Servers, false) {
		answer, err := s.exchange(ctx, at.Addr, question(subject.Zone, dns.TypeSOA))
		if err != nil || soaOf(answer, subject.Zone) == nil {
			continue
		}
		out := &OwnZone{SOA: soaOf(answer, subject.Zone), NS: s.askZoneNS(ctx, []Server{at}, subject.Zone), Hosts: map[string][]netip.Addr{}}
		for _, n := range out.NS {
			for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
				if !rota.Name(n).In(subject.Zone) {
					continue
				}
				if answer, err := s.exchange(ctx, at.Addr, question(rota.Name(n), uint16(t))); err == nil {
					for _, d := range readRRset(answer, rota.Key{Name: rota.Name(n), Type: t}).Data {
						if a, err := netip.ParseAddr(d); err == nil {
							out.Hosts[n] = append(out.Hosts[n], a)
						}
					}
				}
			}
		}
		return out
	}
	return nil
}

// soaOf returns the SOA record of the zone from an authoritative answer, or nil.
func soaOf(answer *dns.Msg, zone rota.Name) *dns.SOA {
	for _, rr := range answer.Answer {
		if soa, ok := rr.(*dns.SOA); ok && answer.Authoritative && canonical(soa.Hdr.Name) == zone.String() {
			return soa
		}
	}
	return nil
}

// delegatedHosts returns the names of the zone's servers: those at the parent, if it has shown them.
func (s *search) delegatedHosts() []string {
	if len(s.found.NS) > 0 {
		return s.found.NS
	}
	return s.own[:min(len(s.own), maxHosts)]
}

// delegatedAddresses returns the addresses to which clients are sent for a server of a zone. For a name inside the zone, those are the glue records.
func (s *search) delegatedAddresses(ctx context.Context, zone rota.Name, host string) []netip.Addr {
	if rota.Name(host).In(zone) && len(s.found.NS) > 0 {
		return s.glue[host]
	}
	return s.addresses(ctx, host)
}

// askDelegated asks every address in the delegation for the SOA record.
func (s *search) askDelegated(ctx context.Context, zone rota.Name) []delegatedServer {
	var out []delegatedServer
	for _, at := range s.holders { // they answer for the zone, whatever servers its NS records have
		out = append(out, delegatedServer{host: canonical(at.Name), at: at.Addr})
	}
	for _, n := range s.delegatedHosts() {
		for _, a := range s.delegatedAddresses(ctx, zone, n) {
			if at := netip.AddrPortFrom(a, s.w.o.Port); !slices.ContainsFunc(out, func(o delegatedServer) bool { return o.at == at }) {
				out = append(out, delegatedServer{host: n, at: at})
			}
		}
	}
	var wg sync.WaitGroup
	for i := range out {
		wg.Go(func() {
			x := &out[i]
			answer, err := s.exchange(ctx, x.at, question(zone, dns.TypeSOA))
			if err != nil {
				x.failure, x.unclear = map[Trouble]string{Silent: "no answer", Closed: "refuses the connection", Blind: "cannot be asked from here"}[troubleOf(err)], true
				return
			}
			// A router that is asked for its own public address from inside may answer as a resolver.
			x.soa, x.failure, x.unclear = soaOf(answer, zone), describeRefusal(answer.Rcode), !answer.Authoritative && answer.RecursionAvailable
		})
	}
	wg.Wait()
	return out
}

// sameZone compares the SOA records of two copies of a zone. Serials may differ for a moment between nodes.
func sameZone(a, b *dns.SOA) bool {
	return canonical(a.Ns) == canonical(b.Ns) && canonical(a.Mbox) == canonical(b.Mbox) && a.Refresh == b.Refresh && a.Retry == b.Retry &&
		a.Expire == b.Expire && a.Minttl == b.Minttl
}

// compareParent checks a delegation: the names of the servers, their addresses and their answers.
func compareParent(zone rota.Name, own *OwnZone, parent *Delegation, glue map[string][]netip.Addr, all []delegatedServer) parentResult {
	out := parentResult{problems: map[problem]description{}}
	above := "the parent"
	if parent.Parent != "" {
		above = parent.Parent.Short()
	}
	// A problem is reported when it was seen twice, since a server may just be starting.
	add := func(code, host, advice, format string, args ...any) {
		c := problem{code: code, key: rota.Key{Name: rota.Name(host)}}
		if _, told := out.problems[c]; !told {
			out.problems[c] = description{unconfirmed: true, text: text.CleanReason(format, args...), advice: advice}
		}
	}
	var here, other, none, quiet []string
	var faulty []string // the host names of other and none
	for _, x := range all {
		switch {
		case x.unclear:
			quiet = append(quiet, fmt.Sprintf("%s (%s)", x, x.failure))
		case x.soa == nil:
			none = append(none, fmt.Sprintf("%s (%s)", x, x.failure))
			faulty = append(faulty, x.host)
		case !sameZone(x.soa, own.SOA):
			other = append(other, x.String())
			faulty = append(faulty, x.host)
		default:
			here = append(here, x.String())
		}
	}
	for _, n := range parent.NS {
		if !rota.Name(n).In(zone) {
			continue
		}
		wrong := slices.DeleteFunc(slices.Clone(glue[n]), func(a netip.Addr) bool { return slices.Contains(own.Hosts[n], a) })
		switch {
		case len(glue[n]) == 0:
			add(CodeDelegation, n, fmt.Sprintf("add its address to %s: %s", above, joined(own.Hosts[n])),
				"is named by %s without an address, so nobody finds it (RFC 9471)", above)
		case len(own.Hosts[n]) > 0 && len(wrong) > 0:
			add(CodeDelegation, n, fmt.Sprintf("correct the glue address at %s, or the record in the zone", above),
				"has the address %s at the parent %s, and %s in the zone", joined(wrong), above, joined(own.Hosts[n]))
		}
	}
	usable := UsableNS(own.NS, faulty)
	advise := func(host string) string {
		if len(usable) == 0 || slices.Contains(own.NS, host) {
			return fmt.Sprintf("%s; if it should not serve the zone, "+
				"remove it from the NS records at %s and from ns of the zone in the configuration", RepairCure, above)
		}
		return fmt.Sprintf("let the NS records of %s at %s name the servers that rota answers at: %s", zone.Short(), above, short(usable))
	}
	switch {
	case len(here) > 0:
		for _, x := range all {
			switch {
			case x.unclear || x.soa != nil && sameZone(x.soa, own.SOA):
			case x.soa != nil:
				add(CodeDelegation, x.host, advise(x.host), "at %s is named by %s and has another version of the zone", x.at, above)
			default:
				add(CodeLame, x.host, advise(x.host), "at %s is named by %s and does not answer for the zone: %s", x.at, above, x.failure)
			}
		}
		if len(quiet) > 0 {
			out.unseen = append(out.unseen, text.Clean(fmt.Sprintf("%s also sends clients to %s, which does not answer here", above, humanize.Few(quiet, ", "))))
		}
	case len(other) > 0:
		add(CodeDelegation, "", advise(""), "%s delegates it to other servers, which have another version of it: %s", above, strings.Join(slices.Concat(other, none), ", "))
	case len(none) > 0 && len(quiet) == 0:
		add(CodeMissingZone, "", advise(""), "%s delegates it to servers that do not have it: %s", above, strings.Join(none, ", "))
	case len(none)+len(quiet) > 0:
		out.notes = append(out.notes, text.Clean(fmt.Sprintf("%s delegates it to servers that do not answer for it here: %s; if they do not answer elsewhere either, nobody can resolve the zone",
			above, humanize.Few(slices.Concat(none, quiet), ", "))))
	}
	if len(parent.NS) > 0 && !slices.Equal(parent.NS, own.NS) && (len(here) > 0 || len(other)+len(none) == 0) { // else this was reported above
		add(CodeDelegation, "", fmt.Sprintf("make both the same: change the delegation at %s, or ns of the zone in the configuration", above),
			"the parent names %s, the zone names %s", short(parent.NS), short(own.NS))
	}
	if parent.Signed {
		add(CodeWrongDS, "", fmt.Sprintf("remove the DS records of %s at %s", zone.Short(), above),
			"%s has DS records for it (key tags %s), and rota does not sign it: resolvers that validate answer SERVFAIL", above, tags(parent.DS))
	}
	for _, n := range parent.WithoutAddress {
		if slices.Contains(parent.NS, n) {
			add(CodeLame, n, "give it an address, or take it out of the NS records of the zone and of its parent", "is named by %s and has no address", above)
		}
	}
	return out
}

func joined(all []netip.Addr) string {
	var out []string
	for _, a := range all {
		out = append(out, a.String())
	}
	return strings.Join(out, " ")
}
