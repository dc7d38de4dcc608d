package publish

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/text"
)

// A record is unmanaged if it is at a name whose addresses rota writes and leads clients to an address, but rota does not change it. An example is
// the AAAA record of a service with only IPv4 endpoints. It may be somebody's intention, so rota only reports it.

// unmanagedKeys returns the RRsets that may have unmanaged records, sorted.
func (d desire) unmanagedKeys() (out []rota.Key) {
	for wants := range byService(d.wants) {
		name := wants[0].Service
		v := d.state.Service(name)
		if v == nil && !slices.ContainsFunc(wants, func(w selection.Want) bool {
			return len(w.Set.Data) > 0 && slices.Contains(provider.TypesWithAddresses, w.Set.Type)
		}) {
			continue // neither a service nor a registered host
		}
		for _, t := range provider.TypesWithAddresses {
			k := rota.Key{Name: name, Type: t}
			if w, wanted := d.want(k); wanted && w.Drop != nil || !wanted && !d.isConfigured(v, t) {
				out = append(out, k)
			}
		}
	}
	return out
}

// isConfigured reports whether rota will write a type for a service, although it may have no verdicts for that yet.
func (d desire) isConfigured(v *rota.Service, t rota.Type) bool {
	if v == nil || !d.caps.Takes(t) {
		return false
	}
	if t == rota.TypeHTTPS {
		return v.Records != nil && v.Records.HTTPS != nil
	}
	return slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool {
		return !e.Alias && e.Address.Zone() == "" && rota.AddressType(e.Address) == t
	})
}

// unmanaged returns the unmanaged records of those that the DNS has for unmanagedKeys.
func (d desire) unmanaged(keys []rota.Key, have index) (out []rota.RRset) {
	for _, k := range keys {
		s, ok := have[k]
		if !ok {
			continue
		}
		if w, wanted := d.want(k); wanted {
			s = dropped(s, w)
		}
		if k.Type == rota.TypeHTTPS {
			_, s.Data = partition(s.Data, func(data string) bool { return hasOwnAddresses(k.Name, data) })
		}
		if len(s.Data) > 0 {
			out = append(out, s)
		}
	}
	return out
}

// hasOwnAddresses reports whether an HTTPS record has hints or another target (RFC 9460 §2.5 and §7.3). PowerDNS replaces the hint "auto" by the
// addresses of the name.
func hasOwnAddresses(name rota.Name, https string) bool {
	f := strings.Fields(strings.ToLower(strings.ReplaceAll(https, `"`, "")))
	return len(f) < 2 || f[1] != "." && f[1] != name.String() || slices.ContainsFunc(f[2:], func(param string) bool {
		key, value, _ := strings.Cut(param, "=")
		return (key == "ipv4hint" || key == "ipv6hint") && value != "auto"
	})
}

// DescribeUnmanaged says what is wrong with an RRset of ZonePlan.Unmanaged, and what to do.
func DescribeUnmanaged(s rota.RRset) string {
	advice := "add its addresses as endpoints"
	if s.Type == rota.TypeHTTPS {
		advice = "let rota write it with records.https"
	}
	return fmt.Sprintf("%s %s gets no failover, because rota does not manage it: remove the record, or %s",
		s.Key(), text.CleanReason("%s", strings.Join(s.Data, ", ")), advice)
}

// notesOnUnmanaged describes unmanaged records in one line.
func notesOnUnmanaged(all []rota.RRset) []string {
	switch len(all) {
	case 0:
		return nil
	case 1:
		return []string{DescribeUnmanaged(all[0])}
	}
	return []string{fmt.Sprintf("%s; `rota plan` shows %d more", DescribeUnmanaged(all[0]), len(all)-1)}
}

// planUnmanaged returns ZonePlan.Unmanaged. It leaves out what cannot be read, because the changes of the plan do not depend on it.
func (p *Publisher) planUnmanaged(ctx context.Context, zone rota.Name, d desire, have provider.Reading) []rota.RRset {
	keys := d.unmanagedKeys()
	if have.OnlyAsked && len(keys) > 0 {
		ctx, cancel := context.WithTimeout(ctx, unmanagedWithin+time.Duration(len(keys))*time.Millisecond)
		defer cancel()
		if more, err := p.o.Backend.Read(ctx, zone, keys); err == nil {
			have = more
		}
	}
	return d.unmanaged(keys, indexOf(slices.Concat(have.Beside, have.Sets)))
}

// Limits of the queries for unmanaged records.
const (
	unmanagedPerRead  = 32
	unmanagedPerRound = 2000
	unmanagedWithin   = 2 * time.Second // for one read; a failover may have to wait for it
)

// unmanagedSearch is what a zone knows about its unmanagedKeys.
type unmanagedSearch struct {
	read *provider.Reading // by the round that has just ended; nil: it could not read

	// Of the queries to a DNS with Reading.OnlyAsked:
	at          time.Time
	keys        int       // how many there were then
	instruction uint64    // the newest one then
	next        rota.Name // where the next ones continue
	found       index
	err         error
}

// reportUnmanaged updates the notes after a round.
func (z *zone) reportUnmanaged(ctx context.Context, d desire) {
	q := &z.unmanaged
	have := q.read
	if q.read = nil; d.instructions.release != nil {
		d.wants, q.err, have = nil, nil, new(provider.Reading)
	}
	if have == nil {
		return
	}
	keys := d.unmanagedKeys()
	// Rounds for changes of health can be frequent, so not each of them sends queries.
	if have.OnlyAsked && (time.Since(q.at) >= z.o.ReadEvery/2 || len(keys) != q.keys || d.instructions.index > q.instruction) {
		q.at, q.keys, q.instruction = time.Now(), len(keys), d.instructions.index
		z.askForUnmanaged(ctx, d, keys)
	}
	all := d.unmanaged(keys, indexOf(slices.Concat(slices.Collect(maps.Values(q.found)), have.Beside, have.Sets)))
	notes := notesOnUnmanaged(all)
	if q.err != nil {
		notes = append(notes, "names may have further addresses that get no failover; the query for them failed: "+q.err.Error())
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Unmanaged = all
	z.setNotes(&z.unmanagedNotes, notes)
}

// askForUnmanaged reads some of the keys, until other records are wanted. It is no part of a round, so that a server or a firewall that fails for
// these types stops no write.
func (z *zone) askForUnmanaged(ctx context.Context, d desire, keys []rota.Key) {
	q := &z.unmanaged
	found := index{}
	for _, k := range keys {
		if s, ok := q.found[k]; ok {
			found[k] = s
		}
	}
	q.found, q.err = found, nil
	ctx = provider.WithUrgency(ctx, provider.Urgency{}) // The failovers of other zones go first.
	first, _ := slices.BinarySearchFunc(keys, q.next, func(k rota.Key, n rota.Name) int { return cmp.Compare(k.Name, n) })
	for some := range slices.Chunk(slices.Concat(keys[first:], keys[:first])[:min(len(keys), unmanagedPerRound)], unmanagedPerRead) {
		within, cancel := context.WithTimeout(ctx, unmanagedWithin)
		have, err := z.ignored.Read(within, z.name, some) // not by z.dns, whose records are for plans
		cancel()
		if err != nil && provider.ReasonOf(err).Code == provider.CodeRateLimited {
			q.at = time.Time{} // The server is busy with other zones, so the next round asks again.
			return
		}
		if q.next, q.err = some[len(some)-1].Name, err; err != nil {
			return
		}
		for _, k := range some {
			if have.Blocked[k.Name] == nil {
				delete(found, k)
			}
		}
		if maps.Copy(found, indexOf(have.Sets)); z.hasNewerDesire(d) {
			return
		}
	}
}
