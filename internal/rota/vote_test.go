package rota

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestStreak(t *testing.T) {
	gdnsd := Timing{Fall: 3, Rise: 2, OK: 3}
	for _, tt := range []struct {
		name     string
		timing   Timing
		in, want string
		pending  bool
	}{
		{"rise", gdnsd, "d u u", "? ? u", false},
		{"rise is in a row", gdnsd, "d u d u u", "? ? ? ? u", false},
		{"fall", gdnsd, "u u d d d", "u u u u d", false},
		{"fall from nothing", gdnsd, "d d d", "? ? d", false},
		{"failures add up", gdnsd, "u u d u d u d", "u u u u u u d", false},
		{"every third lost goes down", gdnsd, "u u d u u d u u d", "u u u u u u u u d", false},
		{"forgiven after ok in a row", gdnsd, "u u d d u u u d d", "u u u u u u u u u", true},
		{"forgiven, nothing pending", gdnsd, "u u d u u u", "u u u u u u", false},
		{"unknown is no evidence", gdnsd, "u u d ? ? d ? d", "u u u u u u u d", false},
		{"unknown breaks no row", gdnsd, "d u ? u", "? ? ? u", false},
		{"unknown alone decides nothing and hurries nothing", gdnsd, "? ? ?", "? ? ?", false},
		{"flapping while down stays down", Timing{Fall: 1, Rise: 3, OK: 3}, "d u u d u u d u u u", "d d d d d d d d d u", false},
		{"pending return", gdnsd, "d d d u", "? ? d d", true},
		{"the first success is enough", Timing{Fall: 10, Rise: 20, OK: 10}, "? u", "? u", false},
		{"not after a failure", Timing{Fall: 3, Rise: 3, OK: 1}, "d u u", "? ? ?", true},
		{"one and one", Timing{Fall: 1, Rise: 1, OK: 1}, "u d u", "u d u", false},
		{"for sure acts at once", gdnsd, "u u D", "u u d", false},
		{"for sure from nothing", gdnsd, "D", "d", false},
		{"back as ever", gdnsd, "u u D u u", "u u d d u", false},
		{"draining acts at once", gdnsd, "u u l", "u u l", false},
		{"draining from nothing", gdnsd, "l", "l", false},
		{"draining from down", gdnsd, "d d d l", "? ? d l", false},
		{"draining ends by rise", gdnsd, "u u l u u", "u u l l u", false},
		{"rise from draining is in a row", gdnsd, "u u l u l u", "u u l l l l", true},
		{"draining dies by fall", gdnsd, "u u d l d d d", "u u u l l l d", false},
		{"a failure while draining hurries nobody", gdnsd, "u u l d", "u u l l", false},
		{"draining dies for sure", gdnsd, "u u l D", "u u l d", false},
		{"draining says more of no failure", gdnsd, "u u l d l d l d", "u u l l l l l d", false},
		{"unknown while draining", gdnsd, "u u l ? ?", "u u l l l", false},
	} {
		got, s := opinions(tt.in, tt.timing)
		if got != tt.want || s.Pending(tt.timing) != tt.pending {
			t.Errorf("%s: %s: got %s, want %s; pending %v, want %v", tt.name, tt.in, got, tt.want, s.Pending(tt.timing), tt.pending)
		}
	}
	for _, tt := range []struct {
		in       string
		interval time.Duration
		silent   time.Duration // time between the last result and the first unknown one
		want     Status
	}{
		{"u u", 10 * time.Second, StaleAfter, Up},
		{"u u", 10 * time.Second, StaleAfter + 1, Unknown},
		{"d d d", 10 * time.Second, StaleAfter + 1, Unknown},
		{"u u l", 10 * time.Second, StaleAfter + 1, Unknown},
		{"u u", time.Minute, 3 * time.Minute, Up},
		{"u u", time.Minute, 3*time.Minute + 1, Unknown},
	} {
		_, s := opinions(tt.in, gdnsd)
		timing := gdnsd
		timing.Interval = tt.interval
		s = s.Observe(Observation{At: s.Seen.Add(tt.silent)}, timing)
		if s.Status != tt.want || s.Status == Unknown && (s.Pending(timing) || s.Since != s.Last.At) {
			t.Errorf("%s, then nothing for %v: %+v, want %v", tt.in, tt.silent, s, tt.want)
		}
		if s = s.Observe(Observation{Status: Up, At: s.Last.At}, timing); s.Status != tt.want {
			t.Errorf("%s, then nothing for %v: one success made it %v", tt.in, tt.silent, s.Status)
		}
	}
	if !(Streak{}).Pending(gdnsd) {
		t.Error("a target that was never probed is not waited for")
	}
	for _, tt := range []struct {
		in, last string // last is after SlowAfter
		slow     bool
	}{{"u u d d d", "d", true}, {"u u d d d", "u", false}, {"u u d d d", "d ?", true}, {"u u D", "d", true}, {"u u l", "l", false}, {"u u", "u", false}, {"d", "?", false}} {
		_, s := opinions(tt.in, gdnsd)
		if s.Slow() {
			t.Errorf("%s: slow at once", tt.in)
		}
		for _, last := range strings.Fields(tt.last) {
			s = s.Observe(Observation{Status: map[string]Status{"u": Up, "d": Down, "l": Draining}[last], At: epoch.Add(SlowAfter + time.Minute)}, gdnsd)
		}
		if s.Slow() != tt.slow {
			t.Errorf("%s, long after %s: slow %v, want %v", tt.in, tt.last, s.Slow(), tt.slow)
		}
	}
	if _, s := opinions("u u d d d d", gdnsd); !s.Since.Equal(epoch.Add(4*time.Second)) || s.Failures != 3 {
		t.Errorf("got %+v", s)
	}
}

// opinions applies observations such as "u u d ?", where D is down and sure, and l is draining. It returns the opinion after each.
func opinions(s string, timing Timing) (string, Streak) {
	var x Streak
	var out []string
	for i, c := range strings.Fields(s) {
		status := map[string]Status{"u": Up, "d": Down, "D": Down, "l": Draining, "?": Unknown}[c]
		x = x.Observe(Observation{Status: status, Sure: c == "D", At: epoch.Add(time.Duration(i) * time.Second)}, timing)
		out = append(out, map[Status]string{Up: "u", Down: "d", Draining: "l", Unknown: "?"}[x.Status])
	}
	return strings.Join(out, " "), x
}

func TestRoundWeight(t *testing.T) {
	last := uint8(0)
	var got []uint8
	for _, w := range []uint8{50, 52, 54, 55, 53, 51, 50, 1, 2, 4, 6, 99, 97, 96, 95, 200, 0, 3} {
		last = RoundWeight(last, w)
		got = append(got, last)
	}
	if want := []uint8{50, 50, 50, 55, 55, 55, 50, 5, 5, 5, 5, 100, 100, 100, 95, 100, 0, 5}; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}
