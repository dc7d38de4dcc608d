package rota

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/testutil/property"
)

// Compares ChangedOpinions with a simple implementation.
func TestMovedReports(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		a, b := &Report{Vantage: "a"}, &Report{Vantage: "a"}
		want := []TargetID{}
		if rapid.IntRange(0, 4).Draw(t, "abstain") == 0 {
			b.Abstain = "uplink lost"
		}
		for i := range 20 {
			id := TargetID(fmt.Sprintf("%02d", i))
			o := &Opinion{Target: id, Status: Up}
			kind := rapid.IntRange(0, 5).Draw(t, "what happened")
			if kind != 0 && kind != 1 {
				a.Opinions = append(a.Opinions, o)
			}
			switch kind {
			case 1, 2: // new, or with another reason
				b.Opinions = append(b.Opinions, &Opinion{Target: id, Status: Up, Reason: "new"})
			case 3: // an equal copy
				c := *o
				b.Opinions = append(b.Opinions, &c)
			case 4:
				b.Opinions = append(b.Opinions, o)
			}
			if kind == 1 || kind == 2 || kind == 5 || kind != 0 && b.Abstain != "" {
				want = append(want, id)
			}
		}
		if got := ChangedOpinions(a, b); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestReportValidate(t *testing.T) {
	for name, tt := range map[string]struct {
		report Report
		ok     bool
	}{
		"fine":         {Report{Vantage: "a", Opinions: []*Opinion{{Target: "x"}, {Target: "y"}}}, true},
		"empty":        {Report{Vantage: "a"}, true},
		"nobody's":     {Report{}, false},
		"missing":      {Report{Vantage: "a", Opinions: []*Opinion{nil}}, false},
		"out of order": {Report{Vantage: "a", Opinions: []*Opinion{{Target: "y"}, {Target: "x"}}}, false},
		"twice":        {Report{Vantage: "a", Opinions: []*Opinion{{Target: "x"}, {Target: "x"}}}, false},
	} {
		if err := tt.report.Validate(); (err == nil) != tt.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A new report with 100,000 unchanged opinions. Goal: at most 100 µs.
func BenchmarkMovedUnchanged100k(b *testing.B) {
	last := &Report{Vantage: "a"}
	for i := range 100_000 {
		last.Opinions = append(last.Opinions, &Opinion{Target: TargetID(fmt.Sprintf("%06d", i)), Status: Up})
	}
	next := &Report{Vantage: "a", Opinions: append([]*Opinion(nil), last.Opinions...)}
	b.ReportAllocs()
	for b.Loop() {
		if len(ChangedOpinions(last, next)) != 0 {
			b.Fatal("moved")
		}
	}
}

// epoch is the time at which every scenario begins.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
