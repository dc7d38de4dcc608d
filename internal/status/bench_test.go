package status_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// large returns 10,000 services with 4 endpoints each. In the first ones an endpoint is down.
func large(tb testing.TB, troubled int) *statustest.Log {
	f := statustest.NewLog()
	spec := &rota.Spec{Vantages: statustest.Vantages}
	var up, down []rota.Verdict
	for i := range 10000 {
		var addrs []string
		for j := range 4 {
			a := netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), byte(j)}).String()
			addrs = append(addrs, a)
			up = append(up, statustest.Verdict(a, rota.Up, ""))
			if i < troubled && j == 0 {
				down = append(down, statustest.Verdict(a, rota.Down, "connect: refused"))
			}
		}
		spec.Services = append(spec.Services, statustest.Service(fmt.Sprintf("s%d.example.org", i), addrs...))
	}
	for _, e := range []state.Event{{Kind: state.EventSpec, Spec: spec}, {Kind: state.EventVerdicts, Verdicts: up}, {Kind: state.EventVerdicts, Verdicts: down}} {
		e.At = statustest.Start
		if _, err := f.Append(tb.Context(), e); err != nil {
			tb.Fatal(err)
		}
	}
	return f
}

func largeSources(tb testing.TB, troubled int) *status.Sources {
	f := large(tb, troubled)
	var rs []*rota.Report
	for _, v := range statustest.Vantages {
		r := &rota.Report{Vantage: v.Name, Seq: 1, At: statustest.Start}
		for _, t := range f.State().Targets() {
			r.Opinions = append(r.Opinions, &rota.Opinion{Target: t.ID, Status: f.State().Verdict(t.ID).Status, Reason: "connect: refused", Since: statustest.Start})
		}
		slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
		rs = append(rs, r)
	}
	return &status.Sources{
		State: f.State, Records: func() []explain.Record { return f.Records(0, 0) },
		Reports: func() []*rota.Report { return rs }, Now: func() time.Time { return statustest.Start },
	}
}

func BenchmarkProblems(b *testing.B) {
	for _, troubled := range []int{0, 20, 10000} {
		b.Run(fmt.Sprintf("%d of 10000 services", troubled), func(b *testing.B) {
			s := largeSources(b, troubled)
			for b.Loop() {
				s.View().Problems()
			}
		})
	}
}
