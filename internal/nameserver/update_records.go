package nameserver

import (
	"log/slog"
	"reflect"
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// updatedNames is what updates add to a zoneIndex. Their records are in its claims, beside those of registered hosts. Any other name that comes or goes may
// hide them, so all are added anew then; their number is limited.
type updatedNames struct {
	nodes  map[rota.Name]*node     // the claims that differ because of updates; nil: there are no updates
	like   map[rota.Name]rota.Name // names that exist only because of challenges, with the wildcard whose answers they have
	hidden map[rota.Key]string     // RRsets that are not answered, and why

	// Those of the index without updates.
	above  immutable.Map[rota.Name, int]
	claims immutable.Map[rota.Name, *node]
}

// withoutUpdates returns a copy that has no records of updates.
func (c *zoneIndex) withoutUpdates() *zoneIndex {
	out := *c
	if c.updated.nodes != nil {
		out.above, out.claims, out.updated = c.updated.above, c.updated.claims, updatedNames{}
	}
	return &out
}

// serviceName returns the name in the State of the service that answers for n.
func (c *zoneIndex) serviceName(n rota.Name) rota.Name {
	if wildcard, ok := c.updated.like[n]; ok {
		return wildcard
	}
	return n
}

// addUpdates adds the records of updates to an index that has none.
func (c *zoneIndex) addUpdates(st *state.State) {
	records := st.Updates().Records
	if len(records) == 0 {
		return
	}
	others := liveNames{new(*c), st}
	c.updated = updatedNames{map[rota.Name]*node{}, map[rota.Name]rota.Name{}, map[rota.Key]string{}, c.above, c.claims}
	var challenges []state.UpdatedRecord
	for _, r := range records {
		switch why := others.whyTaken(r.Zone, r.Key); {
		case c.views[r.Zone] == nil: // other nodes may serve it
		case why != "":
			c.updated.hidden[r.Key] = why
		case r.IsChallenge():
			challenges = append(challenges, r)
		default:
			c.addUpdated(r)
		}
	}
	without := liveNames{new(*c), st}
	for _, r := range challenges {
		c.addUpdated(r)
	}
	for _, r := range challenges {
		c.keepWildcard(without, r.Name.Parent())
	}
}

// updatedNode returns the claims of a name in a node that no other index has.
func (c *zoneIndex) updatedNode(n rota.Name) *node {
	if d := c.updated.nodes[n]; d != nil {
		return d
	}
	d := new(node)
	if ofHosts := immutable.Value(c.claims, n); ofHosts != nil {
		d.sets = slices.Clone(ofHosts.sets)
	}
	for up, apex := n, c.view(n).name; up != apex && immutable.Value(c.above, up.Parent()) == 0; up = up.Parent() {
		c.above = immutable.With(c.above, up.Parent(), 1) // no exact count, because nothing is removed from this map
	}
	c.updated.nodes[n], c.claims = d, immutable.With(c.claims, n, d)
	return d
}

func (c *zoneIndex) addUpdated(r state.UpdatedRecord) {
	var rrs wireRecords
	if rrs.unpack(packRecord(r.Key, r.TTL, r.Data)) != nil {
		return // readUpdate has checked the data
	}
	d := c.updatedNode(r.Name)
	if d.set(uint16(r.Type)) == nil {
		d.sets = append(d.sets, rrset{})
	}
	d.sets[len(d.sets)-1].add(rrs[0]) // the records are sorted
}

// keepWildcard undoes that a challenge below n ends the answers of a wildcard (RFC 4592 §2.2.2). Each name that the challenge makes exist gets the
// wildcard's records, and so does a wildcard below it. They are ordinary names for signatures and secondaries.
func (c *zoneIndex) keepWildcard(without liveNames, n rota.Name) {
	v := c.view(n)
	if v == nil {
		return
	}
	var names []rota.Name
	for ; !without.exists(v, n, without.state.Service(n)); n = n.Parent() {
		names = append(names, n, n.Wildcard())
	}
	wildcard := n.Wildcard()
	sets := without.setsAt(v, wildcard)
	if len(sets) == 0 && !serves(without.state.Service(wildcard)) {
		return
	}
	for _, n := range names {
		if c.updated.nodes[n] != nil {
			continue
		}
		d := c.updatedNode(n)
		c.updated.like[n], d.sets = wildcard, make([]rrset, len(sets))
		for i, set := range sets {
			for _, rr := range set.rrs {
				d.sets[i].add(withOwner(rr, n.String()))
			}
		}
	}
}

// setsAt returns the static and updated records of a wildcard.
func (c *zoneIndex) setsAt(v *view, wildcard rota.Name) (sets []rrset) {
	for _, d := range []*node{v.nodes[wildcard], immutable.Value(c.claims, wildcard)} {
		if d != nil {
			sets = append(sets, d.sets...)
		}
	}
	return sets
}

// updatedOtherThan returns the names of updates that differ in another index, and those above them, which may exist in only one.
func (c *zoneIndex) updatedOtherThan(other *zoneIndex) (names []rota.Name) {
	for n, d := range c.updated.nodes {
		if c.updated.like[n] == other.updated.like[n] && reflect.DeepEqual(d, other.updated.nodes[n]) {
			continue
		}
		apex := c.view(n).name
		for ; n != apex; n = n.Parent() {
			names = append(names, n)
		}
		names = append(names, apex)
	}
	return names
}

// warn logs RRsets that were not hidden before. before may be nil.
func (u updatedNames) warn(log *slog.Logger, before *source) {
	for k, why := range u.hidden {
		if before == nil || before.index.updated.hidden[k] == "" {
			log.Warn("records of an update are not answered; delete them by another update", "name", k.Name.Short(), "type", dns.Type(k.Type).String(), "why", why)
		}
	}
}
