//go:build linux

package answers

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// BenchmarkSigned compares rota's signed answers with its unsigned ones and with Knot's signed ones, and measures what it costs to sign all names.
func BenchmarkSigned(b *testing.B) {
	for range b.N {
		for _, names := range namesToMeasure(b) {
			compareSigned(b, names)
		}
	}
}

// measured is a server of BenchmarkSigned.
type measured struct {
	kind    kind
	machine *machine
	server  *server
}

func compareSigned(b *testing.B, names int) {
	w, last := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0), fmt.Sprint(runtime.NumCPU()-1)
	defer w.Flush()
	fmt.Fprintf(w, "\n%d names, start\ts of a processor\tbytes a name\thighest p99 µs at 1000/s\tlost\twrong\n", names)
	var all []measured
	for _, x := range []measured{
		{kind: kind{"rota", (*machine).rota}, machine: &machine{b: b, report: filepath.Join(b.TempDir(), "report")}},
		{kind: kind{"rota signed", (*machine).rota}, machine: &machine{b: b, report: filepath.Join(b.TempDir(), "report"), signed: true}},
		{kind: kind{"Knot signed", (*machine).knot}, machine: &machine{b: b, signed: true}},
	} {
		if x.server = x.machine.start(x.kind, names, 1, "0"); x.server == nil {
			continue
		}
		defer x.server.end()
		if all = append(all, x); x.machine.report != "" {
			r, o := x.askUntilPrepared(names, last)
			fmt.Fprintf(w, "%s\t%.1f\t%d\t%d\t%d\t%d\n", x.kind.name, r.Used.Seconds(), r.Heap/uint64(names), o.P99.Microseconds(), o.Lost, o.Wrong)
		}
	}
	for _, negative := range []string{"", noData, noName} {
		results := make([]result, len(all))
		for range *rounds {
			for i, x := range all {
				r, before := &results[i], x.server.used(b)
				o := x.machine.load(job{Address: x.server.address, Names: names, For: *measure, DO: true, Signed: x.machine.signed, Negative: negative}, last)
				r.cost = append(r.cost, float64((x.server.used(b)-before).Microseconds())/float64(o.Answers))
				r.rate = append(r.rate, float64(o.Answers)/measure.Seconds())
				r.lost, r.wrong = r.lost+o.Lost, r.wrong+o.Wrong
			}
		}
		fmt.Fprintf(w, "\n%d names, %s\tanswers/s\t× rota\tµs of a processor\tlost\twrong\n", names, cmp.Or(negative, "addresses"))
		for i, r := range results {
			fmt.Fprintf(w, "%s\t%.0f\t%.2f\t%.2f\t%d\t%d\n", all[i].kind.name, median(r.rate), median(r.rate)/median(results[0].rate), median(r.cost), r.lost, r.wrong)
		}
	}
}

// askUntilPrepared sends queries until rota has written its report.
func (x measured) askUntilPrepared(names int, processors string) (r startReport, sum outcome) {
	for {
		o := x.machine.load(job{Address: x.server.address, Names: names, For: 4 * *measure, Rate: 1000, DO: true, Signed: x.machine.signed}, processors)
		sum.P99, sum.Lost, sum.Wrong = max(sum.P99, o.P99), sum.Lost+o.Lost, sum.Wrong+o.Wrong
		if text, err := os.ReadFile(x.machine.report); err == nil && json.Unmarshal(text, &r) == nil {
			return r, sum
		}
	}
}

// startReport says what rota's process has needed to prepare all answers.
type startReport struct {
	Used time.Duration
	Heap uint64
}

// reportStart writes the startReport when all answers are prepared.
func reportStart(s *nameserver.Server, begun time.Duration, path string) {
	for s.Stats().Signing {
		time.Sleep(50 * time.Millisecond)
	}
	used := processorTime() - begun
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	text, _ := json.Marshal(startReport{used, m.HeapAlloc}) // numbers cannot fail
	if err := os.WriteFile(path, text, 0o600); err != nil {
		panic(err)
	}
}

func processorTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// withKey returns the state in which a new key signs the zone.
func withKey(st *state.State, zone nameserver.Zone) (*state.State, nameserver.PrivateKeys) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), nil)
	if err != nil {
		panic(err)
	}
	point, _ := key.PublicKey.Bytes() // a new key is valid
	policy := &rota.DNSSECPolicy{Algorithm: dns.ECDSAP256SHA256, PublicKey: base64.StdEncoding.EncodeToString(point[1:])}
	for _, e := range []state.Event{
		{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}},
		{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: []rota.StaticZone{{Name: zone.Name, Hash: zone.Hash, DNSSEC: policy}}}},
	} {
		e.Index, e.At = st.Index()+1, time.Now()
		if st, err = st.Apply(e); err != nil {
			panic(err)
		}
	}
	return st, func([]byte) crypto.Signer { return key }
}
