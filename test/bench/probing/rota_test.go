//go:build linux

package probing

import (
	"context"
	"crypto/x509"
	"net/netip"
	"os"
	"runtime"
	"runtime/metrics"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/memory"
)

// job tells rota's process to check the first Targets addresses. The zero job only asks for the progress.
type job struct {
	Targets int
	Check   rota.Check
	Roots   string // PEM
}

// progress is the state of rota's process.
type progress struct {
	Up, Down, Unknown uint64 // number of probes with this result
	Reason            string // reason of an opinion that is not up; empty: all are up
	InFlight          int
	Lateness          rota.Histogram // of the check's kind
	Goroutines        int
	Descriptors       int
	Live              uint64  // live heap after the last garbage collection, in bytes
	Collecting        float64 // processor time of garbage collections, in seconds
	Stops             uint64
}

// address returns the address of target n.
func address(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, byte(1 + n/62500), byte(n / 250 % 250), byte(1 + n%250)})
}

// runRota is a process with only rota's prober. Its garbage collector has the same settings as in rota.
func runRota() {
	go memory.KeepSmall(context.Background())
	var p *probe.Prober
	answerer(func(j job) progress {
		if j.Targets > 0 {
			p = start(j)
		}
		if p == nil {
			return progress{}
		}
		return look(p)
	})
}

func start(j job) *probe.Prober {
	o := probe.Options{Vantage: "bench"}
	if j.Roots != "" {
		o.Roots = x509.NewCertPool()
		o.Roots.AppendCertsFromPEM([]byte(j.Roots))
	}
	p := probe.New(o)
	ts := make([]rota.Target, j.Targets)
	for i := range ts {
		ts[i] = rota.NewTarget(address(i), j.Check)
	}
	p.Set(ts)
	go func() { _ = p.Run(context.Background()) }() // ends with the process
	return p
}

func look(p *probe.Prober) progress {
	s := p.Stats()
	out := progress{InFlight: s.InFlight, Stops: s.Pauses, Goroutines: runtime.NumGoroutine()}
	for _, k := range s.Kinds {
		out.Lateness = k.Lateness
		for _, r := range k.Results {
			switch r.Status {
			case rota.Up:
				out.Up += r.Count
			case rota.Down:
				out.Down += r.Count
			default:
				out.Unknown += r.Count
			}
		}
	}
	for _, o := range p.Report().Opinions {
		if o.Status != rota.Up {
			out.Reason = o.Reason
			break
		}
	}
	if fds, err := os.ReadDir("/proc/self/fd"); err == nil {
		out.Descriptors = len(fds)
	}
	memory := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/cpu/classes/gc/total:cpu-seconds"}}
	metrics.Read(memory)
	out.Live, out.Collecting = memory[0].Value.Uint64(), memory[1].Value.Float64()
	return out
}
