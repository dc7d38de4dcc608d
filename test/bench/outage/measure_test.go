//go:build linux

package outage

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// shares says how wrong answers are, each from 0 to 1.
type shares struct {
	lost    float64 // of the clients, which get an address that does not serve
	missing float64 // of the hosts that serve, which no client gets
}

// sharesOf judges one answer. Clients use its addresses equally, and without an address all are lost.
func sharesOf(answer, serving []netip.Addr) shares {
	if len(answer) == 0 {
		return shares{1, 1}
	}
	good := 0
	for _, a := range answer {
		if slices.Contains(serving, a) {
			good++
		}
	}
	return shares{1 - float64(good)/float64(len(answer)), 1 - float64(good)/float64(len(serving))}
}

// sample is the mean of the answers of a server at one time after the outage began.
type sample struct {
	at time.Duration
	shares
}

type samples []sample

// seconds sums the shares over time. A sample counts until the next one, and the first one from the beginning.
func (all samples) seconds() (sum shares) {
	var from time.Duration
	for i, next := range all[1:] {
		d := (next.at - from).Seconds()
		sum.lost, sum.missing, from = sum.lost+d*all[i].lost, sum.missing+d*all[i].missing, next.at
	}
	return sum
}

func (all samples) wrongAtEnd() float64 {
	last := all[len(all)-1]
	return max(last.lost, last.missing)
}

// String lists the changes.
func (all samples) String() string {
	var changes []string
	last := ""
	for _, s := range all {
		if now := fmt.Sprintf("%.0f/%.0f", 100*s.lost, 100*s.missing); now != last {
			changes, last = append(changes, fmt.Sprintf("%s at %.1f s", now, s.at.Seconds())), now
		}
	}
	return "% lost/missing " + strings.Join(changes, ", ")
}

func TestMeasure(t *testing.T) {
	a, b, dead := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3")
	serving := []netip.Addr{a, b}
	all := samples{
		{time.Second, sharesOf([]netip.Addr{a, b, dead}, serving)},
		{6 * time.Second, sharesOf(nil, serving)},
		{7 * time.Second, sharesOf([]netip.Addr{a}, serving)},
		{17 * time.Second, sharesOf([]netip.Addr{b}, serving)},
	}
	if got := all.seconds(); math.Abs(got.lost-3) > 1e-9 || got.missing != 6 || all.wrongAtEnd() != 0.5 {
		t.Errorf("%+v, and %v wrong at the end; want 3 lost and 6 missing seconds, and 0.5: %v", got, all.wrongAtEnd(), all)
	}
}
