package nameserver

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Doubts says that the node may have missed a failover or a failback. Queries for the addresses of services with
// `failback: strict` then get SERVFAIL, so that resolvers ask another node. A nil *Doubts concerns no service.
// Do not change a value that a Server uses.
type Doubts struct {
	Except map[rota.Name]bool // the services whose answers are known
}

// Concern reports whether the addresses of a service are withheld. s may be nil.
func (d *Doubts) Concern(s *rota.Service) bool {
	return d != nil && s != nil && IsStrict(s) && !d.Except[s.Name]
}

// IsStrict reports whether this name server publishes a service, and the service has `failback: strict`.
func IsStrict(s *rota.Service) bool { return serves(s) && s.Policy.Failback.IsStrict() }

// SetDoubts replaces Options.Doubts. It includes Refresh, so that an answer which is no longer withheld comes from the
// present State.
func (s *Server) SetDoubts(d *Doubts) {
	s.Refresh()
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	next := *s.source.Load()
	next.index = next.index.withDoubts(d)
	var names []rota.Name
	for service := range next.state.ServiceList().Like(IsStrict) {
		names = append(names, service.Name)
		names = append(names, immutable.Value(next.index.derivedBy, service.Name)...)
	}
	next.prepareAgain(slices.Concat(names, next.users.take(names)))
	s.doubts = d
	s.source.Store(&next)
	s.signLater()
}

func (c *zoneIndex) withDoubts(d *Doubts) *zoneIndex {
	out := *c
	out.doubts = d
	return &out
}

// withholds reports whether the answer for a name and type would show which endpoint of a doubted service has the
// clients. Besides the addresses, the service's CNAME, HTTPS and SRV records show that.
func (l *search) withholds(v *view, n rota.Name, qtype uint16) bool {
	if l.doubts == nil {
		return false
	}
	if d := l.data.derivedAt(n); d != nil && d.address == nil && qtype == d.rtype() {
		return l.doubts.Concern(l.service(d.service))
	}
	s := l.service(n)
	if !l.doubts.Concern(s) {
		return false
	}
	isAlias := len(aliasesOf(v.name, s, l.records())) > 0 // a CNAME record answers for every type
	return isAlias || replacedByService(s, qtype)
}
