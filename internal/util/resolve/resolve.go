// Package resolve looks up the addresses of the machines that rota connects to, and remembers them. If the resolver or
// one of the addresses does not answer, rota still uses the other known addresses. The package imports nothing of rota,
// so every package may use it.
//
// # Files
//
//   - Looking up names: resolve.go
//   - Connecting: dial.go, race.go
//   - After a request has failed: attempt.go, transport.go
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
	"time"

	"github.com/rota-dns/rota/internal/util/sockets"
)

const (
	// maxAge is how long addresses are used without a new lookup. It is short because a server that has moved may still
	// answer at its old address.
	maxAge = 5 * time.Second
	// lookupTimeout limits one lookup.
	lookupTimeout = 10 * time.Second
	// newerAddressWait is how long a caller waits for a lookup if it already has addresses. After a failed lookup it
	// does not wait.
	newerAddressWait = 500 * time.Millisecond
)

// Hosts remembers hosts by name. The zero value works. Its methods are safe for concurrent use.
type Hosts struct {
	// Lookup returns the addresses of a name; network is ip4 or ip6. A name with a dot at the end is absolute. Nil: the
	// system's resolver.
	Lookup func(ctx context.Context, network, name string) ([]netip.Addr, error)

	Network sockets.Network // nil: that of the operating system

	mu    sync.Mutex // guards what follows
	hosts map[string]*host
}

// host is the state of one name.
type host struct {
	queryName string        // the name that was looked up successfully: absolute or not; empty: none yet
	addrs     []netip.Addr  // last known addresses
	preferred netip.Addr    // the one that answered last
	failed    []netip.Addr  // those that have left a request without an answer, the newest last
	lookedUp  time.Time     // end of the last lookup
	err       error         // of the last lookup
	lookup    chan struct{} // closed when the present lookup ends; nil: there is none
}

// Addresses returns the addresses of a host, at least one, or an error. name may be an address. The address that
// answered last is the first. If the lookup fails, the last known addresses are returned.
func (h *Hosts) Addresses(ctx context.Context, name string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{a.Unmap()}, nil
	}
	for {
		h.mu.Lock()
		x := h.host(name)
		known, trusted := len(x.addrs) > 0, x.err == nil
		own := h.refresh(name, x)
		busy := x.lookup
		h.mu.Unlock()
		if busy != nil && (!known || trusted) {
			wait(ctx, busy, known)
		}
		h.mu.Lock()
		addrs, err, open := x.ordered(), x.err, x.lookup == busy
		h.mu.Unlock()
		switch {
		case len(addrs) > 0:
			return addrs, nil
		case ctx.Err() != nil && open:
			return nil, fmt.Errorf("the address of %s is not known: the resolver of this machine has not answered yet", name)
		case ctx.Err() != nil || own:
			return nil, fmt.Errorf("the address of %s is not known: %w", name, err)
		}
		// The failed lookup began before this call, so try again.
	}
}

// refresh starts a lookup if it is due and none is running, and reports whether it did. The caller holds h.mu.
func (h *Hosts) refresh(name string, x *host) bool {
	if x.lookup != nil || len(x.addrs) > 0 && time.Since(x.lookedUp) < maxAge {
		return false
	}
	x.lookup = make(chan struct{})
	go h.lookUp(name, x) // may run longer than this call, for the next caller
	return true
}

// knownAddresses returns the known addresses without waiting, and starts a lookup if it is due. The address that
// answered last is the first, or the last one if the resolver no longer returns it.
func (h *Hosts) knownAddresses(name string) []netip.Addr {
	if a, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{a.Unmap()}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.host(name)
	h.refresh(name, x)
	addrs := x.ordered()
	if x.preferred.IsValid() && !slices.Contains(addrs, x.preferred) {
		addrs = append(addrs, x.preferred)
	}
	return addrs
}

// wait waits for a lookup, only for a short time if addresses are known.
func wait(ctx context.Context, busy <-chan struct{}, known bool) {
	var enough <-chan time.Time
	if known {
		t := time.NewTimer(newerAddressWait)
		defer t.Stop()
		enough = t.C
	}
	select {
	case <-busy:
	case <-enough:
	case <-ctx.Done():
	}
}

// Preferred returns the preferred address of a host without a lookup, or the zero Addr if none is known.
func (h *Hosts) Preferred(name string) netip.Addr {
	if a, err := netip.ParseAddr(name); err == nil {
		return a.Unmap()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.hosts[name]; x != nil && len(x.addrs) > 0 {
		return x.ordered()[0]
	}
	return netip.Addr{}
}

// SetPreferred stores which address of a host has answered. From then on this address is tried first.
func (h *Hosts) SetPreferred(name string, at netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.hosts[name]; x != nil {
		x.preferred = at
		x.forgetFailure(at)
	}
}

// Learn adds an address that worked before this process started. It is used until the name is looked up.
func (h *Hosts) Learn(name string, at netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.host(name); len(x.addrs) == 0 && at.IsValid() {
		x.addrs, x.preferred = []netip.Addr{at}, at
	}
}

// host returns the state of a name. The caller holds h.mu.
func (h *Hosts) host(name string) *host {
	x := h.hosts[name]
	if x == nil {
		x = &host{}
		if h.hosts == nil {
			h.hosts = map[string]*host{}
		}
		h.hosts[name] = x
	}
	return x
}

// ordered returns the addresses: the one that answered last, then IPv6 and IPv4 by turns (RFC 8305 §4), then those that have failed.
func (x *host) ordered() []netip.Addr {
	var six, four, out []netip.Addr
	for _, a := range x.addrs {
		switch {
		case a == x.preferred:
			out = append(out, a)
		case a.Is4():
			four = append(four, a)
		default:
			six = append(six, a)
		}
	}
	for i := range max(len(six), len(four)) {
		out = append(out, six[min(i, len(six)):min(i+1, len(six))]...)
		out = append(out, four[min(i, len(four)):min(i+1, len(four))]...)
	}
	slices.SortStableFunc(out, func(a, b netip.Addr) int { return slices.Index(x.failed, a) - slices.Index(x.failed, b) })
	return out
}

// lookUp looks up a name and stores the result.
func (h *Hosts) lookUp(name string, x *host) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	h.mu.Lock()
	old, found := x.addrs, x.queryName
	h.mu.Unlock()
	addrs, as, err := h.find(ctx, name, found, old)
	h.mu.Lock()
	defer h.mu.Unlock()
	if x.err = err; err == nil {
		x.addrs, x.queryName = addrs, as
	}
	x.lookedUp = time.Now()
	close(x.lookup)
	x.lookup = nil
}

// find returns the addresses of a name, and the form of the name that was found.
//
// A name with a dot is tried as absolute first, and with the search domains of /etc/resolv.conf only if that
// fails. With ndots:5, as in containers, the system's resolver does the opposite, and a search domain with a wildcard
// would answer for every name. When a name was found as absolute, the search domains are not used any more. Until then
// form is empty, and both are tried each time.
func (h *Hosts) find(ctx context.Context, name, found string, old []netip.Addr) (addrs []netip.Addr, form string, err error) {
	if found != "" {
		addrs, err = h.lookupBoth(ctx, found, old)
		return addrs, found, err
	}
	if !strings.Contains(name, ".") { // the resolver also tries it as absolute, after the search domains
		addrs, err = h.lookupBoth(ctx, name, old)
		return addrs, name, err
	}
	absolute := strings.TrimSuffix(name, ".") + "."
	addrs, err = h.lookupBoth(ctx, absolute, old)
	if err == nil || name == absolute {
		return addrs, absolute, err
	}
	if addrs, rerr := h.lookupBoth(ctx, name, old); rerr == nil {
		return addrs, "", nil
	}
	return nil, "", err
}

// lookupBoth looks up IPv4 and IPv6 addresses. If one of the lookups fails, the known addresses of that type stay.
func (h *Hosts) lookupBoth(ctx context.Context, name string, old []netip.Addr) ([]netip.Addr, error) {
	lookup := h.Lookup
	if lookup == nil {
		if h.Network != nil { // the system's resolver would use real sockets
			return nil, &net.DNSError{Err: "the network has no resolver", Name: name}
		}
		lookup = net.DefaultResolver.LookupNetIP
	}
	networks := [2]string{"ip4", "ip6"}
	var found [2][]netip.Addr
	var errs [2]error
	var wg sync.WaitGroup
	for i, network := range networks {
		wg.Go(func() { found[i], errs[i] = lookup(ctx, network, name) })
	}
	wg.Wait()
	var out []netip.Addr
	for i := range networks {
		for _, a := range found[i] {
			out = append(out, a.Unmap())
		}
	}
	if len(out) == 0 {
		err := errs[0]
		if err == nil || notFound(err) && errs[1] != nil {
			err = errs[1]
		}
		if err == nil {
			err = &net.DNSError{Err: "the name has no address", Name: name, IsNotFound: true}
		}
		return nil, err
	}
	for i, err := range errs {
		if err != nil && !notFound(err) {
			out = append(out, slices.DeleteFunc(slices.Clone(old), func(a netip.Addr) bool { return a.Is4() != (i == 0) })...)
		}
	}
	return out, nil
}

// notFound reports whether an error means that the name has no such address, not that the lookup failed.
func notFound(err error) bool {
	if d, ok := errors.AsType[*net.DNSError](err); ok {
		return d.IsNotFound
	}
	_, other := errors.AsType[*net.AddrError](err) // /etc/hosts has only addresses of the other type
	return other
}

// IsLoopback reports whether a host name or address is this machine. It looks nothing up.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}
