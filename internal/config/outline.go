package config

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
)

// Outline is the part of a configuration that decides about answers.
type Outline struct {
	Node       string
	Raft       bool
	NodesVote  bool
	Agents     []Agent
	Zones      []rota.Name // of rota's own name server
	Publishers []Publisher // only what all types have
	Spec       rota.Spec   // services, sites and the quorum; each check has a name of its own
}

// placeholderServer can never exist (RFC 6761 §6.4).
const placeholderServer = "ns.invalid"

// YAML returns a configuration that needs no other file, and can write to no DNS.
func (o *Outline) YAML() []byte {
	doc := mapOf("node", mapOf("name", o.Node).inLine())
	if o.Raft {
		doc.set("cluster", mapOf("election", Raft).inLine())
	}
	doc.set("vantage", mapOf().write(vantageKeys, &o.Spec.Quorum).write(vantageKeys, &Config{NodesVote: o.NodesVote, Agents: o.Agents}).inLine())
	zones, publishers, sites, checks, services := mapOf(), mapOf(), mapOf(), mapOf(), mapOf()
	for _, z := range o.Zones {
		zones.set(z.Short(), mapOf("ns", []string{placeholderServer}).inLine())
	}
	if len(o.Zones) > 0 {
		doc.set("dns", mapOf("zones", zones))
	}
	for _, p := range o.Publishers {
		m := mapOf("type", "rfc2136", "servers", []string{placeholderServer})
		if len(p.Zones) > 0 {
			m.set("zones", p.Zones)
		}
		p.Proof = Proof{Off: true}
		publishers.set(p.Name, m.write(commonPublisherKeys, &publisher{Publisher: p}).inLine())
	}
	for _, s := range o.Spec.Sites {
		sites.set(s.Name, mapOf().write(siteKeys, &s).inLine())
	}
	written := map[string]bool{}
	for _, v := range o.Spec.Services {
		services.set(v.Name.Short(), outlineService(v, func(c *rota.Check) {
			if !written[c.Name] {
				written[c.Name] = true
				checks.set(c.Name, idleCheckNode(rota.Use{Check: c}).inLine())
			}
		}))
	}
	return doc.withAny("publish", publishers).withAny("sites", sites).withAny("checks", checks).withAny("services", services).text()
}

// outlineService writes a service that uses its checks by name, and calls define for each of them.
func outlineService(v rota.Service, define func(*rota.Check)) *mapping {
	var endpoints []*mapping
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		var names []string
		for _, u := range e.Checks {
			define(u.Check)
			names = append(names, u.Check.Name)
		}
		m := mapOf().write(endpointKeys, &e)
		if names != nil {
			m.set("checks", names)
		}
		endpoints = append(endpoints, m.inLine())
	}
	return mapOf("endpoints", endpoints).write(configuredKeys, &v).write(serviceKeys, &v)
}

func (m *mapping) inLine() *mapping {
	m.Style, m.HeadComment = yaml.FlowStyle, "" // a line has no room for what is unwritten
	return m
}

// withAny sets a key, unless its map is empty.
func (m *mapping) withAny(key string, value *mapping) *mapping {
	if len(value.Content) > 0 {
		m.set(key, value)
	}
	return m
}
