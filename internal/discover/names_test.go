package discover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// world has a state, and a resolver that answers from a table: addresses, "fails", "hangs", or nothing for a name that does not exist.
type world struct {
	t testing.TB

	mu      sync.Mutex // guards what follows
	state   *state.State
	changed chan struct{}
	says    map[string]string
	aliases map[string]rota.Name
	at      map[string][]time.Duration // when a name was looked up
	busy    int
	most    int
	events  int
	refuses error
	ttl     time.Duration // of all answers
	begun   time.Time
}

func newWorld(t testing.TB) *world {
	return &world{t: t, state: &state.State{}, changed: make(chan struct{}), says: map[string]string{}, aliases: map[string]rota.Name{}, at: map[string][]time.Duration{}, ttl: time.Minute, begun: time.Now()}
}

func (w *world) apply(e state.Event) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	e.Index, e.At = w.state.Index()+1, time.Now()
	next, err := w.state.Apply(e)
	if err != nil {
		return err
	}
	w.state = next
	close(w.changed)
	w.changed = make(chan struct{})
	return nil
}

// configure gives the service www.test endpoints with these host names.
func (w *world) configure(names ...string) {
	w.t.Helper()
	v := rota.Service{Name: "www.test.", TTL: 30, Safety: rota.DefaultSafety()}
	for _, n := range names {
		v.ByName = append(v.ByName, rota.Endpoint{Name: rota.MustParseName(n), Weight: 1})
	}
	if err := w.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) set(name, says string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.says[name] = says
}

func (w *world) lookup(ctx context.Context, network, name string) (Answer, error) {
	w.mu.Lock()
	says := w.says[name]
	if network == "ip4" {
		w.at[name] = append(w.at[name], time.Since(w.begun))
	}
	w.busy++
	w.most = max(w.most, w.busy)
	a := Answer{TTL: w.ttl}
	if n := w.aliases[name]; n != "" {
		a.Aliases = []rota.Name{n}
	}
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.busy--
	}()
	switch says {
	case "hangs":
		<-ctx.Done()
		return Answer{}, ctx.Err()
	case "fails":
		return Answer{}, errors.New("server misbehaving")
	}
	time.Sleep(20 * time.Millisecond)
	for s := range strings.FieldsSeq(says) {
		if x := netip.MustParseAddr(s); x.Is4() == (network == "ip4") {
			a.Addresses = append(a.Addresses, x)
		}
	}
	if len(a.Addresses) == 0 {
		return Answer{}, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return a, nil
}

func (w *world) names() *Names {
	return &Names{
		State: func() *state.State { w.mu.Lock(); defer w.mu.Unlock(); return w.state }, Changed: func() <-chan struct{} { w.mu.Lock(); defer w.mu.Unlock(); return w.changed },
		Apply: func(_ context.Context, found []rota.ResolvedName) error {
			w.mu.Lock()
			w.events++
			refuses := w.refuses
			w.mu.Unlock()
			if refuses != nil {
				return refuses
			}
			return w.apply(state.Event{Kind: state.EventResolve, Resolved: found})
		},
		Lookup: w.lookup, Log: slog.New(slog.DiscardHandler),
	}
}

// expect compares the endpoints of www.test.
func (w *world) expect(when, want string) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	var got []string
	for _, e := range w.state.Service("www.test.").Endpoints {
		got = append(got, e.Address.String())
	}
	if text := strings.Join(got, " "); text != want {
		w.t.Errorf("%s: the endpoints are %q, want %q", when, text, want)
	}
}

// counts returns the endpoints of www.test, the most lookups at once, and the events.
func (w *world) counts() (endpoints, most, events int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.state.Service("www.test.").Endpoints), w.most, w.events
}

// refuse lets events fail with err, or work again.
func (w *world) refuse(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refuses = err
}

// run runs the lookups during f.
func (w *world) run(f func(n *Names)) {
	n := w.names()
	ctx, cancel := context.WithCancel(w.t.Context())
	var runs sync.WaitGroup
	runs.Go(func() { n.Run(ctx) })
	f(n)
	cancel()
	runs.Wait()
}

func TestNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure("a.test", "b.test", "c.test")
		w.set("a.test.", "192.0.2.1 2001:db8::1")
		w.set("b.test.", "hangs")
		w.run(func(n *Names) {
			time.Sleep(time.Second)
			w.expect("one name hangs, one does not exist", "192.0.2.1 2001:db8::1")
			if got := fmt.Sprint(n.Troubles()); got != "[{c.test. no such host true}]" {
				t.Error(got)
			}
			w.set("b.test.", "192.0.2.2 127.0.0.1")
			time.Sleep(time.Minute)
			w.expect("it answers", "192.0.2.1 2001:db8::1 192.0.2.2")
			for _, says := range []string{"fails", "hangs", "", "127.0.0.1", "0.0.0.0 169.254.1.1"} {
				w.set("a.test.", says)
				time.Sleep(48 * time.Hour)
				w.expect("a says "+says, "192.0.2.1 2001:db8::1 192.0.2.2")
				if all := n.Troubles(); len(all) != 3 || !all[0].Failed || all[0].Text == "" || all[1].Failed {
					t.Errorf("a says %s: %+v", says, all)
				}
			}
			w.set("a.test.", "192.0.2.9")
			time.Sleep(5 * time.Minute)
			w.expect("a has moved", "192.0.2.1 192.0.2.9 2001:db8::1 192.0.2.2")
			time.Sleep(10 * time.Minute)
			w.expect("ten minutes later", "192.0.2.9 192.0.2.2")
			w.configure("b.test", "d.test")
			w.set("d.test.", "192.0.2.4")
			time.Sleep(10 * time.Second)
			w.expect("another configuration", "192.0.2.2 192.0.2.4")
		})
		w.mu.Lock()
		w.at = map[string][]time.Duration{}
		w.mu.Unlock()
		time.Sleep(time.Hour)
		if len(w.at) > 0 {
			t.Errorf("looked up without a leader: %v", w.at)
		}
	})
}

// Names are looked up again when the TTL ends, within bounds, and later after failures.
func TestWhenNamesAreLookedUp(t *testing.T) {
	for _, c := range []struct {
		ttl  time.Duration
		says string
		want []time.Duration
	}{
		{time.Minute, "192.0.2.1", []time.Duration{0, 60, 120, 180}},
		{1, "192.0.2.1", []time.Duration{0, 5, 10, 15}},
		{24 * time.Hour, "192.0.2.1", []time.Duration{0, 300, 600, 900}},
		{0, "192.0.2.1", []time.Duration{0, 30, 60, 90}},
		{time.Minute, "fails", []time.Duration{0, 5, 15, 35, 75, 135, 195}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.configure("a.test")
			w.set("a.test.", c.says)
			w.ttl = c.ttl
			w.run(func(*Names) { time.Sleep(c.want[len(c.want)-1]*time.Second + time.Second) })
			for i, at := range w.at["a.test."] {
				if i < len(c.want) && at.Round(time.Second) != c.want[i]*time.Second || len(w.at["a.test."]) != len(c.want) {
					t.Errorf("TTL %v, %s: looked up at %v, want %v s", c.ttl, c.says, w.at["a.test."], c.want)
					break
				}
			}
		})
	}
}

// Hundreds of names are looked up in parallel, but not all at once, and need few events.
func TestManyNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var names []string
		for i := range 500 {
			names = append(names, fmt.Sprintf("h%d.test", i))
			w.set(names[i]+".", fmt.Sprintf("10.0.%d.%d", i/250, i%250+1))
		}
		w.configure(names...)
		w.run(func(*Names) {
			time.Sleep(2 * time.Second)
			if endpoints, most, events := w.counts(); endpoints != 500 || most > 2*parallel || events > 10 {
				t.Errorf("%d endpoints, %d lookups at once, %d events", endpoints, most, events)
			}
			_, _, before := w.counts()
			time.Sleep(leastStay + time.Minute) // for more lookups of each name, and until an old address would leave
			if _, _, events := w.counts(); events != before {
				t.Errorf("%d events although nothing changes", events-before)
			}
		})
	})
}

// A name that leads to a service would keep the addresses that rota has published before.
func TestNamesOfServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure("a.test", "www.test")
		w.set("a.test.", "192.0.2.1")
		w.set("www.test.", "192.0.2.2")
		w.aliases["a.test."] = "www.test."
		w.run(func(n *Names) {
			time.Sleep(time.Minute)
			w.expect("names that lead back", "")
			if all := fmt.Sprint(n.Troubles()); strings.Count(all, "whose addresses rota chooses") != 2 {
				t.Error(all)
			}
		})
	})
}

func TestNothingChangesDuringAFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure("a.test")
		w.set("a.test.", "192.0.2.1")
		if err := w.apply(state.Event{Kind: state.EventFreeze, Actor: "ops"}); err != nil {
			t.Fatal(err)
		}
		w.run(func(*Names) {
			time.Sleep(time.Hour)
			w.expect("frozen", "")
			if _, _, events := w.counts(); events > 0 {
				t.Errorf("%d events during the freeze", events)
			}
			w.refuse(errors.New("no majority"))
			if err := w.apply(state.Event{Kind: state.EventThaw}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			w.expect("no majority", "")
			if _, _, events := w.counts(); events > 8 {
				t.Errorf("%d events in a minute", events)
			}
			w.refuse(nil)
			time.Sleep(retryApply + time.Second)
			w.expect("thawed", "192.0.2.1")
		})
	})
}

func TestOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure("a.test", "b.test", "c.test")
		w.set("a.test.", "192.0.2.1")
		w.set("b.test.", "hangs")
		found, errs := Once(t.Context(), w.lookup, w.state)
		if len(found) != 1 || !slices.Equal(found[0].Addresses, addresses("1")) || len(errs) != 2 {
			t.Errorf("%v %v", found, errs)
		}
	})
}

// useRouter gives router.test to one service for each family. The first service is www.test.
func (w *world) useRouter(families ...rota.AddressFamily) {
	w.t.Helper()
	var all []rota.Service
	for i, family := range families {
		all = append(all, rota.Service{
			Name: []rota.Name{"www.test.", "zzz.test."}[i], TTL: 30, Safety: rota.DefaultSafety(),
			ByName: []rota.Endpoint{{Name: "router.test.", Weight: 1, Family: family}},
		})
	}
	w.mustApply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: all}})
}

func TestFamilyLimitsTheLookup(t *testing.T) {
	const v4, v6, both = "192.0.2.1", "2001:db8::1", "192.0.2.1 2001:db8::1"
	type families = []rota.AddressFamily
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.run(func(n *Names) {
			for _, step := range []struct {
				name                string
				families            families
				says, want, trouble string
			}{
				{"without the key", families{""}, both, both, ""},
				{"the key is added", families{"ipv4"}, both, v4, ""},
				{"the key is changed", families{"ipv6"}, both, v6, ""},
				{"the key is removed", families{""}, both, both, ""},
				{"the key is added while lookups fail", families{"ipv4"}, "fails", v4, "server misbehaving"},
				{"the name lacks the family", families{"ipv6"}, v4, v4, "no address of `family: ipv6`"},
				{"two services disagree", families{"ipv4", ""}, both, both, "www.test has `family: ipv4`, but service zzz.test uses both"},
				{"two services agree", families{"ipv4", "ipv4"}, both, v4, ""},
			} {
				w.set("router.test.", step.says)
				w.useRouter(step.families...)
				time.Sleep(time.Second) // far less than the TTL
				w.expect(step.name, step.want)
				troubles := n.Troubles()
				if (len(troubles) == 0) != (step.trouble == "") || !strings.Contains(fmt.Sprint(troubles), step.trouble) {
					t.Errorf("%s: the troubles are %v, want %q", step.name, troubles, step.trouble)
				}
			}
			time.Sleep(time.Hour)
			w.expect("after further lookups", v4)
		})
	})
}

func TestOnceWithFamily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.useRouter(rota.OnlyIPv6)
		w.set("router.test.", "192.0.2.1 2001:db8::1")
		found, errs := Once(t.Context(), w.lookup, w.state)
		if len(found) != 1 || fmt.Sprint(found[0].Addresses) != "[2001:db8::1]" || len(errs) != 0 {
			t.Errorf("%v %v", found, errs)
		}
	})
}
