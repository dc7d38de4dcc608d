package exportertest

import (
	"fmt"
	"strings"
)

func (m Machine) page(k int) string {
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
