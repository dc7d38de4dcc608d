package kube

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const proxyName = "proxy.lb.test"

// pointing returns an Ingress for a name in lb.test with the annotation target.
func pointing(label, target string) *networkingv1.Ingress {
	i := ingressTo("app", "192.0.2.99")
	i.Name, i.Spec.Rules[0].Host = label, label+".lb.test"
	i.Annotations["external-dns.alpha.kubernetes.io/target"] = target
	return i
}

// cnames returns the CNAME records of a name.
func (x *installation) cnames(n rota.Name) (out []string) {
	for _, rr := range x.state.Records(n).Of(rota.TypeCNAME).RRs {
		out = append(out, rr.Target.Short())
	}
	return out
}

func (x *installation) wantCNAME(what string, want ...string) {
	x.t.Helper()
	if got := x.cnames(shop); !slices.Equal(got, want) {
		x.t.Fatalf("%s: the CNAME is %v, want %v\n%+v", what, got, want, x.state.Selection(shop))
	}
}

func TestTargetThatRotaPublishes(t *testing.T) {
	type source = rota.KubernetesSource
	proxy, app := pointing("proxy", "192.0.2.1"), pointing("shop", proxyName)
	inStatus := ingressTo("app", "")
	inStatus.Status.LoadBalancer.Ingress[0].Hostname = proxyName
	record := gatewayAPIObject("DNSEndpoint", "shop", "x",
		`{"endpoints": [{"dnsName": "shop.lb.test", "recordType": "CNAME", "targets": ["proxy.lb.test"]}]}`, "{}")
	for name, c := range map[string]struct {
		objects        []any
		edit           func(*source)
		cname, refusal string
	}{
		"an annotation":   {objects: []any{app, proxy}, cname: proxyName},
		"a status":        {objects: []any{inStatus, proxy}, cname: proxyName},
		"a DNSEndpoint":   {objects: []any{record, proxy}, cname: proxyName},
		"a chain":         {objects: []any{app, pointing("proxy", "z.lb.test"), pointing("z", "192.0.2.1")}, cname: proxyName},
		"a foreign name":  {objects: []any{app}},
		"a wildcard":      {objects: []any{app, pointing("*", "192.0.2.1")}},
		"only a status":   {objects: []any{pointing("shop", "web.default.ams"), service("web", 80), n1, pods("web", "n1")}},
		"itself":          {objects: []any{pointing("shop", "shop.lb.test")}, refusal: "loop"},
		"a loop":          {objects: []any{app, pointing("proxy", "z.lb.test"), pointing("z", "shop.lb.test")}, refusal: "loop"},
		"with an address": {objects: []any{pointing("shop", proxyName+",192.0.2.7"), proxy}, refusal: "other targets"},
		"with a host":     {objects: []any{pointing("shop", proxyName+",cdn.test"), proxy}, refusal: "other targets"},
		"an apex": {
			objects: []any{app, proxy}, edit: func(s *source) { s.Apexes = []rota.Name{shop} }, refusal: "apex",
		},
		"other records": {
			objects: []any{app, proxy}, edit: func(s *source) { s.NamesWithRecords = []rota.Name{shop} }, refusal: "other records",
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newInstallation(t)
			ams := x.cluster("ams", 0, c.objects...)
			if c.edit != nil {
				c.edit(&ams.source)
			}
			x.pass(3)
			x.wantCNAME("at first", strings.Fields(c.cname)...)
			if isLookedUp := len(x.state.Service(shop).HostNames()) > 0; isLookedUp != (c.cname == "") {
				t.Errorf("the target is looked up: %t", isLookedUp)
			}
			refused := fmt.Sprint(ams.cluster.refusedTargets)
			if !strings.Contains(refused, c.refusal) || c.refusal == "" && refused != "[]" {
				t.Errorf("refused: %s, want %q", refused, c.refusal)
			}
			warns := slices.ContainsFunc(ams.notices, func(n notice) bool { return n.reason == "BadTarget" })
			if warns != (c.refusal != "") {
				t.Errorf("an Event is written: %t", warns)
			}
			last := ams.before
			x.restart()
			x.pass(1)
			if again := state.Differences("ams", stored(t, last), ams.before); len(again) > 0 {
				t.Errorf("a new leader changes %+v", again)
			}
		})
	}
}

func TestOnlyTheTargetDecidesAboutAnAlias(t *testing.T) {
	x, app := newInstallation(t), pointing("shop", proxyName)
	app.Annotations[AnnotationCheck] = "http://{}:80/"
	ams := x.cluster("ams", 0, app)
	x.pass(2)
	x.wantCNAME("the target does not exist yet")

	fra := x.cluster("fra", 0, pointing("proxy", "10.0.0.1,10.0.0.2"))
	x.after(3, "both work", proxyName+".", "1 2")
	x.wantCNAME("another cluster has the target", proxyName)
	if !slices.ContainsFunc(ams.notices, func(n notice) bool { return n.reason == "AnnotationIgnored" }) {
		t.Errorf("no warning of the unused check: %v", ams.notices)
	}
	x.silent["10.0.0.1"] = true
	x.failing = func(_ rota.Endpoint, c *rota.Check) bool { return c.Kind == rota.KindHTTP }
	x.after(3, "one fails", proxyName+".", "2")
	x.wantCNAME("after a failover", proxyName)

	ams.objects = []any{pointing("shop", "https://typo")}
	x.pass(2)
	x.wantCNAME("the name is kept", proxyName)

	fra.objects = nil
	x.pass(40)
	if v := x.state.Service(shop); v.HasAliases() || len(v.HostNames()) != 1 {
		t.Errorf("the target has gone, but is not looked up: %+v", v.ByName)
	}
}

// If all clusters have the same target, only that target fails over between them.
func TestSharedNameWithATargetThatRotaPublishes(t *testing.T) {
	t.Run("equal clusters", func(t *testing.T) { testSharedAlias(t, 1) })
	t.Run("a standby", func(t *testing.T) { testSharedAlias(t, 2) })
}

func testSharedAlias(t *testing.T, secondPriority uint16) {
	x := newInstallation(t)
	ams := x.cluster("ams", 1, pointing("shop", proxyName), pointing("proxy", "10.0.0.1"))
	x.cluster("fra", secondPriority, pointing("shop", proxyName), pointing("proxy", "10.0.0.2"))
	x.pass(10)
	x.wantCNAME("both have the same target", proxyName)
	x.restart()
	x.pass(1)
	x.wantCNAME("after a restart", proxyName)

	ams.objects = nil
	for range 40 {
		x.pass(1)
		x.wantCNAME("one cluster leaves", proxyName)
	}
}

func TestWorkingNameWaitsForItsTarget(t *testing.T) {
	for what, c := range map[string]struct{ before, answer string }{
		"an address":      {"10.0.0.1", "10.0.0.1"},
		"an older target": {"old.lb.test", "old.lb.test"},
	} {
		for _, priority := range []uint16{0, 1} { // with a priority, the name is shared
			t.Run(fmt.Sprint(what, priority), func(t *testing.T) {
				x := newInstallation(t)
				ams := x.cluster("ams", priority, pointing("shop", c.before), pointing("old", "10.0.0.1"))
				ams.objects = append(ams.objects, behindIngress(n1)[:5]...)
				x.answersAfter(5, "at first", c.answer)

				ams.objects[0] = pointing("shop", proxyName)
				pending := service("proxy", 80, annotated(AnnotationHostname, proxyName))
				ams.objects = append(ams.objects, pending)
				x.answersFor(40, "the target has no address", c.answer)
				if refused := fmt.Sprint(ams.cluster.refusedTargets); !strings.Contains(refused, "no working address") {
					t.Errorf("the cause is %s", refused)
				}
				x.restart()
				x.answersFor(3, "after a restart", c.answer)

				ams.objects[len(ams.objects)-1], x.silent["10.0.0.2"] = pointing("proxy", "10.0.0.2"), true
				x.answersFor(40, "the address of the target is down", c.answer)
				clear(x.silent)
				x.answersAfter(2, "the target works", proxyName)
				x.silent["10.0.0.2"] = true
				x.answersFor(40, "the target fails later", proxyName)
			})
		}
	}
}

// A new name has nothing to lose, so it waits only as long as its target has no endpoint.
func TestNewNameDoesNotWaitForTheChecksOfItsTarget(t *testing.T) {
	x := newInstallation(t)
	ams := x.cluster("ams", 0, pointing("shop", proxyName), service("proxy", 80, annotated(AnnotationHostname, proxyName)))
	x.answersFor(3, "the target has no endpoint", "")
	ams.objects[1] = pointing("proxy", "10.0.0.2")
	x.follow(ams)
	x.wantCNAME("the target has no verdict", proxyName)
}

func TestFallbackOfTheTargetIsALoop(t *testing.T) {
	x := newInstallation(t)
	ams, fra := x.cluster("ams", 0, pointing("shop", proxyName)), x.cluster("fra", 0, pointing("proxy", "10.0.0.1"))
	fra.source.Service.Safety.OnAllDown, fra.source.Service.Safety.Fallback = rota.OnAllDownFallback, shop
	x.pass(3)
	x.wantCNAME("the target falls back to the name")
	if refused := fmt.Sprint(ams.cluster.refusedTargets); !strings.Contains(refused, "loop") {
		t.Errorf("refused: %s", refused)
	}
}

func TestNewServiceWakesASourceWithHostTargets(t *testing.T) {
	for target, want := range map[string]int{proxyName: 1, "192.0.2.1": 0, "lb.example.net": 0} {
		x := newInstallation(t)
		ams := x.cluster("ams", 0, pointing("shop", target))
		x.pass(3)
		r := &run{changed: make(chan struct{}, 1)}
		s := &Source{run: r, options: Options{State: func() *state.State { return x.state }}}
		if s.noteTargets(r, &ams.cluster); len(r.changed) > 0 {
			t.Errorf("%s: the source wakes without a new service", target)
		}
		x.follow(x.cluster("fra", 0, pointing("proxy", "192.0.2.1")))
		if s.ReconsiderTargets(x.state); len(r.changed) != want {
			t.Errorf("%s: the source wakes %d times, want %d", target, len(r.changed), want)
		}
	}
}
