package rest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/property"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// memoryDriver is a driver and RecordEditor in memory. Each request first calls gate, which may end the goroutine of
// the caller.
type memoryDriver struct {
	gate func(changes bool, do func())

	mu      sync.Mutex // guards what follows
	entries []Record
	next    int
	zoned   []rota.Name
	asked   int // times that zones was called
	lists   int
	fault   error
}

const memoryZone rota.Name = "example.test."

func newMemoryDriver(entries ...Record) *memoryDriver {
	s := &memoryDriver{zoned: []rota.Name{"test.", memoryZone}, gate: func(_ bool, do func()) { do() }}
	for _, e := range entries {
		s.put(e)
	}
	return s
}

func (s *memoryDriver) put(e Record) {
	s.next++
	e.ID = strconv.Itoa(s.next)
	s.entries = append(s.entries, e)
}

// do runs one request.
func (s *memoryDriver) do(changes bool, f func()) error {
	var err error
	s.gate(changes, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if err = s.fault; err == nil {
			f()
		}
	})
	return err
}

func (s *memoryDriver) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceCompare, MinTTL: 30}
}

func (s *memoryDriver) Zones(context.Context) (out []rota.Name, _ error) {
	err := s.do(false, func() { s.asked++; out = s.zoned })
	return out, err
}

func (s *memoryDriver) List(context.Context, rota.Name, []rota.Name) (out []Record, _ error) {
	err := s.do(false, func() { s.lists++; out = slices.Clone(s.entries) })
	return out, err
}

func (s *memoryDriver) Commit(ctx context.Context, b provider.Batch, held []Record) error {
	return Stepwise(ctx, s, 0, b, held)
}

func (s *memoryDriver) Create(_ context.Context, _ rota.Name, e Record) error {
	return s.do(true, func() { s.put(e) })
}

func (s *memoryDriver) Retime(_ context.Context, _ rota.Name, e Record, ttl uint32) error {
	return s.do(true, func() {
		for i := range s.entries {
			if s.entries[i].ID == e.ID {
				s.entries[i].TTL = ttl
			}
		}
	})
}

func (s *memoryDriver) Remove(_ context.Context, _ rota.Name, e Record) error {
	return s.do(true, func() {
		s.entries = slices.DeleteFunc(s.entries, func(o Record) bool { return o.ID == e.ID })
	})
}

func (s *memoryDriver) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *memoryDriver) data(k rota.Key) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for _, e := range s.entries {
		if e.Key == k {
			out = append(out, e.Data)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

var www = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

func at(k rota.Key, data ...string) rota.RRset {
	return rota.RRset{Name: k.Name, Type: k.Type, TTL: 60, Data: data}
}

func on(s rota.RRset) (out []Record) {
	for _, d := range s.Data {
		out = append(out, Record{Key: s.Key(), TTL: s.TTL, Data: d})
	}
	return out
}

// requestOrder runs the requests of several writers one after the other in random order. It may stop a writer at any
// request. That request is then lost, or arrives later.
type requestOrder struct {
	t     *rapid.T
	want  chan orderedRequest
	done  chan int
	limbo []func()
}

type orderedRequest struct {
	who     int
	changes bool
	do      func()
	goOn    chan bool // false: the writer is no more
}

func (q *requestOrder) start(who int, s *memoryDriver, f func(mine *writerDriver)) {
	go func() {
		defer func() { q.done <- who }()
		f(&writerDriver{s, func(changes bool, do func()) {
			t := orderedRequest{who, changes, do, make(chan bool)}
			q.want <- t
			if !<-t.goOn {
				runtime.Goexit()
			}
		}})
	}()
}

// writerDriver is a memoryDriver as one writer sees it.
type writerDriver struct {
	*memoryDriver
	turn func(bool, func())
}

func (s *writerDriver) do(changes bool, f func()) {
	s.turn(changes, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		f()
	})
}

func (s *writerDriver) List(context.Context, rota.Name, []rota.Name) (out []Record, _ error) {
	s.do(false, func() { out = slices.Clone(s.entries) })
	return out, nil
}

func (s *writerDriver) Commit(ctx context.Context, b provider.Batch, held []Record) error {
	return Stepwise(ctx, s, 0, b, held)
}

func (s *writerDriver) Create(_ context.Context, _ rota.Name, e Record) error {
	s.do(true, func() { s.put(e) })
	return nil
}

func (s *writerDriver) Remove(_ context.Context, _ rota.Name, e Record) error {
	s.do(true, func() {
		s.entries = slices.DeleteFunc(s.entries, func(o Record) bool { return o.ID == e.ID })
	})
	return nil
}

// run runs n writers until all have ended.
func (q *requestOrder) run(n int, look func()) {
	waiting := map[int]orderedRequest{}
	for live := n; live > 0; {
		for len(waiting) < live {
			select {
			case t := <-q.want:
				waiting[t.who] = t
			case <-q.done:
				live--
			}
		}
		if live == 0 {
			return
		}
		var ids []int
		for id := range waiting {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		if len(q.limbo) > 0 && rapid.IntRange(0, 3).Draw(q.t, "arrives") == 0 {
			q.arrive()
			look()
		}
		t := waiting[rapid.SampledFrom(ids).Draw(q.t, "whose turn")]
		delete(waiting, t.who)
		switch rapid.IntRange(0, 19).Draw(q.t, "fate") {
		case 0: // stopped, the request is lost
			t.goOn <- false
		case 1: // stopped, the request arrives later
			if t.changes {
				q.limbo = append(q.limbo, t.do)
			}
			t.goOn <- false
		default:
			t.do()
			look()
			t.goOn <- true
		}
	}
}

func (q *requestOrder) arrive() {
	i := rapid.IntRange(0, len(q.limbo)-1).Draw(q.t, "which")
	q.limbo[i]()
	q.limbo = slices.Delete(q.limbo, i, i+1)
}

// take does what a new leader does: it takes the fence and writes its own records. If another writer was faster, it
// starts again.
func take(d Driver, owner string, term uint64, data string) error {
	l := NewBackend(d, 0)
	for range 5 {
		have, err := l.Read(context.Background(), memoryZone, []rota.Key{provider.FenceKey(memoryZone), www})
		if err != nil {
			return err
		}
		old := provider.FindRRset(have.Sets, provider.FenceKey(memoryZone))
		var f provider.Fence
		if len(old.Data) > 0 {
			if f, err = provider.ParseFence(old); err != nil {
				return err
			}
		}
		_, err = l.Write(context.Background(), provider.Batch{
			Zone: memoryZone, Fence: rota.Change{Old: old, New: f.Take(owner, term).RRset(memoryZone)},
			Changes: []rota.Change{{Old: provider.FindRRset(have.Sets, www), New: at(www, data)}},
		})
		if !errors.Is(err, provider.ErrChanged) {
			return err
		}
	}
	return provider.ErrChanged
}

// If several writers start from the same fence, at most one continues, wherever they are stopped and whatever arrives
// late. The others change nothing. The name always has records, and the next leader corrects the rest.
func TestStepwiseRace(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		first := provider.Fence{Owner: "test", Epoch: 1, By: "00"}
		s := newMemoryDriver(append(on(first.RRset(memoryZone)), on(at(www, "192.0.2.1"))...)...)
		q := &requestOrder{t: t, want: make(chan orderedRequest), done: make(chan int)}
		n := rapid.IntRange(2, 3).Draw(t, "writers")
		results := make([]error, n)
		for i := range n {
			results[i] = errors.New("stopped")
			mine := first.Take("test", uint64(i)+2)
			q.start(i, s, func(d *writerDriver) {
				_, results[i] = NewBackend(d, 0).Write(context.Background(), provider.Batch{
					Zone: memoryZone, Fence: rota.Change{Old: first.RRset(memoryZone), New: mine.RRset(memoryZone)},
					Changes: []rota.Change{{Old: at(www, "192.0.2.1"), New: at(www, fmt.Sprintf("192.0.2.1%d", i))}},
				})
			})
		}
		q.run(n, func() {
			if len(s.data(www)) == 0 {
				t.Fatal("the name is empty")
			}
		})
		went := 0
		for i, err := range results {
			data := fmt.Sprintf("192.0.2.1%d", i)
			switch {
			case err == nil:
				went++
			case errors.Is(err, provider.ErrChanged) && slices.Contains(s.data(www), data):
				t.Fatalf("writer %d gave way and changed the name all the same: %v", i, s.data(www))
			}
		}
		if went > 1 {
			t.Fatalf("%d writers went on", went)
		}
		for len(q.limbo) > 0 {
			q.arrive()
		}
		if err := take(s, "test", 9, "192.0.2.99"); err != nil {
			t.Fatalf("the next leader: %v", err)
		}
		if got := s.data(www); !slices.Equal(got, []string{"192.0.2.99"}) {
			t.Fatalf("the next leader leaves %v", got)
		}
		if got := s.data(provider.FenceKey(memoryZone)); len(got) != 1 || !strings.Contains(got[0], "epoch=9") {
			t.Fatalf("the next leader leaves the fences %q", got)
		}
	})
}

// A former leader stops within seconds while it writes many names.
func TestStepwiseDeposed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := provider.Fence{Owner: "test", Epoch: 1, By: "00"}
		s := newMemoryDriver(on(first.RRset(memoryZone))...)
		s.gate = func(_ bool, do func()) { time.Sleep(time.Second); do() }
		var changes []rota.Change
		for i := range 50 {
			k := rota.Key{Name: rota.Name(fmt.Sprintf("h%02d.example.test.", i)), Type: rota.TypeA}
			changes = append(changes, rota.Change{Old: at(k), New: at(k, "192.0.2.1")})
		}
		deposed := 20 * time.Second
		time.AfterFunc(deposed, func() {
			s.set(func() { s.put(on(first.Take("test", 7).RRset(memoryZone))[0]) })
		})
		start := time.Now()
		_, err := NewBackend(s, 0).Write(t.Context(), provider.Batch{
			Zone: memoryZone, Fence: rota.Change{Old: first.RRset(memoryZone), New: first.Next().RRset(memoryZone)}, Changes: changes,
		})
		if r := provider.ReasonOf(err); err == nil || !r.InDoubt || r.Code != provider.CodeMoving {
			t.Errorf("%v", err)
		}
		if took := time.Since(start); took > deposed+checkFencesEvery+2*time.Second {
			t.Errorf("it went on for %v", took-deposed)
		}
	})
}

// cnameDriver is a memoryDriver that handles a new CNAME in another way.
type cnameDriver struct {
	*memoryDriver
	alias func(ctx context.Context, put func()) error
}

func (s cnameDriver) Create(ctx context.Context, zone rota.Name, e Record) error {
	if e.Key.Type != rota.TypeCNAME {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return s.memoryDriver.Create(ctx, zone, e)
	}
	return s.alias(ctx, func() { s.memoryDriver.Create(ctx, zone, e) })
}

// While a CNAME replaces addresses, the name has no records for a short time. If a step fails, the old records are
// restored, but not by a former leader.
func TestStepwiseCNAME(t *testing.T) {
	refused := &provider.Reason{Code: provider.CodeUnsupported, Text: "no CNAMEs today"}
	first := provider.Fence{Owner: "test", Epoch: 1, By: "00"}
	alias := rota.Key{Name: www.Name, Type: rota.TypeCNAME}
	six := rota.Key{Name: www.Name, Type: rota.TypeAAAA}
	for name, tt := range map[string]struct {
		alias func(ctx context.Context, s *memoryDriver, stop func(), put func()) error
		four  []string
		cname []string
		fails bool
	}{
		"done": {func(_ context.Context, _ *memoryDriver, _, put func()) error { put(); return nil }, nil, []string{"sorry.example.test."}, false},
		"refused": {
			func(context.Context, *memoryDriver, func(), func()) error { return refused }, []string{"192.0.2.1", "192.0.2.2"}, nil, true,
		},
		"done, and the answer lost": {
			func(_ context.Context, _ *memoryDriver, _, put func()) error { put(); return refused }, nil, []string{"sorry.example.test."}, true,
		},
		"the writer is to end": {
			func(ctx context.Context, _ *memoryDriver, stop, put func()) error {
				if stop(); ctx.Err() == nil {
					put()
				}
				return ctx.Err()
			}, nil, []string{"sorry.example.test."}, false,
		},
		"the writer is to end, and it is refused": {
			func(_ context.Context, _ *memoryDriver, stop, _ func()) error { stop(); return refused }, []string{"192.0.2.1", "192.0.2.2"}, nil, true,
		},
		"no answer": {
			func(ctx context.Context, _ *memoryDriver, _, _ func()) error { <-ctx.Done(); return ctx.Err() }, []string{"192.0.2.1", "192.0.2.2"}, nil, true,
		},
		"deposed": {
			func(_ context.Context, s *memoryDriver, _, _ func()) error {
				s.set(func() { s.put(on(first.Take("test", 7).RRset(memoryZone))[0]) })
				return refused
			}, nil, nil, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newMemoryDriver(slices.Concat(on(first.RRset(memoryZone)), on(at(www, "192.0.2.1", "192.0.2.2")), on(at(six, "2001:db8::1")))...)
				ctx, stop := context.WithCancel(t.Context())
				d := cnameDriver{s, func(ctx context.Context, put func()) error { return tt.alias(ctx, s, stop, put) }}
				start := time.Now()
				err := Stepwise(ctx, d, 0, provider.Batch{
					Zone: memoryZone, Fence: rota.Change{Old: first.RRset(memoryZone), New: first.Next().RRset(memoryZone)},
					Changes: []rota.Change{
						{Old: at(www, "192.0.2.1", "192.0.2.2"), New: at(www)},
						{Old: at(six, "2001:db8::1"), New: at(six)},
						{Old: at(alias), New: at(alias, "sorry.example.test.")},
					},
				}, slices.Clone(s.entries))
				if tt.fails != (err != nil) || err != nil && (!provider.ReasonOf(err).InDoubt || provider.ReasonOf(err).Name != www.Name) {
					t.Errorf("%+v", err)
				}
				if got := s.data(www); !slices.Equal(got, tt.four) || len(s.data(six)) != min(1, len(tt.four)) {
					t.Errorf("its addresses are %v and %v, want %v", got, s.data(six), tt.four)
				}
				if got := s.data(alias); !slices.Equal(got, tt.cname) {
					t.Errorf("its CNAME is %v, want %v", got, tt.cname)
				}
				if took := time.Since(start); took > 2*ReplaceCNAMEWithin {
					t.Errorf("took %v", took)
				}
			})
		})
	}
}

// If a list still shows the records from before our write, it is read again. If it shows other records, it is
// accepted.
func TestListBehindWrite(t *testing.T) {
	for _, c := range []struct {
		name  string
		shows []string // after a write of 192.0.2.1 → 192.0.2.2
		takes time.Duration
		fails provider.Code
	}{
		{"the new", []string{"192.0.2.2"}, 0, ""},
		{"the old for ever", []string{"192.0.2.1"}, 0, provider.CodeMoving},
		{"neither", []string{"192.0.2.3"}, 0, ""},
		{"the old for a while", []string{"192.0.2.1"}, 5 * time.Second, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newMemoryDriver(on(at(www, "192.0.2.1"))...)
				l := NewBackend(s, time.Minute)
				f := provider.Fence{}.Take("test", 1)
				if _, err := l.Write(t.Context(), provider.Batch{
					Zone: memoryZone, Fence: rota.Change{Old: at(provider.FenceKey(memoryZone)), New: f.RRset(memoryZone)},
					Changes: []rota.Change{{Old: at(www, "192.0.2.1"), New: at(www, "192.0.2.2")}},
				}); err != nil {
					t.Fatal(err)
				}
				s.set(func() {
					s.entries = append(on(f.RRset(memoryZone)), on(at(www, c.shows...))...)
				})
				if c.takes > 0 {
					time.AfterFunc(c.takes, func() { s.set(func() { s.entries = append(on(f.RRset(memoryZone)), on(at(www, "192.0.2.2"))...) }) })
				}
				start := time.Now()
				have, err := l.Read(t.Context(), memoryZone, []rota.Key{www})
				took := time.Since(start)
				switch {
				case c.fails != "":
					if err == nil || provider.ReasonOf(err).Code != c.fails || took > provider.ReadWithin+time.Second {
						t.Errorf("%v after %v", err, took)
					}
					time.Sleep(time.Minute)
					if have, err = l.Read(t.Context(), memoryZone, []rota.Key{www}); err != nil || !have.Sets[0].Equal(at(www, c.shows...)) {
						t.Errorf("after the time to settle: %v, %v", have.Sets, err)
					}
				case err != nil || took < c.takes || took > c.takes+3*time.Second:
					t.Errorf("%v after %v", err, took)
				}
			})
		})
	}
}

// If a driver lists only the requested names, the others are unknown and not empty.
func TestListWithoutOtherNames(t *testing.T) {
	s := newMemoryDriver()
	l := NewBackend(namesOnlyDriver{s}, time.Minute)
	f := provider.Fence{}.Take("test", 1)
	if _, err := l.Write(t.Context(), provider.Batch{
		Zone: memoryZone, Fence: rota.Change{Old: at(provider.FenceKey(memoryZone)), New: f.RRset(memoryZone)}, Changes: []rota.Change{{Old: at(www), New: at(www, "192.0.2.2")}},
	}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if have, err := l.Read(t.Context(), memoryZone, []rota.Key{{Name: "other.example.test.", Type: rota.TypeA}}); err != nil || len(have.Sets) > 0 {
			t.Errorf("%v, %v", have.Sets, err)
		}
	}
}

// namesOnlyDriver is a memoryDriver that lists only the requested names.
type namesOnlyDriver struct{ *memoryDriver }

func (n namesOnlyDriver) List(ctx context.Context, zone rota.Name, names []rota.Name) ([]Record, error) {
	all, err := n.memoryDriver.List(ctx, zone, nil)
	return slices.DeleteFunc(all, func(e Record) bool { return !slices.Contains(names, e.Key.Name) }), err
}

// If a zone had records, an empty list is accepted only at the fourth time.
func TestSuddenlyEmptyList(t *testing.T) {
	s := newMemoryDriver(on(at(www, "192.0.2.1"))...)
	l := NewBackend(s, 0)
	read := func() error {
		_, err := l.Read(t.Context(), memoryZone, []rota.Key{www})
		return err
	}
	if err := read(); err != nil {
		t.Fatal(err)
	}
	kept := s.entries
	for _, entries := range [][]Record{nil, nil, kept, nil, nil, nil} {
		s.entries = entries
		if err := read(); (err == nil) != (len(entries) > 0) {
			t.Errorf("%d entries: %v", len(entries), err)
		}
	}
	if err := read(); err != nil {
		t.Errorf("the fourth time: %v", err)
	}
	if err := NewBackend(newMemoryDriver(), 0).checkNotEmptied(memoryZone, nil); err != nil {
		t.Errorf("a zone that never had records: %v", err)
	}
}

func TestZoneOfAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryDriver()
		l := NewBackend(s, 0)
		ask := func(n rota.Name, want rota.Name, asked int) {
			t.Helper()
			z, err := l.Zone(t.Context(), n)
			if z != want || (err == nil) != (want != "") || s.asked != asked {
				t.Errorf("%s is in %q, %v, after asking %d times", n, z, err, s.asked)
			}
			if err != nil && provider.ReasonOf(err).Code != provider.CodeNoZone {
				t.Error(err)
			}
		}
		ask("www.example.test.", memoryZone, 1)
		ask("wwwexample.test.", "test.", 1)
		ask("example.org.", "", 1)
		s.zoned = append(s.zoned, "example.org.")
		ask("example.org.", "", 1) // asked a moment ago
		time.Sleep(zonesRetry)
		ask("example.org.", "example.org.", 2)
		s.zoned = nil
		ask("example.org.", "example.org.", 2)
		time.Sleep(zonesAge)
		ask("example.org.", "", 3)
	})
}

// endlessZones is a driver with an endless list of zones.
type endlessZones struct{ *memoryDriver }

func (endlessZones) Zones(ctx context.Context) ([]rota.Name, error) {
	for range maxPages {
		select {
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, nil
}

// An endless list of zones is an error, even if the context has no deadline.
func TestEndlessListOfZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewBackend(endlessZones{newMemoryDriver()}, 0)
		start := time.Now()
		if _, err := l.Zone(context.Background(), www.Name); provider.ReasonOf(err).Code != provider.CodeUnreachable || time.Since(start) > zonesWithin {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

// If the credentials are wrong, one request and its retry are enough for many names.
func TestListOfZonesDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryDriver()
		asked := 0
		s.gate = func(_ bool, do func()) { asked++; do() }
		l := NewBackend(s, 0)
		for i := range 1000 {
			s.fault = &provider.Reason{Code: provider.CodeDenied, Text: "no"}
			n := rota.MustParseName(fmt.Sprintf("h%d.example.test", i))
			if _, err := l.Zone(t.Context(), n); provider.ReasonOf(err).Code != provider.CodeDenied {
				t.Fatal(err)
			}
		}
		if asked != 2 {
			t.Errorf("asked %d times", asked)
		}
		time.Sleep(zonesRefused)
		s.fault = &provider.Reason{Code: provider.CodeUnreachable, Transient: true, Text: "not now"}
		if _, err := l.Zone(t.Context(), www.Name); provider.ReasonOf(err).Code != provider.CodeUnreachable {
			t.Error(err)
		}
		s.fault = nil
		if z, err := l.Zone(t.Context(), www.Name); err != nil || z != memoryZone {
			t.Errorf("%s, %v", z, err)
		}
	})
}

// Write compares the records first, and writes nothing if they differ.
func TestWriteComparesFirst(t *testing.T) {
	f := provider.Fence{}.Take("test", 1)
	txt := rota.Key{Name: www.Name, Type: rota.TypeTXT}
	cname := rota.Key{Name: www.Name, Type: rota.TypeCNAME}
	entries := slices.Concat(on(f.RRset(memoryZone)), on(at(www, "192.0.2.1")), on(at(txt, `"x"`)))
	same := rota.Change{Old: f.RRset(memoryZone), New: f.Next().RRset(memoryZone)}
	other := f
	other.Seq = 9
	cases := []struct {
		name  string
		fence rota.Change
		c     rota.Change
		fault error
		want  provider.Code // "moved": ErrChanged
	}{
		{"another fence", rota.Change{Old: other.RRset(memoryZone), New: other.Next().RRset(memoryZone)}, rota.Change{Old: at(www, "192.0.2.1"), New: at(www, "192.0.2.2")}, nil, "moved"},
		{"other data", same, rota.Change{Old: at(www, "192.0.2.9"), New: at(www, "192.0.2.2")}, nil, "moved"},
		{"a CNAME beside a TXT", same, rota.Change{Old: at(cname), New: at(cname, "example.org.")}, nil, provider.CodeOther},
		{"no list", same, rota.Change{Old: at(www, "192.0.2.1"), New: at(www, "192.0.2.2")}, &provider.Reason{Code: provider.CodeServfail, InDoubt: true}, provider.CodeServfail},
	}
	for _, c := range cases {
		s := newMemoryDriver(entries...)
		s.fault = c.fault
		before := slices.Clone(s.entries)
		_, err := NewBackend(s, 0).Write(t.Context(), provider.Batch{Zone: memoryZone, Fence: c.fence, Changes: []rota.Change{c.c}})
		switch {
		case c.want == "moved" && !errors.Is(err, provider.ErrChanged), c.want != "moved" && (provider.ReasonOf(err).Code != c.want || provider.ReasonOf(err).InDoubt):
			t.Errorf("%s: %v", c.name, err)
		}
		if diff := cmp.Diff(before, s.entries); diff != "" {
			t.Errorf("%s: written:\n%s", c.name, diff)
		}
	}
	// A TTL below the least that is taken is raised, of the fence too.
	s := newMemoryDriver(entries...)
	low := at(www, "192.0.2.1", "192.0.2.2")
	low.TTL = 1
	if _, err := NewBackend(s, 0).Write(t.Context(), provider.Batch{Zone: memoryZone, Fence: same, Changes: []rota.Change{{Old: at(www, "192.0.2.1"), New: low}}}); err != nil {
		t.Fatal(err)
	}
	for _, e := range s.entries {
		if e.TTL < 30 {
			t.Errorf("%+v", e)
		}
	}
}

func TestReading(t *testing.T) {
	e := func(name, kind, data string) Record {
		return NewRecord(rota.Name(name), kind, 60, data)
	}
	entries := []Record{
		e("example.test.", "NS", "ns.example.org."), e("example.test.", "SOA", "1800"), e("sub.example.test.", "NS", "ns.example.org."), e("d.example.test.", "DNAME", "example.org."),
		e("www.example.test.", "A", "192.0.2.2"), e("www.example.test.", "a", "192.0.2.1"), e("www.example.test.", "A", "192.0.2.1"),
		e("x.example.test.", "ALIAS", "example.org"), e("bad.example.test.", "A", "nonsense"), e("caa.example.test.", "CAA", "cut short"), e("c.example.test.", "CNAME", "www.example.test"),
	}
	var keys []rota.Key
	for _, n := range []rota.Name{
		"www.example.test.", "sub.example.test.", "a.sub.example.test.", "d.example.test.", "a.d.example.test.", "x.example.test.", "bad.example.test.", "caa.example.test.",
		"c.example.test.", "none.example.test.", "example.test.",
	} {
		keys = append(keys, rota.Key{Name: n, Type: rota.TypeA})
	}
	have := reading(memoryZone, keys, entries)
	codes := map[rota.Name]provider.Code{}
	for n, r := range have.Blocked {
		codes[n] = r.Code
	}
	if diff := cmp.Diff(map[rota.Name]provider.Code{
		"sub.example.test.": provider.CodeDelegated, "a.sub.example.test.": provider.CodeDelegated, "a.d.example.test.": provider.CodeDNAME, "x.example.test.": provider.CodeOther, "bad.example.test.": provider.CodeOther,
	}, codes); diff != "" {
		t.Error(diff)
	}
	var sets []string
	for _, s := range have.Sets {
		sets = append(sets, s.Key().String()+" "+strings.Join(s.Data, " "))
	}
	if diff := cmp.Diff([]string{
		"www.example.test A 192.0.2.1 192.0.2.2", "bad.example.test A nonsense", "c.example.test CNAME www.example.test.",
	}, sets); diff != "" {
		t.Error(diff)
	}
}

func TestInZone(t *testing.T) {
	for text, want := range map[string]rota.Name{
		"": "example.test.", "@": "example.test.", "www": "www.example.test.", "WWW": "www.example.test.", "www.example.org.": "www.example.org.",
		"*": "*.example.test.", "_rota": "_rota.example.test.", "a..b": "", "..": "",
	} {
		n, err := InZone(memoryZone, text)
		if n != want || (err == nil) != (want != "") {
			t.Errorf("%q is %q, %v", text, n, err)
		}
		if err == nil && n.In(memoryZone) {
			if back, err := InZone(memoryZone, Relative(memoryZone, n)); back != n || err != nil {
				t.Errorf("%q comes back as %q, %v", n, back, err)
			}
		}
	}
}

// FuzzTXT converts a text for a provider and back, and compares the result with the DNS library.
func FuzzTXT(f *testing.F) {
	for _, s := range []string{"", "v=spf1 -all", `quotes " and \ backslashes \000`, strings.Repeat("x", 600), "\x00\x7f\xff", `"quoted"`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		data := provider.QuoteTXT(text)
		rr, err := dns.NewRR(". 0 IN TXT " + data)
		if err != nil || rr == nil {
			t.Fatalf("%q becomes %q, which is no data of a TXT record: %v", text, data, err)
		}
		if back, err := provider.PlainTXT(data); err != nil || back != text {
			t.Errorf("%q comes back as %q, %v", text, back, err)
		}
		if whole, err := Canonical(rota.TypeTXT, data); err != nil || whole != data {
			t.Errorf("%q is not canonical: %q, %v", data, whole, err)
		}
	})
}

// If a CNAME cannot be added because of a transient fault, the next name keeps its addresses all the time.
func TestStepwiseStopsAfterAnEmptiedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := provider.Fence{}.Take("test", 1)
		b := provider.Batch{Zone: memoryZone, Fence: rota.Change{Old: first.RRset(memoryZone), New: first.Next().RRset(memoryZone)}}
		held := on(b.Fence.Old)
		for _, name := range []rota.Name{"a.example.test.", "b.example.test."} {
			four, alias := rota.Key{Name: name, Type: rota.TypeA}, rota.Key{Name: name, Type: rota.TypeCNAME}
			held = append(held, on(at(four, "192.0.2.1"))...)
			b.Changes = append(b.Changes, rota.Change{Old: at(four, "192.0.2.1"), New: at(four)}, rota.Change{Old: at(alias), New: at(alias, "sorry.example.test.")})
		}
		s, tries := newMemoryDriver(held...), 0
		d := cnameDriver{s, func(context.Context, func()) error {
			tries++
			return &provider.Reason{Code: provider.CodeServfail, Transient: true}
		}}
		if err := Stepwise(t.Context(), d, 0, b, slices.Clone(s.entries)); err == nil || tries != 1 {
			t.Errorf("%d names lost their addresses: %v", tries, err)
		}
	})
}
