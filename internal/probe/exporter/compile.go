package exporter

import (
	"fmt"
	"hash/maphash"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

// Rules are the compiled rules of a check. They do not change, so all its targets share them.
type Rules struct {
	rules          []rule.Parsed
	names          []string // by rule
	interfaceIndex []int    // by rule: index into Sample.bytes
	selector       *metricSelector
	needsRates     bool          // a rule needs two samples
	maxAge         time.Duration // of the earlier sample: a mean over a longer time says little about the present
}

// Compile compiles the rules of a node_exporter check.
func Compile(c *rota.Check) (*Rules, error) {
	if len(c.Rules) == 0 || len(c.Rules) > rule.MaxRules {
		return nil, fmt.Errorf("%d rules; want 1 to %d", len(c.Rules), rule.MaxRules)
	}
	e := &Rules{maxAge: 2*c.SlowInterval + c.Timeout}
	var wanted []wantedMetric
	single := func(name, device string, i, which int) {
		wanted = append(wanted, wantedMetric{name: name, handle: func(r *Page, labels []label, v float64) {
			if device == "" || labelValue(labels, "device") == device {
				s := &r.singleMetrics[i*metricsPerRule+which]
				s.value = v
				s.count++
			}
		}})
	}
	cpu, memory, nets := false, false, 0
	for i, ru := range c.Rules {
		p, err := rule.Parse(ru)
		if err != nil {
			return nil, err
		}
		e.rules, e.names, e.interfaceIndex = append(e.rules, p), append(e.names, p.Rule().Name), append(e.interfaceIndex, nets)
		cpu = cpu || p.Measure == rule.MeasureCPU || p.NeedsCores()
		e.needsRates = e.needsRates || p.Measure == rule.MeasureCPU || p.Measure == rule.MeasureNet
		switch p.Measure {
		case rule.MeasureCPU:
		case rule.MeasureMemory:
			memory = true
		case rule.MeasureLoad:
			single("node_load1", "", i, indexLoad)
		case rule.MeasureNet:
			nets++
			single("node_network_receive_bytes_total", p.Of, i, indexReceived)
			single("node_network_transmit_bytes_total", p.Of, i, indexSent)
			single("node_network_speed_bytes", p.Of, i, indexSpeed)
		case rule.MeasureMetric:
			wanted = append(wanted, wantedMetric{name: p.Of, handle: func(r *Page, labels []label, v float64) {
				if p.Fits(func(name string) string { return labelValue(labels, name) }) {
					r.matched[i].add(labels, v)
				}
			}})
		}
	}
	if cpu {
		wanted = append(wanted, wantedMetric{name: "node_cpu_seconds_total", handle: (*Page).addCore})
	}
	if memory {
		wanted = append(wanted, memorySeries()...)
	}
	wanted = append(wanted, wantedMetric{name: "node_time_seconds", handle: func(r *Page, _ []label, v float64) {
		r.clock.value = v
		r.clock.count++
	}})
	wanted = append(wanted, wantedMetric{name: "node_scrape_collector_duration_seconds", handleLine: func(r *Page, line []byte) {
		r.collectorHash += maphash.Bytes(hashSeed, line)
	}})
	e.selector = newMetricSelector(wanted)
	return e, nil
}

// NeedsRates reports whether a rule is about a rate, and so needs two samples.
func (e *Rules) NeedsRates() bool { return e.needsRates }
