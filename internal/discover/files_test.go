package discover

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

var parse = Parse{
	Service: rota.ParseName,
	Target: func(s string) (rota.Endpoint, uint16, error) {
		if host, _, _ := strings.Cut(s, ":"); strings.HasSuffix(host, ".test") {
			return rota.Endpoint{Name: rota.MustParseName(host)}, 0, nil
		}
		p, err := netip.ParseAddrPort(s)
		return rota.Endpoint{Address: p.Addr()}, p.Port(), err
	},
}

// file makes a file of lines such as "192.0.2.1:443 job=web weight=2".
func file(path string, lines ...string) rota.TargetFile {
	f := rota.TargetFile{Path: path}
	for i, line := range lines {
		words := strings.Fields(line)
		t := rota.FileTarget{Place: fmt.Sprintf("%s:%d:1", path, i+1), Address: words[0], Labels: map[string]string{}}
		for _, w := range words[1:] {
			k, v, _ := strings.Cut(w, "=")
			t.Labels[k] = v
		}
		f.Targets = append(f.Targets, t)
	}
	return f
}

// written writes services in one line: "web.test: 192.0.2.1 2/3 ams 443", with weight, priority, site and ports.
func written(services []rota.Service) string {
	var out []string
	for _, v := range services {
		var endpoints []string
		for _, e := range append(v.Endpoints, v.ByName...) {
			text := e.Name.Short()
			if e.Address.IsValid() {
				text = e.Address.String()
			}
			words := []string{text, fmt.Sprintf("%d/%d", e.Weight, e.Priority)}
			if e.Site != "" {
				words = append(words, e.Site)
			}
			for _, u := range e.Checks {
				words = append(words, fmt.Sprint(u.Check.Port))
			}
			endpoints = append(endpoints, strings.Join(words, " "))
		}
		out = append(out, v.Name.Short()+": "+strings.Join(endpoints, ", "))
	}
	return strings.Join(out, "; ")
}

func TestServicesOfFiles(t *testing.T) {
	broken := func(path, why string) rota.TargetFile { return rota.TargetFile{Path: path, Trouble: path + ": " + why} }
	first := []rota.TargetFile{file("a", "192.0.2.1:443 job=web weight=2 priority=3 site=ams", "h.test job=web"), file("b", "192.0.2.2:443 job=web", "192.0.2.3:25 job=mail")}
	const all = "mail.test: 192.0.2.3 1/1 25; web.test: 192.0.2.1 2/3 ams 443, 192.0.2.2 1/1 443, h.test 1/1"
	for _, c := range []struct {
		name   string
		files  []rota.TargetFile
		change func(*rota.FileSource)
		want   string
		says   string
	}{
		{"the same", first, nil, all, ""},
		{"a broken file", []rota.TargetFile{first[0], broken("b", "is half")}, nil, all, "b: is half; 2 endpoints from it stay"},
		{"a file is gone", first[:1], nil, all, "b: there is no such file any more: put it back, or write another name in the block; 2 endpoints from it stay"},
		{"all files are gone", nil, nil, all, "in the block; 2 endpoints from it stay\nb: there"},
		{"a target is gone", []rota.TargetFile{first[0], file("b", "192.0.2.3:25 job=mail")}, nil, "mail.test: 192.0.2.3 1/1 25; web.test: 192.0.2.1 2/3 ams 443, h.test 1/1", ""},
		{"the last target is gone", []rota.TargetFile{first[0], file("b", "192.0.2.2:443 job=web")}, nil, all, "no file names an endpoint of mail.test any more, so its last ones stay"},
		{"a target moves to another file", []rota.TargetFile{first[0], broken("b", "is empty"), file("c", "192.0.2.2:443 job=web")}, nil, all, "b: is empty; 2 endpoints"},
		{"an empty list", []rota.TargetFile{file("a"), first[1]}, nil, "mail.test: 192.0.2.3 1/1 25; web.test: 192.0.2.2 1/1 443", ""},
		{"only empty lists", []rota.TargetFile{file("a"), file("b")}, nil, all, "no file names an endpoint of web.test any more"},
		{"a file becomes blank", []rota.TargetFile{first[0], {Path: "b", Trouble: "is empty", Blank: true}}, nil, all, "is empty; 2 endpoints from it stay"},
		{"a new blank file", append(first[:2:2], rota.TargetFile{Path: "c", Trouble: "is empty", Blank: true}), nil, all, ""},
		{"other files with empty lists", []rota.TargetFile{file("c/d")}, func(f *rota.FileSource) { f.Paths = []string{"c/*"} }, all, "a: is not in the block any more"},
		{"no label", append(first[:1:1], file("b", "192.0.2.2:443 job=web", "192.0.2.9:1")), nil, all, `b:2:1: target "192.0.2.9:1": it has no label job, which is a part of the name of its service; rota uses 1 of 2 targets`},
		{"changes beside an unusable target", append(first[:1:1], file("b", ":80 job=web", "192.0.2.9:443 job=web", "192.0.2.3:25 job=mail")), nil, strings.Replace(all, "2.2 ", "2.9 ", 1), "uses 2 of 3"},
		{"a target becomes unusable", append(first[:1:1], file("b", "192.0.2.2:443 job=web priority=high", "192.0.2.3:25 job=mail")), nil, all, "1 endpoint from it stays"},
		{"only unusable targets", append(first[:1:1], file("b", ":80 job=web")), nil, all, "uses 0 of 1 target; 2 endpoints from it stay"},
		{"no address", append(first[:2:2], file("c", "https://x job=web")), nil, all, `c:1:1: target "https://x":`},
		{"a bad weight", append(first[:2:2], file("c", "192.0.2.9:1 job=web weight=-1")), nil, all, `label weight is "-1"`},
		{"the service itself", append(first[:2:2], file("c", "web.test job=web")), nil, all, "web.test is the service itself"},
		{"another name of the services", first, func(f *rota.FileSource) { f.ServiceName = "all.test" }, "all.test: 192.0.2.1 2/3 ams 443, 192.0.2.2 1/1 443, 192.0.2.3 1/1 25, h.test 1/1", ""},
		{"other files", []rota.TargetFile{file("c/d", "192.0.2.9:443 job=web")}, func(f *rota.FileSource) { f.Paths = []string{"c/*"} }, "web.test: 192.0.2.9 1/1 443", ""},
		{"other files that are missing", nil, func(f *rota.FileSource) { f.Paths = []string{"c/*"} }, all, "2 endpoints from it stay"},
	} {
		from := rota.FileSource{Name: "file", Paths: []string{"*"}, ServiceName: "{job}.test", Service: rota.Service{TTL: 30}}
		before, troubles := Services(&from, first, parse, nil)
		if got := written(before); got != all || len(troubles.All()) > 0 {
			t.Fatalf("%s, %q", got, troubles)
		}
		if c.change != nil {
			c.change(&from)
		}
		now, troubles := Services(&from, c.files, parse, before)
		if got := written(now); got != c.want {
			t.Errorf("%s:\n%s, want\n%s", c.name, got, c.want)
		}
		text := strings.Join(troubles.All(), "\n")
		if !strings.Contains(text, c.says) || c.says == "" && text != "" {
			t.Errorf("%s: %q, want %q", c.name, text, c.says)
		}
		again, same := Services(&from, c.files, parse, now)
		if d := state.Differences("file", now, again); len(d) > 0 || strings.Join(same.All(), "\n") != text {
			t.Errorf("%s: the second time it is %s, %q", c.name, written(again), same)
		}
	}
}

// A check uses the port of the target, unless it has its own.
func TestPortOfATarget(t *testing.T) {
	for _, c := range []struct {
		check  rota.Check
		target string
		want   string
	}{
		{rota.Check{Kind: rota.KindHTTPS}, "192.0.2.1:8443", "https://{}:8443 host web.test"},
		{rota.Check{Kind: rota.KindHTTPS, Port: 443}, "192.0.2.1:8443", "https://{}:443 host web.test"},
		{rota.Check{Kind: rota.KindHTTPS}, "h.test", "https://{}:443 host web.test"},
		{rota.Check{Kind: rota.KindICMP}, "192.0.2.1:8443", "icmp://{} host web.test"},
		{rota.Check{Kind: rota.KindTCP}, "h.test", ""},
	} {
		from := &rota.FileSource{ServiceName: "web.test", Ports: map[rota.Kind]uint16{rota.KindHTTPS: 443, rota.KindTCP: 0}}
		c.check.Host = rota.NameOfService
		c.check.Name = c.check.Describe()
		from.Endpoint.Checks = []rota.Use{{Check: &c.check}}
		services, troubles := Services(from, []rota.TargetFile{file("a", c.target)}, parse, nil)
		got := ""
		for _, v := range services {
			got = append(v.Endpoints, v.ByName...)[0].Checks[0].Check.Name
		}
		if got != c.want || (len(troubles.All()) > 0) != (c.want == "") {
			t.Errorf("%s of %s: %q, %q, want %q", c.check.Name, c.target, got, troubles, c.want)
		}
	}
}

// A file that would give a service too many endpoints is not used.
func TestTooManyTargets(t *testing.T) {
	large := rota.TargetFile{Path: "b"}
	for i := range rota.MaxEndpoints {
		large.Targets = append(large.Targets, rota.FileTarget{Place: "b", Address: fmt.Sprintf("10.0.%d.%d:80", i>>8, i&255)})
	}
	from := rota.FileSource{Name: "file", Paths: []string{"*"}, ServiceName: "web.test"}
	if now, troubles := Services(&from, []rota.TargetFile{large}, parse, nil); len(troubles.All()) > 0 || len(now[0].Endpoints) != rota.MaxEndpoints {
		t.Errorf("at the limit: %q", troubles)
	}
	now, troubles := Services(&from, []rota.TargetFile{file("a", "192.0.2.1:443"), large}, parse, nil)
	if len(now[0].Endpoints) != 1 || len(troubles.All()) != 1 || !strings.Contains(troubles.Troubles[0], "web.test gets more than 20000 targets") {
		t.Errorf("above the limit: %d endpoints, %q", len(now[0].Endpoints), troubles)
	}
}

// The last endpoints of an emptied file leave when another file names one, also if the leader still has the full file.
func TestOlderFileAfterAnEmptyList(t *testing.T) {
	from := &rota.FileSource{Name: "file", Paths: []string{"*"}, ServiceName: "web.test"}
	files := []rota.TargetFile{file("a", "192.0.2.1:443"), file("b", "192.0.2.2:443")}
	before, _ := Services(from, files[:1], parse, nil)
	w := newWorld(t)
	if err := w.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}}); err != nil {
		t.Fatal(err)
	}
	if err := w.apply(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "file", Inputs: Inputs(from, []rota.TargetFile{file("a")})}}); err != nil {
		t.Fatal(err)
	}
	now, troubles := Services(from, WithoutOlder(w.state, files, Inputs(from, files), before), parse, before)
	if got := written(now); got != "web.test: 192.0.2.2 1/1 443" || len(troubles.All()) > 0 {
		t.Errorf("%s, %q", got, troubles)
	}
}
