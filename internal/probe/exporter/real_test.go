package exporter

import (
	"bufio"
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

// The processor time on the pages of a real node_exporter is that of the kernel. The exporter reads the counters at some
// moment of a request, so the kernel's counters before and after each request give a range.
func TestCPUOfRealExporter(t *testing.T) {
	n := peers.StartNodeExporter(t, "127.0.0.1", peers.FreePort(t))
	e := compiled(t, rules("cpu", "< 90%"))
	const path = "/metrics?collect[]=cpu&collect[]=time" // a short request keeps the range narrow
	beforeA := ownIdle(t)
	a := scrape(t, e, n, path)
	afterA := ownIdle(t)
	time.Sleep(time.Second) // real counters change with real time
	beforeB := ownIdle(t)
	b := scrape(t, e, n, path)
	afterB := ownIdle(t)

	got, err := b.cpuPercent(&a.Sample, b.gapSince(&a.Sample))
	if err != nil {
		t.Fatal(err)
	}
	if n := b.activeCores(&a.Sample); n != len(beforeA) {
		t.Fatalf("%d cores, the kernel has %d", n, len(beforeA))
	}
	elapsed := b.At.Sub(a.At).Seconds()
	busy := func(from, to []float64) (percent float64) {
		for i := range from {
			percent += max(0, 100-100*(to[i]-from[i])/elapsed) / float64(len(from))
		}
		return percent
	}
	const tolerance = 5
	if least, most := busy(beforeA, afterB), busy(afterA, beforeB); got < least-tolerance || got > most+tolerance {
		t.Errorf("busy is %.1f%%, but the kernel says between %.1f%% and %.1f%%", got, least, most)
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
