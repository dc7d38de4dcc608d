package migrate

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

func rrdnsd(s *source) (*document, error) {
	d := &document{}
	c, err := s.command(d, "rrdnsd")
	if err != nil {
		return nil, err
	}
	node := ""
	if c != nil {
		if len(c.args) > 0 {
			return nil, s.errorf(c.args[0].line, "rrdnsd has no arguments, only the variables CONF and LOCAL_NODE; this has %q", c.args[0].text)
		}
		path := "/etc/rrdnsd.json"
		if v, ok := c.variable("CONF"); ok {
			path = v.text
		}
		if v, ok := c.variable("LOCAL_NODE"); ok {
			node = v.text
		}
		if s, err = s.file(path); err != nil {
			return nil, err
		}
	}
	docs, err := s.documents()
	if err != nil {
		return nil, err
	}
	if len(docs) != 1 || docs[0].kind != yaml.MappingNode {
		return nil, s.errorf(0, "rrdnsd's file is one JSON object, such as {\"services\": […]}")
	}
	r := &rrdnsdFile{source: s, root: docs[0], doc: d, node: node}
	return r.doc, r.convert()
}

// rrdnsdFile is a configuration of rrdnsd while it is converted.
type rrdnsdFile struct {
	*source
	root *tree
	doc  *document
	node string // of LOCAL_NODE, which overrides local_node
}

var (
	rrdnsdKeys = []string{
		"conf_version", "local_node", "nodes", "nodes_protocol", "services", "probe_interval_ms", "update_method", "update_resolvers",
		"update_credentials", "enable_fail_open", "api", "loglevel",
	}
	rrdnsdServiceKeys = []string{"fqdn", "healthcheck", "ipaddrs", "ttl", "zone", "probe_interval_ms"}
)

// known refuses keys that rrdnsd does not have. Those that begin with _ are comments.
func (r *rrdnsdFile) known(t *tree, keys []string) error {
	for _, p := range t.pairs {
		if !strings.HasPrefix(p.key, "_") && !slices.Contains(keys, p.key) {
			return r.errorf(p.line, "rrdnsd has no key %q here; it has %s", p.key, strings.Join(keys, ", "))
		}
	}
	return nil
}

// comments returns what the keys that begin with _ say.
func comments(t *tree) []string {
	var out []string
	for _, p := range t.pairs {
		if strings.HasPrefix(p.key, "_") && p.value.text != "" {
			out = append(out, p.key+": "+p.value.text)
		}
	}
	return out
}

func (r *rrdnsdFile) texts(key string) ([]string, error) {
	t := r.root.get(key)
	if t == nil || t.null {
		return nil, nil
	}
	if t.kind != yaml.SequenceNode {
		return nil, r.errorf(t.line, "%s is %s; want a list", key, t)
	}
	var out []string
	for _, i := range t.items {
		if i.text == "" {
			return nil, r.errorf(i.line, "%s has %s; want texts", key, i)
		}
		out = append(out, i.text)
	}
	return out, nil
}

func (r *rrdnsdFile) convert() error {
	if err := r.known(r.root, rrdnsdKeys); err != nil {
		return err
	}
	d := r.doc
	d.head = append([]string{"From rrdnsd."}, comments(r.root)...)
	if v := r.root.get("conf_version"); v != nil && v.text != "1" {
		return r.errorf(v.line, "conf_version is %s; only version 1 is known", v)
	}
	if level := r.root.get("loglevel"); level != nil && level.text != "" && level.text != "info" {
		name := map[string]string{"trace": "debug", "debug": "debug", "warn": "warn", "warning": "warn", "error": "error"}[strings.ToLower(level.text)]
		if name == "" {
			d.lose("loglevel: %s has no equivalent; rota logs from level info on.", level.text)
		} else {
			d.fields.add("log", object{{"level", scalar(name), ""}}, "loglevel: "+level.text)
		}
	}
	if err := r.cluster(); err != nil {
		return err
	}
	publisher, err := r.publisher()
	if err != nil {
		return err
	}
	d.fields.add("metrics", object{{"statsd", object{{"address", quote("127.0.0.1:8125"), ""}, {"compat", scalar("rrdnsd"), ""}}, "rrdnsd's eight metrics; its file names no server"}}, "")
	defaults := object{{"fall", scalar("1"), "one probe decides, as in rrdnsd"}, {"rise", scalar("1"), ""}}
	if t := r.root.get("probe_interval_ms"); t != nil {
		every, err := r.interval(t)
		if err != nil {
			return err
		}
		defaults.add("interval", every, "probe_interval_ms: "+t.text)
	}
	d.fields.add("defaults", defaults, "")
	safety := object{{"min_hold", scalar("0s"), "an address returns as soon as it is up, as in rrdnsd"}}
	if t := r.root.get("enable_fail_open"); t != nil {
		switch t.text {
		case "true":
			// Unless the key is written, rota removes closed endpoints and lost sites even in a panic.
			safety.add("fail_open_below", scalar("50%"), "enable_fail_open: "+t.text)
		case "false":
			safety.add("fail_open_below", scalar("0%"), "enable_fail_open: "+t.text)
		default:
			return r.errorf(t.line, "enable_fail_open is %s; want true or false", t)
		}
	} else {
		d.differ("If fewer than half of the addresses of a name are up, rota keeps addresses that respond with errors or too late. rrdnsd removed them: for the same, add `fail_open_below: 0%%` to `safety`.")
	}
	d.fields.add("safety", safety, "")
	if err := r.services(publisher); err != nil {
		return err
	}
	d.differ("An answer with a status from 200 to 399 is up. The check sends the service's name as Host.")
	d.differ("rota also writes the record _rota.ZONE TXT, with which it owns the zone.")
	d.differ("/dash and /health are on 127.0.0.1:8080, not at local_node, unless you set `api: {listen: …}`.")
	if r.root.str("api", "enabled") == "true" {
		d.change("programs that call the API of rrdnsd must use that of rota, which has other requests: see docs/reference/api.md.")
	}
	return nil
}

func (r *rrdnsdFile) interval(t *tree) (scalar, error) {
	ms, err := strconv.ParseInt(t.text, 10, 64)
	if err != nil || ms < 1 || ms > 1<<40 {
		return "", r.errorf(t.line, "probe_interval_ms is %s; want a whole number of milliseconds", t)
	}
	if ms < 1000 {
		r.doc.lose("probe_interval_ms: %d becomes 1s, the shortest interval of rota.", ms)
		ms = 1000
	}
	return span(time.Duration(ms) * time.Millisecond), nil
}

func (r *rrdnsdFile) cluster() error {
	nodes, err := r.texts("nodes")
	if err != nil || len(nodes) < 2 {
		return err
	}
	local := r.node
	if local == "" {
		local = r.root.str("local_node")
	}
	cluster := object{{"election", scalar("raft"), ""}}
	if local != "" {
		cluster.add("advertise", quote(local), "")
		if _, port, err := net.SplitHostPort(local); err == nil && port != "3648" {
			cluster.add("listen", quote(":"+port), "")
		}
	}
	cluster.add("join", quoteAll(nodes), "")
	r.doc.fields.add("cluster", cluster, "local_node, nodes")
	r.doc.differ("On each node, cluster.advertise is its own address. Start the first node with `rota run --bootstrap`. For each other one, `rota cluster token` on a running node prints a token, and `rota cluster join TOKEN` there makes it a member. For the systemd unit, docs/guides/cluster.md has the drop-ins.")
	r.doc.differ("The nodes always use TLS with certificates of their own, so nodes_protocol has no equivalent, and no reverse proxy may be between them. One of them leads, and only it updates the DNS.")
	return nil
}

// publisher writes how the DNS is updated, and returns the publisher's name.
func (r *rrdnsdFile) publisher() (string, error) {
	d, secret := r.doc, r.root.str("update_credentials")
	method := r.root.get("update_method")
	if method == nil {
		return "", r.errorf(0, "update_method is missing; rrdnsd has nsupdate, knsupdate and dynu")
	}
	switch method.text {
	case "dynu":
		d.head = append(d.head, "First write the token of Dynu beside this file:", r.secretCommand("rrdnsd", "dynu.token"))
		d.fields.add("publish", object{{"dynu", object{{"type", scalar("dynu"), ""}, {"token", d.secret("dynu.token", secret), ""}}, "update_method, update_credentials"}}, "")
		return "dynu", nil
	case "nsupdate", "knsupdate":
	default:
		return "", r.errorf(method.line, "update_method is %s; rrdnsd has nsupdate, knsupdate and dynu. For a script of your own see docs/reference/protocols.md", method)
	}
	servers, err := r.texts("update_resolvers")
	if err != nil {
		return "", err
	}
	if len(servers) == 0 {
		return "", r.errorf(method.line, "update_resolvers is missing: %s needs the name servers to update", method.text)
	}
	ns := object{{"type", scalar("rfc2136"), ""}, {"servers", quoteAll(servers), ""}}
	if secret != "" {
		d.head = append(d.head, "First write the TSIG key beside this file:", r.secretCommand("rrdnsd", "tsig.key"))
		parts := strings.Split(secret, ":")
		key := object{}
		if len(parts) == 3 { // as for nsupdate -y
			key = keyWith(strings.ToLower(parts[0]))
			parts = parts[1:]
		}
		name := "rrdnsd"
		if len(parts) == 2 {
			name = strings.TrimSuffix(parts[0], ".")
		} else {
			d.change("update_credentials has no name of a key. Replace `rrdnsd` under `keys` and in `key` by the name that the name server knows.")
		}
		key.add("secret", d.secret("tsig.key", parts[len(parts)-1]), "")
		d.fields.add("keys", object{{name, key, "update_credentials; without algorithm: hmac-sha256"}}, "")
		ns.add("key", quote(name), "")
	}
	d.fields.add("publish", object{{"ns", ns, "update_method: " + method.text + "; the program is not needed"}}, "")
	if len(servers) > 1 {
		d.lose("rrdnsd updated each of update_resolvers. rota updates the first that answers, as for several primaries of one zone. If each has a zone of its own, write a publisher for each.")
	}
	return "ns", nil
}

func (r *rrdnsdFile) services(publisher string) error {
	out, seen := object{}, map[string]bool{}
	t := r.root.get("services")
	if t != nil && !t.null && t.kind != yaml.SequenceNode {
		return r.errorf(t.line, "services is %s; want a list", t)
	}
	if t != nil {
		for _, s := range t.items {
			if s.kind != yaml.MappingNode {
				return r.errorf(s.line, "a service is %s; want an object with fqdn", s)
			}
			if err := r.known(s, rrdnsdServiceKeys); err != nil {
				return err
			}
			name := s.str("fqdn")
			if name == "" {
				return r.errorf(s.line, "this service has no fqdn")
			}
			if seen[name] {
				return r.errorf(s.line, "%s appears twice; write all its addresses into one service", name)
			}
			seen[name] = true
			var addresses []string
			if ips := s.get("ipaddrs"); ips != nil {
				for _, ip := range ips.items {
					addresses = append(addresses, ip.text)
				}
			}
			if len(addresses) == 0 {
				return r.errorf(s.line, "%s has no ipaddrs", name)
			}
			service := object{{"endpoints", quoteAll(addresses), ""}}
			if check := s.str("healthcheck"); check != "" {
				service.add("check", quote(check), "")
			}
			if every := s.get("probe_interval_ms"); every != nil {
				v, err := r.interval(every)
				if err != nil {
					return err
				}
				service.add("interval", v, "")
			}
			if ttl := s.get("ttl"); ttl != nil {
				n, err := r.seconds("ttl", ttl)
				if err != nil {
					return err
				}
				service.add("ttl", span(time.Duration(n)*time.Second), "")
			}
			if zone := s.str("zone"); zone != "" {
				service.add("zone", quote(zone), "")
			}
			service.add("publish", quote(publisher), "")
			out.add(name, service, strings.Join(comments(s), "; "))
		}
	}
	r.doc.fields.add("services", out, "")
	return nil
}
