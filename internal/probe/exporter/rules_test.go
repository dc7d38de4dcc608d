package exporter

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/probe/exporter/exportertest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

func rules(namesAndWants ...string) (rs []rule.Rule) {
	for i := 0; i < len(namesAndWants); i += 2 {
		rs = append(rs, rule.Rule{Name: namesAndWants[i], Want: namesAndWants[i+1]})
	}
	return rs
}

// compiled returns the compiled rules of a check with a usual interval.
func compiled(t testing.TB, rs []rule.Rule) *Rules {
	t.Helper()
	e, err := Compile(&rota.Check{Rules: rs, Timing: rota.Timing{SlowInterval: 10 * time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

var epoch = time.Now()

// at parses a page as if it was requested at this time.
func (e *Rules) at(t testing.TB, after time.Duration, page string) *Page {
	t.Helper()
	r, _, err := e.Read(strings.NewReader(page), 1<<20, epoch.Add(after))
	if err != nil {
		t.Fatalf("page %q: %v", page, err)
	}
	return r
}

// A value that equals the limit of a rule.
func TestExporterBoundaries(t *testing.T) {
	all, err := rule.Defaults("all")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name  string
		rules []rule.Rule
		set   func(*exportertest.Machine)
		want  string // of judgement; "" means that the rule holds
	}{
		{"quietMachine", append(all, rules("net(eth0)", "< 80%", "mem_free(MemFree)", "> 1kB")...), func(*exportertest.Machine) {}, ""},
		{"cpu 90", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{100}, {101}} }, ""},
		{"cpu 91", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{100}, {100.9}} }, "violated: cpu 91 %, want < 90 %"},
		{"cpu 90 of cores 100 and 80", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{100, 100}, {100, 102}} }, ""},
		{"cpu 91 of cores 100 and 82", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{100, 100}, {100, 101.8}} }, "violated: cpu 91 %, want < 90 %"},
		{"cpu 100, all cores", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle[1] = m.Idle[0] }, "violated: cpu 100 %, want < 90 %"},
		{"mem 5.0", rules("mem_free", "> 5%"), func(m *exportertest.Machine) { m.Free = "4e+08" }, ""},
		{"mem 4.9", rules("mem_free", "> 5%"), func(m *exportertest.Machine) { m.Free = "3.92e+08" }, "violated: mem_free 4.9 %, want > 5 %"},
		{"MemFree for parity", rules("mem_free(MemFree)", "> 5%"), func(*exportertest.Machine) {}, "violated: mem_free(MemFree) 0.0 %, want > 5 %"},
		{"load equals cores", rules("load1", "<= cores"), func(m *exportertest.Machine) { m.Load = "4" }, ""},
		{"load above cores", rules("load1", "<= cores"), func(m *exportertest.Machine) { m.Load = "4.01" }, "violated: load1 4.01, want <= cores (4)"},
		{"load 2, which looks like an integer", rules("load1", "< 1.5"), func(m *exportertest.Machine) { m.Load = "2" }, "violated: load1 2, want < 1.5"},
		{"load 12, which looks like an integer", rules("load1", "<= cores"), func(m *exportertest.Machine) { m.Load = "12" }, "violated: load1 12, want <= cores (4)"},
		{"receives 80", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Received = [2]string{"0", "1e+09"} }, ""},
		{"receives 81", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Received = [2]string{"0", "1.0125e+09"} }, "violated: net(eth0) 81 %, want < 80 % (receiving)"},
		{"sends 80", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Sent = [2]string{"5", "1.000000005e+09"} }, ""},
		{"sends 81", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Sent = [2]string{"5", "1.012500005e+09"} }, "violated: net(eth0) 81 %, want < 80 % (sending)"},
		{
			"the second of several interfaces", rules("net(eth0)", "< 80%", "net(eth1)", "< 10%"), func(m *exportertest.Machine) {
				m.More = "node_network_receive_bytes_total{device=\"eth1\"} 1\nnode_network_transmit_bytes_total{device=\"eth1\"} 1\nnode_network_speed_bytes{device=\"eth1\"} 1\n"
			}, "",
		},
		{"speed -125000", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Speed = "-125000" }, "cannot: net(eth0): the speed of the link is unknown (-125000), as for virtual interfaces; remove the rule"},
		{"speed 0", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Speed = "0" }, "cannot: net(eth0): the speed of the link is unknown (0), as for virtual interfaces; remove the rule"},
		{"speed absent", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Speed = "" }, "cannot: net(eth0): node_network_speed_bytes is missing"},
		{"speed NaN", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Speed = "NaN" }, "cannot: net(eth0): node_network_speed_bytes is NaN"},
		{"speed too low for what passes", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) { m.Speed = "1000" }, "cannot: net(eth0): 100000 % of the link's speed; the speed is wrong"},
		{"no such interface", rules("net(eth9)", "< 80%"), func(*exportertest.Machine) {}, "cannot: net(eth9): node_network_receive_bytes_total is missing"},
		{"a violated rule wins over one that cannot be judged", rules("net(eth9)", "< 80%", "load1", "< 0"), func(*exportertest.Machine) {}, "violated: load1 0.5, want < 0"},
		{"all that are violated are named", rules("load1", "< 0", "mem_free", "> 60%"), func(*exportertest.Machine) {}, "violated: load1 0.5, want < 0; mem_free 50.0 %, want > 60 %"},
		{"load alone counts cores", rules("load1", "<= cores"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{}, {}} }, "cannot: load1: the page has no cores (node_cpu_seconds_total)"},
		{"cpu without cores", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{}, {}} }, "cannot: cpu: the page has no cores (node_cpu_seconds_total)"},
		{"a core's counter goes back", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle[1][2] = 5 }, "later: cpu: a counter of core 2 went back: the machine was restarted, or another one answers"},
		{"the time at work goes back", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.User[1] = 5 }, "later: cpu: a counter of core 0 went back: the machine was restarted, or another one answers"},
		{"an interface's counter goes back", rules("net(eth0)", "< 80%", "load1", "<= cores"), func(m *exportertest.Machine) { m.Sent[1] = "5" }, "later: net(eth0): a counter went back: the machine or the interface was restarted"},
		{"idle for longer than time passed", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle[1][0] = 1012 }, "later: cpu: core 0 was idle for 12 s in 10s"},
		{"a core came", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle = [2][]float64{{100}, {100.5, 100}} }, "violated: cpu 95 %, want < 90 %"},
		{"cores in the second sample only", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Idle[0] = nil }, "later: cpu: no core is in both samples"},
		{"a core's value is NaN", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.More = "node_cpu_seconds_total{mode=\"idle\",cpu=\"7\"} NaN\n" }, "cannot: cpu: core 7 has NaN seconds of a mode"},
		{"a core is negative", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.More = "node_cpu_seconds_total{mode=\"idle\",cpu=\"7\"} -1\n" }, "cannot: cpu: core 7 has -1 seconds of a mode"},
		{"a core twice", rules("load1", "<= cores"), func(m *exportertest.Machine) { m.More = "node_cpu_seconds_total{mode=\"idle\",cpu=\"0\"} 1\n" }, "cannot: load1: core 0 is on the page twice"},
		{"a core with a silly number", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.More = "node_cpu_seconds_total{mode=\"idle\",cpu=\"4000000000\"} 1\n" }, "cannot: cpu: a core has no number below 8192"},
		{"clock stands still", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Clock[1] = m.Clock[0] }, "stale"},
		{"clock stands still, one sample would do", rules("load1", "< 0"), func(m *exportertest.Machine) { m.Clock[1] = m.Clock[0] }, "stale"},
		{"clock steps", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Clock[1] = "1.7000036e+09" }, "later: cpu: the page's clock moved by 1h0m0s in 10s: the clock was set, or a proxy returns old pages"},
		{"clock goes back", rules("cpu", "< 90%", "load1", "< 0"), func(m *exportertest.Machine) { m.Clock[1] = "1.6e+09" }, "violated: load1 0.5, want < 0"},
		{"no clock, counters move", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Clock = [2]string{} }, ""},
		{"no clock, all busy", rules("cpu", "< 90%"), func(m *exportertest.Machine) { m.Clock, m.Idle[1] = [2]string{}, m.Idle[0] }, "violated: cpu 100 %, want < 90 %"},
		{"no clock, collectors took as long as before", rules("load1", "< 5"), func(m *exportertest.Machine) {
			m.Clock, m.Took = [2]string{}, [2]string{exportertest.Collectors(72, 13, 12), exportertest.Collectors(72, 13, 12)}
		}, "stale"},
		{"no clock, collectors took as long as others before", rules("load1", "< 5"), func(m *exportertest.Machine) {
			m.Clock, m.Took = [2]string{}, [2]string{exportertest.Collectors(72, 13, 12), exportertest.Collectors(72, 12, 13)}
		}, ""},
		{"no clock, collectors came", rules("load1", "< 5"), func(m *exportertest.Machine) { m.Clock, m.Took[1] = [2]string{}, exportertest.Collectors(72, 13, 12) }, ""},
		{"a clock that goes tells more than they do", rules("load1", "< 5"), func(m *exportertest.Machine) {
			m.Took = [2]string{exportertest.Collectors(72, 13, 12), exportertest.Collectors(72, 13, 12)}
		}, ""},
		{"no clock, no collectors, no counters", rules("load1", "< 5"), func(m *exportertest.Machine) { m.Clock = [2]string{} }, ""},
		{"no clock, an interface stands still", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) {
			m.Clock, m.Received[1], m.Sent[1] = [2]string{}, m.Received[0], m.Sent[0]
		}, "stale"},
		{"no clock, an interface stands still, collectors do not", rules("net(eth0)", "< 80%"), func(m *exportertest.Machine) {
			m.Clock, m.Received[1], m.Sent[1] = [2]string{}, m.Received[0], m.Sent[0]
			m.Took = [2]string{exportertest.Collectors(72, 13, 12), exportertest.Collectors(72, 12, 14)}
		}, ""},
		{"no clock, cores stand still", rules("cpu", "< 90%"), func(m *exportertest.Machine) {
			m.Clock, m.Idle[1], m.User[1] = [2]string{}, m.Idle[0], m.User[0]
			m.Took = [2]string{exportertest.Collectors(72, 13, 12), exportertest.Collectors(72, 12, 14)}
		}, "stale"},
		{"a metric as written", rules("node_load15", "< 99"), func(*exportertest.Machine) {}, "violated: node_load15 99, want < 99"},
		{"a metric at its limit", rules("node_load15", "<= 99"), func(*exportertest.Machine) {}, ""},
		{"a metric against cores", rules("node_load15", "<= 24 cores"), func(*exportertest.Machine) {}, "violated: node_load15 99, want <= 24 cores (4)"},
		{"the worst of several series", rules("fs_avail", "> 10"), func(m *exportertest.Machine) {
			m.More = "fs_avail{m=\"a\"} 20\nfs_avail{m=\"b\"} 5\nfs_avail{m=\"c\"} 30\n"
		}, "violated: fs_avail 5, want > 10"},
		{"series by labels", rules(`fs_avail{m!="b"}`, "> 10"), func(m *exportertest.Machine) { m.More = "fs_avail{m=\"a\"} 20\nfs_avail{m=\"b\"} 5\n" }, ""},
		{"one series is NaN", rules("fs_avail", "> 10"), func(m *exportertest.Machine) { m.More = "fs_avail{m=\"a\"} 20\nfs_avail{m=\"b\"} NaN\n" }, "cannot: fs_avail: it is NaN"},
		{"one series twice", rules("fs_avail", "> 10"), func(m *exportertest.Machine) { m.More = "fs_avail{m=\"a\",n=\"b\"} 20\nfs_avail{n=\"b\",m=\"a\"} 30\n" }, "cannot: fs_avail: a series is on the page twice"},
		{"no such series", rules(`fs_avail{m="x"}`, "> 10"), func(m *exportertest.Machine) { m.More = "fs_avail{m=\"a\"} 20\n" }, "cannot: fs_avail{m=\"x\"}: the page has no such series"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := exportertest.QuietMachine()
			c.set(&m)
			e := compiled(t, c.rules)
			first := e.at(t, 0, m.Page(0))
			j := e.Apply(&first.Sample, e.at(t, 10*time.Second, m.Page(1)))
			got := ""
			switch {
			case j.Stale != "":
				got = "stale"
			case j.Violated != "":
				got = "violated: " + j.Violated
			case j.Unusable != "":
				got = "cannot: " + j.Unusable
			case j.Incomplete != "":
				got = "later: " + j.Incomplete
			}
			if got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}
