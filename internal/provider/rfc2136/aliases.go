package rfc2136

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// A CNAME cannot stand beside other records. If a name has such records, BIND and Knot still accept an UPDATE that
// replaces its addresses by a CNAME: they remove the addresses, and silently ignore the CNAME (RFC 2136 §3.4.2.2).
// This file asks the server beforehand whether a name has records in the way.

// Limits of the questions in a routine read, because a failover may be waiting for the read to end.
const (
	aliasesPerRead = 20          // names that are examined again
	aliasesWithin  = time.Second // afterwards, the read begins with no further name
)

// nameStagger is how long the questions about one name may delay those about the next name.
const nameStagger = 100 * time.Millisecond

// typesBesideCNAME finds the other records of a name. BIND and PowerDNS return all of them for ANY over TCP.
// Knot and others return only one RRset (RFC 8482), so the types that hosts often have are asked for, too.
var typesBesideCNAME = []uint16{
	dns.TypeANY, dns.TypeTXT, dns.TypeMX, dns.TypeSRV, dns.TypePTR, dns.TypeA, dns.TypeAAAA, dns.TypeHTTPS,
	dns.TypeCAA, dns.TypeSSHFP,
}

// aliasMemory has what a backend has found out about the names that may need a CNAME. Its methods may be called at the
// same time.
type aliasMemory struct {
	mu    sync.Mutex // guards names
	names map[rota.Name]aliasFinding
}

type aliasFinding struct {
	refusal  *provider.Reason // nil: nothing is known to be in the way
	rareType uint16           // a type that was in the way and is not in typesBesideCNAME, or 0
}

func (m *aliasMemory) of(name rota.Name) (finding aliasFinding, examined bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	finding, examined = m.names[name]
	return finding, examined
}

func (m *aliasMemory) note(name rota.Name, change func(*aliasFinding)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.names == nil {
		m.names = map[rota.Name]aliasFinding{}
	}
	finding := m.names[name]
	change(&finding)
	m.names[name] = finding
}

// refusedAliases returns Reading.NoAlias. Only a routine read asks the server; other reads repeat what is known. A
// thorough read also reports a question that has failed, because the same failure would hold back the CNAME in an outage.
func (b *Backend) refusedAliases(ctx context.Context, zone rota.Name, keys []rota.Key) map[rota.Name]*provider.Reason {
	var names []rota.Name
	for _, k := range keys {
		if k.Type == rota.TypeCNAME {
			names = append(names, k.Name)
		}
	}
	out := map[rota.Name]*provider.Reason{}
	if len(names) > 0 && provider.UrgencyOf(ctx).IsRoutine() {
		unanswered := b.examineAliases(ctx, zone, b.dueAliases(names), setOf(keys))
		// A server that has just stopped answers no question, and that says nothing about a name.
		if len(unanswered) > 0 && provider.UrgencyOf(ctx).IsThorough() && b.askWhetherAlive(ctx, zone) == nil {
			for _, reason := range unanswered {
				out[reason.Name] = reason
			}
		}
	}
	for _, name := range names {
		if finding, _ := b.aliases.of(name); finding.refusal != nil {
			out[name] = finding.refusal
		}
	}
	return out
}

// dueAliases returns the names that were never examined, followed by a random sample of the other names.
func (b *Backend) dueAliases(names []rota.Name) []rota.Name {
	var due, known []rota.Name
	for _, name := range names {
		if _, examined := b.aliases.of(name); examined {
			known = append(known, name)
		} else {
			due = append(due, name)
		}
	}
	rand.Shuffle(len(known), func(i, j int) { known[i], known[j] = known[j], known[i] })
	return append(due, known[:min(len(known), aliasesPerRead)]...)
}

// examineAliases remembers which of the names have records in the way of a CNAME. A question that fails changes no
// finding. Its name still counts as examined, because it would otherwise come first in every read, and delay each.
// The result has the reasons for such names.
func (b *Backend) examineAliases(
	ctx context.Context, zone rota.Name, names []rota.Name, ours map[rota.Key]bool,
) []*provider.Reason {
	began := time.Now()
	unanswered := make([]*provider.Reason, len(names))
	askAboutEach(names, func(i int) {
		if time.Since(began) >= aliasesWithin && !provider.UrgencyOf(ctx).IsThorough() {
			return
		}
		refusal := b.aliasRefusal(ctx, zone, names[i], ours)
		b.aliases.note(names[i], func(f *aliasFinding) {
			if refusal == nil || refusal.Code == provider.CodeOther {
				f.refusal = refusal
			} else {
				unanswered[i] = refusal
			}
		})
	})
	return slices.DeleteFunc(unanswered, func(r *provider.Reason) bool { return r == nil })
}

// WithoutRefusedAliases removes the names that cannot get their new CNAME from a batch, so that they keep their
// addresses while the other names are written. It returns the remaining batch and the reasons.
func (b *Backend) WithoutRefusedAliases(
	ctx context.Context, batch provider.Batch,
) (provider.Batch, provider.NamesRefused) {
	var names []rota.Name
	going := map[rota.Key]bool{}
	for _, c := range batch.Changes {
		if createsCNAME(c) {
			names = append(names, c.Key().Name)
		}
		going[c.Key()] = len(c.New.Data) == 0
	}
	refusals := make([]*provider.Reason, len(names))
	askAboutEach(names, func(i int) { refusals[i] = b.aliasRefusal(ctx, batch.Zone, names[i], going) })
	refusals = slices.DeleteFunc(refusals, func(r *provider.Reason) bool { return r == nil })
	if len(refusals) > 0 {
		batch.Changes, _ = batch.SplitServices(refusals)
	}
	return batch, refusals
}

func addsCNAME(c rota.Change) bool { return c.Key().Type == rota.TypeCNAME && len(c.New.Data) > 0 }

func createsCNAME(c rota.Change) bool { return addsCNAME(c) && len(c.Old.Data) == 0 }

// askAboutEach calls ask with the position of each name, and waits for all calls. The calls follow each other, to spare
// the server, but a call that takes longer than nameStagger no longer delays the next call. Ten names whose questions
// get no answer therefore cost little more than one timeout.
func askAboutEach(names []rota.Name, ask func(i int)) {
	var wg sync.WaitGroup
	for i := range names {
		done := make(chan struct{})
		wg.Go(func() {
			defer close(done)
			ask(i)
		})
		select {
		case <-done:
		case <-time.After(nameStagger):
		}
	}
	wg.Wait()
}

// aliasRefusal returns why a name cannot get a CNAME, or nil. The RRsets in going would be removed by the same update.
// If a question gets no answer, it is unknown what the name has, so the name must keep its addresses for now.
func (b *Backend) aliasRefusal(ctx context.Context, zone, name rota.Name, going map[rota.Key]bool) *provider.Reason {
	if name == zone {
		return provider.CNAMEBeside(zone, name, rota.TypeSOA)
	}
	found, err := b.recordsBesideCNAME(ctx, name)
	found = slices.DeleteFunc(found, func(s rota.RRset) bool { return going[s.Key()] })
	own := provider.Reading{Sets: slices.Clone(found), Blocked: map[rota.Name]*provider.Reason{}}
	wildcardErr := b.removeWildcardAnswers(ctx, zone, &own)
	if own.Blocked[name] != nil { // The server does not tell whether the records are those of a wildcard.
		own.Sets = found
	}
	switch {
	case wildcardErr != nil:
		return unknownNeighbors(zone, name, wildcardErr)
	case len(own.Sets) > 0:
		return provider.CNAMEBeside(zone, name, own.Sets[0].Type)
	case err != nil:
		return unknownNeighbors(zone, name, err)
	}
	return nil
}

// unknownNeighbors returns the reason for a name about which a question has failed.
func unknownNeighbors(zone, name rota.Name, err error) *provider.Reason {
	r := *provider.ReasonOf(err)
	r.Zone = zone
	r.Name = name
	r.InDoubt = false
	r.Text = "rota cannot find out whether other records are in the way of a CNAME: " + r.Text
	if r.Code == provider.CodeUnreachable {
		r.Advice = "let queries of every type, including ANY, reach the server over UDP and TCP"
	}
	return &r
}

// recordsBesideCNAME returns the RRsets with which the server answers for a name, and which a CNAME would not tolerate.
// They may come from a wildcard. With an error, it returns the RRsets from the other answers. It sends its queries at
// the same time, because a failover may be waiting.
func (b *Backend) recordsBesideCNAME(ctx context.Context, name rota.Name) ([]rota.RRset, error) {
	types := typesBesideCNAME
	if finding, _ := b.aliases.of(name); finding.rareType != 0 {
		types = append(slices.Clip(types), finding.rareType)
	}
	answers := make([][]dns.RR, len(types))
	errs := make([]error, len(types))
	var wg sync.WaitGroup
	for i, t := range types {
		wg.Go(func() { answers[i], errs[i] = b.recordsOf(ctx, name, t) })
	}
	wg.Wait()

	dataByType := map[rota.Type][]string{}
	for _, rr := range slices.Concat(answers...) {
		if !mayStandBesideCNAME(rr) {
			t := rota.Type(rr.Header().Rrtype)
			data, _ := provider.RData(rr) // A malformed record is in the way, too.
			dataByType[t] = append(dataByType[t], data)
		}
	}
	var out []rota.RRset
	for _, t := range slices.Sorted(maps.Keys(dataByType)) {
		slices.Sort(dataByType[t])
		out = append(out, rota.RRset{Name: name, Type: t, Data: slices.Compact(dataByType[t])})
	}
	return out, cmp.Or(errs...)
}

func mayStandBesideCNAME(rr dns.RR) bool {
	switch rr := rr.(type) {
	case *dns.RRSIG, *dns.NSEC, *dns.CNAME:
		return true
	case *dns.HINFO:
		return rr.Cpu == "RFC8482" // This is no record of the zone, but a server's usual answer to ANY.
	}
	return false
}

// recordsOf sends one query, and returns the records of the answer that belong to the name. ANY is asked only over TCP,
// because servers answer it more completely there.
func (b *Backend) recordsOf(ctx context.Context, name rota.Name, t uint16) ([]dns.RR, error) {
	servers := b.reads
	if t == dns.TypeANY {
		servers = make([]*serverConn, len(b.reads))
		for i, r := range b.reads {
			c := *r
			c.stream = true
			servers[i] = &c
		}
	}
	answer, _, err := b.ask(ctx, servers, query(name, rota.Type(t)))
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(answer.Answer, func(rr dns.RR) bool {
		owner, err := rota.ParseName(rr.Header().Name)
		return err != nil || owner != name
	}), nil
}

func setOf(keys []rota.Key) map[rota.Key]bool {
	out := make(map[rota.Key]bool, len(keys))
	for _, k := range keys {
		out[k] = true
	}
	return out
}
