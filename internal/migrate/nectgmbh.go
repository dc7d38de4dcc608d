package migrate

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// nectFlags are the flags of NectGmbH's dnslb in all versions. Each is also an environment variable, such as RAFT_DIR.
var nectFlags = []flag{
	{"cfg", false},
	{"port", false},
	{"agent", false},
	{"lb", false},
	{"etcd", false},
	{"provider", false},
	{"election", false},
	{"dump-http", true},
	{"debug", true},
	{"json-logging", true},
	{"etcd-interval-monitoring", false},
	{"zone-sync-interval-download", false},
	{"zone-sync-interval-upload", false},
	{"instance-id", false},
	{"k8s", true},
	{"k8s-id", false},
	{"k8s-kubeconfig", false},
	{"k8s-lock-name", false},
	{"k8s-lock-namespace", false},
	{"raft-address", false},
	{"raft-dir", false},
	{"raft-bootstrap", true},
	{"bully-address", false},
	{"bully-proto", false},
	{"bully-peer", false},
	{"autodns-username", false},
	{"autodns-password", false},
	{"mock-file", false},
	{"mock-file-state", false},
}

// nectKeys are the keys of the YAML file that have other names than the flags, in lower case, because case does not matter there.
var nectKeys = map[string]string{
	"agents": "agent", "etcendpoint": "etcd", "dnsprovider": "provider", "mockzonepath": "mock-file", "mockzonestatepath": "mock-file-state",
	"instance-identifier": "instance-id",
	// values.yaml of the Helm chart
	"loadbalancers": "lb", "dns.provider": "provider", "etcd.hosts": "etcd", "dns.autodns.username": "autodns-username", "dns.autodns.password": "autodns-password",
}

// nectSettings are the values of each flag, in their order. Only agent, lb and etcd have several.
type nectSettings map[string][]setting

func (n nectSettings) last(name string) (setting, bool) {
	all := n[name]
	if len(all) == 0 {
		return setting{}, false
	}
	return all[len(all)-1], true
}

func (n nectSettings) text(name string) string {
	v, _ := n.last(name)
	return v.text
}

func (n nectSettings) on(name string) bool {
	on, err := strconv.ParseBool(n.text(name))
	return err == nil && on
}

func nectgmbh(s *source) (*document, error) {
	d := &document{}
	c, err := s.command(d, "dnslb")
	if err != nil {
		return nil, err
	}
	settings, inside := nectSettings{}, false
	if c == nil {
		if inside, err = s.nectFile(settings); err != nil {
			return nil, err
		}
	} else {
		inside = c.inside
		given, err := s.flags("NectGmbH's dnslb", c.args, nectFlags, func(name string) string {
			if name == "sync" || name == "kubeconfig" {
				return "dnslb"
			}
			return ""
		})
		if err != nil {
			return nil, err
		}
		for _, v := range given {
			settings[v.name] = append(settings[v.name], v)
		}
		for _, f := range nectFlags { // a variable counts only without the flag
			if v, ok := c.variable(strings.ToUpper(strings.ReplaceAll(f.name, "-", "_"))); ok && settings[f.name] == nil {
				settings[f.name] = []setting{{word: v, name: f.name, env: true}}
			}
		}
		if v, ok := settings.last("cfg"); ok {
			if err := s.nectConfig(v, settings); err != nil {
				return nil, err
			}
		}
		if c.envFrom {
			d.change("dnslb has variables from a ConfigMap, Secret or file that is not in the input. Each can be a flag: check that none is missing below.")
		}
	}
	n := &nect{s, settings, d, inside}
	return d, n.convert()
}

// nectConfig reads the file that -cfg names. It has no extension there, and settings that were given as flags stay.
func (s *source) nectConfig(name setting, settings nectSettings) error {
	var first error
	for _, dir := range []string{"", "/etc/appname"} {
		for _, extension := range []string{"", ".yaml", ".yml", ".json"} {
			file, err := s.file(path.Join(dir, name.text) + extension)
			if err != nil {
				if first == nil {
					first = err
				}
				continue
			}
			inFile := nectSettings{}
			if _, err := file.nectFile(inFile); err != nil {
				return err
			}
			for key, values := range inFile {
				if settings[key] == nil {
					settings[key] = values
				}
			}
			return nil
		}
	}
	return s.errorf(name.line, "-cfg %s: %v", name.text, first)
}

// nectFile reads the YAML file of dnslb, or the values of its Helm chart. It reports whether it is the latter.
func (s *source) nectFile(settings nectSettings) (chart bool, err error) {
	docs, err := s.documents()
	if err != nil {
		return false, err
	}
	if len(docs) != 1 || docs[0].kind != yaml.MappingNode {
		return false, s.errorf(0, "there is neither a call of dnslb nor a YAML file with keys such as lb")
	}
	chart = docs[0].get("loadbalancers") != nil
	var read func(prefix string, t *tree) error
	read = func(prefix string, t *tree) error {
		for _, p := range t.pairs {
			key := strings.ToLower(prefix + p.key)
			if chart && slices.Contains([]string{"image", "replicas", "affinity"}, key) {
				continue
			}
			if chart && slices.Contains([]string{"dns", "dns.autodns", "etcd"}, key) {
				if err := read(key+".", p.value); err != nil {
					return err
				}
				continue
			}
			name := key
			if other := nectKeys[key]; other != "" {
				name = other
			}
			if name == "cfg" || !slices.ContainsFunc(nectFlags, func(f flag) bool { return f.name == name }) {
				return s.errorf(p.line, "NectGmbH's dnslb has no key %q", prefix+p.key)
			}
			if err := s.nectValue(name, p, settings); err != nil {
				return err
			}
		}
		return nil
	}
	return chart, read("", docs[0])
}

func (s *source) nectValue(name string, p pair, settings nectSettings) error {
	add := func(text string, line int) {
		settings[name] = append(settings[name], setting{word: word{text: text, line: line}, name: name})
	}
	switch {
	case name == "lb":
		if p.value.kind != yaml.MappingNode {
			return s.errorf(p.line, "%s is %s; want names with lists of endpoints", p.key, p.value)
		}
		for _, lb := range p.value.pairs {
			var endpoints []string
			for _, e := range lb.value.items {
				endpoints = append(endpoints, e.text)
			}
			if lb.value.text != "" {
				endpoints = strings.Fields(lb.value.text)
			}
			add(lb.key+"="+strings.Join(endpoints, ","), lb.line)
		}
	case name == "agent" || name == "etcd":
		for _, i := range p.value.items {
			add(i.text, i.line)
		}
		for _, text := range strings.Fields(p.value.text) {
			add(text, p.line)
		}
	case p.value.kind != yaml.ScalarNode:
		return s.errorf(p.line, "%s is %s; want a text", p.key, p.value)
	default:
		add(p.value.text, p.line)
	}
	return nil
}

// nect converts the settings of NectGmbH's dnslb.
type nect struct {
	*source
	settings nectSettings
	doc      *document
	inside   bool // in a pod
}

func (n *nect) number(name string, fallback int) (int, error) {
	v, ok := n.settings.last(name)
	if !ok {
		return fallback, nil
	}
	i, err := strconv.Atoi(strings.TrimSuffix(v.text, "s"))
	if err != nil || i < 1 || i > 1<<30 {
		return 0, n.errorf(v.line, "-%s is %q; want a whole number from 1", name, v.text)
	}
	return i, nil
}

func (n *nect) convert() error {
	d, set := n.doc, n.settings
	d.head = []string{"From NectGmbH's dnslb. Neither etcd nor healthd is needed any more."}
	election, err := n.election()
	if err != nil {
		return err
	}
	n.node(election)
	port, err := n.number("port", 8080)
	if err != nil {
		return err
	}
	d.fields.add("api", object{{"listen", quote(":" + strconv.Itoa(port)), ""}}, "-port")
	log := object{}
	if set.on("debug") {
		log.add("level", scalar("debug"), "")
	}
	if set.on("json-logging") {
		log.add("format", scalar("json"), "")
	}
	if len(log) > 0 {
		d.fields.add("log", log, "")
	}
	if err := n.cluster(election); err != nil {
		return err
	}
	classic := n.agents(election)
	publisher, err := n.publisher()
	if err != nil {
		return err
	}
	d.fields.add("defaults", object{
		{"ttl", scalar("60s"), ""}, {"interval", scalar("1s"), ""}, {"timeout", scalar("1s"), ""}, {"fall", scalar("1"), ""}, {"rise", scalar("1"), ""},
	}, "fixed in dnslb and healthagent")
	d.fields.add("safety", object{{"fail_open_below", scalar("0%"), ""}, {"min_hold", scalar("0s"), ""}}, "")
	if err := n.services(publisher, classic); err != nil {
		return err
	}
	for _, name := range []string{"mock-file", "mock-file-state", "raft-dir"} { // a path is valid with a $ in it
		if v, _ := set.last(name); v.from != "" {
			d.change("-%s has %s, whose value is not in the input. Replace it where it appears below.", name, v.from)
		}
	}
	if set.on("dump-http") {
		d.differ("-dump-http has no equivalent. `rota check SERVICE` shows each step of a check.")
	}
	if _, ok := set.last("k8s-kubeconfig"); ok {
		d.lose("-k8s-kubeconfig has no equivalent: with `election: kubernetes` rota runs in a pod and uses its account.")
	}
	if set["bully-address"] != nil || set["bully-peer"] != nil || set["bully-proto"] != nil {
		d.differ("-bully-address, -bully-proto and -bully-peer did nothing.")
	}
	d.differ("A silent agent counted as down. In rota it does not vote, so the last verdict stays until a majority agrees on another one.")
	d.differ("rota removes at most 30 %% of its records in a zone within ten minutes, if there are ten or more. Failed addresses of a name with a working address do not count. dnslb had no limit: for the same, add `max_change: {records: 100%%}` to `safety`.")
	d.differ("rota changes single records. dnslb wrote the whole zone, and could undo changes by others.")
	d.differ("The metrics at /metrics have other names, and need a token, unless you add `dashboard: {anonymous: read}` to `api`: see docs/reference/metrics.md. /healthz says only that the process answers, and /readyz whether it has a state.")
	return nil
}

// agents accepts the agents. It reports whether only healthagents can report, because the nodes have no port for rota's own agents.
func (n *nect) agents(election string) bool {
	d := n.doc
	var names []string
	for _, a := range n.settings["agent"] {
		if !slices.Contains(names, a.text) {
			names = append(names, a.text)
		}
	}
	if len(names) == 0 {
		d.differ("There is no -agent, so dnslb never saw an endpoint up. With this file rota checks the endpoints itself.")
		return false
	}
	agents := object{{"accept", quoteAll(names), ""}}
	if election == "raft" {
		d.change("each agent is a `rota agent`, which joins with a token: see docs/guides/agents.md. To keep the healthagents, add `healthagent: {listen: \":443\", tls: {cert: healthd.crt, key: healthd.key, client_ca: ca.crt}}` to `agents`, let their -upstream name rota, and write the http checks with `host: \"{}\"`, because healthagents support no other.")
	} else {
		agents.add("healthagent", object{{"listen", quote(":443"), ""}, {"tls", object{{"cert", scalar("healthd.crt"), ""}, {"key", scalar("healthd.key"), ""}, {"client_ca", scalar("ca.crt"), ""}}, ""}}, "-port, -crt, -key and -ca of healthd")
		d.change("the healthagents stay as they are, and report to rota instead of healthd: let their -upstream name rota. Copy healthd's certificate, key and CA beside this file.")
	}
	d.fields.add("vantage", object{
		{"nodes", scalar("false"), "only agents vote"}, {"quorum", scalar("majority"), ""}, {"max_age", scalar("45s"), ""}, {"agents", agents, ""},
	}, "")
	return election != "raft"
}

func (n *nect) publisher() (string, error) {
	d, set := n.doc, n.settings
	provider, ok := set.last("provider")
	if !ok {
		return "", n.errorf(0, "-provider is missing; dnslb has autodns, mock and mockjson")
	}
	publisher := object{{"type", quote(provider.text), ""}}
	switch provider.text {
	case "autodns":
		if err := n.autodns(&publisher); err != nil {
			return "", err
		}
	case "mock", "mockjson":
		if set.text("mock-file") == "" {
			return "", n.errorf(provider.line, "-mock-file is missing; dnslb does not start without")
		}
		publisher.add("zones", quote(set.text("mock-file")), "")
		if provider.text == "mockjson" {
			if set.text("mock-file-state") == "" {
				return "", n.errorf(provider.line, "-mock-file-state is missing; dnslb does not start without")
			}
			publisher.add("state", quote(set.text("mock-file-state")), "")
			d.differ("Under the systemd unit rota can write the file of -mock-file-state only in /var/lib/rota.")
		}
	default:
		return "", n.errorf(provider.line, "-provider is %q; dnslb has autodns, mock and mockjson", provider.text)
	}
	read, err := n.number("zone-sync-interval-download", 3600)
	if err != nil {
		return "", err
	}
	gap, err := n.number("zone-sync-interval-upload", 60)
	if err != nil {
		return "", err
	}
	publisher.add("read_every", span(time.Duration(read)*time.Second), "")
	publisher.add("min_gap", span(time.Duration(gap)*time.Second), "")
	d.fields.add("publish", object{{provider.text, publisher, ""}}, "-provider; -zone-sync-interval-download and -upload")
	d.differ("rota writes a change at once. min_gap is the time until the next write to the same zone; dnslb compared the DNS every %d seconds.", gap)
	return provider.text, nil
}

// autodns adds user and password. Those in the environment stay there, and a password in the input becomes a file.
func (n *nect) autodns(publisher *object) error {
	d := n.doc
	user, _ := n.settings.last("autodns-username")
	password, _ := n.settings.last("autodns-password")
	if user.text == "" || user.env || user.from != "" {
		name := "AUTODNS_USERNAME"
		if v := user.variable(); v != "" {
			name = v
		}
		publisher.add("user", scalar(`"${`+name+`}"`), "")
		d.differ("%s must be in the environment of rota, as it was for dnslb: in a systemd unit by Environment or EnvironmentFile.", name)
	} else {
		publisher.add("user", quote(user.text), "")
	}
	if password.text == "" || password.env || password.from != "" {
		name := "AUTODNS_PASSWORD"
		if v := password.variable(); v != "" {
			name = v
		}
		publisher.add("password", object{{"env", quote(name), ""}}, "")
		d.differ("%s must be in the environment of rota, too.", name)
		return nil
	}
	publisher.add("password", d.secret("autodns.password", password.text), "")
	d.head = append(d.head, "First write the password beside this file:", n.secretCommand("nectgmbh", "autodns.password"))
	return nil
}

// services writes the load balancers. With classic agents, the checks are those that healthagents support.
func (n *nect) services(publisher string, classic bool) error {
	services, at := object{}, map[string]int{}
	for _, lb := range n.settings["lb"] {
		name, rest, ok := strings.Cut(lb.text, "=")
		if !ok || name == "" || strings.Contains(rest, "=") {
			return n.errorf(lb.line, "-lb is %q; want NAME=http://IP:PORT,tcp://IP:PORT", lb.text)
		}
		endpoints, err := n.endpoints(name, rest, lb.line, classic)
		if err != nil {
			return err
		}
		service := object{{"endpoints", endpoints, ""}, {"publish", quote(publisher), ""}}
		if i, ok := at[name]; ok {
			services[i].value = service // the last one counts
		} else {
			at[name] = len(services)
			services.add(name, service, "")
		}
	}
	n.doc.fields.add("services", services, "-lb")
	return nil
}

// endpoints turns proto://IP:PORT,… into endpoints. dnslb published an address once for each of its ports that was up.
func (n *nect) endpoints(name, text string, line int, classic bool) (list, error) {
	type target struct {
		address string
		checks  list
		url     scalar
	}
	var targets []*target
	for e := range strings.SplitSeq(text, ",") {
		e = strings.TrimSpace(e)
		proto, address, _ := strings.Cut(e, "://")
		at, err := netip.ParseAddrPort(address)
		if err != nil || !at.Addr().Is4() || !slices.Contains([]string{"http", "https", "tcp", "none"}, proto) {
			return nil, n.errorf(line, "%s has the endpoint %q; dnslb takes http, tcp or none with an IPv4 address and a port, such as http://192.0.2.41:80", name, e)
		}
		var check value
		var url scalar
		switch {
		case proto == "none":
			url = quote(at.Addr().String())
		case proto == "tcp":
			url, check = quote(e), quote(fmt.Sprintf("tcp://{}:%d", at.Port()))
		case classic && proto == "http":
			check = object{
				{"type", scalar("http"), ""},
				{"port", scalar(strconv.Itoa(int(at.Port()))), ""},
				{"path", scalar("/healthz"), ""},
				{"host", quote("{}"), ""},
				{"status", scalar("200-299"), ""},
			}
		default:
			url, check = quote(e+"/healthz"), quote(fmt.Sprintf("%s://{}:%d/healthz", proto, at.Port()))
		}
		i := slices.IndexFunc(targets, func(t *target) bool { return t.address == at.Addr().String() })
		if i < 0 {
			i = len(targets)
			targets = append(targets, &target{address: at.Addr().String(), url: url})
		} else {
			targets[i].url = ""
			n.doc.lose("%s has %s several times. In rota an address is up if all its checks succeed; for dnslb one was enough.", name, at.Addr())
		}
		if check != nil {
			targets[i].checks = append(targets[i].checks, check)
		}
	}
	var out list
	for _, t := range targets {
		switch {
		case t.url != "":
			out = append(out, t.url)
		case len(t.checks) == 0:
			out = append(out, quote(t.address))
		default:
			out = append(out, object{{"address", quote(t.address), ""}, {"checks", t.checks, ""}})
		}
	}
	return out, nil
}
