//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// cutter passes connections on to the API server, until it is told to cut them off.
type cutter struct {
	net.Listener
	to string

	mu    sync.Mutex // guards the fields below
	cut   bool
	conns []net.Conn
}

func startCutter(t *testing.T, to string) *cutter {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &cutter{Listener: l, to: to}
	t.Cleanup(func() {
		_ = l.Close()
		c.set(true)
	})
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go c.pass(in)
		}
	}()
	return c
}

func (c *cutter) pass(in net.Conn) {
	out, err := net.Dial("tcp", c.to)
	c.mu.Lock()
	if err == nil {
		c.conns = append(c.conns, in, out)
	}
	if err != nil || c.cut {
		c.mu.Unlock()
		_ = in.Close()
		return
	}
	c.mu.Unlock()
	go func() {
		_, _ = io.Copy(out, in)
		_ = out.Close()
	}()
	_, _ = io.Copy(in, out)
	_ = in.Close()
}

// set cuts the connections off, or lets new ones through.
func (c *cutter) set(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = cut
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

// hookZone is a DNS behind webhooks. Each replica has its own URL, so that it is known who wrote when. It refuses nothing: only rota itself can keep
// two replicas from writing.
type hookZone struct {
	mu      sync.Mutex // guards the fields below
	records map[string]hookRRset
	writes  []hookWrite
	never   string // an address that must not be written; empty: none
}

type hookRRset struct {
	Name string   `json:"name"`
	Type string   `json:"type"`
	TTL  uint32   `json:"ttl"`
	Data []string `json:"data"`
}

type hookWrite struct {
	by string
	at time.Time
}

func (z *hookZone) serve(t *testing.T, by string) (url string) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		type change struct{ New hookRRset }
		var q struct {
			ID, Action string
			Names      []string
			Fence      *change
			Changes    []change
		}
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			t.Errorf("request of %s: %v", by, err)
		}
		z.mu.Lock()
		defer z.mu.Unlock()
		reply := map[string]any{"id": q.ID}
		switch q.Action {
		case "zones":
			reply["zones"] = []string{"example.test."}
		case "read":
			found := []hookRRset{}
			for _, rr := range z.records {
				if slices.Contains(q.Names, rr.Name) {
					found = append(found, rr)
				}
			}
			reply["rrsets"] = found
		case "write":
			z.writes = append(z.writes, hookWrite{by, time.Now()})
			if q.Fence != nil {
				q.Changes = append(q.Changes, *q.Fence)
			}
			for _, c := range q.Changes {
				if slices.Contains(c.New.Data, z.never) {
					t.Errorf("%s wrote the drained address: %v", by, c.New)
				}
				delete(z.records, c.New.Name+c.New.Type)
				if len(c.New.Data) > 0 {
					z.records[c.New.Name+c.New.Type] = c.New
				}
			}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// since returns the writes after a time.
func (z *hookZone) since(at time.Time) []hookWrite {
	z.mu.Lock()
	defer z.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(z.writes), func(w hookWrite) bool { return !w.at.After(at) })
}

func (z *hookZone) addresses(name string) []string {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.records[name+"A"].Data
}

// Two replicas without a disk elect a leader by a Lease. Whatever happens to the leader, only one of them writes at any time, and what a person
// ordered stays in force.
func TestLease(t *testing.T) {
	testhelp.Parallel(t)
	k := peers.StartKubernetesAPI(t, peers.Place{})
	k.Kubectl("", "apply", "-f", repository+"/deploy/kubernetes/addresses-only.yaml") // for its account: nothing runs its pods here
	user := k.User("system:serviceaccount:rota:rota")
	kubeconfig, err := os.ReadFile(user)
	if err != nil {
		t.Fatal(err)
	}
	zone := &hookZone{records: map[string]hookRRset{}}
	ends, _ := startHealthEndpoints(t, 3)
	steady, flapping, drained := ends[0], ends[1], ends[2]
	dir := filepath.Dir(user)
	all := instances(t, fmt.Sprintf(`
node: {name: "${NAME}", data_dir: "${DATA}"}
api: {listen: ""}
cluster: {election: kubernetes, lease: {namespace: rota}}
dns: {listen: "${HOST}%s", zones: {example.test: {ns: [ns1.example.test], soa: {minimum: 1s}, records: "ns1 60 IN A 127.0.0.1"}}}
publish: {hook: {type: webhook, url: "${HOOK}", secret: 0123456789abcdef0123456789abcdef, zones: [example.test]}}
discover: [{type: api}]
services:
  www.example.test:
    ttl: 1s
    # The first endpoint has no check. If a probe of it were late, rota would rightly publish the drained address.
    endpoints: [{address: %s, checks: []}, %s, %s]
    check: {type: http, port: %d, path: /healthz, interval: 200ms, timeout: 190ms, fast_interval: 100ms, fall: 1, rise: 1, ok: 1}
    safety: {min_hold: 0s, max_change: {records: 100%%}}
    publish: [hook, dns]
`, dnsPort, steady.address, flapping.address, drained.address, dutyPort), "pod-a", "pod-b")
	cutters := map[string]*cutter{}
	for _, i := range all {
		c := startCutter(t, strings.TrimPrefix(k.URL(), "https://"))
		cutters[i.name] = c
		path := filepath.Join(dir, i.name+".yaml") // beside the certificates that it names
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(string(kubeconfig), k.URL(), "https://"+c.Addr().String())), 0o600); err != nil {
			t.Fatal(err)
		}
		i.env = append(i.env, "KUBECONFIG="+path, "HOOK="+zone.serve(t, i.name))
		i.begin()
	}
	for _, i := range all {
		i.ready()
	}
	leader := leads(t, all...)
	leader.rota("drain", drained.address, "--reason", "test")
	definition, added := filepath.Join(dir, "added.yaml"), []string{"192.0.2.1"}
	if err := os.WriteFile(definition, []byte("endpoints: [192.0.2.1]"), 0o600); err != nil {
		t.Fatal(err)
	}
	leader.rota("service", "put", "added.example.test", "-f", definition)

	// Always something to write.
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for on := false; ; on = !on {
			flapping.on.Store(on)
			select {
			case <-stop:
				return
			case <-time.After(time.Second):
			}
		}
	}()
	defer func() {
		close(stop)
		<-stopped
	}()
	check := func(what string) {
		t.Helper()
		eventually(t, "the zone is right "+what, func() bool {
			got := zone.addresses("www.example.test.")
			return slices.Contains(got, steady.address) && !slices.Contains(got, drained.address)
		})
		for _, i := range all {
			eventually(t, i.name+" has the added service "+what, answers(i.dns, "added.example.test", dns.TypeA, added...))
			eventually(t, i.name+" answers "+what, func() bool {
				got, err := ask(i.dns, "www.example.test", dns.TypeA)
				return err == nil && slices.Contains(got, steady.address) && !slices.Contains(got, drained.address)
			})
		}
	}
	eventually(t, "the leader writes", func() bool { return len(zone.since(time.Now().Add(-time.Second))) > 0 })
	check("at first")
	zone.mu.Lock()
	zone.never = drained.address
	zone.mu.Unlock()

	for _, fault := range []struct {
		what         string
		begin, after func(i *instance)
	}{
		{"killed", func(i *instance) { i.crash() }, (*instance).begin},
		{"frozen", func(i *instance) { i.signal(t, syscall.SIGSTOP) }, func(i *instance) { i.signal(t, syscall.SIGCONT) }},
		{"cut off", func(i *instance) {
			cutters[i.name].set(true)
			if out, err := i.try("drain", drained.address, "--reason", "lost"); err == nil || !strings.Contains(out, "the next leader may not know it") {
				t.Errorf("an order that cannot be stored: %v\n%s", err, out)
			}
		}, func(i *instance) { cutters[i.name].set(false) }},
	} {
		was, begun := leader, time.Now()
		fault.begin(was)
		var first hookWrite
		eventually(t, "the next leader writes", func() bool {
			ws := zone.since(begun)
			n := slices.IndexFunc(ws, func(w hookWrite) bool { return w.by != was.name })
			if n >= 0 {
				first = ws[n]
			}
			return n >= 0
		})
		t.Logf("%s: %s wrote first after %v", fault.what, first.by, first.at.Sub(begun).Round(100*time.Millisecond))
		fault.after(was)
		was.ready()
		leader = leads(t, all...)
		until := time.Now().Add(3 * time.Second)
		eventually(t, "more is written", func() bool { return len(zone.since(until)) > 0 })
		for _, w := range zone.since(first.at) {
			if w.by == was.name {
				t.Errorf("%s: %s wrote %v after %s had begun to", fault.what, w.by, w.at.Sub(first.at), first.by)
			}
		}
		if leader == was {
			t.Errorf("%s: %s still leads", fault.what, was.name)
		}
		added = append(added, fmt.Sprint("192.0.2.", len(added)+1))
		leader.rota("service", "put", "added.example.test/"+added[len(added)-1])
		check("after the leader was " + fault.what)
	}

	for _, i := range all {
		i.down()
		if err := os.RemoveAll(i.data); err != nil {
			t.Fatal(err)
		}
	}
	begun := time.Now()
	for _, i := range all {
		i.begin()
	}
	for _, i := range all {
		i.ready()
	}
	eventually(t, "a leader writes", func() bool { return len(zone.since(begun)) > 0 })
	check("after both were restarted")
	standby := all[1-slices.Index(all, leads(t, all...))]
	eventually(t, "a standby shows the records that the leader has written", func() bool {
		out, _ := standby.try("records")
		return strings.Contains(out, steady.address)
	})
}

// An ACME client and an operator have one address, and the leader moves.
func TestStandbyPassesRequestsOn(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	k := peers.StartKubernetesAPI(t, peers.Place{})
	k.Kubectl("", "apply", "-f", repository+"/deploy/kubernetes/addresses-only.yaml")
	user, key := k.User("system:serviceaccount:rota:rota"), peers.DefaultKey()
	const viewer, operator = "0123456789abcdef-viewer", "0123456789abcdef-operator"
	all := instances(t, fmt.Sprintf(`
node: {name: "${NAME}", data_dir: "${DATA}"}
api:
  listen: "${HOST}:8080"
  tokens: [{name: eye, role: viewer, token: %s}, {name: team, role: operator, token: %s, names: [www.example.test]}]
cluster: {election: kubernetes, lease: {namespace: rota, duration: 60s, renew_deadline: 40s}} # the leader stays, also on a busy machine
keys: {%s: {algorithm: hmac-sha256, secret: %q}}
dns: {listen: "${HOST}%s", zones: {example.test: {ns: ns.example.net, update: {key: %[3]s}}}}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}, mail.example.test: {endpoints: [192.0.2.3, 192.0.2.4]}}
`, viewer, operator, key.Name, key.Secret, dnsPort), "pod-a", "pod-b", "pod-c")
	for _, i := range all {
		i.env = append(i.env, "KUBECONFIG="+user)
		i.begin()
	}
	for _, i := range all {
		i.ready()
	}
	leader := leads(t, all...)
	standbys := slices.DeleteFunc(slices.Clone(all), func(i *instance) bool { return i == leader })
	takesOrder := func(i *instance) {
		t.Helper()
		eventually(t, i.name+" takes an order", func() bool {
			_, err := i.try("drain", "192.0.2.4", "--reason", "through "+i.name)
			return err == nil
		})
	}
	takesOrder(standbys[0])
	at := netip.MustParseAddrPort(standbys[0].dns)
	authority := peers.StartPebble(t, at)
	authority.Lego(t, at, key, "example.test")

	const own = "www.example.test/192.0.2.1"
	for _, c := range []struct {
		token, match string
		want         int
	}{{"", own, 401}, {viewer, own, 403}, {operator, "mail.example.test/192.0.2.3", 403}, {operator, own, 200}} {
		got := 0
		eventually(t, "the standby reaches the leader", func() bool {
			r, err := http.NewRequest(http.MethodPost, "http://"+at.Addr().String()+":8080/api/v1/overrides", strings.NewReader(`{"action": "drain", "reason": "x", "match": "`+c.match+`"}`))
			if err != nil {
				t.Fatal(err)
			}
			r.Header = http.Header{"Content-Type": {"application/json"}, "Rota-Caller": {`{"Role": 5, "Unix": true}`}} // only the connection between replicas may name a caller
			if c.token != "" {
				r.Header.Set("Authorization", "Bearer "+c.token)
			}
			answer, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			got = answer.StatusCode
			return got != http.StatusServiceUnavailable
		})
		if got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
	if out := leader.rota("get", "overrides"); !strings.Contains(out, "team") || !strings.Contains(out, "through "+standbys[0].name) || strings.Contains(out, "192.0.2.3") {
		t.Errorf("want the overrides of the command and of the token:\n%s", out)
	}

	// A standby's own freeze is not the leader's, and must not be left for the time when it leads.
	isFrozen := func(i *instance) bool { return strings.Contains(i.rota("thaw", "--dry-run"), "FROZEN") }
	local := []string{"--data-dir", standbys[0].data, "--reason", "x"}
	if standbys[0].rota(append([]string{"freeze", "--here"}, local...)...); !isFrozen(standbys[0]) || isFrozen(leader) {
		t.Error("`freeze --here` does not freeze the standby alone")
	}
	eventually(t, "a standby freezes the leader", func() bool {
		_, _ = standbys[0].try(append([]string{"freeze"}, local...)...)
		return isFrozen(leader)
	})
	eventually(t, "it thaws both", func() bool {
		_, _ = standbys[0].try("thaw")
		_, err := os.Stat(filepath.Join(standbys[0].data, "frozen"))
		return err != nil && !isFrozen(leader)
	})

	leader.down() // the next one has another port and another certificate
	takesOrder(standbys[0])
	takesOrder(standbys[1])
}
