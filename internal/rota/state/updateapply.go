package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// ChallengeLifetime is how long a challenge stays that its client does not delete.
const ChallengeLifetime = time.Hour

// Limits of records from updates. Bytes are those of their data.
const (
	maxKeyRecords, maxKeyBytes   = 1000, 256 << 10 // for a key in a zone
	maxNameRecords, maxNameBytes = 100, 16 << 10   // so that a name fits into a message
)

// How many results of a key are kept, and how long after the signature. TSIG accepts a message for five minutes; the rest is for clocks that differ.
const (
	maxUpdateResults = 1000
	updateResultsFor = time.Hour
)

// apply applies an EventUpdate. An update that fails is no error: its result is kept, or a copy of the message could succeed later.
func (u *Updates) apply(t *transaction, x *Update) error {
	if x == nil || !feature.DynamicUpdates.In(t.state.Format()) {
		return errors.New("holds no update that all nodes know")
	}
	if _, known := u.Result(x.UpdateID); known {
		return ErrDuplicate
	}
	if x.Serial != 0 && x.Serial != t.state.ZoneSerial(x.Zone) {
		return fmt.Errorf("%w: zone %s has another serial, so the prerequisites are judged again", ErrSpecChanged, x.Zone.Short())
	}
	records, rcode, why := u.after(x, t.now)
	u.setRecords(t, records)
	return u.remember(UpdateResult{x.UpdateID, rcode, why}, t.now)
}

// after returns the records after an update, and its result.
func (u Updates) after(x *Update, now time.Time) (records []UpdatedRecord, rcode, why string) {
	for _, p := range x.Prerequisites {
		if rcode := p.failure(u.At(x.Zone, p.Name)); rcode != "" {
			return u.Records, rcode, fmt.Sprintf("the prerequisite for %s fails with %s", p.Name.Short(), rcode)
		}
	}
	next := Updates{Records: slices.Clone(u.Records)}
	for _, c := range x.Changes {
		from, to := next.span(x.Zone, c.Name)
		own := c.applyTo(slices.Clone(next.Records[from:to]), x, now)
		if exceeds(own, maxNameRecords, maxNameBytes) {
			return u.Records, "REFUSED", fmt.Sprintf("%s may have %d records with %d KiB: delete some", c.Name.Short(), maxNameRecords, maxNameBytes>>10)
		}
		next.Records = slices.Replace(next.Records, from, to, own...)
	}
	ofKey := slices.DeleteFunc(slices.Clone(next.Records), func(r UpdatedRecord) bool { return r.By != x.Key || r.Zone != x.Zone })
	if exceeds(ofKey, maxKeyRecords, maxKeyBytes) {
		return u.Records, "REFUSED", fmt.Sprintf("a key may have %d records with %d KiB in a zone: delete some", maxKeyRecords, maxKeyBytes>>10)
	}
	return next.Records, "NOERROR", ""
}

func exceeds(all []UpdatedRecord, records, room int) bool {
	for _, r := range all {
		room -= len(r.Data)
	}
	return len(all) > records || room < 0
}

// failure returns the rcode if the prerequisite does not hold for the records of its name (RFC 2136 §3.2).
func (p Prerequisite) failure(records []UpdatedRecord) string {
	exists, equal := p.Others, p.Equal
	if !p.Others {
		var data [][]byte
		for _, r := range records {
			if p.Type == TypeANY || p.Type == r.Type {
				data = append(data, r.Data)
			}
		}
		exists, equal = len(data) > 0, p.Matches(data)
	}
	what := "RRSET"
	if p.Type == TypeANY {
		what = "DOMAIN"
	}
	switch {
	case p.Absent && exists:
		return "YX" + what
	case !p.Absent && (!exists || len(p.Data) > 0 && !equal):
		return "NX" + what
	}
	return ""
}

// applyTo changes the records of the name (RFC 2136 §3.4.2).
func (c UpdateChange) applyTo(records []UpdatedRecord, x *Update, now time.Time) []UpdatedRecord {
	alias := c.Type == rota.TypeCNAME
	if !c.Delete && len(records) > 0 && (records[0].Type == rota.TypeCNAME) != alias {
		return records // a CNAME record is alone, and the RFC says to ignore this
	}
	records = slices.DeleteFunc(records, func(r UpdatedRecord) bool {
		return r.Type == c.Type && (len(c.Data) == 0 || slices.Equal(r.Data, c.Data) || alias && !c.Delete)
	})
	if c.Delete {
		return records
	}
	added := UpdatedRecord{Key: c.Key, Zone: x.Zone, Data: c.Data, By: x.Key}
	if c.IsChallenge() {
		added.Expires = now.Add(ChallengeLifetime)
	}
	records = append(records, added)
	for i := range records {
		if records[i].Type == c.Type {
			records[i].TTL = c.TTL // an RRset has one (RFC 2181 §5.2)
		}
	}
	slices.SortFunc(records, compareUpdated)
	return records
}

// compareUpdated compares what clients see.
func compareUpdated(a, b UpdatedRecord) int {
	return cmp.Or(cmp.Compare(a.Zone, b.Zone), compareKeys(a.Key, b.Key), slices.Compare(a.Data, b.Data), cmp.Compare(a.TTL, b.TTL))
}

// setRecords replaces the records, and gives new serials to the zones that differ.
func (u *Updates) setRecords(t *transaction, next []UpdatedRecord) {
	for a, b := u.Records, next; len(a)+len(b) > 0; {
		switch {
		case len(b) == 0 || len(a) > 0 && compareUpdated(a[0], b[0]) < 0:
			t.advanceSerial(a[0].Zone)
			a = a[1:]
		case len(a) == 0 || compareUpdated(a[0], b[0]) > 0:
			t.advanceSerial(b[0].Zone)
			b = b[1:]
		default:
			a, b = a[1:], b[1:]
		}
	}
	if u.Records = next; len(next) == 0 {
		u.Records = nil // as in a restored snapshot
	}
}

// remember adds a result and drops old ones. A message whose result would be dropped at once may be a copy of a forgotten one.
func (u *Updates) remember(r UpdateResult, now time.Time) error {
	at, _ := slices.BinarySearchFunc(u.Results, r.UpdateID, UpdateResult.compare)
	all := slices.Concat(u.Results[:at], []UpdateResult{r}, u.Results[at:])
	oldest := now.Add(-updateResultsFor).Unix()
	u.Results = all[:0]
	for i, x := range all {
		if newer := i + maxUpdateResults; x.Signed >= oldest && (newer >= len(all) || all[newer].Key != x.Key) {
			u.Results = append(u.Results, x)
		}
	}
	if _, kept := u.Result(r.UpdateID); !kept {
		return fmt.Errorf("it may be a replay, because it was signed over an hour ago or before the last %d updates of its key: check the clocks", maxUpdateResults)
	}
	return nil
}

// expire removes the challenges whose time is over.
func (u *Updates) expire(t *transaction) {
	over := func(r UpdatedRecord) bool { return !r.Expires.IsZero() && !r.Expires.After(t.now) }
	if slices.ContainsFunc(u.Records, over) {
		u.setRecords(t, slices.DeleteFunc(slices.Clone(u.Records), over))
	}
}
