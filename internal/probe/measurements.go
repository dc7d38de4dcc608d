package probe

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/rota/state"
)

// measure notes the load that a rule has found, if a service needs it.
func (r *run) measure(rule int, load float64) {
	if r.measures.Has(rule) && rota.IsLoad(load) {
		r.trace.loads = append(r.trace.loads, rota.Measurement{Target: r.trace.Target, Rule: uint8(rule), Load: float32(load)})
	}
}

// measureJSON notes the loads in the body of a response.
func (r *run) measureJSON(body []byte) {
	rules, _ := r.plan.prepared.([]rule.ParsedJSON)
	for i := range rules {
		if r.measures.Has(i) {
			r.measure(i, rules[i].Number(body))
		}
	}
}

// measuredTargets has the targets with rota.Target.Measures. Few have, so it is not in their entries.
type measuredTargets map[rota.TargetID]measuredTarget

type measuredTarget struct {
	rules rota.RuleSet
	loads []rota.Measurement // of the last probe
}

// edit follows an edit of the targets, and reports whether loads were dropped.
func (m measuredTargets) edit(x state.TargetEdit) (changed bool) {
	for _, id := range x.Gone {
		delete(m, id)
	}
	for _, t := range x.Set {
		if m[t.ID].rules == t.Measures {
			continue
		}
		changed = changed || len(m[t.ID].loads) > 0
		if m[t.ID] = (measuredTarget{rules: t.Measures}); t.Measures == 0 {
			delete(m, t.ID)
		}
	}
	return changed
}

// observe stores the loads of a probe, and reports whether they differ from the last ones.
func (m measuredTargets) observe(id rota.TargetID, loads []rota.Measurement) (changed bool) {
	x, ok := m[id]
	if changed = ok && !slices.Equal(x.loads, loads); changed {
		m[id] = measuredTarget{x.rules, loads}
	}
	return changed
}

// all returns the loads for a report.
func (m measuredTargets) all() (out []rota.Measurement) {
	for _, x := range m {
		out = append(out, x.loads...)
	}
	slices.SortFunc(out, rota.Measurement.Compare)
	return out
}

// typicalTime is how long successful probes of a target take: a rota.ProbeTime, and in the two highest bits whether the last probe took longer
// or shorter. It changes only after two such probes in a row, so that single slow probes and small differences do not change reports.
type typicalTime uint8

const (
	longer  typicalTime = 1 << 6
	shorter typicalTime = 2 << 6
	outlier typicalTime = longer | shorter
)

func (t typicalTime) rounded() rota.ProbeTime { return rota.ProbeTime(t &^ outlier) }

// next returns the typical time after a successful probe.
func (t typicalTime) next(took time.Duration) typicalTime {
	now, was := typicalTime(rota.ProbeTimeOf(took)), t&^outlier
	direction := typicalTime(0)
	switch {
	case was == 0:
		return now
	case now > was+1:
		direction = longer
	case now+1 < was:
		direction = shorter
	}
	if direction != 0 && t&outlier == direction {
		return now
	}
	return was | direction
}
