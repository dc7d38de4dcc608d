package exporter

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

// Results are the results of the rules, as texts for people. Each text is empty if it applies to no rule.
type Results struct {
	Stale      string // the page has not changed
	Violated   string // rules that are violated
	Unusable   string // rules that cannot be judged, because of the exporter
	Incomplete string // rules that need another sample
	All        string // the values of all rules

	Invalid bool // one of Unusable has a number that cannot be true; the others have none

	Loads    [rule.MaxRules]float64 // by rule; of several series, the highest
	Measured rota.RuleSet           // the rules that have one

	violated rota.RuleSet
	missing  rota.RuleSet // the rules that match no series at all
}

func appendText(to *string, format string, args ...any) {
	if *to != "" {
		*to += "; "
	}
	*to += fmt.Sprintf(format, args...)
}

// Apply applies the rules to a page and the sample before it, which may be nil.
func (e *Rules) Apply(last *Sample, now *Page) Results {
	var j Results
	gap := sampleGap{err: needsSample("one sample is not enough")}
	if last != nil {
		switch gap = now.gapSince(last); {
		case gap.stale:
			j.Stale = fmt.Sprintf("the page has not changed in %v: the exporter or a proxy returns old values", gap.length.Round(time.Millisecond))
			return j
		case gap.length > e.maxAge:
			gap.err = needsSample("the sample before is %v old", gap.length.Round(time.Second))
		}
	}
	cores := now.activeCores(last)
	for i, p := range e.rules {
		name := e.names[i]
		values, err := e.ruleValues(i, last, now, gap)
		var wait errNeedsSample
		switch {
		case errors.As(err, &wait):
			appendText(&j.Incomplete, "%s: %v", name, err)
		case err != nil:
			appendText(&j.Unusable, "%s: %v", name, err)
			lack, isAbsent := errors.AsType[errAbsent](err)
			j.Invalid = j.Invalid || !isAbsent
			if isAbsent && !lack.hasSeries {
				j.missing |= 1 << i
			}
		default:
			j.Loads[i], j.Measured = p.Load(slices.Max(values), cores), j.Measured|1<<i
			k := max(0, slices.IndexFunc(values, func(v float64) bool { return !p.Holds(v, cores) }))
			text := p.Show(values[k], cores)
			if p.Measure == rule.MeasureNet {
				text += [...]string{" (receiving)", " (sending)"}[k]
			}
			appendText(&j.All, "%s", text)
			if !p.Holds(values[k], cores) {
				appendText(&j.Violated, "%s", text)
				j.violated |= 1 << i
			}
		}
	}
	return j
}

// ruleValues returns the values that rule i applies to, at least one. The error says why there are none.
func (e *Rules) ruleValues(i int, last *Sample, now *Page, gap sampleGap) ([]float64, error) {
	p, own := e.rules[i], now.singleMetrics[i*metricsPerRule:(i+1)*metricsPerRule]
	if p.NeedsCores() || p.Measure == rule.MeasureCPU {
		switch {
		case now.cpuProblem != "":
			return nil, errors.New(now.cpuProblem)
		case !now.hasCores():
			return nil, absent("the page has no cores (node_cpu_seconds_total)")
		}
	}
	one := func(v float64, err error) ([]float64, error) { return []float64{v}, err }
	switch p.Measure {
	case rule.MeasureCPU:
		return one(now.cpuPercent(last, gap))
	case rule.MeasureMemory:
		if p.Unit == rule.UnitPercent {
			return one(now.freePercent(p.Of == "MemFree"))
		}
		return one(now.freeMemory(p.Of == "MemFree"))
	case rule.MeasureLoad:
		return one(own[indexLoad].number("node_load1"))
	case rule.MeasureNet:
		return now.traffic(e.interfaceIndex[i], last, gap, own)
	}
	m := now.matched[i]
	if m.problem == "" && len(m.values) == 0 {
		return nil, absent("the page has no such series")
	}
	if m.problem != "" {
		return nil, errors.New(m.problem)
	}
	return m.values, nil
}

// maxPlausiblePercent is the highest traffic, in percent of the link's speed, that is believed. If there is more, the
// speed on the page must be wrong.
const maxPlausiblePercent = 200

// traffic returns how much of an interface's speed it receives and sends, in percent.
func (s *Sample) traffic(i int, last *Sample, gap sampleGap, own []singleMetric) ([]float64, error) {
	for which, name := range [...]string{indexReceived: "node_network_receive_bytes_total", indexSent: "node_network_transmit_bytes_total"} {
		if _, err := own[which].number(name); err != nil {
			return nil, err
		}
	}
	speed := own[indexSpeed]
	if _, err := speed.number("node_network_speed_bytes"); err != nil && (speed.count != 1 || !(speed.value < 0)) {
		return nil, err
	}
	if speed.value <= 0 {
		err := fmt.Errorf("the speed of the link is unknown (%g), as for virtual interfaces; remove the rule", speed.value)
		return nil, errAbsent{error: err, hasSeries: true}
	}
	if gap.err != nil {
		return nil, gap.err
	}
	percent := make([]float64, 2)
	for k := range percent {
		bytes := s.bytes[i][k] - last.bytes[i][k]
		switch percent[k] = 100 * bytes / gap.length.Seconds() / speed.value; {
		case math.IsNaN(bytes):
			return nil, needsSample("it was not in the sample before")
		case bytes < 0:
			return nil, needsSample("a counter went back: the machine or the interface was restarted")
		case percent[k] > maxPlausiblePercent:
			return nil, fmt.Errorf("%.0f %% of the link's speed; the speed is wrong", percent[k])
		}
	}
	return percent, nil
}
