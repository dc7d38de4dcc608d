package exporter

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// core is the time of one core in seconds (node_cpu_seconds_total).
type core struct {
	idle    float64 // NaN: the page has no such core
	waiting float64 // iowait and steal: idle while a disk was busy, or not run by the hypervisor
	busy    float64 // all other modes; NaN: the page has none of them
}

var noCore = core{idle: math.NaN(), busy: math.NaN()}

func (c core) exists() bool { return !math.IsNaN(c.idle) }

// addCore adds one series of node_cpu_seconds_total.
func (r *Page) addCore(labels []label, v float64) {
	var cpu, mode []byte
	for _, l := range labels {
		switch string(l.name) {
		case "cpu":
			cpu = l.value
		case "mode":
			mode = l.value
		}
	}
	n, err := strconv.ParseUint(string(cpu), 10, 32)
	switch {
	case err != nil || n >= maxCores:
		r.cpuProblem = fmt.Sprintf("a core has no number below %d", maxCores)
		return
	case math.IsNaN(v) || math.IsInf(v, 0) || v < 0:
		r.cpuProblem = fmt.Sprintf("core %d has %g seconds of a mode", n, v)
		return
	}
	for uint64(len(r.cores)) <= n {
		r.cores = append(r.cores, noCore)
	}
	c := &r.cores[n]
	switch string(mode) {
	case "idle":
		if c.exists() {
			r.cpuProblem = fmt.Sprintf("core %d is on the page twice", n)
			return
		}
		c.idle = v
	case "iowait", "steal":
		c.waiting += v
	default:
		if math.IsNaN(c.busy) {
			c.busy = 0
		}
		c.busy += v
	}
}

func (s *Sample) hasCores() bool {
	for _, c := range s.cores {
		if c.exists() {
			return true
		}
	}
	return false
}

// activeCores counts the cores in use. Cores that are offline, or that lxcfs hides from a container, stay on the page,
// but their counters do not change. Without an earlier sample, a core whose counters are all 0 is not in use. If no
// core is in use, all are counted.
func (s *Sample) activeCores(last *Sample) int {
	all, run := 0, 0
	for n, c := range s.cores {
		if !c.exists() {
			continue
		}
		all++
		was := core{}
		if last != nil && s.At.Sub(last.At) >= MinSampleGap && n < len(last.cores) {
			was = last.cores[n]
		}
		if c != was { // always true if the page has only idle times: worked is NaN then
			run++
		}
	}
	if run == 0 {
		return all
	}
	return run
}

// cpuPercent returns how busy the active cores were between two samples, in percent. As in node_exporter's own rules
// (instance:node_cpu_utilisation), iowait and steal are not busy.
func (s *Sample) cpuPercent(last *Sample, gap sampleGap) (float64, error) {
	const restarted = "went back: the machine was restarted, or another one answers"
	if gap.err != nil {
		return 0, gap.err
	}
	total, cores, still := 0.0, 0, 0
	for n := range min(len(s.cores), len(last.cores)) {
		is, was := s.cores[n], last.cores[n]
		idle := is.idle - was.idle
		switch {
		case math.IsNaN(idle):
			continue
		case idle < 0 || is.busy < was.busy:
			return 0, needsSample("a counter of core %d %s", n, restarted)
		case idle > (gap.length + clockTolerance(gap.length)).Seconds():
			return 0, needsSample("core %d was idle for %.3g s in %v", n, idle, gap.length.Round(time.Millisecond))
		case is == was:
			still++
			continue
		}
		waited := max(0, is.waiting-was.waiting) // on Linux iowait may decrease (proc_stat(5))
		total += max(0, 100-100*(idle+waited)/gap.length.Seconds())
		cores++
	}
	switch {
	case cores > 0:
		return total / float64(cores), nil
	case still > 0:
		return 0, needsSample("no core's counters have moved in %v", gap.length.Round(time.Millisecond))
	}
	return 0, needsSample("no core is in both samples")
}
