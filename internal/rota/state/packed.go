package state

import (
	"fmt"
	"hash/maphash"
	"iter"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/addrlist"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// packedService is a service in little memory: of 100,000 services, most differ only in their names and addresses. It never changes. Two equal ones are the same
// service, but different ones may be, too; see definitions.equalPacked.
type packedService struct {
	name      rota.Name
	kind      *serviceKind
	addresses addrlist.Packed // of the endpoints, in their order
	whole     *rota.Service   // only with manyEndpoints
}

// serviceKind is what services have in common. It never changes.
type serviceKind struct {
	like   rota.Service    // without a name; its endpoints have only addresses that do not fit into addrlist.Packed
	checks [][]*keyedCheck // for each endpoint, also those that only observe
	keys   []string        // of the required checks, sorted

	observes  bool  // some check has the role observe
	withState []int // positions of the endpoints that have a State
}

// keyedCheck is a check with its key. It never changes.
type keyedCheck struct {
	*rota.Check
	key string
}

func (p packedService) SortKey() string { return string(p.name) }

// serviceNamed returns the service with a name in a list that is sorted by name, or nil.
func serviceNamed(l immutable.List[packedService], n rota.Name) *packedService {
	return immutable.Find(l, string(n))
}

// unpack returns a copy of the service, or nil for nil.
func (p *packedService) unpack() *rota.Service {
	if p == nil {
		return nil
	}
	var v rota.Service
	p.unpackInto(&v, slices.Clone(p.kind.like.Endpoints))
	return &v
}

// unpackInto overwrites v with the service. endpoints is a copy of the endpoints of its kind, and gets the addresses.
func (p *packedService) unpackInto(v *rota.Service, endpoints []rota.Endpoint) {
	*v = p.kind.like
	v.Name, v.Endpoints = p.name, endpoints
	for i, a := range p.endpoints() {
		v.Endpoints[i].Address = a
	}
}

// countEndpoints returns how many endpoints the service has, or 0 for nil.
func (p *packedService) countEndpoints() int {
	if p == nil {
		return 0
	}
	return len(p.kind.like.Endpoints)
}

// endpoints yields the addresses of the endpoints with their positions.
func (p *packedService) endpoints() iter.Seq2[int, netip.Addr] {
	return func(yield func(int, netip.Addr) bool) {
		rest := p.addresses
		for i := range p.kind.like.Endpoints {
			var a netip.Addr
			if a, rest = rest.Next(p.kind.like.Endpoints[i].Address); !yield(i, a) {
				return
			}
		}
	}
}

// targets yields each target with its check.
func (p *packedService) targets(visit func(endpoint int, id rota.TargetID, c *keyedCheck)) {
	for i, a := range p.endpoints() {
		for j, c := range p.kind.checks[i] {
			if !p.kind.like.Endpoints[i].Checks[j].Unresolved() {
				visit(i, p.kind.target(i, a, j), c)
			}
		}
	}
}

// target returns the target for the check at position j of the endpoint at position i, which has the address a.
func (k *serviceKind) target(i int, a netip.Addr, j int) rota.TargetID {
	like, c := &k.like.Endpoints[i], k.checks[i][j]
	e := rota.Endpoint{Address: a, Monitor: like.Monitor}
	return rota.NewTargetWithKey(e.Probed(like.Checks[j]), c.Check, c.key).ID
}

// targetOf returns e.Target(u).ID for an endpoint of the service, which may be nil. The key of a check is slow to
// compute, and the status of a large outage needs several keys for each service. Endpoints usually share their checks,
// so only the keys of the first endpoint are searched.
func (p *packedService) targetOf(e *rota.Endpoint, u rota.Use) rota.TargetID {
	if p.countEndpoints() > 0 {
		for _, c := range p.kind.checks[0] {
			if c.Check == u.Check {
				return rota.NewTargetWithKey(e.Probed(u), c.Check, c.key).ID
			}
		}
	}
	return e.Target(u).ID
}

// required yields the targets of the required checks of the endpoint at position i, which has the address a.
func (k *serviceKind) required(i int, a netip.Addr) iter.Seq[rota.TargetID] {
	return func(yield func(rota.TargetID) bool) {
		for j, u := range k.like.Endpoints[i].Checks {
			if !u.Observe && !u.Unresolved() && !yield(k.target(i, a, j)) {
				return
			}
		}
	}
}

// deciding is required with one target for each check: see Endpoint.BestChecks. It appends to a list.
func (k *serviceKind) deciding(to []rota.TargetID, i int, a netip.Addr, status func(rota.TargetID) rota.Status) []rota.TargetID {
	if !k.like.Endpoints[i].HasMonitorNames() { // this way needs no new keys of checks
		return slices.AppendSeq(to, k.required(i, a))
	}
	e := k.like.Endpoints[i]
	e.Address = a
	for _, u := range e.BestChecks(status) {
		if !u.Observe {
			to = append(to, e.Target(u).ID)
		}
	}
	return to
}

// asked returns for each endpoint the targets of its required checks.
func (p *packedService) asked() [][]rota.TargetID {
	if p == nil {
		return nil
	}
	out := make([][]rota.TargetID, len(p.kind.like.Endpoints))
	for i, a := range p.endpoints() {
		out[i] = slices.Collect(p.kind.required(i, a))
	}
	return out
}

// servicePacker packs services. Those that differ only in names and addresses get the same kind.
type servicePacker struct {
	same   definitions
	checks map[*rota.Check]*keyedCheck
	kinds  immutable.Alike[uint64, serviceKind] // by the hash of kindSummary
	packed []byte                               // reused
}

var kindSeed = maphash.MakeSeed()

// kindSummary is a part of what services of one kind have in common. It is too large for the key of a map: if each service has its own kind, the keys
// leave gaps of 40 MB between the endpoints of 100,000 services.
type kindSummary struct {
	ttl               uint32
	zone, sameAs      rota.Name
	endpoints, byName int
	safety            rota.Safety
	policy            rota.Policy
	disabled          bool
	firstCheck        string // key
}

// pack packs a service, which is not changed. was is the service that had the name before, or nil: what is the same takes no new memory.
func (b *servicePacker) pack(v *rota.Service, was *packedService) (packedService, error) {
	var out packedService
	b.packed = b.packed[:0]
	for i := range v.Endpoints {
		b.packed = addrlist.Append(b.packed, v.Endpoints[i].Address)
	}
	fits := func(k *serviceKind) bool { return b.same.alike(&k.like, v) }
	if was != nil {
		out = packedService{name: was.name, addresses: was.addresses}
		if fits(was.kind) {
			out.kind = was.kind
		}
	}
	if out.name != v.Name {
		out.name = rota.Name(strings.Clone(string(v.Name))) // it may be a part of a much longer text
	}
	if string(b.packed) != string(out.addresses) {
		out.addresses = addrlist.Packed(b.packed)
	}
	if out.kind == nil {
		if e := emptyCheck(v); e != nil {
			return out, emptyCheckError(v, e)
		}
		summary := func() uint64 { return maphash.Comparable(kindSeed, b.summarize(v)) }
		if out.kind = immutable.FindAlike(&b.kinds, summary, fits); out.kind == nil {
			out.kind = b.kindOf(v)
			immutable.AddAlike(&b.kinds, summary(), out.kind)
		}
	}
	switch {
	case was != nil && out.name == was.name && out.kind == was.kind && out.addresses == was.addresses:
		out.whole = was.whole
	case len(v.Endpoints) >= selection.ManyEndpoints:
		out.whole = out.unpack()
	}
	return out, nil
}

// emptyCheck returns an endpoint with a nil check, or nil.
func emptyCheck(v *rota.Service) *rota.Endpoint {
	for _, all := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
		for i := range all {
			if slices.ContainsFunc(all[i].Checks, func(u rota.Use) bool { return u.Check == nil }) {
				return &all[i]
			}
		}
	}
	return nil
}

func emptyCheckError(v *rota.Service, e *rota.Endpoint) error {
	return fmt.Errorf("service %s: a check of endpoint %s is empty", v.Name.Short(), e.Label())
}

func (b *servicePacker) summarize(v *rota.Service) kindSummary {
	s := kindSummary{
		ttl: v.TTL, zone: v.Zone, sameAs: v.SameAs, endpoints: len(v.Endpoints), byName: len(v.ByName), safety: v.Safety, policy: v.Policy, disabled: v.Disabled,
	}
	if len(v.Endpoints) > 0 && len(v.Endpoints[0].Checks) > 0 {
		s.firstCheck = b.keyed(v.Endpoints[0].Checks[0].Check).key
	}
	return s
}

// kindOf returns the kind of a service without nil checks.
func (b *servicePacker) kindOf(v *rota.Service) *serviceKind {
	k := &serviceKind{like: *v, checks: make([][]*keyedCheck, len(v.Endpoints))}
	k.like.Name, k.like.Endpoints = "", slices.Clone(v.Endpoints)
	for i := range k.like.Endpoints {
		e := &k.like.Endpoints[i]
		e.Address = addrlist.Unpackable(e.Address)
		if e.State != "" {
			k.withState = append(k.withState, i)
		}
		for _, u := range e.Checks {
			c := b.keyed(u.Check)
			k.checks[i] = append(k.checks[i], c)
			if k.observes = k.observes || u.Observe; !u.Observe {
				k.keys = append(k.keys, c.key)
			}
		}
	}
	slices.Sort(k.keys)
	k.keys = slices.Clone(slices.Compact(k.keys))
	return k
}

// keyed returns a check with its key, which is computed once for each check, because endpoints share them.
func (b *servicePacker) keyed(c *rota.Check) *keyedCheck {
	k, known := b.checks[c]
	if !known {
		if b.checks == nil {
			b.checks = map[*rota.Check]*keyedCheck{}
		}
		k = &keyedCheck{c, c.Key()}
		b.checks[c] = k
	}
	return k
}

// definitions compares the definitions of services. It remembers which checks are equal, because many endpoints share them.
type definitions struct {
	checks map[[2]*rota.Check]bool
	kinds  [2]*serviceKind // the last ones that were equal
}

// maxComparedChecks limits definitions.checks: each service may have a check of its own, and the map keeps it in memory.
const maxComparedChecks = 256

// equal reports whether two services have the same definition: stored, they are the same text.
func (d *definitions) equal(a, b *rota.Service) bool {
	return a == b || a.Name == b.Name && d.alike(a, b) && slices.EqualFunc(a.Endpoints, b.Endpoints, func(x, y rota.Endpoint) bool { return x.Address == y.Address })
}

// equalPacked reports whether two packed services have the same definition.
func (d *definitions) equalPacked(a, b *packedService) bool {
	return *a == *b || a.name == b.name && a.addresses == b.addresses && d.equalKinds(a.kind, b.kind)
}

func (d *definitions) equalKinds(a, b *serviceKind) bool {
	if a != b && d.kinds != [2]*serviceKind{a, b} {
		if !d.alike(&a.like, &b.like) {
			return false
		}
		d.kinds = [2]*serviceKind{a, b}
	}
	return true
}

// equalTargets reports whether two services exist and have the same targets, with equal checks.
func (d *definitions) equalTargets(a, b *packedService) bool {
	return a != nil && b != nil && a.addresses == b.addresses && slices.EqualFunc(a.kind.like.Endpoints, b.kind.like.Endpoints, func(x, y rota.Endpoint) bool {
		return x.Address == y.Address && x.Monitor == y.Monitor && slices.EqualFunc(x.Checks, y.Checks, func(u, v rota.Use) bool {
			return x.Probed(u) == y.Probed(v) && u.Unresolved() == v.Unresolved() && d.equalChecks(u.Check, v.Check)
		})
	})
}

// alike reports whether two services differ at most in their names and in addresses that fit into addrlist.Packed.
func (d *definitions) alike(a, b *rota.Service) bool {
	return a.TTL == b.TTL && a.Zone == b.Zone && a.Safety == b.Safety && a.Policy == b.Policy && a.SameAs == b.SameAs &&
		a.Namespace == b.Namespace && a.Shared == b.Shared && a.RemovalDelay == b.RemovalDelay && (a.Records == b.Records || reflect.DeepEqual(a.Records, b.Records)) &&
		a.Disabled == b.Disabled && slices.Equal(a.Publish, b.Publish) && maps.Equal(a.Labels, b.Labels) &&
		slices.Equal(a.AcceptRisks, b.AcceptRisks) &&
		d.equalEndpoints(a.Endpoints, b.Endpoints, addrlist.Unpackable) &&
		(len(a.ByName)+len(b.ByName) == 0 || d.equalEndpoints(a.ByName, b.ByName, func(a netip.Addr) netip.Addr { return a }))
}

// equalEndpoints compares lists, and of addresses what part returns. An empty list and none are stored as different texts.
func (d *definitions) equalEndpoints(a, b []rota.Endpoint, part func(netip.Addr) netip.Addr) bool {
	return immutable.SameSlice(a, b) || (a == nil) == (b == nil) && slices.EqualFunc(a, b, func(x, y rota.Endpoint) bool {
		return part(x.Address) == part(y.Address) && x.SameSettings(&y) &&
			(immutable.SameSlice(x.Checks, y.Checks) || (x.Checks == nil) == (y.Checks == nil) && slices.EqualFunc(x.Checks, y.Checks, func(u, v rota.Use) bool {
				return u.SameSettings(v) && d.equalChecks(u.Check, v.Check)
			}))
	})
}

func (d *definitions) equalChecks(a, b *rota.Check) bool {
	if a == b {
		return true
	}
	same, known := d.checks[[2]*rota.Check{a, b}]
	if !known {
		if d.checks == nil || len(d.checks) >= maxComparedChecks {
			d.checks = map[[2]*rota.Check]bool{}
		}
		same = a != nil && b != nil && a.Host == b.Host && reflect.DeepEqual(a, b) // most differ in the host, and DeepEqual is slow
		d.checks[[2]*rota.Check{a, b}] = same
	}
	return same
}

// verdictPacker lets equal verdicts on different targets share memory, and their votes.
type verdictPacker struct {
	kinds immutable.Alike[verdictSummary, rota.Verdict]
}

// verdictSummary is a part of what similar verdicts have in common.
type verdictSummary struct {
	since       time.Time
	need, votes int
	votesSince  int64 // a hash; votes on targets that fail for the same reason differ only in their times
	status      rota.Status
	weight      uint8
	awaited     bool
}

// pack returns the verdict without its target, which is the key where it is stored.
func (b *verdictPacker) pack(v *rota.Verdict) *rota.Verdict {
	summary := func() verdictSummary {
		out := verdictSummary{since: v.Since, need: v.Need, votes: len(v.Votes), status: v.Status, weight: v.Weight, awaited: v.Awaited}
		for i := range v.Votes {
			out.votesSince = out.votesSince*31 + v.Votes[i].Since.UnixNano()
		}
		return out
	}
	out := immutable.FindAlike(&b.kinds, summary, func(o *rota.Verdict) bool {
		return o.Status == v.Status && o.Since == v.Since && o.Need == v.Need && o.Weight == v.Weight && o.Awaited == v.Awaited && o.Unreachable == v.Unreachable &&
			o.Withdrawn == v.Withdrawn && o.Starting == v.Starting && o.Closed == v.Closed &&
			o.Disputed == v.Disputed && (o.Votes == nil) == (v.Votes == nil) && slices.Equal(o.Votes, v.Votes) && slices.Equal(o.UnreachableFrom, v.UnreachableFrom)
	})
	if out == nil {
		like := *v
		like.Target = ""
		out = &like
		immutable.AddAlike(&b.kinds, summary(), out)
	}
	return out
}
