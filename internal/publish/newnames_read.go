package publish

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// finding is what a read has shown about a new name.
type finding struct {
	zone  rota.Name        // empty: it was not found
	data  []string         // of the name's A, AAAA and CNAME records, without the leftovers of rota
	fault *provider.Reason // not nil: the records are unknown
	again time.Time        // when to read the name again
	tries int              // how many consecutive reads have failed

	hasLeftovers bool // the name also has records that rota has left there
}

// newNamesGap is the least time between two reads of new names. It is not MinGap, because a registration waits for it.
const newNamesGap = time.Second

// ReadNewNames reads the records of new names until ctx ends. It runs on every node, because a host may register at any
// node. Names that arrive within newNamesGap share their requests, and no read waits for an earlier read.
func (p *Publisher) ReadNewNames(ctx context.Context) {
	var reads sync.WaitGroup
	defer reads.Wait()
	for {
		due, next := p.takeDueNames()
		if len(due) > 0 {
			reads.Go(func() { p.readNames(ctx, due) })
			if clock.Pause(ctx, newNamesGap, nil) != nil {
				return
			}
			continue
		}
		if clock.Pause(ctx, next, p.newNames.wake) != nil {
			return
		}
	}
}

// dueName is a copy of what a read needs of a waitingName.
type dueName struct {
	NewName
	waiting *waitingName
}

// takeDueNames returns the names to read now, and the time until the next name is due.
func (p *Publisher) takeDueNames() (due []dueName, next time.Duration) {
	st := p.o.Source.State()
	q := &p.newNames
	q.mu.Lock()
	defer q.mu.Unlock()
	take := func(w *waitingName) {
		n := dueName{w.NewName, w}
		if w.finding != nil && w.finding.zone != "" {
			n.Zone = w.finding.zone
		}
		w.isReading = true
		due = append(due, n)
	}
	maps.DeleteFunc(q.hosts, func(_ hostsName, w *waitingName) bool { return time.Since(w.since) >= refusalLife })
	for _, w := range q.hosts {
		if w.finding == nil && !w.isReading { // A refused host has to ask again.
			take(w)
		}
	}
	next = refusalLife
	for _, s := range q.sources {
		for _, w := range s.names {
			switch {
			case w.isReading, w.finding != nil && !w.isNewIn(st):
			case w.finding == nil || !time.Now().Before(w.finding.again):
				take(w)
			default:
				next = min(next, time.Until(w.finding.again))
			}
		}
	}
	return due, next
}

// nameRead is the result of reading one name.
type nameRead struct {
	dueName
	finding       finding
	hostAddresses []string
}

// readNames finds the zones of names, and reads each zone once. A slow zone does not delay the others.
func (p *Publisher) readNames(ctx context.Context, names []dueName) {
	ctx = provider.WithPurpose(ctx, provider.PurposeRoutine) // These requests must leave a provider's reserve to the failovers.
	byZone := map[rota.Name][]dueName{}
	var zoneless []nameRead
	var outage *provider.Reason
	for _, n := range names {
		fault := outage
		if n.Zone == "" && outage == nil {
			n.Zone, fault = p.zoneOfNewName(ctx, n.Name)
		}
		if n.Zone != "" {
			byZone[n.Zone] = append(byZone[n.Zone], n)
			continue
		}
		zoneless = append(zoneless, nameRead{dueName: n, finding: finding{fault: fault}})
		if fault.Transient && fault.Code != provider.CodeServfail { // The other names would fail in the same way.
			outage = fault
		}
	}
	p.noteReads(zoneless)
	var zones sync.WaitGroup
	for zone, names := range byZone {
		zones.Go(func() { p.readNamesOfZone(ctx, zone, names) })
	}
	zones.Wait()
}

func (p *Publisher) zoneOfNewName(ctx context.Context, name rota.Name) (rota.Name, *provider.Reason) {
	zone, err := p.askForZone(ctx, name)
	if err != nil {
		return "", provider.ReasonOf(err)
	}
	return zone, nil
}

func (p *Publisher) readNamesOfZone(ctx context.Context, zone rota.Name, names []dueName) {
	// The leftovers are those from before the read, because the publisher may remove them while the read is under way.
	leftovers := leftoversOf(p.o.Source.State(), p.o.Name)
	have, err := p.o.Backend.Read(ctx, zone, p.addressKeys(names))
	records := indexOf(have.Sets)
	var complete, withHosts []nameRead
	for _, n := range names {
		f := finding{zone: zone}
		if err != nil {
			f.fault = provider.ReasonOf(err)
		} else if r := have.Blocked[n.Name]; r != nil && r.Transient {
			// Other blocked names are safe, because the publisher does not write them, and reports them itself.
			f.fault = r
		}
		for _, r := range records.answerOf(n.Name) {
			switch {
			case f.fault != nil:
			case leftovers[r]:
				f.hasLeftovers = true
			default:
				f.data = append(f.data, r.data)
			}
		}
		if len(f.data) > 0 && len(n.Hosts) > 0 {
			withHosts = append(withHosts, nameRead{dueName: n, finding: f})
		} else {
			complete = append(complete, nameRead{dueName: n, finding: f})
		}
	}
	p.noteReads(complete) // A resolver may be slow, so these names do not wait for the lookups.

	known := map[rota.Name][]string{}
	for i := range withHosts {
		withHosts[i].hostAddresses = p.addressesOf(ctx, withHosts[i].Hosts, known)
	}
	p.noteReads(withHosts)
}

// addressKeys returns the keys of the names' addresses, each once. A read of these keys also returns a CNAME.
func (p *Publisher) addressKeys(names []dueName) (keys []rota.Key) {
	caps := p.o.Backend.Capabilities()
	seen := map[rota.Name]bool{}
	for _, n := range names {
		for _, t := range rota.AddressTypes {
			if caps.Takes(t) && !seen[n.Name] {
				keys = append(keys, rota.Key{Name: n.Name, Type: t})
			}
		}
		seen[n.Name] = true
	}
	return keys
}

// leftoversOf returns the records that former services and hosts have left in the DNS of a publisher.
func leftoversOf(st *state.State, publisher string) map[record]bool {
	out := map[record]bool{}
	for _, l := range slices.Concat(st.Publishing().Leftovers(), st.Publishing().Unmanaged()) {
		if l.Publisher != publisher {
			continue
		}
		for _, data := range l.Data {
			out[record{l.Key, data}] = true
		}
	}
	return out
}

// addressesOf looks up the host names that known does not have yet, and returns the addresses of all of them.
func (p *Publisher) addressesOf(ctx context.Context, hosts []rota.Name, known map[rota.Name][]string) (out []string) {
	for _, host := range hosts {
		if _, ok := known[host]; !ok && p.o.LookUp != nil {
			known[host] = p.o.LookUp(ctx, host)
		}
		out = append(out, known[host]...)
	}
	return out
}

// noteReads stores the results of a read, and tells the sources that ask for one of its names.
func (p *Publisher) noteReads(reads []nameRead) {
	q := &p.newNames
	concerned := map[*askingSource]bool{}
	q.mu.Lock()
	for _, r := range reads {
		p.noteRead(r)
		for _, s := range q.sources {
			if s.names[r.Name] != nil {
				concerned[s] = true
			}
		}
	}
	q.mu.Unlock()

	q.wakeLoop() // It has to plan the next read.
	for s := range concerned {
		s.changed()
	}
}

// noteRead stores the result for one name. The caller holds the lock.
func (p *Publisher) noteRead(r nameRead) {
	w, f := r.waiting, r.finding
	last := w.finding
	if last != nil && f.fault != nil {
		f.tries = last.tries + 1
	}
	f.again = p.nextReadOf(f)
	if f.fault != nil && last != nil && len(last.data) > 0 { // A brief fault must not replace the advice about the records.
		f.data, f.hasLeftovers, f.fault = last.data, last.hasLeftovers, nil
	}
	w.finding, w.isReading = &f, false
	w.addOwn(r.hostAddresses)
	if last == nil {
		close(w.wasRead)
	}
}

// nextReadOf returns when a name is read again. The time is rounded, so that the names of a zone share their requests
// although they have arrived at different times.
func (p *Publisher) nextReadOf(f finding) time.Time {
	pause := p.o.ReadEvery
	if f.fault != nil && f.fault.Transient {
		const maxDoublings = 16
		pause = min(p.o.MinBackoff<<min(f.tries, maxDoublings), p.o.MaxBackoff)
	}
	now := time.Now()
	earliest := now.Add(longestAfter(f.fault))
	return now.Add(earliest.Truncate(pause).Add(pause).Sub(now)) // Truncate drops the monotonic clock, and now has it.
}
