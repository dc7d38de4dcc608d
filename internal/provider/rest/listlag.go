package rest

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// written is a change that a list may not show yet.
type written struct {
	rota.Change
	at time.Time
}

// maxEmptyLists is how many lists in a row may be empty before rota accepts that a zone was emptied.
const maxEmptyLists = 3

// emptyLists counts how often in a row the list of a zone was empty.
type emptyLists struct {
	had   bool // the zone had records before
	times int
}

// checkNotEmptied returns an error if a zone had records and now has none, until the API has said so several times.
func (l *Backend) checkNotEmptied(zone rota.Name, entries []Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.emptyLists[zone]
	if len(entries) > 0 {
		l.emptyLists[zone] = emptyLists{had: true}
		return nil
	}
	if !b.had || b.times >= maxEmptyLists {
		return nil
	}
	b.times++
	l.emptyLists[zone] = b
	return &provider.Reason{
		Code: provider.CodeMoving, Transient: true, Zone: zone, Text: "the API suddenly lists no records, so rota asks again before it accepts that",
		Advice: "check whether somebody has emptied the zone",
	}
}

// findLag returns a reason if a list still shows an RRset as it was before a recent write. After the time settle such a
// list is accepted. So is one that has the new fence and a damaged name, because its repair must not wait.
func (l *Backend) findLag(zone rota.Name, names []rota.Name, entries []Record) *provider.Reason {
	l.mu.Lock()
	defer l.mu.Unlock()
	recent := l.written[zone]
	maps.DeleteFunc(recent, func(_ rota.Key, w written) bool { return time.Since(w.at) > l.Settle })
	if len(recent) == 0 {
		return nil
	}
	index := map[rota.Key][]Record{}
	for _, e := range entries {
		index[e.Key] = append(index[e.Key], e)
	}
	now := func(k rota.Key) []string { return SortedData(index[k]) }
	listed := make(map[rota.Name][]rota.Change, len(names))
	for _, n := range names {
		listed[n] = nil
	}
	for k, w := range recent {
		if changes, ok := listed[k.Name]; ok {
			listed[k.Name] = append(changes, w.Change)
		}
	}
	var late rota.Name
	damaged := false
	for _, n := range names {
		switch e := provider.EffectOf(listed[n], now); {
		case e == provider.EffectNew:
			for _, c := range listed[n] {
				delete(recent, c.Key())
			}
		case e == provider.EffectOld && (late == "" || n == provider.FenceKey(zone).Name):
			late = n
		case e >= provider.EffectDamaged:
			damaged = true
		}
	}
	if damaged && late != provider.FenceKey(zone).Name {
		clear(recent)
		return nil
	}
	if late == "" {
		return nil
	}
	return &provider.Reason{
		Code: provider.CodeMoving, Transient: true, Zone: zone,
		Text: fmt.Sprintf("the API still shows %s as it was before rota's last write", late.Short()), Advice: "it catches up by itself",
	}
}

// WaitForList calls look until it returns true or an error, at most for the time within. The pauses grow, because each
// call lists a zone.
func WaitForList(ctx context.Context, within time.Duration, look func() (bool, error)) (bool, error) {
	end := time.Now().Add(within)
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		if ok, err := look(); ok || err != nil || !time.Now().Before(end) {
			return ok && err == nil, err
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(pause):
		}
	}
}

func (l *Backend) remember(b provider.Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	recent := l.written[b.Zone]
	if recent == nil {
		recent = map[rota.Key]written{}
		l.written[b.Zone] = recent
	}
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		if c.DerivedFrom == "" { // a provider may ignore these types, and addresses must not wait for that
			recent[c.Key()] = written{c, time.Now()}
		}
	}
}
