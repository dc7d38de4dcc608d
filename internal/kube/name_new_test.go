package kube

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// holdingAll returns a judge that holds back every name, and notes the names in asked.
func holdingAll(reason string, asked *[]NewName) NameJudge {
	return func(names []NewName) map[rota.Name]HeldName {
		*asked = names
		held := map[rota.Name]HeldName{}
		for _, n := range names {
			held[n.Service.Name] = HeldName{Reason: reason, Text: "why"}
		}
		return held
	}
}

func TestOnlyNewNamesAreHeldBack(t *testing.T) {
	web := service("web", 8000, named, annotated(AnnotationStatusBy, "rota"))
	web.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "10.0.0.1"}, {IP: "10.0.0.2"}}
	w := newWorld(web, n1, n2, pods("web", "n1"))
	w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
	const status = "web.default.kubernetes: 10.0.0.1" + tcp
	const name = "shop.lb.test: 10.0.0.1 by " + rota.Embedded
	var asked []NewName

	w.cluster.judge = holdingAll("", &asked)
	w.want(t, "not read yet", status)
	if len(asked) != 1 || !slices.Contains(asked[0].Status, "10.0.0.2") {
		t.Errorf("the judge gets %+v, want the DNS name with the addresses of the status", asked)
	}
	w.cluster.judge = holdingAll(ReasonNameInUse, &asked)
	w.want(t, "in use", status, ReasonNameInUse)
	w.cluster.judge = func([]NewName) map[rota.Name]HeldName { return nil }
	w.want(t, "free", name, status)
	w.cluster.judge = holdingAll(ReasonDNSUnreadable, &asked)
	w.want(t, "a service", name, status)
}

func TestOnlyTheSecondFamilyIsHeldBack(t *testing.T) {
	const ipv4, ipv6 = "192.0.2.1", "2001:db8::1"
	for name, c := range map[string]struct {
		status, want []string
		isFree       bool
	}{
		"both families":        {status: []string{"192.0.2.2", ipv6}, want: []string{"192.0.2.2"}},
		"only the new family":  {status: []string{ipv6}, want: []string{ipv4}},
		"another IPv4 address": {status: []string{"192.0.2.2"}, want: []string{"192.0.2.2"}},
		"no foreign record":    {status: []string{ipv4, ipv6}, want: []string{ipv4, ipv6}, isFree: true},
	} {
		t.Run(name, func(t *testing.T) {
			ingress := ingressTo("app", ipv4)
			w := newWorld(ingress)
			w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
			w.translate()
			found := rota.Discovered{Source: w.source.Name, Services: w.before}
			published, err := w.cluster.state.Apply(state.Event{Index: 1, At: time.Now(), Kind: state.EventDiscover, Discovered: &found})
			if err != nil {
				t.Fatal(err)
			}

			ingress.Status.LoadBalancer.Ingress = nil
			for _, address := range c.status {
				ingress.Status.LoadBalancer.Ingress = append(ingress.Status.LoadBalancer.Ingress, networkingv1.IngressLoadBalancerIngress{IP: address})
			}
			w.set(ingress)
			w.cluster.state, w.cluster.judge = published, holdingAll(ReasonNameInUse, new([]NewName))
			if c.isFree {
				w.cluster.judge = func([]NewName) map[rota.Name]HeldName { return nil }
			}
			for range 2 { // The second translation has the result of the first as its previous services.
				result := w.translate()
				var got []string
				for _, e := range w.before[0].Endpoints {
					got = append(got, e.Address.String())
				}
				hasEvent := strings.Contains(result, ReasonNameInUse)
				if !slices.Equal(got, c.want) || hasEvent == slices.Equal(c.status, c.want) {
					t.Errorf("want the endpoints %v, and an Event only if addresses wait:\n%s", c.want, result)
				}
			}
		})
	}
}

func TestNewNameAsksForProxy(t *testing.T) {
	const key = "external-dns.alpha.kubernetes.io/cloudflare-proxied"
	ingress := func(value string) any {
		i := ingressTo("app", "192.0.2.1")
		i.Annotations[key] = value
		return i
	}
	record := func(proxiedName string) any {
		return gatewayAPIObject("DNSEndpoint", "shop", "x", `{"endpoints": [
			{"dnsName": "shop.lb.test", "recordType": "A", "targets": ["192.0.2.1"]},
			{"dnsName": "`+proxiedName+`", "recordType": "AAAA", "targets": ["2001:db8::1"],
			 "providerSpecific": [{"name": "`+key+`", "value": "true"}]}]}`, "{}")
	}
	for name, c := range map[string]struct {
		object any
		want   bool
	}{
		"an Ingress":                    {ingress("true"), true},
		"a Service":                     {service("web", 80, named, annotated(key, "True")), true},
		"a DNSEndpoint":                 {record("shop.lb.test"), true},
		"another name of a DNSEndpoint": {record("z.lb.test"), false},
		"false":                         {ingress("false"), false},
		"no annotation":                 {ingressTo("app", "192.0.2.1"), false},
	} {
		w := newWorld(c.object, n1)
		w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
		var asked []NewName
		w.cluster.judge = holdingAll("", &asked)
		w.translate()
		if len(asked) == 0 || asked[0].Proxied != c.want {
			t.Errorf("%s: the judge gets %+v, want Proxied %v", name, asked, c.want)
		}
	}
}

// A name server that starts without a state must not deny a name whose records another DNS is just being asked for.
// The other services do not wait for that DNS.
func TestOnlyOwnNameServerWaitsForFirstRead(t *testing.T) {
	h := &hub{}
	var wasRead atomic.Bool
	h.judge = func(names []NewName) map[rota.Name]HeldName {
		if wasRead.Load() {
			return nil
		}
		return holdingAll("", &names)(names)
	}
	follow(t, h, nil, func(_ *kubetest.Client, s *Source) {
		time.Sleep(5 * time.Second)
		h.want(t, "during the read", "10.0.0.1 10.0.0.2", 1)
		s.ReconsiderNewNames()
		time.Sleep(time.Second)
		if s.Status().Connected || !s.Status().IsPartial {
			t.Error("the source counts as read")
		}
		wasRead.Store(true)
		s.ReconsiderNewNames()
		time.Sleep(time.Second)
		if got, applied := h.addresses(shop); got == "no service" || applied != 2 || !s.Status().Connected || s.Status().IsPartial {
			t.Errorf("after the read: %q after %d changes, %+v", got, applied, s.Status())
		}
	})
}

func TestNewNameOwnsTheAddressesOfItsTarget(t *testing.T) {
	app, other := pointing("shop", proxyName), pointing("other", "192.0.2.7")
	for name, c := range map[string]struct {
		objects []any
		want    []string
	}{
		"a name of rota": {[]any{app, other, pointing("proxy", "192.0.2.1")}, []string{"192.0.2.1"}},
		"a chain":        {[]any{app, other, pointing("proxy", "other.lb.test")}, []string{"192.0.2.7"}},
		"a loop":         {[]any{app, other, pointing("proxy", "shop.lb.test")}, nil},
		"a foreign name": {[]any{app, other}, nil},
	} {
		w := newWorld(c.objects...)
		w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
		got := []string{"not asked"}
		w.cluster.judge = func(names []NewName) map[rota.Name]HeldName {
			for _, n := range names {
				if n.Service.Name == shop {
					got = n.Targets
				}
			}
			return nil
		}
		w.translate()
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the judge gets %v, want %v", name, got, c.want)
		}
	}
}

// Once the target is a service, a CNAME to it is a record that rota would write itself.
func TestNewNameOwnsTheCNAMEToAService(t *testing.T) {
	x := newInstallation(t)
	ams := x.cluster("ams", 0, pointing("proxy", "192.0.2.1"))
	x.pass(3)
	var asked []NewName
	ams.set(append(ams.objects, pointing("shop", proxyName))...)
	ams.cluster.state, ams.cluster.judge = x.state, holdingAll("", &asked)
	ams.translate()
	if len(asked) != 1 || !slices.Contains(asked[0].Targets, proxyName+".") {
		t.Errorf("the judge gets %+v", asked)
	}
}
