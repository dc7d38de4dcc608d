package libdns

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libdns/libdns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/publish/writetrial"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// The errors of Namecheap's module after a refusal in XML, and after a refusal with a web page.
const (
	namedRefusal   = "namecheap api returned error in response. Err: Too many requests"
	unnamedRefusal = "expected element type <ApiResponse> but have <html>"
)

var namecheap = Module{Path: "github.com/libdns/namecheap", Checksum: "h1:first"}

// limitedDNS is a module whose provider has a rate limit. Like Namecheap's, it reads the zone before each change.
type limitedDNS struct {
	faultyDNS
	perMinute int
	says      string
	refuses   func(request int) bool // further refusals; may be nil

	mu        sync.Mutex // guards what follows
	accepted  []time.Time
	refused   int
	addresses int // scratch records of type A that were added
}

func newLimitedDNS(t *testing.T, perMinute int, says string) *limitedDNS {
	m := newMemDNS(t, "www.example.test. 3600 IN A "+providertest.Addr1, "www.example.test. 3600 IN A "+providertest.Addr2)
	m.Foreign = nil
	return &limitedDNS{faultyDNS: faultyDNS{memDNS: m}, perMinute: perMinute, says: says}
}

func (l *limitedDNS) request() error {
	time.Sleep(200 * time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.accepted)
	full := n >= l.perMinute && time.Since(l.accepted[n-l.perMinute]) < time.Minute
	if full || l.refuses != nil && l.refuses(n+l.refused) {
		l.refused++
		return errors.New(l.says)
	}
	l.accepted = append(l.accepted, time.Now())
	return nil
}

func (l *limitedDNS) change(ctx context.Context, do func() ([]libdns.Record, error)) ([]libdns.Record, error) {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	for range 2 {
		if err := l.request(); err != nil {
			return nil, err
		}
	}
	return do()
}

func (l *limitedDNS) GetRecords(ctx context.Context, zone string) ([]libdns.Record, error) {
	if err := l.request(); err != nil {
		return nil, err
	}
	return l.faultyDNS.GetRecords(ctx, zone)
}

func (l *limitedDNS) AppendRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	return l.change(ctx, func() ([]libdns.Record, error) {
		if r := recs[0].RR(); r.Type == "A" && strings.HasSuffix(r.Name, "._rota") {
			l.mu.Lock()
			l.addresses++
			l.mu.Unlock()
		}
		return l.faultyDNS.AppendRecords(ctx, zone, recs)
	})
}

func (l *limitedDNS) SetRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	return l.change(ctx, func() ([]libdns.Record, error) { return l.faultyDNS.SetRecords(ctx, zone, recs) })
}

func (l *limitedDNS) DeleteRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	return l.change(ctx, func() ([]libdns.Record, error) { return l.faultyDNS.DeleteRecords(ctx, zone, recs) })
}

func (l *limitedDNS) counts() (accepted, refused, addresses int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.accepted), l.refused, l.addresses
}

func (l *limitedDNS) open(t *testing.T, o Options) provider.Backend {
	o.Name, o.Provider, o.Zones = "limited", l, []rota.Name{"example.test."}
	b, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// lead starts a new backend as the leader of a term. Of the two endpoints, only up works.
func (l *limitedDNS) lead(t *testing.T, o Options, term uint64, up string) *providertest.Running {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", providertest.Addr1, providertest.Addr2))
	w.Up(providertest.Addr1, providertest.Addr2)
	w.Down(immutable.Except([]string{providertest.Addr1, providertest.Addr2}, []string{up})[0])
	options := providertest.DefaultOptions(w, l.open(t, o))
	options.ReadEvery = provider.APIReadEvery
	return providertest.Run(t, options, term)
}

// await fails the test unless the name soon has only this address.
func (l *limitedDNS) await(t *testing.T, p *providertest.Running, within time.Duration, address string) {
	t.Helper()
	start := time.Now()
	for !slices.Equal(providertest.AddressesIn(providertest.LinesOf(l.Records(""), "www.example.test.")), []string{address}) {
		if time.Since(start) > within {
			t.Fatalf("after %v the zone has %q; %v", within, l.Records(""), p.Status().Zones[0].Reasons)
		}
		time.Sleep(time.Second)
	}
	accepted, refused, _ := l.counts()
	t.Logf("the failover took %v; so far %d requests were accepted and %d refused", time.Since(start), accepted, refused)
}

// checkPassed checks that the whole test has passed with addresses, and has left only its result.
func (l *limitedDNS) checkPassed(t *testing.T, p *providertest.Running) {
	t.Helper()
	time.Sleep(5 * time.Minute)
	if z := p.Status().Zones[0]; len(z.Reasons) > 0 || len(z.Notes) > 0 {
		t.Errorf("the status says %v and %q", z.Reasons, z.Notes)
	}
	if left := scratchRecords(l.memDNS); len(left) != 1 || !strings.HasSuffix(left[0], `ttl=true"`) {
		t.Errorf("the test has left %q", left)
	}
	if _, _, addresses := l.counts(); addresses < 6 {
		t.Errorf("the test has added only %d addresses", addresses)
	}
}

func TestTrialEndsDespiteRateLimit(t *testing.T) {
	other := Module{Path: "example.org/module", Checksum: "h1:first"}
	for name, c := range map[string]struct {
		perMinute int
		says      string
		options   Options
		paced     bool
		within    time.Duration
	}{
		"Namecheap":                  {50, unnamedRefusal, Options{Module: namecheap}, true, 150 * time.Second},
		"configured limit":           {20, unnamedRefusal, Options{Module: other, RequestsPerMinute: 20}, true, 7 * time.Minute},
		"unknown limit":              {50, namedRefusal, Options{Module: other}, false, 5 * time.Minute},
		"unknown limit and error":    {50, unnamedRefusal, Options{Module: other}, false, 5 * time.Minute},
		"less than rota counts on":   {20, namedRefusal, Options{Module: namecheap}, false, 15 * time.Minute},
		"less, and an unknown error": {20, unnamedRefusal, Options{Module: namecheap}, false, 15 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLimitedDNS(t, c.perMinute, c.says)
				p := l.lead(t, c.options, 1, providertest.Addr1)
				time.Sleep(20 * time.Second)
				if notes := strings.Join(p.Status().Zones[0].Notes, " "); !strings.Contains(notes, "is pending") {
					t.Errorf("during the test, the notes are %q", notes)
				}
				l.await(t, p, c.within, providertest.Addr1)
				l.checkPassed(t, p)
				if _, refused, _ := l.counts(); c.paced && refused > 0 {
					t.Errorf("the provider has refused %d requests", refused)
				}
			})
		})
	}
}

// Wherever a refusal interrupts the test, a correct module passes completely, and a faulty module fails.
func TestRefusalDoesNotChangeTheResult(t *testing.T) {
	// Only one step shows this fault, and only one list between its requests.
	removesAllFirst := func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
		if recs[0].RR().Type != "TXT" {
			return errorOf(m.DeleteRecords(ctx, m.Name, recs))
		}
		var others []libdns.Record
		err := m.removeRows(ctx, recs[0], func(asked, r providertest.Record) bool {
			if sameRRset(asked, r) && r.Data != asked.Data {
				others = append(others, m.own(r))
			}
			return sameRRset(asked, r)
		})
		return errors.Join(err, errorOf(m.AppendRecords(ctx, m.Name, others)))
	}
	for first := range 80 {
		for _, length := range []int{1, 3} {
			refuses := func(n int) bool { return n >= first && n < first+length }
			t.Run(fmt.Sprintf("%d from request %d", length, first), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLimitedDNS(t, 1000, unnamedRefusal)
					l.refuses = refuses
					p := l.lead(t, Options{Module: Module{Checksum: "h1:first"}}, 1, providertest.Addr1)
					l.await(t, p, 3*time.Minute, providertest.Addr1)
					l.checkPassed(t, p)
				})
				synctest.Test(t, func(t *testing.T) {
					l := newLimitedDNS(t, 1000, unnamedRefusal)
					l.refuses, l.delete = refuses, removesAllFirst
					p := l.lead(t, Options{Module: Module{Checksum: "h1:first"}}, 1, providertest.Addr1)
					if time.Sleep(3 * time.Minute); providertest.ReasonCode(p.Publisher) != provider.CodeUnsupported {
						t.Errorf("a faulty module: the status is %+v", p.Status().Zones)
					}
				})
			})
		}
	}
}

// notesOfCommand returns what `rota provider check` says.
func notesOfCommand(t *testing.T, b provider.Backend) string {
	if _, err := b.Read(t.Context(), "example.test.", []rota.Key{www}); err != nil {
		t.Fatal(err)
	}
	return strings.Join(provider.NotesOf(b, "example.test."), " ")
}

func TestResultIsRemembered(t *testing.T) {
	setsOnlyTheLast := func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
		return errorOf(m.SetRecords(ctx, m.Name, recs[len(recs)-1:]))
	}
	for name, c := range map[string]struct {
		first, next Module
		keepsTTLs   bool
		note        string
	}{
		"the same version":    {first: namecheap, next: namecheap},
		"a faulty SetRecords": {first: namecheap, next: namecheap, keepsTTLs: true, note: "does not change the TTL"},
		"another version":     {first: namecheap, next: Module{namecheap.Path, "h1:next"}, note: "is pending"},
		"no version":          {first: Module{Path: namecheap.Path}, next: Module{Path: namecheap.Path}, note: "is pending"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLimitedDNS(t, 50, namedRefusal)
				if c.keepsTTLs {
					l.set = setsOnlyTheLast
				}
				p := l.lead(t, Options{Module: c.first}, 1, providertest.Addr1)
				time.Sleep(10 * time.Minute)
				p.Stop()
				notes := notesOfCommand(t, l.open(t, Options{Module: c.next}))
				if !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
					t.Errorf("a command says %q", notes)
				}
				time.Sleep(time.Minute)

				again, within := c.note == "is pending", 10*time.Second
				if again {
					within = 3 * time.Minute
				}
				_, _, before := l.counts()
				p = l.lead(t, Options{Module: c.next}, 2, providertest.Addr2)
				l.await(t, p, within, providertest.Addr2)
				if _, _, now := l.counts(); (now > before) != again {
					t.Errorf("the next leader has added %d scratch addresses", now-before)
				}
				if results := scratchRecords(l.memDNS); len(results) != rota.OneIf(c.next.Checksum != "") {
					t.Errorf("the results are %q", results)
				}
			})
		})
	}
}

// After a stored result, no further test would remove the records of a process that ended during a pause.
func TestAbandonedRecordsAreRemovedWithoutTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimitedDNS(t, 50, namedRefusal)
		result := `tested._rota.example.test. 3600 IN TXT ` + namecheap.resultRecord("example.test.", true).Data
		abandoned := fmt.Sprintf("test-%d-other._rota.example.test. 3600 IN A 192.0.2.1", time.Now().Add(-2*time.Hour).Unix())
		l.Edit("", []string{result, abandoned}, nil)
		l.Foreign = nil
		l.await(t, l.lead(t, Options{Module: namecheap}, 1, providertest.Addr1), 10*time.Second, providertest.Addr1)
		if left := scratchRecords(l.memDNS); !slices.Equal(left, []string{result}) {
			t.Errorf("the zone has %q", left)
		}
	})
}

// The name may be empty only for the two requests of one call, however many addresses it has.
func TestFallbackWithinRateLimit(t *testing.T) {
	for n := 1; n <= 8; n++ {
		t.Run(fmt.Sprint(n, " addresses"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLimitedDNS(t, leastPerMinute, unnamedRefusal)
				l.Calm = false
				var addresses []string
				for i := range n {
					addresses = append(addresses, fmt.Sprint("192.0.2.", i+1))
				}
				w := publishtest.NewestState(t, publishtest.WithFallback(publishtest.Service("www.example.test", addresses...))).Up(addresses...)
				options := providertest.DefaultOptions(w, l.open(t, Options{Module: Module{Checksum: "h1:first"}, RequestsPerMinute: leastPerMinute}))
				options.ReadEvery = provider.APIReadEvery
				providertest.Run(t, options, 1)
				time.Sleep(20 * time.Minute)
				watch := func(what string, count int) {
					start, seen := time.Now(), time.Now()
					for {
						lines := providertest.LinesOf(l.Records(""), "www.example.test.")
						if len(lines) > 0 {
							seen = time.Now()
						}
						if len(lines) == count && strings.Contains(lines[0], what) {
							t.Logf("%q took %v", what, time.Since(start))
							return
						}
						if time.Since(seen) > time.Second || time.Since(start) > 5*time.Minute {
							t.Fatalf("after %v the name has %q, want %q", time.Since(start), lines, what)
						}
						time.Sleep(200 * time.Millisecond)
					}
				}
				watch(" A ", n)
				for _, address := range addresses {
					w.Down(address)
				}
				watch(" CNAME ", 1)
				w.Up(addresses...)
				watch(" A ", n)
				if _, refused, _ := l.counts(); refused > 0 {
					t.Errorf("the provider has refused %d requests", refused)
				}
			})
		})
	}
}

func TestWriteTrialWithRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimitedDNS(t, 50, namedRefusal)
		l.Calm = false // the trial removes the last address of its name
		before := l.Records("")
		trial := writetrial.Trial{Backend: l.open(t, Options{Module: namecheap}), Zone: "example.test.", Name: "rota-check.example.test."}
		if steps := trial.Run(t.Context()); writetrial.Failed.In(steps) || !slices.Equal(l.Records(""), before) {
			t.Errorf("the steps are %+v; the zone has %q", steps, l.Records(""))
		}
	})
}

// Without a cost, the reads during an outage would not keep to their share of the rate limit.
func TestReadHasCost(t *testing.T) {
	b := newLimitedDNS(t, 20, namedRefusal).open(t, Options{RequestsPerMinute: 20})
	ctx, cost := provider.WithRequestCost(t.Context())
	if _, err := b.Read(ctx, "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}}); err != nil {
		t.Fatal(err)
	}
	if cost.Total() < time.Minute/20 {
		t.Errorf("a read costs %s", cost.Total())
	}
}

func TestModuleOf(t *testing.T) {
	const path = "github.com/libdns/libdns"
	for want, modules := range map[Module][]*debug.Module{
		{path, "h1:own"}:  {{Path: path, Sum: "h1:own"}, {Path: "github.com/libdns", Sum: "h1:parent"}},
		{path, "h1:fork"}: {{Path: path, Replace: &debug.Module{Path: "example.org/fork", Sum: "h1:fork"}}},
		{path, ""}:        {{Path: path, Sum: "h1:own", Replace: &debug.Module{Path: "../local"}}},
		{}:                {{Path: "github.com/libdns/lib", Sum: "h1:other"}},
	} {
		if got := moduleOf(&libdns.RR{}, modules); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
