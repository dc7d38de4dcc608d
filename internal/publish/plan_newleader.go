package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// When a node becomes the leader, its state may be days old. Until an endpoint has a new verdict, the DNS keeps its record, or stays without it:
// an operator may have changed it since. There is no time limit.

// keepUnconfirmed changes the wanted RRsets of a name so that the records of unconfirmed endpoints stay as they are.
// held has the same RRsets as they are in the DNS. It returns the RRsets to write now, and the changes that have to
// wait.
//
// A record is added only if its endpoint is confirmed as up, and removed because of its health only if it is
// confirmed as down. It is replaced by preferred endpoints only if all of those are confirmed as up. If a family or
// the name would lose all records, it stays as it is. Names that an operator has released do not wait.
func (d desire) keepUnconfirmed(name rota.Name, held, wanted []rota.RRset) (now []rota.RRset, waits []HeldChange) {
	unconfirmed := map[string]bool{}
	for _, a := range d.waitsFor(name) {
		unconfirmed[a.String()] = true
	}
	if len(unconfirmed) == 0 {
		return wanted, nil
	}
	now = slices.Clone(wanted)
	alias, answers := slices.IndexFunc(wanted, func(w rota.RRset) bool { return w.Type == rota.TypeCNAME }), false
	for i, w := range wanted {
		if i == alias {
			continue
		}
		now[i].Data = d.confirmedData(held[i], w, unconfirmed)
		if len(now[i].Data) == 0 && (len(w.Data) > 0 || alias < 0 && anyUnconfirmed(w.Type, unconfirmed)) {
			now[i] = held[i]
		}
		answers = answers || len(now[i].Data) > 0
	}
	if alias >= 0 && answers == (len(wanted[alias].Data) > 0) {
		now[alias] = held[alias] // the CNAME cannot be beside addresses, and must not be removed before there are any
		for i := range now {
			if answers && len(now[i].Data) == 0 {
				now[i] = held[i] // keep the addresses until the CNAME can replace them
			}
		}
	}
	if alias >= 0 && d.aliasWaits(rota.Change{Old: held[alias], New: wanted[alias]}, unconfirmed) {
		now = slices.Clone(held)
	}
	for i := range now {
		if !slices.Equal(now[i].Data, wanted[i].Data) {
			waits = append(waits, HeldChange{Change: rota.Change{Old: now[i], New: wanted[i]}, Why: whyUnconfirmed(now[i], wanted[i], unconfirmed), Forceable: true})
		}
	}
	return now, waits
}

// waitsFor returns the unconfirmed endpoints of a name, unless an operator has released it.
func (d desire) waitsFor(name rota.Name) []netip.Addr {
	if d.instructions.released[name] {
		return nil
	}
	return d.unconfirmed[name]
}

// aliasWaits reports whether a change adds an alias that has no confirmed address, or removes one because of its health. It adds that alias to unconfirmed.
func (d desire) aliasWaits(c rota.Change, unconfirmed map[string]bool) bool {
	sel := d.selection(c.Key().Name)
	if sel == nil {
		return false
	}
	for _, target := range slices.Concat(c.Added(), c.Removed()) {
		addresses := slices.DeleteFunc(slices.Concat(sel.V4.Candidates, sel.V6.Candidates), func(m selection.Candidate) bool { return string(m.Alias) != target })
		if len(addresses) == 0 || slices.ContainsFunc(addresses, func(m selection.Candidate) bool { return !unconfirmed[m.Address.String()] }) {
			continue
		}
		if slices.Contains(c.New.Data, target) || byHealth(&addresses[0]) {
			unconfirmed[target] = true
			return true
		}
	}
	return false
}

// confirmedData returns the data of an RRset that may be written now.
func (d desire) confirmedData(held, wanted rota.RRset, unconfirmed map[string]bool) []string {
	var data []string
	open := false // a wanted endpoint is not confirmed as up
	for _, x := range wanted.Data {
		m := d.member(record{wanted.Key(), x})
		// An endpoint that is down can be wanted because of the state of the others.
		up := !unconfirmed[x] && m != nil && (m.Health == rota.Up || m.Cause == selection.CauseForcedUp)
		open = open || !up
		if up || slices.Contains(held.Data, x) {
			data = append(data, x)
		}
	}
	for _, x := range held.Data {
		if slices.Contains(wanted.Data, x) {
			continue
		}
		m := d.member(record{held.Key(), x})
		stays := false
		switch {
		case m == nil, byPerson(m):
		case m.Cause == selection.CauseDown, m.Cause == selection.CauseAnnounced:
			stays = unconfirmed[x]
		default: // other endpoints are preferred, or the fallback
			stays = open || len(wanted.Data) == 0 && unconfirmed[x]
		}
		if stays {
			data = append(data, x)
		}
	}
	slices.Sort(data)
	return data
}

// whyUnconfirmed explains which endpoints a change waits for.
func whyUnconfirmed(now, wanted rota.RRset, unconfirmed map[string]bool) string {
	var whom []string
	for _, x := range slices.Concat(wanted.Data, now.Data) {
		if unconfirmed[x] && !slices.Contains(whom, x) {
			whom = append(whom, x)
		}
	}
	if len(whom) == 0 {
		whom = []string{"the other endpoints"}
	}
	if more := len(whom) - whyLimit; more > 0 {
		whom = append(whom[:whyLimit], fmt.Sprintf("%d more", more))
	}
	return fmt.Sprintf("too few vantages have checked %s since this node became the leader, so the records stay as they are; to write them anyway: rota apply --force", strings.Join(whom, ", "))
}

// anyUnconfirmed reports whether an endpoint of a family is unconfirmed.
func anyUnconfirmed(t rota.Type, unconfirmed map[string]bool) bool {
	for x := range unconfirmed {
		if strings.Contains(x, ":") == (t == rota.TypeAAAA) {
			return true
		}
	}
	return false
}
