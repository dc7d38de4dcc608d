package witness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Wildcard is a wildcard record that answered for a name without records.
type Wildcard struct {
	Name  rota.Name // such as *.example.org.
	Says  string    // what clients get, with the type
	Known bool      // rota published the same data for the name, so it may be an old record
}

// wildcard finds the wildcard that produced an answer: the name has data that rota does not want, and the wildcard has
// the same. For a name without records the other address type is asked too, since a wildcard may have only that.
func (z *zone) wildcard(ctx context.Context, t Transport, s Server, k rota.Key, a Answer) *Wildcard {
	if k.Type != rota.TypeA && k.Type != rota.TypeAAAA || a.Rcode != dns.RcodeSuccess || a.Cut {
		return nil
	}
	z.mu.Lock()
	e, empty, other := z.expected(k), z.hasNoData(k.Name), rota.Key{Name: k.Name, Type: rota.TypeA + rota.TypeAAAA - k.Type}
	asked := z.expected(other) != nil
	z.mu.Unlock()
	switch {
	case e == nil:
		return nil
	case empty && len(a.Data) == 0 && a.Alias == "" && !asked:
		answer, _, err := z.w.exchange(ctx, t, s.Addr, question(k.Name, uint16(other.Type)))
		if err != nil {
			return nil
		}
		k, a = other, readRRset(answer, other)
	case !empty && len(e.unexpected(a)) == 0:
		return nil
	}
	if len(a.Data) == 0 && a.Alias == "" {
		return nil
	}
	known := slices.ContainsFunc(a.Data, func(d string) bool { return slices.Contains(e.Drop, d) || slices.Contains(e.Known, d) })
	var out *Wildcard
	for up := k.Name; up != z.id.zone && up != "."; {
		up = up.Parent()
		star := rota.Key{Name: up.Wildcard(), Type: k.Type}
		if star.Name == k.Name { // the service itself is a wildcard
			continue
		}
		answer, _, err := z.w.exchange(ctx, t, s.Addr, question(star.Name, uint16(star.Type)))
		if err != nil {
			break
		}
		if same := readRRset(answer, star); same.Alias != a.Alias || !slices.Equal(same.Data, a.Data) {
			break
		}
		// A wildcard also answers for names such as *.b that do not exist. So the highest name with the same data is
		// the wildcard.
		out = &Wildcard{Name: star.Name, Says: fmt.Sprintf("%s %s", k.Type, strings.Join(a.Data, " ")), Known: known}
		if a.Alias != "" {
			out.Says = "CNAME " + rota.Name(a.Alias).Short()
		}
	}
	return out
}

// hasNoData reports whether a name should have no records now. The caller holds z.mu.
func (z *zone) hasNoData(name rota.Name) bool {
	i, _ := slices.BinarySearchFunc(z.keys, rota.Key{Name: name}, compareKeys)
	for ; i < len(z.keys) && z.keys[i].Name == name; i++ {
		if e := z.expected(z.keys[i]); e != nil && len(e.Data) > 0 {
			return false
		}
	}
	return true
}

// remark describes what clients get from the wildcard.
func (w *Wildcard) remark(k rota.Key, e *Expect, t Transport, within time.Duration) description {
	name, after := k.Name.Short(), time.Duration(0)
	if w.Known {
		after = within // the old record may still be disappearing
	}
	if len(e.Data) > 0 {
		return description{
			transport: t, after: after,
			text: text.CleanReason("has no %s for %s, which should be %s: the wildcard %s answers, and clients get %s", k.Type, name, strings.Join(e.Data, " "),
				w.Name.Short(), w.Says),
			advice: "see whether changes reach the server, and who else removes records there",
		}
	}
	return description{
		transport: t, after: after,
		text: text.CleanReason("answers for %s from the wildcard %s, since the name has no address now: clients get %s", name, w.Name.Short(), w.Says),
		advice: fmt.Sprintf("let the service keep an answer (on_all_down: keep, all or fallback), or give %s a record of another type that stays, such as TXT: "+
			"a wildcard answers only for names that do not exist (RFC 4592 §2.2.1)", name),
	}
}

// negativeTTL returns how long resolvers cache negative answers: the longest time of all servers. The caller holds
// z.mu.
func (z *zone) negativeTTL() uint32 {
	out := uint32(0)
	for _, s := range z.servers {
		for _, x := range s.replies {
			out = max(out, x.Denial)
		}
	}
	return out
}

// negativeAnswer returns what servers answered for an RRset without data. The caller holds z.mu.
func (z *zone) negativeAnswer(k rota.Key) Denial {
	out := Denial{Name: k.Name.Short(), Type: k.Type, TTL: z.negativeTTL()}
	for _, s := range z.servers {
		for _, x := range s.replies {
			if a := x.Sets[k]; a != nil && a.Wildcard != nil && len(a.Data)+len(a.Alias) > 0 {
				out.Says, out.TTL = a.Wildcard.Says, a.TTL
			}
		}
	}
	return out
}

// negativeCaching returns the negative answer that caches may still hold.
func (f *trackedChange) negativeCaching(now time.Time) (Denial, bool) {
	out := f.denial
	from := f.visible
	if out.Open = from.IsZero(); out.Open {
		from = now
	}
	out.Until = from.Add(time.Duration(out.TTL) * time.Second)
	return out, out.TTL > 0 && out.Until.After(now)
}

// answeredElsewhere reports whether clients get other answers than those of the zone's servers, because of the
// delegation or a wildcard. The caller holds z.mu.
func (z *zone) answeredElsewhere(keys []rota.Key) bool {
	for _, r := range z.parent.problems {
		if !r.unconfirmed {
			return true
		}
	}
	for c, h := range z.problems {
		if h.reported && c.code == CodeWildcard && slices.Contains(keys, c.key) {
			return true
		}
	}
	return false
}
