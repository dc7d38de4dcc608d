package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// updatedState is a State that takes updates of one key.
type updatedState struct {
	*State
	now time.Time
}

func newUpdatedState() *updatedState {
	s := &updatedState{new(State), time.Unix(1_700_000_000, 0)}
	_ = s.order(Event{Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	return s
}

func (s *updatedState) order(e Event) (err error) {
	e.Index, e.At = s.Index()+1, s.now
	s.State, err = s.Apply(e)
	return err
}

// add adds a TXT record of this size for each label, and returns the event.
func (s *updatedState) add(size int, labels ...string) Event {
	x := &Update{Zone: "test.", UpdateID: UpdateID{"k.", s.now.Unix(), fmt.Sprint(s.Index())}}
	for i, l := range labels {
		x.Changes = append(x.Changes, UpdateChange{Key: rota.Key{Name: rota.Name(l + ".test."), Type: rota.TypeTXT}, Data: fmt.Appendf(nil, "%*d", size, i)})
	}
	e := Event{Kind: EventUpdate, Update: x}
	_ = s.order(e)
	return e
}

func TestChallengesExpire(t *testing.T) {
	s := newUpdatedState()
	_ = s.order(Event{Kind: EventFreeze})
	s.add(1, "_acme-challenge", "other")
	serial := s.ZoneSerial("test.")
	s.now = s.now.Add(time.Minute)
	s.add(1, "_acme-challenge")
	s.now = s.now.Add(ChallengeLifetime)
	if _ = s.order(Event{Kind: EventTick}); len(s.updates.Records) != 2 || s.ZoneSerial("test.") != serial {
		t.Fatalf("during a freeze: %v, serial %d after %d", s.updates.Records, s.ZoneSerial("test."), serial)
	}
	if _ = s.order(Event{Kind: EventThaw}); len(s.updates.Records) == 2 && !s.Deadline().Equal(s.now) {
		t.Fatalf("deadline %v, want %v", s.Deadline(), s.now)
	}
	if _ = s.order(Event{Kind: EventTick}); len(s.updates.Records) != 1 || s.ZoneSerial("test.") == serial || !s.Deadline().IsZero() {
		t.Fatalf("after an hour: %v, deadline %v", s.updates.Records, s.Deadline())
	}
	if s.add(1, "_acme-challenge"); !s.Deadline().Equal(s.now.Add(ChallengeLifetime)) {
		t.Errorf("deadline %v at %v", s.Deadline(), s.now)
	}
}

func TestUpdateLimits(t *testing.T) {
	for _, c := range []struct{ most, names, size int }{{maxNameRecords, 1, 4}, {maxNameBytes >> 10, 1, 1024}, {maxKeyRecords, 50, 4}, {maxKeyBytes >> 10, 50, 1024}} {
		s := newUpdatedState()
		var labels []string
		for i := range c.most + 1 {
			labels = append(labels, fmt.Sprint(i%c.names))
		}
		if e := s.add(c.size, labels...); s.updates.Refusal(e.Update) == "" || s.updates.Records != nil {
			t.Errorf("%+v: one more is accepted", c)
		}
		if s.add(c.size, labels[:c.most]...); len(s.updates.Records) != c.most {
			t.Errorf("%+v: %d records", c, len(s.updates.Records))
		}
	}
}

// TestUpdateIsAppliedOnce: also after a restart, a restored backup, and when its result is forgotten.
func TestUpdateIsAppliedOnce(t *testing.T) {
	s := newUpdatedState()
	e := s.add(1, "x")
	var snap Snapshot
	text, err := json.Marshal(s.Snapshot())
	if err = errors.Join(err, json.Unmarshal(text, &snap)); err == nil {
		s.State, err = Restore(snap)
	}
	if err != nil || len(s.updates.Records) != 1 {
		t.Fatalf("%s: %v", text, err)
	}
	_ = s.order(Event{Kind: EventRestore, Spec: new(rota.Spec)})
	for _, c := range []struct {
		later           time.Duration
		others, results int
	}{{0, 0, 1}, {time.Second, maxUpdateResults, maxUpdateResults}, {2 * updateResultsFor, 1, 1}} {
		s.now = s.now.Add(c.later)
		for range c.others {
			s.add(0)
		}
		if err := s.order(e); err == nil || s.updates.Records != nil || len(s.updates.Results) != c.results {
			t.Errorf("%+v: %v, %d results, %v", c, s.updates.Records, len(s.updates.Results), err)
		}
	}
	if _ = s.order(Event{Kind: EventRestore, Spec: new(rota.Spec), Updated: snap.Updates.Records}); len(s.updates.Records) != 1 {
		t.Error("the record of a backup is missing")
	}
}
