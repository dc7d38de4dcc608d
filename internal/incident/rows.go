package incident

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A row says what an incident meant for one service.
type row struct {
	name   string
	failed []netip.Addr // sorted; empty: another problem has hit the service
	*result
}

// A result is shared by all rows with the same past, so it must not be changed. It has no text that names a service.
type result struct {
	Began   time.Time `json:"began"`
	Reasons []string  `json:"reasons,omitempty"` // a sentence for each cause
	Episode episode   `json:"episode"`           // the last one, with the totals of the others
}

// rows are sorted by name.
type rows []row

func (r *row) isOpen() bool { return r.Episode.Ended.IsZero() }

func (r *row) endpoint(address netip.Addr) rota.EndpointID {
	return rota.EndpointID{Service: fullName(r.name), Address: address}
}

func fullName(short string) rota.Name { return rota.Name(short + ".") }

// of returns the row of a service, or nil.
func (all rows) of(name string) *row {
	if i, found := slices.BinarySearchFunc(all, name, func(r row, name string) int { return cmp.Compare(r.name, name) }); found {
		return &all[i]
	}
	return nil
}

func (all rows) sort() {
	slices.SortFunc(all, func(a, b row) int { return cmp.Compare(a.name, b.name) })
}

// with returns the row in which an endpoint has failed, or nil.
func (all rows) with(id rota.EndpointID) *row {
	if r := all.of(id.Service.Short()); r != nil && slices.Contains(r.failed, id.Address) {
		return r
	}
	return nil
}

// overlap reports whether an endpoint has failed in both.
func (all rows) overlap(other rows) bool {
	return slices.ContainsFunc(other, func(r row) bool { return len(r.failed) > 0 && all.with(r.endpoint(r.failed[0])) != nil })
}

// union returns the addresses of both lists. The first list must be sorted.
func union(sorted, more []netip.Addr) []netip.Addr {
	for _, address := range more {
		if i, found := slices.BinarySearchFunc(sorted, address, netip.Addr.Compare); !found {
			sorted = slices.Insert(slices.Clip(sorted), i, address)
		}
	}
	return sorted
}

// unify lets the rows share a result if their times are equal to the second, which is all that a report shows.
func (all rows) unify() {
	bySeconds, unified := map[string]*result{}, map[*result]*result{}
	for i := range all {
		own := all[i].result
		if unified[own] == nil {
			key := own.inSeconds()
			bySeconds[key] = cmp.Or(bySeconds[key], own)
			unified[own] = bySeconds[key]
		}
		all[i].result = unified[own]
	}
}

func (x result) inSeconds() string {
	p := &x.Episode
	for _, t := range []*time.Time{
		&x.Began, &p.FirstProbe, &p.Down, &p.Ended, &p.Failover.First, &p.Failover.Last, &p.Failover.Visible,
		&p.Harm.From, &p.Harm.Until, &p.Harm.Again,
	} {
		*t = t.Truncate(time.Second)
	}
	for _, d := range []*time.Duration{&p.Calm, &p.CutOff, &p.Before.Affected, &p.Failover.TTL} {
		*d = d.Round(time.Second)
	}
	b, _ := json.Marshal(x) // it has only plain values
	return string(b)
}

// merged returns the rows with those of another entry of the same incident. An older copy changes nothing.
func (all rows) merged(other rows) rows {
	out, known := slices.Clone(all), map[[2]*result]*result{}
	for _, o := range other {
		r := out[:len(all)].of(o.name)
		if r == nil {
			out = append(out, o)
			continue
		}
		both := [2]*result{r.result, o.result}
		if known[both] == nil {
			known[both] = r.merged(*o.result)
		}
		r.failed, r.result = union(r.failed, o.failed), known[both]
	}
	out.sort()
	out.unify()
	return out
}

func (x result) merged(o result) *result {
	if o.Episode.Number > x.Episode.Number || o.Episode.Number == x.Episode.Number && o.isAfter(&x) {
		x, o = o, x
	}
	p := &x.Episode
	switch {
	case p.Number > o.Episode.Number:
		p.AtLeast = p.AtLeast || x.Began.Sub(o.Began) > settling // the totals lack a failure that only o has seen
	case x.isAfter(&o):
		p.follow(&o.Episode)
	case p.Unexamined == o.Episode.Unexamined:
		p.merge(&o.Episode)
	case p.Unexamined:
		*p = o.Episode
	}
	x.Began = earlier(x.Began, o.Began)
	x.Reasons = slices.MaxFunc([][]string{x.Reasons, o.Reasons}, slices.Compare) // reasons are only added at the end
	return &x
}

func (x *result) addReason(cause string) {
	if cause != "" && len(x.Reasons) < maxReasons && !slices.Contains(x.Reasons, cause) {
		x.Reasons = append(slices.Clip(x.Reasons), cause)
	}
}

func (x *result) isAfter(o *result) bool {
	return !o.Episode.Ended.IsZero() && o.Episode.Ended.Before(x.Episode.Down)
}

// storedRows are the rows that share a result.
type storedRows struct {
	result
	Names map[string][]string `json:"names"` // by their failed addresses, which are separated by spaces
}

// MarshalJSON implements json.Marshaler.
func (all rows) MarshalJSON() ([]byte, error) {
	var stored []storedRows
	positions := map[*result]int{}
	for _, r := range all {
		if _, known := positions[r.result]; !known {
			positions[r.result] = len(stored)
			stored = append(stored, storedRows{*r.result, map[string][]string{}})
		}
		names, key := stored[positions[r.result]].Names, strings.Join(addressTexts(r.failed), " ")
		names[key] = append(names[key], r.name)
	}
	return json.Marshal(stored)
}

func addressTexts(all []netip.Addr) (out []string) {
	for _, address := range all {
		out = append(out, address.String())
	}
	return out
}

// UnmarshalJSON implements json.Unmarshaler. The caller must sort the rows.
func (all *rows) UnmarshalJSON(b []byte) error {
	var stored []storedRows
	if err := json.Unmarshal(b, &stored); err != nil {
		return err
	}
	for _, s := range stored {
		shared := new(s.result)
		for addresses, names := range s.Names {
			var failed []netip.Addr
			for text := range strings.FieldsSeq(addresses) {
				address, err := netip.ParseAddr(text)
				if err != nil {
					return err
				}
				failed = append(failed, address)
			}
			for _, name := range names {
				*all = append(*all, row{name, failed, shared})
			}
		}
	}
	return nil
}

// asRow returns the row for an entry that is about one service alone.
func (e *entry) asRow(name string) row {
	r := row{name: name, result: &result{Began: e.began(), Episode: e.last().withoutTexts()}}
	for _, m := range e.Members {
		if m.isEndpoint() { // the causes of other problems may name other services
			r.failed = union(r.failed, []netip.Addr{m.Endpoint.Address})
			r.addReason(e.Cause)
		}
	}
	return r
}
