package provider

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Fence is the record that says who may write a zone. It is a TXT record in the zone (see FenceKey). Each write
// requires the present fence and replaces it by the next one. So the server refuses a former leader, a late message
// and a repeated one.
type Fence struct {
	Owner string    // name of the installation
	Epoch uint64    // grows when a leader takes the zone; at least the term of the leader
	Seq   uint64    // grows with each write of this leader
	By    string    // random; differs between two writers that take the same epoch at the same time
	ID    string    // id of the installation; empty: Owner is the id, or an old release without ids wrote the fence
	Since time.Time // when the installation took over the zone; zero: unknown
	Ask   string    // id of another installation with the same name, which asks whether the owner still runs; the next write of the owner removes it
	Offer string    // installation that may take over the zone; empty: none

	Permit Permit
	Alone  string // the node that wrote without a leader; empty: a leader wrote
}

// Permit is the part of a fence by which a leader lets two voters write without a leader. The zero value permits nothing.
type Permit struct {
	Voters string // a hash of their ids
	Config uint64 // index of the event with the configuration that they need at least
}

// Covers reports whether a node may write that would itself give the permit own.
func (p Permit) Covers(own Permit) bool {
	return p.Voters != "" && p.Voters == own.Voters && p.Config <= own.Config
}

// FenceTTL is the TTL of fence records in seconds.
const FenceTTL = 60

// MaxOwner limits the owner, so that the fence fits into one character-string of a TXT record (RFC 1035 §3.3).
const MaxOwner = 128

// FenceKey names a zone's fence record.
func FenceKey(zone rota.Name) rota.Key {
	name := "_rota." + zone
	if zone == "." {
		name = "_rota."
	}
	return rota.Key{Name: name, Type: rota.TypeTXT}
}

// String returns the text of the TXT record.
func (f Fence) String() string {
	s := fmt.Sprintf("owner=%s epoch=%d seq=%d by=%s", url.QueryEscape(f.Owner), f.Epoch, f.Seq, f.By)
	if f.ID != "" {
		s += " id=" + url.QueryEscape(f.ID)
	}
	if !f.Since.IsZero() {
		s += " since=" + f.Since.UTC().Format(time.RFC3339)
	}
	if f.Ask != "" {
		s += " ask=" + url.QueryEscape(f.Ask)
	}
	if f.Offer != "" {
		s += " offer=" + url.QueryEscape(f.Offer)
	}
	if f.Permit != (Permit{}) {
		s += fmt.Sprintf(" voters=%s config=%d", url.QueryEscape(f.Permit.Voters), f.Permit.Config)
	}
	if f.Alone != "" {
		s += " alone=" + url.QueryEscape(f.Alone)
	}
	return s
}

// RRset returns the TXT record.
func (f Fence) RRset(zone rota.Name) rota.RRset {
	k := FenceKey(zone)
	return rota.RRset{Name: k.Name, Type: k.Type, TTL: FenceTTL, Data: []string{QuoteTXT(f.String())}}
}

// Next returns the fence after one more write.
func (f Fence) Next() Fence {
	f.Seq, f.Ask = f.Seq+1, ""
	return f
}

// SameWriter reports whether the same writer wrote both fences, perhaps with writes between them.
func (f Fence) SameWriter(o Fence) bool {
	return f.Owner == o.Owner && f.Epoch == o.Epoch && f.By == o.By
}

// Take returns the fence of a new leader after f. f may be the zero Fence.
func (f Fence) Take(owner string, term uint64) Fence {
	var id [8]byte
	rand.Read(id[:]) // never fails
	return Fence{Owner: owner, Epoch: max(term, f.Epoch+1), By: hex.EncodeToString(id[:])}
}

// ParseFence reads the fence record of a zone and ignores unknown fields. A writer that was interrupted may leave
// several records. If they have the same owner, the newest counts. If one owner offered the zone to the other, the
// record of the other counts. Otherwise ParseFence returns an error.
func ParseFence(set rota.RRset) (Fence, error) { return ParseFenceTakingOver(set, nil) }

// ParseFenceTakingOver is ParseFence for an installation that takes over from these owners. It treats all of them as the same
// owner.
func ParseFenceTakingOver(set rota.RRset, one []string) (Fence, error) {
	if len(set.Data) == 0 {
		return Fence{}, fmt.Errorf("%s has no record", set.Name.Short())
	}
	var all []Fence
	for _, data := range set.Data {
		f, err := parseFence(set.Name, data)
		if err != nil {
			return Fence{}, err
		}
		all = append(all, f)
	}
	var newest Fence
	for _, f := range all {
		both := slices.Contains(one, f.Owner) && slices.Contains(one, newest.Owner) || f.ID != "" && f.ID == newest.ID
		switch {
		case f.yielded(all):
		case newest.Owner != "" && f.Owner != newest.Owner && !both:
			return Fence{}, fmt.Errorf("%s names two owners, %q and %q", set.Name.Short(), text.CleanReason("%s", newest.Owner), text.CleanReason("%s", f.Owner))
		case newest.Owner == "" || f.Newer(newest):
			newest = f
		}
	}
	return newest, nil
}

// Newer reports whether f was written after o.
func (f Fence) Newer(o Fence) bool {
	return f.Epoch > o.Epoch || f.Epoch == o.Epoch && (f.Seq > o.Seq || f.Seq == o.Seq && f.Ask != "" && o.Ask == "")
}

// yielded reports whether the owner of f offered the zone to another installation that has taken it since.
func (f Fence) yielded(all []Fence) bool {
	return slices.ContainsFunc(all, func(offer Fence) bool {
		return offer.Owner == f.Owner && !f.Newer(offer) && slices.ContainsFunc(all, func(next Fence) bool {
			return next.Owner == offer.Offer && next.Owner != f.Owner && next.Epoch > offer.Epoch
		})
	})
}

func parseFence(name rota.Name, data string) (Fence, error) {
	s := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(data, `"`), `"`), `" "`, "")
	var f Fence
	var err error
	seen := 0
	for field := range strings.FieldsSeq(s) {
		key, value, _ := strings.Cut(field, "=")
		switch key {
		case "owner":
			f.Owner, err = url.QueryUnescape(value)
			seen++
		case "epoch":
			f.Epoch, err = strconv.ParseUint(value, 10, 63)
			seen++
		case "seq":
			f.Seq, err = strconv.ParseUint(value, 10, 63)
		case "by":
			f.By = value
		case "id":
			f.ID, err = url.QueryUnescape(value)
		case "since":
			f.Since, err = time.Parse(time.RFC3339, value)
		case "ask":
			f.Ask, err = url.QueryUnescape(value)
		case "voters":
			f.Permit.Voters, err = url.QueryUnescape(value)
		case "config":
			f.Permit.Config, err = strconv.ParseUint(value, 10, 63)
		case "alone":
			f.Alone, err = url.QueryUnescape(value)
		case "offer":
			f.Offer, err = url.QueryUnescape(value)
		}
		if err != nil {
			return Fence{}, fmt.Errorf("%s says %q, which rota did not write", name.Short(), text.CleanReason("%s", s))
		}
	}
	if seen != 2 || f.Owner == "" {
		return Fence{}, fmt.Errorf("%s says %q, which rota did not write", name.Short(), text.CleanReason("%s", s))
	}
	return f, nil
}
