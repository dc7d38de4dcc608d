package publish

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// strictAPI counts the requests to fake providers as documented, and refuses those over the limit.
type strictAPI struct {
	counted func(*http.Request) map[string][]apiLimit // the limits that a request falls under

	mu      sync.Mutex // guards what follows
	taken   map[string][]time.Time
	refused int
	total   int
	by      map[int]int // requests of each client
}

// transport returns the RoundTripper of one client to its fake.
func (s *strictAPI) transport(client int, next http.RoundTripper) http.RoundTripper {
	return roundTrip(func(r *http.Request) (*http.Response, error) {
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
			a := answer(r, http.StatusTooManyRequests, "application/json", `{"detail": "Request was throttled."}`)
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

// Routine requests leave a part of each limit, and too many writes to one domain do not stop the others.
func TestRequestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f := restTo(t, func(http.ResponseWriter, *http.Request) {})
		r.setLimits("", deSECLimits)
		send := func(ctx context.Context, method, domain string) *Reason {
			if err := r.do(ctx, method, "/domains/"+domain+"/rrsets/", nil, nil); err != nil {
				return ReasonOf(err)
			}
			return nil
		}
		many := func(ctx context.Context, method, domain string, pause time.Duration) (int, *Reason) {
			for n := 0; ; n++ {
				if why := send(ctx, method, domain); why != nil {
					return n, why
				}
				time.Sleep(pause)
			}
		}
		check := func(what string, n, want int, why *Reason, text string, after time.Duration) {
			t.Helper()
			if n != want || why.Code != CodeRateLimited || !why.Transient || why.InDoubt || !strings.Contains(why.Text, text) || why.After != after {
				t.Errorf("%s: %d requests, want %d; %+v", what, n, want, why)
			}
		}
		n, why := many(t.Context(), http.MethodPatch, "a.test", 30*time.Second)
		check("writes", n, 100, why, "the limit of 100 writes to a.test an hour is reached until 01:00:01 UTC", MaxAfter)
		if why := send(t.Context(), http.MethodPatch, "b.test"); why != nil {
			t.Errorf("the neighbour: %v", why)
		}
		before := f.requests()
		if err := r.checkLimit(t.Context(), http.MethodPatch, "/domains/a.test/rrsets/", 1); err == nil || r.checkLimit(t.Context(), http.MethodPatch, "/domains/b.test/rrsets/", 1) != nil {
			t.Errorf("room for a write: %v", err)
		}
		n, why = many(withRoutine(t.Context()), http.MethodGet, "a.test", 10*time.Second)
		check("looks", n, 1500-before, why, "most of 2000 requests a day are used, and the others are reserved for changes; the next check is at 2000-01-02 00:00:01 UTC", MaxAfter)
		n, why = many(t.Context(), http.MethodGet, "a.test", 10*time.Second)
		check("reads for changes", n, 500, why, "the limit of 2000 requests a day is reached until 2000-01-02 00:00:01 UTC", MaxAfter)
		time.Sleep(24 * time.Hour)
		if why := send(withRoutine(t.Context()), http.MethodGet, "a.test"); why != nil {
			t.Errorf("the next day: %v", why)
		}
		f.fail(api429, 1) // somebody else wrote to the domain
		for _, c := range []struct {
			method, domain string
			refused        bool
		}{{http.MethodPatch, "a.test", true}, {http.MethodPatch, "b.test", false}, {http.MethodGet, "a.test", false}, {http.MethodPatch, "a.test", true}} {
			if why := send(t.Context(), c.method, c.domain); (why != nil) != c.refused {
				t.Errorf("after a refused write to a.test, %s %s: %v", c.method, c.domain, why)
			}
		}
	})
}

// The limits in the answers of an API override the documented ones, because others may use the account. Long pauses
// are respected if the API has limits of this length, and one request an hour checks whether they are over.
func TestRequestLimitsSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		header, status := http.Header{}, http.StatusOK
		r, f := restTo(t, func(w http.ResponseWriter, _ *http.Request) {
			for k, v := range header {
				w.Header()[k] = v
			}
			w.WriteHeader(status)
		})
		r.setLimits("", limitedTo(requestLimit{5000, time.Hour}))
		get := func(ctx context.Context) *Reason {
			if err := r.get(ctx, "/x", nil, nil); err != nil {
				return ReasonOf(err)
			}
			return nil
		}
		for _, c := range []struct {
			left   int // requests that are said to be left for half a minute
			header http.Header
		}{
			{2, http.Header{"Ratelimit": {`"default";r=2;t=30`}, "Ratelimit-Policy": {`"default";q=1200;w=300`}}},
			{3, http.Header{"Ratelimit-Limit": {"5000"}, "Ratelimit-Remaining": {"3"}, "Ratelimit-Reset": {"946684861"}}},
			{1, http.Header{"X-Ratelimit-Limit": {"100"}, "X-Ratelimit-Remaining": {"1"}, "X-Ratelimit-Reset": {"30"}}},
		} {
			header = c.header
			if why := get(t.Context()); why != nil {
				t.Fatal(why)
			}
			if why := get(withRoutine(t.Context())); why == nil || why.After != 30*time.Second || !strings.Contains(why.Text, "reserved for changes") {
				t.Errorf("%v: a look: %+v", c.header, why)
			}
			if err := r.checkLimit(t.Context(), http.MethodGet, "/x", c.left+1); err == nil || r.checkLimit(t.Context(), http.MethodGet, "/x", c.left) != nil {
				t.Errorf("%v: there is room for more or less than %d: %v", c.header, c.left, err)
			}
			time.Sleep(31 * time.Second)
			header = http.Header{"Ratelimit": {`junk;r=x, ;;=`}, "Ratelimit-Remaining": {"-1"}, "Ratelimit-Reset": {"99999999999"}} // says nothing
			for range 2 {
				if why := get(withRoutine(t.Context())); why != nil {
					t.Errorf("%v: a look later: %v", c.header, why)
				}
			}
		}
		header, status = http.Header{"Retry-After": {"36000"}}, http.StatusTooManyRequests
		before := f.requests()
		for range 9 * 60 {
			if why := get(t.Context()); why == nil || why.After > MaxAfter || why.After <= 0 {
				t.Fatalf("in the pause: %+v", why)
			}
			time.Sleep(time.Minute)
		}
		if n := f.requests() - before; n != 9 {
			t.Errorf("%d requests in a pause of ten hours, want one an hour", n)
		}
		header, status = http.Header{}, http.StatusOK
		time.Sleep(time.Hour)
		for range 3 {
			if why := get(t.Context()); why != nil {
				t.Errorf("after the pause: %v", why)
			}
		}
		status = http.StatusTooManyRequests
		for want := time.Second; want < 10*time.Second; want *= 2 { // it does not say for how long
			if why := get(t.Context()); why == nil || why.After != want {
				t.Errorf("refused without a time: %+v, want %v", why, want)
			}
			time.Sleep(want + time.Millisecond)
		}
	})
}

// If records must be removed before new ones can be added, this starts only if enough requests are left for all
// steps.
func TestRequestsForACNAME(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeDigitalOcean(t, "app.example.test. 60 IN A 192.0.2.1")
		b := f.backend(t)
		d := b.(*apiBackend).driver.(*digitalOcean)
		d.rest.setLimits("", limitedTo(requestLimit{12, time.Hour}))
		for range 8 { // three more are for the fence, and one would take the address away
			if _, err := d.zones(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		const zone = rota.Name("example.test.")
		address, alias := rota.Key{Name: "app.example.test.", Type: rota.TypeA}, rota.Key{Name: "app.example.test.", Type: rota.TypeCNAME}
		_, err := b.Write(t.Context(), Batch{
			Zone: zone, Fence: rota.Change{Old: at(FenceKey(zone)), New: Fence{}.take("test", 1).RRset(zone)},
			Changes: []rota.Change{{Old: at(address, "192.0.2.1"), New: at(address)}, {Old: at(alias), New: at(alias, "sorry.example.net.")}},
		})
		if why := ReasonOf(err); why.Code != CodeRateLimited || !slices.Contains(f.records(""), "app.example.test. 60 IN A 192.0.2.1") {
			t.Errorf("%v; the zone holds %q", err, f.records(""))
		}
	})
}

// accountTarget is a provider that limits the requests of an account.
type accountTarget struct {
	Kind settings.PublisherKind
	// Start returns a fake that has a Front, and a function that makes a backend for the account of that fake.
	Start func(testing.TB) (fakeAPI, func(http.RoundTripper) (Backend, error))
	// Limits returns the documented limits that apply to a request, by what the provider counts together.
	Limits    func(*http.Request) map[string][]apiLimit
	Idle      time.Duration // how long nothing changes: the period of the longest limit; 0: an hour
	PerChange int           // most requests for one change
}

// apiLimit allows at most this number of requests in each period of this length.
type apiLimit struct {
	Most int
	Per  time.Duration
}

// perAccount returns the limits of a provider that counts all requests of an account together.
func perAccount(limits ...apiLimit) func(*http.Request) map[string][]apiLimit {
	return func(*http.Request) map[string][]apiLimit { return map[string][]apiLimit{"requests": limits} }
}

// requestsOfAnAccount lets ten publishers write ten zones of one account for longer than its limits last. Then an
// endpoint fails. The provider never refuses a request, and the change is written at once.
func requestsOfAnAccount(t *testing.T, x accountTarget) {
	synctest.Test(t, func(t *testing.T) {
		idle := cmp.Or(x.Idle, time.Hour)
		api := &strictAPI{counted: x.Limits, taken: map[string][]time.Time{}, by: map[int]int{}}
		var worlds []*testState
		var stored []fakeAPI
		_, connect := x.Start(t)
		for i := range 10 {
			f, _ := x.Start(t)
			b, err := connect(api.transport(i, f.(interface{ front() *apiFront }).front()))
			if err != nil {
				t.Fatal(err)
			}
			w := newTestState(t, apiService("app.example.test", "192.0.2.1", "192.0.2.2")).up("192.0.2.1", "192.0.2.2")
			o := fastOptions(w, b)
			o.ReadEvery, o.MinGap, o.MinBackoff, o.MaxBackoff = x.Kind.ReadEvery, 0, 0, 0
			run(t, o, 1)
			worlds, stored = append(worlds, w), append(stored, f)
		}
		holds := func(i int, n int) bool {
			found := 0
			for _, line := range stored[i].records("example.test.") {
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
		worlds[3].down("192.0.2.2")
		time.Sleep(5 * time.Second)
		_, change, refused := api.seen(3)
		if !holds(3, 1) {
			t.Error("the endpoint that died is still published after 5 s")
		}
		t.Logf("%d requests in %v at rest, %d for a change", after-before, idle, change-mine)
		looks := 10 * int(idle/x.Kind.ReadEvery)
		if refused > 0 || after-before > looks*11/10+1 || change-mine > x.PerChange {
			t.Errorf("%d requests at rest, want about %d; %d for a change, want at most %d; %d refused", after-before, looks, change-mine, x.PerChange, refused)
		}
	})
}
