package failures

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// common ends each configuration.
const common = `
publish: {bind: {type: rfc2136, servers: 192.0.2.53}, slow: {type: desec, token: {file: missing}}, dry: {type: rfc2136, servers: 192.0.2.54, dry_run: true}}
checks: {web: {type: https}}
dns: {geoip: missing.mmdb, zones: {test: {ns: [ns.example.org]}}}
`

// leaderOnly gives the publisher bind of a configuration without_leader: keep.
func leaderOnly(text string) string {
	return strings.Replace(text, "192.0.2.53", "192.0.2.53, without_leader: keep", 1)
}

func load(t testing.TB, text string) *config.Config {
	t.Helper()
	c, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{NoSecrets: true, Positions: true, HostName: "host"}))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func run(t testing.TB, text string, o Options) *Report {
	t.Helper()
	r, err := Try(t.Context(), load(t, text), o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// ownFindings leaves out the notes that do not depend on a service's endpoints: about a single name server, and what a DNS cannot do.
func ownFindings(r *Report) []Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.Kind == NoServer || f.Kind == Unsupported })
}

func screen(r *Report) string { return strings.Join(r.Lines(view.Screen{}, false), "\n") }

// www returns a configuration with top in line 1, the name of a service in line 3, its endpoints in line 4, keys in line 6, and publishers in line 7.
// The endpoints are 10.0.0.1 and so on, one for each letter of sites; a dot means no site.
func www(top, sites, keys string) string {
	var endpoints []string
	for i, site := range sites {
		endpoints = append(endpoints, strings.Replace(fmt.Sprintf("{address: 10.0.0.%d, site: %c}", i+1, site), ", site: .", "", 1))
	}
	return fmt.Sprintf("%s\nservices:\n  www.test:\n    endpoints: [%s]\n    check: web\n    %s", top, strings.Join(endpoints, ", "), keys) + common
}

// many returns n services with an endpoint in each of three sites. The same addresses return after so many hosts.
func many(n, hosts int, keys string) string {
	var b strings.Builder
	b.WriteString("cluster: {election: raft}\nsites: {a: {serves: [default]}, b: {serves: [asia]}, c: {serves: [africa]}}\nservices:\n")
	for i := range n {
		fmt.Fprintf(&b, "  s%d.test: {check: web, endpoints: [{address: 10.1.%[2]s, site: a}, {address: 10.2.%[2]s, site: b}, {address: 10.3.%[2]s, site: c}], %s}\n",
			i, fmt.Sprint(i%hosts/250, ".", i%hosts%250+1), keys)
	}
	return b.String() + common
}

func edit(text string, oldNew ...string) string { return strings.NewReplacer(oldNew...).Replace(text) }

// standby gives the endpoints of site b the second priority.
func standby(text string) string { return edit(text, "site: b", "site: b, priority: 2") }

func withSecondary(text string) string {
	return edit(text, "ns: [ns.example.org]", "ns: [ns.example.org], transfer: {key: xfr, notify: 192.0.2.99}") + "keys: {xfr: {file: missing}}\n"
}

func nodesAt(sites string) (out []scenario.Node) {
	for i, site := range sites {
		out = append(out, scenario.Node{Name: fmt.Sprint("n", i+1), Site: string(site)})
	}
	return out
}

// Each mistake gives one finding with its line, and none is left after the cure.
func TestFindingsAndTheirCures(t *testing.T) {
	const keep = "safety: {on_all_down: keep}"
	const manual = "policy: {failback: manual}"
	const (
		raft     = "cluster: {election: raft}"
		uplink   = raft + "\nvantage: {uplink: {checks: ['icmp://192.0.2.254']}}"
		places   = "sites: {a: {serves: [default]}, b: {serves: [asia], next: [a]}}"
		near     = "policy: {place: nearest}"
		stay     = "policy: {place: nearest, stay: true}"
		none     = "safety: {on_all_down: none}"
		bind     = "publish: bind"
		fallback = "on_all_down: fallback, fallback: {cname: sorry.example.net}"
	)
	for _, c := range []struct {
		want, cure, wrong, cured string
		nodes, curedNodes        string
		pairs                    int
	}{
		{want: "no-spare 4 down 10.0.0.1", cure: "priority: 2", wrong: www("", ".", ""), cured: edit(www("", "..", ""), ".0.2}", ".0.2, priority: 2}")},
		{want: "no-spare 4 down 10.0.0.1", cure: "add an", wrong: www("safety: {on_all_down: none}", ".", bind), cured: www("safety: {on_all_down: none}", "..", bind)},
		{want: "no-spare 4 down site:a", cure: "another place", wrong: www("", "aa", ""), cured: www("", "aabb", "")},
		{want: "no-spare 4 down site:a", cure: "another place", wrong: www(raft, "aa", ""), cured: www(raft, "abc", "")},
		{want: "no-spare 1 down 10.0.0.1", cure: "`next`", wrong: www(places, "ab", stay), cured: edit(www(places, "ab", stay), "[default]", "[default], next: [b]")},
		{want: "no-spare 4 down 10.0.0.1", cure: "add an", wrong: edit(www(none, ".", ""), "[{", "[fd00::1, fd00::2, {"), cured: edit(www(none, "..", ""), "[{", "[fd00::1, fd00::2, {")},
		{want: "note no-spare 4 down fd00::3", cure: "add an", wrong: edit(www("", "...", keep), "10.0.0.3", "fd00::3"), cured: edit(www("", "....", keep), "10.0.0.3", "fd00::3", "10.0.0.4", "fd00::4")},
		{want: "note no-spare 4 down h1.example.net", cure: "add an", wrong: edit(www("", ".", ""), "10.0.0.1", "h1.example.net"), cured: edit(www("", "..", ""), "10.0.0.1", "h1.example.net")},
		{want: "no-majority 1 down site:a", cure: "--nodes", wrong: leaderOnly(www(raft, "ab", bind)), cured: www(raft, "ab", bind), curedNodes: "abc"},
		{want: "no-majority 1 down site:x", cure: "three sites", wrong: www(raft, "ab", bind), nodes: "xxb", cured: www(raft, "ab", bind), curedNodes: "xyb"},
		{want: "no-majority 1 down node:n1", cure: "three nodes", wrong: leaderOnly(www(raft, "..", bind)), nodes: "ab", cured: www(raft, "..", bind), curedNodes: "abc"},
		{
			want: "no-majority 1 down node:n1", cure: "remove the publisher's `without_leader", wrong: leaderOnly(www(raft, "..", bind)), nodes: "ab",
			cured: www(raft, "..", bind),
		},
		{want: "no-majority 1 down site:a", cure: "own name server", wrong: leaderOnly(www(raft, "ab", bind)), cured: www(uplink, "ab", "")},
		{want: "no-majority 1 down site:a", cure: "without_leader: failover", wrong: www(raft, "ab", "policy: {without_leader: keep}"), cured: www(uplink, "ab", "policy: {without_leader: failover}")},
		{want: "no-majority 1 down site:a", cure: "remove `vantage.quorum`", wrong: www(raft+"\nvantage: {quorum: majority}", "ab", ""), cured: www(uplink, "ab", "")},
		{want: "no-majority 1 down site:a", cure: "three nodes", wrong: www("node: {site: a}", "ab", bind), cured: www(raft, "ab", bind), curedNodes: "abc"},
		{want: "no-majority 1 down site:a", cure: "three nodes", wrong: www("cluster: {election: kubernetes}", "ab", bind), nodes: "a", cured: www(raft, "ab", bind), curedNodes: "abc"},
		{want: "no-majority 2 down node:n1", cure: "default quorum", wrong: www(raft+"\nvantage: {quorum: all}", "..", ""), cured: www(raft, "..", "")},
		{
			want: "no-majority 2 down site:x", cure: "less than half", wrong: www(raft+"\nvantage: {agents: {accept: [{name: p, site: x}, {name: q, site: x}]}}", "..", ""), nodes: "xyz",
			cured: www(raft+"\nvantage: {agents: {accept: [{name: p, site: x}, {name: q, site: w}]}}", "..", ""), curedNodes: "xyz",
		},
		{want: "unnoticed 3 down 10.0.0.1", cure: "check", wrong: edit(www("", "..", ""), "check: web", ""), cured: www("", "..", "")},
		{want: "unnoticed 3 down 10.0.0.1", cure: "connects", wrong: edit(www("", "..", ""), "check: web", "check: {type: agent-check, port: 1, on_error: unknown}"), cured: edit(www("", "..", ""), "check: web", "check: {type: agent}")},
		{want: "panic 1 down site:a", cure: "remove `fail_open_below`", wrong: www("safety: {fail_open_below: 50%}", "aaabb", ""), cured: www("", "aaabb", "")},
		{want: "panic 6 down 10.0.0.1", cure: "remove `min_published`", wrong: www("", "..", "safety: {min_published: 2}"), cured: www("", "..", "")},
		{want: "panic 4 error site:a", cure: "its `site`", wrong: www("", "aaa..", ""), cured: www("", "aaabb", "")},
		{want: "panic 4 down 10.0.0.1", cure: "`monitor`", wrong: edit(www("", "..", ""), "{address", "{monitor: 10.1.1.1, address"), cured: www("", "..", "")},
		{want: "note panic 3 down 10.0.0.1 10.0.0.2", cure: "fail_open_below: 0%", wrong: www("", "...", manual), cured: www("safety: {fail_open_below: 0%}", "...", manual), pairs: -1},
		{want: "held 1 down site:a", cure: "remove `max_change`", wrong: www("safety: {max_change: {records: 30%}}", "aaaaabbbbb", bind), cured: www("", "aaaaabbbbb", bind)},
		{want: "held 1 down site:a", cure: "remove `max_change`", wrong: www("safety: {max_change: {per: 10s}}", "aaaaabbbbb", bind), cured: www("", "aaaaabbbbb", bind)},
		{want: "held 3 down site:a", cure: "100%", wrong: www("safety: {"+fallback+"}", "aaaaaaaaaa", bind), cured: www("safety: {max_change: {records: 100%}, "+fallback+"}", "aaaaaaaaaa", bind)},
		{want: "note held 1 down 10.0.0.1 10.0.0.2", cure: "raise `max_sites`", wrong: www("safety: {max_sites: 1}", "abcd", bind), cured: www("safety: {max_sites: 2}", "abcd", bind), pairs: -1},
		{want: "overload 4 down site:a", cure: "more endpoints", wrong: www("", "aab", bind), cured: www("", "aabb", bind)},
		{want: "overload 4 down site:a", cure: "`weight`", wrong: www(places, "aab", near), cured: edit(www(places, "aab", near), "site: b", "site: b, weight: 2")},
		{want: "overload 4 down site:a", cure: "more endpoints", wrong: standby(www("", "aaab", "")), cured: standby(www("", "aaabb", ""))},
		{want: "unnoticed 3 refuse 10.0.0.1", cure: "https", wrong: edit(www("", "..", ""), "type: https", "type: icmp"), cured: www("", "..", "")},
		{want: "unnoticed 3 error 10.0.0.1", cure: "reads an answer", wrong: edit(www("", "..", ""), "https", "tcp, port: 25"), cured: edit(www("", "..", ""), "https", "tcp, port: 25, expect: ^220")},
		{want: "unnoticed 3 error 10.0.0.1", cure: "logs in", wrong: edit(www("", "..", ""), "https", "tcp, port: 3306"), cured: edit(www("", "..", ""), "https", "exec, command: [check_mysql]")},
		{want: "note disabled 6 down 10.0.0.1", cure: "`disabled: true`", wrong: www("", "..", "disabled: true"), cured: www("", "..", "")},
		{want: "no-primary 7 down 10.0.0.2", cure: "of its own, outside the sites of the endpoints; or move the names", wrong: edit(www("", "..", bind), "192.0.2.53", "10.0.0.2"), cured: www("", "..", bind)},
		{want: "no-primary 7 down b.example.org", cure: "the primary", wrong: edit(edit(www("", "..", bind), "192.0.2.53", "b.example.org"), "10.0.0.2", "b.example.org"), cured: www("", "..", bind)},
		{want: "no-primary 7 down site:b", cure: "the primary", wrong: edit(www("", "ab", bind), "10.0.0.2", "192.0.2.2"), cured: www("", "ab", bind)},
		{want: "no-majority 9 down 10.0.0.2", cure: "a machine of its own", wrong: edit(www("", "..", ""), "dns: {", "dns: {listen: '10.0.0.2:53', "), cured: www("", "..", "")},
		{want: "no-majority 1 down 10.0.0.1", cure: "three nodes", wrong: edit(www("", "..", ""), "[ns.example.org]", "[ns.test], records: ns A 10.0.0.1")[1:] + "\n", cured: www("", "..", "")},
		{want: "no-majority 1 down site:a", cure: "without `transfer`", wrong: withSecondary(www(raft, "ab", "")), cured: www(uplink, "ab", "")},
		{want: "no-uplink 1 lose-uplink site:a", cure: "`vantage.uplink`", wrong: www(raft, "ab", ""), cured: www(uplink, "ab", "")},
		{want: "note long-ttl 1 down 10.0.0.1", cure: "ttl: 60s", wrong: www("defaults: {ttl: 5m}", "..", ""), cured: www("defaults: {ttl: 60s}", "..", "")},
		{want: "long-ttl 1 down 10.0.0.1", cure: "ttl: 60s", wrong: www("defaults: {ttl: 301s}", "..", ""), cured: www("defaults: {ttl: 60s}", "..", "")},
		{want: "long-ttl 7 down 10.0.0.1", cure: "min_ttl", wrong: www("", "..", "publish: slow"), cured: edit(www("", "..", "publish: slow"), "desec", "desec, min_ttl: 60s")},
	} {
		t.Run(c.want, func(t *testing.T) {
			r := run(t, c.wrong, Options{Nodes: nodesAt(c.nodes), Pairs: c.pairs})
			if len(ownFindings(r)) != 1 {
				t.Fatalf("want one finding:\n%s", screen(r))
			}
			f := ownFindings(r)[0]
			want, note := strings.CutPrefix(c.want, "note ")
			if fmt.Sprintf("%s %d %s", f.Kind, f.Line, f.Steps[0]) != want || f.Note != note || !strings.Contains(f.Cure, c.cure) {
				t.Errorf("want the cure %q:\n%s", c.cure, screen(r))
			}
			if r = run(t, c.cured, Options{Nodes: nodesAt(c.curedNodes), Pairs: c.pairs}); len(ownFindings(r)) > 0 {
				t.Errorf("after the cure:\n%s", screen(r))
			}
		})
	}
}

func TestPairWithOnlyReports(t *testing.T) {
	const top = "cluster: {election: raft}\nvantage: {uplink: {checks: ['icmp://192.0.2.254']}}"
	const needsLeader = "only a leader notices that a host has stopped reporting (unnoticed)\n" +
		"  run three nodes in three sites; or add a required check"
	const manual = "policy: {failback: manual, without_leader: failover}"
	const reports = "check: {type: agent}"
	onHosts := []scenario.Node{{Name: "n1", Site: "10.0.0.1"}, {Name: "n2", Site: "10.0.0.2"}}
	for name, c := range map[string]struct {
		check, keys, want string
		nodes             []scenario.Node
	}{
		"nodes on the hosts":     {check: reports, nodes: onHosts, want: needsLeader},
		"nodes beside the hosts": {check: reports, nodes: nodesAt("ab"), want: needsLeader},
		"a third node":           {check: reports, nodes: nodesAt("abc"), want: "no findings"},
		"nodes elsewhere":        {check: reports, nodes: nodesAt("xy"), want: "no findings"},
		"also a probe":           {check: "checks: [{type: agent}, web]", nodes: onHosts, want: "no findings"},
		"silence never counts":   {check: reports, keys: manual, nodes: onHosts, want: "that no check finds"},
	} {
		t.Run(name, func(t *testing.T) {
			r := run(t, edit(www(top, "ab", c.keys), "check: web", c.check), Options{Nodes: c.nodes})
			blamesLeader := strings.Contains(screen(r), "only a leader notices")
			if !strings.Contains(screen(r), c.want) || blamesLeader != (c.want == needsLeader) {
				t.Errorf("want %q:\n%s", c.want, screen(r))
			}
		})
	}
}

func TestNotes(t *testing.T) {
	for text, want := range map[string]string{
		www("", "..", ""):                                                                     "after `down node:host`, no name server answers (no-server)\n  run three nodes in three sites; or give the zone a secondary",
		withSecondary(www("", "..", "")):                                                      "no findings",
		withSecondary(www("", "..", "policy: {answers: 1}")):                                  "a secondary answers www.test without the rotation of policy.answers (unsupported)",
		edit(www("", "..", "publish: bind"), ".0.2}", ".0.2, weight: 2}"):                     "publisher bind answers www.test without weights (unsupported)",
		www("", "..", "publish: bind"):                                                        "otherwise name that in --nodes. The primary of bind shares no machine or site",
		www("cluster: {election: raft, join: ['10.0.0.2:3648', '10.0.0.3:3648']}", "...", ""): "Node n1 runs on 10.0.0.2. Node n2 runs on 10.0.0.3.",
	} {
		if r := run(t, text, Options{}); r.Faults() > 0 || !strings.Contains(strings.ReplaceAll(screen(r), "\n  T", " T"), want) {
			t.Errorf("want %q:\n%s", want, screen(r))
		}
	}
}

func TestDisabledServiceGetsOneNote(t *testing.T) {
	for keys, want := range map[string]int{
		"disabled: true":                                              1,
		"disabled: true\n    publish: bind":                           1,
		"disabled: true\n    publish: [bind, dns]":                    1,
		"disabled: true\n    publish: bind\n    accept_risks: [node]": 0,
		"publish: bind":                                               0,
	} {
		r := run(t, www("", "..", keys), Options{})
		found := ownFindings(r)
		if len(found) != want {
			t.Errorf("%s: want %d notes:\n%s", keys, want, screen(r))
		}
		for _, f := range found {
			if f.Kind != Disabled || !f.Note || f.Line != 6 || !strings.Contains(f.Cure, "remove `disabled: true`") {
				t.Errorf("%s: want the note `disabled` in line 6, with its cure:\n%s", keys, screen(r))
			}
		}
	}
}

func TestReportNamesTheKeyThatPreventsAFailover(t *testing.T) {
	two := www("", "..", "")
	monitored := edit(two, ".0.1}", ".0.1, monitor: 10.0.1.1}", ".0.2}", ".0.2, monitor: 10.0.1.2}")
	for _, c := range []struct {
		text   string
		faults int
		want   []string
	}{
		{edit(two, ".0.2}", ".0.2, state: drain}"), 0, []string{"`state` keeps www.test/10.0.0.2 switched off"}},
		{edit(two, ".0.2}", ".0.2, state: maintenance}"), 1, []string{"`state: maintenance` (no-spare) write `state: drain`"}},
		{
			edit(monitored, "type: https", "type: https, on_error: unknown"), 1,
			[]string{"ignores a monitor that does not answer (unnoticed)", "remove `on_error: unknown`"},
		},
	} {
		r := run(t, c.text, Options{})
		unwrapped := strings.Join(strings.Fields(screen(r)), " ")
		for _, want := range c.want {
			if r.Faults() != c.faults || !strings.Contains(unwrapped, want) {
				t.Errorf("want %d findings and %q:\n%s", c.faults, want, screen(r))
			}
		}
	}
}

// Advice that does not help is not given.
func TestCuresAreTried(t *testing.T) {
	for _, c := range []struct{ text, not string }{
		{www("", "aab", "publish: bind"), "weight"},
		{www("cluster: {election: raft}", "abc", "safety: {fail_open_below: 90%}"), noCure},
		{www("cluster: {election: raft}\nvantage: {quorum: majority}", "ab", "publish: bind"), "quorum"},
		{www("defaults: {ttl: 1h}", "..", "publish: slow"), "min_ttl"},
	} {
		if r := run(t, c.text, Options{}); r.Faults() == 0 || strings.Contains(r.Findings[0].Cure, c.not) {
			t.Errorf("want a finding whose cure has no %q:\n%s", c.not, screen(r))
		}
	}
}

// Sound configurations have no findings, and the printed steps do what their case says.
func TestSoundConfigurations(t *testing.T) {
	for name, text := range map[string]string{
		"two endpoints": www("", "..", "publish: [dns, bind]"),
		"three sites":   many(1, 1, "policy: {place: nearest}"),
		"fallback":      www("", ".", "safety: {on_all_down: fallback, fallback: {cname: sorry.example.net}}"),
		"database":      www("", "abc", "policy: {expect_up: 1}"),
		"aliases":       edit(www("", "..", ""), "address: 10.0.0.", "alias: cdn.example.n"),
		"slow checks":   www("defaults: {interval: 10m, ttl: 10m}", "..", ""),
		"lease":         www("cluster: {election: kubernetes}", "..", "publish: bind"),
		"dry run":       www("", "..", "publish: dry"),
	} {
		r := run(t, text, Options{Pairs: -1})
		if len(ownFindings(r)) > 0 || r.PairsLeftOut != 0 {
			t.Errorf("%s:\n%s", name, screen(r))
		}
		s, _ := newSurvey(load(t, text), nil)
		for _, c := range r.Cases {
			o := s.whole.Fork()
			for _, text := range c.Steps {
				if step, err := scenario.ParseStep(text); err != nil || o.Do(step) != nil {
					t.Fatalf("%s: %q is no step", name, text)
				}
			}
			lostAfter := func(seconds int) bool {
				o.Advance(time.Duration(seconds) * time.Second)
				return slices.ContainsFunc(o.Clients(c.Name), func(x scenario.Client) bool { return o.Answer(c.Name, x).Lost() > 0 })
			}
			if c.Seconds > 0 && (!lostAfter(c.Seconds-1) || c.Class != Pair && lostAfter(1)) {
				t.Errorf("%s: the failover after %v does not take %d s", name, c.Steps, c.Seconds)
			}
		}
	}
}

func TestPairsAreBounded(t *testing.T) {
	r := run(t, many(5, 5, ""), Options{Pairs: 4})
	var got []string
	for _, c := range r.Cases[15+3+3:] {
		got = append(got, c.Steps...)
	}
	want := []string{"down site:a site:b", "down site:a site:c", "down 10.1.0.1 10.2.0.1", "down 10.1.0.2 10.2.0.2"}
	if !slices.Equal(got, want) || !strings.Contains(screen(r), fmt.Sprint("Pairs left out: ", 21*20/2-18-4)) {
		t.Errorf("tried %q, want %q:\n%s", got, want, screen(r))
	}
}

func TestSmallInstallationsChangeNothing(t *testing.T) {
	for _, keys := range []string{
		"policy: {place: nearest}",
		"publish: bind, safety: {max_change: {records: 2%}}",                   // held only in a small one
		"publish: bind, safety: {max_change: {records: 1%, min_records: 110}}", // only the whole one has so many records
	} {
		s, err := newSurvey(load(t, edit(many(40, 20, keys), "10.1.0.1,", "h.example.net,")), nil)
		if err != nil {
			t.Fatal(err)
		}
		b := s.batches(nil)[0]
		b.failures = b.failures[:6]
		small, err1 := s.tryBatch(t.Context(), b)
		whole, err2 := s.tryBatch(t.Context(), batch{failures: b.failures})
		if err := errors.Join(err1, err2); err != nil || b.names == nil || !reflect.DeepEqual(small, whole) {
			t.Errorf("%s: %v\n%v\nwant\n%v", keys, err, small, whole)
		}
	}
}

func TestSplitPairsChangeNothing(t *testing.T) {
	ordinary := many(4, 3, "publish: dns")
	const first = "s0.test: {check: web,"
	for name, c := range map[string]struct {
		text    string
		nodes   []scenario.Node
		isSplit bool
	}{
		"ordinary":               {ordinary, nil, true},
		"by place":               {many(4, 3, "policy: {place: nearest}"), nodesAt("abc"), true},
		"standbys":               {standby(ordinary), nodesAt("aab"), true},
		"nodes at no site":       {edit(ordinary, ", {address: 10.3.0.2, site: c}", ""), nodesAt("xyz"), true},
		"a panic":                {edit(ordinary, first, first+" safety: {fail_open_below: 90%},"), nodesAt("xyz"), true},
		"a host name":            {edit(ordinary, "10.1.0.2,", "h.example.net,"), nodesAt("a"), true},
		"a publisher":            {many(4, 3, "publish: bind"), nil, false},
		"a node on an endpoint":  {edit(ordinary, "10.1.0.2, site: a", "10.1.0.2"), []scenario.Node{{Name: "n1", Site: "10.1.0.2"}}, false},
		"a fallback":             {edit(ordinary, first, first+" safety: {on_all_down: fallback, fallback: {cname: s1.test}},"), nil, false},
		"an address in two ways": {strings.Replace(ordinary, "10.1.0.1, site: a", "10.1.0.1", 1), nil, false},
		"a monitor":              {edit(ordinary, first, "s0.test: {check: {use: web, monitor: 10.1.0.2},"), nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := newSurvey(load(t, c.text), c.nodes)
			if err != nil {
				t.Fatal(err)
			}
			splitter := s.newPairSplitter()
			if isSplit := splitter != nil; isSplit != c.isSplit {
				t.Fatalf("the pairs are split: %v, want %v", isSplit, c.isSplit)
			} else if !isSplit {
				return
			}
			compared := 0
			for _, f := range s.pairs(MaxPairs) {
				got, ok, err1 := splitter.try(t.Context(), f)
				want, err2 := s.tryBatch(t.Context(), batch{failures: []failure{f}})
				if err := errors.Join(err1, err2); err != nil {
					t.Fatal(err)
				}
				if !ok {
					continue
				}
				compared++
				if !reflect.DeepEqual(got, want[0]) {
					t.Errorf("%+v\nwant\n%+v", got, want[0])
				}
			}
			if compared == 0 {
				t.Error("no pair was split")
			}
		})
	}
}

func TestOneScreen(t *testing.T) {
	text, publishers := many(30, 1, "publish: PUBLISHER"), ""
	for i := range 15 {
		text = strings.Replace(text, "PUBLISHER", fmt.Sprint("p", i), 2)
		publishers += fmt.Sprintf("p%d: {type: desec, token: {file: missing%[1]d}}, ", i)
	}
	r := run(t, edit(text, "publish: {", "publish: {"+publishers), Options{Ignore: []string{"long-ttl:S29.test", "panic"}})
	for i := range r.Findings {
		r.Findings[i].Cure += fmt.Sprint(" ", i/2) // findings with the same cure are shown once
	}
	all := strings.Join(r.Lines(view.Screen{}, true), "\n")
	if got := screen(r); len(r.Lines(view.Screen{}, false)) > screenLines || !strings.Contains(got, "(long-ttl, 2 times)") || !strings.HasSuffix(got, "29 findings, 1 ignored.") || strings.Count(all, "(long-ttl)") != 29 {
		t.Errorf("%s\n\n%s", got, all)
	}
}

func TestVeryLargeName(t *testing.T) {
	var addresses []string
	for i := range 1250 {
		addresses = append(addresses, fmt.Sprintf("10.0.%d.%d", i/250, i%250+1))
	}
	s, err := newSurvey(load(t, edit(www("", "", ""), "[]", "["+strings.Join(addresses, ", ")+"]")), nil)
	if err != nil {
		t.Fatal(err)
	}
	if n := len(s.batches(nil)); n != 800+1 || !strings.Contains(s.in.Assumed[0], "only the first ones") {
		t.Errorf("%d failures, want 800 endpoints and the node; assumed: %q", n, s.in.Assumed)
	}
}

func TestCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Try(ctx, load(t, www("", "..", "")), Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// BenchmarkSingleFailures includes reading the configuration.
func BenchmarkSingleFailures(b *testing.B) {
	sizes := []int{1000, 10_000}
	if testing.Short() { // the large sizes take many minutes
		sizes = []int{100}
	}
	kinds := []struct{ name, keys string }{ // BIND cannot answer by place
		{"dns", "publish: dns"},
		{"dns-by-place", "publish: dns, policy: {place: nearest}"},
		{"bind", "publish: bind"},
	}
	for _, n := range sizes {
		for _, hosts := range []int{n, n / 10, 1} {
			for _, kind := range kinds {
				b.Run(fmt.Sprintf("services=%d/hosts=%d/%s", n, 3*hosts, kind.name), func(b *testing.B) {
					text := many(n, hosts, kind.keys)
					for b.Loop() {
						if r := run(b, text, Options{}); len(r.Findings) > 0 {
							b.Fatal(screen(r))
						}
					}
				})
			}
		}
	}
}

// BenchmarkPairs is `rota test` with its default number of pairs.
func BenchmarkPairs(b *testing.B) {
	for _, n := range []int{30, 100} {
		for _, publisher := range []string{"dns", "bind"} {
			b.Run(fmt.Sprintf("services=%d/%s", n, publisher), func(b *testing.B) {
				text := many(n, n, "publish: "+publisher)
				for b.Loop() {
					run(b, text, Options{Pairs: -1})
				}
			})
		}
	}
}

// BenchmarkSites has one name with two endpoints in each site. The time for one failure should hardly grow.
func BenchmarkSites(b *testing.B) {
	for _, n := range []int{20, 80} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var sites, endpoints []string
			for i := range n {
				sites = append(sites, fmt.Sprintf("s%d: {serves: [10.%[1]d.0.0/16], next: [s%d, s%d]}", i, (i+1)%n, (i+2)%n))
				endpoints = append(endpoints, fmt.Sprintf("{address: 10.%d.0.1, site: s%[1]d}, {address: 10.%[1]d.0.2, site: s%[1]d}", i))
			}
			text := fmt.Sprintf("sites: {%s}\nservices: {www.test: {endpoints: [%s], check: web, policy: {place: nearest}}}%s",
				strings.Replace(strings.Join(sites, ", "), "serves: [", "serves: [default, ", 1), strings.Join(endpoints, ", "), common)
			cases := 0
			for b.Loop() {
				cases += len(run(b, text, Options{Pairs: -1}).Cases)
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(cases), "µs/failure")
		})
	}
}

func TestNodeOnAnEndpoint(t *testing.T) {
	got := screen(run(t, www("", "..", "publish: bind"), Options{Nodes: []scenario.Node{{Name: "n1", Site: "10.0.0.2"}}}))
	if !strings.Contains(got, "after `down 10.0.0.2`, no node is left") || !strings.Contains(got, "Node n1 runs on 10.0.0.2.") {
		t.Error(got)
	}
}

// With rota's own name server, the clients of a node beside the primary would get no answer at all.
func TestCureThatLosesMoreClients(t *testing.T) {
	got := screen(run(t, strings.Replace(www("node: {site: a}", "ab", "publish: bind"), "10.0.0.1", "192.0.2.1", 1), Options{}))
	if !strings.Contains(got, "(no-primary)") || strings.Contains(got, "own name server") {
		t.Error(got)
	}
}

func TestOwnMachineIsThatOfTheNodeAtItsSite(t *testing.T) {
	text := www("cluster: {election: raft, advertise: '10.0.0.2:3648'}", "..", "publish: bind")
	got := screen(run(t, text, Options{Nodes: []scenario.Node{{Name: "n1", Site: "other"}, {Name: "n2", Site: "host"}}}))
	if !strings.Contains(got, "Node n2 runs on 10.0.0.2.") {
		t.Error(got)
	}
}

func TestAcceptedRisks(t *testing.T) {
	const raft = "cluster: {election: raft}"
	twoServices := func(keys string) string { // the primary runs on an endpoint of both
		other := "services:\n  a.test: {endpoints: [192.0.2.53, 10.0.0.2], check: web, publish: bind, " + keys + "}\n"
		return edit(edit(www("", "..", "publish: bind\n    accept_risks: dns"), "10.0.0.1", "192.0.2.53"), "services:\n", other)
	}
	for _, c := range []struct {
		text string
		want string // the end of the only cure; empty: the finding is accepted
	}{
		{www("", "..", "ttl: 1h"), "`accept_risks: [ttl]`"},
		{www("", "..", "ttl: 1h\n    accept_risks: [node]"), "`accept_risks: [ttl]`"},
		{www("", "..", "ttl: 1h\n    accept_risks: [ttl]"), ""},
		{www("defaults: {accept_risks: ttl}", "..", "ttl: 1h"), ""},
		{www("defaults: {accept_risks: ttl}", "..", "ttl: 1h\n    accept_risks: []"), "`accept_risks: [ttl]`"},
		{www(raft, "ab", "publish: bind"), "`accept_risks: [node]` in `defaults`"},
		{www(raft, "ab", "publish: bind\n    accept_risks: node"), ""},
		{twoServices("ttl: 30"), "`accept_risks: [dns]` in `defaults`"},
		{edit(twoServices("ttl: 30"), "a.test", "z.test"), "`accept_risks: [dns]` in `defaults`"},
		{twoServices("accept_risks: dns"), ""},
	} {
		r := run(t, c.text, Options{})
		found := ownFindings(r)
		accepted := len(found) == 0 && r.Ignored > 0
		if c.want == "" && !accepted || c.want != "" && (len(found) != 1 || !strings.HasSuffix(found[0].Cure, c.want)) {
			t.Errorf("%s\nwant %q:\n%s", c.text, c.want, screen(r))
		}
	}
}

func TestEachKindHasACondition(t *testing.T) {
	for _, k := range Kinds {
		if known := slices.Contains(rota.FailoverConditions(), k.risk().Condition); known == (k == Unsupported) {
			t.Errorf("%s has the condition %q", k, k.risk().Condition)
		}
	}
}

func TestAssumptionsAboutTheNetwork(t *testing.T) {
	r := run(t, edit(www("", "..", "publish: bind"), "192.0.2.53", "ns1.example.org"), Options{})
	for _, want := range []string{"ns1.example.org, which was not looked up", "certificates", "may write", "delegation", "`rota doctor`"} {
		if !strings.Contains(strings.Join(r.Assumed, " "), want) {
			t.Errorf("%q is not among %q", want, r.Assumed)
		}
	}
}
