package reportwire

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// timedReport returns a random report with probe times, of which many neighbours are equal.
func timedReport(rng *rand.Rand, table *Table) *rota.Report {
	r := randomReport(rng, table, 0.1)
	last := rota.ProbeTime(0)
	for range rng.IntN(len(r.Opinions) + 1) {
		if rng.IntN(3) == 0 {
			last = rota.ProbeTime(rng.IntN(int(rota.MaxProbeTime) + 1))
		}
		r.Times = append(r.Times, last)
	}
	return r
}

// rota.ProbeTime returns how long probes of a target take.
func probeTimeIn(r *rota.Report, t rota.TargetID) rota.ProbeTime {
	_, took := r.Find(t)
	return took
}

func TestProbeTimesArriveWhole(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{0, 1, 2, 5, 100, 1000} {
		table := testTable(n)
		var u Unpacker
		var before *rota.Report
		for range 50 {
			r := timedReport(rng, table)
			got := mustUnpack(t, &u, table, table.Pack(r), statetest.Epoch)
			same(t, table, r, got)
			var changed []rota.TargetID
			for _, id := range table.Targets() {
				if probeTimeIn(got, id) != probeTimeIn(r, id) {
					t.Fatalf("%s takes %v, sent was %v", id, probeTimeIn(got, id).Duration(), probeTimeIn(r, id).Duration())
				}
				if before == nil && probeTimeIn(r, id) != 0 || before != nil && probeTimeIn(before, id) != probeTimeIn(r, id) {
					changed = append(changed, id)
				}
			}
			if x := rota.ChangedTimes(before, got); !slices.Equal(x, changed) {
				t.Fatalf("changed times %v, want %v", x, changed)
			}
			before = got
		}
	}
}

// Nodes of a cluster are upgraded one by one: a version that does not know the times must read the same opinions, and its own reports must
// still be accepted.
func TestProbeTimesAreOptional(t *testing.T) {
	table := testTable(1000)
	timed := statetest.UpReport(table.Targets())
	plain := *timed
	timed.Times = slices.Repeat([]rota.ProbeTime{9, 12}, 500)
	with, without := table.Pack(timed), table.Pack(&plain)
	at := slices.Index(with, fieldTimes)
	size, n := binary.Uvarint(with[at+1:])
	if got := slices.Delete(slices.Clone(with), at, at+1+n+int(size)); !slices.Equal(got, without) {
		t.Error("the times change other parts of the report")
	}
	if len(with)-len(without) > 1000+8 {
		t.Errorf("the times of 1000 targets need %d bytes", len(with)-len(without))
	}
	var u Unpacker
	first := mustUnpack(t, &u, table, with, statetest.Epoch)
	second := mustUnpack(t, &u, table, without, statetest.Epoch)
	if second.Times != nil || &second.Opinions[0] != &first.Opinions[0] {
		t.Error("only the times are missing, but other opinions arrived")
	}
	timed.Times = slices.Repeat([]rota.ProbeTime{9}, 1000)
	if more := len(table.Pack(timed)) - len(without); more > 8 {
		t.Errorf("1000 equal times need %d bytes", more)
	}
}

func TestInvalidProbeTimes(t *testing.T) {
	table := testTable(3)
	r := statetest.UpReport(table.Targets())
	r.Times = []rota.ProbeTime{1, 2, 3}
	good := table.Pack(r)
	at := slices.Index(good, fieldTimes) + 2
	for name, change := range map[string]func(b []byte){
		"too many":   func(b []byte) { b[at], b[at+1] = 1|moreTimes, 2 },
		"incomplete": func(b []byte) { b[at+2] |= moreTimes },
	} {
		b := slices.Clone(good)
		change(b)
		if _, err := new(Unpacker).Unpack(table, b, statetest.Epoch); !errors.Is(err, ErrReport) {
			t.Errorf("%s: %v", name, err)
		}
	}
	later := slices.Clone(good)
	later[at] = 100
	if got := mustUnpack(t, new(Unpacker), table, later, statetest.Epoch); got.Times[0] != rota.MaxProbeTime {
		t.Errorf("a value of a later version became %d", got.Times[0])
	}
}

// Real probe times differ from target to target. Those of a large table arrive in several reports, which stay small.
func TestProbeTimesOfManyTargets(t *testing.T) {
	const targets, parts = 100_000, 5
	rng := rand.New(rand.NewPCG(5, 6))
	table := testTable(targets)
	r := statetest.UpReport(table.Targets())
	for i, id := range table.Targets() {
		r.Times = append(r.Times, rota.ProbeTime(1+rng.IntN(int(rota.MaxProbeTime))))
		if i%50 == 0 {
			r.Opinions[i] = &rota.Opinion{Target: id, Status: rota.Down, Class: rota.ClassTimeout, Reason: "no answer within 3s", Since: statetest.Epoch.Add(time.Duration(rng.IntN(1000)) * time.Minute)}
		}
	}
	var u Unpacker
	send := func(table *Table) *rota.Report {
		r.Seq++
		b := table.Pack(r)
		if len(b) > 64<<10 {
			t.Errorf("report %d has %d bytes", r.Seq, len(b))
		}
		return mustUnpack(t, &u, table, b, statetest.Epoch)
	}
	for range parts {
		send(table)
	}
	got := u.Last()
	if !slices.Equal(got.Times, r.Times) {
		t.Fatalf("not all times have arrived after %d reports", parts)
	}
	if again := send(table); &again.Times[0] != &got.Times[0] {
		t.Error("unchanged times were copied")
	}
	kept := slices.Clone(got.Times)
	r.Times = slices.Repeat([]rota.ProbeTime{7}, targets)
	send(table)
	if !slices.Equal(got.Times, kept) {
		t.Error("a later report has changed the times of an earlier one")
	}
	r.Times = kept
	for range parts {
		send(table)
	}
	smaller := NewTable(table.Targets()[10:])
	if got := send(smaller); !slices.Equal(got.Times, r.Times[10:]) {
		t.Error("with another table, targets lose their times or get those of others")
	}
	late := mustUnpack(t, &u, smaller, smaller.Pack(r), statetest.Epoch.Add(time.Hour))
	if known := len(slices.DeleteFunc(slices.Clone(late.Times), func(x rota.ProbeTime) bool { return x == 0 })); known == 0 || known > timesInReport {
		t.Errorf("after a long pause %d times are known, want only those of the new report", known)
	}
}

func TestInvalidPartOfProbeTimes(t *testing.T) {
	for name, payload := range map[string][]byte{
		"no count": {1}, "begins beyond the table": {4, 0}, "ends beyond the table": {2, 2}, "more times than the count": {0, 1, 9, 10},
		"a number that is too large": slices.Repeat([]byte{0xff}, 11),
	} {
		if _, err := (&packed{times: payload, some: true}).readTimes(3, nil); !errors.Is(err, ErrReport) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
