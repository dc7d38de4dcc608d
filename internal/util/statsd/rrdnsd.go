package statsd

import (
	"slices"

	dto "github.com/prometheus/client_model/go"
)

// rrdnsdLines returns the eight metrics that the README of rrdnsd 0.1.0 names. The load factor is the average number of running probes.
func (e *encoder) rrdnsdLines(families []*dto.MetricFamily) []string {
	var fetches, up, down, seconds, probes, reports, changes float64
	for _, f := range families {
		for _, m := range f.GetMetric() {
			n := m.GetCounter().GetValue()
			switch f.GetName() {
			case "rota_probe_total":
				if hasLabel(m, "kind", "http", "https") {
					fetches += n
				}
				if hasLabel(m, "result", "up", "draining") {
					up += n
				}
				if hasLabel(m, "result", "down") {
					down += n
				}
			case "rota_probe_duration_seconds":
				seconds += m.GetHistogram().GetSampleSum()
				probes += float64(m.GetHistogram().GetSampleCount())
			case "rota_vantage_reports_total":
				if hasLabel(m, "result", "taken") {
					reports += n
				}
			case "rota_endpoint_transitions_total":
				changes += n
			}
		}
	}
	seconds, probes = e.added("seconds", seconds), e.added("probes", probes)
	return slices.Concat(
		counter(e.prefix+"fetch.cnt", "", e.added("fetches", fetches)),
		counter(e.prefix+"probe.success.cnt", "", e.added("up", up)),
		counter(e.prefix+"probe.failure.cnt", "", e.added("down", down)),
		timing(e.prefix+"probe.duration", "", seconds, probes),
		timing(e.prefix+"probe_time_msec", "", seconds, probes),
		gauge(e.prefix+"probe.load_factor", "", seconds/interval.Seconds()),
		counter(e.prefix+"received_update.cnt", "", e.added("reports", reports)),
		counter(e.prefix+"status_change.cnt", "", e.added("changes", changes)),
	)
}

func hasLabel(m *dto.Metric, name string, values ...string) bool {
	return slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetName() == name && slices.Contains(values, l.GetValue()) })
}
