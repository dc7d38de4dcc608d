package publish

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// writeStep is a point on the way from a planned change to its event.
type writeStep string

const (
	stepSend     writeStep = "the update is on its way"
	stepAnswer   writeStep = "the answer is on its way"
	stepReadBack writeStep = "the records are read back"
	stepRecord   writeStep = "the event is being stored"
)

// pausingMaxTTL is the limit that pausingDNS applies to TTLs, as BIND does with max-zone-ttl.
const pausingMaxTTL = 60

// pausingDNS is a DNS with an event log. One step of the next write takes time, and fails if its context ends.
type pausingDNS struct {
	*fake
	source *publishtest.Source
	step   writeStep
	takes  time.Duration

	armed   atomic.Bool
	applied atomic.Bool // a change was applied while armed
	reached chan struct{}
}

func (d *pausingDNS) pass(ctx context.Context, step writeStep) error {
	if step == d.step && d.armed.Swap(false) {
		close(d.reached)
		select {
		case <-ctx.Done():
		case <-time.After(d.takes):
		}
	}
	if ctx.Err() != nil {
		return &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: true, Text: "stopped"}
	}
	return nil
}

func (d *pausingDNS) Write(ctx context.Context, b provider.Batch) (int, error) {
	if err := d.pass(ctx, stepSend); err != nil {
		return len(b.Changes), err
	}
	b.Changes = slices.Clone(b.Changes)
	for i := range b.Changes {
		b.Changes[i].New.TTL = min(b.Changes[i].New.TTL, pausingMaxTTL)
	}
	n, err := d.fake.Write(ctx, b)
	d.applied.Store(d.armed.Load())
	if stopped := d.pass(ctx, stepAnswer); stopped != nil {
		return n, stopped
	}
	return n, err
}

func (d *pausingDNS) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	var step writeStep
	if d.applied.Load() {
		step = stepReadBack
	}
	if err := d.pass(ctx, step); err != nil {
		return provider.Reading{}, err
	}
	return d.fake.Read(ctx, zone, keys)
}

func (d *pausingDNS) record(ctx context.Context, p state.Published) error {
	if err := d.pass(ctx, stepRecord); err != nil {
		return err
	}
	return d.source.Record(ctx, p)
}

// reloading is a publisher that has written www with the addresses 192.0.2.1 to 192.0.2.3, and mail with one address.
type reloading struct {
	t       *testing.T
	source  *publishtest.Source
	dns     *pausingDNS
	options Options
	first   *running
	before  int // events of the start
}

const reloadingName = "www.example.test."

func startReloading(t *testing.T, step writeStep, takes time.Duration, edit func(*rota.Service)) *reloading {
	addresses := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
	www := publishtest.Service(reloadingName, addresses...)
	if edit != nil {
		edit(&www)
	}
	r := &reloading{t: t}
	r.source = publishtest.NewSource(t, www, publishtest.Service("mail.example.test", "192.0.2.9"))
	r.dns = &pausingDNS{fake: newFake(t), source: r.source, step: step, takes: takes, reached: make(chan struct{})}
	r.options = defaultOptions(r.source, r.dns)
	r.options.Record = r.dns.record
	r.options.InterruptedWrites = new(InterruptedWrites)
	r.source.Up(append(addresses, "192.0.2.9")...)
	r.first = run(t, r.options, 1)
	time.Sleep(10 * time.Second)
	synctest.Wait()
	r.before = len(r.source.Recorded())
	return r
}

// interrupt causes a write, and stops the publisher at the slow step.
func (r *reloading) interrupt(cause func()) {
	r.dns.armed.Store(true)
	cause()
	<-r.dns.reached
	stopped := time.Now()
	r.first.stop()
	if took := time.Since(stopped); took > recordGrace {
		r.t.Errorf("the publisher stopped after %v", took)
	}
}

func (r *reloading) failFirstAddress() { r.source.Down("192.0.2.1") }

// resume starts the next publisher, and returns all events since the start.
func (r *reloading) resume(term uint64) []state.Published {
	run(r.t, r.options, term)
	time.Sleep(5 * time.Minute)
	return r.source.Recorded()[r.before:]
}

func (r *reloading) wantAddresses(want ...string) {
	r.t.Helper()
	if got := r.dns.data(reloadingName, rota.TypeA); !slices.Equal(got, want) {
		r.t.Errorf("the DNS has %v, want %v", got, want)
	}
}

// A publisher is replaced while it removes an address. In an ordinary reload, exactly one event records the removal.
func TestReplacedPublisherLosesNoEvent(t *testing.T) {
	const soon = recordGrace / 2
	for _, tc := range []struct {
		name       string
		step       writeStep
		takes      time.Duration
		gap        time.Duration // until the next publisher starts
		nextTerm   uint64
		wantEvents int
	}{
		{name: "before the update arrives", step: stepSend, takes: soon, nextTerm: 1, wantEvents: 1},
		{name: "before the answer arrives", step: stepAnswer, takes: soon, nextTerm: 1, wantEvents: 1},
		{name: "before the records are read back", step: stepReadBack, takes: soon, nextTerm: 1, wantEvents: 1},
		{name: "before the event is stored", step: stepRecord, takes: soon, nextTerm: 1, wantEvents: 1},
		{name: "a hanging disk does not delay the stop", step: stepRecord, takes: time.Hour, nextTerm: 1},
		{name: "another leader may have recorded the change", step: stepAnswer, takes: soon, nextTerm: 3},
		{name: "the publisher returns a day later", step: stepAnswer, takes: soon, gap: 24 * time.Hour, nextTerm: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startReloading(t, tc.step, tc.takes, nil)
				r.interrupt(r.failFirstAddress)
				time.Sleep(tc.gap)
				events := r.resume(tc.nextTerm)

				r.wantAddresses("192.0.2.2", "192.0.2.3")
				if len(events) != tc.wantEvents {
					t.Fatalf("recorded %v, want %d events", events, tc.wantEvents)
				}
				for _, e := range events {
					if len(e.Changes) != 1 || !slices.Equal(e.Changes[0].Removed(), []string{"192.0.2.1"}) {
						t.Errorf("recorded %v, want the removal of 192.0.2.1", e.Changes)
					}
				}
			})
		})
	}
}

func TestInterruptedRemovalCountsForTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		allowOneRemoval := func(s *rota.Service) { s.Safety.MaxChange = rota.MaxChange{Share: 0.3, Per: time.Hour} }
		r := startReloading(t, stepAnswer, time.Second, allowOneRemoval)
		r.interrupt(r.failFirstAddress)
		r.source.Down("192.0.2.2")
		r.resume(1)
		r.wantAddresses("192.0.2.2", "192.0.2.3")
	})
}

// The previous publisher has left a deletion for a name that the new publisher does not manage, and so does not read.
func TestInterruptedDeletionOfAnUnreadNameIsNotRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReloading(t, stepSend, time.Second, nil)
		r.first.stop()
		old := rota.RRset{Name: "old.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.8"}}
		deletion := rota.Change{Old: old, New: rota.RRset{Name: old.Name, Type: old.Type}}
		r.options.InterruptedWrites.put(publisherZone{publishtest.Publisher, "example.test."}, interruption{
			at: time.Now(), term: 1, changes: []unverifiedChange{{change: deletion}},
		})
		if events := r.resume(1); len(events) > 0 {
			t.Errorf("recorded %v", events)
		}
	})
}

func TestInterruptedWriteWithALimitedTTLIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exceedLimit := func(s *rota.Service) { s.TTL = 2 * pausingMaxTTL }
		r := startReloading(t, stepReadBack, time.Second, exceedLimit)
		r.interrupt(r.failFirstAddress)
		if events := r.resume(1); len(events) != 1 {
			t.Errorf("recorded %v, want one event", events)
		}
	})
}
