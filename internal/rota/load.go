package rota

import (
	"fmt"
	"net/netip"
	"slices"
)

// Balance is what the leader has calculated from the loads of a service. Apply uses only its integers, so all nodes get the same answers.
type Balance struct {
	Service Name        `json:"service"`
	By      string      `json:"by"`               // Policy.Balance
	Shares  []LoadShare `json:"shares,omitempty"` // sorted by address; other endpoints have their whole weight
	Spills  []Spill     `json:"spills,omitempty"`
}

// LoadShare says how much of its weight an endpoint gets because of its load.
type LoadShare struct {
	Address  netip.Addr `json:"address"`
	Permille int        `json:"permille"` // minShare to wholeShare
	Load     float64    `json:"load"`     // smoothed, when the share was calculated; only for people
}

// Spill says that some clients of a place go to other sites than those that serve it.
type Spill struct {
	Place   string   `json:"place"`   // as in SiteMap.Name
	From    []string `json:"from"`    // sorted; it counts only while these sites serve the place
	To      []string `json:"to"`      // sorted
	Percent int      `json:"percent"` // of the client networks, 1 to maxSpill
	Load    float64  `json:"load"`    // of From, as in LoadShare
}

// Each endpoint and each site keeps a tenth, so a wrong measurement cannot take one out.
const (
	wholeShare = 1000
	minShare   = 100
	maxSpill   = 90
)

// share returns the share of an endpoint. b may be nil.
func (b *Balance) share(a netip.Addr) (x LoadShare, calculated bool) {
	if b != nil {
		if i, ok := slices.BinarySearchFunc(b.Shares, a, func(x LoadShare, a netip.Addr) int { return x.Address.Compare(a) }); ok {
			return b.Shares[i], true
		}
	}
	return LoadShare{Address: a, Permille: wholeShare}, false
}

func (x LoadShare) percent() uint8 { return uint8((x.Permille + 5) / 10) }

// spill returns the spill of a place, or the zero value. b may be nil.
func (b *Balance) spill(place string) Spill {
	if b != nil {
		if i := slices.IndexFunc(b.Spills, func(x Spill) bool { return x.Place == place }); i >= 0 {
			return b.Spills[i]
		}
	}
	return Spill{}
}

func (b *Balance) validate() error {
	for i, x := range b.Shares {
		if x.Permille < minShare || x.Permille > wholeShare || i > 0 && !b.Shares[i-1].Address.Less(x.Address) {
			return fmt.Errorf("service %s: the share of %v is out of order, or not from %d to %d", b.Service.Short(), x.Address, minShare, wholeShare)
		}
	}
	for _, x := range b.Spills {
		if x.Percent < 1 || x.Percent > maxSpill {
			return fmt.Errorf("service %s: a spill of %d %%: want 1 to %d", b.Service.Short(), x.Percent, maxSpill)
		}
	}
	return nil
}

// loadState is the part of the state for services with Policy.Balance.
type loadState struct {
	balances Map[Name, *Balance]
	measured Map[TargetID, RuleSet] // for Target.Measures; it follows from the catalog
}

// set stores as much of a balance as fits the service as it is now.
func (l *loadState) set(c *Catalog, b Balance) {
	v := c.service(b.Service)
	if v == nil || !isBalanced(v) || v.Policy.Balance != b.By {
		l.balances = l.balances.Without(b.Service)
		return
	}
	indexed := v.indexed()
	b.Shares = slices.DeleteFunc(slices.Clone(b.Shares), func(x LoadShare) bool { return indexed.endpoints.find(x.Address) == nil })
	if !spills(v) {
		b.Spills = nil
	}
	l.balances = l.balances.With(b.Service, &b)
}

// follow updates the state after some services have changed.
func (l *loadState) follow(before, c *Catalog, changed map[Name]bool) {
	concerned := false
	for n := range changed {
		if b := l.balances.Value(n); b != nil {
			l.set(c, *b)
		}
		for _, p := range []*packedService{serviceNamed(before.services, n), serviceNamed(c.services, n)} {
			concerned = concerned || p != nil && isBalanced(&p.kind.like)
		}
	}
	if concerned {
		l.findMeasured(c)
	}
}

// findMeasured sets measured. It stays the same value if nothing has changed.
func (l *loadState) findMeasured(c *Catalog) {
	wanted := map[TargetID]RuleSet{}
	for p := range servicesLike(c.services, isBalanced) {
		for _, g := range c.Gauges(p.name) {
			if g.target != "" {
				wanted[g.target] |= 1 << g.rule
			}
		}
	}
	for id := range l.measured.All() {
		if wanted[id] == 0 {
			l.measured = l.measured.Without(id)
		}
	}
	for id, rules := range wanted {
		if l.measured.Value(id) != rules {
			l.measured = l.measured.With(id, rules)
		}
	}
}

// restore sets the state from a snapshot.
func (l *loadState) restore(c *Catalog, balances []Balance) error {
	for _, b := range balances {
		if err := b.validate(); err != nil {
			return err
		}
		l.set(c, b)
	}
	l.findMeasured(c)
	return nil
}

// applyBalances applies an EventLoad. A freeze or an edit may have come after the leader's calculation, which is no error.
func (t *transaction) applyBalances(balances []Balance) error {
	t.onlyShares = true
	for _, b := range balances {
		if err := b.validate(); err != nil {
			return err
		}
		if v := t.state.Service(b.Service); v != nil && !v.Disabled && t.state.health.freeze == nil {
			t.state.load.set(t.state.Catalog(), b)
			t.mustDecide(b.Service)
		}
	}
	return nil
}

// applyLoadShares reduces the shares of the endpoints that serve. It comes after all steps, so load does not choose the addresses of a DNS without weights,
// where a moved share would move all clients at once.
func (f *family) applyLoadShares() {
	for i, s := range f.endpoints {
		if m := &f.candidates[i]; s.loadShare != 0 && m.Serves() {
			m.Share = uint8(max(percent(m.Share)*uint64(s.loadShare)/100, 1))
		}
	}
}
