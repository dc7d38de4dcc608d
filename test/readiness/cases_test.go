package readiness_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider/cloudflare"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

func addresses(text string) (out []netip.Addr) {
	for _, a := range strings.Fields(text) {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

func servers(each ...string) (out []readiness.Server) {
	for _, text := range each {
		out = append(out, readiness.Server{Addresses: addresses(text)})
	}
	return out
}

func begin(t testing.TB, services string) *scenario.Outage {
	t.Helper()
	text := "publish: {bind: {type: rfc2136, servers: 203.0.113.53}}\nservices:\n" + services
	o, err := scenario.Begin(scenario.FromConfig(parse(t, text), scenario.Facts{}), scenario.Latest)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// goodFacts describes one node, a primary BIND and a secondary on machines of their own, where everything was tried and works.
func goodFacts(st *state.State) *readiness.Facts {
	holds := readiness.Evidence{Result: readiness.Holds}
	zone := readiness.Zone{Name: "example.org.", NameServers: servers("203.0.113.54"), Delegation: holds, Secondaries: holds}
	return &readiness.Facts{
		Now: st.At(), State: st, PagesCompared: true, HostsLookedUp: true,
		Probe: func(id rota.TargetID) readiness.Probe {
			return readiness.Probe{Last: rota.Observation{Status: st.Verdict(id).Status}}
		},
		Nodes: []readiness.Node{{Name: "n1", Addresses: addresses("203.0.113.1"), Writes: map[string]readiness.Evidence{"bind": holds}}},
		Publishers: []readiness.Publisher{{
			Name: "bind", Kind: readiness.OwnServers, Primaries: servers("203.0.113.53"), Zones: []readiness.Zone{zone},
		}},
	}
}

// summary returns the state, the causes of failing conditions, and after a question mark the conditions that were not
// tried. An exclamation mark means Never, and brackets mean Accepted.
func summary(s readiness.Service) string {
	words := []string{string(s.State)}
	for _, f := range s.Findings {
		switch {
		case f.Result == readiness.NotTried:
			words = append(words, "?"+string(f.Condition))
		case f.Accepted:
			words = append(words, "("+string(f.Cause)+")")
		case f.Never:
			words = append(words, string(f.Cause)+"!")
		default:
			words = append(words, string(f.Cause))
		}
	}
	return strings.Join(slices.Compact(words), " ")
}

func TestInstallations(t *testing.T) {
	const pair = "192.0.2.1, {address: 192.0.2.2, priority: 2}"
	nodeAt := func(text string) func(*readiness.Facts) {
		return func(f *readiness.Facts) { f.Nodes[0].Addresses = addresses(text) }
	}
	// clusterAt runs a node at each address. Two nodes write alone.
	clusterAt := func(each ...string) []func(*readiness.Facts) {
		return edits(func(f *readiness.Facts) {
			writes := f.Nodes[0].Writes
			f.Election, f.Nodes, f.Publishers[0].WritesAlone = readiness.Raft, nil, true
			for i, text := range each {
				f.Nodes = append(f.Nodes, readiness.Node{Name: fmt.Sprint("n", i+1), Addresses: addresses(text), Writes: writes})
			}
		})
	}
	onBothServers := clusterAt("192.0.2.1", "192.0.2.2")
	const reportAndProbe = "{address: 192.0.2.1, checks: [{type: agent}, {type: https}]}, {address: 192.0.2.2, priority: 2}"
	primariesAt := func(each ...string) func(*readiness.Facts) {
		return func(f *readiness.Facts) { f.Publishers[0].Primaries = servers(each...) }
	}
	redirectsTo := func(url string) []func(*readiness.Facts) {
		return edits(func(f *readiness.Facts) {
			f.Probe = func(rota.TargetID) readiness.Probe {
				return readiness.Probe{Last: rota.Observation{Status: rota.Up}, Redirect: url}
			}
		})
	}
	behindHTTPS := func(url string) []func(*readiness.Facts) {
		return edits(func(f *readiness.Facts) {
			f.Probe = func(rota.TargetID) readiness.Probe {
				return readiness.Probe{Last: rota.Observation{Status: rota.Up}, Redirect: url, SawHTTPS: true}
			}
		})
	}
	// proxy gives the publisher a proxy with a value of its key `proxied`.
	proxy := func(setting string, nameIsProxied bool) []func(*readiness.Facts) {
		return edits(func(f *readiness.Facts) {
			f.Publishers[0].ProxiesNew = (&cloudflare.Options{Proxied: setting}).ProxiesNew
			f.Publishers[0].Zones[0].FixedTTLs = map[rota.Key]bool{{Name: www, Type: rota.TypeA}: nameIsProxied}
		})
	}
	oldTTLLeft := func(left time.Duration) []func(*readiness.Facts) {
		return edits(func(f *readiness.Facts) {
			f.OldTTLs = func(string, rota.Name) readiness.OldTTL {
				return readiness.OldTTL{Seconds: 86400, Until: f.Now.Add(left)}
			}
		})
	}
	asNode := edits(func(f *readiness.Facts) { f.PagesCompared, f.HostsLookedUp = false, false })
	nameServersAt := func(each ...string) []func(*readiness.Facts) {
		return edits(func(f *readiness.Facts) { f.Publishers[0].Zones[0].NameServers = servers(each...) })
	}
	const otherHost = "{type: https, host: shop.example.org}"
	standbyAt := func(address string) string { return "192.0.2.1, {address: '" + address + "', priority: 2}" }
	const fallback = "safety: {on_all_down: fallback, fallback: {cname: b.example}}"
	const follow, dualStack = "{type: https, follow: same}", pair + ", '2001:db8::1'"
	for _, c := range []struct {
		name, endpoints, check, keys, step string
		edits                              []func(*readiness.Facts)
		want                               string
	}{
		{name: "all is well", want: "ready"},
		{name: "one endpoint", endpoints: "192.0.2.1", keys: "ttl: 1d", want: "no_failover"},
		{name: "one server with both families", endpoints: "192.0.2.1, '2001:db8::1'", want: "no_failover"},
		{name: "one endpoint and a fallback", endpoints: "192.0.2.1", keys: fallback, want: "ready ?standby"},
		{name: "a standby only for IPv6", endpoints: "192.0.2.1, '2001:db8::1', {address: '2001:db8::2', priority: 2}", want: "not_ready no_standby"},
		{name: "a shared monitor", endpoints: "{address: 192.0.2.1, monitor: 192.0.2.9}, {address: 192.0.2.2, monitor: 192.0.2.9}", want: "not_ready no_standby!"},
		{name: "a standby that is checked at the main server", endpoints: "192.0.2.1, {address: 192.0.2.2, priority: 2, monitor: 192.0.2.1}", want: "not_ready no_standby!"},
		{name: "a standby without a check", endpoints: "192.0.2.1, {address: 192.0.2.2, priority: 2, checks: []}", want: "ready ?standby"},
		{name: "a drained standby still serves as the last", step: "drain 192.0.2.2", want: "ready"},
		{name: "a standby in maintenance", step: "maintenance 192.0.2.2", want: "not_ready standby_down"},
		{name: "a main server that is forced up", step: "force-up 192.0.2.1", want: "not_ready standby_down"},
		{
			name: "a drained standby that reboots", step: "drain 192.0.2.2; down 192.0.2.2", keys: "accept_risks: [standby]",
			want: "ready (standby_down)",
		},
		{name: "only the standby redirects", want: "not_ready only_redirect", edits: edits(func(f *readiness.Facts) {
			f.Probe = func(id rota.TargetID) readiness.Probe {
				p := readiness.Probe{Last: rota.Observation{Status: rota.Up}}
				if target, _ := f.State.Target(id); target.Address.String() == "192.0.2.2" {
					p.Redirect = "https://login.example.org/"
				}
				return p
			}
		})},
		{name: "the only vantage is silent", want: "not_ready nodes_down", edits: edits(func(f *readiness.Facts) {
			f.SilentVantages = []string{"n1"}
		})},
		{name: "a primary beside a node behind NAT", edits: edits(nodeAt("10.0.0.5"), primariesAt("127.0.0.1")), want: "ready ?node ?dns"},
		{name: "the node in a container", endpoints: "10.0.0.1, 10.0.0.2", edits: edits(nodeAt("172.17.0.2")), want: "ready ?node"},
		{name: "after the failover", step: "down 192.0.2.1", want: "not_ready standby_down"},
		{name: "all are down", step: "down *", want: "not_ready check_never_passes ?standby"},
		{name: "a slow start is no obstacle", keys: "policy: {slow_start: 5m, pick: weighted}", want: "ready"},
		{name: "only the port", check: "{type: tcp, port: 443}", want: "ready ?check"},
		{name: "a database chooses its primary", keys: "policy: {expect_up: 1}", want: "ready ?standby"},
		{name: "disabled", keys: "disabled: true", want: "not_ready frozen ?standby"},

		{name: "its own login page", check: follow, edits: redirectsTo("https://www.example.org/login"), want: "ready ?check"},
		{name: "a redirect to its own login", edits: redirectsTo("https://WWW.example.org:443/users/sign_in"), want: "ready ?check"},
		{name: "a redirect that forgets https", edits: redirectsTo("http://www.example.org/app/"), want: "ready ?check"},
		{name: "a redirect to https", check: "'http://{}/'", edits: redirectsTo("https://www.example.org/"), want: "not_ready only_redirect"},
		{name: "the page behind a redirect to https", check: "'http://{}/'", edits: behindHTTPS(""), want: "ready ?check"},
		{name: "a login behind a redirect to https", check: "'http://{}/'", edits: behindHTTPS("https://www.example.org/login"), want: "ready ?check"},
		{name: "another host behind a redirect to https", check: "'http://{}/'", edits: behindHTTPS("https://example.org/"), want: "not_ready only_redirect"},
		{name: "hosts that report", check: "{type: agent}", want: "ready"},
		{name: "hosts that report seldom", check: "{type: agent, max_age: 1h}", want: "not_ready slow_check"},
		{name: "hosts that report to a pair on them", check: "{type: agent}", edits: onBothServers, want: "not_ready no_check"},
		{name: "hosts that report to a pair elsewhere", check: "{type: agent}", edits: clusterAt("203.0.113.1", "203.0.113.2"), want: "ready"},
		{name: "hosts that report to a pair behind NAT", check: "{type: agent}", edits: clusterAt("10.0.0.1", "10.0.0.2"), want: "ready ?node"},
		{name: "hosts that report to three nodes", check: "{type: agent}", edits: clusterAt("203.0.113.1", "192.0.2.1", "192.0.2.2"), want: "ready"},
		{name: "a pair also probes the main server", endpoints: reportAndProbe, check: "{type: agent}", edits: onBothServers, want: "ready"},
		{name: "a pair asks agents of HAProxy", check: "'agent-check://{}:1'", edits: onBothServers, want: "ready"},
		{name: "an agent of HAProxy", check: "'agent-check://{}:1'", want: "ready"},
		{name: "an agent that may be silent", check: "{type: agent-check, port: 1, on_error: unknown}", want: "not_ready no_check"},
		{name: "a redirect to a longer name", edits: redirectsTo("https://www.example.org.test/"), want: "not_ready only_redirect"},
		{name: "a login page at the address", check: follow, edits: redirectsTo("https://192.0.2.1/login"), want: "ready ?check"},
		{name: "a redirect before the rules apply", want: "not_ready partly_examined ?check", edits: edits(func(f *readiness.Facts) {
			f.Probe = func(rota.TargetID) readiness.Probe {
				return readiness.Probe{Last: rota.Observation{Status: rota.Up}, Redirect: "https://www.example.org/a", Unexamined: "a rule"}
			}
		})},
		{name: "a pattern that the file has switched off", want: "not_ready partly_examined", edits: edits(func(f *readiness.Facts) {
			f.IdlePattern = func(rota.Name, *rota.Check) string { return "body is empty" }
		})},
		{name: "patterns that work", want: "ready", edits: edits(func(f *readiness.Facts) {
			f.IdlePattern = func(rota.Name, *rota.Check) string { return "" }
		})},
		{name: "the login of a proxy", check: follow, edits: redirectsTo("https://www.example.org/oauth2/sign_in"), want: "not_ready only_redirect"},

		{name: "a node compares no pages", edits: asNode, want: "ready ?standby"},
		{name: "the port of a web server", check: "{type: tcp, port: 443}", edits: asNode, want: "ready ?check ?standby"},
		{name: "a node does not know the port of the clients", check: "{type: http, port: 8080}", edits: asNode, want: "ready ?check ?standby"},
		{name: "a mail server has no pages", check: "{type: tcp, port: 25, greeting: '220'}", edits: asNode, want: "ready"},
		{name: "a node looks up no host", check: otherHost, edits: asNode, want: "ready ?standby ?write"},
		{name: "the host was looked up", check: otherHost, want: "ready"},
		{name: "the primary may have views", edits: nameServersAt("203.0.113.53"), want: "ready ?delegation"},
		{name: "a secondary shows the public view", edits: nameServersAt("203.0.113.53", "203.0.113.54"), want: "ready"},

		{name: "a standby without IPv6", endpoints: dualStack, want: "ready"},
		{name: "dead IPv6 would be kept", endpoints: dualStack, keys: "safety: {on_all_down: keep}", want: "not_ready no_standby"},
		{name: "IPv6 would be emptied", endpoints: dualStack, keys: "safety: {on_all_down: none}", want: "not_ready no_standby"},
		{name: "a standby that has only IPv6", endpoints: standbyAt("2001:db8::2"), want: "not_ready no_standby"},
		{name: "a standby with both families", endpoints: dualStack + ", {address: '2001:db8::2', priority: 2}", want: "ready"},
		{name: "a proxy serves IPv6", endpoints: dualStack, keys: "safety: {on_all_down: none}", edits: proxy("keep", true), want: "ready"},
		{name: "a fallback serves IPv6", endpoints: "'2001:db8::1'", keys: fallback, want: "ready ?standby"},
		{name: "a standby on loopback", endpoints: standbyAt("127.0.0.1"), want: "not_ready no_standby"},

		{name: "a private standby", endpoints: standbyAt("10.0.0.2"), want: "ready ?standby"},
		{name: "a private standby of a proxied name", endpoints: standbyAt("10.0.0.2"), edits: proxy("keep", true), want: "not_ready standby_refused!"},
		{name: "a standby in a VPN that would be proxied", endpoints: standbyAt("100.64.0.2"), edits: proxy("on", false), want: "not_ready standby_refused!"},
		{name: "a private third server", endpoints: pair + ", {address: 10.0.0.3, priority: 3}", edits: proxy("keep", true), want: "not_ready standby_refused"},
		{name: "a private standby of a direct name", endpoints: standbyAt("10.0.0.2"), edits: proxy("keep", false), want: "ready ?standby"},
		{name: "a private standby that leaves the proxy", endpoints: standbyAt("10.0.0.2"), edits: proxy("off", true), want: "ready ?standby"},
		{name: "a proxy that serves a private address now", endpoints: "192.0.2.1, 10.0.0.2", edits: proxy("keep", true), want: "ready"},
		{name: "a proxy that reaches a private network", endpoints: "10.0.0.1, {address: 10.0.0.2, priority: 2}", edits: proxy("keep", true), want: "ready"},

		{name: "an old TTL", edits: oldTTLLeft(time.Hour), want: "ready ?ttl"},
		{name: "an old TTL that ends before the new TTL", edits: oldTTLLeft(time.Second), want: "ready"},
		{name: "the DNS raises the TTL", want: "not_ready long_ttl", edits: edits(func(f *readiness.Facts) {
			f.Publishers[0].Zones[0].ChangedTTLs = map[rota.Key]uint32{{Name: www, Type: rota.TypeA}: 3600}
		})},

		{name: "the node on the standby", edits: edits(nodeAt("192.0.2.2")), want: "ready"},
		{name: "the node on the main server", edits: edits(nodeAt("192.0.2.1")), want: "not_ready node_on_endpoint"},
		{name: "the node behind NAT", edits: edits(nodeAt("10.0.0.5")), want: "ready ?node"},
		{name: "both endpoints on one machine", edits: edits(nodeAt("192.0.2.1 192.0.2.2")), want: "not_ready no_standby node_on_endpoint"},
		{name: "an accepted risk", keys: "accept_risks: [node]", edits: edits(nodeAt("192.0.2.1")), want: "ready (node_on_endpoint)"},
		{name: "a defect cannot be accepted", keys: "accept_risks: [standby]", step: "down 192.0.2.2", want: "not_ready standby_down"},
		{name: "an uplink that has never answered", want: "not_ready uplink_never_up", edits: edits(func(f *readiness.Facts) {
			f.Nodes[0].Uplink = &readiness.Evidence{Result: readiness.Fails}
		})},

		{name: "one of two primaries", edits: edits(primariesAt("192.0.2.1", "203.0.113.53")), want: "ready"},
		{name: "a primary with both families", edits: edits(primariesAt("192.0.2.1 2001:db8::53")), want: "not_ready primary_on_endpoint"},
		{name: "a primary beside the node", edits: edits(primariesAt("127.0.0.1")), want: "ready"},
		{
			name: "a primary at another address of the main server", edits: edits(nodeAt("192.0.2.1 10.0.0.1"), primariesAt("10.0.0.1")),
			want: "not_ready node_on_endpoint primary_on_endpoint",
		},
		{name: "a secondary that has not shown a write", want: "unknown ?delegation", edits: edits(func(f *readiness.Facts) {
			f.Publishers[0].Zones[0].Secondaries = readiness.Evidence{Result: readiness.NotTried, Pending: true}
		})},
		{name: "a primary without an address", edits: edits(primariesAt("")), want: "ready ?dns"},
		{name: "the provider raises the TTL", want: "not_ready long_ttl", edits: edits(func(f *readiness.Facts) { f.Publishers[0].MinTTL = 3600 })},
		{name: "the zone raises the TTL", want: "not_ready long_ttl", edits: edits(func(f *readiness.Facts) { f.Publishers[0].Zones[0].MinTTL = 3600 })},
		{name: "a refused name", want: "not_ready cannot_write!", edits: edits(func(f *readiness.Facts) {
			f.Publishers[0].Refused = map[rota.Name]readiness.Evidence{www: {Result: readiness.Fails}}
		})},
		{name: "another program keeps overwriting the name", want: "not_ready overwritten", edits: edits(func(f *readiness.Facts) {
			f.Publishers[0].Overwritten = map[rota.Name]bool{"www.example.org.": true}
		})},
		{name: "an AAAA record that rota does not manage", want: "not_ready unmanaged_record", edits: edits(func(f *readiness.Facts) {
			f.Publishers[0].Unmanaged = map[rota.Name]rota.Type{www: rota.TypeAAAA}
		})},
		{name: "nothing is known", want: "ready ?check ?node ?dns ?write ?delegation", edits: edits(func(f *readiness.Facts) {
			f.Probe, f.Nodes, f.Publishers = nil, []readiness.Node{{Name: "n1"}}, []readiness.Publisher{{Name: "bind"}}
		})},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := begin(t, fmt.Sprintf("  www.example.org: {publish: bind, endpoints: [%s], check: %s, %s}\n",
				cmp.Or(c.endpoints, pair), cmp.Or(c.check, "'https://{}/'"), c.keys))
			for _, step := range strings.FieldsFunc(c.step, func(r rune) bool { return r == ';' }) {
				do(t, o, "%s", step)
				o.Advance(failoverTime)
			}
			facts := goodFacts(o.State())
			for _, edit := range c.edits {
				edit(facts)
			}
			got := readiness.NewJudge(facts).Service(o.State().Service(www))
			if summary(got) != c.want {
				t.Errorf("got %q, want %q: %+v", summary(got), c.want, got.Findings)
			}
		})
	}
}

func edits(all ...func(*readiness.Facts)) []func(*readiness.Facts) { return all }

func TestAboutToExpire(t *testing.T) {
	const day = 24 * time.Hour
	now := scenario.Start
	for _, c := range []struct {
		lifetime, left time.Duration
		want           bool
	}{
		{90 * day, 10 * day, false},
		{90 * day, 8 * day, true},
		{365 * day, 15 * day, false},
		{365 * day, 13 * day, true},
		{12 * time.Hour, 4 * time.Hour, false},
		{12 * time.Hour, time.Hour, true},
	} {
		certificate := readiness.Certificate{NotBefore: now.Add(c.left - c.lifetime), NotAfter: now.Add(c.left)}
		if got := certificate.AboutToExpire(now); got != c.want {
			t.Errorf("%v of %v left: %t", c.left, c.lifetime, got)
		}
	}
}

// manyNames returns services that share one main server, each with a standby of its own.
func manyNames(count int) string {
	var b strings.Builder
	for i := range count {
		standby := netip.AddrFrom4([4]byte{198, 18 + byte(i>>16), byte(i >> 8), byte(i)})
		fmt.Fprintf(&b, "  s%d.example.org: {publish: bind, endpoints: [192.0.2.1, {address: %v, priority: 2, site: spare}], check: 'https://{}/'}\n", i, standby)
	}
	return b.String()
}

func TestOneCauseIsOneEntry(t *testing.T) {
	const names = readiness.MaxEntries + 50
	o := begin(t, manyNames(names))
	do(t, o, "down site:spare")
	o.Advance(failoverTime)
	facts := goodFacts(o.State())
	facts.Nodes[0].Addresses = addresses("192.0.2.1")
	r := readiness.NewJudge(facts).All(nil)
	last := r.Entries[len(r.Entries)-1]
	if last.Cause != readiness.NodeOnEndpoint || last.Count != names || len(last.Names) != readiness.MaxNames {
		t.Errorf("the risk that all names share: %+v", last)
	}
	down := readiness.Failure{Condition: rota.ConditionStandby, Severity: readiness.Defect, Cause: readiness.StandbyDown}
	if r.NotReady != names || r.Failing[down] != names || len(r.Entries) != readiness.MaxEntries+1 || r.LeftOut != 50 {
		t.Errorf("%d not ready, %v, %d entries, %d left out", r.NotReady, r.Failing, len(r.Entries), r.LeftOut)
	}
}

func TestOtherHostsShareAnEntryThatNamesTheKey(t *testing.T) {
	const service = "  %s.example.org: {publish: bind, endpoints: [192.0.2.1, 192.0.2.2], check: {type: https, host: %[1]s.example.net}}\n"
	facts := goodFacts(begin(t, fmt.Sprintf(service, "a")+fmt.Sprintf(service, "b")).State())
	facts.HostsLookedUp = false
	entries := readiness.NewJudge(facts).All(nil).Entries
	const want = "the name in the check's `host` is not a service"
	if len(entries) != 1 || entries[0].Count != 2 || !strings.HasPrefix(entries[0].Evidence, want) {
		t.Errorf("got %+v, want one entry for both services: %q", entries, want)
	}
}

func TestZonesOfOnePrimaryShareTheRemarkOnViews(t *testing.T) {
	const service = "  www.%s: {publish: bind, endpoints: [192.0.2.1, 192.0.2.2], check: 'https://{}/'}\n"
	facts := goodFacts(begin(t, fmt.Sprintf(service, "example.org")+fmt.Sprintf(service, "example.net")).State())
	bind := &facts.Publishers[0]
	bind.Zones[0].NameServers = bind.Primaries
	other := bind.Zones[0]
	other.Name = "example.net."
	bind.Zones = append(bind.Zones, other)
	entries := readiness.NewJudge(facts).All(nil).Entries
	if len(entries) != 1 || entries[0].Count != 2 || !strings.Contains(entries[0].Evidence, "has views") {
		t.Errorf("got %+v, want one entry on views for both zones", entries)
	}
}

func BenchmarkJudge(b *testing.B) {
	const names = 2000
	facts := goodFacts(begin(b, manyNames(names)).State())
	b.ReportAllocs()
	for b.Loop() {
		if r := readiness.NewJudge(facts).All(nil); r.Ready != names {
			b.Fatalf("%+v", r)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/names, "µs/service")
}

// BenchmarkJudgePlaces judges services that have endpoints at three of twelve sites, and send each client to the nearest.
func BenchmarkJudgePlaces(b *testing.B) {
	const names, sites = 300, 12
	var text strings.Builder
	for i := range names {
		fmt.Fprintf(&text, "  s%d.example.org:\n    check: 'https://{}/'\n    policy: {place: nearest}\n    endpoints:\n", i)
		for _, distance := range []int{0, 1 + i%4, 5 + i%7} {
			site := (i + distance) % sites
			fmt.Fprintf(&text, "      - {address: 10.%d.%d.%d, site: dc%d}\n", site, i/250, i%250+1, site)
		}
	}
	text.WriteString("dns: {zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}\nsites:\n")
	for site := range sites {
		var next []string
		for distance := 1; distance < sites; distance++ {
			next = append(next, fmt.Sprint("dc", (site+distance)%sites))
		}
		serves := "default"
		if site > 0 {
			serves = fmt.Sprintf("100.64.%d.0/24", site)
		}
		fmt.Fprintf(&text, "  dc%d: {next: [%s], serves: [%s]}\n", site, strings.Join(next, ", "), serves)
	}
	facts := goodFacts(begin(b, text.String()).State())
	b.ReportAllocs()
	for b.Loop() {
		readiness.NewJudge(facts).All(nil)
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/names, "µs/service")
}
