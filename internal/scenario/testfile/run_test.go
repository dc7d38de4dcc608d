package testfile

import (
	"encoding/xml"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/testutil/mmdb"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

//rota:norace the package has no goroutines

const installation = `cluster: {election: raft}
dns: {geoip: geo.mmdb, zones: {example.org: {ns: ns.example.net}}}
publish: {bind: {type: rfc2136, servers: 192.0.2.53}}
sites: {ams: {serves: [default, NL]}, fra: {serves: [europe, 10.0.0.0/8]}}
maintenance: [{match: {site: ams}, from: "2026-12-30T00:00:00Z", for: 1h}]
services:
  www.example.org:
    publish: [dns, bind]
    check: tcp://{}:80
    endpoints: [{address: 192.0.2.10, site: ams}, {address: 192.0.2.20, site: fra, priority: 2}]
  geo.example.org:
    publish: dns
    check: tcp://{}:80
    policy: {place: nearest}
    endpoints: [{address: 192.0.2.11, site: ams, weight: 3}, {address: web.example.net, site: ams}, {address: 192.0.2.21, site: fra}]
`

func writeConfigurations(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"rota.yaml":    installation,
		"renamed.yaml": strings.ReplaceAll(installation, "geo.example", "new.example"),
		"moved.yaml":   strings.ReplaceAll(installation, "web.example", "app.example"),
		"sorry.yaml":   installation + "    safety: {on_all_down: fallback, fallback: {cname: www.example.org}}\n",
		"wrong.yaml":   installation + "tll: 30\n",
		"geo.mmdb":     string(mmdb.Of(t, map[string]mmdb.Record{"81.2.69.0/24": mmdb.Nested("EU GB")})),
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// runSteps runs one test. Its steps are separated by semicolons, and begin in line 7. WWW and GEO stand for `expect:` with that service.
func runSteps(t *testing.T, steps string) (*Result, error) {
	t.Helper()
	steps = strings.NewReplacer("; ", "\n  - ", "WWW", "expect: www.example.org", "GEO", "expect: geo.example.org").Replace(steps)
	f, err := config.ParseTests("t.yaml", []byte("config: rota.yaml\nnodes: {n1: ams, n2: fra, n3: sto}\nstart: 2026-12-29T00:00:00Z\ntests:\n- name: a <b>\n  steps:\n  - "+steps))
	if err != nil {
		t.Fatal(err)
	}
	return Run(t.Context(), f, Options{Load: func(path string) (*config.Config, error) {
		return config.Load(path, config.Options{NoSecrets: true, Checks: probe.Kinds(), Publishers: all.Kinds()})
	}})
}

func TestExpectations(t *testing.T) {
	writeConfigurations(t)
	const passed = "1 test passed"
	for _, c := range [][2]string{
		// Time.
		{"0s: down site:ams; 0s: {WWW, answer: 192.0.2.20, within: 19s, for: 5m}", passed},
		{"0s: down site:ams; 0s: {WWW, answer: 192.0.2.20, within: 15s}", "a whole interval later, but not always"},
		{"0s: down site:ams; 0s: {WWW, answer: 192.0.2.10, for: 7s}", "but not always"},
		{"1m: down site:ams; 1m: {WWW, answer: 192.0.2.20}", "which is within 17s"},
		{"0s: fail-check site:ams; 0s: {WWW, answer: site:ams, within: 1m}", "but the end of within counts"},
		{"0s: {WWW, max_lost: 0%, for: 5m}; 1m: down 192.0.2.10; 61s: up 192.0.2.10", "true at 1m1s, after `up 192.0.2.10` in line 9"},
		{"0s: {WWW, max_lost: 0%, for: 5m}; 5m: down site:ams", passed},
		{"1d10m: {WWW, answer: site:fra}; 1d2h: {WWW, answer: site:ams}", passed},

		// The TTL.
		{`0s: down site:ams; 0s: {expect: "*", max_lost: 0%, within: 49s, cached: true}`, passed},
		{"0s: down site:ams; 0s: {WWW, max_lost: 0%, within: 20s, cached: true}", "which is within 47s"},
		{"0s: drain site:ams; 0s: {WWW, max_lost: 0%, for: 5m, cached: true}; 29s: down 192.0.2.10", "for its TTL of 30s"},
		{"0s: drain site:ams; 0s: {WWW, max_lost: 0%, for: 5m, cached: true}; 32s: down 192.0.2.10", passed},
		{"0s: {WWW, max_ttl: 29}", "at most 29s, not 30s"},

		// Clients.
		{"0s: {WWW, answer: []}", "note: Node n3 is at sto, which has no endpoint"},
		{"0s: {GEO, answer: site:ams}", "t.yaml:7:9: geo.example.org (clients of fra) at 0s"},
		{"0s: {GEO, client: DE, answer: site:fra}; 0s: {GEO, client: NL-NH, answer: site:ams}; 0s: {GEO, client: asia, answer: site:ams}", passed},
		{"0s: {GEO, client: 10.1.1.1, answer: site:fra}; 0s: {GEO, client: 81.2.69.1, answer: site:fra}; 0s: {GEO, client: site:fra, answer: site:fra}", passed},
		{"0s: refuse publisher:bind; 0s: down site:ams; 1m: {WWW, client: DE, answer: site:fra}", "publisher bind refuses writes"},
		{"0s: refuse publisher:bind; 0s: down site:ams; 1m: {WWW, publisher: dns, answer: site:fra}", passed},
		{"0s: partition node:n3; 0s: down 192.0.2.10; 1m: {WWW, max_lost: 0%}", passed},
		{"0s: partition node:n3; 0s: drain 192.0.2.10; 1m: {WWW, answer: site:fra}", "(publisher dns, node n3)"},
		{"0s: partition node:n3; 0s: drain 192.0.2.10; 1m: {WWW, node: n2, answer: site:fra}; 1m: {WWW, node: n3, answer: site:ams}", passed},
		{"0s: down node:n3; 0s: {GEO, node: n3, answer: []}", "no name server answers"},
		{`0s: down *; 1m: {expect: "*", max_lost: 50%}`, "also  www.example.org"},

		// Conditions.
		{"0s: reload sorry.yaml; 0s: down geo.example.org; 2m: {GEO, max_lost: 0%, for: 5m}; 3m: down 192.0.2.10", "true at 3m16"},
		{"0s: {GEO, client: NL, includes: web.example.net, excludes: site:fra, max_share: {192.0.2.11: 75%}}", passed},
		{"0s: {GEO, max_share: {192.0.2.11: 74%}}", "at 192.0.2.11, not 75%"},
		{"0s: {GEO, answer: [web.example.net, 192.0.2.9]}", "missing: 192.0.2.9; not expected: 192.0.2.11"},
		{"0s: {WWW, includes: site:fra}", "still not true at 1h"},
		{"0s: {WWW, excludes: site:ams}", "an answer without site:ams"},
		{"0s: {WWW, type: AAAA, excludes: site:ams}", "at least one record"},
		{"0s: {WWW, type: AAAA, answer: []}", passed},

		// Commands.
		{"0s: partition node:n3; 0s: reload moved.yaml; 1m: {GEO, excludes: web.example.net}", "an answer without web.example.net"},
		{"0s: {do: drain *, refused: no serving address}; 0s: {do: reload wrong.yaml, refused: tll}; 1m: {WWW, answer: site:ams}", passed},
		{"0s: {do: drain site:ams, refused: true}", "got   accepted"},
		{"0s: freeze; 0s: down site:fra; 1m: {do: drain 192.0.2.10, refused: add --force}; 1m: drain 192.0.2.10 --force", passed},
		{"0s: freeze; 1m: drain 192.0.2.10; 2m: thaw; 3m: {WWW, answer: site:fra}", passed},
		{"0s: {do: drain *, refused: no leader}", `refused with "no leader"`},
		{"0s: drain *; 0s: {WWW, answer: site:ams}", "want  accepted"},
		{"0s: {do: drain *, refused: true}; 0s: {WWW, answer: []}", "why   2 of 2 up"},
		{`0s: {expect: new.example.org, answer: []}; 0s: reload renamed.yaml; 1m: {GEO, answer: []}; 1m: {expect: "*", max_lost: 0%}`, passed},
		{`0s: {expect: "*", max_lost: 0%, for: 5m}; 1m: reload renamed.yaml`, "geo.example.org is not in the configuration"},
		{`0s: reload renamed.yaml; 1m: {expect: "*", max_lost: 0%}; 1m: {GEO, max_lost: 0%}`, "t.yaml:9:9"},
	} {
		r, err := runSteps(t, c[0])
		if err != nil || !strings.Contains(r.String(), c[1]) || (r.Failed() == 0) != (c[1] == passed) {
			t.Errorf("%s\ngot %v%v\nwant %s", c[0], r, err, c[1])
		}
	}
}

func TestWrongNamesNeverPass(t *testing.T) {
	writeConfigurations(t)
	for _, c := range [][2]string{
		{"0s: {expect: ww.example.org, answer: []}", `t.yaml:7:18: "ww.example.org" is no service of the configuration (did you mean "www.example.org"?)`},
		{"0s: {WWW, excludes: 192.0.2.11}", "is no endpoint or site of www.example.org"},
		{"0s: {WWW, max_share: {site:amz: 1%}}", `did you mean "site:ams"?`},
		{"0s: {GEO, publisher: bind, answer: []}", "is no publisher of geo.example.org"},
		{`0s: {expect: "*", publisher: bnd, answer: []}`, "has no service for this expectation"},
		{"0s: {WWW, node: n4, answer: []}", "is no node"},
		{"0s: {WWW, client: site:sto, answer: site:ams}", "is no site that serves clients"},
		{"0s: {do: drain site:amz, refused: true}", `t.yaml:7:14: "site:amz" names no endpoint`},
		{"0s: {do: drian site:ams, refused: true}", `"drian"`},
		{"0s: {do: reload wrnog.yaml, refused: true}", "there is no file wrnog.yaml"},
		{"0s: reload wrong.yaml; 0s: {WWW, answer: site:ams}", "wrong.yaml:16:1: unknown key"},
		{strings.Repeat("0s: {WWW, max_lost: 0%, for: 1s}; ", maxOpen+1) + "1s: thaw", "more than 100 expectations"},
	} {
		if r, err := runSteps(t, c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s\ngot %v%v\nwant %s", c[0], r, err, c[1])
		}
	}
}

// Allocations stand for the time, because they do not depend on the machine.
func TestWorkGrowsWithTheFile(t *testing.T) {
	testhelp.Long(t)
	writeConfigurations(t)
	work := func(outages int) float64 {
		var steps []string
		for i := range outages {
			steps = append(steps, fmt.Sprintf("%dm: down 192.0.2.11; %[1]dm: {GEO, answer: [], for: 1m, cached: true}; %[1]dm40s: up 192.0.2.11", 10*i))
		}
		return testing.AllocsPerRun(1, func() {
			if r, err := runSteps(t, strings.Join(steps, "; ")); err != nil || len(r.Tests[0].Failures) != outages {
				t.Fatal(r, err)
			}
		})
	}
	if small, large := work(15), work(60); large > 4.4*small {
		t.Errorf("%.0f allocations, and %.0f for four times the steps", small, large)
	}
}

func TestJUnit(t *testing.T) {
	writeConfigurations(t)
	r, err := runSteps(t, "0s: {WWW, answer: site:fra}")
	if err != nil {
		t.Fatal(err)
	}
	var got struct {
		Failures []string `xml:"testsuite>testcase>failure"`
		Errors   []string `xml:"testsuite>testcase>error"`
	}
	text := JUnit([]*Result{r, {File: "b.yaml", Error: "wrong \x01"}})
	if err := xml.Unmarshal(text, &got); err != nil || len(got.Errors) != 1 || len(got.Failures) != 1 || !strings.Contains(got.Failures[0], "t.yaml:7:9") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestNothingIsChecked(t *testing.T) {
	writeConfigurations(t)
	for steps, want := range map[string]string{
		"0s: {WWW, max_lost: 0%}; 0s: down site:ams":          "warning: nothing is expected after `down site:ams` in line 8",
		"1m: down site:ams; 1m: {WWW, answer: site:ams}":      "warning: nothing is expected after `down site:ams` in line 7",
		"0s: {WWW, max_lost: 0%, for: 1m}; 2m: down site:ams": "1 test passed with rota.yaml; 1 warning",
		"0s: down 192.0.2.10; 1m: {WWW, max_lost: 0%}":        "",
	} {
		r, err := runSteps(t, steps)
		if err != nil || r.Failed() > 0 || !strings.Contains(r.String(), want) || strings.Contains(string(JUnit([]*Result{r})), "warning") != (want != "") {
			t.Errorf("%s\ngot %v%v\nwant %s", steps, r, err, want)
		}
	}
}
