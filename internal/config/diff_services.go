package config

import (
	"fmt"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
)

// outlineOfAdded returns the keys that a reviewer wants to see of a new service.
func outlineOfAdded(v *rota.Service) []KeyDifference {
	var endpoints, checks []string
	eachEndpoint(v, func(e *rota.Endpoint) {
		text := e.Key()
		if e.Priority != 1 {
			text += fmt.Sprintf(" (priority %d)", e.Priority)
		}
		endpoints = append(endpoints, text)
		checks = append(checks, checkNames(e.Checks)...)
	})
	slices.Sort(checks)
	return []KeyDifference{
		{Key: "endpoints", New: valueText(listNode(endpoints))},
		{Key: "checks", New: valueText(listNode(slices.Compact(checks)))},
		{Key: "ttl", New: fmt.Sprint(v.TTL)},
		{Key: "publish", New: valueText(listNode(v.Publish))},
	}
}

func checkNames(checks []rota.Use) (names []string) {
	for _, u := range checks {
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
	m.set("checks", checkNames(e.Checks))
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
		for _, name := range checkNames(pair[0].Checks) {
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
	if isReordered(was, now) { // the first check that fails ends a probe
		order := KeyDifference{"checks", valueText(listNode(checkNames(was))), valueText(listNode(checkNames(now)))}
		out = append(out, Difference{Kind: kindChanged, Keys: []KeyDifference{order}})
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

// isReordered reports whether the checks that both lists have are in another order.
func isReordered(was, now []rota.Use) bool {
	previous := -1
	for _, u := range was {
		i := slices.IndexFunc(now, func(o rota.Use) bool { return o.Check.Name == u.Check.Name })
		if i >= 0 && i < previous {
			return true
		}
		previous = max(previous, i)
	}
	return false
}

func (d *differ) checkKeys(service rota.Name, was, now rota.Use) []KeyDifference {
	shownWas, shownNow := d.old.shownUse(was), d.next.shownUse(now)
	shown := [2]keyTree{checkTree(service, shownWas), checkTree(service, shownNow)}
	if hidesNothing := reflect.DeepEqual(shownWas, was) && reflect.DeepEqual(shownNow, now); hidesNothing {
		return keyDifferences("", shown[0], shown[1])
	}
	return withSecrets(shown, [2]keyTree{checkTree(service, was), checkTree(service, now)})
}

// checkTree leaves the name of the service out, so that a shared check looks the same in all services.
func checkTree(service rota.Name, u rota.Use) keyTree {
	u.Check = u.Check.WithHost(service.Short(), "(name of the service)")
	return checkNode(u, "").tree()
}
