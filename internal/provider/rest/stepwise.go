package rest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// RecordEditor changes one record with each request.
type RecordEditor interface {
	// List is the same as in Driver.
	List(ctx context.Context, zone rota.Name, names []rota.Name) ([]Record, error)
	// Create adds a record. It succeeds if the record already exists.
	Create(ctx context.Context, zone rota.Name, e Record) error
	// Retime changes the TTL of a record.
	Retime(ctx context.Context, zone rota.Name, e Record, ttl uint32) error
	// Remove removes a record. It succeeds if the record does not exist.
	Remove(ctx context.Context, zone rota.Name, e Record) error
}

// Stepwise writes a batch record by record: first the fence, then the names, also those after one that is refused. For each name it adds the new records
// before it removes the old ones, so the name always has records. A CNAME cannot be beside addresses, so there it
// removes first (see replaceCNAME). An error after the fence was written is in doubt. settle is how long a list may lag
// behind a request.
func Stepwise(ctx context.Context, d RecordEditor, settle time.Duration, b provider.Batch, held []Record) error {
	s := steps{ctx: ctx, d: d, settle: settle, zone: b.Zone, held: map[rota.Key][]Record{}, lock: make(chan struct{}, 1)}
	for _, e := range held {
		s.held[e.Key] = append(s.held[e.Key], e)
	}
	if err := s.fence(b.Fence); err != nil {
		return err
	}
	var mu sync.Mutex // guards emptied
	var emptied [][]rota.Change
	replaced := replacements{s: &s, fence: b.Fence}
	interruption := provider.UrgencyOf(ctx).Interruption
	err := s.eachName(b.Fence, b.BySubject(), interruption, func(changes []rota.Change) (err error) {
		switch {
		case hasCNAME(changes):
			err = s.replaceCNAME(b.Fence, changes)
		case replacesAll(changes):
			return replaced.add(changes)
		default:
			return DoEach(changes, s.add, s.drop)
		}
		mu.Lock()
		defer mu.Unlock()
		if err == nil && replacesAll(changes) {
			emptied = append(emptied, changes)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := s.dropReplaced(b.Fence, replaced.waiting()); err != nil {
		return err
	}
	b.Changes = interruption.Begun(b.Changes)
	b.Changes, _ = b.SplitRefused(s.refused)
	s.awaitLastStep(b)
	s.restoreEmptied(b.Fence, emptied)
	return s.refused.OrNil()
}

func hasCNAME(changes []rota.Change) bool {
	return slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeCNAME })
}

// eachName is EachName while the fence is ours. It notes refused names, and returns only other errors. A name with a CNAME is written alone: it has no records
// for a moment, in which another one could use up the last request or the last record of a quota.
func (s *steps) eachName(fence rota.Change, groups [][]rota.Change, stop *provider.Interruption, write func([]rota.Change) error) error {
	atOnce := 1
	if d, ok := s.d.(ConcurrentEditor); ok {
		atOnce = d.NamesAtOnce()
	}
	for len(groups) > 0 {
		n := 1
		for !hasCNAME(groups[0]) && n < len(groups) && !hasCNAME(groups[n]) {
			n++
		}
		refused, failed := EachName(atOnce, groups[:n], stop, func() error { return s.checkFences(fence) }, write)
		if s.refused, groups = append(s.refused, refused...), groups[n:]; failed != nil {
			return failed
		}
	}
	return nil
}

// restoreEmptied restores the names that replaceCNAME has left without records, because the provider reported success after an error.
func (s *steps) restoreEmptied(fence rota.Change, emptied [][]rota.Change) {
	if len(emptied) == 0 {
		return
	}
	now, err := s.d.List(s.ctx, s.zone, namesOf(emptied))
	for _, changes := range emptied {
		if err == nil && !hasNewRecord(now, changes) {
			s.restore(fence, changes)
		}
	}
}

func namesOf(byName [][]rota.Change) []rota.Name {
	names := make([]rota.Name, len(byName))
	for i, changes := range byName {
		names[i] = changes[0].Key().Name
	}
	return names
}

// awaitLastStep lets a list that showed the fence late catch up with the whole write. Otherwise the publisher would
// read one of its steps, and take two fences for another writer, or a name between two requests for a damaged one.
// Errors are ignored, because the publisher reads the zone next.
func (s *steps) awaitLastStep(b provider.Batch) {
	if s.lag == 0 {
		return
	}
	changes := append([]rota.Change{b.Fence}, b.Changes...)
	names := namesOf(slices.Collect(provider.ByName(changes)))
	_, _ = WaitForList(s.ctx, min(2*s.lag, s.settle), func() (bool, error) {
		now, err := s.d.List(s.ctx, s.zone, names)
		return provider.EffectOf(changes, func(k rota.Key) []string {
			return SortedData(slices.DeleteFunc(slices.Clone(now), func(e Record) bool { return e.Key != k }))
		}) == provider.EffectNew, err
	})
}

// DoEach calls each step for all changes of a name, one step after the other. Its error is in doubt.
func DoEach(changes []rota.Change, steps ...func(rota.Change) error) error {
	for _, step := range steps {
		for _, c := range changes {
			if err := step(c); err != nil {
				r := provider.InDoubt(err)
				r.Name = c.Key().Name
				return r
			}
		}
	}
	return nil
}

// steps is the state of one batch that is being written.
type steps struct {
	ctx    context.Context
	d      RecordEditor
	settle time.Duration
	lag    time.Duration // until a list showed the new fence; 0: the first one did
	zone   rota.Name
	held   map[rota.Key][]Record

	lock   chan struct{} // guards looked and the replacements while names are written; a channel, because it is held during a request
	looked time.Time     // when the zone last had no fence of another writer

	refused provider.NamesRefused
}

// checkFencesEvery limits how long a former leader continues to write after another writer has taken the zone.
const checkFencesEvery = 5 * time.Second

// fence adds the new fence beside the old one and then lists all fences. If there is a third one, another writer is
// active: fence removes its own and returns ErrChanged. So of two writers at most one continues. Only when a list has
// shown the new fence does it remove the old one: a DNS that ignores additions must not get removals.
func (s *steps) fence(c rota.Change) error {
	if err := s.add(c); err != nil {
		return err
	}
	var third bool
	var mine []Record
	added := time.Now()
	shown, err := WaitForList(s.ctx, s.settle, func() (_ bool, err error) {
		if !s.looked.IsZero() {
			s.lag = time.Since(added)
		}
		third, mine, _, err = s.readFences(c, nil)
		return third || len(mine) > 0 || len(c.New.Data) == 0, err
	})
	if err != nil {
		return provider.InDoubt(err)
	}
	if !shown {
		return provider.InDoubt(provider.FenceNotApplied(s.zone))
	}
	if !third {
		if err := s.drop(c); err != nil {
			return provider.InDoubt(err)
		}
		return nil
	}
	for _, e := range mine {
		if err := s.d.Remove(s.ctx, s.zone, e); err != nil {
			return provider.InDoubt(err)
		}
	}
	return provider.ErrChanged
}

// readFences reports whether there is a third fence besides the old and the new one of c, and returns the records of
// the new one. now is the whole list, which also has the records of names.
func (s *steps) readFences(c rota.Change, names []rota.Name) (third bool, mine, now []Record, err error) {
	now, err = s.d.List(s.ctx, s.zone, append(names, c.Key().Name))
	for _, e := range now {
		switch {
		case e.Key != c.Key():
		case slices.Contains(c.New.Data, e.Data):
			mine = append(mine, e)
		case !slices.Contains(c.Old.Data, e.Data):
			third = true
		}
	}
	s.looked = time.Now()
	return third, mine, now, err
}

// checkFences returns an error if another writer has taken the zone. It sends a request only every few seconds.
func (s *steps) checkFences(c rota.Change) error {
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	if time.Since(s.looked) < checkFencesEvery {
		return nil
	}
	_, err := s.listIfOurs(c, nil)
	return err
}

// listIfOurs lists the records of names, or returns an error if another writer has taken the zone.
func (s *steps) listIfOurs(fence rota.Change, names []rota.Name) ([]Record, error) {
	third, _, now, err := s.readFences(fence, names)
	if err == nil && third {
		err = &provider.Reason{Code: provider.CodeMoving, Transient: true, Zone: s.zone, Text: "another writer took the zone while records were written"}
	}
	if err != nil {
		return nil, provider.InDoubt(err)
	}
	return now, nil
}

// dropReplaced removes the old records of names that keep none of them. A list has to show a new record of the name
// first, because some providers report success after an error. Otherwise the name stays as it is, and the publisher
// reports it. All names wait together, so that a late list delays a write only once.
func (s *steps) dropReplaced(fence rota.Change, waiting [][]rota.Change) error {
	if len(waiting) == 0 {
		return nil
	}
	_, err := WaitForList(s.ctx, s.settle, func() (bool, error) {
		now, err := s.d.List(s.ctx, s.zone, namesOf(waiting))
		if err != nil {
			return false, err
		}
		shown, late := splitShown(now, waiting)
		if err := s.eachName(fence, shown, nil, func(changes []rota.Change) error { return DoEach(changes, s.drop) }); err != nil {
			return false, err
		}
		waiting = late
		return len(waiting) == 0, nil
	})
	if err != nil {
		return provider.InDoubt(err)
	}
	return nil
}

// splitShown separates the names of which a list has a new record from the others.
func splitShown(list []Record, byName [][]rota.Change) (shown, late [][]rota.Change) {
	for _, changes := range byName {
		if hasNewRecord(list, changes) {
			shown = append(shown, changes)
		} else {
			late = append(late, changes)
		}
	}
	return shown, late
}

// splitHTTPS separates the change of the HTTPS record from the others of a name, if there are others. Clients cannot use a name that has only
// this record, so it does not count where a name must not be empty.
func splitHTTPS(changes []rota.Change) (https, others []rota.Change) {
	i := slices.IndexFunc(changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeHTTPS })
	if i < 0 || len(changes) == 1 {
		return nil, changes
	}
	return changes[i : i+1], slices.Concat(changes[:i], changes[i+1:])
}

// hasNewRecord reports whether a list has one of the new records of the changes.
func hasNewRecord(list []Record, changes []rota.Change) bool {
	_, changes = splitHTTPS(changes)
	return slices.ContainsFunc(list, func(e Record) bool {
		return slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key() == e.Key && slices.Contains(c.New.Data, e.Data) })
	})
}

// ReplaceCNAMEWithin is the time limit of replaceCNAME, and again of restore after it has failed.
const ReplaceCNAMEWithin = 15 * time.Second

// replaceCNAME replaces the addresses of a name by a CNAME, or a CNAME by addresses. Between the two steps the name
// has no records. So it continues even if the context of the batch ends, and restores the old records if the new ones
// cannot be added.
func (s *steps) replaceCNAME(fence rota.Change, changes []rota.Change) error {
	if s.ctx.Err() != nil {
		return provider.InDoubt(s.ctx.Err())
	}
	_, paced := s.d.(PacedEditor)
	if d, ok := s.d.(LimitedDriver); ok && !paced { // do not remove the records if the limit leaves no requests to add the new ones
		n := 1 + len(changes)
		for _, c := range changes {
			n += 2*len(s.held[c.Key()]) + len(c.New.Data)
		}
		if err := d.CheckLimit(s.ctx, s.zone, n); err != nil {
			return provider.InDoubt(err)
		}
	}
	https, others := splitHTTPS(changes)
	if err := DoEach(https, s.drop); err != nil { // while the name still has its addresses
		return err
	}
	now, err := s.prepareReplacing(others)
	if err != nil {
		return err
	}
	var cancel context.CancelFunc
	now.ctx, cancel = context.WithTimeout(context.WithoutCancel(now.ctx), ReplaceCNAMEWithin)
	err = DoEach(others, now.drop)
	if err == nil {
		err = DoEach(others, now.add)
		if r, ok := errors.AsType[*provider.Reason](err); ok && r.Transient && r.RefusesName() {
			r.Name = "" // ends the write: if no record can be added now, the next name would be left empty, too
		}
	}
	cancel()
	if err != nil {
		now.held = s.held
		now.ctx, cancel = context.WithTimeout(context.WithoutCancel(s.ctx), ReplaceCNAMEWithin)
		defer cancel()
		now.restore(fence, changes)
		return err
	}
	return DoEach(https, s.add)
}

// restore adds the old records again after replaceCNAME has failed, but only if the name has no records and the fence
// is still ours. Its errors are ignored, because the publisher reads the zone again anyway.
func (s *steps) restore(fence rota.Change, changes []rota.Change) {
	there, err := s.d.List(s.ctx, s.zone, []rota.Name{changes[0].Key().Name, fence.Key().Name})
	if err != nil {
		return
	}
	https, others := splitHTTPS(changes)
	for _, e := range there {
		foreign := e.Key == fence.Key() && !slices.Contains(fence.New.Data, e.Data)
		if foreign || slices.ContainsFunc(others, func(c rota.Change) bool { return c.Key() == e.Key }) {
			return
		}
	}
	for _, e := range there { // an old CNAME cannot be beside the new HTTPS record
		if len(https) > 0 && e.Key == https[0].Key() && s.d.Remove(s.ctx, s.zone, e) != nil {
			return
		}
	}
	for _, c := range changes {
		for _, e := range s.held[c.Key()] {
			if s.d.Create(s.ctx, s.zone, e) != nil {
				return
			}
		}
	}
}

func (s *steps) add(c rota.Change) error {
	for _, data := range c.Added() {
		if err := s.d.Create(s.ctx, s.zone, Record{Key: c.Key(), TTL: c.New.TTL, Data: data}); err != nil {
			return err
		}
	}
	return nil
}

func (s *steps) drop(c rota.Change) error {
	for _, e := range s.held[c.Key()] {
		switch {
		case !slices.Contains(c.New.Data, e.Data):
			if err := s.d.Remove(s.ctx, s.zone, e); err != nil {
				return err
			}
		case e.TTL != c.New.TTL && !e.AnyTTL:
			if err := s.d.Retime(s.ctx, s.zone, e, c.New.TTL); err != nil {
				return err
			}
		}
	}
	return nil
}

// replacesAll reports whether the changes give a name new records in place of all that it has.
func replacesAll(changes []rota.Change) bool {
	_, changes = splitHTTPS(changes)
	var added, removed, had int
	for _, c := range changes {
		added, removed, had = added+len(c.Added()), removed+len(c.Removed()), had+len(c.Old.Data)
	}
	return added > 0 && had > 0 && removed == had
}
