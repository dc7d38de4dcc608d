package migrate

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// dynlbdOptions are all options that dynlbd has. It does not start if one is missing.
var dynlbdOptions = []string{"dns_mode", "dnsttl", "ping_timeout", "thread_timeout", "tsig_key_name", "tsig_key_value", "nameserver", "shm_key"}

// pool is a name with its addresses.
type pool struct {
	name  string
	hosts []host
}

type host struct {
	address string
	rules   []string // of node_exporter, as rota writes them; empty: only a ping
}

func dynlbd(s *source) (*document, error) {
	d := &document{}
	c, err := s.command(d, "dynlbd.py", "dynlbd")
	if err != nil {
		return nil, err
	}
	ping := "OS"
	if c != nil {
		path := "/etc/dynlbd.conf"
		args, err := s.dynlbdFlags(c.args)
		if err != nil {
			return nil, err
		}
		for _, a := range args {
			switch a.name {
			case "cf":
				path = a.text
			case "pm":
				ping = a.text
			}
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
		return nil, s.errorf(0, "dynlbd's file is one map of options and names, such as nameserver: '192.0.2.53'")
	}
	options, pools, err := s.pools(d, docs[0])
	if err != nil {
		return nil, err
	}
	return d, s.dynlbdDocument(d, options, pools, ping)
}

// dynlbdFlags parses arguments like Python's argparse, which takes the flags with one hyphen or with two.
func (s *source) dynlbdFlags(args []word) ([]setting, error) {
	long := map[string]string{"--config-file": "-cf", "--ping-method": "-pm", "--Daemon": "-d", "--foreground": "-f", "--kubelog": "-k"}
	args = slices.Clone(args)
	for i, a := range args {
		name, value, hasValue := strings.Cut(a.text, "=")
		for full, short := range long {
			if len(name) > 2 && strings.HasPrefix(full, name) { // argparse accepts beginnings
				name = short
			}
		}
		if args[i].text = name; hasValue {
			args[i].text += "=" + value
		}
	}
	return s.flags("dynlbd", args, []flag{{"cf", false}, {"pm", false}, {"d", true}, {"f", true}, {"k", false}}, func(string) string { return "" })
}

// pools reads the file: maps are names with their addresses, and all other keys are options.
func (s *source) pools(d *document, root *tree) (map[string]*tree, []pool, error) {
	options := map[string]*tree{}
	var pools []pool
	for _, p := range root.pairs {
		switch {
		case slices.Contains(dynlbdOptions, p.key):
			if p.value.kind != yaml.ScalarNode || p.value.text == "" {
				return nil, nil, s.errorf(p.line, "%s is %s; want a text", p.key, p.value)
			}
			options[p.key] = p.value
		case p.value.kind != yaml.MappingNode && !strings.Contains(p.key, "."):
			return nil, nil, s.errorf(p.line, "dynlbd has no option %q; it has %s", p.key, strings.Join(dynlbdOptions, ", "))
		case p.value.kind != yaml.MappingNode:
			return nil, nil, s.errorf(p.line, "%s has no addresses; write each below it, with a colon after it", p.key)
		case !strings.Contains(p.key, "."):
			return nil, nil, s.errorf(p.line, "%q is not a full name, such as www.example.org", p.key)
		default:
			at := pool{name: p.key}
			for _, h := range p.value.pairs {
				if _, err := netip.ParseAddr(h.key); err != nil {
					return nil, nil, s.errorf(h.line, "%q is not an IP address", h.key)
				}
				rules, err := s.dynlbdRules(d, p.key+" "+h.key, h)
				if err != nil {
					return nil, nil, err
				}
				at.hosts = append(at.hosts, host{h.key, rules})
			}
			pools = append(pools, at)
		}
	}
	var missing []string
	for _, o := range dynlbdOptions {
		if options[o] == nil && o != "dns_mode" && o != "shm_key" { // rota has no use for these two
			missing = append(missing, o)
		}
	}
	if len(missing) > 0 {
		return nil, nil, s.errorf(0, "%s missing; dynlbd does not start without", strings.Join(missing, ", "))
	}
	if mode := options["dns_mode"]; mode != nil && mode.text != "rfc2136" {
		d.differ("dns_mode: %s: dynlbd sent the same DNS updates (RFC 2136) with any value.", mode.text)
	}
	return options, pools, nil
}

// dynlbdRules turns the modules of an address into rules for node_exporter.
func (s *source) dynlbdRules(d *document, where string, h pair) ([]string, error) {
	if h.value.null {
		return nil, nil
	}
	if h.value.kind != yaml.SequenceNode {
		return nil, s.errorf(h.line, "the modules of %s are %s; want a list, such as - all", h.key, h.value)
	}
	var rules []string
	add := func(names ...string) {
		for _, n := range names {
			if !slices.Contains(rules, n) {
				rules = append(rules, n)
			}
		}
	}
	interfaces := 0
	for _, m := range h.value.items {
		switch name := m.text; {
		case name == "all":
			add("cpu", "mem_free(MemFree)", "load1")
		case name == "cpu":
			add("cpu")
		case name == "mem":
			add("mem_free(MemFree)")
		case name == "load":
			add("load1")
		case strings.HasPrefix(name, "net"):
			_, device, _ := strings.Cut(name, ".")
			if device, _, _ = strings.Cut(device, "."); device == "" {
				d.differ("%s: `%s` names no interface, so dynlbd never checked it. Write the rule net(IFACE), such as net(eth0), if you want it.", where, name)
				continue
			}
			add("net(" + device + ")")
			interfaces++
		default:
			return nil, s.errorf(m.line, "unknown module %s; dynlbd has cpu, mem, load, all and net.IFACE", m)
		}
	}
	if interfaces > 1 {
		d.differ("%s: rota checks all interfaces, dynlbd only the first.", where)
	}
	slices.Sort(rules)
	return rules, nil
}

func (s *source) seconds(name string, t *tree) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(t.text))
	if err != nil || n < 1 || n > 1<<30 {
		return 0, s.errorf(t.line, "%s is %s; want a whole number of seconds", name, t)
	}
	return n, nil
}

func (s *source) dynlbdDocument(d *document, options map[string]*tree, pools []pool, ping string) error {
	number := map[string]int{}
	for _, name := range []string{"dnsttl", "ping_timeout", "thread_timeout"} {
		n, err := s.seconds(name, options[name])
		if err != nil {
			return err
		}
		number[name] = n
	}
	timeout := number["ping_timeout"]
	old := func(name string) string { return fmt.Sprintf("%s: %s", name, options[name].text) }

	key := strings.TrimSuffix(options["tsig_key_name"].text, ".")
	d.head = []string{
		"From dynlbd. First write the TSIG key, which is not in this file, beside it:",
		s.secretCommand("dynlbd", "tsig.key"),
	}
	d.fields.add("keys", object{{key, object{
		{"algorithm", scalar("hmac-sha512"), ""}, {"secret", d.secret("tsig.key", options["tsig_key_value"].text), ""},
	}, "tsig_key_name, tsig_key_value; dynlbd always used HMAC-SHA512"}}, "")
	d.fields.add("publish", object{{"bind", object{
		{"type", scalar("rfc2136"), ""}, {"servers", quote(options["nameserver"].text), ""}, {"key", quote(key), ""}, {"transport", scalar("tcp"), ""},
	}, "nameserver"}}, "")

	taken := map[string]bool{}
	names := map[string]string{} // checks of node_exporter by their rules
	checks := object{{"ping", object{{"type", scalar("icmp"), ""}, {"count", scalar(strconv.Itoa(min(timeout, 20))), ""}, {"loss", scalar("5%"), ""}, {"timeout", span(time.Duration(timeout) * time.Second), ""}}, old("ping_timeout") + ", which was also the number of packets"}}
	if ping == "internal" {
		checks = object{{"ping", object{{"type", scalar("icmp"), ""}, {"timeout", scalar("4s"), ""}}, "-pm internal: one packet"}}
		timeout = 4
	} else if timeout > 20 {
		d.lose("a ping has 20 packets, not %d: this is rota's limit.", timeout)
	}
	sets := ruleSets(pools)
	for _, rules := range sets {
		name := "node"
		if len(sets) > 1 {
			name = checkName(rules)
		}
		if taken[name] {
			name += "-" + strconv.Itoa(len(taken))
		}
		taken[name], names[strings.Join(rules, " ")] = true, name
		checks.add(name, object{{"type", scalar("node_exporter"), ""}, {"ping", scalar("false"), ""}, {"rules", quoteAll(rules), ""}}, "")
	}
	d.fields.add("checks", checks, "")

	interval := max(number["thread_timeout"]*2/3, timeout, 1)
	d.fields.add("defaults", object{
		{"ttl", span(time.Duration(number["dnsttl"]) * time.Second), ""},
		{"interval", span(time.Duration(interval) * time.Second), ""},
		{"timeout", span(time.Duration(timeout) * time.Second), ""},
		{"fall", scalar("1"), ""},
		{"rise", scalar("1"), ""},
	}, fmt.Sprintf("%s; 2/3 of %s", old("dnsttl"), old("thread_timeout")))
	d.fields.add("safety", object{
		{"fail_open_below", scalar("0%"), ""}, {"min_published", scalar("1"), ""}, {"min_hold", scalar("0s"), ""}, {"max_change", object{{"records", scalar("100%"), ""}}, ""},
	}, "dynlbd removed all but the last address")

	uses := func(h host) list {
		if len(h.rules) == 0 {
			return list{scalar("ping")}
		}
		return list{scalar("ping"), quote(names[strings.Join(h.rules, " ")])}
	}
	services := object{}
	for _, p := range pools {
		var endpoints list
		same := !slices.ContainsFunc(p.hosts, func(h host) bool { return !slices.Equal(h.rules, p.hosts[0].rules) })
		for _, h := range p.hosts {
			if strings.Contains(h.address, "%") {
				d.lose("%s %s: rota checks a link-local address and never publishes it, because clients cannot use it. dynlbd published it without the interface.", p.name, h.address)
			}
			if same {
				endpoints = append(endpoints, quote(h.address))
			} else {
				endpoints = append(endpoints, object{{"address", quote(h.address), ""}, {"checks", uses(h), ""}})
			}
		}
		service := object{{"endpoints", endpoints, ""}}
		if same && len(p.hosts) > 0 {
			service.add("checks", uses(p.hosts[0]), "")
		}
		service.add("publish", scalar("bind"), "")
		services.add(p.name, service, "")
	}
	d.fields.add("services", services, "")

	d.differ("rota also writes the record _rota.ZONE TXT, with which it owns the zone. An update-policy in BIND must allow it for the key.")
	d.differ("If two addresses failed at once, dynlbd could remove both, and the name was empty. If no address is up, rota keeps the last good answer.")
	if slices.ContainsFunc(slices.Concat(sets...), func(rule string) bool { return strings.HasPrefix(rule, "net(") }) {
		d.differ("Virtual machines often have interfaces of unknown speed. As in dynlbd, the other rules decide then.")
	}
	d.differ("shm_key has no equivalent: a lock in the data directory makes sure that rota runs only once. -d, -f and -k have none either: systemd runs rota, and `log: {file: PATH}` writes the log to a file.")
	d.differ("The rule mem_free(MemFree) is dynlbd's. mem_free alone is better: it counts memory of the page cache as available.")
	return nil
}

// ruleSets returns the different sets of rules, in their order in the file.
func ruleSets(pools []pool) [][]string {
	var sets [][]string
	seen := map[string]bool{"": true}
	for _, p := range pools {
		for _, h := range p.hosts {
			if key := strings.Join(h.rules, " "); !seen[key] {
				seen[key] = true
				sets = append(sets, h.rules)
			}
		}
	}
	return sets
}

// checkName names a check after its rules: node for dynlbd's all, node-cpu, node-all-eth0.
func checkName(rules []string) string {
	text := strings.Join(rules, "-")
	text = strings.NewReplacer("cpu-load1-mem_free(MemFree)", "all", "mem_free(MemFree)", "mem", "load1", "load", "net(", "", ")", "").Replace(text)
	text = strings.Map(func(r rune) rune {
		if r == '.' || r == '_' || '0' <= r && r <= '9' || 'a' <= r|0x20 && r|0x20 <= 'z' {
			return r
		}
		return '-'
	}, text)
	return strings.TrimSuffix("node-"+text, "-all")
}
