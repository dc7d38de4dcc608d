package publish

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/text"
)

// DefaultPrefix is the first part of the names of registry records.
const DefaultPrefix = "_rota."

// Registry means that each RRset of rota has a TXT record that names its owner, in the format of external-dns. rota
// does not change an RRset without such a record until an operator imports it. The record for type T and name N is at
// Prefix + "t-" + N.
type Registry struct {
	Prefix string // empty: DefaultPrefix
}

// Names returns the names of the registry records for the addresses, the alias and more types of a name. A nil Registry has none.
func (r *Registry) Names(zone, name rota.Name, more ...rota.Type) []rota.Name {
	if r == nil {
		return nil
	}
	g := registry{prefix: cmp.Or(r.Prefix, DefaultPrefix), zone: zone}
	var out []rota.Name
	for _, t := range slices.Concat(rota.AnswerTypes, more) {
		if k, err := g.key(rota.Key{Name: name, Type: t}); err == nil {
			out = append(out, k.Name)
		}
	}
	return out
}

// registry is the Registry for one zone.
type registry struct {
	on           bool
	prefix       string
	zone         rota.Name
	owner        string
	formerOwners []string
	ttl          uint32
	replacesStar bool // the names of registry records have wildcardLabel instead of a star
}

// registry returns the registry for one zone.
func (o *Options) registry(zone rota.Name) registry {
	if o.Registry == nil {
		return registry{}
	}
	caps := o.Backend.Capabilities()
	if !caps.Takes(rota.TypeTXT) {
		return registry{}
	}
	return registry{
		on: true, prefix: cmp.Or(o.Registry.Prefix, DefaultPrefix), zone: zone, owner: o.Owner(), formerOwners: o.formerOwners(),
		ttl: max(provider.FenceTTL, caps.MinTTL), replacesStar: caps.RefusesStarInLabel,
	}
}

// apexLabel replaces the name of the zone itself in the names of registry records.
const apexLabel = "_apex"

// wildcardLabel replaces the star of a wildcard in the names of registry records, if the DNS would refuse the star there.
// Any other DNS keeps the star, because its existing records and the grants of its keys have that name.
const wildcardLabel = "_wildcard"

// key returns the key of the registry record for an RRset. It returns an error if the name is too long.
func (g registry) key(k rota.Key) (rota.Key, error) {
	host := string(k.Name)
	if k.Name == g.zone {
		host = apexLabel + "." + strings.TrimPrefix(host, ".")
	}
	if parent, isWildcard := strings.CutPrefix(host, "*."); isWildcard && g.replacesStar {
		host = wildcardLabel + "." + parent
	}
	n, err := rota.ParseName(g.prefix + strings.ToLower(k.Type.String()) + "-" + host)
	return rota.Key{Name: n, Type: rota.TypeTXT}, err
}

// keyWithStar returns the key that the registry record of a wildcard has if it was written in another way, such as
// RFC 2136 or a zone file. It returns false unless that key differs from the result of key.
func (g registry) keyWithStar(k rota.Key) (rota.Key, bool) {
	if !g.replacesStar || !strings.HasPrefix(string(k.Name), "*.") {
		return rota.Key{}, false
	}
	g.replacesStar = false
	key, err := g.key(k)
	return key, err == nil
}

// subject returns the name that a change is about. For a registry record this is the name of its RRset.
func (g registry) subject(k rota.Key) rota.Name {
	if rest, ok := strings.CutPrefix(string(k.Name), g.prefix); ok && g.on && k.Type == rota.TypeTXT {
		if _, host, ok := strings.Cut(rest, "-"); ok {
			if apex, ok := strings.CutPrefix(host, apexLabel+"."); ok && rota.Name(cmp.Or(apex, ".")) == g.zone {
				return g.zone
			}
			if parent, isWildcard := strings.CutPrefix(host, wildcardLabel+"."); isWildcard && g.replacesStar {
				return rota.Name("*." + parent)
			}
			return rota.Name(host)
		}
	}
	return k.Name
}

// isOwnershipRecord reports whether the key belongs to a TXT record of the registry.
func (g registry) isOwnershipRecord(k rota.Key) bool { return g.subject(k) != k.Name }

// isAboutIPv6 reports whether the key belongs to AAAA records, or to the TXT record that names their owner.
func (g registry) isAboutIPv6(k rota.Key) bool {
	return k.Type == rota.TypeAAAA || g.isOwnershipRecord(k) && strings.HasPrefix(string(k.Name), g.prefix+"aaaa-")
}

// bySubject yields the changes of each name together with those of its derived records and registry records.
func (g registry) bySubject(changes []rota.Change) func(func([]rota.Change) bool) {
	return provider.GroupNeighbors(changes, func(c rota.Change) rota.Name { return cmp.Or(c.DerivedFrom, g.subject(c.Key())) })
}

// heritage is the first field of a registry record.
const heritage = "heritage=external-dns"

// labels are the fields of a registry record.
type labels map[string]string

// The labels that rota writes; others are kept.
const (
	labelOwner    = "external-dns/owner"
	labelResource = "external-dns/resource"
)

// labelsOf reads a registry record. ok is false if it is another kind of record.
func labelsOf(set rota.RRset) (l labels, ok bool) {
	if len(set.Data) != 1 {
		return nil, false
	}
	text, err := provider.PlainTXT(set.Data[0])
	if err != nil {
		return nil, false
	}
	l = labels{}
	for i, field := range strings.Split(text, ",") {
		key, value, found := strings.Cut(field, "=")
		switch {
		case i == 0 && field != heritage, !found:
			return nil, false
		case i > 0:
			l[key] = value
		}
	}
	return l, true
}

// text returns the labels as data of a TXT record.
func (l labels) text() string {
	out := []string{heritage}
	for _, k := range slices.Sorted(maps.Keys(l)) {
		out = append(out, k+"="+l[k])
	}
	return provider.QuoteTXT(strings.Join(out, ","))
}

func (l labels) hasOwner(owner string) bool {
	return owner != "" && (l[labelOwner] == url.QueryEscape(owner) || l[labelOwner] == owner)
}

// ownershipRecord is the registry record of one RRset.
type ownershipRecord struct {
	key     rota.Key   // of the registry record
	set     rota.RRset // the registry record as it is now
	source  rota.Key   // of the record that has the labels; it differs from key only while a record with a star counts
	labels  labels
	ours    bool // the RRset belongs to rota, or an operator has imported it
	foreign bool // the registry record belongs to somebody else
}

func (d desire) ownershipRecord(k rota.Key, have index) (ownershipRecord, error) {
	key, err := d.registry.key(k)
	if err != nil {
		return ownershipRecord{}, err
	}
	c := ownershipRecord{key: key, set: have[key], source: key}
	if c.set.Name == "" {
		c.set = rota.RRset{Name: key.Name, Type: key.Type}
	}
	// The DNS refuses to change a record with a star, so that record counts only until rota has written its own.
	// It does not count for an empty RRset, because rota removes its own record together with the data.
	hasUnclaimedData := len(c.set.Data) == 0 && len(have[k].Data) > 0
	if starred, ok := d.registry.keyWithStar(k); ok && hasUnclaimedData && len(have[starred].Data) > 0 {
		c.source = starred
	}
	var readable bool
	c.labels, readable = labelsOf(have[c.source])
	c.ours = readable && (c.labels.hasOwner(d.registry.owner) || slices.ContainsFunc(d.registry.formerOwners, c.labels.hasOwner))
	c.foreign = len(have[c.source].Data) > 0 && !c.ours
	w, _ := d.want(k)
	switch {
	case c.ours:
	case !c.foreign && len(have[k].Data) == 0: // neither RRset nor registry record exists yet
		c.ours = true
	case d.instructions.importsRecord(k.Name, c), w.Derived && d.instructions.importsRecord(w.Service, c):
		c.ours, c.foreign = true, false
	}
	return c, nil
}

// hasText reports whether the record has this text. It may be divided into other strings.
func (c ownershipRecord) hasText(data []string) bool {
	if len(c.set.Data) != 1 || len(data) != 1 {
		return false
	}
	now, err := provider.PlainTXT(c.set.Data[0])
	next, nerr := provider.PlainTXT(data[0])
	return err == nil && nerr == nil && now == next
}

// ownerText says who owns an RRset that is not ours.
func (c ownershipRecord) ownerText() string {
	switch owner := c.labels[labelOwner]; {
	case owner != "":
		return fmt.Sprintf("%s says that it belongs to %q", c.source, text.CleanReason("%s", owner))
	case c.foreign:
		return fmt.Sprintf("%s is a record without an owner", c.source)
	}
	return fmt.Sprintf("no registry record says that it is rota's (%s)", c.key)
}

// ownedWants returns the wants of a name that the registry allows rota to write, and a reason if some are left out.
// If a CNAME is to replace other records, all of them must belong to rota.
func (d desire) ownedWants(wants []selection.Want, have index) (kept []selection.Want, reason *provider.Reason) {
	if !d.registry.on {
		return wants, nil
	}
	takeover := false
	for _, w := range wants {
		takeover = takeover || w.Set.Type == rota.TypeCNAME && len(w.Set.Data) > 0
		c, err := d.ownershipRecord(w.Set.Key(), have)
		if err != nil {
			return nil, &provider.Reason{
				Code: provider.CodeUnsupported, Name: w.Service, Text: text.CleanReason("the registry has no name for it: %v", err),
				Advice: "shorten the name or ownership.prefix, or switch the registry off",
			}
		}
		switch {
		case c.ours:
			kept = append(kept, w)
		case reason == nil && (len(w.Set.Data) > 0 || len(affectedData(w, have[w.Set.Key()])) > 0):
			reason = &provider.Reason{
				Code: provider.CodeNotOwned, Name: w.Service, Text: fmt.Sprintf("%s is not touched: %s", w.Set.Key(), c.ownerText()),
				Advice: "if nobody else needs it, use rota import to take it over",
			}
		}
	}
	if takeover && reason != nil {
		kept = nil
	}
	return kept, reason
}

// register adds the changes of registry records to a plan. A registry record is written before its RRset and removed
// after it. Fields that rota does not know stay.
func (d desire) register(p ZonePlan, have provider.Reading) ZonePlan {
	if !d.registry.on {
		return p
	}
	index := indexOf(have.Sets)
	planned := map[rota.Name][]rota.Change{}
	for changes := range d.registry.bySubject(p.Changes) {
		planned[serviceOf(changes[0])] = changes
	}
	p.Changes = []rota.Change{}
	for wants := range byService(d.wants) {
		name := wants[0].Service
		changes := planned[name]
		var before, behind []rota.Change
		for _, w := range wants {
			c, err := d.ownershipRecord(w.Set.Key(), index)
			if err != nil || !c.ours || have.Blocked[w.Set.Name] != nil || !d.caps.Takes(w.Set.Type) {
				continue
			}
			then := index[w.Set.Key()].Data
			if i := slices.IndexFunc(changes, func(x rota.Change) bool { return x.Key() == w.Set.Key() }); i >= 0 {
				then = changes[i].New.Data
			}
			next := rota.RRset{Name: c.key.Name, Type: c.key.Type, TTL: d.registry.ttl}
			if len(affectedData(w, rota.RRset{Data: then})) > 0 {
				if c.labels == nil {
					c.labels = labels{}
				}
				c.labels[labelOwner] = url.QueryEscape(d.registry.owner)
				c.labels[labelResource] = "rota/" + name.Short()
				next.Data = []string{c.labels.text()}
			}
			change := rota.Change{Old: c.set, New: next, Why: "the registry says whose " + w.Set.Key().String() + " is"}
			if w.Derived {
				change.DerivedFrom = name
			}
			switch {
			case c.hasText(next.Data), len(c.set.Data)+len(next.Data) == 0:
			case len(next.Data) > 0:
				before = append(before, change)
			default:
				behind = append(behind, change)
			}
		}
		p.Changes = slices.Concat(p.Changes, before, changes, behind)
	}
	return p
}

// registryRemovals returns the changes that remove all registry records of rota in the zone.
func (d desire) registryRemovals(have provider.Reading) []rota.Change {
	var out []rota.Change
	index := indexOf(have.Sets)
	for _, w := range d.wants {
		c, err := d.ownershipRecord(w.Set.Key(), index)
		if err == nil && len(c.set.Data) > 0 && c.labels.hasOwner(d.registry.owner) {
			out = append(out, rota.Change{
				Old: c.set, New: rota.RRset{Name: c.key.Name, Type: c.key.Type}, Why: "the zone is released",
			})
		}
	}
	return out
}
