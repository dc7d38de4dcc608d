package probe

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// rateLimitedEndpoint answers one request in a period and refuses the others with a status.
type rateLimitedEndpoint struct {
	every  time.Duration
	status int
	fails  func(since time.Duration) bool // true: the request gets no answer; nil: all get one

	mu       sync.Mutex
	begun    time.Time
	answered time.Time
	refused  int
}

func (l *rateLimitedEndpoint) answer(rota.TargetID, int) finding {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fails != nil && l.fails(time.Since(l.begun)) {
		return down(rota.ClassTimeout, "connect: not done within 3s")
	}
	if !l.answered.IsZero() && time.Since(l.answered) < l.every {
		l.refused++
		return refusal(l.status)
	}
	l.answered = time.Now()
	return up("status 200")
}

func refusal(status int) finding { return badStatus(status, false, "status %d, want 200-399", status) }

// An endpoint with a rate limit answers regular probes and refuses early ones. These refusals change nothing.
func TestRequestLimitIsNoFailure(t *testing.T) {
	once := func(at time.Duration) func(time.Duration) bool {
		done := false
		return func(since time.Duration) bool {
			now := !done && since > at
			done = done || now
			return now
		}
	}
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		for _, c := range []struct {
			name  string
			fails func(time.Duration) bool
			up    time.Duration // it must be up from then on
		}{
			{"the first request is lost", once(-1), 25 * time.Second},
			{"one request is lost", once(time.Minute), 25 * time.Second},
			{"back after an hour", func(since time.Duration) bool { return since < time.Hour }, time.Hour + 60*time.Second},
		} {
			t.Run(fmt.Sprint(status, " ", c.name), func(t *testing.T) {
				inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
					l := &rateLimitedEndpoint{every: 5 * time.Second, status: status, begun: time.Now(), fails: c.fails}
					w.answer = l.answer
					ts := targets(1)
					p.Set(ts)
					time.Sleep(c.up)
					for range 300 {
						if o := p.Report().Opinion(ts[0].ID); o.Status != rota.Up {
							t.Fatalf("after %v: %v %s", time.Since(l.begun), o.Status, o.Reason)
						}
						time.Sleep(time.Second)
					}
					if l.refused == 0 {
						t.Error("it refused no probe, so this test has shown nothing")
					}
				})
			})
		}
	}
}

// Vantages that share one limit get 429 by turns, until they ask at different times. The endpoint stays up for all of
// them.
func TestVantagesShareARequestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l := &rateLimitedEndpoint{every: time.Second, status: http.StatusTooManyRequests, begun: time.Now()}
		ts := targets(1)
		var vantages []*Prober
		for range 3 { // all start at the same moment, so their probes come together
			w, p := newFakeNetwork(), New(Options{})
			w.answer, p.probe = l.answer, w.probe
			p.Set(ts)
			go func() { _ = p.Run(ctx) }()
			vantages = append(vantages, p)
		}
		for range 1800 {
			time.Sleep(time.Second)
			for i, p := range vantages {
				o := p.Report().Opinion(ts[0].ID)
				if o.Status == rota.Down || o.Status != rota.Up && time.Since(l.begun) > 5*time.Minute {
					t.Fatalf("vantage %d after %v: %v %s", i, time.Since(l.begun), o.Status, o.Reason)
				}
			}
		}
		if l.refused == 0 || l.refused > 100 {
			t.Errorf("%d probes were refused in half an hour; want some at the start, and few later", l.refused)
		}
		cancel()
		synctest.Wait()
	})
}

// The same with 503, the default of nginx, which may also be a real failure. Vantages whose probes come together move
// apart, so the endpoint is never down for a majority.
func TestVantagesMoveApartAfter503(t *testing.T) {
	const halfHours = 50 // the times are random, so one run shows little
	out := 0
	for range halfHours {
		synctest.Test(t, func(t *testing.T) { out += outByMajority(t) })
	}
	if out > halfHours*80 {
		t.Errorf("a living endpoint is down by majority for %d of 1800 seconds", out/halfHours)
	}
}

// outByMajority returns for how many seconds of half an hour the endpoint is down for two of three vantages.
func outByMajority(t *testing.T) (out int) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l := &rateLimitedEndpoint{every: time.Second, status: http.StatusServiceUnavailable, begun: time.Now()}
	ts := targets(1)
	var vantages []*Prober
	for range 3 {
		w, p := newFakeNetwork(), New(Options{})
		w.answer, p.probe = l.answer, w.probe
		p.Set(ts)
		go func() { _ = p.Run(ctx) }()
		vantages = append(vantages, p)
		time.Sleep(300 * time.Millisecond)
	}
	for range 1800 {
		time.Sleep(time.Second)
		down := 0
		for _, p := range vantages {
			if p.Report().Opinion(ts[0].ID).Status == rota.Down {
				down++
			}
		}
		if down > 1 {
			out++
		}
	}
	cancel()
	synctest.Wait()
	return out
}

// An endpoint that is really down is detected as fast as before. One that answers only 429 is down after fall
// intervals.
func TestRateLimitOfDeadTarget(t *testing.T) {
	for _, c := range []struct {
		name    string
		limited bool // it limited requests with the same status before
		dies    finding
		from    time.Duration // not down before it failed
		to      time.Duration // nor much later
	}{
		{"503", false, refusal(http.StatusServiceUnavailable), 0, 14 * time.Second},
		{"503 of one that limits requests", true, refusal(http.StatusServiceUnavailable), 0, 45 * time.Second},
		{"429", false, refusal(http.StatusTooManyRequests), 19 * time.Second, 75 * time.Second},
		{"no answer of one that limits requests", true, down(rota.ClassRefused, "connect: refused"), 0, 14 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
				ts := targets(1)
				if c.limited {
					l := &rateLimitedEndpoint{every: 5 * time.Second, status: http.StatusServiceUnavailable}
					w.answer = l.answer
				}
				p.Set(ts)
				time.Sleep(2 * time.Minute)
				synctest.Wait()
				if o := p.Report().Opinion(ts[0].ID); o.Status != rota.Up {
					t.Fatalf("before its death: %+v", o)
				}
				w.always(c.dies)
				died := time.Now()
				for p.Report().Opinion(ts[0].ID).Status != rota.Down && time.Since(died) <= c.to {
					time.Sleep(100 * time.Millisecond)
				}
				if took := time.Since(died); took < c.from || took > c.to {
					t.Errorf("down after %v, want %v to %v", took, c.from, c.to)
				}
			})
		})
	}
}

// When a watched connection ends, the next probe comes at once and may be refused with 429. That is no failure, and the
// next probe is a regular one.
func TestWatchWithRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		p.probe = newFakeNetwork().probe
		p.Set(targets(1))
		s := newScheduler(p, nil)
		s.applyTargets()
		e := s.entries()[0]
		e.state = &probeState{}
		probe := func(f finding) {
			time.Sleep(time.Duration(s.dueAt(e) - s.now()))
			s.queue.pop(s.now())
			s.inFlight++
			e.inFlight = true
			o := rota.Observation{Status: f.status, Class: f.class, Reason: f.reason, Sure: f.sure, At: time.Now()}
			s.handleFinished([]finishedProbe{{e, &Trace{Target: e.id(), Started: time.Now(), Observation: o, limitStatus: f.limitStatus}}})
		}
		for range 3 {
			probe(up("status 200"))
		}
		time.Sleep(time.Second)
		s.confirmDisconnect(e)
		if s.dueAt(e) > s.now() {
			t.Fatal("the end of the connection is not looked into at once")
		}
		f := refusal(http.StatusTooManyRequests)
		f.sure = true // like the result of a probe after a disconnect
		probe(f)
		s.confirmDisconnect(e)
		if wait := time.Duration(s.dueAt(e) - s.now()); e.opinion.Status != rota.Up || wait < 9*time.Second {
			t.Errorf("%+v, asked again in %v", e.opinion, wait)
		}
	})
}
