package config

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// treeOf returns a definition as a service of the configuration. a may be nil.
func treeOf(a *state.Added) *syntax.Node {
	n, endpoints := &syntax.Node{Kind: syntax.Map}, &syntax.Node{Kind: syntax.List}
	if a != nil {
		n = syntax.FromJSON(a.Settings)
		for _, e := range a.Endpoints {
			endpoints.Items = append(endpoints.Items, syntax.FromJSON(e.Text))
		}
	}
	n.AddMissing([]syntax.Entry{{Key: "endpoints", Value: endpoints}})
	return n
}

// DefinitionOf returns a service, or one of its endpoints, as requests have written it. What looks like a secret is hidden.
func DefinitionOf(a *state.Added, endpoint string) json.RawMessage {
	var n *syntax.Node
	if e := a.Endpoint(endpoint); e != nil {
		if n = syntax.FromJSON(e.Text); n.Kind == syntax.Scalar && !strings.Contains(n.Text, "://") { // clients expect a map, with or without further keys
			n = &syntax.Node{Kind: syntax.Map, Entries: []syntax.Entry{{Key: "address", Value: n}}}
		}
	} else {
		n = treeOf(a)
	}
	n.Walk(func(n *syntax.Node) {
		if strings.Contains(n.Text, "://") {
			n.Text = text.Hide(n.Text)
		}
		for _, c := range slices.Concat(elements(n.Get("check")), elements(n.Get("checks"))) {
			for _, e := range c.Entries {
				if e.Key == "path" {
					e.Value.Text = text.HidePath(e.Value.Text)
				} else if (e.Key == "data" || e.Key == "send") && tells(e.Value.Text) {
					e.Value.Text = hidden
				}
			}
			for _, h := range anyKey.entries(c.Get("header")) {
				h.Value.Text = text.HideHeader(h.Key, h.Value.Text)
			}
		}
	})
	return json.RawMessage(n.JSON())
}
