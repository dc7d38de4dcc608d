package config

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// keyTree is a map of the configuration, for comparing. Endpoints are in a map, too, by their addresses.
type keyTree = map[string]any

// ChangedKeys returns the keys of Effective that differ, as paths with dots, and with + or - if only one configuration has them. It stops comparing
// services when it has more than limit keys of them.
func (c *Config) ChangedKeys(next *Config, limit int) []string {
	if c == next {
		return nil
	}
	return append(changedKeys("", c.withoutServices(), next.withoutServices()), ChangedServiceKeys(c.Services, next.Services, limit)...)
}

func (c *Config) withoutServices() keyTree {
	return mapOf().write(grammar(newCheckFormat(nil), nil, nil).fields, c).tree() // without the services
}

// ChangedServiceKeys is ChangedKeys for services alone.
func ChangedServiceKeys(old, next state.ServiceList, limit int) (keys []string) {
	for was, now := range old.Changes(next) {
		if keys = append(keys, changedKeys("services", serviceTree(was), serviceTree(now))...); len(keys) > limit {
			break
		}
	}
	return keys
}

// serviceTree returns a map with one service, or for nil with none.
func serviceTree(v *rota.Service) keyTree {
	if v == nil {
		return nil
	}
	written := asConfigured(v)
	keys, endpoints := serviceNode(written).tree(), keyTree{}
	for _, e := range slices.Concat(written.Endpoints, written.ByName) {
		endpoints[e.Key()] = endpointNode(e).tree()
	}
	keys["endpoints"] = endpoints
	return keyTree{v.Name.Short(): keys}
}

// ChangedDefinitionKeys is ChangedKeys for what requests have written. Both may be nil.
func ChangedDefinitionKeys(was, next *state.Added) []string {
	return changedKeys("", definitionTree(was), definitionTree(next))
}

func definitionTree(a *state.Added) keyTree {
	endpoints := keyTree{}
	keys := keyTree{"endpoints": endpoints}
	if a == nil {
		return keys
	}
	_ = json.Unmarshal([]byte(a.Settings), &keys) // it may be empty
	for _, e := range a.Endpoints {
		var x any
		_ = json.Unmarshal([]byte(e.Text), &x)
		if address, short := x.(string); short {
			x = keyTree{"address": address}
		}
		endpoints[e.Key] = x
	}
	return keys
}

func (m *mapping) tree() keyTree { return keyTreeOf((*yaml.Node)(m)).(keyTree) }

// keyTreeOf returns a keyTree for a map, and otherwise something that is equal only for equal values.
func keyTreeOf(n *yaml.Node) any {
	if n == nil || n.Kind != yaml.MappingNode || n.Column != 0 { // see markSecret
		return n
	}
	out := keyTree{}
	for pair := range slices.Chunk(n.Content, 2) {
		out[pair[0].Value] = keyTreeOf(pair[1])
	}
	return out
}

func changedKeys(path string, was, now any) (keys []string) {
	eachChangedKey(path, was, now, func(path string, was, now any) {
		switch {
		case was == nil:
			path = "+" + path
		case now == nil:
			path = "-" + path
		}
		keys = append(keys, path)
	})
	return keys
}

// eachChangedKey calls visit for the values that differ, in the order of their keys. It descends where both are maps.
func eachChangedKey(path string, was, now any, visit func(path string, was, now any)) {
	a, wasMap := was.(keyTree)
	b, isMap := now.(keyTree)
	if !wasMap || !isMap {
		if !reflect.DeepEqual(was, now) {
			visit(path, was, now)
		}
		return
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		eachChangedKey(strings.TrimPrefix(path+"."+key, "."), a[key], b[key], visit)
	}
}
