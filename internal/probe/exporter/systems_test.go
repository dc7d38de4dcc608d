package exporter

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/rule"
)

// cpuPage returns processor times: for each core seconds by mode, such as "idle=1 user=2".
func cpuPage(cores ...string) string {
	var b strings.Builder
	for n, core := range cores {
		for part := range strings.FieldsSeq(core) {
			mode, seconds, _ := strings.Cut(part, "=")
			fmt.Fprintf(&b, "node_cpu_seconds_total{cpu=\"%d\",mode=\"%s\"} %s\n", n, mode, seconds)
		}
	}
	return b.String()
}

// memoryPage returns memory metrics in GB, such as "MemTotal=8 MemFree=1"; names like zfs/x are for metrics outside
// node_memory.
func memoryPage(values string) string {
	var b strings.Builder
	for part := range strings.FieldsSeq(values) {
		name, gb, _ := strings.Cut(part, "=")
		if zfs, ok := strings.CutPrefix(name, "zfs/"); ok {
			fmt.Fprintf(&b, "node_zfs_%s_bytes %se+09\n", zfs, gb)
			continue
		}
		fmt.Fprintf(&b, "node_memory_%s_bytes %se+09\n", name, gb)
	}
	return b.String()
}

// Metrics of Linux, also in containers and virtual machines, FreeBSD, OpenBSD and macOS, with the names that
// node_exporter uses there. The second page is ten seconds younger than the first.
func TestExporterSystems(t *testing.T) {
	const idle0, idle1 = "idle=100 iowait=1 steal=0 user=10", "idle=109 iowait=1 steal=0 user=11"
	still, zero := "idle=50 iowait=2 steal=0 user=7", "idle=0 iowait=0 steal=0 user=0"
	for _, c := range []struct {
		name          string
		rule          string
		first, second string
		want          string // the value of the rule, or why there is none
	}{
		{"cores that are offline", "cpu", cpuPage(idle0, still, still, zero), cpuPage(idle1, still, still, zero), "cpu 10 %"},
		{"they are no cores for the load", "load1", cpuPage(idle0, still, still, zero) + "node_load1 2\n", cpuPage(idle1, still, still, zero) + "node_load1 2\n", "load1 2, want <= cores (1)"},
		{"one that comes back", "cpu", cpuPage(idle0, zero), cpuPage(idle1, "idle=5 user=5"), "cpu 30 %"},
		{"all stand still", "cpu", cpuPage(still, still), cpuPage(still, still), "cpu: no core's counters have moved in 10s"},
		{"a backup waits for its disk", "cpu", cpuPage("idle=100 iowait=100 user=10 system=5"), cpuPage("idle=100 iowait=109 user=10.5 system=5.5"), "cpu 10 %"},
		{"the hypervisor takes the processor", "cpu", cpuPage("idle=100 steal=100 user=10"), cpuPage("idle=101 steal=108 user=11"), "cpu 10 %"},
		{"iowait goes back", "cpu", cpuPage("idle=100 iowait=100 user=10"), cpuPage("idle=105 iowait=99 user=15"), "cpu 50 %"},
		{"nothing but idle times, all busy", "cpu", cpuPage("idle=100", "idle=100"), cpuPage("idle=100", "idle=100"), "cpu 100 %"},
		{"busy with interrupts", "cpu", cpuPage("idle=100 user=1 irq=5 softirq=5 nice=1"), cpuPage("idle=100 user=1 irq=6 softirq=13 nice=2"), "cpu 100 %"},
		{"FreeBSD", "cpu", cpuPage("user=10 nice=0 system=5 interrupt=1 idle=100"), cpuPage("user=14 nice=0 system=6 interrupt=1 idle=105"), "cpu 50 %"},
		{"macOS", "cpu", cpuPage("user=10 nice=0 system=5 idle=100"), cpuPage("user=14 nice=0 system=6 idle=105"), "cpu 50 %"},

		{"Linux", "mem_free", memoryPage("MemTotal=8 MemAvailable=2 MemFree=1 Buffers=1 Cached=1 Slab=1"), "", "mem_free 25.0 %"},
		{"Linux before 3.14", "mem_free", memoryPage("MemTotal=8 MemFree=1 Buffers=1 Cached=1 Slab=1"), "", "mem_free 50.0 %"},
		{"Linux, unused", "mem_free(MemFree)", memoryPage("MemTotal=8 MemAvailable=2 MemFree=1"), "", "mem_free(MemFree) 12.5 %"},
		{"FreeBSD", "mem_free", memoryPage("size=8 free=1 inactive=2 cache=0 active=1 wired=4 laundry=0 buffer=1"), "", "mem_free 37.5 %"},
		{"FreeBSD with ZFS, whose cache has all the rest", "mem_free", memoryPage("size=8 free=0 inactive=0 cache=0 active=1 wired=7 zfs/arcstats_size=5 zfs/arcstats_c_min=1"), "", "mem_free 50.0 %"},
		{"FreeBSD, unused", "mem_free(MemFree)", memoryPage("size=8 free=1 inactive=2 cache=0"), "", "mem_free(MemFree) 12.5 %"},
		{"OpenBSD", "mem_free", memoryPage("size=8 free=1 inactive=1 cache=2 active=2 wired=2"), "", "mem_free 50.0 %"},
		{"macOS", "mem_free", memoryPage("total=16 free=0 active=5 inactive=5 wired=2 compressed=2 internal=5 purgeable=1"), "", "mem_free 50.0 %"},
		{"macOS, an old exporter", "mem_free", memoryPage("total=16 free=1 active=5 inactive=3 wired=2"), "", "mem_free 25.0 %"},
		{"macOS, unused", "mem_free(MemFree)", memoryPage("total=16 free=4 inactive=3"), "", "mem_free(MemFree) 25.0 %"},
		{"a part is missing", "mem_free", memoryPage("size=8 free=1"), "", "mem_free: node_memory_inactive_bytes is missing"},
	} {
		t.Run(c.name+" "+c.rule, func(t *testing.T) {
			defaults, err := rule.Defaults(c.rule)
			if err != nil {
				t.Fatal(err)
			}
			if c.second == "" {
				c.second = c.first
			}
			e := compiled(t, defaults)
			first := e.at(t, 0, "node_time_seconds 1000\n"+c.first)
			j := e.Apply(&first.Sample, e.at(t, 10*time.Second, "node_time_seconds 1010\n"+c.second))
			if got := j.All + j.Unusable + j.Incomplete; !strings.HasPrefix(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}
