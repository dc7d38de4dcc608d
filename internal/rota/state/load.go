package state

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// loadState is the part of the state for services with Policy.Balance.
type loadState struct {
	balances immutable.Map[rota.Name, *rota.Balance]
	measured immutable.Map[rota.TargetID, rota.RuleSet] // for Target.Measures; it follows from the catalog
}

// set stores as much of a balance as fits the service as it is now.
func (l *loadState) set(c *Catalog, b rota.Balance) {
	v := c.service(b.Service)
	if v == nil || !v.IsBalanced() || v.Policy.Balance != b.By {
		l.balances = immutable.Without(l.balances, b.Service)
		return
	}
	indexed := v.Indexed()
	b.Shares = slices.DeleteFunc(slices.Clone(b.Shares), func(x rota.LoadShare) bool { return indexed.ByAddress.Find(x.Address) == nil })
	if !v.HasSpill() {
		b.Spills = nil
	}
	l.balances = immutable.With(l.balances, b.Service, &b)
}

// follow updates the state after some services have changed.
func (l *loadState) follow(before, c *Catalog, changed map[rota.Name]bool) {
	concerned := false
	for n := range changed {
		if b := immutable.Value(l.balances, n); b != nil {
			l.set(c, *b)
		}
		for _, p := range []*packedService{serviceNamed(before.services, n), serviceNamed(c.services, n)} {
			concerned = concerned || p != nil && p.kind.like.IsBalanced()
		}
	}
	if concerned {
		l.findMeasured(c)
	}
}

// findMeasured sets measured. It stays the same value if nothing has changed.
func (l *loadState) findMeasured(c *Catalog) {
	wanted := map[rota.TargetID]rota.RuleSet{}
	for p := range servicesLike(c.services, (*rota.Service).IsBalanced) {
		for _, g := range c.Gauges(p.name) {
			if g.Target != "" {
				wanted[g.Target] |= 1 << g.Rule
			}
		}
	}
	for id := range immutable.All(l.measured) {
		if wanted[id] == 0 {
			l.measured = immutable.Without(l.measured, id)
		}
	}
	for id, rules := range wanted {
		if immutable.Value(l.measured, id) != rules {
			l.measured = immutable.With(l.measured, id, rules)
		}
	}
}

// restore sets the state from a snapshot.
func (l *loadState) restore(c *Catalog, balances []rota.Balance) error {
	for _, b := range balances {
		if err := b.Validate(); err != nil {
			return err
		}
		l.set(c, b)
	}
	l.findMeasured(c)
	return nil
}

// applyBalances applies an EventLoad. A freeze or an edit may have come after the leader's calculation, which is no error.
func (t *transaction) applyBalances(balances []rota.Balance) error {
	t.onlyShares = true
	for _, b := range balances {
		if err := b.Validate(); err != nil {
			return err
		}
		if v := t.state.Service(b.Service); v != nil && !v.Disabled && t.state.health.freeze == nil {
			t.state.load.set(t.state.Catalog(), b)
			t.mustDecide(b.Service)
		}
	}
	return nil
}

// Balance returns what the leader has last calculated from the loads of a service, or nil. It must not be changed.
func (s *State) Balance(n rota.Name) *rota.Balance { return immutable.Value(s.load.balances, n) }

// MeasuresLoad reports whether a check measures a load that a service is balanced by.
func (s *State) MeasuresLoad() bool { return s.load.measured.Len() > 0 }

// BalancedService is a service with Policy.Balance. Two equal ones have the same definition.
type BalancedService struct{ packed packedService }

// Balanced yields the services with Policy.Balance, sorted by name. It copies none.
func (c *Catalog) Balanced() iter.Seq[BalancedService] {
	return func(yield func(BalancedService) bool) {
		for p := range servicesLike(c.services, (*rota.Service).IsBalanced) {
			if !yield(BalancedService{*p}) {
				return
			}
		}
	}
}

// Name returns the name of the service.
func (b BalancedService) Name() rota.Name { return b.packed.name }

// Settings returns the service without its name and the addresses of its endpoints. It must not be changed.
func (b BalancedService) Settings() *rota.Service { return &b.packed.kind.like }

// Addresses yields the position and the address of each endpoint.
func (b BalancedService) Addresses() iter.Seq2[int, netip.Addr] { return b.packed.endpoints() }

// EndpointGauge says where the load of an endpoint is in reports. The zero value is for one that nothing measures.
type EndpointGauge struct {
	rota.Gauge
	Target rota.TargetID
	Check  *rota.Check
}

// Gauges returns the gauge of each endpoint, or nil if there is no such service with Policy.Balance.
func (c *Catalog) Gauges(n rota.Name) []EndpointGauge {
	p := serviceNamed(c.services, n)
	if p == nil || !p.kind.like.IsBalanced() {
		return nil
	}
	v := &p.kind.like
	out := make([]EndpointGauge, len(v.Endpoints))
	g, check := rota.Gauge{}, -1
	for i, a := range p.endpoints() {
		if i == 0 || !slices.Equal(v.Endpoints[i].Checks, v.Endpoints[i-1].Checks) {
			g, check = v.Endpoints[i].Gauge(v.Policy.Balance)
		}
		if check >= 0 {
			k := p.kind.checks[i][check]
			out[i] = EndpointGauge{g, p.kind.target(i, a, check), k.Check}
		}
	}
	return out
}
