//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// pager is a mock of PagerDuty's Events API v2. Events with one key belong to one incident until it is resolved; a later trigger opens another.
type pager struct {
	url string

	mu     sync.Mutex // guards opened
	opened []pagerIncident
}

type pagerIncident struct {
	key      string
	payloads string // of all its triggers, one on each line
	resolved bool
}

func startPager(t *testing.T, at *machine) *pager {
	t.Helper()
	var l net.Listener
	var err error
	if at.within(func() { l, err = net.Listen("tcp", at.addr+":0") }); err != nil {
		t.Fatal(err)
	}
	p := &pager{url: "http://" + l.Addr().String()}
	s := &http.Server{Handler: p}
	go s.Serve(l)
	t.Cleanup(func() {
		s.Close()
		t.Logf("incidents: %+v", p.incidents())
	})
	return p
}

func (p *pager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var e struct {
		Action  string `json:"event_action"`
		Key     string `json:"dedup_key"`
		Payload json.RawMessage
	}
	if json.NewDecoder(r.Body).Decode(&e) != nil || r.URL.Path != "/v2/enqueue" || e.Key == "" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.opened, func(x pagerIncident) bool { return x.key == e.Key && !x.resolved })
	switch {
	case e.Action == "trigger" && i < 0:
		p.opened = append(p.opened, pagerIncident{key: e.Key, payloads: string(e.Payload)})
	case e.Action == "trigger":
		p.opened[i].payloads += "\n" + string(e.Payload)
	case e.Action == "resolve" && i >= 0:
		p.opened[i].resolved = true
	}
	w.WriteHeader(http.StatusAccepted)
}

func (p *pager) incidents() []pagerIncident {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.opened)
}

// apiServerOutage is the chart in its default mode, with a service of three endpoints and a pager.
type apiServerOutage struct {
	*manual

	pods                  []pod
	pager                 *pager
	steady, dead, drained *endpoint
}

const outageService = "www.lb.example.org"

// The API server stops, and then an endpoint dies. Each replica fails over by itself, and says so.
func TestChartWithoutAPIServer(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	m := newManual(t, 2)
	o := &apiServerOutage{manual: m, pager: startPager(t, m.client), steady: m.endpoint("steady"), dead: m.endpoint("dead"), drained: m.endpoint("drained")}
	o.install()
	o.awaitAnswers("at first", o.steady, o.dead, o.drained)
	o.awaitNagios(outageService, "OK", "3 of 3 endpoints up")
	o.awaitMetric(`rota_dns_responses_total\S* [1-9]`)
	o.awaitMetric(`rota_raft_has_leader 1`)
	// A new Service gets its addresses one after the other, and the replicas keep what they have when the outage begins.
	o.awaitNagios(discoveredService, "OK", "2 of 2 endpoints up")
	o.await("kubectl get -n rota service/rota-dns -o jsonpath='{.status.loadBalancer}'", m.workers[0].addr, m.workers[1].addr)
	o.awaitDiscovered()

	m.api.Kill()
	o.dead.kill()
	o.awaitAnswers("without the dead endpoint", o.steady, o.drained) // nodes.TestReplicasDecideWithoutAPIServer limits the time
	o.awaitMetric(`rota_raft_has_leader 0`)
	o.awaitNagios(outageService, "WARNING", "2 of 3 endpoints up") // no outage: clients get only working addresses
	m.until("the pager knows of the service", func() bool { return strings.Contains(fmt.Sprint(o.pager.incidents()), outageService) })
	for _, p := range o.pods {
		m.run(p.execCommand("rota drain --here --reason outage " + o.drained.addr))
	}
	o.awaitAnswers("after drain --here", o.steady)
	o.awaitDiscovered()

	o.dead.start()
	m.api.Restart()
	o.awaitMetric(`rota_raft_has_leader 1`)
	m.until("all incidents are resolved", func() bool {
		return !slices.ContainsFunc(o.pager.incidents(), func(x pagerIncident) bool { return !x.resolved })
	})
	o.awaitAnswers("with a leader, which has the drain", o.steady, o.dead)
	m.run(o.pods[0].execCommand("rota ready " + o.drained.addr))
	o.awaitNagios("", "OK")
	if n := len(o.pager.incidents()); n != 1 {
		t.Errorf("the pager got %d incidents, want one", n)
	}

	// Not by Helm, which would refuse the mistake.
	m.run("kubectl get -n rota configmap/rota -o yaml | sed s/endpoints:/endpoinst:/ | kubectl replace -f -")
	o.awaitNagios("", "WARNING", "configuration file is not in force")
}

func (o *apiServerOutage) install() {
	o.t.Helper()
	o.images.pushRota("rota:new", binary)
	o.write("values.yaml", fmt.Sprintf(`
image: {repository: registry.example.org/rota, tag: new}
dns: {domain: lb.example.org}
config:
  api: {dashboard: {anonymous: read}}
  notify: [{type: pagerduty, url: %q, token: 0123456789abcdef0123456789abcdef, "on": all}] # the default leaves out a service that still works
  services: {%s: {endpoints: [%s, %s, %s], check: "http://{}/"}}
`, o.pager.url, outageService, o.steady.addr, o.dead.addr, o.drained.addr))
	o.run("helm install rota deploy/helm/rota -n rota --create-namespace -f values.yaml")
	o.awaitPods("rota", 2)
	o.pods = o.podsOf("rota", "rota")
	o.awaitDiscovered()
}

const discoveredService = "rota-dns.rota.lb.example.org"

// awaitDiscovered waits until each replica answers for a Service of the cluster.
func (o *apiServerOutage) awaitDiscovered() {
	o.t.Helper()
	for _, p := range o.pods {
		o.await("dig +short -p 1053 "+discoveredService+" @"+p.Status.PodIP, o.workers[0].addr, o.workers[1].addr)
	}
}

func (o *apiServerOutage) awaitAnswers(when string, endpoints ...*endpoint) {
	o.t.Helper()
	var want []string
	for _, e := range endpoints {
		want = append(want, e.addr)
	}
	slices.Sort(want)
	o.until("each replica answers "+when, func() bool {
		return !slices.ContainsFunc(o.pods, func(p pod) bool {
			got, err := askFrom(o.client, p.Status.PodIP+":1053", outageService, dns.TypeA)
			return err != nil || !slices.Equal(got, want)
		})
	})
}

// awaitNagios waits until the plugin has a level and some texts at each replica.
func (o *apiServerOutage) awaitNagios(service, level string, texts ...string) {
	o.t.Helper()
	code := slices.Index([]string{"OK", "WARNING", "CRITICAL"}, level)
	for _, p := range o.pods {
		o.await("set +e; "+p.execCommand("rota status --nagios "+service)+"; echo exit code $?", append(texts, level+": ", fmt.Sprintln("exit code", code))...)
	}
}

// awaitMetric waits until a line of each replica's metrics begins with a regular expression.
func (o *apiServerOutage) awaitMetric(pattern string) {
	o.t.Helper()
	line := regexp.MustCompile("(?m)^" + pattern)
	for _, p := range o.pods {
		o.until(p.Name+" has the metric "+pattern, func() bool {
			page, err := o.client.get("http://" + p.Status.PodIP + ":8080/metrics")
			return err == nil && line.MatchString(page)
		})
	}
}
