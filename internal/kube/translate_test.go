package kube

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

func TestNodesOfAService(t *testing.T) {
	dual := func(s *corev1.Service) {
		s.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv6Protocol, corev1.IPv4Protocol}
	}
	noCheck := annotated(AnnotationCheck, "none")
	for _, c := range []struct {
		name    string
		edit    func(*rota.KubernetesSource)
		objects []any
		want    []string
	}{
		{"ready pods, twice on one node", nil, []any{service("web", 8000), n2, n1, n3, pods("web", "n2", "n1", "n2")}, []string{"web.default.kubernetes: 10.0.0.1 10.0.0.2" + tcp}},
		{"unready and terminating pods", nil, []any{service("web", 8000), n1, n2, n3, pods("web", "n1 unready", "n2 terminating", "n3")}, []string{"web.default.kubernetes: 10.0.0.3" + tcp}},
		{"a terminating pod that is called ready", nil, []any{service("web", 8000), n1, n2, ending(pods("web", "n1", "n2"))}, []string{"web.default.kubernetes: 10.0.0.2" + tcp}},
		{"a silent node", nil, []any{service("web", 8000), n1, machine("n2", "10.0.0.2", silent), pods("web", "n1", "n2 unready")}, []string{"web.default.kubernetes: 10.0.0.1 10.0.0.2" + tcp}},
		{"a silent node without a check", nil, []any{service("web", 8000, noCheck), n1, machine("n2", "10.0.0.2", silent), pods("web", "n1", "n2 unready")}, []string{"web.default.kubernetes: 10.0.0.1 by k8s"}},
		{"a node that does not exist", nil, []any{service("web", 8000), n1, pods("web", "n1", "n9")}, []string{"web.default.kubernetes: 10.0.0.1" + tcp}},
		{"no pod", nil, []any{service("web", 8000), n1}, []string{"web.default.kubernetes: by k8s", "NoAddress"}},
		{"no selector", nil, []any{service("web", 8000, func(s *corev1.Service) { s.Spec.Selector = nil }), n1}, []string{"web.default.kubernetes: by k8s", "NoSelector"}},
		{"policy Cluster", nil, []any{service("web", 8000, cluster1), n1, n2, pods("web", "n1")}, []string{"web.default.kubernetes: 10.0.0.1" + tcp}},
		{
			"all ready nodes", func(s *rota.KubernetesSource) { s.AllReadyNodes = true },
			[]any{service("web", 8000, cluster1), service("x", 8001), n1, n2, machine("n3", "10.0.0.3", silent), pods("web", "n1"), pods("x", "n1")},
			[]string{"web.default.kubernetes: 10.0.0.1 10.0.0.2" + tcp, "x.default.kubernetes: 10.0.0.1 tcp://{}:8001 by k8s"},
		},
		{
			"nodes that are kept out", nil,
			[]any{
				service("web", 8000), n1, machine("n2", "10.0.0.2", labeled(corev1.LabelNodeExcludeBalancers, "")), machine("n3", "10.0.0.3", labeled(corev1.LabelNodeExcludeBalancers, "false")),
				machine("n4", "10.0.0.4", labeled(controlPlaneLabel, "")), machine("n5", "10.0.0.5", func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: autoscalerTaint}} }),
				machine("n6", "10.0.0.6", func(n *corev1.Node) { n.DeletionTimestamp = &metav1.Time{Time: start} }),
				machine("n7", "10.0.0.7", func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnschedulable}} }),
				pods("web", "n1", "n2", "n3", "n4", "n5", "n6", "n7"),
			},
			[]string{"web.default.kubernetes: 10.0.0.1 10.0.0.3 10.0.0.7" + tcp},
		},
		{"only the control plane", nil, []any{service("web", 8000), machine("n1", "10.0.0.1", labeled(controlPlaneLabel, "")), pods("web", "n1")}, []string{"web.default.kubernetes: by k8s", "NodesKeptOut"}},
		{
			"control plane allowed", func(s *rota.KubernetesSource) { s.ControlPlane = true },
			[]any{
				service("web", 8000), machine("n1", "10.0.0.1", labeled(controlPlaneLabel, "")),
				machine("n2", "10.0.0.2", labeled(controlPlaneLabel, ""), labeled(corev1.LabelNodeExcludeBalancers, "")), // by kubeadm
				machine("n3", "10.0.0.3", labeled(controlPlaneLabel, ""), labeled(corev1.LabelNodeExcludeBalancers, "true")),
				machine("n4", "10.0.0.4", labeled(corev1.LabelNodeExcludeBalancers, "")), pods("web", "n1", "n2", "n3", "n4"),
			},
			[]string{"web.default.kubernetes: 10.0.0.1 10.0.0.2" + tcp},
		},
		{
			"addresses of nodes", nil,
			[]any{
				service("web", 8000), machine("n1", "10.0.0.1", also(corev1.NodeExternalIP, "198.51.100.1")),
				machine("n2", "10.0.0.2", also(corev1.NodeExternalIP, "198.51.100.2"), noted("dnslb.loadworks.com/address", "1.2.3.4")),
				machine("n3", "10.0.0.3", noted("dnslb.loadworks.com/address", "1.2.3.5"), noted("rota-dns.org/address", "1.2.3.6")), pods("web", "n1", "n2", "n3"),
			},
			[]string{"web.default.kubernetes: 1.2.3.4(10.0.0.2) 1.2.3.6(10.0.0.3) 198.51.100.1" + tcp},
		},
		{
			"both families", nil,
			[]any{
				service("web", 8000, dual), machine("n1", "10.0.0.1", also(corev1.NodeInternalIP, "2001:db8::1")), machine("n2", "10.0.0.2", noted("rota-dns.org/address", "2001:db8::2")),
				pods("web", "n1", "n2"),
			},
			[]string{"web.default.kubernetes: 10.0.0.1 10.0.0.2 2001:db8::1 2001:db8::2(10.0.0.2)" + tcp},
		},
	} {
		w := newWorld()
		if c.edit != nil {
			c.edit(&w.source)
		}
		w.set(c.objects...)
		w.want(t, c.name, c.want...)
	}
}

// Kubernetes' word alone takes no last address away.
func TestLastAddressesStay(t *testing.T) {
	all := []string{"web.default.kubernetes: 10.0.0.1 10.0.0.2" + tcp}
	held := append(slices.Clone(all), "NoReadyPod")
	for _, c := range []struct {
		name    string
		objects []any
		want    []string
	}{
		{"no ready pod", []any{n1, n2, pods("web", "n1 unready", "n2 unready")}, held},
		{"no pod", []any{n1, n2}, held},
		{"no node", []any{pods("web", "n1", "n2")}, held},
		{"all nodes silent", []any{machine("n1", "10.0.0.1", silent), machine("n2", "10.0.0.2", silent), pods("web", "n1 unready", "n2 unready")}, all},
		{"one pod moved", []any{n1, n2, n3, pods("web", "n3")}, []string{"web.default.kubernetes: 10.0.0.3" + tcp}},
		{
			"one node barred by a person",
			[]any{n1, machine("n2", "10.0.0.2", labeled(corev1.LabelNodeExcludeBalancers, "")), pods("web", "n2")},
			[]string{"web.default.kubernetes: 10.0.0.1" + tcp, "NodesKeptOut", "NoReadyPod"},
		},
	} {
		w := newWorld(service("web", 8000), n1, n2, pods("web", "n1", "n2"))
		w.want(t, c.name+": before", all...)
		w.set(append(c.objects, service("web", 8000))...)
		w.want(t, c.name, c.want...)
	}
}

// A bad annotation of a node changes nothing.
func TestBadNodeAddress(t *testing.T) {
	for _, bad := range []string{
		"not-an-ip", "169.254.1.1", "::ffff:1.2.3.4", "fe80::1%eth0", "127.0.0.1", "0.0.0.0", "224.0.0.1", "10.0.0.2", "1.2.3.4,1.2.3.5", "1.2.3.4 2001:db8::1 1.2.3.5",
		strings.Repeat("x", 100_000),
	} {
		w := newWorld(service("web", 8000), machine("n1", "10.0.0.1", noted("rota-dns.org/address", "1.2.3.4")), n2, pods("web", "n1"))
		w.want(t, "before", "web.default.kubernetes: 1.2.3.4(10.0.0.1)"+tcp)
		w.set(service("web", 8000), machine("n1", "10.0.0.1", noted("rota-dns.org/address", bad)), n2, pods("web", "n1"))
		w.want(t, bad[:min(len(bad), 50)], "web.default.kubernetes: 1.2.3.4(10.0.0.1)"+tcp, "BadAddress")
		w.before = nil
		w.set(service("web", 8000), machine("n1", "10.0.0.1", noted("rota-dns.org/address", bad)), n2, pods("web", "n1", "n2"))
		w.want(t, bad[:min(len(bad), 50)]+" from the beginning", "web.default.kubernetes: 10.0.0.2"+tcp, "BadAddress")
	}
}

// An address that the node does not have itself may be that of a router, where only nodePorts work.
func TestAddressOfRouter(t *testing.T) {
	w := newWorld(machine("n1", "10.0.0.1", noted("rota-dns.org/address", "1.2.3.4")), machine("n2", "10.0.0.2", noted("rota-dns.org/address", "10.0.0.2")))
	if _, notices := translate(&w.source, parseCheck, &w.cluster, nil); len(notices) != 1 || !notices[0].normal || !strings.Contains(notices[0].text, "1.2.3.4") {
		t.Errorf("notices: %+v", notices)
	}
}

func TestWhichServices(t *testing.T) {
	class := func(c string) func(*corev1.Service) {
		return func(s *corev1.Service) { s.Spec.LoadBalancerClass = &c }
	}
	status := func(ips ...string) func(*corev1.Service) {
		return func(s *corev1.Service) {
			for _, ip := range ips {
				s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: ip})
			}
		}
	}
	finalizer := func(f string) func(*corev1.Service) {
		return func(s *corev1.Service) { s.Finalizers = []string{f} }
	}
	typ := func(typ corev1.ServiceType) func(*corev1.Service) {
		return func(s *corev1.Service) { s.Spec.Type = typ }
	}
	ours := []string{"web.default.kubernetes: 10.0.0.1" + tcp}
	others := []string{"OtherController"}
	for _, c := range []struct {
		name  string
		class string // configured
		edit  []func(*corev1.Service)
		want  []string
	}{
		{"no class", "", nil, ours},
		{"rota's class", "", []func(*corev1.Service){class(rota.KubernetesClass)}, ours},
		{"another class", "", []func(*corev1.Service){class("metallb")}, nil},
		{"the configured class", "bare", []func(*corev1.Service){class("bare")}, ours},
		{"no class with a configured one", "bare", nil, nil},
		{"ClusterIP", "", []func(*corev1.Service){typ(corev1.ServiceTypeClusterIP)}, nil},
		{"ExternalName", "", []func(*corev1.Service){typ(corev1.ServiceTypeExternalName)}, nil},
		{"being deleted", "", []func(*corev1.Service){func(s *corev1.Service) { s.DeletionTimestamp = &metav1.Time{Time: start} }}, nil},
		{"a node that the old controller published", "", []func(*corev1.Service){status("10.0.0.2", "10.0.0.1")}, ours},
		{"nodes without a pod, as ServiceLB published them", "", []func(*corev1.Service){status("10.0.0.1", "10.0.0.3")}, ours},
		{"an address of another controller", "", []func(*corev1.Service){status("10.0.0.1", "192.0.2.1")}, others},
		{"a name of another controller", "", []func(*corev1.Service){func(s *corev1.Service) {
			s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{Hostname: "lb.cloud.test"}}
		}}, others},
		{"an old address of rota", "", []func(*corev1.Service){status("192.0.2.1"), annotated(AnnotationStatusBy, "rota")}, ours},
		{"rota's class with an alien address", "", []func(*corev1.Service){status("192.0.2.1"), class(rota.KubernetesClass)}, ours},
		{"a cloud controller", "", []func(*corev1.Service){finalizer(cloudFinalizer)}, others},
		{"ServiceLB", "", []func(*corev1.Service){finalizer(oldK3sSign), status("10.0.0.1")}, others},
		{"MetalLB after rota", "", []func(*corev1.Service){annotated(AnnotationStatusBy, "rota"), annotated(metalLBSign, "pool")}, others},
	} {
		w := newWorld()
		w.source.Class = c.class
		w.set(service("web", 8000, c.edit...), n1, n2, n3, pods("web", "n1", "n2 unready"))
		w.want(t, c.name, c.want...)
	}
}

func TestGuards(t *testing.T) {
	udp := func(s *corev1.Service) { s.Spec.Ports[0].Protocol = corev1.ProtocolUDP }
	w := newWorld(service("ssh", 22), n1, pods("ssh", "n1"))
	w.want(t, "a port of the node", "ssh.default.kubernetes: by k8s", "PortNeededByNodes")
	w.source.NodePorts = []uint16{22}
	w.want(t, "allowed", "ssh.default.kubernetes: 10.0.0.1 tcp://{}:22 by k8s")
	w = newWorld(service("dns", 53, udp), n1, pods("dns", "n1"))
	w.want(t, "DNS", "dns.default.kubernetes: by k8s", "PortNeededByNodes")

	two := []any{service("web", 8000), service("app", 8000), n1, n2, n3, pods("web", "n1", "n2"), pods("app", "n2", "n3")}
	w = newWorld(two...)
	w.want(t, "the same port", "app.default.kubernetes: 10.0.0.2 10.0.0.3"+tcp, "web.default.kubernetes: 10.0.0.1"+tcp, "PortTaken")
	if _, notices := translate(&w.source, parseCheck, &w.cluster, nil); !strings.Contains(notices[0].text, "10.0.0.2") || !strings.Contains(notices[0].text, "service default/app") {
		t.Errorf("the Event says %q", notices[0].text)
	}
	// The older one has no pods at first. When it gets some, the other one keeps what it has.
	w = newWorld(service("web", 8000), service("app", 8000), n1, pods("web", "n1"))
	w.want(t, "only one with pods", "app.default.kubernetes: by k8s", "web.default.kubernetes: 10.0.0.1"+tcp, "NoAddress")
	w.set(service("web", 8000), service("app", 8000), n1, pods("web", "n1"), pods("app", "n1"))
	w.want(t, "the other one gets pods", "app.default.kubernetes: by k8s", "web.default.kubernetes: 10.0.0.1"+tcp, "PortTaken")
	w = newWorld(two...)
	w.source.IPMode = rota.IPModeProxy
	w.want(t, "the same port in mode Proxy", "app.default.kubernetes: 10.0.0.2 10.0.0.3 tcp://{}:30080 by k8s", "web.default.kubernetes: 10.0.0.1 10.0.0.2 tcp://{}:30080 by k8s")
	w = newWorld(two...)
	w.cluster.ipvs = true
	w.want(t, "IPVS", "app.default.kubernetes: 10.0.0.2 10.0.0.3 tcp://{}:30080 by k8s", "web.default.kubernetes: 10.0.0.1 10.0.0.2 tcp://{}:30080 by k8s")
	w = newWorld(service("web", 8000), service("app", 8000, udp), n1, pods("web", "n1"), pods("app", "n1"))
	w.want(t, "the same port of another protocol", "app.default.kubernetes: 10.0.0.1 http://{}:31000/healthz by k8s", "web.default.kubernetes: 10.0.0.1"+tcp)
}

func TestChecks(t *testing.T) {
	nat := machine("n1", "10.0.0.1", noted("rota-dns.org/address", "1.2.3.4"))
	for _, c := range []struct {
		name   string
		inside bool
		edit   []func(*corev1.Service)
		want   string
	}{
		{"outside", false, nil, "1.2.3.4(10.0.0.1) tcp://{}:8000"},
		{"inside, Local", true, nil, "1.2.3.4(10.0.0.1) http://{}:31000/healthz"},
		{"inside, Cluster", true, []func(*corev1.Service){cluster1}, "1.2.3.4(10.0.0.1) http://{}:10256/healthz"},
		{"annotation", false, []func(*corev1.Service){annotated(AnnotationCheck, "http://{}:8000")}, "1.2.3.4(10.0.0.1) http://{}:30080"},
		{"annotation, no nodePort", false, []func(*corev1.Service){annotated(AnnotationCheck, "http://{}:8000"), func(s *corev1.Service) { s.Spec.Ports[0].NodePort = 0 }}, "1.2.3.4(10.0.0.1) tcp://{}:8000"},
		{"annotation, inside", true, []func(*corev1.Service){annotated(AnnotationCheck, "http://{}:8000")}, "1.2.3.4(10.0.0.1) http://{}:30080"},
		{"none", false, []func(*corev1.Service){annotated(AnnotationCheck, "none")}, "1.2.3.4(10.0.0.1)"},
	} {
		w := newWorld(service("web", 8000, c.edit...), nat, pods("web", "n1"))
		w.cluster.inside = c.inside
		w.want(t, c.name, "web.default.kubernetes: "+c.want+" by k8s")
	}
	outside := newWorld(service("web", 8000), nat, pods("web", "n1"))
	outside.source.Inside = rota.InsideNo
	outside.want(t, "outside for sure", "web.default.kubernetes: 1.2.3.4 tcp://{}:8000 by k8s")
	for _, bad := range []string{"http", "exec://{}:1", "agent://{}:1", "agent-check://{}:1", "node_exporter://{}:1", strings.Repeat("x", 5000)} {
		w := newWorld(service("web", 8000, annotated(AnnotationCheck, "tls://{}:8443")), n1, pods("web", "n1"))
		w.want(t, "before", "web.default.kubernetes: 10.0.0.1 tls://{}:8443 by k8s")
		w.set(service("web", 8000, annotated(AnnotationCheck, bad)), n1, pods("web", "n1"))
		w.want(t, bad[:min(len(bad), 50)], "web.default.kubernetes: 10.0.0.1 tls://{}:8443 by k8s", "BadCheck")
	}
	w := newWorld(service("web", 8000, cluster1), n1, pods("web", "n1"))
	w.cluster.inside = true
	if w.translate(); !w.before[0].Endpoints[0].Checks[0].Check.AcceptRefused {
		t.Error("the nodes of k3s are down: kube-proxy refuses connections from other machines to its health port there")
	}
	w.set(service("web", 8000, cluster1, annotated(AnnotationCheck, "http://{}:8000")), n1, pods("web", "n1"))
	if w.translate(); w.before[0].Endpoints[0].Checks[0].Check.Count != connectionsToAnyPod {
		t.Error("a living node fails a chosen check while kube-proxy passes connections to the pods of a dead one")
	}
	w = newWorld(service("web", 8000), n1, pods("web", "n1"))
	w.source.Endpoint.Checks = []rota.Use{{Check: &rota.Check{Kind: rota.KindICMP}}}
	w.want(t, "configured", "web.default.kubernetes: 10.0.0.1 icmp://{} by k8s")
	w = newWorld(service("web", 8000), n1, pods("web", "n1"))
	w.source.Endpoint.Checks = []rota.Use{{Check: &rota.Check{Kind: rota.KindHTTPS, Port: 8000, Host: rota.NameOfService}}}
	w.cluster.inside = true
	w.want(t, "configured, inside, no name", "web.default.kubernetes: 10.0.0.1 https://{}:30080 by k8s")
	w.source.Names = []rota.NameTemplate{{Name: "{service}.lb.test"}}
	w.want(t, "configured, inside, with a name", "web.default.kubernetes: 10.0.0.1 https://{}:30080 host web.lb.test by k8s", "web.lb.test: 10.0.0.1 by dns")
	for _, secret := range []rota.Check{{Auth: rota.Auth{User: "a", Secret: "file:/etc/shadow"}}, {CA: "file:/x"}, {PathFrom: "env:X"}} {
		secret.Kind = rota.KindHTTPS
		checks := checkMaker{parseCheck: func(string) (*rota.Check, error) { return &secret, nil }}
		if _, err := checks.annotatedCheck("x"); err == nil {
			t.Errorf("an annotation may use %+v", secret)
		}
	}
}

func TestNames(t *testing.T) {
	w := newWorld(service("web", 8000), n1, pods("web", "n1"))
	w.source.Names = []rota.NameTemplate{{Name: "{service}.{namespace}.lb.test"}, {Namespace: "default", Name: "{service}.lb.test"}, {Namespace: "shop", Name: "shop.lb.test"}}
	const web = "web.default.kubernetes: 10.0.0.1" + tcp
	w.want(t, "templates", web, "web.default.lb.test: 10.0.0.1 by dns", "web.lb.test: 10.0.0.1 by dns")
	v := w.before[1]
	if v.SameAs != "web.default.kubernetes." || v.Zone != "lb.test." {
		t.Errorf("a name is %+v", v)
	}
	// kube-proxy opens the port only at an address in the status, so a refused connection is enough, unless somebody has chosen the check.
	if name, status := v.Endpoints[0].Checks[0].Check, w.before[0].Endpoints[0].Checks[0].Check; name != status || !status.AcceptRefused || status.Port != 8000 {
		t.Errorf("the name is checked by %+v, and the status by %+v", name, status)
	}
	w.set(service("web", 8000, annotated(AnnotationCheck, "http://{}:8000")), n1, pods("web", "n1"))
	w.translate()
	if name, status := w.before[1].Endpoints[0].Checks[0].Check, w.before[0].Endpoints[0].Checks[0].Check; name.Port != 8000 || status.Port != 30080 || status.AcceptRefused {
		t.Errorf("with an annotation the name is checked by %+v, and the status by %+v", name, status)
	}

	w = newWorld()
	w.source.Hostnames = []rota.NameGrant{{Namespaces: []string{"def*"}, Domains: []rota.Name{"shop.test.", "lb.test."}}, {Namespaces: []string{"other"}, Domains: []rota.Name{"other.test."}}}
	w.source.Service.Publish = []string{rota.Embedded, "bind"}
	hostname := func(h string) func(*corev1.Service) { return annotated(externalHostname, h) }
	w.set(service("web", 8000, hostname("www.shop.test, shop.test,*.lb.test"), annotated(externalTTL, "1m")), n1, pods("web", "n1"))
	names := []string{"*.lb.test: 10.0.0.1 ttl=60 by dns,bind", "shop.test: 10.0.0.1 ttl=60 by bind", web, "www.shop.test: 10.0.0.1 ttl=60 by bind"}
	w.want(t, "annotation", names...)
	w.set(service("web", 8000, hostname("www.shop.test,shop..test,*.lb.test"), annotated(externalTTL, "-1")), n1, pods("web", "n1"))
	w.want(t, "bad name and TTL", append(slices.Clone(names), "BadHostname", "BadTTL")...)
	w.set(service("web", 8000, hostname("www.other.test"), annotated(AnnotationTTL, "60")), n1, pods("web", "n1"))
	w.want(t, "name of another namespace", append(slices.Clone(names), "BadHostname")...)
	w.set(service("web", 8000, hostname("shop.test")), n1, pods("web", "n1"))
	w.want(t, "fewer names", "shop.test: 10.0.0.1 by bind", web)
	w.set(service("web", 8000, hostname("shop.test")), service("app", 8001, hostname("shop.test")), n1, n2, pods("web", "n1"), pods("app", "n2"))
	w.want(t, "two Services", "app.default.kubernetes: 10.0.0.2 tcp://{}:8001 by k8s", "shop.test: 10.0.0.1 by bind", web, "NameTaken")
	w.set(service("web", 8000, hostname("shop.test"), annotated(externalTarget, "192.0.2.7,192.0.2.7")), n1, pods("web", "n1"))
	target := []string{"shop.test: 192.0.2.7 tcp://{}:8000 by bind", web}
	w.want(t, "target", target...)
	w.set(service("web", 8000, hostname("shop.test"), annotated(externalTarget, "192.0.2.300")), n1, pods("web", "n1"))
	w.want(t, "bad target", append(target, "BadTarget")...)
	w.before = nil
	for _, bad := range []string{"com", "x", "a b", "ü.shop.test", "a/b.shop.test", "web.default.kubernetes", "a.*.shop.test.."} {
		w.set(service("web", 8000, hostname(bad)), n1, pods("web", "n1"))
		if got := w.translate(); !strings.HasPrefix(got, web+"\nBadHostname") {
			t.Errorf("%s: %s", bad, got)
		}
	}
}

// Services of other types have names as with external-dns.
func TestNamesOfOtherServices(t *testing.T) {
	w := newWorld()
	w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
	hostname := annotated(AnnotationHostname, "x.lb.test")
	headless := func(s *corev1.Service) {
		s.Spec.Type, s.Spec.ClusterIP = corev1.ServiceTypeClusterIP, corev1.ClusterIPNone
	}
	w.set(service("db", 5432, hostname, headless), n1, n2, pods("db", "n1", "n2", "n2 unready"))
	w.want(t, "headless", "db.default.kubernetes: 10.244.0.1 10.244.0.2 tcp://{}:80", "x.lb.test: 10.244.0.1 10.244.0.2 by dns")
	stateful := pods("db", "n1")
	stateful.Endpoints[0].Hostname, stateful.Endpoints[0].TargetRef = new("db-0"), &corev1.ObjectReference{Name: "db-0", UID: "3"}
	w.set(service("db", 5432, hostname, headless), n1, stateful)
	if _, got := translate(&w.source, parseCheck, &w.cluster, nil); len(got) != 2 || got[0].object.GetName() != "db" || !strings.Contains(got[1].text, "db-0.x.lb.test") {
		t.Errorf("a StatefulSet: want a notice for its Service and one for its pod, got %+v", got)
	}
	w.set(service("np", 80, hostname, func(s *corev1.Service) { s.Spec.Type = corev1.ServiceTypeNodePort }), n1, n2, pods("np", "n1"))
	w.want(t, "NodePort", "np.default.kubernetes: 10.0.0.1 tcp://{}:30080", "x.lb.test: 10.0.0.1 by dns")
	w.set(service("lb", 80, hostname, func(s *corev1.Service) {
		s.Spec.LoadBalancerClass = new("metallb")
		s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.9"}}
	}), n1, pods("lb", "n1"))
	w.want(t, "of another controller", "lb.default.kubernetes: 192.0.2.9 tcp://{}:80", "x.lb.test: 192.0.2.9 by dns")
	w.set(service("ip", 80, hostname, func(s *corev1.Service) { s.Spec.Type = corev1.ServiceTypeClusterIP }), n1, pods("ip", "n1"))
	w.want(t, "ClusterIP", "NotPublished")
}

func TestIngresses(t *testing.T) {
	ingress := func(ip string, hosts ...string) *networkingv1.Ingress {
		i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Name: "site", Namespace: "shop"}}
		for _, h := range hosts {
			i.Spec.Rules = append(i.Spec.Rules, networkingv1.IngressRule{Host: h})
		}
		if ip != "" {
			i.Status.LoadBalancer.Ingress = []networkingv1.IngressLoadBalancerIngress{{IP: ip}}
		}
		return i
	}
	w := newWorld()
	w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
	controller := []any{service("nginx", 443), service("other", 8000), n1, n2, pods("nginx", "n1", "n2"), pods("other", "n1")}
	base := []string{"nginx.default.kubernetes: 10.0.0.1 10.0.0.2 tcp://{}:443 by k8s", "other.default.kubernetes: 10.0.0.1" + tcp}
	w.set(append(controller, ingress("10.0.0.1", "www.lb.test", "elsewhere.test"))...)
	all := append(slices.Clone(base), "www.lb.test: 10.0.0.1 10.0.0.2 by dns")
	w.want(t, "a controller behind rota", all...)
	w.set(append(controller, ingress("", "www.lb.test"))...)
	w.want(t, "its status is lost", append(slices.Clone(all), "NameKept")...)
	w.set(controller...)
	w.cluster.unread = map[part]bool{{kind: ingressLabel}: true}
	w.want(t, "Ingresses cannot be read", all...)
	w.cluster.unread = nil
	w.want(t, "it is gone", base...)
	w.set(append(controller, ingress("192.0.2.1", "www.lb.test"))...)
	w.want(t, "a controller behind MetalLB", append(slices.Clone(base), "www.lb.test: 192.0.2.1 tcp://{}:80 by dns")...)
}

func TestObjectName(t *testing.T) {
	s := testSource()
	n := serviceName(&s, "default", "web")
	if n != "web.default.kubernetes." {
		t.Errorf("got %s", n)
	}
	if namespace, name, ok := objectName(&s, n); namespace != "default" || name != "web" || !ok {
		t.Errorf("got %s/%s %v", namespace, name, ok)
	}
	for _, n := range []rota.Name{"kubernetes.", "default.kubernetes.", "a.web.default.kubernetes.", "web.default.other.", "web.defaultkubernetes."} {
		if _, _, ok := objectName(&s, n); ok {
			t.Errorf("%s is the name of a Service", n)
		}
	}
}
