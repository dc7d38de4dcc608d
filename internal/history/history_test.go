package history

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

var (
	start = time.Date(2026, 12, 21, 10, 0, 0, 0, time.UTC)
	one   = netip.MustParseAddr("192.0.2.10")
	two   = netip.MustParseAddr("192.0.2.11")
)

const name = rota.Name("www.example.org.")

// testStore is a store with a clock that the test sets.
type testStore struct {
	*Store
	at time.Time
}

func newTestStore() *testStore {
	t := &testStore{at: start}
	t.Store = New(t.now)
	t.Resume()
	return t
}

func (t *testStore) now() time.Time { return t.at }

func (t *testStore) wait(d time.Duration) { t.at = t.at.Add(d) }

// set records a state of the service and of its first endpoint.
func (t *testStore) set(s State) {
	t.SetService(name, s, s == Up, []Endpoint{{one, s}})
}

// letters returns the states of a strip, one letter for each step: its first one, or P for panic, D for draining, and - for nothing.
func letters(x Strip) string {
	var b strings.Builder
	for _, s := range x.States {
		b.WriteString(map[string]string{"": "-", "up": "u", "unknown": "?", "draining": "D", "degraded": "g", "down": "d", "panic": "P"}[s])
	}
	return b.String()
}

func TestWorstStateOfEachMinute(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(s *testStore)
		want string // the last six minutes
	}{
		{"nothing is recorded", func(*testStore) {}, "------"},
		{"up since the second minute", func(s *testStore) { s.wait(time.Minute); s.set(Up) }, "-uuuuu"},
		{"an outage of three seconds", func(s *testStore) {
			s.set(Up)
			s.wait(130 * time.Second)
			s.set(Down)
			s.wait(3 * time.Second)
			s.set(Up)
		}, "uuduuu"},
		{"an outage within a second", func(s *testStore) {
			s.set(Up)
			s.wait(179*time.Second + 100*time.Millisecond)
			s.set(Down)
			s.wait(500 * time.Millisecond)
			s.set(Up)
		}, "uuduuu"},
		{"an outage over the end of a minute", func(s *testStore) {
			s.set(Up)
			s.wait(179 * time.Second)
			s.set(Down)
			s.wait(1500 * time.Millisecond)
			s.set(Up)
		}, "uudduu"},
		{"all states in one minute", func(s *testStore) {
			for _, x := range []State{Up, Unknown, Draining, Degraded, Down, Panic, Up} {
				s.set(x)
				s.wait(time.Second)
			}
		}, "Puuuuu"},
		{"rota did not run for two minutes", func(s *testStore) {
			s.set(Down)
			s.wait(2 * time.Minute)
			s.Pause()
			s.wait(2*time.Minute + time.Second)
			s.Resume()
			s.set(Up)
		}, "ddd-uu"},
		{"removed and back", func(s *testStore) {
			s.set(Up)
			s.wait(time.Minute)
			s.SetService(name, None, false, nil)
			s.wait(3 * time.Minute)
			s.set(Degraded)
		}, "uu--gg"},
	} {
		s := newTestStore()
		c.do(s)
		s.at = start.Add(6*time.Minute - time.Second)
		all := s.Strips(name, true, start, time.Minute, 6)
		if got := letters(all[0]); got != c.want {
			t.Errorf("%s: the service was %s, want %s", c.name, got, c.want)
		}
		if len(all) == 2 && letters(all[1]) != c.want || len(all) != 2 && strings.Trim(c.want, "-") != "" {
			t.Errorf("%s: the endpoint was %v, want %s", c.name, all[1:], c.want)
		}
	}
}

func TestVotes(t *testing.T) {
	s := newTestStore()
	s.set(Up)
	s.SetVantage("ams", Up, true)
	s.SetVantage("fra", Up, false)
	s.SetVote(name, one, "fra", Up, rota.ProbeTimeOf(50*time.Millisecond))
	s.SetVote(name, one, "ams", Up, rota.ProbeTimeOf(2*time.Millisecond))
	s.wait(time.Minute)
	s.SetVote(name, one, "ams", Down, 0)
	s.wait(time.Minute)
	s.SetVote(name, one, "ams", Up, rota.ProbeTimeOf(20*time.Millisecond))
	s.wait(time.Minute)
	s.SetVantage("ams", Unknown, false) // it is silent
	s.wait(time.Minute + time.Second)
	s.SetVantage("ams", None, false)
	s.wait(time.Minute)
	all := s.Strips(name, true, start, time.Minute, 6)
	if len(all) != 4 || all[2].Vantage != "ams" || all[3].Vantage != "fra" || all[2].Endpoint != one {
		t.Fatalf("got %+v", all)
	}
	if got := letters(all[2]); got != "udd??-" {
		t.Errorf("the votes of ams were %s", got)
	}
	if want := []float64{2, 0, 20, 20, 0, 0}; !slices.Equal(all[2].Took, want) {
		t.Errorf("the probes of ams took %v, want %v", all[2].Took, want)
	}
	if got := letters(all[3]); got != "uuuuuu" || slices.Max(all[3].Took) != 0 {
		t.Errorf("the votes of fra were %s, and its probes took %v, which nobody knows", got, all[3].Took)
	}
	if n := len(s.Strips(name, false, start, time.Minute, 6)); n != 1 {
		t.Errorf("%d strips of the service alone", n)
	}
	if x := s.Strips("other.example.org.", true, start, time.Minute, 6); len(x) != 1 || letters(x[0]) != "------" {
		t.Errorf("an unknown service has %v", x)
	}
}

// The worst state is compared with a list of all states in each second, for random changes, pauses and steps.
func TestStripsMatchNaiveModel(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		s := newTestStore()
		const length = 400 // seconds
		worst := make([]State, length)
		state, running, at := None, true, 0
		toggled, before := 0, false // the second of the last pause or resumption, and whether it ran at the beginning of that second
		hold := func() {
			if at/1000 == toggled && before || at/1000 > toggled && running {
				worst[at/1000] = max(worst[at/1000], state)
			}
		}
		for {
			next := at + rng.IntN(3)*rng.IntN(4000) // milliseconds
			if next >= length*1000 {
				for ; at < length*1000; at = (at/1000 + 1) * 1000 {
					hold()
				}
				break
			}
			for ; at/1000 < next/1000; at = (at/1000 + 1) * 1000 {
				hold()
			}
			at = next
			hold()
			s.at = start.Add(time.Duration(at) * time.Millisecond)
			if rng.IntN(10) == 0 && at%1000 == 0 {
				if at/1000 > toggled {
					toggled, before = at/1000, running
				}
				if running = !running; running {
					s.Resume()
				} else {
					s.Pause()
				}
			} else {
				state = State(rng.IntN(int(Panic) + 1))
				s.set(state)
			}
			hold()
		}
		s.at = start.Add(length*time.Second - 1)
		for range 5 {
			step, from := 1+rng.IntN(50), rng.IntN(length)
			got := s.Strips(name, false, start.Add(time.Duration(from)*time.Second), time.Duration(step)*time.Second, 20)[0].States
			for i := range got {
				a, b := min(from+i*step, length), min(from+(i+1)*step, length)
				want := None
				for _, x := range worst[a:b] {
					want = max(want, x)
				}
				if got[i] != want.String() {
					t.Fatalf("seed %d: seconds %d to %d were %q, want %q", seed, a, b, got[i], want)
				}
			}
		}
	}
}

// Probe times are compared with a list of all minutes: each of the last hour, and the mean of each hour before.
func TestTimesMatchNaiveModel(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 2))
		first := uint32(start.Unix()/60) + rng.Uint32N(60)
		var x times
		var all []rota.ProbeTime
		now := rota.ProbeTime(0)
		for range 1 + rng.IntN(60) {
			next := rota.ProbeTime(rng.IntN(int(rota.MaxProbeTime) + 1))
			x.set(first+uint32(len(all)), next, true)
			now = next
			for range rng.IntN(3) * rng.IntN(400) {
				all = append(all, now)
			}
		}
		end, past := first+uint32(len(all)), x.past.decode()
		for i, want := range all {
			minute := first + uint32(i)
			if end-minute > keptHours*60 {
				continue
			}
			got, next := x.at(&past, minute)
			if next <= minute {
				t.Fatalf("seed %d: after minute %d comes %d", seed, minute, next)
			}
			if minute < x.since && x.since-minute > 60 {
				hour := int(minute/60*60) - int(first)
				want = mean(all[max(hour, 0) : hour+60])
			}
			if got != want {
				t.Fatalf("seed %d: minute %d of %d took %d, want %d", seed, i, len(all), got, want)
			}
		}
	}
}

func TestEncodedTimes(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 4))
		var past pastTimes
		took, left, changes := rota.ProbeTime(0), 0, 0
		for _, part := range [][]rota.ProbeTime{past.minutes[:], past.hours[:]} {
			for i := range part {
				if left == 0 {
					took, left, changes = rota.ProbeTime(rng.IntN(int(rota.MaxProbeTime)+1)), 1+rng.IntN(1+rng.IntN(400)), changes+1
				}
				part[i] = took
				left--
			}
		}
		encoded := past.encode()
		if encoded.decode() != past {
			t.Fatalf("seed %d: %v became %v", seed, past, encoded.decode())
		}
		if len(encoded) > 3*changes {
			t.Errorf("seed %d: %d times in a row need %d bytes", seed, changes, len(encoded))
		}
	}
}

func TestDays(t *testing.T) {
	s := newTestStore()
	s.set(Up) // at 10:00
	s.wait(4 * time.Hour)
	s.SetService(name, Panic, true, nil) // one endpoint is up
	s.wait(2 * time.Hour)
	s.SetService(name, Down, false, nil)
	s.wait(time.Hour)
	s.Pause()
	s.wait(time.Hour)
	s.Resume()
	s.SetService(name, Unknown, false, nil)
	s.wait(time.Hour)
	s.set(Up) // at 19:00
	s.wait(24*30*time.Hour - 9*time.Hour)
	all := s.Days(name)
	if len(all) != KeptDays || all[KeptDays-1].Date != "2027-01-20" {
		t.Fatalf("%d days, the last is %+v", len(all), all[len(all)-1])
	}
	day := 24 * time.Hour
	for i, want := range map[int]Day{
		KeptDays - 32: {"2026-12-20", 0, 0},
		KeptDays - 31: {"2026-12-21", 11 * time.Hour, 12 * time.Hour},
		KeptDays - 30: {"2026-12-22", day, day},
		KeptDays - 2:  {"2027-01-19", day, day},
		KeptDays - 1:  {"2027-01-20", 10 * time.Hour, 10 * time.Hour},
	} {
		if all[i] != want {
			t.Errorf("got %+v, want %+v", all[i], want)
		}
	}
	if n := len(s.service(name).days); n > 3 {
		t.Errorf("30 equal days need %d entries", n)
	}
	s.wait(100 * day)
	s.Trim()
	if all := s.Days(name); all[0].Known != day || len(s.service(name).days) > 3 {
		t.Errorf("after 100 more days: %+v", all[0])
	}
	if s.Days("other.example.org.") != nil {
		t.Error("an unknown service has days")
	}
}

func TestRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	s := newTestStore()
	s.set(Up)
	s.SetVantage("ams", Up, true)
	s.SetVote(name, one, "ams", Up, rota.ProbeTimeOf(2*time.Millisecond))
	s.wait(2 * time.Minute)
	s.SetVote(name, one, "ams", Down, rota.ProbeTimeOf(20*time.Millisecond))
	s.wait(time.Minute - time.Second)
	if err := s.Save(path); err != nil {
		t.Fatal(err)
	}
	s.wait(2*time.Minute + time.Second)
	next := New(s.now)
	if err := next.Load(path); err != nil {
		t.Fatal(err)
	}
	next.Resume()
	s.wait(time.Minute - time.Second)
	all := next.Strips(name, true, start, time.Minute, 6)
	for i, want := range []string{"uuu--u", "uuu--u", "uud--d"} {
		if got := letters(all[i]); got != want {
			t.Errorf("strip %d is %s, want %s", i, got, want)
		}
	}
	if want := []float64{2, 2, 20, 0, 0, 20}; !slices.Equal(all[2].Took, want) {
		t.Errorf("probes took %v, want %v", all[2].Took, want)
	}
	if d := next.Days(name)[KeptDays-1]; d.Known != 4*time.Minute-2*time.Second || d.Up != d.Known {
		t.Errorf("today: %+v", d)
	}
	s.counts.changes += 2 // the gap
	if next.counts != s.counts {
		t.Errorf("after reading there are %+v, want %+v", next.counts, s.counts)
	}
}

func TestUnreadableFile(t *testing.T) {
	s := newTestStore()
	s.set(Up)
	path := filepath.Join(t.TempDir(), "history")
	if err := s.Save(path); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	damaged := slices.Clone(good)
	damaged[len(damaged)-6] ^= 1 // in the checksum
	for _, c := range []struct {
		name, text, want string
		at               time.Time
	}{
		{"empty", "", "does not begin with", start},
		{"of a later version", strings.Replace(string(good), "history 1", "history 2", 1), "another version of rota", start},
		{"cut off", string(good[:len(good)-20]), "EOF", start},
		{"damaged", string(damaged), "checksum", start},
		{"of a clock that was wrong", string(good), "in the future", start.Add(-24 * time.Hour)},
	} {
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got := New(func() time.Time { return c.at })
		err := got.Load(path)
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), path+".unreadable") {
			t.Errorf("%s: %v", c.name, err)
		}
		if kept, err := os.ReadFile(path + ".unreadable"); err != nil || string(kept) != c.text {
			t.Errorf("%s: the file was not kept: %v", c.name, err)
		}
		if len(got.Services()) != 0 {
			t.Errorf("%s: a part was read", c.name)
		}
	}
}

func TestMissingFile(t *testing.T) {
	if err := New(time.Now).Load(filepath.Join(t.TempDir(), "history")); err != nil {
		t.Error(err)
	}
}

func TestOldStatesAreForgotten(t *testing.T) {
	s := newTestStore()
	s.set(Up)
	s.SetVantage("ams", Up, true)
	s.SetVote(name, one, "ams", Up, 9)
	s.wait(time.Hour)
	s.set(Down)
	s.wait(time.Hour)
	s.set(Up)
	s.SetService("gone.example.org.", Unknown, false, []Endpoint{{two, Up}})
	s.wait(time.Hour)
	s.SetService("gone.example.org.", None, false, nil)
	s.wait(Kept + time.Minute)
	s.Trim()
	if n := len(s.service(name).states); n != 1 || s.service("gone.example.org.") != nil || s.counts.members != 3 {
		t.Errorf("%d states and %+v are left", n, s.counts)
	}
	if got := letters(s.Strips(name, false, s.at.Add(-Kept), time.Hour, 7*24)[0]); strings.Trim(got, "u") != "" {
		t.Errorf("the last week was %s", got)
	}
}

// With too many changes the oldest of all are forgotten, and the others stay exact.
func TestTooManyChanges(t *testing.T) {
	s := newTestStore()
	s.limits.changes = 800
	for i := range 2000 {
		s.SetService(rota.Name(fmt.Sprintf("s%d.", i%10)), []State{Up, Down}[i/10%2], true, nil)
		s.wait(6 * time.Second)
		if i%10 == 0 {
			s.Trim()
		}
		if s.counts.changes > s.limits.changes+10 {
			t.Fatalf("%d changes are stored", s.counts.changes)
		}
	}
	count := len(s.running)
	for _, n := range s.serviceNames() {
		count += len(s.service(n).states)
	}
	if count != s.counts.changes {
		t.Errorf("%d changes are counted, there are %d", s.counts.changes, count)
	}
	got := letters(s.Strips("s3.", false, s.at.Add(-time.Hour), time.Minute, 60)[0])
	if strings.Count(got, "d") < 30 || strings.Contains(got, "-") {
		t.Errorf("the last hour was %s", got)
	}
}

func TestTooManyMembers(t *testing.T) {
	s := newTestStore()
	s.limits.members = 10
	add := func(i int, state State) {
		var endpoints []Endpoint
		if state != None {
			endpoints = []Endpoint{{one, state}}
		}
		s.SetService(rota.Name(fmt.Sprintf("s%d.", i)), state, true, endpoints)
	}
	for i := range 8 {
		add(i, Up)
	}
	if len(s.serviceNames()) != 5 || s.counts.members != 10 {
		t.Fatalf("%d services, %+v", len(s.serviceNames()), s.counts)
	}
	add(0, None)
	s.wait(time.Minute)
	add(7, Up)
	if s.service("s0.") != nil || s.service("s7.") == nil {
		t.Error("a service that no longer exists keeps its place")
	}
}

// fill records services with 3 endpoints and 3 vantages each.
func fill(s *testStore, services int) {
	addresses := []netip.Addr{one, two, netip.MustParseAddr("192.0.2.12")}
	for _, v := range []string{"ams", "fra", "sto"} {
		s.SetVantage(v, Up, true)
	}
	for i := range services {
		n := rota.Name(fmt.Sprintf("service-%d.example.org.", i))
		s.SetService(n, Up, true, []Endpoint{{addresses[0], Up}, {addresses[1], Up}, {addresses[2], Up}})
		for _, a := range addresses {
			for j, v := range []string{"ams", "fra", "sto"} {
				s.SetVote(n, a, v, Up, rota.ProbeTime(10+j))
			}
		}
	}
}

// vary changes the times of all probes.
func vary(s *testStore, rng *rand.Rand) {
	for _, n := range s.serviceNames() {
		for _, e := range s.service(n).endpoints {
			for _, v := range e.votes {
				s.SetVote(n, e.address, v.vantage.name, Up, rota.ProbeTime(1+rng.IntN(20)))
			}
		}
	}
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Reports the memory and the size of the file for 10,000 services, 30,000 endpoints and 90,000 votes.
func BenchmarkMemory(b *testing.B) {
	rng := rand.New(rand.NewPCG(1, 1))
	path := filepath.Join(b.TempDir(), "history")
	size := func() float64 {
		info, err := os.Stat(path)
		if err != nil {
			b.Fatal(err)
		}
		return float64(info.Size()) / 1e6
	}
	services := 10_000
	if testing.Short() {
		services = 100
	}
	for b.Loop() {
		before := heap()
		s := newTestStore()
		fill(s, services)
		b.ReportMetric(float64(heap()-before)/1e6, "quiet-MB")
		if err := s.Save(path); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(size(), "quiet-file-MB")
		for range 7 * 24 {
			s.wait(time.Hour)
			vary(s, rng)
		}
		b.ReportMetric(float64(heap()-before)/1e6, "restless-MB")
		begun := time.Now()
		if err := s.Save(path); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(time.Since(begun).Milliseconds()), "save-ms")
		b.ReportMetric(size(), "restless-file-MB")
		runtime.KeepAlive(s)
	}
}

func BenchmarkStrips(b *testing.B) {
	s := newTestStore()
	fill(s, 10_000)
	s.wait(time.Hour)
	for _, endpoints := range []bool{false, true} {
		b.Run(fmt.Sprintf("endpoints=%v", endpoints), func(b *testing.B) {
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				i++
				s.Strips(rota.Name(fmt.Sprintf("service-%d.example.org.", i%10_000)), endpoints, start, time.Minute, 60)
			}
		})
	}
}

// Series that begin together share memory, and one of them may change in the same second or later.
func TestSeriesThatBeginTogether(t *testing.T) {
	s := New(time.Now)
	var all [3]series
	for i := range all {
		s.set(&all[i], 100, Up)
	}
	s.set(&all[0], 100, Down)
	s.set(&all[1], 200, Down)
	if want := [3]series{{{100, Down}}, {{100, Up}, {200, Down}}, {{100, Up}}}; !reflect.DeepEqual(all, want) {
		t.Errorf("got %v, want %v", all, want)
	}
	if &all[2][0] != &s.begun[0] {
		t.Error("a series has memory of its own")
	}
}

func TestOnlyTheLastRemovedAreKept(t *testing.T) {
	s := newTestStore()
	s.limits.gone = 10
	numbered := func(i int) rota.Name { return rota.Name(fmt.Sprintf("s%d.example.org.", i)) }
	for i := range 100 {
		s.SetService(name, Up, true, []Endpoint{{netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Up}})
		s.SetService(numbered(i), Up, true, []Endpoint{{one, Up}})
		s.wait(time.Minute)
		s.SetService(numbered(i), None, false, nil)
		s.Trim()
	}
	if s.counts.members > 2+s.limits.gone || !s.Has(name) || !s.Has(numbered(99)) || s.Has(numbered(0)) {
		t.Errorf("%d services and endpoints are kept: %v", s.counts.members, s.serviceNames())
	}
}
