package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeResolver has an answer for each name and network: addresses, "not found" or a failure.
type fakeResolver struct {
	mu     sync.Mutex // guards what follows
	says   map[string]string
	silent bool
	asked  []string
}

const fails = "SERVFAIL"

func (b *fakeResolver) lookup(ctx context.Context, network, name string) ([]netip.Addr, error) {
	b.mu.Lock()
	b.asked = append(b.asked, name)
	says, silent := b.says[name+" "+network], b.silent
	b.mu.Unlock()
	switch {
	case silent:
		<-ctx.Done()
		return nil, ctx.Err()
	case says == fails:
		return nil, &net.DNSError{Err: fails, Name: name, IsTemporary: true}
	case says == "":
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	var out []netip.Addr
	for s := range strings.FieldsSeq(says) {
		out = append(out, netip.MustParseAddr(s))
	}
	return out, nil
}

func (b *fakeResolver) set(says map[string]string, silent bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.says, b.silent, b.asked = says, silent, nil
}

// A search domain with a wildcard answers for every name. It must not be used for a name that exists as absolute.
func TestSearchDomains(t *testing.T) {
	wild := func(name string, more ...string) map[string]string {
		out := map[string]string{name + " ip4": "127.0.0.66"}
		for i := 0; i < len(more); i += 2 {
			out[more[i]] = more[i+1]
		}
		return out
	}
	for _, c := range []struct {
		name, host string
		says       map[string]string
		want       string // of the first lookup; empty: an error
		then       string // of later lookups
	}{
		{"exists", "ns.example", wild("ns.example", "ns.example. ip4", "192.0.2.1"), "192.0.2.1", "192.0.2.1"},
		{"exists with IPv6 only", "ns.example", wild("ns.example", "ns.example. ip6", "2001:db8::1"), "2001:db8::1", "192.0.2.1"},
		{"only in a search domain", "bind.dns", wild("bind.dns"), "127.0.0.66", "127.0.0.66"},
		{"without a dot", "bind", wild("bind", "bind. ip4", "192.0.2.1"), "127.0.0.66", "127.0.0.66"},
		{"absolute and missing", "ns.example.", wild("ns.example"), "", "192.0.2.1"},
		{"not known for now", "ns.example", wild("ns.example", "ns.example. ip4", fails), "127.0.0.66", "192.0.2.1"},
		{"half known", "ns.example", wild("ns.example", "ns.example. ip4", fails, "ns.example. ip6", "2001:db8::1"), "2001:db8::1", "192.0.2.1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &fakeResolver{says: c.says}
			h := &Hosts{Lookup: b.lookup}
			if got, err := h.Addresses(t.Context(), c.host); strings.Trim(fmt.Sprint(got), "[]") != c.want || (err == nil) != (c.want != "") {
				t.Errorf("%s: %v, %v, want %q", c.name, got, err, c.want)
			}
			time.Sleep(maxAge)
			b.set(wild(c.host, "ns.example. ip4", "192.0.2.1"), false)
			if got, err := h.Addresses(t.Context(), c.host); strings.Trim(fmt.Sprint(got), "[]") != c.then {
				t.Errorf("%s: later %v, %v, want %q", c.name, got, err, c.then)
			}
		})
	}
}

// If the resolver fails, the known addresses are used, and only one call waits for it.
func TestDeadResolver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeResolver{says: map[string]string{"ns.example. ip4": "192.0.2.1 192.0.2.2", "ns.example. ip6": "2001:db8::1"}}
		h := &Hosts{Lookup: b.lookup}
		ask := func(want string, within time.Duration) {
			t.Helper()
			start := time.Now()
			got, err := h.Addresses(t.Context(), "ns.example")
			if fmt.Sprint(got) != want || err != nil || time.Since(start) > within {
				t.Errorf("%v, %v after %v, want %s within %v", got, err, time.Since(start), want, within)
			}
		}
		ask("[2001:db8::1 192.0.2.1 192.0.2.2]", 0)
		h.SetPreferred("ns.example", netip.MustParseAddr("192.0.2.2"))
		if got := h.Preferred("ns.example"); got.String() != "192.0.2.2" {
			t.Errorf("the one that answered is %v", got)
		}
		b.set(nil, true)
		time.Sleep(maxAge)
		ask("[192.0.2.2 2001:db8::1 192.0.2.1]", newerAddressWait)
		time.Sleep(lookupTimeout)
		for range 20 {
			ask("[192.0.2.2 2001:db8::1 192.0.2.1]", 0)
			time.Sleep(time.Second)
		}
		b.set(nil, false) // works again, without this name
		time.Sleep(lookupTimeout)
		ask("[192.0.2.2 2001:db8::1 192.0.2.1]", 0)
		b.set(map[string]string{"ns.example. ip4": "192.0.2.3", "ns.example. ip6": fails}, false)
		time.Sleep(maxAge)
		_, _ = h.Addresses(t.Context(), "ns.example") // no wait after a failure; the lookup runs in the background
		synctest.Wait()
		ask("[2001:db8::1 192.0.2.3]", 0)
	})
	synctest.Test(t, func(t *testing.T) {
		b := &fakeResolver{silent: true}
		h := &Hosts{Lookup: b.lookup}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := h.Addresses(ctx, "ns.example"); err == nil || len(got) > 0 {
			t.Errorf("nobody knows it, and it is %v", got)
		}
		b.set(map[string]string{"ns.example. ip4": "192.0.2.1"}, false)
		if got, err := h.Addresses(t.Context(), "ns.example"); err != nil || len(got) != 1 {
			t.Errorf("once the resolver is back: %v, %v", got, err)
		}
	})
}

func TestRace(t *testing.T) {
	refused := errors.New("refused")
	const never = time.Hour
	for _, c := range []struct {
		name  string
		takes []time.Duration // duration of each way
		errs  []error
		want  int // the way that succeeds first; -1: none
		after time.Duration
		tried int
	}{
		{"the first", []time.Duration{10 * time.Millisecond, 0}, []error{nil, nil}, 0, 10 * time.Millisecond, 1},
		{"a silent first", []time.Duration{never, 10 * time.Millisecond}, []error{refused, nil}, 1, AttemptDelay + 10*time.Millisecond, 2},
		{"a slow first", []time.Duration{AttemptDelay + 5*time.Millisecond, never}, []error{nil, nil}, 0, AttemptDelay + 5*time.Millisecond, 2},
		{"a first that fails at once", []time.Duration{0, 0, never}, []error{refused, nil, nil}, 1, 0, 2},
		{"all fail", []time.Duration{0, 2 * AttemptDelay, 0}, []error{refused, refused, refused}, -1, 2 * AttemptDelay, 3},
		{"a final error", []time.Duration{0, 0}, []error{FinalError{refused}, nil}, -1, 0, 1},
		{"two at once", []time.Duration{AttemptDelay, 0}, []error{nil, nil}, -2, AttemptDelay, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ways := make([]int, len(c.takes))
			for i := range ways {
				ways[i] = i
			}
			var mu sync.Mutex
			won, lost, tried := 0, 0, 0
			start := time.Now()
			_, way, err := Race(t.Context(), ways, AttemptDelay, func(ctx context.Context, i int) (int, error) {
				mu.Lock()
				tried++
				mu.Unlock()
				select {
				case <-ctx.Done():
					return 0, ctx.Err()
				case <-time.After(c.takes[i]):
				}
				mu.Lock()
				defer mu.Unlock()
				if c.errs[i] == nil {
					won++
				}
				return i, c.errs[i]
			}, func(int) { lost++ })
			took := time.Since(start)
			if took != c.after || tried != c.tried && c.want != -2 || c.want >= 0 && (way != c.want || err != nil) || c.want == -1 && !errors.Is(err, refused) {
				t.Errorf("%s: way %d, %v after %v with %d tried", c.name, way, err, took, tried)
			}
			if err == nil && lost != won-1 {
				t.Errorf("%s: %d succeeded, %d were given back", c.name, won, lost)
			}
		})
	}
}

// The connection goes to the address that accepts it, which is tried first the next time.
func TestDialContext(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	h := &Hosts{Lookup: (&fakeResolver{says: map[string]string{"ns.example. ip4": "127.0.0.9 127.0.0.1"}}).lookup}
	for range 2 {
		c, err := h.DialContext(t.Context(), "tcp", net.JoinHostPort("ns.example", port))
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		if all, _ := h.Addresses(t.Context(), "ns.example"); !slices.Equal(all, []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.9")}) {
			t.Errorf("the addresses are now %v", all)
		}
	}
}

// Preferred addresses of a peer are tried at once, whatever the resolver does, and new ones if these fail.
func TestDialVerified(t *testing.T) {
	const name, old, moved = "n1.example", "192.0.2.1", "192.0.2.9"
	for _, c := range []struct {
		name   string
		says   string // answer of the second lookup
		silent bool
		there  map[string]time.Duration // addresses that accept a connection, and after how long; others refuse at once
		want   string
		after  time.Duration
	}{
		{"as before", old, false, map[string]time.Duration{old: 0}, old, 0},
		{"a silent resolver", "", true, map[string]time.Duration{old: 0}, old, 0},
		{"a slow peer and a silent resolver", "", true, map[string]time.Duration{old: 3 * AttemptDelay}, old, 3 * AttemptDelay},
		{"a dead peer and a silent resolver", "", true, nil, "", newerAddressWait},
		{"a name that is gone", "", false, map[string]time.Duration{old: 0}, old, 0},
		{"moved, and another one has the address", moved, false, map[string]time.Duration{moved: 0}, moved, 0},
		{"moved, and nobody answers at the old address", moved, false, map[string]time.Duration{old: time.Hour, moved: 0}, moved, AttemptDelay},
		{"a resolver that names a wrong address", moved, false, map[string]time.Duration{old: 0}, old, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &fakeResolver{says: map[string]string{name + ". ip4": old}}
			h := &Hosts{Lookup: b.lookup}
			call := func() (string, error) {
				return dialVerified(t.Context(), h, name, AttemptDelay, func(ctx context.Context, a netip.Addr) (string, error) {
					after, ok := c.there[a.String()]
					if !ok {
						return "", errors.New("refused")
					}
					select {
					case <-ctx.Done():
						return "", ctx.Err()
					case <-time.After(after):
						return a.String(), nil
					}
				}, nil)
			}
			if _, err := h.Addresses(t.Context(), name); err != nil {
				t.Fatal(err)
			}
			h.SetPreferred(name, netip.MustParseAddr(old))
			b.set(map[string]string{name + ". ip4": c.says}, c.silent)
			for range 3 {
				time.Sleep(maxAge)
				start := time.Now()
				got, err := call()
				if took := time.Since(start); got != c.want || (err == nil) != (c.want != "") || took > c.after {
					t.Errorf("%s: %q, %v after %v; want %q within %v", c.name, got, err, took, c.want, c.after)
				}
			}
			time.Sleep(lookupTimeout)
		})
	}
}

// The DNS of a Kubernetes cluster that reaches no other resolver answers SERVFAIL for the absolute name. A pod that has moved is found all the same.
func TestMovedHostInSearchDomain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "rota-1.rota-nodes.rota.svc"
		b := &fakeResolver{}
		h := &Hosts{Lookup: b.lookup}
		h.Learn(name, netip.MustParseAddr("192.0.2.1"))
		for _, address := range []string{"192.0.2.2", "192.0.2.3"} {
			b.set(map[string]string{name + ". ip4": fails, name + ". ip6": fails, name + " ip4": address}, false)
			time.Sleep(maxAge)
			if got, err := h.Addresses(t.Context(), name); fmt.Sprint(got) != "["+address+"]" {
				t.Errorf("%v, %v, want %s", got, err, address)
			}
		}
	})
}
