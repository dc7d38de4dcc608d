package rota

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/rota-dns/rota/internal/rota/rule"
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
	Permille int        `json:"permille"` // MinShare to WholeShare
	Load     float64    `json:"load"`     // smoothed, when the share was calculated; only for people
}

// Spill says that some clients of a place go to other sites than those that serve it, or to only some of these. Of several with the same Place and From,
// each has the networks between the Percent of the one before and its own.
type Spill struct {
	Place   string   `json:"place"`   // as in SiteMap.Name
	From    []string `json:"from"`    // sorted; it counts only while these sites serve the place
	To      []string `json:"to"`      // sorted
	Percent int      `json:"percent"` // of the client networks, 1 to MaxSpill
	Load    float64  `json:"load"`    // of From, as in LoadShare
}

// Each endpoint and each site keeps a tenth, so a wrong measurement cannot take one out.
const (
	WholeShare = 1000
	MinShare   = 100
	MaxSpill   = 90
)

// Share returns the share of an endpoint. b may be nil.
func (b *Balance) Share(a netip.Addr) (x LoadShare, calculated bool) {
	if b != nil {
		if i, ok := slices.BinarySearchFunc(b.Shares, a, func(x LoadShare, a netip.Addr) int { return x.Address.Compare(a) }); ok {
			return b.Shares[i], true
		}
	}
	return LoadShare{Address: a, Permille: WholeShare}, false
}

// Percent returns the share, rounded.
func (x LoadShare) Percent() uint8 { return uint8((x.Permille + 5) / 10) }

// SpillsOf returns the spills of a place. b may be nil.
func (b *Balance) SpillsOf(place string) (out []Spill) {
	if b != nil {
		for _, x := range b.Spills {
			if x.Place == place {
				out = append(out, x)
			}
		}
	}
	return out
}

// Validate returns an error if a share or a spill is out of range, or the shares are not sorted.
func (b *Balance) Validate() error {
	for i, x := range b.Shares {
		if x.Permille < MinShare || x.Permille > WholeShare || i > 0 && !b.Shares[i-1].Address.Less(x.Address) {
			return fmt.Errorf("service %s: the share of %v is out of order, or not from %d to %d", b.Service.Short(), x.Address, MinShare, WholeShare)
		}
	}
	for _, x := range b.Spills {
		if x.Percent < 1 || x.Percent > MaxSpill {
			return fmt.Errorf("service %s: a spill of %d %%: want 1 to %d", b.Service.Short(), x.Percent, MaxSpill)
		}
	}
	return nil
}

// BalanceReported is the Policy.Balance for the load that endpoints report themselves, in a check of KindAgent.
const BalanceReported = "reported"

// MaxLoad is the largest load.
const MaxLoad = 1e15

// IsLoad reports whether a number can be a load.
func IsLoad(x float64) bool { return x >= 0 && x <= MaxLoad }

// RuleSet has a bit for each position in Check.Rules or Check.JSON. A check of KindAgent has only position 0.
type RuleSet uint32

// Has reports whether the set has a position.
func (s RuleSet) Has(rule int) bool { return s>>rule&1 == 1 }

// Measurement is the load that one rule of a target found in the last probe. It is no part of an Opinion, so a new one causes neither a report nor a verdict.
type Measurement struct {
	Target TargetID
	Rule   uint8 // as in RuleSet
	Load   float32
}

// Compare orders measurements as Report.Loads has them.
func (m Measurement) Compare(o Measurement) int {
	return cmp.Or(cmp.Compare(m.Target, o.Target), cmp.Compare(m.Rule, o.Rule))
}

// Gauge is a load that a check can measure.
type Gauge struct {
	Name    string // for Policy.Balance
	Percent bool   // the load is known to be a percentage
	Rule    int
}

// Gauges lists the loads that the check can measure.
func (c *Check) Gauges() (out []Gauge) {
	if c.Kind == KindAgent {
		return []Gauge{{Name: BalanceReported}}
	}
	for i, r := range c.Rules {
		// Free bytes do not say how full a machine is.
		if p, err := rule.Parse(r); err == nil && (p.Measure != rule.MeasureMemory || p.Unit == rule.UnitPercent) {
			out = append(out, Gauge{p.Name(), p.Unit == rule.UnitPercent || p.NeedsCores(), i})
		}
	}
	for i, r := range c.JSON {
		if p, err := rule.ParseJSON(r); err == nil && p.Compare != "" && r.Pointer != "" {
			out = append(out, Gauge{Name: r.Pointer, Rule: i})
		}
	}
	return out
}

// Gauge finds the first check of the endpoint that measures a Policy.Balance. check is its position, or -1.
func (e *Endpoint) Gauge(balance string) (g Gauge, check int) {
	if p, err := rule.ParseMeasure(balance); err == nil {
		balance = p.Name()
	}
	for i, u := range e.Checks {
		for _, g := range u.Check.Gauges() {
			if g.Name == balance {
				return g, i
			}
		}
	}
	return Gauge{}, -1
}

// Show writes a load for people.
func (g Gauge) Show(load float64) string {
	text := strconv.FormatFloat(RoundLoad(load), 'f', -1, 64)
	if g.Percent {
		return text + " %"
	}
	return text
}

// RoundLoad leaves three digits.
func RoundLoad(x float64) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3, 64), 64)
	return x
}
