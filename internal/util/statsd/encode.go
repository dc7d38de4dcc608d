package statsd

import (
	"math"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// encoder writes metrics as lines of StatsD. It remembers counters, because StatsD wants what was added to them.
type encoder struct {
	dialect Dialect
	prefix  string
	sent    map[string]float64 // by name: the counter's value when it was last sent
}

// added returns what was added to a counter since the last call. A counter that fell began anew.
func (e *encoder) added(name string, v float64) float64 {
	if e.sent == nil {
		e.sent = map[string]float64{}
	}
	before := e.sent[name]
	e.sent[name] = v
	if v < before {
		return v
	}
	return v - before
}

// lines returns rota's own metrics. Those of the process are left out: the machine's agent has them.
func (e *encoder) lines(families []*dto.MetricFamily) []string {
	var out []string
	for _, f := range families {
		short, own := strings.CutPrefix(f.GetName(), "rota_")
		if !own {
			continue
		}
		for _, m := range f.GetMetric() {
			name, tags := e.named(e.prefix+short, m.GetLabel())
			switch f.GetType() {
			case dto.MetricType_GAUGE:
				out = append(out, gauge(name, tags, m.GetGauge().GetValue())...)
			case dto.MetricType_COUNTER:
				out = append(out, counter(name, tags, e.added(name+tags, m.GetCounter().GetValue()))...)
			case dto.MetricType_HISTOGRAM:
				name = strings.Replace(name, "_seconds", "", 1)
				h := m.GetHistogram()
				out = append(out, timing(name, tags, e.added(name+tags, h.GetSampleSum()), e.added(name+tags+" count", float64(h.GetSampleCount())))...)
			}
		}
	}
	return out
}

// named adds the labels of a metric to its name, or returns them as tags.
func (e *encoder) named(name string, labels []*dto.LabelPair) (named, tags string) {
	if len(labels) == 0 {
		return name, ""
	}
	if e.dialect == DogStatsD {
		all := make([]string, 0, len(labels))
		for _, l := range labels {
			all = append(all, l.GetName()+":"+tagValue(l.GetValue()))
		}
		return name, "|#" + strings.Join(all, ",")
	}
	var b strings.Builder
	b.WriteString(name)
	for _, l := range labels {
		b.WriteString("." + l.GetName() + "." + part(l.GetValue()))
	}
	return b.String(), ""
}

// part makes a value one part of a name: StatsD and Graphite separate these by dots, and give : | @ and # a meaning.
func part(s string) string {
	if s == "" {
		return "none"
	}
	return strings.Map(func(r rune) rune {
		switch {
		case r == '-', r == '_', '0' <= r && r <= '9', 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z':
			return r
		}
		return '_'
	}, s)
}

// tagValue replaces what would end a tag.
func tagValue(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '|' || r == ',' || r == '#' || r <= ' ' || r == 0x7f {
			return '_'
		}
		return r
	}, s)
}

func number(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// gauge sends 0 before a negative value, because a sign means a change of the gauge.
func gauge(name, tags string, v float64) []string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return nil
	case v < 0:
		return []string{name + ":0|g" + tags, name + ":" + number(v) + "|g" + tags}
	}
	return []string{name + ":" + number(v) + "|g" + tags}
}

func counter(name, tags string, added float64) []string {
	if added <= 0 {
		return nil
	}
	return []string{name + ":" + number(added) + "|c" + tags}
}

// timing sends the mean of n times, of which seconds is the sum.
func timing(name, tags string, seconds, n float64) []string {
	if n <= 0 {
		return nil
	}
	rate := ""
	if n > 1 {
		rate = "|@" + strconv.FormatFloat(1/n, 'f', -1, 64)
	}
	return []string{name + ":" + number(math.Round(seconds/n*1e6)/1e3) + "|ms" + rate + tags}
}
