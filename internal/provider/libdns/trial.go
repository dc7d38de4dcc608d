package libdns

import (
	"context"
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
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Most libdns modules were made for the single TXT record of an ACME challenge. Asked to remove one of several records, many remove all, or
// the first. So a module has to pass a test on a scratch name before rota writes anything else with it.

const (
	trialCall      = time.Minute      // time limit of a call, which includes the lists between its requests
	trialCleanUp   = 10 * time.Second // how long the scratch records are still removed after the publisher was stopped
	trialAbandoned = time.Hour        // the scratch records of another process are removed at this age
	trialTTL       = 3600
)

// scratchLabel matches the first label of scratch names, with the Unix time of the test and the id of its backend.
var scratchLabel = regexp.MustCompile(`^a?test-(\d+)-(\w+)$`)

// moduleFault says what a module did wrong, although it reported success.
type moduleFault string

func (f moduleFault) Error() string { return string(f) }

// trial is one test of a module.
type trial struct {
	*testedLibDNS
	patient  *driver // the module, whose calls wait for the next minute of a rate limit
	watched  *driver // the same, with a look at the zone between the requests of each call
	zone     rota.Name
	name     rota.Name
	neighbor rota.Name // its text contains that of name, because some modules search for a part of a name
	kind     rota.Type // of the records that are tested
	has      []string  // data of the scratch records, sorted; no two have the same
	began    time.Time
	done     int  // of trialSteps
	doubtful bool // the last call has failed, and may have changed the records nevertheless
	wasBlind bool // a list between the requests of the last call has failed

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
	t := &trial{testedLibDNS: b, zone: zone, name: rota.Name(name), neighbor: neighbor, kind: rota.TypeA, began: time.Now()}
	t.patient = &driver{o: b.module.o, p: b.module.p, turns: b.module.turns, timeout: trialCall, pace: b.module.pace, patience: trialPatience}
	t.watched = &driver{o: b.module.o, p: b.module.p, turns: b.module.turns, timeout: trialCall, pace: b.module.pace, patience: trialPatience, watch: t.watch}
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

// trialSteps add five addresses, remove the middle, the last and the first one, and replace a TXT record as a fence is
// replaced. Then they change a TTL.
var trialSteps = []func(*trial, context.Context) error{
	(*trial).begin,
	adding(1), adding(2), adding(3), adding(4), adding(5),
	removing(3), removing(5), removing(1),
	adding(firstText), adding(firstText + 1), removing(firstText),
	(*trial).changeTTL,
	(*trial).cleanUp,
}

// firstText is the lowest number of the scratch records that are TXT records in any case.
const firstText = 6

// run performs the steps that are not done yet. After an error that is no moduleFault, it may be called again.
func (t *trial) run(ctx context.Context) error {
	for ; t.done < len(trialSteps); t.done++ {
		if err := trialSteps[t.done](t, ctx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (t *trial) numbered(n int) rest.Record {
	if n >= firstText {
		return t.record(t.name, rota.TypeTXT, n)
	}
	return t.record(t.name, t.kind, n)
}

func adding(n int) func(*trial, context.Context) error {
	return func(t *trial, ctx context.Context) error { return t.try(ctx, t.numbered(n), t.add, t.patient.Remove) }
}

func removing(n int) func(*trial, context.Context) error {
	return func(t *trial, ctx context.Context) error { return t.try(ctx, t.numbered(n), t.remove, t.restore) }
}

// begin adds the record of the neighbor, and so finds the type of the scratch records.
func (t *trial) begin(ctx context.Context) error {
	if err := t.cleanUp(ctx); err != nil { // first, or the records of failed tests would accumulate
		return err
	}
	addNeighbor := func() error { return t.try(ctx, t.record(t.neighbor, t.kind, 9), t.add, t.patient.Remove) }
	refused, err := t.isRefused(ctx, addNeighbor)
	if refused { // some servers take no address at a name with an underscore (BIND: check-names)
		t.kind = rota.TypeTXT
		return addNeighbor()
	}
	return err
}

// changeTTL tests SetRecords. A fault there only keeps rota from changing TTLs, which a failover does not need.
func (t *trial) changeTTL(ctx context.Context) error {
	undo := func(ctx context.Context, zone rota.Name, e rest.Record) error {
		return t.patient.Retime(ctx, zone, e, e.TTL)
	}
	refused, err := t.isRefused(ctx, func() error { return t.try(ctx, t.numbered(2), t.retime, undo) })
	if !refused {
		t.module.keepsTTLs.Store(nil)
		return err
	}
	why := err.Error()
	if r, ok := errors.AsType[*provider.Reason](err); ok {
		why = "SetRecords failed: " + r.Text
	}
	t.module.keepsTTLs.Store(&why)
	return nil
}

// isRefused performs a step, and reports whether the module cannot do it at all. A rate limit or an outage must not be
// mistaken for that, and the text of an error may not tell. So the step has to fail twice while lists succeed.
func (t *trial) isRefused(ctx context.Context, step func() error) (refused bool, err error) {
	for range 2 {
		err = step()
		if _, isFault := errors.AsType[moduleFault](err); isFault {
			return true, err
		}
		if err == nil || isRateLimited(err) {
			return false, err
		}
		if _, listErr := t.scratch(ctx, t.patient); listErr != nil {
			return false, err
		}
	}
	return true, err
}

// try performs a step. A call that has failed proves nothing, even if it has made its change, so try undoes it before
// it repeats the step. If other records were lost in that call, a rate limit would also make the module lose real ones.
func (t *trial) try(ctx context.Context, e rest.Record, step func(context.Context, rest.Record) error,
	undo func(context.Context, rota.Name, rest.Record) error,
) error {
	if t.doubtful {
		if err := undo(ctx, t.zone, e); err != nil {
			return err
		}
		var now []string
		restored, err := rest.WaitForList(ctx, t.Settle, func() (bool, error) {
			records, err := t.scratch(ctx, t.patient)
			now = rest.SortedData(records)
			return slices.Equal(now, t.has), err
		})
		if err != nil {
			return err
		}
		if !restored {
			return moduleFault(text.CleanReason("after a call had failed, the scratch names had %v instead of %v", now, t.has))
		}
	}
	// The lists between the requests of a call cannot wait for the limit, because the call has a time limit.
	if err := t.module.pace.awaitRoom(ctx, trialPatience, changeRequests+3*listRequests); err != nil {
		return err
	}
	err := step(ctx, e)
	t.doubtful = err != nil
	return err
}

// restore adds a scratch record unless it exists, because some providers would store it twice.
func (t *trial) restore(ctx context.Context, zone rota.Name, e rest.Record) error {
	records, err := t.scratch(ctx, t.patient)
	if err != nil || slices.Contains(rest.SortedData(records), e.Data) {
		return err
	}
	return t.patient.Create(ctx, zone, e)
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
	return t.expect(ctx, "asked to remove "+e.Data+", DeleteRecords", immutable.Except(t.has, []string{e.Data}), nil)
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
		records, err := t.scratch(ctx, t.patient)
		now = rest.SortedData(records)
		return !slices.Equal(now, t.has) || late != nil && !slices.ContainsFunc(records, late), err
	})
	if err != nil {
		return err
	}
	fault := func(format string, args ...any) error {
		return moduleFault(call + " " + text.CleanReason(format, args...))
	}
	lost, extra := immutable.Except(want, now), immutable.Except(now, want)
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
	stay := immutable.Except(want, immutable.Except(want, t.has))
	for _, seen := range t.between {
		if away := immutable.Except(stay, seen); len(away) > 0 {
			return fault("removed %s before it added them again", strings.Join(away, ", "))
		}
	}
	// A list that has failed may have hidden such a gap, so the step is repeated. If such lists always fail, that is accepted.
	repeat := t.blind != nil && !t.wasBlind
	t.wasBlind = t.blind != nil
	if repeat {
		return t.blind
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

// cleanUp removes the scratch records of this backend, and those that a process has left that was killed.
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
	return t.removeScratch(ctx, t.patient, t.zone)
}

// removeScratch removes the records in the order of the list, so it also works with a module that always removes the first.
func (b *testedLibDNS) removeScratch(ctx context.Context, by *driver, zone rota.Name) error {
	var left []rest.Record
	gone := func() (bool, error) {
		all, err := by.List(ctx, zone, nil)
		left = slices.DeleteFunc(all, func(e rest.Record) bool { return !b.isRemovable(zone, e.Key.Name) })
		return len(left) == 0, err
	}
	if ok, err := gone(); ok || err != nil {
		return err
	}
	for _, e := range left {
		if err := by.Remove(ctx, zone, e); err != nil {
			return err
		}
	}
	ok, err := rest.WaitForList(ctx, b.Settle, gone)
	if !ok && err == nil {
		return moduleFault(fmt.Sprintf("asked to remove the scratch records, DeleteRecords reported success and left %d", len(left)))
	}
	return err
}

// isRemovable reports whether n is a scratch name that no other process uses now.
func (b *testedLibDNS) isRemovable(zone, n rota.Name) bool {
	label, ok := strings.CutSuffix(n.String(), "."+provider.FenceKey(zone).Name.String())
	if !ok {
		return false
	}
	parts := scratchLabel.FindStringSubmatch(label)
	if parts == nil {
		return false
	}
	began, err := strconv.ParseInt(parts[1], 10, 64)
	return parts[2] == b.id || err == nil && time.Since(time.Unix(began, 0)) > trialAbandoned
}
