package migrate

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Statements of the script. Only these have values; the others do what the script always does.
var (
	pythonAssignment = regexp.MustCompile(`^\s*([A-Za-z_]\w*)\s*=\s*([^=].*)$`)
	pythonName       = regexp.MustCompile(`[A-Za-z_]\w*`)
	pythonText       = regexp.MustCompile(`^[rub]*(?:'([^']*)'|"([^"]*)")$`)
	pythonNumber     = regexp.MustCompile(`^\d+$`)
	pythonUpdate     = regexp.MustCompile(`dns\.update\.Update\(\s*([^,)]+?)\s*[,)]`)
	pythonSplit      = regexp.MustCompile(`\.split\(\s*['"](.)['"]\s*\)\s*\[\s*(-?\d+)\s*\]`)
	pythonKeyring    = regexp.MustCompile(`from_text\(\s*\{\s*['"]([^'"]+)['"]\s*:\s*['"]([^'"]+)['"]`)
	pythonAlgorithm  = regexp.MustCompile(`(?i)hmac[-_]?(md5|sha\d+)`)
	hostDomain       = regexp.MustCompile(`^(?:%s|%\(\w+\)s|\{\w*\}|\{\{.*\}\})\.(.+)$`)
	saltInterface    = regexp.MustCompile(`(?:\[\s*["'](\w+)["']\s*\]\s*\[\s*["']inet["']|ip_interfaces:(\w+))`)
	saltForm         = regexp.MustCompile(`(?i)\bsalt\b|\bgrains\b|\{\{`)
	otherRecord      = regexp.MustCompile(`\.(?:add|replace)\(.*(?:['"]|rdatatype\.)(?i:AAAA|CAA|CNAME|HINFO|MX|NS|SRV|SSHFP|TLSA|TXT)['"]?\s*,`)
	scriptStatement  = regexp.MustCompile(`^(?:import |from |sock\.|\w*update\.(?:delete|add|present|absent|replace)\(|dns\.query\.|if |else:|try:|except|pass$|print)`)
)

// script is what hiveary's dynamic-update.py says.
type script struct {
	server, zone, hosts string // hosts: domain of the hosts' own names
	reverse             []string
	ttl                 int
	separator           string // between the parts of a host name
	part                int    // the one that names the service, from 0
	keyName, key        string
	algorithm           string
	salt                string // interface in a Salt template; empty: the script for one call
}

func hiveary(s *source) (*document, error) {
	if s.name == "" {
		return nil, s.errorf(0, "hiveary's script has no flags; give its file: `rota migrate hiveary dynamic-update.py`")
	}
	d := &document{}
	c, err := s.hivearyScript(d)
	if err != nil {
		return nil, err
	}
	return d, c.document(s, d)
}

// statements returns the lines without comments. Lines that a parenthesis joins are one.
func (s *source) statements() []word {
	var out []word
	var parts []string
	open, first := 0, 0
	end := func() {
		if text := strings.Join(parts, " "); strings.TrimSpace(text) != "" {
			out = append(out, word{text: text, line: first})
		}
		parts = nil
	}
	for i, line := range strings.Split(s.text, "\n") {
		line = strings.TrimRight(withoutComment(line), " \t")
		if open == 0 {
			end()
			first = i + 1
		}
		parts = append(parts, line)
		open = max(0, open+strings.Count(line, "(")-strings.Count(line, ")"))
	}
	end()
	return out
}

// withoutComment removes a comment of Python from a line.
func withoutComment(line string) string {
	quote := rune(0)
	for i, r := range line {
		switch {
		case quote != 0:
			if r == quote {
				quote = 0
			}
		case r == '\'' || r == '"':
			quote = r
		case r == '#':
			return line[:i]
		}
	}
	return line
}

func (s *source) hivearyScript(d *document) (*script, error) {
	c := &script{ttl: 7200, separator: "-", part: 1}
	texts := map[string]string{}
	statements := s.statements()
	uses := map[string]int{} // of each name, once for a statement
	for _, st := range statements {
		names := pythonName.FindAllString(st.text, -1)
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			uses[name]++
		}
	}
	text := func(expression string) string {
		if m := pythonText.FindStringSubmatch(expression); m != nil {
			return m[1] + m[2]
		}
		return texts[expression]
	}
	for _, st := range statements {
		for _, m := range pythonUpdate.FindAllStringSubmatch(st.text, -1) {
			zone := strings.TrimSuffix(text(m[1]), ".")
			switch {
			case zone == "":
				return nil, s.errorf(st.line, "the zone %s is not a text in this script", m[1])
			case strings.HasSuffix(zone, ".arpa"):
				c.addReverse(zone)
			default:
				if c.zone != "" && c.zone != zone {
					d.lose("the script also updates the zone %s. The names of services are only in the last one.", c.zone)
				}
				c.zone = zone
			}
			if a := pythonAlgorithm.FindStringSubmatch(st.text); a != nil {
				c.algorithm = "hmac-" + strings.ToLower(a[1])
			}
		}
		if m := pythonKeyring.FindStringSubmatch(st.text); m != nil {
			c.keyName, c.key = strings.TrimSuffix(m[1], "."), m[2]
		}
		m := pythonAssignment.FindStringSubmatch(st.text)
		if m == nil {
			if !scriptStatement.MatchString(strings.TrimSpace(st.text)) || otherRecord.MatchString(st.text) {
				d.lose("line %d has no equivalent: %s", st.line, strings.TrimSpace(st.text))
			}
			continue
		}
		name, value := m[1], strings.TrimSpace(m[2])
		literal := pythonText.MatchString(value)
		texts[name] = text(value)
		switch name {
		case "server_addr":
			if c.server = texts[name]; c.server == "" {
				return nil, s.errorf(st.line, "server_addr is %s; want a text", value)
			}
		case "zone":
			c.zone = strings.TrimSuffix(texts[name], ".")
		case "reverse":
			c.addReverse(strings.TrimSuffix(texts[name], "."))
		case "ttl":
			n, err := strconv.Atoi(strings.Trim(value, `'"`))
			if err != nil || n < 1 || n > 1<<30 {
				return nil, s.errorf(st.line, "ttl is %s; want a whole number of seconds", value)
			}
			c.ttl = n
		case "fqdn":
			first, _, _ := strings.Cut(value, " % ")
			if h := hostDomain.FindStringSubmatch(text(strings.TrimSpace(strings.TrimPrefix(first, "f")))); h != nil {
				c.hosts = strings.TrimSuffix(h[1], ".")
			}
		case "service":
			split := pythonSplit.FindStringSubmatch(value)
			if split == nil {
				return nil, s.errorf(st.line, "service is %s; want a part of the host name, such as hostname.split('-')[1]", value)
			}
			c.separator = split[1]
			c.part, _ = strconv.Atoi(split[2])
			if c.part < 0 || c.part > 2 {
				return nil, s.errorf(st.line, "part %s of the host name cannot be found by a pattern of rota: only the first three can", split[2])
			}
		case "hostname", "eth_ip", "sock", "current_addresses", "addrs", "keyring":
		default:
			if (literal || pythonNumber.MatchString(value)) && uses[name] == 1 {
				return nil, s.errorf(st.line, "unknown variable %s; the script has server_addr, zone, reverse, fqdn, ttl and service", name)
			}
		}
	}
	if saltForm.MatchString(s.text) {
		c.salt = "eth0"
		if m := saltInterface.FindStringSubmatch(s.text); m != nil {
			c.salt = m[1] + m[2]
		}
	}
	if c.zone == "" {
		c.zone = c.hosts
	}
	if c.hosts == "" {
		c.hosts = c.zone
	}
	if c.server == "" || c.zone == "" {
		return nil, s.errorf(0, "there is no server_addr or no zone: is this hiveary's dynamic-update.py?")
	}
	return c, nil
}

func (c *script) addReverse(zone string) {
	if zone != "" && !slices.Contains(c.reverse, zone) {
		c.reverse = append(c.reverse, zone)
	}
}

// network returns the addresses of a reverse zone, or "" if it is a part of a /24 (RFC 2317).
func network(zone string) string {
	if rest, ok := strings.CutSuffix(zone, ".in-addr.arpa"); ok {
		parts := strings.Split(rest, ".")
		slices.Reverse(parts)
		bits := 8 * len(parts)
		for len(parts) < 4 {
			parts = append(parts, "0")
		}
		if p, err := netip.ParsePrefix(strings.Join(parts, ".") + "/" + strconv.Itoa(bits)); err == nil {
			return p.String()
		}
	}
	if rest, ok := strings.CutSuffix(zone, ".ip6.arpa"); ok {
		digits := strings.Split(rest, ".")
		slices.Reverse(digits)
		text := strings.Join(digits, "")
		if len(text) != len(digits) || len(text) > 32 {
			return ""
		}
		padded := text + strings.Repeat("0", 32-len(text))
		var groups []string
		for i := 0; i < 32; i += 4 {
			groups = append(groups, padded[i:i+4])
		}
		if p, err := netip.ParsePrefix(strings.Join(groups, ":") + "/" + strconv.Itoa(4*len(text))); err == nil {
			return p.Masked().String()
		}
	}
	return ""
}

func (c *script) document(s *source, d *document) error {
	publisher := object{{"type", scalar("rfc2136"), ""}, {"servers", quote(c.server), ""}}
	if c.salt == "" {
		publisher.add("transport", scalar("tcp"), "")
		d.head = []string{"From hiveary's script. On every host, instead of the script:", "rota register --direct --config rota.yaml"}
	} else {
		d.head = []string{
			"From hiveary's Salt template. One rota runs beside the name server, with this file. In the highstate, instead of the script:",
			"rota register --interface " + c.salt + " --addr https://rota." + c.zone + ":8080",
		}
	}
	if c.key != "" {
		key := keyWith(c.algorithm)
		key.add("secret", d.secret("tsig.key", c.key), "")
		d.head = append(d.head, "First write the TSIG key beside this file:", s.secretCommand("hiveary", "tsig.key"))
		d.fields.add("keys", object{{c.keyName, key, ""}}, "")
		publisher.add("key", quote(c.keyName), "")
	} else {
		d.differ("The updates are not signed, as before: the name server accepts them by address (allow-update). Better is a key, under `keys` and in `key`.")
	}
	d.fields.add("publish", object{{"ns", publisher, ""}}, "server_addr")

	pattern := [][]string{{"{service}", "{env}"}, {"{id}", "{service}", "{env}"}, {"{id}", "{env}", "{service}"}}[c.part]
	block := object{
		{"type", scalar("register"), ""},
		{"host_name", quote(strings.Join(pattern, c.separator)), fmt.Sprintf("the service is part %d of the host name", c.part+1)},
		{"service_name", quote("{service}." + c.zone), ""},
	}
	also := object{{"host_record", quote("{host}." + c.hosts), ""}}
	switch len(c.reverse) {
	case 0:
	case 1:
		also.add("ptr", quote(c.reverse[0]), "")
	default:
		also.add("ptr", quoteAll(c.reverse), "")
	}
	block.add("also", also, "")
	block.add("ttl", span(time.Duration(c.ttl)*time.Second), "")
	if c.salt != "" {
		var networks []string
		for _, zone := range c.reverse {
			if n := network(zone); n != "" {
				networks = append(networks, n)
			}
		}
		if len(networks) > 0 {
			block.add("networks", quoteAll(networks), "hosts outside the reverse zone are refused")
		}
	}
	block.add("publish", scalar("ns"), "")
	d.fields.add("discover", list{block}, "")

	if c.salt == "" {
		options := ""
		for _, zone := range c.reverse {
			options += " --ptr " + zone
		}
		d.differ("This does the same without a file: rota register --server %s --zone %s%s", c.server, c.zone, options)
		d.differ("A host with a new address also replaces the old one in its service. `rota deregister` removes a host.")
		d.differ("The script changed only A records. rota also writes AAAA records, if the host reaches the name server by IPv6. `--address` sets the addresses, and then removes those of a family without one.")
	} else {
		d.differ("As before, hosts are not checked and never expire. `check` and `expire_after` under `discover` add that.")
		d.change("each host needs a token: see `api.tokens` with the role `agent` in docs/guides/register.md. The hosts must reach rota, so set `api: {listen: \":8080\", tls: auto}`.")
		d.differ("It also works without a running rota, as before: `rota register --direct --config rota.yaml` on each host.")
	}
	d.differ("Host names with _ are refused, and names that do not fit the pattern are an error.")
	return nil
}
