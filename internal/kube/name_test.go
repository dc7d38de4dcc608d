package kube

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func newWorldWithNames() *world {
	w := newWorld()
	w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
	return w
}

// names returns each DNS name with its addresses and host names, and the reasons of all notices.
func (w *world) names() string {
	now, notices := translate(&w.source, parseCheck, &w.cluster, w.before)
	w.before = now
	var out []string
	for _, v := range now {
		if name, ok := strings.CutSuffix(string(v.Name), ".lb.test."); ok {
			for _, e := range slices.Concat(v.Endpoints, v.ByName) {
				name += " " + cmp.Or(string(e.Name), e.Address.String())
			}
			out = append(out, name)
		}
	}
	for _, n := range notices {
		out = append(out, n.reason)
	}
	return strings.Join(out, ", ")
}

func TestIngressAsInExternalDNS(t *testing.T) {
	const now, all = "external-dns.kubernetes.io/", "old 192.0.2.1, shop 192.0.2.1, tls 192.0.2.1"
	type source = rota.KubernetesSource
	for _, c := range []struct {
		key, value string
		edit       func(*source)
		want       string
	}{
		{now + "hostname", "new.lb.test", nil, "new 192.0.2.1, shop 192.0.2.1, tls 192.0.2.1"},
		{now + "hostname", "new.lb.test", func(s *source) { s.AnnotationPrefix = "external-dns.alpha.kubernetes.io/" }, all},
		{now + "controller", "dns-controller", nil, all},
		{now + "controller", "none", nil, "NotSelected"},
		{now + "ingress-hostname-source", "annotation-only", nil, "old 192.0.2.1"},
		{now + "ingress-hostname-source", "defined-hosts-only", nil, "shop 192.0.2.1, tls 192.0.2.1"},
		{now + "ingress-hostname-source", "x", nil, "BadHostname"},
		{now + "target", "cdn.test", nil, "old cdn.test., shop cdn.test., tls cdn.test."},
		{now + "target", "192.0.2.7, https://cdn.test", nil, "BadTarget"},
		{now + "aws-weight", "1", nil, all + ", AnnotationIgnored"},
		{ingressClassAnnotation, "public", func(s *source) { s.IngressClasses = []string{"public"} }, all},
		{ingressClassAnnotation, "private", func(s *source) { s.IngressClasses = []string{"public"} }, "NotSelected"},
		{"a", "b", func(s *source) { s.AnnotationSelector = "a in (b,c)" }, all},
		{"a", "b", func(s *source) { s.AnnotationSelector = "a!=b" }, "NotSelected"},
		{"", "", func(s *source) { s.Selector = "dns=public" }, all},
		{"", "", func(s *source) { s.Selector = "!dns" }, "NotSelected"},
		{"", "", func(s *source) { s.Sources = []string{"service"} }, "NotSelected"},
	} {
		w, i := newWorldWithNames(), ingressTo("app", "192.0.2.1")
		i.Labels, i.Spec.TLS = map[string]string{"dns": "public"}, []networkingv1.IngressTLS{{Hosts: []string{"tls.lb.test"}}}
		if i.Annotations[externalHostname], i.Annotations[c.key] = "old.lb.test", c.value; c.edit != nil {
			c.edit(&w.source)
		}
		if w.set(i); w.names() != c.want {
			t.Errorf("%s=%s: %s, want %s", c.key, c.value, w.names(), c.want)
		}
		if again := state.Differences("kubernetes", stored(t, w.before), w.before); len(again) > 0 {
			t.Errorf("%s=%s: what was stored differs", c.key, c.value)
		}
	}
}

func TestWildcardInTheTLSSection(t *testing.T) {
	const wildcard, onlyShop, both = "*.lb.test", "shop 192.0.2.1", "* 192.0.2.1, shop 192.0.2.1"
	withRule := func(i *networkingv1.Ingress) {
		i.Spec.Rules = append(i.Spec.Rules, networkingv1.IngressRule{Host: wildcard})
	}
	withAnnotation := func(i *networkingv1.Ingress) { i.Annotations[externalHostname] = "*.LB.test." }
	for name, c := range map[string]struct {
		host            string
		edit            func(*networkingv1.Ingress)
		want, ifIgnored string
	}{
		"only there":            {wildcard, nil, both + ", WildcardFromTLS", onlyShop},
		"also in a rule":        {wildcard, withRule, both, both},
		"also in an annotation": {wildcard, withAnnotation, both, both},
		"not allowed":           {"*.other.test", nil, onlyShop + ", HostNotAllowed", onlyShop},
		"no wildcard":           {"tls.lb.test", nil, onlyShop + ", tls 192.0.2.1", onlyShop},
	} {
		for ignore, want := range map[bool]string{false: c.want, true: c.ifIgnored} {
			w, i := newWorldWithNames(), ingressTo("app", "192.0.2.1")
			w.source.IgnoreIngressTLS = ignore
			i.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{c.host, shop.Short()}}}
			if c.edit != nil {
				c.edit(i)
			}
			w.set(i)
			if got := w.names(); got != want {
				t.Errorf("%s, ignored: %t: %s, want %s", name, ignore, got, want)
			}
		}
	}
}

func TestNamesAndEventsOfObjects(t *testing.T) {
	nodePort := func(access string) []any {
		s := service("web", 80, annotated(externalHostname, shop.Short()), annotated("external-dns.kubernetes.io/access", access))
		s.Spec.Type = corev1.ServiceTypeNodePort
		return []any{s, n1, machine("n2", "10.0.0.2", also(corev1.NodeExternalIP, "192.0.2.2")), pods("web", "n1", "n2")}
	}
	routeOfKind := func(kind, listener string) []any {
		r := route("True", shop.Short())
		r.SetKind(kind)
		return []any{r, gatewayAt("main", "192.0.2.1", listener)}
	}
	pool := func(selector string) []any {
		return []any{service("web", 80, named, annotated(AnnotationNodes, selector)), n1, machine("n2", "10.0.0.2", labeled("pool", "edge")), pods("web", "n1", "n2")}
	}
	working := ingressTo("app", "192.0.2.1")
	working.Name = "working"
	inCloud := ingressTo("app", "")
	inCloud.Status.LoadBalancer.Ingress[0].Hostname = "lb.cloud.test"
	for name, c := range map[string]struct {
		objects []any
		want    string
	}{
		"public nodes":         {nodePort("public"), "shop 192.0.2.2"},
		"private nodes":        {nodePort("private"), "shop 10.0.0.1 10.0.0.2"},
		"one node is public":   {nodePort(""), "shop 192.0.2.2"},
		"GRPCRoute":            {routeOfKind("GRPCRoute", onlyGRPC), "shop 192.0.2.1"},
		"TLSRoute":             {routeOfKind("TLSRoute", notForWeb), "shop 192.0.2.1"},
		"TLSRoute for HTTP":    {routeOfKind("TLSRoute", anyHost), "NotAccepted"},
		"a pool":               {pool("pool=edge"), "shop 10.0.0.2"},
		"an empty pool":        {pool("pool=core"), "shop, NodesKeptOut"},
		"a bad pool":           {pool("pool in"), "shop, BadNodes, NodesKeptOut"},
		"a name in the status": {[]any{inCloud}, "shop lb.cloud.test."},
		"an older one without": {[]any{ingressTo("app", ""), working}, "shop 192.0.2.1, NoAddress"},
		"an empty status":      {[]any{ingressTo("app", "")}, "NoAddress"},
		//lint:ignore SA1019 manifests still have loadBalancerIP
		"loadBalancerIP": {[]any{service("web", 80, func(s *corev1.Service) { s.Spec.LoadBalancerIP = "192.0.2.1" })}, "LoadBalancerIPIgnored, NoAddress"},
		"DNSEndpoint": {
			[]any{gatewayAPIObject("DNSEndpoint", "shop", "x", `{"endpoints": [
			{"dnsName": "a.lb.test", "recordType": "A", "targets": ["192.0.2.1"]}, {"dnsName": "a.lb.test", "recordType": "AAAA", "targets": ["2001:db8::1"]},
			{"dnsName": "b.lb.test", "recordType": "CNAME", "targets": ["cdn.test"]}, {"dnsName": "a.lb.test", "recordType": "TXT", "targets": ["x"]}]}`, "{}")},
			"a 192.0.2.1 2001:db8::1, b cdn.test., NotPublished",
		},
	} {
		w := newWorldWithNames()
		if w.set(c.objects...); w.names() != c.want {
			t.Errorf("%s: %s, want %s", name, w.names(), c.want)
		}
	}
}

func TestOwnerKeepsNameAndPort(t *testing.T) {
	w, newer := newWorldWithNames(), ingressTo("app", "192.0.2.1")
	newer.CreationTimestamp = metav1.NewTime(start.AddDate(1, 0, 0))
	w.set(newer)
	w.names()
	w.set(newer, service("web", 80, named), n1, pods("web", "n1"))
	if got := w.names(); got != "shop 192.0.2.1, NameTaken" {
		t.Errorf("an older Service asks for the name: %s", got)
	}
	w.source.Hostnames[0].Shared = true
	if got := w.names(); got != "shop 10.0.0.1 192.0.2.1, BackendBroken" { // the Ingress has no Service
		t.Errorf("shared: %s", got)
	}

	w = newWorld(service("a", 8000), service("b", 8000), n1, n2, pods("a", "n1"), pods("b", "n2"))
	w.translate()
	w.set(service("a", 8000), service("b", 8000), n1, n2, pods("a", "n1", "n2"), pods("b", "n2"))
	w.want(t, "an older Service comes to the node", "a.default.kubernetes: 10.0.0.1"+tcp, "b.default.kubernetes: 10.0.0.2"+tcp, "PortTaken")
}
