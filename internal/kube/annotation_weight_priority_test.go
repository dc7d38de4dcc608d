package kube

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// editAnnotations sets annotations that are written as KEY=VALUE, and removes those that are written as KEY.
func editAnnotations(o any, annotations string) {
	all := o.(object).GetAnnotations()
	if all == nil {
		all = map[string]string{}
	}
	for a := range strings.FieldsSeq(annotations) {
		if key, value, sets := strings.Cut(a, "="); sets {
			all[key] = value
		} else {
			delete(all, key)
		}
	}
	o.(object).SetAnnotations(all)
}

func TestAnnotationsMoveTheClientsOfASharedName(t *testing.T) {
	const external = "external-dns.alpha.kubernetes.io/"
	// The last object gets the annotations.
	layouts := map[string]func() []any{
		"Service": func() []any { return []any{n1, pods("web", "n1"), service("web", 80, named)} },
		"Ingress": func() []any { return behindIngress(n1) },
		"second Ingress": func() []any {
			second := ingressTo("app", "10.0.0.1")
			second.Name = "second"
			return append(behindIngress(n1), second)
		},
		"route beside a redirect": func() []any {
			return append(gatewayCluster(httpsRedirect), testRoute{rules: toLive}.object())
		},
	}
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			x := newInstallation(t)
			ams := x.cluster("ams", 1, layout()...)
			x.cluster("fra", 1, behindIngress(machine("f", "10.0.0.9"))...)
			x.pass(5)
			step := func(annotations, want string) {
				t.Helper()
				editAnnotations(ams.objects[len(ams.objects)-1], annotations)
				x.after(2, annotations, shop, want)
			}
			step("", "1 9")
			step(AnnotationWeight+"=0", "9")
			step(AnnotationWeight+"=O", "9")
			step(AnnotationWeight+" "+AnnotationPriority+"=0", "1")
			step(AnnotationPriority+"=-1", "1")
			step(AnnotationDrain+"=", "9")
			step(AnnotationDrain+"=false", "1")
			step(AnnotationPriority+" "+external+"aws-weight=0", "1 9")
			ams.source.ForeignAnnotations = rota.ForeignAnnotations
			step("", "9")
			step(AnnotationWeight+"=1", "1 9")
			step(external+"aws-failover=SECONDARY", "9")
			step(external+"aws-failover "+rota.K8gbGeotag+"=fra", "1 9")
			step(k8gbStrategy+"=failover", "9")
			x.silent["10.0.0.9"] = true
			step("", "1")
		})
	}
}

func TestEachObjectHasItsOwnWeight(t *testing.T) {
	x := newInstallation(t)
	c := x.cluster("ams", 1, n1, n2, machine("g", "10.0.1.1"), pods("blue", "n1", "n2"), pods("green", "g"),
		service("blue", 80, named, annotated(AnnotationWeight, "90")),
		service("green", 81, named, annotated(AnnotationWeight, "10")))
	for _, green := range []string{"10", "ten"} {
		editAnnotations(c.objects[len(c.objects)-1], AnnotationWeight+"="+green)
		x.pass(5)
		var sums [2]uint64
		for _, rr := range x.state.Records(shop).Of(rota.TypeA).RRs {
			sums[rr.Address.As4()[2]] += rr.Weight
		}
		if sums[0] != 9*sums[1] || sums[0] == 0 {
			t.Errorf("with %q the weights are %v, want 90 to 10", green, sums)
		}
	}
}
