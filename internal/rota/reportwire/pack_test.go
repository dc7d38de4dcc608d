package reportwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/util/text"
)

func testTable(n int) *Table {
	ids := make([]rota.TargetID, n)
	for i := range ids {
		ids[i] = rota.TargetID(fmt.Sprintf("http://10.%d.%d.%d:80/health", i>>16, i>>8&255, i&255))
	}
	return NewTable(ids)
}

func mustUnpack(t testing.TB, u *Unpacker, table *Table, b []byte, at time.Time) *rota.Report {
	t.Helper()
	r, err := u.Unpack(table, b, at)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	return r
}

// randomReport returns a report with all kinds of opinions, also on targets outside the table.
func randomReport(rng *rand.Rand, table *Table, share float64) *rota.Report {
	r := &rota.Report{Vantage: "ams1", Incarnation: rng.Uint64(), Seq: 1 + rng.Uint64N(1<<40), Sent: statetest.Epoch.Add(time.Duration(rng.Int64N(1e15))).Truncate(time.Millisecond)}
	if rng.Float64() < 0.2 {
		r.Abstain = "its uplink is cut"
	}
	for i, id := range table.Targets() {
		o := &rota.Opinion{Target: id, Status: rota.Up, Class: rota.ClassOK}
		if rng.Float64() < share {
			o.Status = rota.Status(rng.IntN(4))
			o.Class = classes[rng.IntN(len(classes))]
			o.Reason = fmt.Sprintf("reason %d", rng.IntN(20))
			if rng.IntN(4) > 0 {
				o.Since = statetest.Epoch.Add(time.Duration(rng.Int64N(1e16)) - 5e15).Truncate(time.Millisecond).UTC()
			}
		}
		if o.Status == rota.Up && rng.IntN(3) == 0 {
			o.Weight = uint8(1 + rng.IntN(100))
		}
		switch rng.IntN(50) {
		case 0:
			continue // no opinion yet
		case 1:
			r.Opinions = append(r.Opinions, &rota.Opinion{Target: id[:len(id)-1], Status: rota.Down, Reason: "not in the table"})
		}
		r.Opinions = append(r.Opinions, o)
		_ = i
	}
	slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
	return r
}

// same compares a report with the received one, without the details that are not sent for targets that are up.
func same(t *testing.T, table *Table, sent, got *rota.Report) {
	t.Helper()
	if got.Vantage != sent.Vantage || got.Incarnation != sent.Incarnation || got.Seq != sent.Seq || !got.Sent.Equal(sent.Sent) || got.Abstain != sent.Abstain {
		t.Fatalf("sent %+v\n got %+v", sent, got)
	}
	if len(got.Opinions) != len(table.Targets()) {
		t.Fatalf("%d opinions of %d targets", len(got.Opinions), len(table.Targets()))
	}
	for i, id := range table.Targets() {
		o, want := got.Opinions[i], sent.Opinion(id)
		switch {
		case o.Target != id:
			t.Fatalf("opinion %d is of %s", i, o.Target)
		case want == nil:
			if o.Status != rota.Unknown || o.Reason != rota.NotProbedReason {
				t.Fatalf("of nothing came %+v", o)
			}
		case want.Status == rota.Up && (want.Class == rota.ClassOK || want.Class == rota.ClassNone):
			if o.Status != rota.Up || o.Class != rota.ClassOK || o.Reason != "" || o.Weight != want.Weight {
				t.Fatalf("sent %+v, got %+v", want, o)
			}
		case *o != *want:
			t.Fatalf("sent %+v, got %+v", want, o)
		}
	}
}

func TestPackedReportsArriveWhole(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 2, 3, 4, 5, 31, 32, 33, 100, 1000} {
		table := testTable(n)
		var u Unpacker
		for range 50 {
			r := randomReport(rng, table, rng.Float64())
			b := table.Pack(r)
			same(t, table, r, mustUnpack(t, new(Unpacker), table, b, statetest.Epoch))
			// The result is the same if other reports were read before.
			same(t, table, r, mustUnpack(t, &u, table, b, statetest.Epoch))
		}
	}
}

// Unchanged opinions keep their pointers, so comparing two reports is fast.
func TestEqualOpinionsKeepTheirPointers(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	table := testTable(1000)
	var u Unpacker
	r := randomReport(rng, table, 0.3)
	last := mustUnpack(t, &u, table, table.Pack(r), statetest.Epoch)
	for range 100 {
		next := *r
		next.Seq++
		next.Opinions = slices.Clone(r.Opinions)
		moved := map[rota.TargetID]bool{}
		for range rng.IntN(5) {
			k := rng.IntN(len(next.Opinions))
			o := *next.Opinions[k]
			if o.Status == rota.Up && rng.IntN(2) == 0 {
				o.Weight = 1 + o.Weight%100
			} else {
				o.Status, o.Class, o.Reason, o.Weight = rota.Down, rota.ClassTimeout, fmt.Sprint(rng.Int()), 0
			}
			next.Opinions[k] = &o
			moved[o.Target] = true
		}
		got := mustUnpack(t, &u, table, table.Pack(&next), statetest.Epoch.Add(time.Minute))
		same(t, table, &next, got)
		for i, o := range got.Opinions {
			if (o != last.Opinions[i]) != moved[o.Target] {
				t.Fatalf("%+v after %+v, moved: %v", o, last.Opinions[i], moved[o.Target])
			}
		}
		if len(moved) == 0 && len(got.Opinions) > 0 && &got.Opinions[0] != &last.Opinions[0] {
			t.Fatal("another list although nothing moved")
		}
		r, last = &next, got
	}
}

// A report does not say since when a target is up. The receiver knows it if the target was down before.
func TestUpSince(t *testing.T) {
	table := testTable(2)
	var u Unpacker
	say := func(at time.Duration, s rota.Status) *rota.Opinion {
		r := &rota.Report{Vantage: "a", Seq: 1, Opinions: []*rota.Opinion{{Target: table.ids[0], Status: s, Class: rota.ClassOK, Since: statetest.Epoch.Add(at - time.Second)}}}
		return mustUnpack(t, &u, table, table.Pack(r), statetest.Epoch.Add(at)).Opinions[0]
	}
	if o := say(0, rota.Up); !o.Since.IsZero() || o != &table.plain[0] {
		t.Errorf("up from the start: %+v", o)
	}
	if o := say(time.Minute, rota.Down); !o.Since.Equal(statetest.Epoch.Add(59 * time.Second)) {
		t.Errorf("down: %+v", o)
	}
	for _, later := range []time.Duration{2, 3} {
		if o := say(later*time.Minute, rota.Up); !o.Since.Equal(statetest.Epoch.Add(2 * time.Minute)) {
			t.Errorf("up again: %+v", o)
		}
	}
}

// The leader's own report is not packed. It leads to the same verdicts as a packed one.
func TestUnpackedReportsGiveTheSameVerdicts(t *testing.T) {
	var spec rota.Spec
	for i := range 50 {
		spec.Services = append(spec.Services, rota.Service{Name: rota.Name(fmt.Sprintf("s%d.example.org.", i)), Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{
			{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: 1, Checks: []rota.Use{{Check: new(asking("/"))}}},
		}})
	}
	spec.Vantages = []rota.Vantage{{Name: "ams1"}}
	s, err := (&state.State{}).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	rng, table := rand.New(rand.NewPCG(7, 8)), TableOfSet(s.TargetSet(), nil)
	var u Unpacker
	for i := range 200 {
		at := statetest.Epoch.Add(time.Duration(i) * time.Second)
		r := randomReport(rng, table, 0.3)
		r.At = at
		for _, o := range r.Opinions {
			if rota.PlainlyUp(o.Status, o.Class) {
				o.Class, o.Reason, o.Since = rota.ClassOK, "status 200", at // a packed report has only the class
			}
		}
		packed := mustUnpack(t, &u, table, table.Pack(r), at)
		got, want := leader.NewBallot(s, []*rota.Report{r}, at).Judge(table.Targets()), leader.NewBallot(s, []*rota.Report{packed}, at).Judge(table.Targets())
		if id := table.Targets()[i%len(table.Targets())]; !reflect.DeepEqual(withoutTimesOfSuccess(leader.NewBallot(s, []*rota.Report{r}, at).Votes(id)), withoutTimesOfSuccess(leader.NewBallot(s, []*rota.Report{packed}, at).Votes(id))) {
			t.Fatalf("report %d: the votes on %s differ", i, id)
		}
		for j := range want {
			if len(got) != len(want) || !reflect.DeepEqual(got[j], want[j]) {
				t.Fatalf("report %d: %+v, want %+v", i, got[min(j, len(got)-1)], want[j])
			}
		}
		if s, err = s.Apply(state.Event{Index: s.Index() + 1, At: at, Kind: state.EventVerdicts, Verdicts: got}); err != nil {
			t.Fatal(err)
		}
	}
}

// If the targets change, the others keep their opinions.
func TestTablesChange(t *testing.T) {
	a := NewTable([]rota.TargetID{"a", "b", "c"})
	b := NewTable([]rota.TargetID{"d", "c", "a", "a"})
	if a.Fingerprint() == b.Fingerprint() || b.Fingerprint() != NewTable([]rota.TargetID{"a", "c", "d"}).Fingerprint() {
		t.Fatal("fingerprints")
	}
	if NewTable([]rota.TargetID{"ab", "c"}).Fingerprint() == NewTable([]rota.TargetID{"a", "bc"}).Fingerprint() {
		t.Fatal("two tables with one fingerprint")
	}
	var u Unpacker
	down := &rota.Opinion{Target: "c", Status: rota.Down, Class: rota.ClassRefused, Reason: "refused", Since: statetest.Epoch}
	first := mustUnpack(t, &u, a, a.Pack(&rota.Report{Vantage: "x", Seq: 1, Opinions: []*rota.Opinion{down}}), statetest.Epoch)
	packed := b.Pack(&rota.Report{Vantage: "x", Seq: 2, Opinions: []*rota.Opinion{down}})
	if _, err := u.Unpack(a, packed, statetest.Epoch); !errors.Is(err, ErrTable) {
		t.Fatalf("a report of another table: %v", err)
	}
	next := mustUnpack(t, &u, b, packed, statetest.Epoch)
	if next.Opinion("c") != first.Opinion("c") {
		t.Error("an opinion that did not change is another one")
	}
	if len(next.Opinions) != 3 || next.Opinion("b") != nil {
		t.Errorf("opinions %+v", next.Opinions)
	}
	var f Fingerprint
	text, _ := a.Fingerprint().MarshalText()
	if err := f.UnmarshalText(text); err != nil || f != a.Fingerprint() {
		t.Errorf("%s: %v", text, err)
	}
	for _, s := range []string{"", "00", string(text) + "00", strings.Repeat("x", 32)} {
		if f.UnmarshalText([]byte(s)) == nil {
			t.Errorf("fingerprint %q was read", s)
		}
	}
}

// assemble makes a packed report of fields, each with a tag and data.
func assemble(fields ...any) []byte {
	b := append([]byte(packMagic), byte(Plain))
	for i := 0; i < len(fields); i += 2 {
		var payload []byte
		switch p := fields[i+1].(type) {
		case []byte:
			payload = p
		case string:
			payload = []byte(p)
		case int:
			payload = binary.AppendUvarint(nil, uint64(p))
		}
		b = binary.AppendUvarint(append(b, byte(fields[i].(int))), uint64(len(payload)))
		b = append(b, payload...)
	}
	return append(b, fieldEnd, 0)
}

func uv(vs ...uint64) []byte {
	var b []byte
	for _, v := range vs {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// Unknown fields, statuses and classes of another version are ignored.
func TestV15_VersionSkew(t *testing.T) {
	table := NewTable([]rota.TargetID{"a", "b", "c", "d"})
	b := assemble(fieldVantage, "x", fieldSeq, 9, 9, "a field of tomorrow", fieldTable, table.mark[:],
		fieldStatus, []byte{3<<6 | 2<<4 | 2<<2 | 1}, fieldReasons, "\x08quantum!\x03odd\x07timeout\x04slow",
		fieldDetails, uv(1, 2, 0, 4), fieldWeights, []byte{0, 101}, 99, bytes.Repeat([]byte{7}, 300))
	r := mustUnpack(t, new(Unpacker), table, b, statetest.Epoch)
	var got []string
	for _, o := range r.Opinions {
		got = append(got, fmt.Sprintf("%s=%v%d/%s/%s", o.Target, o.Status, o.Weight, o.Class, o.Reason))
	}
	want := "[a=up0/ok/ b=down0//odd c=down0/timeout/slow d=draining0//too many targets have different problems to report every reason]"
	if fmt.Sprint(got) != want {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	b[len(packMagic)] = byte(Compact) + 1
	if _, err := ReadHeader(b); !errors.Is(err, ErrReport) || !strings.Contains(err.Error(), "upgrade the older node or agent") {
		t.Errorf("a form of another version: %v", err)
	}
}

func TestHostileReports(t *testing.T) {
	table := NewTable([]rota.TargetID{"a", "b", "c"})
	mark := table.mark[:]
	ok := []any{fieldVantage, "x", fieldSeq, 9, fieldTable, mark, fieldStatus, []byte{0b010101}}
	with := func(more ...any) []byte { return assemble(append(slices.Clone(ok), more...)...) }
	open := func(b []byte) []byte { return b[:len(b)-2] } // without the last field
	if _, err := new(Unpacker).Unpack(table, with(), statetest.Epoch); err != nil {
		t.Fatal(err)
	}
	whole := table.Pack(randomReport(rand.New(rand.NewPCG(5, 6)), table, 1))
	for name, b := range map[string][]byte{
		"nothing":                         nil,
		"another thing":                   []byte("{\"vantage\": \"x\"}"),
		"more after the end":              append(with(), 127, 0),
		"oversize":                        with(99, make([]byte, MaxPacked)),
		"no fields":                       assemble(),
		"no vantage":                      assemble(ok[2:]...),
		"an empty vantage":                assemble(fieldVantage, "", fieldSeq, 9, fieldTable, mark, fieldStatus, []byte{0}),
		"a huge name":                     assemble(fieldVantage, strings.Repeat("x", 4096), fieldSeq, 9, fieldTable, mark, fieldStatus, []byte{0}),
		"no table":                        assemble(fieldVantage, "x", fieldSeq, 9, fieldStatus, []byte{0}),
		"half a fingerprint":              assemble(fieldVantage, "x", fieldSeq, 9, fieldTable, mark[:8], fieldStatus, []byte{0}),
		"a number of eleven bytes":        assemble(fieldVantage, "x", fieldSeq, bytes.Repeat([]byte{0xff}, 11), fieldTable, mark, fieldStatus, []byte{0}),
		"a field twice":                   with(fieldStatus, []byte{0}),
		"fields out of order":             assemble(fieldSeq, 9, fieldVantage, "x", fieldTable, mark, fieldStatus, []byte{0}),
		"a length beyond the end":         append(open(with()), fieldReasons, 200, 1),
		"a length beyond all numbers":     append(open(with()), append([]byte{fieldReasons}, bytes.Repeat([]byte{0xff}, 9)...)...),
		"too few statuses":                assemble(fieldVantage, "x", fieldSeq, 9, fieldTable, mark, fieldStatus, []byte{}),
		"too many statuses":               assemble(fieldVantage, "x", fieldSeq, 9, fieldTable, mark, fieldStatus, []byte{0, 0}),
		"a status beyond the table":       assemble(fieldVantage, "x", fieldSeq, 9, fieldTable, mark, fieldStatus, []byte{1 << 6}),
		"a detail beyond the table":       with(fieldDetails, uv(3, 0)),
		"a detail far beyond":             with(fieldDetails, uv(1<<63, 0)),
		"details that run on":             with(fieldDetails, uv(0, 0, 0, 0, 0, 0, 0, 0)),
		"a reason that is not told":       with(fieldDetails, uv(0, 2)),
		"a reason beyond all":             with(fieldDetails, uv(0, 1<<63)),
		"a time cut short":                with(fieldDetails, uv(0, 1)),
		"a detail cut short":              with(fieldDetails, uv(0)),
		"a word cut short":                with(fieldReasons, "\x07timeout\x04slo", fieldDetails, uv(0, 2)),
		"a class without reason":          with(fieldReasons, "\x07timeout", fieldDetails, uv(0, 2)),
		"more words than a report may":    with(fieldReasons, bytes.Repeat([]byte{0, 0}, maxReasons+1), fieldDetails, uv(0, 2)),
		"more text than a report may":     with(fieldReasons, make([]byte, maxReasonBytes+1)),
		"a statement of reason too large": with(fieldDetails, make([]byte, maxDetails+1)),
		"a weight beyond the table":       with(fieldWeights, []byte{3, 50}),
		"weights that run on":             with(fieldWeights, []byte{0, 50, 0, 50, 0, 50, 0, 50}),
		"a weight cut short":              with(fieldWeights, []byte{0}),
		"a weight far beyond":             with(fieldWeights, append(uv(1<<63), 50)),
		"more weights than a report may":  with(fieldWeights, make([]byte, maxWeights+1)),
	} {
		var u Unpacker
		before := mustUnpack(t, &u, table, with(), statetest.Epoch)
		if _, err := u.Unpack(table, b, statetest.Epoch); !errors.Is(err, ErrReport) {
			t.Errorf("%s: %v", name, err)
		}
		if after := mustUnpack(t, &u, table, with(), statetest.Epoch); &after.Opinions[0] != &before.Opinions[0] {
			t.Errorf("%s: left something behind", name)
		}
	}
	for i := range whole {
		if _, err := new(Unpacker).Unpack(table, whole[:i], statetest.Epoch); err == nil {
			t.Errorf("cut after %d of %d bytes: no error", i, len(whole))
		}
	}
	// Texts have no control characters, and times can be written as JSON.
	b := with(fieldReasons, "\x00\x06\x1b[31m!", fieldDetails, append(uv(0, 3), binary.AppendVarint(nil, 1<<62)...))
	r := mustUnpack(t, new(Unpacker), table, b, statetest.Epoch)
	if o := r.Opinions[0]; o.Reason != "?[31m!" || !o.Since.IsZero() {
		t.Errorf("got %+v", o)
	}
}

// Even if all targets have problems, a report for an older node is within its limit and has every status.
func TestReportsOfEverythingUnusual(t *testing.T) {
	const n = 100_000
	table := testTable(n)
	r := &rota.Report{Vantage: "a", Seq: 1}
	for i, id := range table.Targets() {
		r.Opinions = append(r.Opinions, &rota.Opinion{
			Target: id, Status: rota.Down, Class: rota.ClassTimeout, Since: statetest.Epoch.Add(time.Duration(i*7919%n) * time.Second),
			Reason: fmt.Sprintf("%d %s", i, strings.Repeat("x", text.MaxReason)),
		})
	}
	for i := range table.Targets() { // and targets that are up ask for weights
		if i%2 == 1 {
			r.Opinions[i] = &rota.Opinion{Target: r.Opinions[i].Target, Status: rota.Up, Class: rota.ClassStatus, Reason: r.Opinions[i].Reason, Since: statetest.Epoch, Weight: uint8(1 + i%100)}
		}
	}
	b := packAs(table, r, Plain)
	if len(b) > MaxPacked {
		t.Fatalf("%d bytes", len(b))
	}
	t.Logf("%d bytes", len(b))
	for i, o := range mustUnpack(t, new(Unpacker), table, b, statetest.Epoch).Opinions {
		want := r.Opinions[i]
		if o.Status != want.Status || o.Weight != want.Weight || o.Status == rota.Down && o.Reason != rota.NotToldReason && (o.Since.IsZero() || o.Class != rota.ClassTimeout) {
			t.Fatalf("target %d: %+v, was %+v", i, o, want)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	table := testTable(9)
	rng := rand.New(rand.NewPCG(7, 8))
	for i := range 8 {
		r := randomReport(rng, table, float64(i)/8)
		f.Add(table.Pack(r))
		header := assembleCompact(table)
		compact, causes, _ := table.appendCompact(header[:len(header)-2], r, 100<<(2*i)) // Pack does not use this format for so few targets
		f.Add(appendField(appendField(compact, fieldCauses, causes), fieldEnd, nil))
	}
	f.Add(assemble(fieldVantage, "x", fieldSeq, 9, fieldTable, table.mark[:], fieldStatus, []byte{0x57, 1, 1}, fieldDetails, uv(1, 0), fieldWeights, []byte{1, 50, 0, 255}))
	f.Add(assemble(fieldVantage, "x", fieldSeq, 9, 9, "?", fieldTable, table.mark[:], fieldStatus, []byte{1, 2, 3}, fieldDetails, uv(1, 0)))
	f.Add(assemble(fieldVantage, "x", fieldSeq, 9, fieldSomeTimes, []byte{2, 4, 7, 9 | moreTimes, 1}, fieldTable, table.mark[:], fieldStatus, []byte{0x55, 0x55, 1}))
	f.Add(assembleCompact(table, fieldReasons, "\x07timeout\x04slow", fieldDetails, uv(1, 2), fieldGroups, uv(1, 50, 0, 2, 0, 1, 3, 0, 0), fieldGroupNumbers, []byte{0x24, 0x11, 2}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var u Unpacker
		if _, err := u.Unpack(table, table.Pack(statetest.UpReport(table.Targets())), statetest.Epoch); err != nil {
			t.Fatal(err)
		}
		r, err := u.Unpack(table, b, statetest.Epoch.Add(time.Minute))
		if err != nil {
			if !errors.Is(err, ErrReport) && !errors.Is(err, ErrTable) {
				t.Fatal(err)
			}
			return
		}
		if err := r.Validate(); err != nil {
			t.Fatal(err)
		}
		fresh, err := new(Unpacker).Unpack(table, b, statetest.Epoch.Add(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		for i, o := range r.Opinions {
			if p := fresh.Opinions[i]; o.Status != p.Status || o.Class != p.Class || o.Reason != p.Reason || o.Weight != p.Weight || o.Weight > 100 || o.Weight != 0 && o.Status != rota.Up || len(o.Reason) > text.MaxReason {
				t.Fatalf("read after another: %+v\nread alone: %+v", o, p)
			}
		}
		// A received report can be packed again without a difference.
		again, err := new(Unpacker).Unpack(table, table.Pack(r), statetest.Epoch)
		if err != nil {
			t.Fatal(err)
		}
		for i, o := range r.Opinions {
			if again.Opinions[i].Status != o.Status || again.Opinions[i].Weight != o.Weight {
				t.Fatalf("sent on: %+v, was %+v", again.Opinions[i], o)
			}
		}
	})
}

// withoutTimesOfSuccess leaves out what no verdict stores.
func withoutTimesOfSuccess(votes []rota.Vote) []rota.Vote {
	for i := range votes {
		if v := &votes[i]; rota.PlainlyUp(v.Status, v.Class) && v.Reason == "" {
			v.Since = time.Time{}
		}
	}
	return votes
}

// asking returns a check of a path.
func asking(path string) rota.Check {
	c := statetest.Check
	c.Path = path
	return c
}
