package rota

import (
	"cmp"
	"slices"
	"strconv"
	"time"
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
	rule    int
}

// Gauges lists the loads that the check can measure.
func (c *Check) Gauges() (out []Gauge) {
	if c.Kind == KindAgent {
		return []Gauge{{Name: BalanceReported}}
	}
	for i, r := range c.Rules {
		// Free bytes do not say how full a machine is.
		if p, err := ParseRule(r); err == nil && (p.Measure != MeasureMemory || p.Unit == UnitPercent) {
			out = append(out, Gauge{p.name(), p.Unit == UnitPercent || p.NeedsCores(), i})
		}
	}
	for i, r := range c.JSON {
		if p, err := ParseJSONRule(r); err == nil && p.compare != "" && r.Pointer != "" {
			out = append(out, Gauge{Name: r.Pointer, rule: i})
		}
	}
	return out
}

// Gauge finds the first check of the endpoint that measures a Policy.Balance. check is its position, or -1.
func (e *Endpoint) Gauge(balance string) (g Gauge, check int) {
	if p, err := parseMeasure(balance); err == nil {
		balance = p.name()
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

// Load returns the load for a value of the rule. Free memory counts as the percentage in use. A value whose limit is in cores counts in percent of the cores,
// so that machines of different sizes can be compared.
func (p ParsedRule) Load(value float64, cores int) float64 {
	switch {
	case p.Measure == MeasureMemory:
		return 100 - value
	case p.NeedsCores():
		return 100 * value / float64(cores)
	}
	return value
}

// show writes a load for people.
func (g Gauge) show(load float64) string {
	text := strconv.FormatFloat(roundLoad(load), 'f', -1, 64)
	if g.Percent {
		return text + " %"
	}
	return text
}

// roundLoad leaves three digits.
func roundLoad(x float64) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3, 64), 64)
	return x
}

func isBalanced(v *Service) bool { return v.Policy.Balance != "" }

// loadReports are the reports whose measurements count: those that would have a vote.
type loadReports struct{ vantages, agent []*Report }

func newLoadReports(s *State, reports []*Report, now time.Time) (out loadReports) {
	votes := map[string]bool{}
	for _, v := range s.SpecWithoutServices().withReports(reports, now, false) {
		votes[v.Name] = v.why == ""
	}
	for _, r := range reports {
		if r.Vantage == OwnAgent {
			out.agent = append(out.agent, r)
		} else if votes[r.Vantage] {
			out.vantages = append(out.vantages, r)
		}
	}
	return out
}

// load returns the lower median of the measurements, and false if there is none.
func (l loadReports) load(g endpointGauge) (float64, bool) {
	reports := l.vantages
	if g.target.isReported() {
		reports = l.agent
	}
	var found []float32
	for _, r := range reports {
		if i, ok := slices.BinarySearchFunc(r.Loads, Measurement{Target: g.target, Rule: uint8(g.rule)}, Measurement.Compare); ok {
			found = append(found, r.Loads[i].Load)
		}
	}
	if len(found) == 0 {
		return 0, false
	}
	slices.Sort(found)
	return float64(found[(len(found)-1)/2]), true
}
