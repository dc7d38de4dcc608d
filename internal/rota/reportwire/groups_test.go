package reportwire

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/text"
)

// assembleCompact makes a report in the format Compact with a valid header and these fields.
func assembleCompact(table *Table, fields ...any) []byte {
	b := assemble(append([]any{fieldVantage, "x", fieldSeq, 9, fieldTable, table.mark[:]}, fields...)...)
	b[len(packMagic)] = byte(Compact)
	return b
}

// reportWith returns a report with the longest header, with probe times that differ, and with the opinions of a function.
func reportWith(table *Table, opinion func(i int) rota.Opinion) *rota.Report {
	r := &rota.Report{Vantage: strings.Repeat("v", 253), Incarnation: 1<<64 - 1, Seq: 1 << 63, Sent: statetest.Epoch, Abstain: strings.Repeat("a", text.MaxReason)}
	for i, id := range table.Targets() {
		o := opinion(i)
		o.Target = id
		r.Opinions, r.Times = append(r.Opinions, &o), append(r.Times, rota.ProbeTime(1+i%20))
	}
	return r
}

func failedAt(i int, class rota.Class, reason string) rota.Opinion {
	return rota.Opinion{Status: rota.Down, Class: class, Reason: reason, Since: statetest.Epoch.Add(time.Duration(i*7919%100_000) * time.Millisecond).UTC()}
}

// A report on 100,000 targets has at most 64 KiB, and all that decisions use. The cases say how much else arrives.
func TestSizeOfReportsOnManyTargets(t *testing.T) {
	const n = 100_000
	table := testTable(n)
	up := rota.Opinion{Status: rota.Up, Class: rota.ClassOK}
	timeout := func(i int) rota.Opinion { return failedAt(i, rota.ClassTimeout, "connect: not done within 3s") }
	own := func(i int) rota.Opinion {
		return failedAt(i, rota.ClassCertificate, fmt.Sprintf("certificate is for default.example.org, not s%d.example.org", i))
	}
	weighted := func(i int) rota.Opinion {
		return rota.Opinion{Status: rota.Up, Class: rota.ClassOK, Weight: rota.RoundWeight(0, uint8(1+i*7919%100))}
	}
	every := func(k int, some, others func(int) rota.Opinion) func(int) rota.Opinion {
		return func(i int) rota.Opinion {
			if i%k == 0 {
				return some(i)
			}
			return others(i)
		}
	}
	cannotProbe := func(int) rota.Opinion { return rota.Opinion{Class: rota.ClassResource, Reason: "too many open files"} }
	twoStatuses := func(i int) rota.Opinion { return failedAt(i, rota.ClassStatus, fmt.Sprint("status ", 500+i%2)) }
	allUp := func(int) rota.Opinion { return up }
	for _, c := range []struct {
		name                    string
		opinion                 func(i int) rota.Opinion
		classes, reasons, times int // how many arrive at least, of the targets that are not simply up
		probeTimes              bool
	}{
		{"all up", allUp, 0, 0, 0, true},
		{"4,000 down", every(25, timeout, allUp), 4_000, 4_000, 4_000, true},
		{"half down", every(2, timeout, allUp), n / 2, n / 2, 0, true},
		{"all down", timeout, n, n, 0, true},
		{"all down, and 100 with their own reasons", every(1_000, own, timeout), n, n, 100, true},
		{"all down for 30 reasons", func(i int) rota.Opinion { return failedAt(i, rota.ClassStatus, fmt.Sprint("status ", 500+i%30)) }, n, n, 0, false},
		{"all down for 50 reasons", func(i int) rota.Opinion { return failedAt(i, rota.ClassStatus, fmt.Sprint("status ", 500+i%50)) }, n, n * 6 / 10, 0, false},
		{"all down, each with its own reason", own, n, 500, 500, false},
		{"all fail and are still up", func(i int) rota.Opinion { o := timeout(i); o.Status = rota.Up; return o }, n, n, 0, true},
		{"none can be probed", cannotProbe, n, n, 0, true},
		{"2,000 with their own reasons, and 300 cannot be probed", every(50, own, every(333, cannotProbe, allUp)), 2_294, 400, 400, false},
		{"2,000 with their own reasons, and 760 with two others", every(50, own, every(129, twoStatuses, allUp)), 2_760, 400, 400, false},
		{"few have weights, and 4,000 are down", every(25, timeout, every(997, weighted, allUp)), 4_000, 4_000, 4_000, true},
		{"few have weights, and 100 have their own reasons", every(1_000, own, every(997, weighted, allUp)), 100, 100, 100, true},
		{"all have weights", weighted, 0, 0, 0, true},
		{"half down, and the others have weights", every(2, timeout, func(i int) rota.Opinion { return weighted(i / 2) }), n / 2, n / 2, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := reportWith(table, c.opinion)
			b := table.Pack(r)
			got := mustUnpack(t, new(Unpacker), table, b, statetest.Epoch)
			classes, reasons, times := compareOpinions(t, r, got)
			t.Logf("%d bytes with %d classes, %d reasons and %d times", len(b), classes, reasons, times)
			if len(b) > 64<<10 || classes < c.classes || reasons < c.reasons || times < c.times {
				t.Errorf("want at most 64 KiB, and at least %d classes, %d reasons and %d times", c.classes, c.reasons, c.times)
			}
			if c.probeTimes && got.Times == nil {
				t.Error("no probe times")
			}
		})
	}
}

// compareOpinions checks that statuses and weights have arrived, and that nothing else is wrong. It counts the details that have arrived.
func compareOpinions(t *testing.T, sent, got *rota.Report) (classes, reasons, times int) {
	t.Helper()
	for i, want := range sent.Opinions {
		o := got.Opinions[i]
		if o.Status != want.Status || o.Weight != want.Weight {
			t.Fatalf("sent %+v, got %+v", want, o)
		}
		if !hasDetails(want) {
			if hasDetails(o) {
				t.Fatalf("sent %+v, got %+v", want, o)
			}
			continue
		}
		if o.Class == want.Class {
			classes++
		} else if o.Class != rota.ClassNone && o.Class != rota.ClassOK {
			t.Fatalf("another class: sent %+v, got %+v", want, o)
		}
		if o.Reason == want.Reason {
			reasons++
		} else if !slices.Contains([]string{rota.NotToldReason, rota.NotProbedReason, ""}, o.Reason) {
			t.Fatalf("another reason: sent %+v, got %+v", want, o)
		}
		if o.Since.IsZero() {
			continue
		}
		if times++; !o.Since.Equal(want.Since) {
			t.Fatalf("another time: sent %+v, got %+v", want, o)
		}
	}
	return classes, reasons, times
}

func TestRandomReportsOnManyTargets(t *testing.T) {
	testhelp.Long(t)
	rng := rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{largeTable + 1, 99_999, 150_001} {
		table := testTable(n)
		var u Unpacker
		for range 8 {
			share, weights, reasons, long := rng.Float64()*rng.Float64(), rng.IntN(21), 1+rng.IntN(1<<rng.IntN(12)), strings.Repeat("x", rng.IntN(190))
			weightEvery := 1 << rng.IntN(6)
			r := reportWith(table, func(i int) rota.Opinion {
				o := rota.Opinion{Status: rota.Up, Class: rota.ClassOK}
				if rng.Float64() < share {
					k := rng.IntN(reasons)
					o = failedAt(i, classes[2+k%(len(classes)-2)], fmt.Sprint(k, long))
					o.Status = rota.Status(rng.IntN(4))
				}
				if o.Status == rota.Up && i%weightEvery == 0 {
					o.Weight = uint8(weightStep * rng.IntN(weights+1))
				}
				return o
			})
			b := table.Pack(r)
			if len(b) > compactLimit(n) {
				t.Fatalf("%d bytes for %d targets", len(b), n)
			}
			alone := mustUnpack(t, new(Unpacker), table, b, statetest.Epoch)
			compareOpinions(t, r, alone)
			for i, o := range mustUnpack(t, &u, table, b, statetest.Epoch).Opinions {
				if x := alone.Opinions[i]; o.Status != x.Status || o.Weight != x.Weight || o.Class != x.Class || o.Reason != x.Reason {
					t.Fatalf("read after another: %+v\nread alone: %+v", o, x)
				}
			}
			r.Seq, r.Times = 1, nil
			first, _ := parsePacked(b)
			if again, _ := parsePacked(table.Pack(r)); !bytes.Equal(first.body, again.body) {
				t.Fatal("equal opinions have different bytes")
			}
		}
	}
}

// packAs packs a report on a large table in either format.
func packAs(table *Table, r *rota.Report, format Format) []byte {
	if format == Plain {
		return table.pack(r, Plain, MaxPacked)
	}
	return table.Pack(r)
}

// With few failures both formats say the same, also about targets without an opinion, and a receiver may get them in any order.
func TestFormatsOfReportsSayTheSame(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	table := testTable(largeTable + 3)
	var u Unpacker
	for _, format := range []Format{Plain, Compact, Plain, Compact} {
		r := randomReport(rng, table, 0.02)
		b := packAs(table, r, format)
		if got := Format(b[len(packMagic)]); got != format {
			t.Errorf("the report has format %d, want %d", got, format)
		}
		same(t, table, r, mustUnpack(t, &u, table, b, statetest.Epoch))
	}
	small := testTable(largeTable)
	if b := small.Pack(statetest.UpReport(small.Targets())); Format(b[len(packMagic)]) != Plain {
		t.Error("a small table has the compact format")
	}
}

// A target of a group has no time in the report. The receiver uses the time at which it first saw the status, and does not invent one.
func TestSinceInGroups(t *testing.T) {
	table := testTable(100_000)
	downUpTo := func(n int) []byte {
		return table.Pack(reportWith(table, func(i int) rota.Opinion {
			if i < n {
				return failedAt(i, rota.ClassTimeout, "no answer")
			}
			return rota.Opinion{Status: rota.Up, Class: rota.ClassOK}
		}))
	}
	var u Unpacker
	few := mustUnpack(t, &u, table, downUpTo(10), statetest.Epoch.Add(time.Minute))
	half := mustUnpack(t, &u, table, downUpTo(50_000), statetest.Epoch.Add(2*time.Minute))
	all := mustUnpack(t, &u, table, downUpTo(100_000), statetest.Epoch.Add(3*time.Minute))
	if all.Opinions[3] != few.Opinions[3] || all.Opinions[20] != half.Opinions[20] {
		t.Errorf("opinions have changed: %+v, %+v", all.Opinions[3], all.Opinions[20])
	}
	if a, b := all.Opinions[20].Since.Sub(statetest.Epoch), all.Opinions[60_000].Since.Sub(statetest.Epoch); a != 2*time.Minute || b != 3*time.Minute {
		t.Errorf("down after %v and %v, want 2m and 3m", a, b)
	}
	if o := mustUnpack(t, new(Unpacker), table, downUpTo(100_000), statetest.Epoch).Opinions[0]; !o.Since.IsZero() || o.Reason != "no answer" {
		t.Errorf("a new leader got %+v", o)
	}
}

// If a report has little room for probe times, their parts are smaller, and all arrive.
func TestProbeTimesBesideManyWeights(t *testing.T) {
	table := testTable(100_000)
	r := reportWith(table, func(i int) rota.Opinion {
		return rota.Opinion{Status: rota.Up, Weight: uint8(weightStep * (i % 21))}
	})
	var u Unpacker
	for range len(r.Times) / minTimesInReport {
		r.Seq++
		if slices.Equal(mustUnpack(t, &u, table, table.Pack(r), statetest.Epoch).Times, r.Times) {
			return
		}
	}
	t.Error("not all probe times have arrived")
}

func TestInvalidGroups(t *testing.T) {
	table := testTable(3)
	three := uv(1, 0, 0, 2, 0, 0, 3, 0, 0)
	if r := mustUnpack(t, new(Unpacker), table, assembleCompact(table, fieldGroups, three, fieldGroupNumbers, []byte{0b00_01_10}), statetest.Epoch); r.Opinions[0].Status != rota.Draining {
		t.Fatalf("got %+v", r.Opinions[0])
	}
	for name, fields := range map[string][]any{
		"statuses instead of groups": {fieldStatus, []byte{0}},
		"no numbers":                 {fieldGroups, uv(1, 0, 0)},
		"no group":                   {fieldGroups, "", fieldGroupNumbers, ""},
		"an incomplete group":        {fieldGroups, uv(1, 0), fieldGroupNumbers, ""},
		"an unknown status":          {fieldGroups, uv(4, 0, 0), fieldGroupNumbers, ""},
		"a weight above 100":         {fieldGroups, uv(1, 101, 0), fieldGroupNumbers, ""},
		"an unknown reason":          {fieldGroups, uv(2, 0, 1), fieldGroupNumbers, ""},
		"too many groups":            {fieldGroups, make([]byte, 3*257), fieldGroupNumbers, make([]byte, 4)},
		"too few numbers":            {fieldGroups, three, fieldGroupNumbers, ""},
		"too many numbers":           {fieldGroups, three, fieldGroupNumbers, []byte{0, 0}},
		"a number without a group":   {fieldGroups, three, fieldGroupNumbers, []byte{3}},
	} {
		if _, err := new(Unpacker).Unpack(table, assembleCompact(table, fields...), statetest.Epoch); !errors.Is(err, ErrReport) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// weightStep is the difference between two results of rota.RoundWeight.
const weightStep = 5
