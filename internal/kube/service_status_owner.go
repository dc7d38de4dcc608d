package kube

import (
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// takes reports whether the configuration gives a Service to rota, by its type and class. Others may still write its status: see otherController.
func takes(source *rota.KubernetesSource, s *corev1.Service) bool {
	if s.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return false
	}
	if class := s.Spec.LoadBalancerClass; class != nil {
		return *class == rota.KubernetesClass || *class == source.Class
	}
	return source.Class == ""
}

// otherController returns what shows that another controller works on the status of a Service, or "". A Service with a class has only one
// controller, so there it returns "".
func otherController(s *corev1.Service) string {
	if s.Spec.LoadBalancerClass != nil {
		return ""
	}
	for _, f := range []string{cloudFinalizer, oldK3sSign} {
		if slices.Contains(s.Finalizers, f) {
			return "finalizer " + f
		}
	}
	for _, a := range []string{metalLBSign, oldMetalLBSign} {
		if s.Annotations[a] != "" {
			return "annotation " + a
		}
	}
	return ""
}

// managed reports whether rota writes the status of a Service.
func (t *translation) managed(s *corev1.Service) bool {
	if !takes(t.source, s) {
		return false
	}
	if sign := otherController(s); sign != "" {
		t.notices.warn(s, "OtherController", "rota leaves the status alone, because another controller writes it (%s). If none does any more, remove that.", sign)
		return false
	}
	if !t.writtenByRota(s) {
		t.notices.warn(s, "OtherController", "rota leaves the status alone, because another controller wrote addresses there. If it is gone, set the annotation %s to any text.", AnnotationStatusBy)
		return false
	}
	return true
}

// writtenByRota reports whether all addresses in the status are from rota, or could be: a controller that rota replaces also used the nodes.
func (t *translation) writtenByRota(s *corev1.Service) bool {
	return surelyOurs(s) || onlyKnown(s, func(a netip.Addr) bool {
		old := t.oldService(s)
		return t.nodes.owner[a] != "" || old != nil && slices.ContainsFunc(old.Endpoints, func(e rota.Endpoint) bool { return e.Address == a })
	})
}

// surelyOurs reports whether nobody else can have written the addresses in the status of a Service.
func surelyOurs(s *corev1.Service) bool {
	return s.Annotations[AnnotationStatusBy] != "" || s.Spec.LoadBalancerClass != nil || len(s.Status.LoadBalancer.Ingress) == 0
}

// overwritten reports whether somebody else has written addresses into the status of a Service, and nobody but rota has set AnnotationStatusBy. Then
// that annotation is about former addresses. The API server notes who has changed each field last.
func overwritten(s *corev1.Service) bool {
	byOther := func(field string) bool {
		return slices.ContainsFunc(s.ManagedFields, func(m metav1.ManagedFieldsEntry) bool {
			return m.Manager != fieldManager && m.FieldsV1 != nil && strings.Contains(m.FieldsV1.GetRawString(), `"f:`+field+`":`)
		})
	}
	return byOther(`loadBalancer":{"f:ingress`) && !byOther(AnnotationStatusBy)
}

func onlyKnown(s *corev1.Service, known func(netip.Addr) bool) bool {
	return !slices.ContainsFunc(s.Status.LoadBalancer.Ingress, func(x corev1.LoadBalancerIngress) bool {
		a, err := netip.ParseAddr(x.IP)
		return err != nil || !known(a)
	})
}

// mayReplace reports whether rota may replace the addresses in the status of a Service: they are its own, or those of nodes. It is checked again
// before each write, because another controller may have written since the Service was translated.
func (s *Source) mayReplace(o *corev1.Service) bool {
	s.mu.Lock()
	r := s.run
	s.mu.Unlock()
	if surelyOurs(o) || r == nil { // without a run, this node writes nothing
		return true
	}
	known := map[netip.Addr]bool{}
	for _, o := range r.nodes.List() {
		n := o.(*corev1.Node)
		var all []string
		for _, x := range n.Status.Addresses {
			all = append(all, x.Address)
		}
		for _, key := range s.options.Source.AddressAnnotations {
			all = append(all, words(n.Annotations[key])...)
		}
		for _, text := range all {
			if a, err := parseAddress(text); err == nil {
				known[a] = true
			}
		}
	}
	return onlyKnown(o, func(a netip.Addr) bool { return known[a] })
}
