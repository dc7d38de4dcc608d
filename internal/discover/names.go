package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

const (
	parallel      = 32                     // lookups at the same time
	lookupTimeout = 10 * time.Second       // of one lookup
	leastWait     = 5 * time.Second        // between two lookups of a name, whatever its TTL is
	testWait      = time.Second            // instead, for a test of the resolver
	longestWait   = 5 * time.Minute        //
	unknownTTL    = 30 * time.Second       // of a name in /etc/hosts
	collectTime   = 100 * time.Millisecond // new addresses within this time are one event
	retryApply    = 10 * time.Second       // after Apply has failed
)

// Names looks up the host names of endpoints. A name whose lookup fails keeps its addresses, however long that lasts, and also if the name does not exist any
// more: the checks decide about them. Only an alias is down then.
type Names struct {
	State   func() *state.State
	Changed func() <-chan struct{} // closed after the next change of the state
	Apply   func(context.Context, []rota.ResolvedName) error
	Lookup  Lookup
	Log     *slog.Logger

	// Abstains reports whether this node has a fault of its own. Then a failed lookup says nothing about an alias. It may be nil.
	Abstains func() bool

	mu     sync.Mutex // guards what follows
	found  map[rota.Name]*found
	newest *found        // of the values in found that are fromDNS, the one that began last; nil if there is none
	test   chan struct{} // see nextTest
}

// Trouble is a host name that cannot be looked up, or that has addresses which cannot be used.
type Trouble struct {
	Name   rota.Name
	Text   string
	Failed bool // no address was found, so that the known ones stay
}

// Troubles returns the host names with which something is wrong, sorted.
func (n *Names) Troubles() []Trouble {
	families := n.State().Catalog().HostFamilies()
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []Trouble
	for name, f := range n.found {
		if why := cmp.Or(f.trouble, disagreement(families, name)); why != "" {
			out = append(out, Trouble{name, why, f.failed})
		}
	}
	slices.SortFunc(out, func(a, b Trouble) int { return strings.Compare(string(a.Name), string(b.Name)) })
	return out
}

// disagreement says why the key `family` of a host name has no effect, or returns "". The file and each request are
// refused if they disagree, but a reload or a discover block can still contradict the other services.
func disagreement(families rota.HostFamilies, name rota.Name) string {
	first, other, found := families.Disagreement(name)
	if !found {
		return ""
	}
	return fmt.Sprintf("`family` has no effect, because %v, but %v: give all uses of the host name the same `family`", first, other)
}

// follower is the goroutine that looks up one name. A new family needs a new follower, which asks at once.
type follower struct {
	family rota.AddressFamily
	stop   context.CancelFunc
}

// Run looks up the host names of the state until ctx ends. Only the leader runs it.
func (n *Names) Run(ctx context.Context) {
	n.mu.Lock()
	n.found, n.test = map[rota.Name]*found{}, make(chan struct{})
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.found, n.newest = nil, nil
	}()
	var lookups sync.WaitGroup
	defer lookups.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running := map[rota.Name]follower{}
	w := work{withoutDNS64(n.Lookup), make(chan struct{}, parallel), make(chan struct{}, 1)}
	var retry <-chan time.Time
	for {
		changed, st := n.Changed(), n.State()
		names, families := st.Catalog().HostNames(), st.Catalog().HostFamilies()
		for name, f := range running {
			if _, wanted := slices.BinarySearch(names, name); !wanted || f.family != families.Of(name) {
				f.stop()
				delete(running, name)
				n.forget(name)
			}
		}
		for _, name := range names {
			if _, runs := running[name]; !runs {
				its, stop := context.WithCancel(ctx)
				family := families.Of(name)
				running[name] = follower{family, stop}
				lookups.Go(func() { n.follow(its, name, family, w) })
			}
		}
		if retry == nil && st.Frozen() == nil && len(n.difference(st)) > 0 {
			if clock.Pause(ctx, collectTime, nil) != nil {
				return
			}
			next := n.difference(n.State())
			if len(next) == 0 {
				continue
			}
			if err := n.Apply(ctx, next); err != nil && ctx.Err() == nil {
				n.Log.Warn("new addresses of host names are not applied yet", "names", len(next), "err", err, "again_in", retryApply)
				retry = time.After(retryApply)
			}
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
			retry = nil
		case <-w.news:
		}
	}
}

// difference returns the names of which the state has something else than what was found.
func (n *Names) difference(st *state.State) []rota.ResolvedName {
	n.mu.Lock()
	defer n.mu.Unlock()
	return changedNames(st, n.found)
}

// resolvedSince reports whether the DNS gave addresses in the last lookup of some name, and that began at a time or later.
func (n *Names) resolvedSince(t time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.newest != nil && !n.newest.began.Before(t)
}

// testResolver lets the names that resolve be looked up again, before their TTLs end.
func (n *Names) testResolver() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.test)
	n.test = make(chan struct{})
}

// nextTest returns a channel that the next testResolver closes.
func (n *Names) nextTest() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.test
}

// set stores the result of a lookup, unless ctx has ended: then the name may be forgotten already.
func (n *Names) set(ctx context.Context, name rota.Name, f *found) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	replaced := n.found[name]
	n.found[name] = f
	n.noteIfNewest(f)
	n.findNewestAfterLoss(replaced)
}

func (n *Names) forget(name rota.Name) {
	n.mu.Lock()
	defer n.mu.Unlock()
	forgotten := n.found[name]
	delete(n.found, name)
	n.findNewestAfterLoss(forgotten)
}

// noteIfNewest updates the field newest for a result that is in found. The caller holds the lock.
func (n *Names) noteIfNewest(f *found) {
	isLater := n.newest == nil || !f.began.Before(n.newest.began)
	if f.fromDNS && isLater {
		n.newest = f
	}
}

// findNewestAfterLoss updates the field newest after a result, which may be nil, has left found. The caller holds the lock.
func (n *Names) findNewestAfterLoss(lost *found) {
	if lost == nil || lost != n.newest {
		return
	}
	n.newest = nil
	for _, f := range n.found {
		n.noteIfNewest(f)
	}
}

// work is what the lookups of all names share.
type work struct {
	lookup Lookup
	slots  chan struct{} // has an element for each lookup that runs
	news   chan struct{} // a lookup has had a new result
}

// follow looks up one name until ctx ends.
func (n *Names) follow(ctx context.Context, name rota.Name, family rota.AddressFamily, w work) {
	var m memory
	last, wait := &found{}, leastWait
	for {
		select {
		case <-ctx.Done():
			return
		case w.slots <- struct{}{}:
		}
		began, test, othersResolve := time.Now(), n.nextTest(), last.failed && n.resolvedSince(last.ended)
		got, ttl, asked, err := resolve(ctx, w.lookup, name, family, n.State())
		<-w.slots
		if ctx.Err() != nil {
			return
		}
		next := &found{addresses: last.addresses, former: last.former, began: began, ended: time.Now()}
		if len(got) > 0 {
			before := family.Filter(n.State().Resolved().AddressesOf(name))
			next.addresses = m.add(time.Now(), got, before, asked)
			next.former, next.fromDNS = m.former(next.addresses), ttl > 0
			wait = min(max(orUnknown(ttl), leastWait), longestWait)
		} else {
			next.failed, test = true, nil
			if st := n.State(); n.Abstains != nil && n.Abstains() {
				next.aliasFails = last.aliasFails
			} else if !errors.Is(err, errOwnService) && st.Catalog().IsAliasHost(name) {
				if next.aliasFails = othersResolve; !othersResolve && !st.Resolved().Of(name).Failing {
					n.testResolver()
				}
			}
			wait = min(max(2*wait, leastWait), time.Minute)
			if !last.failed {
				wait = leastWait
			}
		}
		if err != nil {
			next.trouble = text.CleanReason("%s", reason(err))
		}
		if next.trouble != "" && last.trouble == "" {
			n.Log.Warn("a host name of endpoints cannot be looked up as it should", "name", name.Short(), "err", next.trouble)
		} else if next.trouble == "" && last.trouble != "" {
			n.Log.Info("a host name of endpoints can be looked up again", "name", name.Short())
		}
		n.set(ctx, name, next)
		// Run compares all names with the state, which would take quadratic time if every lookup woke it.
		if !next.saysTheSame(last) {
			select {
			case w.news <- struct{}{}:
			default:
			}
		}
		last = next
		if clock.Pause(ctx, testWait, nil) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-test:
		case <-time.After(wait - testWait):
		}
	}
}

// errNoAddress says that a name has neither IPv4 nor IPv6 addresses.
var errNoAddress = errors.New("it has no address")

// errOwnService ends the error for a name that leads to a service. Clients can resolve such a name.
var errOwnService = errors.New("whose addresses rota chooses")

// networksOf has the networks of a Lookup for each value of the key `family`.
var networksOf = map[rota.AddressFamily][]string{rota.BothFamilies: {"ip4", "ip6"}, rota.OnlyIPv4: {"ip4"}, rota.OnlyIPv6: {"ip6"}}

// resolve looks up a name once. It returns the addresses that can be used, their TTL as in Answer, and for which
// addresses there was an answer. The error says what is wrong, also if there are addresses.
func resolve(ctx context.Context, lookup Lookup, name rota.Name, family rota.AddressFamily, st *state.State) (
	got []netip.Addr, ttl time.Duration, asked func(netip.Addr) bool, err error,
) {
	if st.Service(name) != nil {
		return nil, 0, nil, fmt.Errorf("%s is a service, %w", name.Short(), errOwnService)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	answers, errs := search(ctx, lookup, st, name, networksOf[family]...)
	var refused []string
	for i, a := range answers {
		for _, alias := range a.Aliases {
			if st.Service(alias) != nil {
				return nil, 0, nil, fmt.Errorf("%s leads to the service %s, %w", name.Short(), alias.Short(), errOwnService)
			}
		}
		if errs[i] == nil && a.TTL > 0 && (ttl == 0 || a.TTL < ttl) {
			ttl = a.TTL
		}
		for _, x := range a.Addresses {
			if bad := rota.CheckPublishable(x); bad != nil {
				refused = append(refused, bad.Error())
			} else if !slices.Contains(got, x) {
				got = append(got, x)
			}
		}
	}
	failed := slices.IndexFunc(errs, func(e error) bool { return e != nil && !notFound(e) })
	switch {
	case len(refused) > 0:
		err = errors.New(strings.Join(refused, "; "))
	case len(got) > 0:
	case failed >= 0:
		err = errs[failed]
	case family != rota.BothFamilies:
		err = fmt.Errorf("it has no address of `family: %s`", family)
	default:
		err = errNoAddress
		if errs[0] != nil {
			err = errs[0]
		}
	}
	return got, ttl, func(a netip.Addr) bool {
		e := errs[len(errs)-1]
		if a.Is4() {
			e = errs[0]
		}
		return e == nil || notFound(e)
	}, err
}

func orUnknown(ttl time.Duration) time.Duration {
	if ttl == 0 {
		return unknownTTL
	}
	return ttl
}

// reason returns an error without the name, which every message has before it.
func reason(err error) string {
	d, ok := errors.AsType[*net.DNSError](err)
	switch {
	case !ok:
		return err.Error()
	case d.Server != "":
		return d.Err + ", says " + d.Server
	}
	return d.Err
}

// notFound reports whether an error means that the name has no such address, and not that the lookup failed.
func notFound(err error) bool {
	if d, ok := errors.AsType[*net.DNSError](err); ok {
		return d.IsNotFound
	}
	_, other := errors.AsType[*net.AddrError](err) // /etc/hosts has only addresses of the other family
	return other
}

// Once looks up all host names of a state one time. The errors are by name.
func Once(ctx context.Context, lookup Lookup, st *state.State) ([]rota.ResolvedName, map[rota.Name]error) {
	lookup = withoutDNS64(lookup)
	var mu sync.Mutex
	var out []rota.ResolvedName
	errs := map[rota.Name]error{}
	var lookups sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for _, name := range st.Catalog().HostNames() {
		lookups.Go(func() {
			slots <- struct{}{}
			got, _, _, err := resolve(ctx, lookup, name, st.Catalog().HostFamilies().Of(name), st)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			if len(got) > 0 {
				out = append(out, rota.ResolvedName{Name: name, Addresses: got[:min(len(got), rota.MaxResolved)]})
			}
			if err != nil {
				errs[name] = err
			}
		})
	}
	lookups.Wait()
	return out, errs
}
