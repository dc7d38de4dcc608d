package history

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// outage is a time in which a host was down.
type outage struct{ from, until time.Time }

// year is a store in which hosts have failed for AvailabilityDays. Each name has a main host and a standby. The names with
// an even number never fail over, so they lose the whole outage. The others lose the detection and half a TTL.
type year struct {
	*testStore
	names   []rota.Name
	hostOf  []int
	outages [][]outage // of each host
}

const yearDetection, yearTTL = 4 * time.Second, 30 * time.Second

func newYear(names, hosts, outagesOfHost int) *year {
	random := rand.New(rand.NewPCG(151, uint64(names)))
	y := &year{testStore: newTestStore(), outages: make([][]outage, hosts)}
	namesOf := make([][]int, hosts)
	for i := range names {
		host := random.IntN(hosts)
		y.names = append(y.names, rota.Name(fmt.Sprintf("s%05d.example.org.", i)))
		y.hostOf, namesOf[host] = append(y.hostOf, host), append(namesOf[host], i)
		y.record(i, Up, time.Time{})
	}
	type step struct {
		at, failed time.Time
		host       int
		health     State
	}
	var steps []step
	for host := range hosts {
		y.outages[host] = randomOutages(random, outagesOfHost)
		for _, o := range y.outages[host] {
			steps = append(steps, step{o.from.Add(yearDetection), o.from, host, Down}, step{o.until, o.from, host, Up})
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return a.at.Compare(b.at) })
	for _, s := range steps {
		y.at = s.at
		for _, i := range namesOf[s.host] {
			y.record(i, s.health, s.failed)
		}
		if !y.at.Before(time.Unix(int64(y.trimmed), 0).Add(Kept)) {
			y.Trim()
		}
	}
	y.at = start.Add(AvailabilityDays * day)
	y.Trim()
	return y
}

// randomOutages returns one outage in each of some equal periods. Where a month ends, the outage begins at that time or
// in the seconds before.
func randomOutages(random *rand.Rand, count int) (out []outage) {
	seconds := func(d time.Duration) time.Duration {
		return time.Duration(random.Int64N(int64(d))).Truncate(time.Second)
	}
	period := (AvailabilityDays * day / time.Duration(count)).Truncate(time.Second)
	for i := range count {
		first, room := start.Add(time.Duration(i)*period+time.Minute), period-3*time.Hour
		from := first.Add(seconds(room))
		nextMonth := time.Date(first.Year(), first.Month()+1, 1, 0, 0, 0, 0, time.UTC)
		if nextMonth.Sub(first) < room {
			from = nextMonth.Add(-seconds(10 * time.Second))
		}
		out = append(out, outage{from, from.Add(time.Minute + seconds(2*time.Hour))})
	}
	return out
}

func (y *year) record(i int, health State, failed time.Time) {
	main := netip.AddrFrom4([4]byte{10, 0, byte(y.hostOf[i] >> 8), byte(y.hostOf[i])})
	share := 1.0
	if health == Down && i%2 == 1 {
		share = 0
	}
	y.SetService(y.names[i], health, true, []Endpoint{{main, health}, {two, Up}})
	y.SetAnswer(y.names[i], Answer{TTL: uint32(yearTTL / time.Second), Endpoints: []Answered{
		{Address: main, Share: share, Health: health, Failed: failed},
		{Address: two, Share: 1 - share, Health: Up},
	}})
}

// lost is the oracle. It returns the seconds that a name has lost in a period.
func (y *year) lost(i int, from, until time.Time) (sum float64) {
	for _, o := range y.outages[y.hostOf[i]] {
		lostUntil := func(t time.Time) float64 {
			passed := max(0, min(t.Sub(o.from), o.until.Sub(o.from)))
			if i%2 == 0 || passed <= yearDetection {
				return passed.Seconds()
			}
			cached := min(passed-yearDetection, yearTTL).Seconds()
			return yearDetection.Seconds() + cached - cached*cached/(2*yearTTL.Seconds())
		}
		sum += lostUntil(until) - lostUntil(from)
	}
	return sum
}

func TestEachMonthOfAYearIsExact(t *testing.T) {
	for _, c := range []struct{ names, hosts, outages int }{{20, 4, 600}, {10_000, 200, 40}} {
		t.Run(fmt.Sprint(c.names), func(t *testing.T) {
			if c.names > 100 {
				testhelp.Full(t)
			}
			y := newYear(c.names, c.hosts, c.outages)
			path := filepath.Join(t.TempDir(), "history")
			y.Store = y.reloaded(t, path)
			for month := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); month.Before(y.at); month = month.AddDate(0, 1, 0) {
				end := month.AddDate(0, 1, 0)
				for i, name := range y.names {
					got, want := y.AvailabilityBetween(name, month, end)[0].Periods[0], y.lost(i, month, end)
					if difference := got.Unavailable.Seconds() - want; difference > 0.01 || difference < -0.01 || got.Inexact {
						t.Fatalf("%s in %s: got %+v, want %.3f s", name, month.Format("2006-01"), got, want)
					}
				}
			}
		})
	}
}

// reloaded returns the store after a restart, and checks the size of its file.
func (y *year) reloaded(t *testing.T, path string) *Store {
	next := New(y.now)
	if err := cmp.Or(y.Save(path), next.Load(path)); err != nil {
		t.Fatal(err)
	}
	file, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("the file has %d bytes", file.Size())
	if file.Size() > 5e6 {
		t.Error("the file is too large")
	}
	return next
}

func TestPeriodIsExactOrSaysThatItIsNot(t *testing.T) {
	y := newYear(2, 1, 600)
	inexact := 0
	for from := start.Add(day); from.Add(7 * day).Before(y.at); from = from.Add(day) {
		got, want := y.AvailabilityBetween(y.names[0], from, from.Add(7*day))[0].Periods[0], y.lost(0, from, from.Add(7*day))
		inexact += rota.OneIf(got.Inexact)
		if !got.Inexact && got.Unavailable.Round(time.Second).Seconds() != want {
			t.Errorf("the week from %v: got %+v, want %.0f s", from, got, want)
		}
	}
	if today := y.Availability(y.names[0], false, day)[0].Periods[0]; inexact == 0 || today.Inexact {
		t.Errorf("%d weeks are inexact, and the last day is %+v", inexact, today)
	}
}

func BenchmarkReportOfAYear(b *testing.B) {
	y := newYear(10_000, 200, 40)
	from := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for b.Loop() {
		for _, name := range y.names {
			y.AvailabilityBetween(name, from, from.AddDate(1, 0, 0))
		}
	}
}
