package exporter

import (
	"bufio"
	"math"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// ownIdle returns the seconds that each core of this machine was not busy (idle, iowait and steal), from the kernel.
func ownIdle(t *testing.T) []float64 {
	t.Helper()
	f, err := os.Open("/proc/stat")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var idle []float64
	for s := bufio.NewScanner(f); s.Scan(); {
		words := strings.Fields(s.Text())
		if len(words) > 8 && strings.HasPrefix(words[0], "cpu") && words[0] != "cpu" {
			idle = append(idle, 0)
			for _, i := range []int{4, 5, 8} {
				ticks, err := strconv.ParseFloat(words[i], 64)
				if err != nil {
					t.Fatal(err)
				}
				idle[len(idle)-1] += ticks / 100
			}
		}
	}
	return idle
}

// The processor time on the pages of a real node_exporter is that of the kernel. They are not read at the same moment,
// so there are several tries.
func TestCPUOfRealExporter(t *testing.T) {
	n := peers.StartNodeExporter(t, "127.0.0.1", peers.FreePort(t))
	e, best := compiled(t, rules("cpu", "< 90%")), math.Inf(1)
	for range 10 {
		before := ownIdle(t)
		a := scrape(t, e, n, "/metrics")
		time.Sleep(time.Second) // real counters change with real time
		after := ownIdle(t)
		b := scrape(t, e, n, "/metrics")
		got, err := b.cpuPercent(&a.Sample, b.gapSince(&a.Sample))
		if err != nil {
			t.Logf("once more: %v", err)
			continue
		}
		want, elapsed := 0.0, b.At.Sub(a.At).Seconds()
		for i := range before {
			want += max(0, 100-100*(after[i]-before[i])/elapsed) / float64(len(before))
		}
		if n := b.activeCores(&a.Sample); n != len(before) {
			t.Fatalf("%d cores, the kernel has %d", n, len(before))
		}
		if best = min(best, math.Abs(got-want)); best < 5 {
			break
		}
	}
	if best >= 5 {
		t.Errorf("busy is %.1f points off what the kernel says", best)
	}
}

// Without node_time_seconds, the durations of the collectors tell a new page from an old one.
func TestRealPageWithoutClock(t *testing.T) {
	n := peers.StartNodeExporter(t, "127.0.0.1", peers.FreePort(t))
	page := scrape(t, compiled(t, rules("load1", "< 10000")), n, "/metrics?collect[]=loadavg&collect[]=meminfo&collect[]=stat")
	if page.collectorHash == 0 || page.clock.count != 0 {
		t.Errorf("%+v", page.Sample)
	}
}

func scrape(t *testing.T, e *Rules, n *peers.NodeExporter, path string) *Page {
	t.Helper()
	asked := time.Now()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get("http://" + n.Addr() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, _, err := e.Read(resp.Body, rota.LimitMaxBody, asked)
	if err != nil {
		t.Fatal(err)
	}
	return page
}
