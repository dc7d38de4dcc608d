package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// UpdatableTypes are the types of records that updates may have: those whose data the name server checks. The numbers are SSHFP, DHCID, TLSA and CAA.
var UpdatableTypes = []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeMX, rota.TypePTR, rota.TypeSRV, rota.TypeTXT, 44, 49, 52, 257}

// TypeANY stands for all types of a name in a Prerequisite.
const TypeANY rota.Type = 255

// Update is one UPDATE message (RFC 2136) for a zone of rota's own name server. The node that received it has checked that the key may make its changes.
type Update struct {
	UpdateID
	Zone          rota.Name      `json:"zone"`
	Prerequisites []Prerequisite `json:"prerequisites,omitempty"`
	Changes       []UpdateChange `json:"changes,omitempty"`
	Serial        uint32         `json:"serial,omitempty"` // of the zone in which the node found Prerequisite.Others; with another one, Apply returns ErrSpecChanged
}

// Commands returns the changes for people.
func (u *Update) Commands() (out []string) {
	for _, c := range u.Changes {
		out = append(out, c.Text)
	}
	return slices.Compact(out) // deleting a name is a change for each type
}

// UpdateID is the same for all copies of a message.
type UpdateID struct {
	Key    rota.Name `json:"key,omitempty"` // of TSIG; empty: rota's own ACME client
	Signed int64     `json:"signed"`        // Unix time
	Hash   string    `json:"hash"`
}

func (a UpdateID) compare(b UpdateID) int {
	return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Signed, b.Signed), cmp.Compare(a.Hash, b.Hash))
}

// Prerequisite is a condition on an RRset, or with TypeANY on a name (RFC 2136 §2.4).
type Prerequisite struct {
	rota.Key
	Absent bool     `json:"absent,omitempty"`
	Data   [][]byte `json:"data,omitempty"` // exactly these records, as in UpdatedRecord; none: any

	// The name server knows the records that are not from updates.
	Others bool `json:"others,omitempty"` // there are such records, and they decide
	Equal  bool `json:"equal,omitempty"`  // they are those of Data
}

// Matches reports whether Data has exactly these records.
func (p Prerequisite) Matches(data [][]byte) bool {
	set := func(all [][]byte) [][]byte {
		return slices.CompactFunc(slices.SortedFunc(slices.Values(all), slices.Compare), slices.Equal)
	}
	return slices.EqualFunc(set(p.Data), set(data), slices.Equal)
}

// UpdateChange adds a record, deletes one, or without data deletes an RRset (RFC 2136 §2.5).
type UpdateChange struct {
	rota.Key
	Delete bool   `json:"delete,omitempty"`
	TTL    uint32 `json:"ttl,omitempty"`
	Data   []byte `json:"data,omitempty"` // as in UpdatedRecord
	Text   string `json:"text,omitempty"` // the change as a command of nsupdate, for people
}

// UpdatedRecord is a record that an update has added.
type UpdatedRecord struct {
	rota.Key
	Zone    rota.Name `json:"zone"`
	TTL     uint32    `json:"ttl"`
	Data    []byte    `json:"data"`             // as in a message; names without compression and in lower case
	By      rota.Name `json:"by,omitempty"`     // UpdateID.Key
	Expires time.Time `json:"expires,omitzero"` // only challenges do
}

// UpdateResult says how an update has ended.
type UpdateResult struct {
	UpdateID
	Rcode string `json:"rcode"`         // such as NOERROR
	Why   string `json:"why,omitempty"` // it changed nothing
}

// Updates is the part of the State that updates change. Its lists never change.
type Updates struct {
	Records []UpdatedRecord `json:"records,omitempty"` // sorted by zone, name, type and data
	Results []UpdateResult  `json:"results,omitempty"` // of the last messages, so that none is applied twice; sorted by UpdateID
}

// Updates returns that part of a State.
func (s *State) Updates() Updates { return s.updates }

// At returns the records of a name.
func (u Updates) At(zone, n rota.Name) []UpdatedRecord {
	from, to := u.span(zone, n)
	return u.Records[from:to:to]
}

func (u Updates) span(zone, n rota.Name) (from, to int) {
	order := func(r UpdatedRecord, n rota.Name) int {
		return cmp.Or(cmp.Compare(r.Zone, zone), cmp.Compare(r.Name, n))
	}
	from, _ = slices.BinarySearchFunc(u.Records, n, order)
	for to = from; to < len(u.Records) && order(u.Records[to], n) == 0; {
		to++
	}
	return from, to
}

// Result returns how a message has ended, and false if it is not known.
func (u Updates) Result(id UpdateID) (UpdateResult, bool) {
	if i, found := slices.BinarySearchFunc(u.Results, id, UpdateResult.compare); found {
		return u.Results[i], true
	}
	return UpdateResult{}, false
}

// Refusal returns why the update that was just applied has changed no record, if that is so. x may be nil.
func (u Updates) Refusal(x *Update) string {
	if x == nil {
		return ""
	}
	r, _ := u.Result(x.UpdateID)
	return r.Why
}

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
	if x == nil {
		return errors.New("holds no update")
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
