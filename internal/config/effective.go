package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/util/text"
)

// Effective returns the configuration as YAML with every shorthand expanded and every default written out. Secrets are shown by the
// file, variable or credential they came from, and as "***" when they stood in the configuration. But for those, Parse reads it
// back to an equal Config.
func (c *Config) Effective() []byte {
	var out []byte
	for part := range c.EffectiveParts() {
		out = append(out, part...)
	}
	return out
}

// EffectiveParts yields the text of Effective: first the settings, and then each service. A tree of all services would
// need a hundred times the memory of its text.
func (c *Config) EffectiveParts() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		head := mapOf().write(grammar(newCheckFormat(nil), nil, nil).fields, c.shownSettings()).last("services").text()
		if c.Services.Len() > 0 {
			head = append(bytes.TrimSuffix(head, []byte(" {}\n")), '\n')
		}
		if !yield(head) {
			return
		}
		for v := range c.Services.All() {
			if !yield(c.effectiveService(*v)) {
				return
			}
		}
	}
}

// effectiveService returns the lines of a service, indented as below the key services.
func (c *Config) effectiveService(v rota.Service) []byte {
	v.Endpoints, v.ByName = slices.Clone(v.Endpoints), slices.Clone(v.ByName)
	eachEndpoint(&v, c.hideSecrets)
	document := mapOf("services", mapOf(v.Name.Short(), serviceNode(v))).text()
	return bytes.TrimPrefix(document, []byte("services:\n"))
}

// shownSettings returns a copy of the configuration without the secrets in its idle checks, templates and uplink.
func (c *Config) shownSettings() *Config {
	shown := *c
	shown.Spec.Registers = slices.Clone(c.Spec.Registers)
	shown.Kubernetes, shown.TargetFiles = slices.Clone(c.Kubernetes), slices.Clone(c.TargetFiles)
	shown.eachTemplate(c.hideSecrets)
	shown.IdleChecks = c.shownUses(c.IdleChecks)
	if c.Uplink != nil {
		shown.Uplink = &Uplink{Checks: slices.Clone(c.Uplink.Checks), Need: c.Uplink.Need}
		for i, t := range c.Uplink.Checks {
			shown.Uplink.Checks[i].Check = new(c.shownCheck(t.Check))
		}
	}
	return &shown
}

// eachTemplate visits the settings that discovered endpoints get.
func (c *Config) eachTemplate(visit func(*rota.Endpoint)) {
	for i := range c.Spec.Registers {
		visit(&c.Spec.Registers[i].Endpoint)
	}
	for i := range c.Kubernetes {
		visit(&c.Kubernetes[i].Endpoint)
	}
	for i := range c.TargetFiles {
		visit(&c.TargetFiles[i].Endpoint)
	}
}

func eachEndpoint(v *rota.Service, visit func(*rota.Endpoint)) {
	for _, endpoints := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
		for i := range endpoints {
			visit(&endpoints[i])
		}
	}
}

// hideSecrets replaces the checks of an endpoint, which must be a copy.
func (c *Config) hideSecrets(e *rota.Endpoint) { e.Checks = c.shownUses(e.Checks) }

func (c *Config) shownUses(uses []rota.Use) []rota.Use {
	shown := slices.Clone(uses)
	for i, u := range uses {
		shown[i] = c.shownUse(u)
	}
	return shown
}

func (c *Config) shownUse(u rota.Use) rota.Use {
	u.Check = new(c.shownCheck(u.Check))
	return u
}

// shownCheck returns a check as Effective writes it. What is sent stays where neither its look nor a variable says that it may be secret, so that the
// file can be read back.
func (c *Config) shownCheck(check *rota.Check) rota.Check {
	out := check.Shown()
	for _, x := range []struct{ is, into *string }{{&check.Data, &out.Data}, {&check.Send, &out.Send}, {&check.SendHex, &out.SendHex}} {
		hasOwnVariable := slices.Contains(c.varied, text.NewSecret(*x.is, ""))
		hasSecretVariable := len(text.VariablesIn(*x.is)) > 0 // The check in force may come from another node.
		if !tells(*x.is) && !hasOwnVariable && !hasSecretVariable {
			*x.into = *x.is
		}
	}
	return out
}

// text returns the map as a document.
func (m *mapping) text() []byte {
	var out bytes.Buffer
	d, err := yaml.NewDumper(&out, yaml.WithIndent(2), yaml.WithLineWidth(-1))
	if err == nil {
		err = d.Dump((*yaml.Node)(m))
	}
	if err == nil {
		err = d.Close()
	}
	if err != nil {
		panic(fmt.Sprintf("config: effective configuration: %v", err)) // built here of strings and numbers only
	}
	return out.Bytes()
}

// mapping is a YAML map being written, in order.
type mapping yaml.Node

func mapOf(kv ...any) *mapping {
	m := &mapping{Kind: yaml.MappingNode, Tag: "!!map"}
	for i := 0; i+1 < len(kv); i += 2 {
		m.set(kv[i].(string), kv[i+1])
	}
	return m
}

// unwritten describes a default that would mean something else if it were written. It becomes a comment.
type unwritten string

func (m *mapping) set(key string, value any) {
	if text, ok := value.(unwritten); ok {
		m.HeadComment += fmt.Sprintf("%s: %s\n", key, text)
		return
	}
	m.Content = append(m.Content, scalarNode(key), valueNode(value))
}

// last moves keys to the end, in this order: Effective writes some keys in another order than the schema.
func (m *mapping) last(keys ...string) *mapping {
	for _, key := range keys {
		for i := 0; i < len(m.Content); i += 2 {
			if m.Content[i].Value == key {
				pair := slices.Clone(m.Content[i : i+2])
				m.Content = append(slices.Delete(m.Content, i, i+2), pair...)
				break
			}
		}
	}
	return m
}

func scalarNode(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(s)
	if n.Tag == "" {
		n.Tag = "!!str"
	}
	return n
}

func valueNode(v any) *yaml.Node {
	plain := func(tag, s string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: s} }
	switch v := v.(type) {
	case *mapping:
		return (*yaml.Node)(v)
	case *yaml.Node:
		return v
	case string:
		return scalarNode(strings.ReplaceAll(v, "${", "$${"))
	case int:
		return plain("!!int", strconv.Itoa(v))
	case uint16:
		return plain("!!int", strconv.Itoa(int(v)))
	case uint32:
		return plain("!!int", strconv.FormatUint(uint64(v), 10))
	case bool:
		return plain("!!bool", strconv.FormatBool(v))
	case float64: // a share
		return scalarNode(formatPercent(v))
	case time.Duration:
		return scalarNode(formatDuration(v))
	case rota.Name:
		return scalarNode(v.Short())
	case Secret:
		return secretNode(v)
	case rota.SecretSource:
		return secretNode(text.NewSecret("", string(v)))
	case []string:
		return listNode(v)
	case []rota.Name:
		return listNode(v)
	case []rota.StatusRange:
		return listNode(v)
	case []*mapping:
		return listNode(v)
	case map[string]string:
		m := mapOf()
		for _, k := range slices.Sorted(maps.Keys(v)) {
			m.set(k, v[k])
		}
		return (*yaml.Node)(m)
	case rota.StatusRange:
		if v.From == v.To {
			return plain("!!int", v.String())
		}
		return scalarNode(v.String())
	}
	return scalarNode(fmt.Sprint(v))
}

func listNode[T any](vs []T) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
	for _, v := range vs {
		n.Content = append(n.Content, valueNode(v))
	}
	if _, deep := any(vs).([]*mapping); !deep {
		n.Style = yaml.FlowStyle
	}
	return n
}

var secretSeed = maphash.MakeSeed()

// secretNode shows only where a secret is.
func secretNode(s Secret) *yaml.Node {
	n := scalarNode(hidden)
	if form, name, ok := strings.Cut(s.Source(), ":"); ok {
		n = (*yaml.Node)(mapOf(form, name))
		n.Style = yaml.FlowStyle
	}
	return markSecret(n, s)
}

// markSecret puts a hash of a secret into the column of its node. That is never printed, but lets comparisons notice a new value.
func markSecret(n *yaml.Node, s Secret) *yaml.Node {
	n.Column = int(maphash.String(secretSeed, s.Reveal()))
	return n
}

// showingCommand writes a command of a publisher or a receiver without its arguments, if there is a command.
func showingCommand(key string, argv *[]string) func(*mapping) {
	return func(m *mapping) {
		if len(*argv) > 0 {
			whole := text.NewSecret(strings.Join(*argv, "\x00"), "")
			m.set(key, markSecret(listNode(text.HideCommand(*argv)), whole))
		}
	}
}

// publishNodes writes keys and publishers; a key that was named in a URL gets a name of its own.
func (c *Config) publishNodes() (keys, publishers *mapping) {
	keys, publishers = mapOf(), mapOf()
	write := func(name string, k Key) { keys.set(name, mapOf().write(tsigKeys, &k)) }
	for _, name := range slices.Sorted(maps.Keys(c.Keys)) {
		write(name, c.Keys[name])
	}
	named := func(publisher int, ks []Key) []string {
		var out []string
		for _, k := range ks {
			name := ""
			for _, known := range slices.Sorted(maps.Keys(c.Keys)) {
				if c.Keys[known] == k {
					name = known
					break
				}
			}
			if name == "" {
				name = fmt.Sprintf("key-%d", publisher+1) // only a URL names a key in place, and just one
				write(name, k)
			}
			out = append(out, name)
		}
		return out
	}
	for i, p := range slices.Concat(c.Publishers, c.Idle) {
		publishers.set(p.Name, publisherNode(p, func(ks []Key) []string { return named(i, ks) }))
	}
	return keys, publishers
}

// offerName stands for the block of type api, which has no name of its own.
const offerName = "(api)"

// discoverBlocks returns the blocks under discover with their names.
func (c *Config) discoverBlocks() (names []string, blocks []*mapping) {
	add := func(name string, block *mapping) { names, blocks = append(names, name), append(blocks, block) }
	for _, t := range c.Spec.Registers {
		add(t.Name, registerNode(t))
	}
	for _, k := range c.Kubernetes {
		add(k.Name, kubernetesNode(k))
	}
	for _, f := range c.TargetFiles {
		add(f.Name, filesNode(f))
	}
	if c.Offer != nil {
		add(offerName, mapOf("type", "api").write(offerKeys, c.Offer))
	}
	return names, blocks
}

func registerNode(t rota.RegisterTemplate) *mapping {
	m := mapOf("type", "register").write(registerKeys, &t)
	var checks []*mapping
	for _, u := range t.Endpoint.Checks {
		checks = append(checks, checkNode(u, t.ServiceName))
	}
	if checks != nil {
		m.set("checks", checks)
	}
	return m.write(serviceKeys, &t.Service)
}

func kubernetesNode(k rota.KubernetesSource) *mapping {
	m := mapOf("type", "kubernetes").write(kubernetesKeys, &k)
	var checks []*mapping
	for _, u := range k.Endpoint.Checks {
		checks = append(checks, checkNode(u, rota.NameOfService))
	}
	if checks != nil {
		m.set("checks", checks)
	}
	v := k.Service
	v.Publish = slices.Concat(k.StatusPublish, v.Publish)
	return m.write(serviceKeys, &v)
}

func filesNode(f rota.FileSource) *mapping {
	word, keys := targetsType(&f)
	m := mapOf("type", word).write(keys, &f)
	var checks []*mapping
	for _, u := range f.Endpoint.Checks {
		checks = append(checks, checkNode(u, rota.NameOfService))
	}
	if checks != nil {
		m.set("checks", checks)
	} else {
		m.write(timingKeys, &f.Timing)
	}
	return m.write(serviceKeys, &f.Service)
}

func serviceNode(v rota.Service) *mapping {
	var endpoints []*mapping
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		endpoints = append(endpoints, endpointNode(e))
	}
	return mapOf("endpoints", endpoints).write(configuredKeys, &v).write(serviceKeys, &v)
}

func endpointNode(e rota.Endpoint) *mapping {
	m := mapOf().write(endpointKeys, &e)
	var checks []*mapping
	for _, u := range e.Checks {
		checks = append(checks, checkNode(u, ""))
	}
	if checks != nil {
		m.set("checks", checks)
	}
	return m
}

// checkNode writes a check. template is the name that a template leaves open, and that nobody can write down.
func checkNode(u rota.Use, template string) *mapping {
	m := mapOf("type", string(u.Check.Kind))
	// What a kind is like need not be known here: a key that it does not have has no value to write.
	fields := slices.DeleteFunc(keysOfKind(rota.CheckKind{Kind: u.Check.Kind, TLS: rota.MaybeTLS}), func(f field) bool {
		return template != "" && (f.key == "host" && u.Check.Host == template || f.key == "server_name" && u.Check.ServerName == template)
	})
	return m.write(fields, u.Check).write(fields, &u.Check.Timing).write(fields, &u)
}

// idleCheckNode writes a check that no service uses, without what is decided where it is used.
func idleCheckNode(u rota.Use) *mapping {
	m := checkNode(u, "")
	for i := len(m.Content) - 2; i >= 0; i -= 2 {
		v := m.Content[i+1]
		if v.Kind == yaml.SequenceNode && len(v.Content) == 1 {
			v = v.Content[0]
		}
		if v.Kind == yaml.ScalarNode && v.Value == "" || m.Content[i].Value == "host" && u.Check.Host == "" {
			m.Content = slices.Delete(m.Content, i, i+2)
		}
	}
	return m
}

// headersNode writes header fields, each as its value or as the place of it.
func headersNode(hs []rota.Header) *mapping {
	m := mapOf()
	for _, h := range hs {
		if h.From != "" {
			m.set(h.Name, h.From)
			continue
		}
		m.set(h.Name, h.Value)
	}
	return m
}

func authNode(a rota.Auth) *mapping {
	switch {
	case a == rota.Auth{}:
		return nil
	case a.User == "":
		return mapOf("bearer", a.Secret)
	}
	return mapOf("user", a.User, "password", a.Secret)
}

// jsonNode writes what the values of a JSON answer have to be, so that jsonWant reads it again.
func jsonNode(rules []rule.JSONRule) *mapping {
	m := mapOf()
	for _, r := range rules {
		n := wantNode(r.Want)
		if values := r.OneOf(); values != nil {
			n = &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
			for _, v := range values {
				n.Content = append(n.Content, wantNode(v))
			}
		}
		m.Content = append(m.Content, scalarNode(r.Pointer), n)
	}
	return m
}

func wantNode(want string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: want}
	var text string
	switch {
	case comparison.MatchString(want):
	case json.Unmarshal([]byte(want), &text) == nil && want != "null":
		n.Value = strings.ReplaceAll(text, "${", "$${")
	default: // a number, true, false or null
		n.Style = 0
	}
	return n
}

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
