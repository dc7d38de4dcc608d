package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	externalHostname = "external-dns.alpha.kubernetes.io/hostname"
	externalTTL      = "external-dns.alpha.kubernetes.io/ttl"
	externalTarget   = "external-dns.alpha.kubernetes.io/target"
)

// testSource is what internal/config makes of a short configuration.
func testSource() rota.KubernetesSource {
	return rota.KubernetesSource{
		Name: "kubernetes", AddressAnnotations: []string{"rota-dns.org/address", "dnslb.loadworks.com/address"}, AddressTypes: []string{"ExternalIP", "InternalIP"},
		StatusPublish: []string{"k8s"}, OwnZones: []rota.Name{"lb.test."}, Timing: rota.DefaultTiming(),
		Service:  rota.Service{TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()},
		Endpoint: rota.Endpoint{Weight: 1, Priority: 1},
	}
}

// parseCheck reads KIND://{}:PORT.
func parseCheck(text string) (*rota.Check, error) {
	kind, rest, ok := strings.Cut(text, "://{}:")
	number, _, _ := strings.Cut(rest, "/")
	port, err := strconv.ParseUint(number, 10, 16)
	if !ok || err != nil {
		return nil, errors.New("want a URL with {}")
	}
	c := &rota.Check{Name: text, Kind: rota.Kind(kind), Port: uint16(port)}
	if c.Kind == rota.KindHTTP || c.Kind == rota.KindHTTPS {
		c.Host, c.Path = rota.NameOfService, strings.TrimPrefix(rest, number)
	}
	return c, nil
}

// service returns a Service of type LoadBalancer, an hour older than the one after it in the alphabet.
func service(name string, port int32, edit ...func(*corev1.Service)) *corev1.Service {
	s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{
		Name: name, Namespace: "default", UID: "1", CreationTimestamp: metav1.NewTime(start.Add(time.Duration(name[0]) * time.Hour)), Annotations: map[string]string{},
	}}
	s.Spec = corev1.ServiceSpec{
		Type: corev1.ServiceTypeLoadBalancer, ExternalTrafficPolicy: corev1.ServiceExternalTrafficPolicyLocal, IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol},
		HealthCheckNodePort: 31000, ClusterIP: "10.96.0.1", Selector: map[string]string{"app": name},
		Ports: []corev1.ServicePort{{Protocol: corev1.ProtocolTCP, Port: port, NodePort: 30080}},
	}
	for _, f := range edit {
		f(s)
	}
	return s
}

func annotated(key, value string) func(*corev1.Service) {
	return func(s *corev1.Service) { s.Annotations[key] = value }
}

func cluster1(s *corev1.Service) {
	s.Spec.ExternalTrafficPolicy, s.Spec.HealthCheckNodePort = corev1.ServiceExternalTrafficPolicyCluster, 0
}

// machine returns a Node that is ready. Its first address is the InternalIP.
func machine(name, ip string, edit ...func(*corev1.Node)) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, UID: "2", Labels: map[string]string{}, Annotations: map[string]string{}}}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: ip}, {Type: corev1.NodeHostName, Address: name}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	for _, f := range edit {
		f(n)
	}
	return n
}

func labeled(key, value string) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Labels[key] = value }
}

func noted(key, value string) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Annotations[key] = value }
}

func also(typ corev1.NodeAddressType, ip string) func(*corev1.Node) {
	return func(n *corev1.Node) {
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: typ, Address: ip})
	}
}

func silent(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown }

// pods returns the EndpointSlice of a Service. Each pod is the name of its node, and after a blank unready or terminating.
func pods(service string, pods ...string) *discoveryv1.EndpointSlice {
	s := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{
		Name: service + "-abc", Namespace: "default", Labels: map[string]string{discoveryv1.LabelServiceName: service, corev1.IsHeadlessService: ""},
	}}
	port := int32(80)
	s.Ports = []discoveryv1.EndpointPort{{Port: &port}}
	for i, p := range pods {
		node, state, _ := strings.Cut(p, " ")
		ready, terminating := state == "", state == "terminating"
		s.Endpoints = append(s.Endpoints, discoveryv1.Endpoint{
			NodeName: &node, Addresses: []string{fmt.Sprintf("10.244.0.%d", i+1)}, Conditions: discoveryv1.EndpointConditions{Ready: &ready, Terminating: &terminating},
		})
	}
	return s
}

// ending makes the first pod terminate. It is still called ready, as those of a Service with publishNotReadyAddresses are.
func ending(s *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	s.Endpoints[0].Conditions.Terminating = new(true)
	return s
}

// world has objects and the configuration.
type world struct {
	source  rota.KubernetesSource
	cluster cluster
	before  []rota.Service
}

func newWorld(objects ...any) *world {
	w := &world{source: testSource()}
	w.set(objects...)
	return w
}

// set replaces all objects.
func (w *world) set(objects ...any) {
	t := newTrimmer(&w.source)
	w.cluster = cluster{state: &state.State{}, inside: w.cluster.inside, ipvs: w.cluster.ipvs, faults: w.cluster.faults}
	for _, o := range objects {
		trimmed, _ := t.trim(o)
		w.cluster.add(trimmed)
	}
}

// translate returns the services, one a line, and the reasons of the notices. The next call has these services as those before.
func (w *world) translate() string {
	now, notices := translate(&w.source, parseCheck, &w.cluster, w.before)
	w.before = now
	var out []string
	for _, v := range now {
		line := v.Name.Short() + ":"
		for _, e := range v.Endpoints {
			line += " " + e.Address.String()
			if e.Monitor.IsValid() {
				line += "(" + e.Monitor.String() + ")"
			}
		}
		if len(v.Endpoints) > 0 && len(v.Endpoints[0].Checks) > 0 && v.SameAs == "" {
			line += " " + v.Endpoints[0].Checks[0].Check.Describe()
		}
		if v.TTL != 30 {
			line += fmt.Sprintf(" ttl=%d", v.TTL)
		}
		if len(v.Publish) > 0 {
			line += " by " + strings.Join(v.Publish, ",")
		}
		out = append(out, line)
	}
	for _, n := range notices {
		if !n.normal {
			out = append(out, n.reason)
		}
	}
	return strings.Join(out, "\n")
}

// want compares the result of translate with lines.
func (w *world) want(t *testing.T, name string, lines ...string) {
	t.Helper()
	if diff := cmp.Diff(strings.Join(lines, "\n"), w.translate()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

var (
	n1 = machine("n1", "10.0.0.1")
	n2 = machine("n2", "10.0.0.2")
	n3 = machine("n3", "10.0.0.3")
)

const tcp = " tcp://{}:8000 by k8s"

// installation connects translate with rota's real state, and writes the status of Services back. Time is a variable.
type installation struct {
	t        rapid.TB
	state    *state.State
	now      time.Time
	clusters map[string]*testCluster
	silent   map[string]bool // addresses
	refusing map[string]bool
	unjudged map[string]bool                       // addresses that get no verdict
	failing  func(rota.Endpoint, *rota.Check) bool // nil: nothing else fails
}

type testCluster struct {
	*world

	objects []any
	times   statusTimes
	orphans orphans
	notices []notice
	status  map[rota.Name][]netip.Addr
}

const shop rota.Name = "shop.lb.test."

var named = annotated(AnnotationHostname, shop.Short())

func newInstallation(t rapid.TB) *installation {
	x := &installation{t: t, state: &state.State{}, now: start, clusters: map[string]*testCluster{}, silent: map[string]bool{}, refusing: map[string]bool{}}
	x.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	return x
}

func (x *installation) apply(e state.Event) {
	x.t.Helper()
	e.Index, e.At = x.state.Index()+1, x.now
	var err error
	if x.state, err = x.state.Apply(e); err != nil {
		x.t.Fatal(err)
	}
}

// cluster adds a cluster. With a priority it shares its names.
func (x *installation) cluster(name string, priority uint16, objects ...any) *testCluster {
	c := &testCluster{world: newWorld(), objects: objects, status: map[rota.Name][]netip.Addr{}}
	c.source.Name, c.source.Site, c.source.Priority, c.source.Weight = name, name, priority, 1
	c.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}, Shared: priority > 0}}
	c.cluster.inside = true
	x.clusters[name] = c
	return c
}

// pass lets seconds pass. In each, all clusters are translated, all targets get a verdict, and all statuses are written.
func (x *installation) pass(seconds int) {
	x.t.Helper()
	for range seconds {
		x.now = x.now.Add(time.Second)
		for _, name := range slices.Sorted(maps.Keys(x.clusters)) {
			x.follow(x.clusters[name])
		}
		x.judge()
		x.apply(state.Event{Kind: state.EventTick})
		for w := range x.state.Wants("k8s") {
			for _, c := range x.clusters {
				if !w.Unproven || len(c.status[w.Service]) == 0 {
					c.status[w.Service] = x.state.Records(w.Service).Addresses()
				}
			}
		}
	}
}

func (x *installation) follow(c *testCluster) {
	c.set(c.objects...)
	for _, s := range c.cluster.services {
		for _, a := range c.status[serviceName(&c.source, s.Namespace, s.Name)] {
			s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: a.String()})
		}
	}
	c.cluster.recent, c.cluster.taken = c.times.update(c.cluster.services, x.now), x.state.Catalog().TakenNames(c.source.Name)
	c.cluster.state, c.cluster.now = x.state, x.now
	before := c.before
	c.before, c.notices = c.orphans.translate(&c.source, parseCheck, &c.cluster, before)
	for _, d := range state.Differences(c.source.Name, before, c.before) {
		x.apply(state.Event{Kind: state.EventDiscover, Discovered: &d})
	}
}

func (x *installation) judge() {
	for _, v := range x.state.ServiceList().Services() {
		for _, e := range v.Endpoints {
			if x.unjudged[e.Address.String()] {
				continue
			}
			for _, u := range e.Checks {
				verdict := rota.Verdict{Target: e.Target(u).ID, Status: rota.Up, Since: x.now}
				if a := e.Address.String(); x.silent[a] || x.refusing[a] && !u.Check.AcceptRefused || x.failing != nil && x.failing(e, u.Check) {
					verdict.Status, verdict.Unreachable = rota.Down, true
				}
				if x.state.Verdict(verdict.Target).Status != verdict.Status {
					x.apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
				}
			}
		}
	}
}

// restart stores the state and reads it again.
func (x *installation) restart() {
	var snapshot state.Snapshot
	text, err := json.Marshal(x.state.Snapshot())
	if err == nil {
		err = json.Unmarshal(text, &snapshot)
	}
	if err == nil {
		x.state, err = state.Restore(snapshot)
	}
	if err != nil {
		x.t.Fatal(err)
	}
	for _, c := range x.clusters {
		c.before, c.orphans = stored(x.t, c.before), nil
	}
}

// after lets seconds pass, and compares the last numbers of the addresses of a name.
func (x *installation) after(seconds int, what string, n rota.Name, want string) {
	x.t.Helper()
	x.pass(seconds)
	if got := strings.ReplaceAll(fmt.Sprint(x.state.Records(n).Addresses()), "10.0.0.", ""); got != "["+want+"]" {
		x.t.Fatalf("%s: %s has %s, want [%s]\n%+v", what, n, got, want, x.state.Selection(n))
	}
}
