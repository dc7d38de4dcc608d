// Package exportertest writes pages of metrics like those of node_exporter, for tests.
package exportertest

import (
	"fmt"
	"strings"
)

// Machine writes a page of a machine; two pages are ten seconds apart.
type Machine struct {
	Idle           [2][]float64 // by core
	Total, Free    string
	Load           string
	Received, Sent [2]string // of eth0
	Speed          string
	Clock          [2]string
	User           [2]float64 // seconds of each core
	Took           [2]string  // by collectors
	More           string
}

// QuietMachine returns a machine with four cores and little load.
func QuietMachine() Machine {
	return Machine{
		Idle:  [2][]float64{{1000, 2000, 3000, 4000}, {1009, 2009, 3009, 4009}},
		Total: "8e+09", Free: "4e+09", Load: "0.5",
		Received: [2]string{"1e+09", "1.01e+09"}, Sent: [2]string{"2e+09", "2.01e+09"}, Speed: "1.25e+08",
		Clock: [2]string{"1.7e+09", "1.70000001e+09"}, User: [2]float64{50, 51},
	}
}

// Page returns the first page (k is 0) or the second (k is 1).
func (m Machine) Page(k int) string {
	var b strings.Builder
	b.WriteString("# HELP node_cpu_seconds_total Seconds the CPUs spent in each mode.\n# TYPE node_cpu_seconds_total counter\n")
	for n, idle := range m.Idle[k] {
		fmt.Fprintf(&b, "node_cpu_seconds_total{cpu=\"%d\",mode=\"idle\"} %g\nnode_cpu_seconds_total{cpu=\"%d\",mode=\"user\"} %g\n", n, idle, n, m.User[k])
	}
	line := func(series, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s %s\n", series, value)
		}
	}
	line("node_memory_MemTotal_bytes", m.Total)
	line("node_memory_MemAvailable_bytes", m.Free)
	line("node_memory_MemFree_bytes", "1e+06")
	line("node_load1", m.Load)
	line("node_load15", "99")
	line(`node_network_receive_bytes_total{device="eth0"}`, m.Received[k])
	line(`node_network_receive_bytes_total{device="eth00"}`, "7")
	line(`node_network_transmit_bytes_total{device="eth0"}`, m.Sent[k])
	line(`node_network_speed_bytes{device="eth0"}`, m.Speed)
	line("node_time_seconds", m.Clock[k])
	b.WriteString(m.Took[k] + m.More)
	return b.String()
}

// Collectors returns how long each collector took, in microseconds.
func Collectors(took ...int) string {
	var b strings.Builder
	for i, us := range took {
		fmt.Fprintf(&b, "node_scrape_collector_duration_seconds{collector=\"c%d\"} %de-06\n", i, us)
	}
	return b.String()
}
