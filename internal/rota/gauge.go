package rota

import (
	"cmp"
	"strconv"

	"github.com/rota-dns/rota/internal/rota/rule"
)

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
