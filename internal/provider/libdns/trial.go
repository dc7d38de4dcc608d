package libdns

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Most libdns modules were made for the single TXT record of an ACME challenge. Asked to remove one of several records, many remove all, or
// the first. So a module has to pass a test on a scratch name before rota writes anything else with it.

const (
	trialAgain     = 10 * time.Minute // how long a module that has failed is refused without a new test
	trialCall      = time.Minute      // time limit of a call, which includes the lists between its requests
	trialCleanUp   = 10 * time.Second // how long the scratch records are still removed after the publisher was stopped
	trialAbandoned = time.Hour        // the scratch records of another process are removed at this age
	trialTTL       = 3600
)

// scratchLabel matches the first label of scratch names, with the Unix time of the test and the id of its backend.
var scratchLabel = regexp.MustCompile(`^a?test-(\d+)-(\w+)$`)

// testedLibDNS is the Backend of a libdns module.
type testedLibDNS struct {
	*rest.Backend
	module   *driver
	observer *driver // lists the zone during a call of module, which may hold a lock
	id       string  // keeps the scratch names of two processes apart

	turn    chan struct{} // held during a test; guards what follows
	passed  bool
	refusal *provider.Reason
	until   time.Time // of refusal
}

func newTestedLibDNS(module, observer *driver) *testedLibDNS {
	return &testedLibDNS{
		Backend: rest.NewBackend(module, module.o.Settle), module: module, observer: observer,
		id: strings.ToLower(rand.Text()[:8]), turn: make(chan struct{}, 1),
	}
}

// Write tests the module first, unless it has passed.
func (b *testedLibDNS) Write(ctx context.Context, batch provider.Batch) (int, error) {
	if err := b.test(ctx, batch.Zone); err != nil {
		r := *provider.ReasonOf(err)
		r.InDoubt = false // nothing of the batch was sent
		return 0, &r
	}
	return b.Backend.Write(ctx, batch)
}

// moduleFault says what a module did wrong, although it reported success.
type moduleFault string

func (f moduleFault) Error() string { return string(f) }

// test returns nil if the module has passed the test, now or earlier, in any zone.
func (b *testedLibDNS) test(ctx context.Context, zone rota.Name) error {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if b.passed {
		return nil
	}
	if time.Now().Before(b.until) {
		return b.refusal
	}
	t, err := b.newTrial(zone)
	if err != nil {
		return err
	}
	var unclean error
	if err = t.cleanUp(ctx); err == nil { // first, or the records of failed tests would accumulate
		err = t.run(ctx)
		unclean = t.cleanUp(ctx)
	}
	err = cmp.Or(err, unclean)
	if err == nil {
		b.passed = true
		return nil
	}
	r := *provider.ReasonOf(err)
	if fault, ok := errors.AsType[moduleFault](err); ok {
		r = provider.Reason{
			Code: provider.CodeUnsupported, Text: fmt.Sprintf("the libdns module %s has failed rota's test, so nothing is written with it: %s", b.module.o.Name, fault),
			Advice: "use another version of the module or another type of publisher, see docs/guides/libdns.md",
		}
		b.refusal, b.until = &r, time.Now().Add(trialAgain)
	} else {
		r.Text = "rota cannot test the libdns module: " + r.Text
	}
	if unclean != nil {
		r.Advice += "; remove the records test-* and atest-* below " + provider.FenceKey(zone).Name.Short()
	}
	return &r
}

// trial is one test of a module.
type trial struct {
	*testedLibDNS
	watched  *driver // the module, with a look at the zone between the requests of each call
	zone     rota.Name
	name     rota.Name
	neighbor rota.Name // its text contains that of name, because some modules search for a part of a name
	kind     rota.Type // of the records that are tested
	has      []string  // data of the scratch records, sorted; no two have the same

	mu       sync.Mutex // guards what follows, which is about the last call
	requests int
	between  [][]string // what the zone had between them
	blind    error      // why one of these lists failed
}

func (b *testedLibDNS) newTrial(zone rota.Name) (*trial, error) {
	name := fmt.Sprintf("test-%d-%s.%s", time.Now().Unix(), b.id, provider.FenceKey(zone).Name)
	neighbor, err := rota.ParseName("a" + name)
	if err != nil {
		return nil, &provider.Reason{Code: provider.CodeUnsupported, Text: "the name of the zone is too long for a scratch name, on which rota tests the libdns module"}
	}
	t := &trial{testedLibDNS: b, zone: zone, name: rota.Name(name), neighbor: neighbor, kind: rota.TypeA}
	t.watched = &driver{o: b.module.o, p: b.module.p, turns: b.module.turns, timeout: trialCall, watch: t.watch}
	return t, nil
}

// record returns the scratch record with this number.
func (t *trial) record(name rota.Name, kind rota.Type, n int) rest.Record {
	e := rest.Record{Key: rota.Key{Name: name, Type: kind}, TTL: max(trialTTL, t.module.o.MinTTL), Data: fmt.Sprintf("192.0.2.%d", n)}
	if kind == rota.TypeTXT {
		e.Data = fmt.Sprintf(`"test=%d by=rota"`, n)
	}
	return e
}

// run adds five addresses, removes the middle, the last and the first one, and replaces a TXT record as a fence is
// replaced. At last it changes a TTL. A fault there only keeps rota from changing TTLs, which a failover does not need.
func (t *trial) run(ctx context.Context) error {
	err := t.add(ctx, t.record(t.neighbor, t.kind, 9))
	if err != nil { // some servers take no address at a name with an underscore (BIND: check-names)
		t.kind = rota.TypeTXT
		err = t.add(ctx, t.record(t.neighbor, t.kind, 9))
	}
	if err != nil {
		return err
	}
	for _, s := range []struct {
		do      func(context.Context, rest.Record) error
		kind    rota.Type
		numbers []int
	}{
		{t.add, t.kind, []int{1, 2, 3, 4, 5}},
		{t.remove, t.kind, []int{3, 5, 1}},
		{t.add, rota.TypeTXT, []int{6, 7}},
		{t.remove, rota.TypeTXT, []int{6}},
	} {
		for _, n := range s.numbers {
			if err := s.do(ctx, t.record(t.name, s.kind, n)); err != nil {
				return err
			}
		}
	}
	if err := t.retime(ctx, t.record(t.name, t.kind, 2)); err != nil {
		why := err.Error()
		if r, ok := errors.AsType[*provider.Reason](err); ok {
			why = "SetRecords failed: " + r.Text
		}
		t.module.keepsTTLs.Store(&why)
	} else {
		t.module.keepsTTLs.Store(nil)
	}
	return ctx.Err()
}

func (t *trial) add(ctx context.Context, e rest.Record) error {
	if err := t.watched.Create(ctx, t.zone, e); err != nil {
		return err
	}
	want := slices.Sorted(slices.Values(append(slices.Clone(t.has), e.Data)))
	return t.expect(ctx, "asked to add "+e.Data+", AppendRecords", want, nil)
}

func (t *trial) remove(ctx context.Context, e rest.Record) error {
	if err := t.watched.Remove(ctx, t.zone, e); err != nil {
		return err
	}
	return t.expect(ctx, "asked to remove "+e.Data+", DeleteRecords", without(t.has, []string{e.Data}), nil)
}

// retime raises the TTL, because providers have a lower limit. SetRecords often deletes the RRset first, which only a
// look between its requests shows. So a module whose requests cannot be seen does not pass.
func (t *trial) retime(ctx context.Context, e rest.Record) error {
	if err := t.watched.Retime(ctx, t.zone, e, 2*e.TTL); err != nil {
		return err
	}
	late := func(r rest.Record) bool { return r.Key == e.Key && !r.AnyTTL && r.TTL <= e.TTL }
	if err := t.expect(ctx, "asked to change a TTL, SetRecords", t.has, late); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.requests == 0 || t.blind != nil {
		return moduleFault("rota cannot see the zone between the requests of SetRecords")
	}
	return nil
}

// expect waits until a list shows the last call, and returns a moduleFault unless the scratch names then have want and
// none of these records was away meanwhile. late reports whether a record is still as before the call; it may be nil.
func (t *trial) expect(ctx context.Context, call string, want []string, late func(rest.Record) bool) error {
	var now []string
	shown, err := rest.WaitForList(ctx, t.Settle, func() (bool, error) {
		records, err := t.scratch(ctx, t.watched)
		now = rest.SortedData(records)
		return !slices.Equal(now, t.has) || late != nil && !slices.ContainsFunc(records, late), err
	})
	if err != nil {
		return err
	}
	fault := func(format string, args ...any) error {
		return moduleFault(call + " " + text.CleanReason(format, args...))
	}
	lost, extra := without(want, now), without(now, want)
	switch {
	case !shown:
		return fault("reported success and changed nothing within %v", t.Settle)
	case len(lost) > 0:
		return fault("left the scratch names without %s", strings.Join(lost, ", "))
	case len(extra) > 0:
		return fault("left the scratch names with %s", strings.Join(extra, ", "))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	stay := without(want, without(want, t.has))
	for _, seen := range t.between {
		if away := without(stay, seen); len(away) > 0 {
			return fault("removed %s before it added them again", strings.Join(away, ", "))
		}
	}
	t.has = want
	return nil
}

// watch returns the context for a call that changes records. Before each of its HTTP requests but the first, it lists
// the zone. This uses GotConn, because HTTP/2 calls GetConn while it holds the lock of its connections.
func (t *trial) watch(ctx context.Context) context.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests, t.between, t.blind = 0, nil, nil
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if ctx.Err() != nil {
			return // the call is over
		}
		if t.requests++; t.requests == 1 || t.blind != nil {
			return
		}
		var records []rest.Record
		if records, t.blind = t.scratch(ctx, t.observer); t.blind == nil {
			t.between = append(t.between, rest.SortedData(records))
		}
	}})
}

// scratch lists the records of this test.
func (t *trial) scratch(ctx context.Context, by *driver) ([]rest.Record, error) {
	all, err := by.List(ctx, t.zone, nil)
	return slices.DeleteFunc(all, func(e rest.Record) bool {
		return e.Key.Name != t.name && e.Key.Name != t.neighbor || e.Key.Type != t.kind && e.Key.Type != rota.TypeTXT
	}), err
}

// cleanUp removes the scratch records of this backend, and those that a process has left that was killed. It removes
// them in the order of the list, so it also works with a module that always removes the first.
func (t *trial) cleanUp(stop context.Context) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer cancel()
	defer context.AfterFunc(stop, func() {
		select {
		case <-time.After(trialCleanUp):
			cancel()
		case <-ctx.Done():
		}
	})()
	var left []rest.Record
	gone := func() (bool, error) {
		all, err := t.module.List(ctx, t.zone, nil)
		left = slices.DeleteFunc(all, func(e rest.Record) bool { return !t.isRemovable(e.Key.Name) })
		return len(left) == 0, err
	}
	if ok, err := gone(); ok || err != nil {
		return err
	}
	for _, e := range left {
		if err := t.module.Remove(ctx, t.zone, e); err != nil {
			return err
		}
	}
	ok, err := rest.WaitForList(ctx, t.Settle, gone)
	if !ok && err == nil {
		return moduleFault(fmt.Sprintf("asked to remove the scratch records, DeleteRecords reported success and left %d", len(left)))
	}
	return err
}

// isRemovable reports whether n is a scratch name that no other process uses now.
func (t *trial) isRemovable(n rota.Name) bool {
	label, ok := strings.CutSuffix(n.String(), "."+provider.FenceKey(t.zone).Name.String())
	parts := scratchLabel.FindStringSubmatch(label)
	if !ok || parts == nil {
		return false
	}
	began, err := strconv.ParseInt(parts[1], 10, 64)
	return parts[2] == t.id || err == nil && time.Since(time.Unix(began, 0)) > trialAbandoned
}

// without returns the texts of a that are not in b.
func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
}
