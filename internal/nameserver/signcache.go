package nameserver

import (
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// keptSignatures has the signatures of the names of a zone. They are found by content, so an outdated one is never used; the name only says when they go.
// A name has a fixed table of answers, which limits their number whatever is asked.
type keptSignatures struct {
	mu     sync.Mutex
	byName map[rota.Name][]keptSignature
}

type keptSignature struct {
	id         contentID
	signatures []byte
	expiration uint32
	unused     bool // since the last change of its name
}

// soaName stands for the SOA record, which changes more often than the rest of the apex.
const soaName rota.Name = ""

func (c *canonicalSet) keptAt() rota.Name {
	if c.rrsig.TypeCovered == dns.TypeSOA {
		return soaName
	}
	return rota.Name(c.rrsig.Hdr.Name)
}

func (k *keptSignatures) get(c *canonicalSet) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := k.byName[c.keptAt()]
	for i := range all {
		if all[i].id == c.id {
			all[i].unused = false
			return all[i].signatures
		}
	}
	return nil
}

func (k *keptSignatures) put(c *canonicalSet, signatures []byte) {
	n := c.keptAt()
	if n == soaName {
		k.changed(n, true)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.set(n, append(k.byName[n], keptSignature{id: c.id, signatures: signatures, expiration: c.rrsig.Expiration}))
}

// changed drops the signatures of a name that were not used since its last change, or all if it is gone.
func (k *keptSignatures) changed(n rota.Name, exists bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := slices.DeleteFunc(k.byName[n], func(s keptSignature) bool { return s.unused || !exists })
	for i := range all {
		all[i].unused = true
	}
	k.set(n, all)
}

// dropRenewed drops the signatures of other days. So those that the method changed misses, as after an edit of static records, stay for a week at most.
func (k *keptSignatures) dropRenewed(days dnssec.SigningDays) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for n, all := range k.byName {
		_, expiration := days.Validity(n)
		if rest := slices.DeleteFunc(all, func(s keptSignature) bool { return s.expiration != expiration }); len(rest) < len(all) {
			k.set(n, rest)
		}
	}
}

// set replaces the signatures of a name. The caller holds mu.
func (k *keptSignatures) set(n rota.Name, all []keptSignature) {
	switch {
	case len(all) == 0:
		delete(k.byName, n)
	case k.byName == nil:
		k.byName = map[rota.Name][]keptSignature{copied(n): all}
	default:
		k.byName[copied(n)] = all
	}
}

// Limits of passingSignatures.
const (
	passingPerSecond = 2000   // for UDP, and again for the other transports; about a tenth of a processor each
	passingKept      = 20_000 // RRsets; about 3 MiB
)

// passingSignatures has the latest signatures of names that are only in questions, for all compact zones of a server.
type passingSignatures struct {
	mu           sync.Mutex
	newer, older map[contentID][]byte
	limits       map[bool]*rate.Limiter // by whether the query came by UDP, so that forged queries take nothing from TCP
}

func (p *passingSignatures) get(id contentID) []byte {
	p.mu.Lock()
	newer, older := p.newer[id], p.older[id]
	p.mu.Unlock()
	if newer == nil && older != nil {
		p.put(id, older)
		return older
	}
	return newer
}

func (p *passingSignatures) put(id contentID, signatures []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.newer == nil || len(p.newer) >= passingKept/2 {
		p.newer, p.older = map[contentID][]byte{}, p.newer
	}
	p.newer[id] = signatures
}

// allows reports whether so many signatures may be made now, and counts them.
func (p *passingSignatures) allows(n int, udp bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.limits == nil {
		p.limits = map[bool]*rate.Limiter{true: rate.NewLimiter(passingPerSecond, passingPerSecond), false: rate.NewLimiter(passingPerSecond, passingPerSecond)}
	}
	return p.limits[udp].AllowN(time.Now(), n)
}
