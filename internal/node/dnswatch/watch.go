package dnswatch

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/witness"
)

// Events is the log of a node. The methods are those of cluster.Node.
type Events interface {
	Changed() <-chan struct{}
	Records(after uint64, limit int) []explain.Record
}

// Options has what a Watch needs from its node.
type Options struct {
	Log     *slog.Logger
	Witness witness.Options    // without OtherAnswer, which New sets
	DNS     *nameserver.Server // nil: none
	Current func() Current
	Leads   func() bool
	InSurge func() bool // reports whether thousands of answers are changing

	Events       Events
	Committed    func() *state.State    // what a leader has decided
	Decided      func() *state.State    // the same, plus what this node has decided alone
	LocalChanged func() <-chan struct{} // closed after the next change of what this node has decided alone
}

// Current is the configuration in use, with what the node has made from it.
type Current struct {
	Config     *config.Config
	Publishers []*publish.Publisher
	Replaced   <-chan struct{} // closed when the tasks of this configuration have to end
}

// Watch compares what the authoritative servers answer with what was decided.
type Watch struct {
	*witness.Witness
	o Options

	comparison witness.PublisherComparison
	differing  atomic.Pointer[[]witness.Disagreement]
}

// New returns a Watch. Its two tasks are Run, which is that of the witness, and Expect.
func New(o Options) *Watch {
	o.Witness.OtherAnswer = passOtherAnswer(o.Current)
	return &Watch{Witness: witness.New(o.Witness), o: o}
}

// How often the witness gets the expected answers, and how often publishers are compared. Changes of answers are passed on at once.
const (
	expectEvery   = 5 * time.Second  // after other changes of the state
	compareEvery  = 15 * time.Second // the records of several publishers of one service
	equalPatience = time.Minute      // how long they may differ before it is reported
	expectShare   = 50               // with many services the expected answers take long to find, and at most this part of the time
)

// Expect tells the witness which answers to expect, and compares the publishers, until ctx ends.
func (w *Watch) Expect(ctx context.Context) error {
	f := &dnsExpectations{
		watch: w, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{},
		proxied: map[publishedZone]proxiedNames{}, began: time.Now(),
	}
	defer w.Set(nil) // the witness may run on, on a standby
	defer w.differing.Store(nil)
	index := uint64(0)
	for _, r := range w.o.Events.Records(0, 0) {
		index = r.Event.Index
		f.changes(r.Event, nil) // events from before this process: it is not known how long these changes took
	}
	compare := time.NewTicker(compareEvery)
	defer compare.Stop()
	look := time.NewTimer(clock.Aligned(expectEvery))
	defer look.Stop()
	var last *state.State
	var in Current
	var at time.Time
	var took time.Duration
	for {
		changed, decided, now := w.o.Events.Changed(), w.o.LocalChanged(), w.o.Current()
		st := w.o.Decided()
		var later <-chan time.Time
		wait := expectShare*took - time.Since(at)
		if last != nil && st.SameServices(last) && !st.IsLocal() && !last.IsLocal() { // no event has the changes of a local copy
			wait = max(wait, expectEvery-time.Since(at))
		}
		switch {
		case last == nil || now.Config != in.Config || wait <= 0 && st != last:
			at = time.Now()
			w.Set(f.subjects(st, now))
			last, in, took = st, now, time.Since(at)
		case st != last:
			later = time.After(wait)
		}
		var fresh []witness.Change
		for _, r := range w.o.Events.Records(index, 0) {
			index = r.Event.Index
			fresh = append(fresh, f.changes(r.Event, r.Transitions)...)
			f.someNotFollowed = f.someNotFollowed || r.Omitted.Transitions > 0
		}
		if len(fresh) > 0 {
			f.addZonesOf(now) // A failover to a CNAME may have put a name behind the proxy.
		}
		// Changes that are not followed only matter if the services are others: then correct answers would seem to be wrong.
		if newest := w.o.Decided(); f.zonesChanged || f.someNotFollowed && !newest.SameServices(last) {
			w.Set(f.subjects(newest, now))
			last = newest
		}
		f.someNotFollowed = false
		w.Follow(fresh)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-decided:
		case <-now.Replaced:
		case <-later:
		case <-look.C: // a publisher can find a zone without any event, if the records are right already
			f.addZonesOf(now)
			w.passFailures(now)
			look.Reset(clock.Aligned(expectEvery))
		case <-compare.C:
			w.comparePublishers()
			w.passFences(now)
		}
	}
}

// passFences tells the witness the fences that the publishers have written, which show whether a name server follows.
// It also passes on what the publishers know about a server that does not.
func (w *Watch) passFences(now Current) {
	for _, p := range now.Publishers {
		for _, z := range p.Status().Zones {
			fence := ""
			if z.Fence != "" {
				fence = provider.QuoteTXT(z.Fence)
			}
			w.Written(p.Name(), z.Zone, fence)
			w.SetSerialCure(p.Name(), z.Zone, z.FixedSerial.Cure)
		}
	}
}

// passFailures lets the witness read the zones whose publishers fail. Only the name servers can then say what clients get.
func (w *Watch) passFailures(now Current) {
	for _, p := range now.Publishers {
		for _, z := range p.Status().Zones {
			if !z.FailingSince.IsZero() {
				w.PublisherFails(p.Name(), z.Zone, z.FailingSince)
			}
		}
	}
}

// passOtherAnswer returns the function with which the witness tells a publisher that its zone may have another writer.
func passOtherAnswer(current func() Current) func(string, rota.Name, rota.Key, []string) {
	return func(publisher string, zone rota.Name, k rota.Key, data []string) {
		for _, p := range current().Publishers {
			if p.Name() == publisher {
				p.NoteAnswer(zone, k, data)
			}
		}
	}
}
