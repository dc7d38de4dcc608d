package replay

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

//rota:norace the package has no goroutines

var kinds = config.Options{Checks: probe.Kinds(), Publishers: all.Kinds(), NoSecrets: true, HostName: "n1"}

// shop ends in a service, so that a test can add keys to it.
const shop = `
cluster: {election: raft}
dns: {zones: {example.org: {ns: [ns.example.net]}}}
publish: {bind: {type: rfc2136, servers: [192.0.2.53], zone: example.org}}
services:
  www.example.org:
    endpoints:
      - {address: 192.0.2.1, site: ams}
      - {address: 192.0.2.2, site: fra}
      - {address: 192.0.2.3, site: sto, priority: 2}
    publish: [dns, bind]
    checks: ["http://{}/", {type: icmp}]
`

// night records an outage of the engine, as a node does.
type night struct {
	Past
	t         *testing.T
	outage    *scenario.Outage
	facts     scenario.Facts
	published map[string]rota.RRset
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newNight(t *testing.T, text string, f scenario.Facts) *night {
	n := &night{t: t, facts: f, published: map[string]rota.RRset{}}
	in := n.load(text)
	n.outage, n.Nodes = must(scenario.Begin(in, scenario.Spread)), in.Nodes
	n.State, n.WasDown = n.outage.State(), func(rota.EndpointID, time.Time) bool { return false }
	n.Records = []explain.Record{{Event: state.Event{Kind: state.EventSpec, At: scenario.Start, Spec: &in.Spec}}}
	n.outage.Observe(func(e state.Event, st *state.State) {
		n.Records, n.State = append(n.Records, explain.Record{Event: e, Transitions: explain.Transitions(n.State, st)}), st
	})
	n.recordWrites()
	return n
}

func (n *night) load(text string) scenario.Installation {
	n.Config = must(config.Parse("rota.yaml", []byte(text), kinds))
	return scenario.FromConfig(n.Config, n.facts)
}

func (n *night) recordWrites() {
	for _, p := range n.Config.Publishers {
		for name := range n.State.ServiceList().Names() {
			for _, t := range rota.AnswerTypes {
				key, set := fmt.Sprint(p.Name, name, t), n.outage.Published(p.Name, rota.Key{Name: name, Type: t})
				set.Name, set.Type = name, t
				if old, known := n.published[key]; known && !slices.Equal(old.Data, set.Data) {
					write := &state.Published{Publisher: p.Name, Changes: []rota.Change{{Old: old, New: set}}}
					n.Records = append(n.Records, explain.Record{Event: state.Event{Kind: state.EventPublished, At: n.outage.Now(), Published: write}})
				}
				n.published[key] = set
			}
		}
	}
}

// play does steps and pauses, as in "down site:ams; 20s".
func (n *night) play(story string) *night {
	for text := range strings.SplitSeq(story, "; ") {
		if d, err := time.ParseDuration(text); err == nil {
			for end, more := n.outage.Elapsed()+d, true; more; n.recordWrites() {
				_, more = n.outage.Next(end)
			}
		} else if err := n.outage.Do(must(scenario.ParseStep(text))); err != nil {
			n.t.Fatal(text, err)
		}
	}
	return n
}

func (n *night) write(since time.Duration, anonymize bool) Files {
	return must(Write(n.Past, Options{Since: scenario.Start.Add(since), Until: n.outage.Now(), Anonymize: anonymize}))
}

// wantResult runs a test as it is written, without Verify.
func wantResult(t *testing.T, test, cfg string, passes bool) {
	t.Helper()
	if r, err := (&Files{Test: test, Config: cfg}).run(t.Context(), kinds); err != nil {
		t.Fatalf("%v\n%s\n%s", err, test, cfg)
	} else if r.Failed() == 0 != passes {
		t.Errorf("%s\n%s", r, strings.TrimPrefix(test, testHead))
	}
}

func wantText(t *testing.T, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + pattern).MatchString(text) {
		t.Errorf("want %s in\n%s", pattern, text)
	}
}

func TestRoundTrip(t *testing.T) {
	keys := []string{
		"ttl: 5", "interval: 3s", "policy: {answers: 1}", "policy: {failback: manual}", "safety: {on_all_down: none}", "safety: {max_sites: 1}",
		"safety: {on_all_down: fallback, fallback: {cname: sorry.example.net}}",
	}
	steps := []string{"down %s", "refuse %s", "error %s", "up %s", "up %s", "drain %s for 7m --force", "force-up %s", "ready %s", "failback %s"}
	for seed := range uint64(14) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, text := rand.New(rand.NewPCG(seed, 0)), shop+"    "+keys[int(seed)%len(keys)]
			n := newNight(t, text, scenario.Facts{})
			for range 10 {
				n.play(fmt.Sprintf(steps[random.IntN(len(steps))]+"; %ds", fmt.Sprint("192.0.2.", 1+random.IntN(3)), 100+random.IntN(200)))
			}
			anonymize := seed%2 == 0
			f := n.write(time.Duration(random.IntN(15))*time.Minute, anonymize)
			if anonymize {
				text = f.Config
			}
			wantResult(t, f.Test, text, true)
		})
	}
}

func TestStories(t *testing.T) {
	for _, tt := range []struct {
		name, keys, story string
		since             time.Duration
		want              string
		other             string // keys with which the test fails
	}{
		{name: "slower checks", story: "1m; error 192.0.2.1; 2m", want: `: error www.example.org/192.0.2.1 # 00:00:5`, other: "interval: 30s"},
		{name: "longer hold", story: "1m; refuse 192.0.2.1; 1m; up *; 3m", want: `: refuse .*: up `, other: "safety: {min_hold: 5m}"},
		{name: "silent node", story: "down node:n3; 2m; down 192.0.2.1; 2m; up node:n3; 1m; down node:n2; 1m; up 192.0.2.1; 2m", want: `down node:n3.*up node:n3.*down node:n2`, other: "\nvantage: {quorum: all}"},
		{name: "freeze", story: "1m; freeze; error 192.0.2.1; 5m; thaw; 1m", want: `: freeze.*: thaw`},
		{name: "held", keys: "safety: {max_sites: 1}", story: "error 192.0.2.1; 2m; error 192.0.2.2; 2m; apply; 1m", want: `: apply`, other: "ttl: 30"},
		{name: "beginning", story: "down 192.0.2.2; 1m; up *; 1m; error 192.0.2.1; 2h", since: time.Hour, want: `steps:\n +- 0s: error [^\n]+\n +- 10m\w*: \{expect`},
		{name: "failed over long before", keys: "policy: {failback: manual}", story: "error 192.0.2.1 192.0.2.2; 1m; up *; 2h", since: time.Hour, want: `answer: \[192.0.2.3\]`, other: "ttl: 30"},
		{name: "new primary", keys: "policy: {expect_up: 1}", story: "error 192.0.2.1; up 192.0.2.2; 2h", since: time.Hour, want: `answer: \[192.0.2.2\]`},
		{name: "long drain", story: "drain 192.0.2.1 for 2d; 25h", want: `drain \S+`},
		{name: "long force-up", story: "force-up 192.0.2.1 for 2d; 25h", want: `force-up \S+ for`},
		{
			name: "one region", story: "1m; down 192.0.2.1 from node:n1 agent:a; 2m", want: `from agent:a node:n1`,
			keys: "policy: {place: nearest}\nvantage: {agents: {accept: [a, b]}}\nsites: {ams: {serves: [default], vantages: [n1, a]}, fra: {serves: [10.0.0.0/8]}, sto: {}}",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newNight(t, shop+"    "+tt.keys, scenario.Facts{}).play(tt.story).write(tt.since, false)
			wantText(t, f.Test, tt.want)
			wantResult(t, f.Test, f.Config, true)
			if tt.other != "" {
				wantResult(t, f.Test, shop+"    "+tt.other, false)
			}
		})
	}
}

func TestCausesOlderThanAllEvents(t *testing.T) {
	n := newNight(t, shop, scenario.Facts{}).play("down 192.0.2.1; drain 192.0.2.2; 1h")
	n.Records = []explain.Record{{Event: state.Event{Kind: state.EventTick, At: n.outage.Now()}}}
	n.WasDown = func(id rota.EndpointID, _ time.Time) bool { return id.Address.String() == "192.0.2.1" }
	for _, story := range []string{"5m", "up *; 5m; ready 192.0.2.2; 5m"} {
		f := n.play(story).write(0, false)
		wantText(t, f.Test, `no events before 2026-01-01T01:00:00Z.*answer: \[192.0.2.3\]`)
		wantResult(t, f.Test, shop, true)
	}
}

func TestEditAfterTheOutage(t *testing.T) {
	n := newNight(t, shop+"    interval: 1m", scenario.Facts{}).play("5m; error 192.0.2.1; 5m; up *; 5m")
	if err := n.outage.Reload(n.load(shop)); err != nil {
		t.Fatal(err)
	}
	f := n.play("5m").write(0, false)
	wantText(t, f.Config+f.Test, ` interval: 1m.*was edited.*: error `)
	wantResult(t, f.Test, f.Config, true)
	n.Records = n.Records[1:]
	wantText(t, n.write(0, false).Test, `has a later version.*: error `)
}

func TestVerifyMarksWhatTheHistoryCannotExplain(t *testing.T) {
	f := newNight(t, shop, scenario.Facts{}).play("1m; refuse publisher:bind; error 192.0.2.1; 5m; up publisher:bind; 5m").write(0, false)
	if err := f.Verify(t.Context(), kinds); err != nil {
		t.Fatal(err)
	}
	wantText(t, f.Test+fmt.Sprint(f.Notes), notReproduced+` [^\n]+publisher: bind.*1 of the 4`)
	wantResult(t, f.Test, f.Config, true)
}

func TestChecksFailure(t *testing.T) {
	for story, want := range map[string]bool{"1m; down 192.0.2.1; 5m": true, "5m": false, "1m; drain 192.0.2.1; 5m": false} {
		if f := newNight(t, shop, scenario.Facts{}).play(story).write(0, false); f.ChecksFailure() != want {
			t.Errorf("%s: want %t:\n%s", story, want, f.Test)
		}
	}
}

func TestShortenedEventAfterTheEnd(t *testing.T) {
	n := newNight(t, shop, scenario.Facts{}).play("5m; drain 192.0.2.1")
	last := &n.Records[len(n.Records)-1]
	last.Transitions, last.Omitted.Transitions = nil, 1
	wantText(t, must(Write(n.Past, Options{Since: scenario.Start, Until: scenario.Start.Add(time.Minute)})).Test, "only a part")
}

// sharing returns a configuration in which some services have the same two addresses.
func sharing(services int) string {
	text := shop
	for i := range services {
		text += fmt.Sprintf("  s%d.example.org: {endpoints: [192.0.2.8, 192.0.2.9], check: {type: icmp}, publish: dns}\n", i)
	}
	return text
}

func TestSharedAddressIsOneStep(t *testing.T) {
	const story = "1m; down 192.0.2.9; 1m; up *; 2m; drain 192.0.2.8; 1m; ready s3.example.org; 1m"
	f := newNight(t, sharing(maxTargets+1), scenario.Facts{}).play(story).write(0, true)
	wantText(t, f.Test, `: down 198.18.0.2 #.*: up 198.18.0.2 #.*: drain 198.18.0.1 --force.*: ready \S+/198.18.0.1 #`)
	wantResult(t, f.Test, f.Config, true)
}

func TestSharedAddressThatFlaps(t *testing.T) {
	const events = 1000
	n := newNight(t, sharing(maxLines/events+1), scenario.Facts{})
	e, at := n.State.Service("s0.example.org.").Endpoints[0], scenario.Start
	for i := range events {
		at = at.Add(time.Minute)
		v := rota.Verdict{Target: e.Target(e.Checks[0]).ID, Status: []rota.Status{rota.Down, rota.Up}[i%2], Since: at}
		n.Records = append(n.Records, explain.Record{Event: state.Event{At: at, Verdicts: []rota.Verdict{v}}})
	}
	_, err := Write(n.Past, Options{Since: scenario.Start, Until: at})
	wantText(t, fmt.Sprint(err), "name fewer services")
}

// private has "priv" in each name, and 203.0, abcd or 4711 in each address.
const private = `
node: {name: priv1, site: priva, data_dir: /priv}
cluster: {election: raft, join: ["priv2.priv:4711"]}
vantage: {agents: {accept: [{name: privagent, site: privc}]}, uplink: {checks: ["icmp://203.0.113.99"]}}
dns: {zones: {privshop.priv: {ns: [ns.privdns.priv]}}}
publish:
  privcloud: {type: cloudflare, token: {env: PRIV}, site: privb, zones: [privcdn.priv]}
sites:
  priva: {serves: [default], next: [privb], vantages: [priv1, privagent]}
  privb: {serves: [203.0.114.0/24]}
services:
  privshop.priv:
    endpoints:
      - {address: 203.0.113.1, site: priva, monitor: 203.0.113.101, labels: {privkey: privvalue}}
      - {address: 203.0.113.2, site: privb}
      - {address: "2001:db8:abcd::", site: priva}
      - {address: "fe80::abcd%priv0", site: priva}
    policy: {place: nearest}
    check: {type: https, port: 4711, path: /priv, body: priv, header: {X-Priv: priv}, auth: {bearer: {env: PRIV}}, source: [203.0.113.98]}
  "*.privshop.priv":
    endpoints: [privhost.priv, 203.0.113.2]
    check: {type: tcp, port: 4711, send: priv, expect: priv}
    safety: {on_all_down: fallback, fallback: {cname: privsorry.priv}}
  privall.privshop.priv:
    endpoints: [203.0.113.2, 203.0.113.3, {address: 203.0.113.4, agent: privtoken, check: {type: agent}}]
    records: {srv: {name: _priv._tcp, port: 4711}}
    checks:
      - {type: exec, command: [/priv, "{}"]}
      - {type: dns, query: priv.priv, expect: priv}
      - {type: udp, port: 4711, send: priv, expect: priv}
      - {type: grpc, port: 4711, service: priv}
      - {type: tls, port: 4711, server_name: priv.priv, starttls: smtp}
      - {type: agent-check, port: 4711, send: priv}
      - {type: node_exporter, path: /priv}
  privcdn.priv:
    endpoints: [{alias: privalias.priv}, {address: 203.0.113.5, priority: 2}]
    check: http://{}/priv
    publish: privcloud
`

func TestAnonymize(t *testing.T) {
	host := func(name rota.Name, address string) rota.ResolvedName {
		return rota.ResolvedName{Name: name, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
	}
	n := newNight(t, private, scenario.Facts{
		Nodes: []scenario.Node{{Name: "priv1", Site: "priva"}, {Name: "priv2", Site: "privb"}, {Name: "priv3"}, {Name: "priv4", Nonvoter: true}},
		Hosts: []rota.ResolvedName{host("privalias.priv.", "203.0.113.8"), host("privhost.priv.", "203.0.113.7")},
	}).play(`down agent:privagent; 1m; error 203.0.113.1 2001:db8:abcd:: 203.0.113.8 \*.privshop.priv; 2m; drain 203.0.113.3; 1m; freeze; 1m`)
	n.Contacts = []Contact{{n.outage.Now(), "priv2", true}, {n.outage.Now(), "priv3", true}}
	f := n.write(0, false)
	wantResult(t, f.Test, f.Config, true)
	if found := regexp.MustCompile(`PRIV|/priv|4711|operator|simulated`).FindAllString(fmt.Sprint(f), -1); found != nil { // the last two: who orders, and why
		t.Errorf("even with the real names, want no %q", found)
	}
	f = n.write(0, true)
	wantResult(t, f.Test, f.Config, true)
	wantText(t, f.Test, `would have no leader.*hosts:.*down agent:.*: drain .*: freeze`)
	if found := regexp.MustCompile(`(?i).*(priv|203\.0\.|abcd|4711|cloudflare|operator|simulated).*`).FindAllString(fmt.Sprint(f), -1); found != nil {
		t.Errorf("not replaced: %q", found)
	}
}
