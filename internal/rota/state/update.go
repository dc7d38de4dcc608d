package state

import (
	"cmp"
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
