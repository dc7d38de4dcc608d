package libdns

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

const (
	trialAgain   = 10 * time.Minute   // how long a module that has failed is refused without a new test
	trialPause   = 30 * time.Second   // before an interrupted test continues; by then, lists show its last call
	trialResumed = trialAbandoned / 2 // an older test starts anew, before another process may remove its records
	tidyTries    = 3                  // for each zone, so that a provider that refuses them does not slow down each write
)

// testedLibDNS is the Backend of a libdns module. It writes only after the module has passed its test.
type testedLibDNS struct {
	*rest.Backend
	module   *driver
	observer *driver // lists the zone during a call of module, which may hold a lock
	id       string  // keeps the scratch names of two processes apart

	passed atomic.Bool // in this process, or according to the result in a zone
	failed atomic.Bool // the last test has found a fault

	turn        chan struct{} // held during a test; guards what follows
	interrupted *trial        // the next Write continues it; may be nil
	refusal     *provider.Reason
	until       time.Time // of refusal

	zonesMu sync.Mutex // guards zones
	zones   map[rota.Name]zoneTraces
}

// zoneTraces describes what tests have left in a zone.
type zoneTraces struct {
	results   []rest.Record // in the last list
	abandoned bool          // the last list had scratch records that can be removed
	hasResult bool          // tidy has stored the result
	failures  int           // of tidy
}

func newTestedLibDNS(module, observer *driver) *testedLibDNS {
	b := &testedLibDNS{
		Backend: rest.NewBackend(module, module.o.Settle), module: module, observer: observer,
		id: strings.ToLower(rand.Text()[:8]), turn: make(chan struct{}, 1), zones: map[rota.Name]zoneTraces{},
	}
	module.listed = b.noteList
	return b
}

// Notes says whether the test is pending, and what it has found about TTLs.
func (b *testedLibDNS) Notes(rota.Name) []string {
	name := b.module.o.Name
	if !b.passed.Load() && !b.failed.Load() {
		note := "the test of the libdns module " + name + " is pending: the running rota tests the module before its first write"
		if b.module.o.Module.Checksum == "" {
			note += ", and again after each start, because the module has no version; `rota status` shows the result"
		}
		return []string{note}
	}
	if why := b.module.keepsTTLs.Load(); why != nil {
		return []string{fmt.Sprintf("rota does not change the TTL of existing records, so change it at the provider. In the test of the libdns module %s: %s", name, *why)}
	}
	return nil
}

// noteList looks for the traces of tests in a list of a zone, and accepts a stored result of this module.
func (b *testedLibDNS) noteList(zone rota.Name, list []libDNSRecord) {
	b.zonesMu.Lock()
	defer b.zonesMu.Unlock()
	traces := b.zones[zone]
	traces.results, traces.abandoned = nil, false
	key := resultKey(zone)
	for _, r := range list {
		if r.Key == key {
			traces.results = append(traces.results, r.Record)
		}
		traces.abandoned = traces.abandoned || b.isRemovable(zone, r.Key.Name)
	}
	b.zones[zone] = traces

	module := b.module.o.Module
	if module.Checksum == "" || b.passed.Load() {
		return
	}
	stored := rest.SortedData(traces.results)
	if slices.Contains(stored, module.resultRecord(zone, false).Data) {
		b.module.keepsTTLs.Store(new("SetRecords has not passed, according to the record " + key.Name.Short()))
		b.passed.Store(true)
	} else if slices.Contains(stored, module.resultRecord(zone, true).Data) {
		b.passed.Store(true)
	}
}

// Write tests the module first, unless it has passed.
func (b *testedLibDNS) Write(ctx context.Context, batch provider.Batch) (int, error) {
	// The write trial of a command has a fence of its own, and must leave the zone as it was.
	byCommand := batch.Fence.Key() != provider.FenceKey(batch.Zone)
	start := time.Now()
	if err := b.test(ctx, batch.Zone, !byCommand); err != nil {
		r := *provider.ReasonOf(err)
		r.InDoubt = false // nothing of the batch was sent
		return 0, &r
	}
	if !byCommand && time.Since(start) > provider.WriteWithin {
		return 0, provider.ErrChanged // the publisher plans again, because health or leadership may have changed
	}
	n, err := b.Backend.Write(ctx, batch)
	if err == nil && !byCommand {
		b.tidy(ctx, batch.Zone)
	}
	return n, err
}

// test returns nil if the module has passed the test, now or earlier, in any zone. If a call of the module fails and
// mayResume is set, the scratch records stay, and the next call continues with the same step.
func (b *testedLibDNS) test(ctx context.Context, zone rota.Name, mayResume bool) error {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if b.passed.Load() {
		return nil
	}
	if time.Now().Before(b.until) {
		return b.refusal
	}
	b.failed.Store(false)
	t, err := b.trialFor(zone)
	if err != nil {
		return err
	}
	ctx = provider.WithPurpose(ctx, provider.PurposeChange) // no write can use the reserved requests before the test ends
	err = t.run(ctx)
	_, isFault := errors.AsType[moduleFault](err)
	if err != nil && !isFault && ctx.Err() == nil && mayResume {
		return b.pause(t, err)
	}
	if err == nil {
		b.passed.Store(true)
		return nil
	}
	unclean := t.cleanUp(ctx)
	r := *provider.ReasonOf(err)
	if isFault {
		r = provider.Reason{
			Code: provider.CodeUnsupported, Text: fmt.Sprintf("the libdns module %s has failed rota's test, so nothing is written with it: %s", b.module.o.Name, err),
			Advice: "use another version of the module or another type of publisher, see docs/guides/libdns.md",
		}
		b.refusal, b.until = &r, time.Now().Add(trialAgain)
		b.failed.Store(true)
	} else {
		r.Text = "rota cannot test the libdns module: " + r.Text
	}
	if unclean != nil {
		r.Advice += "; remove the records test-* and atest-* below " + provider.FenceKey(t.zone).Name.Short()
	}
	return &r
}

// trialFor returns the interrupted test, even if it uses another zone, or else a new test in this zone.
func (b *testedLibDNS) trialFor(zone rota.Name) (*trial, error) {
	t := b.interrupted
	b.interrupted = nil
	if t != nil && time.Since(t.began) < trialResumed {
		return t, nil
	}
	return b.newTrial(zone)
}

// pause keeps a test for the next Write, and returns the reason for the delay. A test without progress is not kept,
// because the provider may refuse only its zone.
func (b *testedLibDNS) pause(t *trial, cause error) *provider.Reason {
	r := *provider.ReasonOf(cause)
	if t.done == 0 {
		r.Text = "rota cannot test the libdns module: " + r.Text
		return &r
	}
	b.interrupted = t
	r.Text = fmt.Sprintf("the test of the libdns module is pending after %d of %d steps: %s", t.done, len(trialSteps), r.Text)
	r.After = max(r.After, trialPause)
	return &r
}

// tidy stores the result of the test in a zone, in place of those of other versions. It also removes scratch records
// that no test uses any more. No write depends on this, so after an error the next write tries again.
func (b *testedLibDNS) tidy(ctx context.Context, zone rota.Name) {
	b.zonesMu.Lock()
	traces := b.zones[zone]
	b.zonesMu.Unlock()
	if traces.failures >= tidyTries {
		return
	}
	var err error
	if !traces.hasResult {
		err = b.storeResult(ctx, zone, traces.results)
		traces.hasResult = err == nil
	}
	if err == nil && traces.abandoned {
		err = b.removeScratch(provider.WithPurpose(ctx, provider.PurposeRoutine), b.module, zone)
	}
	if err != nil && !isRateLimited(err) {
		traces.failures++
	}
	b.zonesMu.Lock()
	defer b.zonesMu.Unlock()
	b.zones[zone] = traces
}

func (b *testedLibDNS) storeResult(ctx context.Context, zone rota.Name, stored []rest.Record) error {
	module := b.module.o.Module
	if module.Checksum == "" {
		return nil
	}
	result := module.resultRecord(zone, b.module.keepsTTLs.Load() == nil)
	result.TTL = max(result.TTL, b.module.o.MinTTL)
	if !slices.Contains(rest.SortedData(stored), result.Data) {
		if err := b.module.Create(ctx, zone, result); err != nil {
			return err
		}
	}
	for _, e := range stored {
		if e.Data == result.Data || !strings.HasPrefix(e.Data, `"libdns=`) {
			continue
		}
		if err := b.module.Remove(ctx, zone, e); err != nil {
			return err
		}
	}
	return nil
}
