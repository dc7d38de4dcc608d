package state

import (
	"testing"
	"time"
)

// The serial is right if the clock stops, goes back, passes the year 2038 or overflows.
func TestSerial(t *testing.T) {
	year := func(y int) int64 { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC).Unix() }
	for _, tt := range []struct {
		from uint32
		at   int64
		want uint32
	}{
		{0, year(2026), uint32(year(2026))},
		{0, year(2040), uint32(year(2040))}, // above 2^31, but larger than no serial
		{uint32(year(2026)), year(2026), uint32(year(2026)) + 1},
		{uint32(year(2026)), year(1976), uint32(year(2026)) + 1},
		{uint32(year(2026)), year(2051), uint32(year(2051))},
		{uint32(year(2026)), year(1), uint32(year(2026)) + 1},
		{1<<32 - 1, year(2026), 1767225600},
		{1<<32 - 1, year(2105), 1},
	} {
		s := &transaction{state: &State{serials: serials{latest: tt.from}}, now: time.Unix(tt.at, 0)}
		s.advanceSerial("")
		s.advanceSerial("") // only once for each event
		if s.state.serials.latest != tt.want || tt.from != 0 && int32(s.state.serials.latest-tt.from) <= 0 {
			t.Errorf("from %d at %v: got %d, want %d", tt.from, s.now.UTC(), s.state.serials.latest, tt.want)
		}
	}
}

// epoch is the time at which every scenario begins.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
