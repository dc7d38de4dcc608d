package config

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestFullExampleLoads(t *testing.T) {
	files := tree{
		"/etc/rota/ops.token": "ops-0123456789abcdef", "/etc/rota/xfr.key": bindKey, "/run/credentials/tsig.key": secret64,
		"/etc/rota/cluster-ca.crt": certPEM, "/etc/rota/agents.crt": certPEM, "/etc/rota/agents.key": keyPEM, "/etc/rota/agents-ca.crt": certPEM,
		"/etc/rota/dot.crt": certPEM, "/etc/rota/dot.key": keyPEM, "/etc/rota/proxy.key": "proxy-0123456789abcdef",
		"/etc/rota/autodns.pw": "a", "/etc/rota/dynu.token": "b", "/etc/rota/cf.token": "c", "/etc/rota/pdns.key": "d", "/etc/rota/desec.token": "g", "/etc/rota/hook.secret": secret64,
		"/etc/rota/hetzner.token": "i", "/etc/rota/ovh.secret": "j", "/etc/rota/ovh.consumer": "k", "/etc/rota/telegram.token": "l", "/etc/rota/pagerduty.key": "m",
		"/etc/rota/fra.nets": "192.0.2.0/24", "/etc/rota/probe.pw": "h", "/etc/rota/probe.crt": certPEM, "/etc/rota/probe.key": keyPEM, "/etc/rota/internal-ca.crt": certPEM,
	}
	o := options(merged([]tree{certificates, files}))
	o.Env = environment("CREDENTIALS_DIRECTORY", "/run/credentials", "ROTA_GRAFANA_TOKEN", "look-0123456789abcdef", "ACME_TSIG", secret64,
		"AUTODNS_USER", "me", "DO_TOKEN", "f")
	if _, err := Parse("/etc/rota/rota.yaml", []byte(example(t, "full.yaml")), o); err != nil {
		t.Error(err)
	}
}

func TestMinimalExamplesLoad(t *testing.T) {
	c := parse(t, example(t, "min-embedded.yaml"))
	v := c.Services.Services()[0]
	if v.Name != "www.lb.example.org." || v.Zone != "lb.example.org." || !slices.Equal(v.Publish, []string{rota.Embedded}) || v.TTL != 30 {
		t.Errorf("service: %+v", v)
	}
	if len(v.Endpoints) != 2 || v.Endpoints[1].Address != netip.MustParseAddr("192.0.2.11") || v.Endpoints[1].Checks[0].Check.Port != 80 {
		t.Errorf("endpoints: %+v", v.Endpoints)
	}
	want := Zone{
		Name: "lb.example.org.", NS: []rota.Name{"ns1.example.org.", "ns2.example.org."}, MName: "ns1.example.org.", RName: "hostmaster.lb.example.org.",
		Refresh: 7200, Retry: 1800, Expire: 1209600, Minimum: 5, TTL: 3600,
	}
	if d := cmp.Diff(&DNS{Listen: []string{":53"}, Zones: []Zone{want}, Packed: []rota.StaticZone{want.pack()}, RateLimit: RateLimit{1000, 2}}, c.DNS); d != "" {
		t.Error(d)
	}
	if err := state.ValidateSpec(*wholeSpec(c)); err != nil {
		t.Error(err)
	}

	c = parse(t, example(t, "min-rfc2136.yaml"), tree{"/etc/rota/tsig.key": bindKey})
	p := c.Publishers[0]
	if len(c.Publishers) != 1 || p.Name != "ns1.example.org/example.org" || !slices.Equal(p.Settings.(*rfc2136.Options).Servers, []string{"ns1.example.org:53"}) ||
		!slices.Equal(p.Zones, []rota.Name{"example.org."}) || len(p.Keys) != 1 || p.Keys[0].Name != "ddns." ||
		p.Keys[0].Algorithm != "hmac-sha512." || p.Keys[0].Secret.Reveal() != secret64 {
		t.Errorf("publisher: %+v", p)
	}
	v = c.Services.Services()[0]
	k := v.Endpoints[2].Checks[0].Check
	if !slices.Equal(v.Publish, []string{p.Name}) || k.Kind != rota.KindHTTPS || k.Port != 443 || k.Host != "www.example.org" || k.Path != "/health" || k.Timing != rota.DefaultTiming() {
		t.Errorf("service: %+v", v)
	}
	if len(c.Warnings) != 0 {
		t.Errorf("warnings: %v", c.Warnings)
	}
}

// Who is checked is asked under the service's name, under another, or under its own address, which the effective configuration says again.
func TestHostOfAnEndpointItself(t *testing.T) {
	for host, want := range map[string]string{"": "www.lb.test", ", host: shop.test": "shop.test", `, host: "{}"`: ""} {
		text := `services: {www.lb.test: {endpoints: [192.0.2.1], check: {type: http, port: 80` + host + `}, publish: "rfc2136://192.0.2.53/lb.test"}}`
		c := parse(t, text)
		if got := c.Services.Services()[0].Endpoints[0].Checks[0].Check.Host; got != want {
			t.Errorf("host%s: %q, want %q", host, got, want)
		}
		if got := parse(t, string(c.Effective())).Services.Services()[0].Endpoints[0].Checks[0].Check.Host; got != want {
			t.Errorf("host%s: %q after the effective configuration was read, want %q", host, got, want)
		}
	}
}

func TestFormat(t *testing.T) {
	for name, c := range map[string]struct{ in, want string }{
		"line ends, mark, blanks": {"\ufeffa: 1  \r\n\r\n\r\n\r\nb: 2\t\r\n\r\n", "a: 1\n\nb: 2\n"},
		"deep": {
			"a:\n    b:\n        - x\n        # of y\n        - y: 1\n          z: 2 # why\n# end\n",
			"a:\n  b:\n    - x\n    # of y\n    - y: 1\n      z: 2 # why\n# end\n",
		},
		"list at its key": {"a:\n- x\n- y\nb: 1\n", "a:\n  - x\n  - y\nb: 1\n"},
		"block text":      {"a:\n    t: |\n        x\n\n\n          y  \n    u: 1\n", "a:\n  t: |\n      x\n\n\n        y  \n  u: 1\n"},
		"flow goes on":    {"a:\n    b: [1,\n        2]\n", "a:\n  b: [1,\n      2]\n"},
		"quoted goes on":  {"a:\n    b: \"x\n\n      y\"\n    c: 1\n", "a:\n  b: \"x\n\n    y\"\n  c: 1\n"},
		"spaces": {
			"a: [192.0.2.1,   192.0.2.2 ,\"x ,  y\"]   # why,  then\nb:   { c: 1,d:   [ ] , e: it's  so, f: 'x' }\ng:    |\n  x,   y\nh: a,   b\ni:   # none\nj: [ # of j\n  1 ,2\n]\n",
			"a: [192.0.2.1, 192.0.2.2, \"x ,  y\"]   # why,  then\nb: {c: 1, d: [], e: it's  so, f: 'x'}\ng: |\n  x,   y\nh: a,   b\ni:   # none\nj: [ # of j\n  1, 2\n]\n",
		},
		"json": {`{"a":1, // one` + "\n" + `"b":[1,2]}`, "{\n\t\"a\": 1, // one\n\t\"b\": [1, 2],\n}\n"},
	} {
		got, err := Format("tab.yaml", []byte(c.in))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if d := cmp.Diff(c.want, string(got)); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
	for _, name := range []string{"full.yaml", "min-embedded.yaml", "min-rfc2136.yaml"} {
		in := example(t, name)
		got, err := Format("tab.yaml", []byte(in))
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(in, string(got)); d != "" {
			t.Errorf("%s is not laid out: %s", name, d)
		}
	}
	if _, err := Format("tab.yaml", []byte("a:\n\tb: [")); err == nil || !strings.HasPrefix(err.Error(), "tab.yaml:2:1: ") {
		t.Errorf("what is no YAML: %v", err)
	}
}

func FuzzFormat(f *testing.F) {
	for _, s := range []string{
		example(f, "full.yaml"), rich, "a:\n    - b: 1\n      c: |\n         x\n", "a: \"x\n  y\"\n", "- a\n-  - b\n   - c\n", "? a\n: b\n", "{a: 1,\n  b: 2}",
		"a:\n- - x\n  - y\n# c\n", "a: >-\n  x\n   y\n\n#c", "{\"a\": 1 /* x */}", "a: 'it''s\n  b'\n", "a: &x\n    b: 1\nc: *x\n", "a:\n    x\n    y\n", "a:   {b:  [1,2 ,3], c:   \"x,  y\", ? d }\n", "- [a  ,\n  b, # c\n  'x\n  y' ]\n",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		if len(in) > 1<<16 {
			return
		}
		once, err := Format("tab.yaml", in)
		if err != nil {
			return
		}
		twice, err := Format("tab.yaml", once)
		if err != nil {
			t.Fatalf("%v\n%q\n%q", err, in, once)
		}
		if string(once) != string(twice) {
			t.Fatalf("not settled:\n%q\n%q\n%q", in, once, twice)
		}
	})
}

func TestInclude(t *testing.T) {
	main := "include: [conf.d/*.yaml]\nservices: {a.example.org: {endpoints: [192.0.2.1], publish: b, labels: {x: \"1\"}}}\n"
	files := tree{
		"/etc/rota/conf.d/1.yaml":     "publish: {b: {type: rfc2136, servers: [192.0.2.53]}}\nservices: {a.example.org: {endpoints: [192.0.2.2], labels: {y: \"2\"}}}\n",
		"/etc/rota/conf.d/2.yaml":     "include: sub/*.json\n",
		"/etc/rota/conf.d/sub/3.json": `{"services": {"b.example.org": {"endpoints": ["192.0.2.3"], "publish": "b"}}}`,
	}
	c := parse(t, main, files)
	if c.Services.Len() != 2 || len(c.Services.Services()[0].Endpoints) != 2 || len(c.Services.Services()[0].Labels) != 2 || len(c.Files) != 4 {
		t.Errorf("%+v %v", c.Services.Services(), c.Files)
	}
	for name, f := range map[string]struct {
		files tree
		want  string
	}{
		"scalar twice":     {tree{"/etc/rota/conf.d/1.yaml": "services: {a.example.org: {publish: c}}"}, "services.a.example.org.publish is set twice: first at /etc/rota/rota.yaml:2:61"},
		"kinds differ":     {tree{"/etc/rota/conf.d/1.yaml": "services: [a]"}, "services is a list here and a map at /etc/rota/rota.yaml:2:11"},
		"twice, elsewhere": {tree{"/etc/rota/conf.d/1.yaml": "services: {a.example.org: {endpoints: [192.0.2.1]}}"}, "endpoint 192.0.2.1 appears twice in the list: first at /etc/rota/rota.yaml:2:40"},
		"loop":             {tree{"/etc/rota/conf.d/1.yaml": "include: ../conf.d/1.yaml"}, "includes itself"},
		"twice":            {tree{"/etc/rota/conf.d/1.yaml": "include: 2.yaml", "/etc/rota/conf.d/2.yaml": "node: {name: a}"}, "is included twice"},
		"missing":          {tree{"/etc/rota/conf.d/1.yaml": "include: nope.yaml"}, "no such file"},
		"error inside":     {tree{"/etc/rota/conf.d/1.yaml": "\nnod: {}"}, `2:1: unknown key "nod"`},
	} {
		if ps := problems(t, main, f.files); !strings.Contains(said(ps), f.want) {
			t.Errorf("%s: got\n%swant %s", name, said(ps), f.want)
		}
	}
}

func TestFilesThatAreNone(t *testing.T) {
	dir := t.TempDir()
	fifo := filepath.Join(dir, "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Skip(err)
	}
	huge := filepath.Join(dir, "huge.yaml")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 100<<20); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		fifo: "is no regular file", dir: "is a directory", filepath.Join(dir, "none"): "no such file", "/dev/zero": "is no regular file", huge: "larger than 16 MiB",
	} {
		if _, err := Load(path, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
	good := filepath.Join(dir, "rota.yaml")
	if err := os.WriteFile(good, []byte("dns: {zones: {example.org: {records: {file: zone}}}}\nservices: {www.example.org: {endpoints: [192.0.2.1]}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "zone"), []byte("$TTL 1h\n@ SOA ns1 ops 5 1h 10m 1w 3600\n@ NS ns1\nns1 A 192.0.2.53\nmail 60 MX 5 ns1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(good, Options{})
	if err != nil {
		t.Fatal(err)
	}
	z := c.DNS.Zones[0]
	want := []rota.RRset{
		{Name: "mail.example.org.", Type: rota.TypeMX, TTL: 60, Data: []string{"5 ns1.example.org."}},
		{Name: "ns1.example.org.", Type: rota.TypeA, TTL: 3600, Data: []string{"192.0.2.53"}},
	}
	if d := cmp.Diff(want, z.Records); d != "" || z.NS[0] != "ns1.example.org." || z.RName != "ops.example.org." || z.Refresh != 3600 {
		t.Errorf("%s %+v", d, z)
	}
}

func TestIncludedFileWithoutContent(t *testing.T) {
	parse(t, "include: ['c/*.yaml']\n", tree{"/etc/rota/c/a.yaml": "# services:\n#   a.example.org: {}\n"})
	if got := said(problems(t, "include: ['c/*.yaml']\n", tree{"/etc/rota/c/a.yaml": ""})); !strings.Contains(got, "is empty") {
		t.Errorf("a file of no bytes, as a full disk leaves it: %s", got)
	}
	if got := said(problems(t, "node: {name: a}\n---\nservices: {}\n")); !strings.Contains(got, "holds several documents") {
		t.Error(got)
	}
}

func TestDoubleStarInAName(t *testing.T) {
	c := parse(t, "include: ['c/**.yaml']\n", tree{"/etc/rota/c/a.yaml": "x-a: [1]\n"})
	if !strings.Contains(said(c.Warnings), "here it means the same as *") {
		t.Error(said(c.Warnings))
	}
}
