package config

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// treeOf returns a definition as a service of the configuration. a may be nil.
func treeOf(a *rota.Added) *node {
	n, endpoints := &node{kind: isMap}, &node{kind: isList}
	if a != nil {
		n = storedTree(a.Settings)
		for _, e := range a.Endpoints {
			endpoints.items = append(endpoints.items, storedTree(e.Text))
		}
	}
	n.addMissing([]entry{{key: "endpoints", value: endpoints}})
	return n
}

// DefinitionOf returns a service, or one of its endpoints, as requests have written it. What looks like a secret is hidden.
func DefinitionOf(a *rota.Added, endpoint string) json.RawMessage {
	var n *node
	if e := a.Endpoint(endpoint); e != nil {
		if n = storedTree(e.Text); n.kind == isScalar && !strings.Contains(n.text, "://") { // clients expect a map, with or without further keys
			n = &node{kind: isMap, keys: []entry{{key: "address", value: n}}}
		}
	} else {
		n = treeOf(a)
	}
	n.walk(func(n *node) {
		if strings.Contains(n.text, "://") {
			n.text = rota.Hide(n.text)
		}
		for _, c := range slices.Concat(elements(n.get("check")), elements(n.get("checks"))) {
			for _, e := range c.keys {
				if e.key == "path" {
					e.value.text = rota.HidePath(e.value.text)
				} else if (e.key == "data" || e.key == "send") && tells(e.value.text) {
					e.value.text = hidden
				}
			}
			for _, h := range anyKey.entries(c.get("header")) {
				h.value.text = rota.HideHeader(h.key, h.value.text)
			}
		}
	})
	return json.RawMessage(n.json())
}
