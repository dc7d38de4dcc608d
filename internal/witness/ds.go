package witness

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// DSSource says who is asked for the DS records of a zone. The zero value means all servers of the parent, as the system's resolvers find them.
type DSSource struct {
	Servers []string // as host:port; only these are asked
	OnlyDS  bool     // the servers in the delegation are not asked

	Fixed       *dnssec.ParentView // the result; no parent is asked
	Secondaries []netip.AddrPort   // asked for their keys beside Fixed
}

// AskDS asks every address of the parent's servers for the DS records of a zone, and every address in the delegation for its keys.
func (w *Witness) AskDS(ctx context.Context, zone rota.Name, from DSSource) dnssec.ParentView {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := w.newSearch(nil)
	if from.Fixed != nil {
		out := *from.Fixed
		out.Serving = slices.Concat(out.Serving, s.askSecondaries(ctx, zone, from.Secondaries))
		return out
	}
	servers := s.allParentServers(ctx, zone, from.Servers)
	out := dnssec.ParentView{Complete: len(s.found.Blind) == 0, Unknown: humanize.Few(s.found.Blind, "; ")}
	var answering []Server
	for _, r := range s.askEach(ctx, servers, question(zone, dns.TypeDS)) {
		server := dnssec.ParentServer{Name: r.from.String(), Silent: r.silent}
		if r.silent == "" {
			server = readDS(r.from, r.answer, zone)
		}
		if out.Servers = append(out.Servers, server); server.Silent == "" {
			answering = append(answering, r.from)
		}
	}
	if !from.OnlyDS {
		out.Serving, out.NSTTL = s.askServing(ctx, zone, answering)
	}
	return out
}

// serverReply is the answer of one address, or why there is none.
type serverReply struct {
	from   Server
	answer *dns.Msg
	silent string
}

// askEach asks all addresses at the same time.
func (s *search) askEach(ctx context.Context, servers []Server, m *dns.Msg) (out []serverReply) {
	answers, errs := make([]*dns.Msg, len(servers)), make([]error, len(servers))
	var wg sync.WaitGroup
	for i, at := range servers {
		own := m.Copy()
		own.Id = dns.Id()
		wg.Go(func() { answers[i], errs[i] = s.exchange(ctx, at.Addr, own) })
	}
	wg.Wait()

	names, families := map[string]bool{}, map[bool]bool{} // that have answered
	for i, at := range servers {
		if errs[i] == nil {
			names[at.Name], families[at.Addr.Addr().Is6()] = at.Name != "", true
		}
	}
	for i, at := range servers {
		switch {
		case errs[i] == nil:
			out = append(out, serverReply{from: at, answer: answers[i]})
		case names[at.Name] && !families[at.Addr.Addr().Is6()]: // this machine lacks IPv6 or IPv4, and the server was seen over the other
		default:
			out = append(out, serverReply{from: at, silent: text.CleanReason("%s", humanize.NetworkError(errs[i]))})
		}
	}
	return out
}

// allParentServers returns the addresses of the configured servers, or else of the parent's. It notes each reason why there may be more.
func (s *search) allParentServers(ctx context.Context, zone rota.Name, configured []string) []Server {
	servers := s.configured(ctx, configured, false)
	if len(configured) == 0 {
		parent, names := s.parentNames(ctx, zone)
		if slices.Sort(names); len(names) > maxHosts {
			s.note("%s has more than %d name servers: list them in parent_servers", parent.Short(), maxHosts)
		}
		servers = s.servers(ctx, names)
	}
	for _, n := range s.found.WithoutAddress {
		s.note("the parent's server %s has no address", rota.Name(n).Short())
	}
	return servers
}

// readDS reads the answer of a server of the parent. That of a cache does not count, nor that of the zone itself, which never has its DS (RFC 4035 §3.1.4.1).
func readDS(from Server, answer *dns.Msg, zone rota.Name) dnssec.ParentServer {
	out := dnssec.ParentServer{Name: from.String()}
	atApex := func(rr dns.RR) bool { return canonical(rr.Header().Name) == zone.String() }
	switch {
	case answer.Rcode != dns.RcodeSuccess && answer.Rcode != dns.RcodeNameError:
		out.Silent = "it answers " + dns.RcodeToString[answer.Rcode]
	case !answer.Authoritative, slices.ContainsFunc(answer.Ns, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeSOA && atApex(rr) }):
		out.Silent = "it is not authoritative for the parent zone"
	default:
		out.DS, out.TTL = DSRecords(answer, zone)
	}
	return out
}

// DSRecords returns the DS records of a zone in an answer, sorted, and their TTL.
func DSRecords(answer *dns.Msg, zone rota.Name) (out []dnssec.DS, ttl uint32) {
	for _, rr := range answer.Answer {
		if ds, ok := rr.(*dns.DS); ok && canonical(ds.Hdr.Name) == zone.String() {
			out = append(out, dnssec.DS{Tag: ds.KeyTag, Algorithm: ds.Algorithm, DigestType: ds.DigestType, Digest: strings.ToUpper(ds.Digest)})
			ttl = max(ttl, ds.Hdr.Ttl)
		}
	}
	slices.SortFunc(out, func(a, b dnssec.DS) int { return strings.Compare(a.String(), b.String()) })
	return out, ttl
}

// addDS adds what the DS records mean for a zone that rota signs.
func (r *parentResult) addDS(z *dnssec.SignedZone, p dnssec.ParentView) {
	r.trust = z.Trust(p)
	for c, d := range r.problems {
		if c.code == CodeDelegation && (z.Hold != "" || z.ExpectsOtherKey(p)) {
			d.advice = "do not delegate to rota yet, because resolvers may expect a DNSSEC key that it lacks: see `rota dnssec status`"
			r.problems[c] = d
		}
	}
	wrong := slices.IndexFunc(p.Servers, func(s dnssec.ParentServer) bool { return z.TrustAt(s, p) == dnssec.TrustWrongDS })
	switch advice := z.Advice(p); {
	case wrong >= 0:
		if r.problems == nil {
			r.problems = map[problem]description{}
		}
		s := p.Servers[wrong]
		what := fmt.Sprintf("%d, and none for a key that signs", s.DS[0].Tag)
		if refused, _ := p.Refused(z.Name, s); len(refused) > 0 {
			what += " at " + humanize.Few(refused, ", ")
		}
		for _, k := range z.Signing() {
			if !k.In(z.Name, s.DS) && slices.ContainsFunc(s.DS, func(d dnssec.DS) bool { return d.Tag == k.Tag() && d.Algorithm == k.Algorithm }) {
				what = fmt.Sprintf("%d, but its digest differs", k.Tag())
			}
		}
		r.problems[problem{code: CodeWrongDS}] = description{
			unconfirmed: true, advice: advice,
			text: fmt.Sprintf("the parent's server %s has a DS record for key %s: validating resolvers answer SERVFAIL", s.Name, what),
		}
	case advice != "":
		r.notes = append(r.notes, "DNSSEC waits for you: "+advice)
	case !z.Settled():
		r.notes = append(r.notes, "its DNSSEC keys are changing: see `rota dnssec status`")
	}
}

// sameKeys reports whether the DS records mean the same for two subjects.
func sameKeys(a, b *Subject) bool {
	return reflect.DeepEqual(a.Signed, b.Signed) && reflect.DeepEqual(a.DS, b.DS)
}

// RecheckParent renews the findings about the parent of an own zone soon.
func (w *Witness) RecheckParent(zone rota.Name) {
	w.mu.Lock()
	z := w.zones[id{rota.Embedded, zone}]
	w.mu.Unlock()
	if z != nil {
		z.askParentSoon()
	}
}
