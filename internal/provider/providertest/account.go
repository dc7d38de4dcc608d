package providertest

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// strictAPI counts the requests to fake providers as documented, and refuses those over the limit.
type strictAPI struct {
	counted func(*http.Request) map[string][]Limit // the limits that a request falls under

	mu      sync.Mutex // guards what follows
	taken   map[string][]time.Time
	refused int
	total   int
	by      map[int]int // requests of each client
}

// transport returns the RoundTripper of one client to its fake.
func (s *strictAPI) transport(client int, next http.RoundTripper) http.RoundTripper {
	return RoundTripFunc(func(r *http.Request) (*http.Response, error) {
		s.mu.Lock()
		s.total++
		s.by[client]++
		now := time.Now()
		var wait time.Duration
		limits := s.counted(r)
		for key, all := range limits {
			for _, l := range all {
				if past := s.taken[key]; len(past) >= l.Most {
					wait = max(wait, past[len(past)-l.Most].Add(l.Per).Sub(now))
				}
			}
		}
		if wait > 0 {
			s.refused++
			s.mu.Unlock()
			a := Response(r, http.StatusTooManyRequests, "application/json", `{"detail": "Request was throttled."}`)
			a.Header.Set("Retry-After", strconv.Itoa(int((wait+time.Second-1)/time.Second)))
			return a, nil
		}
		for key := range limits {
			s.taken[key] = append(s.taken[key], now)
		}
		s.mu.Unlock()
		return next.RoundTrip(r)
	})
}

func (s *strictAPI) seen(client int) (total, mine, refused int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total, s.by[client], s.refused
}

// Account is a provider that limits the requests of an account.
type Account struct {
	Kind settings.PublisherKind
	// Start returns a fake that has a Front, and a function that makes a backend for the account of that fake.
	Start func(testing.TB) (API, func(http.RoundTripper) (provider.Backend, error))
	// Limits returns the documented limits that apply to a request, by what the provider counts together.
	Limits    func(*http.Request) map[string][]Limit
	Idle      time.Duration // how long nothing changes: the period of the longest limit; 0: an hour
	PerChange int           // most requests for one change
	Hourly    int           // requests for each zone and hour, beside the routine reads

	WriteTime time.Duration // of a request that changes something
	Failover  time.Duration // most time until 200 names have their standby
}

// Limit allows at most this number of requests in each period of this length.
type Limit struct {
	Most int
	Per  time.Duration
}

// PerAccount returns the limits of a provider that counts all requests of an account together.
func PerAccount(limits ...Limit) func(*http.Request) map[string][]Limit {
	return func(*http.Request) map[string][]Limit { return map[string][]Limit{"requests": limits} }
}

// limitsFreeAt is the virtual time at which the limits are free after the last run of RequestLimits.
// With `go test -count`, the clock begins again, but the process still counts the requests of the earlier runs.
var limitsFreeAt time.Time

// RequestLimits lets ten publishers write ten zones of one account for longer than its limits last. Then an
// endpoint fails. The provider never refuses a request, and the change is written at once.
func RequestLimits(t *testing.T, x Account) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(limitsFreeAt))
		defer func() { limitsFreeAt = time.Now().Add(max(x.Idle, 2*time.Hour)) }()
		if x.Kind.AloneReadGap > 0 {
			x.dayWithoutLine(t)
			time.Sleep(max(x.Idle, time.Hour))
		}
		x.failoverTime(t) // with the same clock, because a process counts the requests of an account together
		x.failoverAmongTTLs(t)
		idle := cmp.Or(x.Idle, time.Hour)
		api := &strictAPI{counted: x.Limits, taken: map[string][]time.Time{}, by: map[int]int{}}
		var worlds []*publishtest.Source
		var stored []API
		_, connect := x.Start(t)
		for i := range 10 {
			f, _ := x.Start(t)
			b, err := connect(api.transport(i, f.(interface{ front() *Front }).front()))
			if err != nil {
				t.Fatal(err)
			}
			w := publishtest.NewSource(t, Service("app.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
			o := FastOptions(w, b)
			o.ReadEvery, o.MinGap, o.MinBackoff, o.MaxBackoff = x.Kind.ReadEvery, 0, 0, 0
			Run(t, o, 1)
			worlds, stored = append(worlds, w), append(stored, f)
		}
		holds := func(i int, n int) bool {
			found := 0
			for _, line := range stored[i].Records("example.test.") {
				if strings.HasPrefix(line, "app.example.test.") {
					found++
				}
			}
			return found == n
		}
		time.Sleep(time.Hour)
		for i := range stored {
			if !holds(i, 2) {
				t.Fatalf("zone %d is not published after an hour", i)
			}
		}
		before, _, _ := api.seen(3)
		time.Sleep(idle)
		after, mine, _ := api.seen(3)
		worlds[3].Down("192.0.2.2")
		time.Sleep(5 * time.Second)
		_, change, refused := api.seen(3)
		if !holds(3, 1) {
			t.Error("the endpoint that died is still published after 5 s")
		}
		t.Logf("%d requests in %v at rest, %d for a change", after-before, idle, change-mine)
		looks := 10 * (int(idle/x.Kind.ReadEvery) + x.Hourly*int(idle/time.Hour))
		if refused > 0 || after-before > looks*11/10+1 || change-mine > x.PerChange {
			t.Errorf("%d requests at rest, want about %d; %d for a change, want at most %d; %d refused", after-before, looks, change-mine, x.PerChange, refused)
		}
	})
}
