package history

import (
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"
)

const day = 24 * time.Hour

// answer records a main server with its health and its share, and a standby that is up and has the other clients. The
// TTL is 30 seconds, and a failure is found after 4 seconds.
func (t *testStore) answer(main State, share float64, change ...func(*Answer)) {
	a := Answer{TTL: 30, Endpoints: []Answered{
		{Address: one, Share: share, Health: main, Failed: t.at.Add(-4 * time.Second)},
		{Address: two, Share: 1 - share, Health: Up},
	}}
	for _, f := range change {
		f(&a)
	}
	t.SetService(name, Up, true, []Endpoint{{one, max(main, Up)}, {two, Up}})
	t.SetAnswer(name, a)
	t.closeService()
}

// uptimes returns those of the name and of the main server.
func (t *testStore) uptimes(period time.Duration) (ofName, ofMain Uptime) {
	all := t.Availability(name, true, period)
	return all[0].Periods[0], all[1].Periods[0]
}

// Each case begins after 1,000 seconds in which all was well, and ends 1,000 seconds later.
func TestAvailability(t *testing.T) {
	const second = time.Second
	drained := func(a *Answer) { a.Endpoints[0].Absent = true }
	restartUnderDrain := func(s *testStore) {
		s.answer(Down, 0, drained)
		s.wait(100 * second)
	}
	outlastsDrain := func(length time.Duration, share float64) func(*testStore) {
		return func(s *testStore) {
			restartUnderDrain(s)
			s.answer(Down, share)
			s.wait(length)
			s.answer(Down, share)
			s.answer(Up, share)
		}
	}
	for _, c := range []struct {
		what                 string
		share                float64 // of the main server at first
		do                   func(*testStore)
		name, main, observed float64 // seconds
	}{
		{"nothing happens", 1, func(*testStore) {}, 0, 0, 2000},
		{"a failover costs the detection and half a TTL", 1, func(s *testStore) { s.answer(Down, 0) }, 19, 1004, 2000},
		{"a server with a quarter of the clients", 0.25, func(s *testStore) { s.answer(Down, 0) }, 4.75, 1004, 2000},
		{"a server without clients", 0, func(s *testStore) { s.answer(Down, 0) }, 0, 1004, 2000},
		{"a drain", 1, func(s *testStore) { s.answer(Up, 0) }, 0, 0, 2000},
		{"a server stops too soon after its drain", 1, func(s *testStore) {
			s.answer(Up, 0)
			s.wait(19 * second)
			s.answer(Down, 0)
		}, 3.75, 985, 2000},
		{"a drained server is down", 0, restartUnderDrain, 0, 0, 2000},
		{"a failure outlasts its drain briefly", 0, outlastsDrain(29*second, 0), 0, 0, 2000},
		{"a failure outlasts its drain", 0, outlastsDrain(30*second, 0), 0, 30, 2000},
		{"clients get the address after the drain", 0, outlastsDrain(6*second, 1), 0.6, 6, 2000},
		{"a server does not return from its drain", 0, func(s *testStore) {
			restartUnderDrain(s)
			s.answer(Down, 0)
		}, 0, 900, 2000},
		{"a server returns soon after a maintenance in which no probe saw it fail", 0, func(s *testStore) {
			s.answer(None, 0, drained)
			s.wait(100 * second)
			s.answer(None, 0)
			s.answer(Down, 0)
			s.wait(20 * second)
			s.answer(Up, 0)
		}, 0, 0, 2000},
		{"a second drain follows soon", 0, func(s *testStore) {
			restartUnderDrain(s)
			s.answer(Down, 0)
			s.wait(10 * second)
			s.answer(Down, 0, drained)
		}, 0, 0, 2000},
		{"a crashed server is drained", 0, func(s *testStore) {
			s.answer(Down, 0)
			s.wait(10 * second)
			s.answer(Down, 0, drained)
		}, 0, 1004, 2000},
		{"a drain reaches the DNS late", 1, func(s *testStore) {
			s.answer(Down, 1, drained)
			s.wait(100 * second)
			s.answer(Down, 0, drained)
		}, 119, 104, 2000},
		{"a drain while the DNS cannot be read", 1, func(s *testStore) {
			s.answer(Down, 0, drained, func(a *Answer) { a.Unread = true })
		}, 1004, 1004, 2000},
		{"the DNS is written late", 1, func(s *testStore) {
			s.answer(Down, 1)
			s.wait(100 * second)
			s.answer(Down, 0)
		}, 119, 1004, 2000},
		{"the server recovers before the caches expire", 1, func(s *testStore) {
			s.answer(Down, 0)
			s.wait(15 * second)
			s.answer(Up, 1)
		}, 15.25, 19, 2000},
		{"a failover is recorded a minute late", 1, func(s *testStore) {
			at := s.at
			s.wait(time.Minute)
			s.answer(Down, 0, func(a *Answer) { a.At, a.Endpoints[0].Failed = at, at })
		}, 15, 1000, 2000},
		{"the answer is empty", 1, func(s *testStore) {
			s.answer(Down, 0, func(a *Answer) { a.Nothing, a.Endpoints[1].Share = 1, 0 })
		}, 1004, 1004, 2000},
		{"the DNS cannot be read", 1, func(s *testStore) {
			s.answer(Down, 0, func(a *Answer) { a.Unread = true })
		}, 1004, 1004, 2000},
		{"the standby has no check", 1, func(s *testStore) {
			s.answer(Down, 0, func(a *Answer) { a.Endpoints[1].Health = None })
		}, 19, 1004, 1015},
		{"a server with a quarter of the clients has no verdict", 0.25, func(s *testStore) { s.answer(None, 0.25) }, 0, 0, 1750},
		{"one server is down, and the other has no verdict", 0.5, func(s *testStore) {
			s.answer(Down, 0.5, func(a *Answer) { a.Endpoints[1].Health = None })
		}, 502, 1004, 1500},
		{"a deleted server stays in the DNS", 0.5, func(s *testStore) {
			s.answer(Down, 0.5, func(a *Answer) { a.Endpoints, a.Unlisted = a.Endpoints[:1], 0.5 })
		}, 502, 1004, 1500},
		{"rota stops during an outage", 1, func(s *testStore) {
			s.answer(Down, 1)
			s.wait(99 * second)
			s.Pause()
		}, 104, 104, 1100},
		{"no vantage votes", 1, func(s *testStore) {
			s.SetBlind(true)
			s.wait(501 * second)
			s.SetBlind(false)
		}, 0, 0, 1500},
	} {
		s := newTestStore()
		s.answer(Up, c.share)
		s.wait(1000 * second)
		c.do(s)
		s.at = start.Add(2000 * second)
		ofName, ofMain := s.uptimes(day)
		got := []float64{ofName.Unavailable.Seconds(), ofMain.Unavailable.Seconds(), ofName.Observed.Seconds()}
		if want := []float64{c.name, c.main, c.observed}; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", c.what, got, want)
		}
	}
}

// The model has a resolver for each second of the TTL, and counts the resolvers that have a dead address.
func TestAvailabilityMatchesResolvers(t *testing.T) {
	for seed := range uint64(20) {
		rng, s := rand.New(rand.NewPCG(seed, 7)), newTestStore()
		health, share, lost := Up, 1.0, 0.0
		caches := slices.Repeat([]float64{share}, 30)
		s.answer(health, share)
		for second := 1; second < 5000; second++ {
			s.wait(time.Second)
			if second%40 == 0 {
				share = float64(rng.IntN(3)) / 2
			}
			if rng.IntN(30) == 0 {
				health = []State{Up, Down}[rng.IntN(2)]
			}
			s.answer(health, share, func(a *Answer) { a.Endpoints[0].Failed = s.at })
			caches[second%30] = share
			for _, cached := range caches {
				if health == Down {
					lost += cached / 30
				}
			}
		}
		if got, _ := s.uptimes(day); math.Abs(got.Unavailable.Seconds()-lost) > lost/100 {
			t.Errorf("seed %d: unavailable for %v, but the resolvers lost %.1f s", seed, got.Unavailable, lost)
		}
	}
}

// A failover every six hours fills the meters, and a restart changes nothing.
func TestAvailabilityOfLongPeriods(t *testing.T) {
	s := newTestStore()
	s.answer(Up, 1)
	for range 4 * 120 {
		s.wait(3 * time.Hour)
		s.answer(Down, 0)
		s.wait(time.Hour)
		s.answer(Up, 1)
		s.wait(2 * time.Hour)
		s.Trim()
	}
	if n := len(s.service(name).account.Meter.Pieces); n > s.mostPieces() {
		t.Errorf("the meter has %d pieces", n)
	}
	for _, days := range []time.Duration{1, 7, 90} {
		got, _ := s.uptimes(days * day)
		want := days * 4 * 19 * time.Second
		if got.Observed != days*day || (got.Unavailable-want).Abs() > want/100 {
			t.Errorf("%d days: got %+v, want %v unavailable", days, got, want)
		}
	}
	path, restarted := filepath.Join(t.TempDir(), "history"), New(s.now)
	if err := errors.Join(s.Save(path), restarted.Load(path)); err != nil {
		t.Fatal(err)
	}
	s.Pause()
	s.wait(time.Hour)
	got, want := restarted.Availability(name, true, day, 90*day), s.Availability(name, true, day, 90*day)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("after a restart: got %+v, want %+v", got, want)
	}
}

func TestAnsweredSteps(t *testing.T) {
	s := newTestStore()
	s.wait(90 * time.Second)
	s.answer(Up, 1)
	s.wait(time.Minute)
	s.answer(Down, 0)
	s.wait(2 * time.Minute)
	s.answer(Up, 1)
	s.wait(time.Minute)
	strips := s.Strips(name, true, start, time.Minute, 6)
	for i, want := range [][]string{nil, {"", "in", "failing", "out", "in", "in"}, {"", "out", "in", "in", "in", "out"}} {
		if !slices.Equal(strips[i].Answered, want) {
			t.Errorf("%v: got %q, want %q", strips[i].Endpoint, strips[i].Answered, want)
		}
	}
}

// Release 66201d41 wrote the file. Its states open whole, and availability counts from the upgrade on.
func TestFileOfRelease(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	s := &testStore{at: time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)}
	s.Store = New(s.now)
	if err := s.Load(filepath.Join(dir, "history-66201d41")); err != nil {
		t.Fatal(err)
	}
	states := ""
	for _, x := range s.Strips(name, true, s.at.Add(-day), day, 1) {
		states += letters(x)
	}
	if today := s.Days(name)[KeptDays-1]; states != "guudd" || today.Up == 0 {
		t.Errorf("the states are %q, and the last day is %+v", states, today)
	}
	s.Resume()
	s.answer(Up, 1)
	s.wait(time.Minute)
	if got, _ := s.uptimes(day); got != (Uptime{Observed: time.Minute}) {
		t.Errorf("a minute after the upgrade: %+v", got)
	}
}

func TestHangIsNotObserved(t *testing.T) {
	for silence, unobserved := range map[time.Duration]time.Duration{15 * time.Second: 0, 45 * time.Second: 45 * time.Second} {
		for what, firstCall := range map[string]func(*testStore){
			"a touch":  func(s *testStore) { s.Touch() },
			"a change": func(s *testStore) { s.answer(Up, 0) },
			"a reader": func(s *testStore) { s.Days(name) },
		} {
			s := newTestStore()
			s.answer(Up, 1)
			run := func() {
				for range 20 {
					s.wait(TouchEvery)
					s.Touch()
				}
			}
			run()
			s.wait(silence)
			firstCall(s)
			run()
			want := s.at.Sub(start) - unobserved
			ofName, _ := s.uptimes(day)
			for _, got := range []time.Duration{ofName.Observed, s.Days(name)[KeptDays-1].Known} {
				if (got - want).Abs() > 2*time.Second {
					t.Errorf("%s after %v: %v are observed, want %v", what, silence, got, want)
				}
			}
		}
	}
}
