package migrate

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// serviceType is how gdnsd checks an address.
type serviceType struct {
	check    bool          // false: rota has no check for it
	constant bool          // the state never changes
	lasting  time.Duration // until an address that is up can be down
}

// checks turns service_types into checks.
func (g *gdnsdFile) checks(t *tree) (object, error) {
	g.types["up"] = &serviceType{constant: true}
	g.types["down"] = &serviceType{constant: true}
	out := object{}
	if t == nil {
		return out, nil
	}
	for _, p := range t.pairs {
		if p.value.kind != yaml.MappingNode {
			return nil, g.source.errorf(p.line, "the service type %s is %s; want { plugin => … }", p.key, p.value)
		}
		number := map[string]int{"up_thresh": 20, "ok_thresh": 10, "down_thresh": 10, "interval": 10, "timeout": 0, "port": 0}
		for _, s := range p.value.pairs {
			if _, known := number[s.key]; !known {
				continue
			}
			n, err := g.number(s, 1, 65535)
			if err != nil {
				return nil, err
			}
			number[s.key] = n
		}
		if number["timeout"] == 0 {
			number["timeout"] = max(1, number["interval"]/2)
		}
		if p.value.str("plugin") == "extfile" {
			if err := g.extfile(p, number, &out); err != nil {
				return nil, err
			}
			continue
		}
		check, err := g.check(p, number)
		if err != nil {
			return nil, err
		}
		kind := &serviceType{check: check != nil, constant: check == nil, lasting: time.Duration(number["down_thresh"]*number["interval"]) * time.Second}
		g.types[p.key] = kind
		if check == nil {
			continue
		}
		seconds := func(n int) scalar { return span(time.Duration(n) * time.Second) }
		interval := seconds(number["interval"])
		check.add("interval", interval, "")
		check.add("timeout", seconds(number["timeout"]), "")
		check.add("fast_interval", interval, "")
		check.add("slow_interval", interval, "")
		for _, key := range []struct{ new, old string }{{"rise", "up_thresh"}, {"ok", "ok_thresh"}, {"fall", "down_thresh"}} {
			check.add(key.new, scalar(strconv.Itoa(number[key.old])), "")
		}
		out.add(p.key, check, "")
		g.doc.differ("The numbers of failures and successes, and the time between them, are those of gdnsd: by its defaults an address leaves after 100 seconds, and returns after 200. For rota's 10 to 15 seconds, remove rise, ok, fall, fast_interval and slow_interval.")
	}
	return out, nil
}

// check returns what is checked, or nil if rota has no equivalent.
func (g *gdnsdFile) check(p pair, number map[string]int) (object, error) {
	t := p.value
	known := []string{"plugin", "up_thresh", "ok_thresh", "down_thresh", "interval", "timeout"}
	var out object
	plugin := t.str("plugin")
	switch plugin {
	case "http_status", "": // without a plugin, old versions used this one
		known = append(known, "port", "url_path", "vhost", "ok_codes")
		out.add("type", scalar("http"), "")
		if n := number["port"]; n != 0 {
			out.add("port", scalar(strconv.Itoa(n)), "")
		}
		if v := t.str("url_path"); v != "" {
			out.add("path", quote(v), "")
		}
		if v := t.str("vhost"); v != "" {
			out.add("host", quote(v), "")
		} else {
			out.add("host", quote("{}"), "")
			g.doc.differ("Without vhost, gdnsd sent no Host header. rota always sends one, here the address.")
		}
		codes := list{scalar("200")}
		if v := t.get("ok_codes"); v != nil {
			codes = nil
			for _, c := range v.list() {
				n, err := g.number(pair{"ok_codes", c.line, c}, 100, 999)
				if err != nil {
					return nil, err
				}
				codes = append(codes, scalar(strconv.Itoa(n)))
			}
		}
		out.add("status", codes, "")
		out.add("body", scalar("ignore"), "")
	case "tcp_connect":
		known = append(known, "port")
		if number["port"] == 0 {
			return nil, g.source.errorf(p.line, "the service type %s has no port", p.key)
		}
		out.add("type", scalar("tcp"), "")
		out.add("port", scalar(strconv.Itoa(number["port"])), "")
	case "extmon":
		known = append(known, "cmd", "direct", "max_proc")
		cmd := t.get("cmd")
		if cmd == nil || len(cmd.list()) == 0 {
			return nil, g.source.errorf(p.line, "the service type %s has no cmd", p.key)
		}
		var command list
		for _, word := range cmd.list() {
			command = append(command, quote(strings.ReplaceAll(word.text, "%%ITEM%%", "{}")))
		}
		out.add("type", scalar("exec"), "")
		out.add("command", command, "")
		if strings.EqualFold(t.str("direct"), "true") {
			number["up_thresh"], number["ok_thresh"], number["down_thresh"] = 1, 1, 1
		}
		g.doc.differ("rota runs at most 32 commands at once.")
	case "static", "null":
		if plugin == "static" && strings.EqualFold(t.str("state"), "up") {
			return nil, nil
		}
		g.doc.lose("the service type %s always has the same state and is not checked: %s. `rota drain` takes an address out.", p.key, vscfText(t))
		return nil, nil
	default:
		g.doc.lose("the service type %s has no equivalent, so it is not checked: %s.", p.key, vscfText(t))
		return nil, nil
	}
	for _, s := range t.pairs {
		if !slices.Contains(known, s.key) {
			return nil, g.source.errorf(s.line, "gdnsd's service types with the plugin %s have no key %q; they have %s", plugin, s.key, strings.Join(known, ", "))
		}
	}
	return out, nil
}

// extfile adds a check of type agent, to which the program that wrote the file reports.
func (g *gdnsdFile) extfile(p pair, number map[string]int, checks *object) error {
	file := p.value.str("file")
	if file == "" {
		return g.source.errorf(p.line, "the service type %s has no file", p.key)
	}
	direct, err := g.boolean(p.value, "direct")
	if err != nil {
		return err
	}
	down, err := g.boolean(p.value, "def_down")
	if err != nil {
		return err
	}
	lasting := math.MaxInt32
	if !direct {
		lasting = number["down_thresh"] * number["interval"]
		g.doc.loseOne(p.key, "a report counts at once, without the thresholds of these service types")
	} else if ttl := p.value.get("def_ttl"); ttl != nil {
		if lasting, err = g.number(pair{"def_ttl", ttl.line, ttl}, 0, math.MaxInt32); err != nil {
			return err
		}
	}
	if down {
		g.doc.loseOne(p.key, "an endpoint without a first report is unknown at the start, not down as with def_down of these service types")
	}
	g.types[p.key] = &serviceType{check: true, lasting: time.Duration(lasting) * time.Second}
	maxAge := 24*time.Hour + time.Duration(len(*checks))*time.Second
	checks.add(p.key, object{{"type", scalar("agent"), ""}, {"max_age", span(maxAge), ""}}, "extfile "+file)
	g.doc.change("rota does not read the files of extfile. Let the program that writes them run `rota report SERVICE/ADDRESS up` or `down` instead: for every endpoint at each change, and at least twice a day.")
	g.doc.differ("Each extfile has another max_age, because checks with equal settings share the reports for an address. An endpoint without a report for max_age is down, unless it also has a check that probes it.")
	return nil
}
