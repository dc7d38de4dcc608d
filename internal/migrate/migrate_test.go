package migrate

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"
)

//rota:norace the package has no goroutines

// testdata has a configuration of each program, and the whole output for it. UPDATE_GOLDEN=1 writes the output again.
func TestOutput(t *testing.T) {
	for _, p := range Programs() {
		t.Run(p.Name, func(t *testing.T) {
			old := read(t, p.Name+".old")
			r, err := Convert(p.Name, Input{Name: p.Name + ".old", Text: old, ReadFile: func(path string) ([]byte, error) { return read(t, path), nil }, Files: testFiles})
			if err != nil {
				t.Fatal(err)
			}
			if os.Getenv("UPDATE_GOLDEN") != "" {
				if err := os.WriteFile(filepath.Join("testdata", p.Name+".yaml"), r.Config, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(string(read(t, p.Name+".yaml")), string(r.Config)); diff != "" {
				t.Errorf("want -, got +:\n%s", diff)
			}
			for _, s := range r.Secrets {
				if strings.Contains(string(r.Config), strings.TrimSpace(s.Text)) {
					t.Errorf("the configuration contains the secret of %s", s.File)
				}
			}
			if got, _ := Recognize(old); got.Name != p.Name {
				t.Errorf("recognized as %q", got.Name)
			}
			if got, ok := Recognize(r.Config); ok {
				t.Errorf("the new configuration is recognized as one of %s", got.Name)
			}
		})
	}
}

// testFiles returns the files in testdata that a pattern or a folder means.
func testFiles(pattern string) ([]string, error) {
	found, err := fs.Glob(os.DirFS("testdata"), pattern)
	if err != nil || len(found) != 1 {
		return found, err
	}
	entries, err := os.ReadDir(filepath.Join("testdata", found[0]))
	if err != nil {
		return found, nil // a file
	}
	var files []string
	for _, e := range entries {
		if !e.IsDir() {
			files = append(files, filepath.Join(found[0], e.Name()))
		}
	}
	return files, nil
}

func read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Each error names the place and the cause.
func TestErrors(t *testing.T) {
	dynlbdText, rrdnsdText := string(read(t, "dynlbd.old")), string(read(t, "rrdnsd.old"))
	const nect = "dnslb -election singleton -provider mock -mock-file z "
	for _, c := range []struct{ program, text, want string }{
		{"dynlbd", "", "f: the file is empty"},
		{"dynlbd", "# nothing\n", "f: the file is empty"},
		{"dynlbd", dynlbdText + "dnsttll: '3'\n", `f:19: dynlbd has no option "dnsttll"`},
		{"dynlbd", strings.Replace(dynlbdText, "- all", "- al", 1), `f:12: unknown module "al"`},
		{"dynlbd", strings.Replace(dynlbdText, "192.0.2.10:", "192.0.2.300:", 1), `f:11: "192.0.2.300" is not an IP address`},
		{"dynlbd", strings.Replace(dynlbdText, "dnsttl: '30'\n", "", 1), "f: dnsttl missing"},
		{"dynlbd", strings.Replace(dynlbdText, "'30'", "half", 1), `f:2: dnsttl is "half"`},
		{"dynlbd", strings.Replace(dynlbdText, "   192.0.2.10:", "\t192.0.2.10:", 1), "f:11: a tab indents this line"},
		{"dynlbd", strings.Replace(dynlbdText, "lb-key", "lb-\xe4", 1), "f:5: there is a character that is not UTF-8"},
		{"dynlbd", rrdnsdText, "f: this belongs to another program: type `rota migrate rrdnsd f`"},
		{"rrdnsd", dynlbdText, "rota migrate dynlbd f"},
		{"rrdnsd", strings.Replace(rrdnsdText, `"ttl"`, `"tttl"`, 1), `f:8: rrdnsd has no key "tttl"`},
		{"rrdnsd", strings.Replace(rrdnsdText, "knsupdate", "ksupdate", 1), `f:11: update_method is "ksupdate"`},
		{"rrdnsd", strings.Replace(rrdnsdText, `"nodes": [`, `"nodes": 3, "x": [`, 1), `f:5: rrdnsd has no key "x"`},
		{"external-dns", "external-dns --source=service", "f: --provider is missing"},
		{"external-dns", "external-dns --provider=rfc2136 -v", `f:1: external-dns has flags that begin with --, and no other arguments; this is "-v"`},
		{"external-dns", "external-dns --provider=rfc2136", "f: --rfc2136-host is missing"},
		{"external-dns", "external-dns --provider=aws --interval=often", `f:1: --interval is "often"; want a duration`},
		{"external-dns", "apiVersion: v1\nkind: Service\n", "f: there is no call of external-dns"},
		{"hiveary", "server_addr = 'a'\nzone = 'b.c'\ncolour = 'red'\n", "f:3: unknown variable colour"},
		{"hiveary", "server_addr = 'a'\n", "no zone"},
		{"dnslb", "dnslb -sync five", `f:1: -sync is "five"`},
		{"dnslb", "dnslb -sink 5", "f:1: loadworks' dnslb has no flag -sink"},
		{"dnslb", "dnslb -agent a", "f:1: loadworks' dnslb has no flag -agent: it belongs to another program, so try `rota migrate nectgmbh`"},
		{"nectgmbh", nect + "\\\n -lb www.example.org=http://[::1]:80", `f:2: www.example.org has the endpoint "http://[::1]:80"`},
		{"nectgmbh", nect + "-debug true -agent a", `f:1: NectGmbH's dnslb ignores "true" and everything after it`},
		{"nectgmbh", nect + "-agents a", "f:1: NectGmbH's dnslb has no flag -agents"},
		{"nectgmbh", nect + "-agent", "f:1: flag -agent needs a value"},
		{"nectgmbh", nect + "-agent 'a", "f:1: the quote ' is not closed"},
		{"nectgmbh", "dnslb -election bully", `f:1: -election is "bully"`},
		{"nectgmbh", "lb: {}\nproviders: x\n", `f:2: NectGmbH's dnslb has no key "providers"`},
	} {
		_, err := Convert(c.program, Input{Name: "f", Text: []byte(c.text)})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q in\n%s", c.program, err, c.want, c.text)
		}
	}
}

const gdnsdWeb = "service_types => { web => { plugin => http_status } }\n"

// gdnsdInput is a configuration of gdnsd with a zone file.
func gdnsdInput(config, zone string) Input {
	return Input{
		Name: "f", Text: []byte(config),
		ReadFile: func(string) ([]byte, error) { return []byte(zone), nil },
		Files:    func(pattern string) ([]string, error) { return []string{pattern + "/example.org"}, nil },
	}
}

func TestGdnsdErrors(t *testing.T) {
	for _, c := range []struct{ config, zone, want string }{
		{"options => {\n listen => [ 192.0.2.1\n", "", "f:2: the bracket that opens here is not closed"},
		{"options => {\n listen => 192.0.2.1\n", "", "f:1: the brace that opens here is not closed"},
		{"options => { a = \"b }", "", "f:1: the quote that opens here is not closed"},
		{"options => { a => b, a => c }", "", "f:1: a appears twice"},
		{"options => { a b }", "", `f:1: after the key "a" comes no =>`},
		{"options => { a => \\256 }", "", `f:1: a \ wants one more character`},
		{"optoins => {}", "", `f:1: gdnsd has no key "optoins"`},
		{"options => { listen => ns1 }", "", `f:1: listen has "ns1"; want an IP address`},
		{"service_types => { web => { plugin => http_status, prot => 80 } }", "", `f:1: gdnsd's service types with the plugin http_status have no key "prot"`},
		{"service_types => { web => { plugin => http_status, interval => 0 } }", "", `f:1: interval is "0"; want a whole number from 1`},
		{gdnsdWeb + "plugins => { multifo => { a => { service_types => [ wbe ], b => 192.0.2.1 } } }", "@ SOA a b 1 2 3 4 5\na DYNA multifo!a", `f:2: there is no service type "wbe"`},
		{gdnsdWeb + "plugins => { multifo => { a => { b => 192.0.2.300 } } }", "@ SOA a b 1 2 3 4 5\na DYNA multifo!a", "f:2: b is 192.0.2.300; want an IP address"},
		{gdnsdWeb, "@ SOA a b 1 2 3 4 5\nb DYNA multifo!a", "zones/example.org:2: b.example.org asks for multifo!a, which the configuration does not have"},
		{gdnsdWeb, "a 5x A 192.0.2.1", `zones/example.org:1: "5x" is no TTL`},
		{gdnsdWeb, "a SOA b c (\n1", "zones/example.org:1: the parenthesis that opens here is never closed"},
		{gdnsdWeb, "$GENERATE 1-2 a A 192.0.2.1", "zones/example.org:1: gdnsd has no directive $GENERATE"},
		{gdnsdWeb, "; nothing", "zones/example.org: this is no zone file"},
		{gdnsdWeb, "$INCLUDE a", "they include each other"},
	} {
		_, err := Convert("gdnsd", gdnsdInput(c.config, c.zone))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q in\n%s\n%s", err, c.want, c.config, c.zone)
		}
	}
	if _, err := Convert("gdnsd", Input{Name: "f", Text: []byte(gdnsdWeb)}); err == nil || !strings.Contains(err.Error(), "give the files or their folder") {
		t.Errorf("without zone files: %v", err)
	}
}

// Each of these is the same text in gdnsd's manual.
func TestVscfStrings(t *testing.T) {
	for want, forms := range map[string][]string{
		"example":                  {`example`, `"example"`, `ex\097mpl\e`, `"ex\097mpl\e"`},
		`internal"doublequote`:     {`internal\"doublequote`, `"internal\"doublequote"`},
		"braces{every[where]oh}my": {`"braces{every[where]oh}my"`, `braces\{every\[where\]oh\}my`},
		`\===`:                     {`"\\==="`, `"\092==="`, `"\092\=\=\="`, `\\\=\=\=`, `\092\=\=\=`},
		"white space":              {`white\ space`, `"white space"`},
	} {
		for _, form := range forms {
			s, err := newSource(Input{Name: "f", Text: []byte("a=" + form + "#b\n;c")})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := s.vscf(); err != nil || got.str("a") != want {
				t.Errorf("%s: got %v %v, want %s", form, got, err, want)
			}
		}
	}
}

// A unit or command line names the file that the program reads.
func TestFilesInTheInput(t *testing.T) {
	files := map[string]string{
		"/etc/dynlbd.conf": string(read(t, "dynlbd.old")), "/srv/lb.conf": string(read(t, "dynlbd.old")), "/etc/rrdnsd.json": string(read(t, "rrdnsd.old")),
		"/etc/default/dnslb": "ELECTION=singleton\nPROVIDER=mock\nMOCK_FILE=/srv/zones.yaml\n", "/etc/appname/lb.yaml": "lb: {www.example.org: ['tcp://192.0.2.1:443']}\n",
	}
	readFile := func(path string) ([]byte, error) {
		text, ok := files[path]
		if !ok {
			return nil, fs.ErrNotExist
		}
		return []byte(text), nil
	}
	for _, c := range []struct{ program, text, want string }{
		{"dynlbd", "[Service]\nExecStart=/usr/bin/python3 /opt/dynlbd.py -f\n", "--secret tsig.key /etc/dynlbd.conf"},
		{"dynlbd", "[Service]\nExecStart=-/opt/dynlbd.py -cf=/srv/lb.conf --ping internal -k /var/log/lb\n", "ping: {type: icmp, timeout: 4s}"},
		{"rrdnsd", "[Service]\nEnvironment=LOCAL_NODE=192.0.2.8:3333\nExecStart=/usr/bin/rrdnsd\n", `advertise: "192.0.2.8:3333"`},
		{"nectgmbh", "[Service]\nEnvironmentFile=/etc/default/dnslb\nEnvironmentFile=-/etc/missing\nExecStart=dnslb -cfg lb\n", `www.example.org: {endpoints: ["tcp://192.0.2.1:443"], publish: mock}`},
	} {
		r, err := Convert(c.program, Input{Name: "f", Text: []byte(c.text), ReadFile: readFile})
		if err != nil {
			t.Errorf("%s: %v", c.program, err)
		} else if !strings.Contains(string(r.Config), c.want) {
			t.Errorf("%s: no %q in\n%s", c.program, c.want, r.Config)
		}
	}
	_, err := Convert("dynlbd", Input{Args: []string{"-cf", "/missing"}, ReadFile: readFile})
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file gives %v", err)
	}
}

// Arguments of a program as a shell or systemd passes them.
func TestCommand(t *testing.T) {
	for _, c := range []struct{ text, want, env string }{
		{"#!/bin/sh\nOPTS='-a b'\nexec /usr/bin/dnslb $OPTS \"$OPTS\" -c # -d\n", "-a|b|-a b|-c", ""},
		{"#!/bin/sh\r\nA=1; export B=2 C=3; D=4 dnslb -a \\\r\n  -b 'x y' >/dev/null 2>&1 &\r\n", "-a|-b|x y", "B=2 C=3 D=4"},
		{"#!/bin/sh\nA=1\nexport A\ndnslb \"$@\" ${P:-8080} ${A}x $(hostname -f) \"a\\\"b\" c\\ d", "8080|1x|$(hostname -f)|a\"b|c d", "A=1"},
		{"[Service]\nEnvironment=A=1 \"B=2 3\"\nExecStart=\nExecStart=-/usr/bin/dnslb $B ${B} a;b \\\n# comment\n  c\n", "2|3|2 3|a;b|c", "A=1 B=2 3"},
		{"docker run -e A=1 -p 80:80 x/dnslb:1.0 -a", "-a", "A=1"},
		{"services: {lb: {image: 'x/dnslb:1', command: -a 'b c', environment: [A=1]}}", "-a|b c", "A=1"},
	} {
		s, err := newSource(Input{Name: "f", Text: []byte(c.text)})
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.findCommand("dnslb")
		if err != nil || got == nil {
			t.Errorf("%v %v in %s", got, err, c.text)
			continue
		}
		var args, env []string
		for _, w := range got.args {
			args = append(args, w.text)
		}
		for _, name := range slices.Sorted(maps.Keys(got.env)) {
			if v, ok := got.variable(name); ok {
				env = append(env, name+"="+v.text)
			}
		}
		if a, e := strings.Join(args, "|"), strings.Join(env, " "); a != c.want || e != c.env {
			t.Errorf("got %s and %s, want %s and %s in\n%s", a, e, c.want, c.env, c.text)
		}
	}
}

// Text of the input comes back from YAML as it was.
func TestQuote(t *testing.T) {
	for _, text := range []string{
		"www.example.org", "192.0.2.1", "2001:db8::1", "fe80::1%eth0", "1.5", "0x1f", "1_000", "yes", "Null", "2026-01-01", "-", "~", "*a", "&a", "a: b", "a #b", "{}", "", " a", "a'\"b",
		"ü\u2028\x01", "1e3", "net(eth0)", "@a", "a,b",
	} {
		for _, in := range []string{"%s", "[%s, b]", "{a: %s}"} {
			var got any
			if err := yaml.Load([]byte(strings.Replace(in, "%s", string(quote(text)), 1)), &got); err != nil {
				t.Errorf("%q: %v", text, err)
				continue
			}
			switch v := got.(type) {
			case []any:
				got = v[0]
			case map[string]any:
				got = v["a"]
			}
			if got != text {
				t.Errorf("%q becomes %#v", text, got)
			}
		}
	}
}

// rota replaces ${NAME} in its configuration, the old programs did not.
func TestQuoteVariable(t *testing.T) {
	if got := quote("http://{}/${a}"); got != `"http://{}/$${a}"` {
		t.Errorf("got %s", got)
	}
}

// fuzz checks that any input gives YAML or an error.
func fuzz(f *testing.F, program string, more ...string) {
	f.Add(read(f, program+".old"))
	for _, text := range more {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		Recognize(text)
		r, err := Convert(program, Input{Name: "f", Text: text})
		if err != nil {
			return
		}
		var v any
		if err := yaml.Load(r.Config, &v, yaml.WithUniqueKeys()); err != nil {
			t.Errorf("%v in\n%s", err, r.Config)
		}
	})
}

func FuzzDynlbd(f *testing.F) {
	fuzz(f, "dynlbd", "<<: &a {a.b: {192.0.2.1: [net.a.b, net]}}\nc.d: {<<: *a}\n", "[Service]\nExecStart=dynlbd.py -cf a \\\n;\n")
}

func FuzzHiveary(f *testing.F) {
	fuzz(f, "hiveary", "server_addr='a'\nzone='b'\nreverse = '0-25.2.0.192.in-addr.arpa'\n# salt\n", "server_addr='a'\nx=dns.update.Update('1.ip6.arpa')\nfqdn=f'{h}.a'\nservice=a.split('\"')[2]")
}

func FuzzDnslb(f *testing.F) {
	fuzz(f, "dnslb", "apiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec: {type: LoadBalancer, ports: [{nodePort: 1}]}\n---\napiVersion: v1\nkind: Node\nstatus: {addresses: [{type: InternalIP, address: b}]}\n")
}

func FuzzNectgmbh(f *testing.F) {
	fuzz(f, "nectgmbh", "A=b; dnslb -lb \"$A\" 2>&1 $(c) ${D} # e", "loadbalancers: {a.b: ['none://192.0.2.1:1']}\ndns: {provider: mock}\nmock-file: c\n",
		"apiVersion: v1\nspec: [{image: 'a/dnslb:1', env: [{name: A, value: b}, C=d], command: [sh, -c, 'dnslb -k8s=false -provider mock -mock-file a']}]\n")
}

func FuzzExternalDNS(f *testing.F) {
	fuzz(f, "external-dns", "external-dns --provider=pdns --pdns-server http://a:1 --pdns-api-key=b --no-events --txt-prefix=c. --fqdn-template='{{.Name}}.d'",
		"EXTERNAL_DNS_PROVIDER=aws external-dns --zone-id-filter=a,b", "external-dns --provider=google --google-project=a --domain-filter=$A",
		string(read(f, "external-dns-values.old")), "USER-SUPPLIED VALUES:\nnull\n",
		"external-dns: {provider: {name: aws}, namespaced: yes, extraArgs: {label-filter: $(A), source: [crd], events: false}, env: [{name: A, value: b}]}")
}

func FuzzGdnsd(f *testing.F) {
	f.Add(string(read(f, "gdnsd.old")), string(read(f, "zones/example.org")))
	f.Add(geoipConfig("map={EU={DE={BY=b}}} nets={::/0=[c,a]}", "r={map=m skip_first=true dcmap={a=x. b=%geoip!s c=[::1]}} s={map=n "+threeSites+"}"), geoipZone)
	f.Add("plugins={multifo={a=[192.0.2.1]}}", "@ SOA a b 1 2 3 4 5\n@ 1h/5 DYNA multifo!a\n TXT \"a\nb\" (\n)\n$ORIGIN b\nc.@F MX 1 d")
	f.Fuzz(func(t *testing.T, config, zone string) {
		r, err := Convert("gdnsd", gdnsdInput(config, zone))
		if err != nil {
			return
		}
		var v any
		if err := yaml.Load(r.Config, &v, yaml.WithUniqueKeys()); err != nil {
			t.Errorf("%v in\n%s", err, r.Config)
		}
	})
}

func FuzzRrdnsd(f *testing.F) {
	fuzz(f, "rrdnsd", "{services: [{fqdn: a, ipaddrs: [b], _c: \"d\\n\"}], update_method: nsupdate, update_resolvers: [e], update_credentials: f}")
}
