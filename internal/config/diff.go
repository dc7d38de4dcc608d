package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
)

// Diff is what an edit changes in the effective configuration. It has no secrets.
type Diff struct {
	Changes []Difference `json:"changes" nullable:"false" doc:"Removals come first."`
	Restart []string     `json:"restart" nullable:"false" doc:"The changed keys that need a restart."`
	Held    bool         `json:"held,omitempty" doc:"Most other changes wait for that restart, too."`

	NotCompared []string `json:"not_compared,omitempty" doc:"Both versions read these same files, so an edit there is not seen."`
}

// IsEqual reports whether the versions are known to have the same values.
func (d *Diff) IsEqual() bool { return len(d.Changes)+len(d.NotCompared) == 0 }

// Difference is one change, with all services that it concerns in the same way.
type Difference struct {
	Kind         string          `json:"kind" enum:"removed,added,changed"`
	Services     []string        `json:"services,omitempty" doc:"None: the keys stand outside of the services."`
	Source       string          `json:"source,omitempty" doc:"The name of a discover block that is removed."`
	Check        string          `json:"check,omitempty" doc:"The change concerns this check of the services."`
	Endpoints    []string        `json:"endpoints,omitempty" doc:"The check changes only for these endpoints."`
	Keys         []KeyDifference `json:"keys,omitempty"`
	Publishers   []string        `json:"publishers,omitempty" doc:"Of removed services."`
	FailoverEnds bool            `json:"failover_ends,omitempty" doc:"The service, its source, or its last check that counts is removed."`
}

// KeyDifference is a key with both of its values. They are equal if only a hidden secret differs.
type KeyDifference struct {
	Key string `json:"key"`
	Old string `json:"old,omitempty" doc:"Absent if the key is added."`
	New string `json:"new,omitempty" doc:"Absent if the key is removed."`
}

// The kinds of a Difference.
const (
	kindRemoved = "removed"
	kindAdded   = "added"
	kindChanged = "changed"
)

// Diff compares the effective values. It leaves Restart and Held empty, because only a node knows what it can reload.
func (c *Config) Diff(next *Config) *Diff {
	d := &differ{old: c, next: next, places: map[string]int{}}
	removedSources := d.removedSources()
	for _, name := range removedSources {
		d.changes = append(d.changes, Difference{Kind: kindRemoved, Source: name, FailoverEnds: true})
	}
	if keys := d.settings(removedSources); keys != nil {
		d.changes = append(d.changes, Difference{Kind: kindChanged, Keys: keys})
	}
	for was, now := range c.Services.Changes(next.Services) {
		switch {
		case now == nil:
			d.add(was.Name, Difference{Kind: kindRemoved, Publishers: was.Publish, FailoverEnds: true})
		case was == nil:
			d.add(now.Name, Difference{Kind: kindAdded, Keys: outlineOfAdded(now)})
		default:
			d.service(was, now)
		}
	}
	order := []string{kindRemoved, kindAdded, kindChanged}
	slices.SortStableFunc(d.changes, func(a, b Difference) int {
		return slices.Index(order, a.Kind) - slices.Index(order, b.Kind)
	})
	return &Diff{Changes: d.changes}
}

// differ collects the changes between two configurations.
type differ struct {
	old, next *Config
	changes   []Difference
	places    map[string]int // in changes, by Difference.id
}

// id is equal for equal changes.
func (x Difference) id() string {
	return fmt.Sprintf("%s %q %q %q %q %t", x.Kind, x.Check, x.Endpoints, x.Keys, x.Publishers, x.FailoverEnds)
}

// add notes a change of a service. An edit of a shared check or of a default is thus listed once.
func (d *differ) add(service rota.Name, x Difference) {
	id := x.id()
	i, known := d.places[id]
	if !known {
		i = len(d.changes)
		d.places[id] = i
		d.changes = append(d.changes, x)
	}
	d.changes[i].Services = append(d.changes[i].Services, service.Short())
}

// removedSources returns the names of the discover blocks that found services and are gone.
func (d *differ) removedSources() []string {
	was, _ := d.old.discoverBlocks()
	now, _ := d.next.discoverBlocks()
	return slices.DeleteFunc(was, func(name string) bool { return name == offerName || slices.Contains(now, name) })
}

// discoverTree has the blocks by their names, so that a block may change its position.
func (c *Config) discoverTree(except []string) keyTree {
	names, blocks := c.discoverBlocks()
	tree := keyTree{}
	for i, name := range names {
		if !slices.Contains(except, name) {
			tree[name] = blocks[i].tree()
		}
	}
	return tree
}

// settings compares everything but the services and the removed sources.
func (d *differ) settings(removedSources []string) []KeyDifference {
	inUse := d.checksInUse()
	trees := func(old, next *Config) [2]keyTree {
		was, now := old.withoutServices(), next.withoutServices()
		was["discover"], now["discover"] = old.discoverTree(removedSources), next.discoverTree(nil)
		// Effective lists a check under checks only while it is idle. To gain or lose its last user is no edit of it.
		wasIdle, _ := was["checks"].(keyTree)
		isIdle, _ := now["checks"].(keyTree)
		for name := range inUse {
			if wasIdle[name] == nil || isIdle[name] == nil {
				delete(wasIdle, name)
				delete(isIdle, name)
			}
		}
		was["checks"], now["checks"] = wasIdle, isIdle
		return [2]keyTree{was, now}
	}
	return withSecrets(trees(d.old.shownSettings(), d.next.shownSettings()), trees(d.old, d.next))
}

// checksInUse returns the names of the checks that either configuration uses, if there are idle checks at all.
func (d *differ) checksInUse() map[string]bool {
	if len(d.old.IdleChecks)+len(d.next.IdleChecks) == 0 {
		return nil
	}
	names := map[string]bool{}
	note := func(e *rota.Endpoint) {
		for _, u := range e.Checks {
			names[u.Check.Name] = true
		}
	}
	for _, c := range []*Config{d.old, d.next} {
		c.eachTemplate(note)
		for v := range c.Services.Scan() {
			eachEndpoint(v, note)
		}
	}
	return names
}

// outlineOfAdded returns the keys that a reviewer wants to see of a new service.
func outlineOfAdded(v *rota.Service) []KeyDifference {
	var endpoints, checks []string
	eachEndpoint(v, func(e *rota.Endpoint) {
		text := e.Key()
		if e.Priority != 1 {
			text += fmt.Sprintf(" (priority %d)", e.Priority)
		}
		endpoints = append(endpoints, text)
		checks = append(checks, checkNames(e)...)
	})
	slices.Sort(checks)
	return []KeyDifference{
		{Key: "endpoints", New: valueText(listNode(endpoints))},
		{Key: "checks", New: valueText(listNode(slices.Compact(checks)))},
		{Key: "ttl", New: fmt.Sprint(v.TTL)},
		{Key: "publish", New: valueText(listNode(v.Publish))},
	}
}

func checkNames(e *rota.Endpoint) (names []string) {
	for _, u := range e.Checks {
		names = append(names, u.Check.ShownName())
	}
	return names
}

// service compares two versions of a service.
func (d *differ) service(was, now *rota.Service) {
	own := func(v *rota.Service) keyTree { return mapOf().write(configuredKeys, v).write(serviceKeys, v).tree() }
	keys := keyDifferences("", own(was), own(now))
	pairs := endpointPairs(was, now)
	var kept [][2]*rota.Endpoint
	for _, key := range sortedKeys(pairs) {
		pair, path := pairs[key], "endpoints."+key
		if pair[0] == nil || pair[1] == nil {
			keys = append(keys, KeyDifference{path, endpointText(pair[0]), endpointText(pair[1])})
			continue
		}
		kept = append(kept, pair)
		if !pair[0].SameSettings(pair[1]) {
			before, after := mapOf().write(endpointKeys, pair[0]), mapOf().write(endpointKeys, pair[1])
			keys = append(keys, keyDifferences(path, before.tree(), after.tree())...)
		}
	}
	if keys != nil {
		d.add(now.Name, Difference{Kind: kindChanged, Keys: keys})
	}
	if kept == nil { // all endpoints are replaced, which must not hide an edit of their checks
		kept = append(kept, [2]*rota.Endpoint{firstEndpoint(was), firstEndpoint(now)})
	}
	d.checks(now.Name, kept)
}

// endpointPairs returns the old and the new version of each configured endpoint, by its key. One of them may be nil.
func endpointPairs(was, now *rota.Service) map[string][2]*rota.Endpoint {
	pairs := map[string][2]*rota.Endpoint{}
	for side, v := range []*rota.Service{was, now} {
		eachEndpoint(new(asConfigured(v)), func(e *rota.Endpoint) {
			pair := pairs[e.Key()]
			pair[side] = e
			pairs[e.Key()] = pair
		})
	}
	return pairs
}

func firstEndpoint(v *rota.Service) *rota.Endpoint {
	return &slices.Concat(v.ByName, v.Endpoints, []rota.Endpoint{{}})[0]
}

func endpointText(e *rota.Endpoint) string {
	if e == nil {
		return ""
	}
	m := mapOf().write(endpointKeys, e)
	if !e.WrittenAsAlias() {
		m.Content = m.Content[2:] // the address is part of the key
	}
	m.set("checks", checkNames(e))
	return valueText((*yaml.Node)(m))
}

// checks compares the checks of the endpoints that a service keeps.
func (d *differ) checks(service rota.Name, kept [][2]*rota.Endpoint) {
	var found, last []Difference
	users := map[string]int{} // endpoints, by the name of the check
	for i, pair := range kept {
		// Most endpoints share their checks, so the result for the previous endpoint is mostly right.
		if i == 0 || !haveSameChecks(pair, kept[i-1]) {
			last = d.checksOfEndpoint(service, pair[0].Checks, pair[1].Checks)
		}
		for _, name := range checkNames(pair[0]) {
			users[name]++
		}
		for _, x := range last {
			at := slices.IndexFunc(found, func(y Difference) bool { y.Endpoints = nil; return reflect.DeepEqual(x, y) })
			if at < 0 {
				at, found = len(found), append(found, x)
			}
			found[at].Endpoints = append(found[at].Endpoints, pair[1].Key())
		}
	}
	for _, x := range found {
		atAllEndpoints := len(x.Endpoints) == len(kept)
		atAllUsers := x.Kind == kindChanged && len(x.Endpoints) == users[x.Check]
		if atAllEndpoints || atAllUsers {
			x.Endpoints = nil
		}
		d.add(service, x)
	}
}

func haveSameChecks(a, b [2]*rota.Endpoint) bool {
	return slices.Equal(a[0].Checks, b[0].Checks) && slices.Equal(a[1].Checks, b[1].Checks)
}

// checksOfEndpoint pairs the checks by their names. The others are paired in their order, because the name of a check
// that is written in place changes with its settings.
func (d *differ) checksOfEndpoint(service rota.Name, was, now []rota.Use) (out []Difference) {
	unchecked := !slices.ContainsFunc(now, func(u rota.Use) bool { return !u.Observe })
	compare := func(a, b rota.Use) {
		if reflect.DeepEqual(a, b) {
			return
		}
		keys := d.checkKeys(service, a, b)
		if keys == nil {
			return
		}
		name := a.Check.ShownName()
		if newName := b.Check.ShownName(); newName != name {
			keys = slices.Insert(keys, 0, KeyDifference{"name", name, newName})
		}
		out = append(out, Difference{Kind: kindChanged, Check: name, Keys: keys})
	}
	var gone []rota.Use
	fresh := slices.Clone(now)
	for _, u := range was {
		i := slices.IndexFunc(fresh, func(o rota.Use) bool { return o.Check.Name == u.Check.Name })
		if i < 0 {
			gone = append(gone, u)
			continue
		}
		compare(u, fresh[i])
		fresh = slices.Delete(fresh, i, i+1)
	}
	for ; len(gone) > 0 && len(fresh) > 0; gone, fresh = gone[1:], fresh[1:] {
		compare(gone[0], fresh[0])
	}
	for _, u := range gone {
		out = append(out, Difference{Kind: kindRemoved, Check: u.Check.ShownName(), FailoverEnds: unchecked})
	}
	for _, u := range fresh {
		keys := keyDifferences("", nil, checkTree(service, d.next.shownUse(u)))
		out = append(out, Difference{Kind: kindAdded, Check: u.Check.ShownName(), Keys: keys})
	}
	return out
}

func (d *differ) checkKeys(service rota.Name, was, now rota.Use) []KeyDifference {
	shown := [2]keyTree{checkTree(service, d.old.shownUse(was)), checkTree(service, d.next.shownUse(now))}
	if len(was.Check.Secrets())+len(now.Check.Secrets()) == 0 {
		return keyDifferences("", shown[0], shown[1])
	}
	return withSecrets(shown, [2]keyTree{checkTree(service, was), checkTree(service, now)})
}

// checkTree leaves the name of the service out, so that a shared check looks the same in all services.
func checkTree(service rota.Name, u rota.Use) keyTree {
	u.Check = u.Check.WithHost(service.Short(), "(name of the service)")
	return checkNode(u, "").tree()
}

// withSecrets compares two trees whose secrets are hidden, and adds the keys that differ only in the plain trees.
func withSecrets(shown, plain [2]keyTree) []KeyDifference {
	keys := keyDifferences("", shown[0], shown[1])
	listed := map[string]bool{}
	for _, k := range keys {
		listed[k.Key] = true
	}
	for _, k := range keyDifferences("", plain[0], plain[1]) {
		if !listed[k.Key] {
			keys = append(keys, KeyDifference{k.Key, hidden, hidden})
		}
	}
	return keys
}

// keyDifferences is changedKeys with values. It also descends into new and removed maps, and into lists of maps.
func keyDifferences(path string, was, now any) (keys []KeyDifference) {
	eachChangedKey(path, was, now, func(path string, was, now any) {
		a, wasMap := entriesOf(was)
		b, isMap := entriesOf(now)
		before, _ := was.(*yaml.Node)
		after, _ := now.(*yaml.Node)
		switch {
		case wasMap && isMap:
			keys = append(keys, keyDifferences(path, a, b)...)
		case wasMap && was != nil: // a map, such as that of proof, is replaced by a word
			keys = append(keys, keyDifferences(path, a, nil)...)
			keys = append(keys, keyDifferences(path, nil, now)...)
		case isMap && now != nil:
			keys = append(keys, keyDifferences(path, was, nil)...)
			keys = append(keys, keyDifferences(path, nil, b)...)
		case strings.HasPrefix(path, "dns.zones.") && strings.HasSuffix(path, ".records"):
			for _, line := range linesOnlyIn(before, after) {
				keys = append(keys, KeyDifference{Key: path, Old: line})
			}
			for _, line := range linesOnlyIn(after, before) {
				keys = append(keys, KeyDifference{Key: path, New: line})
			}
		default:
			keys = append(keys, KeyDifference{path, valueText(before), valueText(after)})
		}
	})
	return keys
}

// entriesOf returns a map, nothing or a list of maps as a map. The key of an item is its name, or else its position from 1.
func entriesOf(value any) (keyTree, bool) {
	list, isLeaf := value.(*yaml.Node)
	if !isLeaf {
		tree, _ := value.(keyTree)
		if tree == nil {
			tree = keyTree{}
		}
		return tree, true
	}
	if list.Kind != yaml.SequenceNode || len(list.Content) == 0 {
		return nil, false
	}
	entries := keyTree{}
	for i, n := range list.Content {
		item, isMap := keyTreeOf(n).(keyTree)
		if !isMap {
			return nil, false
		}
		key := strconv.Itoa(i + 1)
		if name, ok := item["name"].(*yaml.Node); ok {
			key = cmp.Or(name.Value, key)
		}
		for entries[key] != nil {
			key += "'"
		}
		entries[key] = item
	}
	return entries, true
}

// linesOnlyIn returns the lines of a text that another text lacks. Both may be nil.
func linesOnlyIn(text, other *yaml.Node) (lines []string) {
	linesOf := func(n *yaml.Node) []string { return strings.Split(cmp.Or(n, &yaml.Node{}).Value, "\n") }
	known := map[string]bool{"": true}
	for _, line := range linesOf(other) {
		known[line] = true
	}
	for _, line := range linesOf(text) {
		if !known[line] {
			lines = append(lines, strings.ReplaceAll(line, "\t", " "))
		}
	}
	return lines
}

// valueText writes a value for people. It is empty only for nil.
func valueText(n *yaml.Node) string {
	if n == nil {
		return ""
	}
	var parts []string
	switch n.Kind {
	case yaml.SequenceNode:
		for _, item := range n.Content {
			parts = append(parts, valueText(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			parts = append(parts, valueText(pair[0])+": "+valueText(pair[1]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	needsQuotes := n.Value == "" || n.Value != strings.TrimSpace(n.Value) || strings.Contains(n.Value, ", ") ||
		strings.ContainsFunc(n.Value, func(r rune) bool { return !strconv.IsPrint(r) })
	if needsQuotes || n.Style == yaml.DoubleQuotedStyle {
		return strconv.Quote(n.Value)
	}
	return n.Value
}
