package kube

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rota-dns/rota/internal/rota"
)

// Labels of services: the object they stand for. That of a kind is its name in lower case.
const (
	namespaceLabel   = "namespace"
	serviceLabel     = "service"
	ingressLabel     = "ingress"
	gatewayLabel     = "gateway"
	listenerSetLabel = "listenerset"
	httpRouteLabel   = "httproute"
	grpcRouteLabel   = "grpcroute"
	tlsRouteLabel    = "tlsroute"
	dnsEndpointLabel = "dnsendpoint"
)

// kind is a kind of object that may have DNS names.
type kind struct {
	label  string
	plural string // for people
	source string // of rota.KubernetesSources; empty: external-dns gives it no names

	// Of a kind that a cluster has only if somebody has installed its CRD.
	group    string
	versions []string // the preferred one first
}

var kinds = []kind{
	{label: serviceLabel, plural: "Services", source: "service"},
	{label: ingressLabel, plural: "Ingresses", source: "ingress"},
	{gatewayLabel, "Gateways", "", gatewayGroup, []string{"v1"}},
	{listenerSetLabel, "ListenerSets", "", gatewayGroup, []string{"v1"}},
	{httpRouteLabel, "HTTPRoutes", "gateway-httproute", gatewayGroup, []string{"v1"}},
	{grpcRouteLabel, "GRPCRoutes", "gateway-grpcroute", gatewayGroup, []string{"v1"}},
	{tlsRouteLabel, "TLSRoutes", "gateway-tlsroute", gatewayGroup, []string{"v1", "v1alpha3", "v1alpha2"}},
	{dnsEndpointLabel, "DNSEndpoints", "crd", "externaldns.k8s.io", []string{"v1alpha1"}},
}

func kindOf(label string) kind {
	return kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.label == label })]
}

func (k kind) resource(version string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: k.group, Version: version, Resource: strings.ToLower(k.plural)}
}

// mayAsk reports whether the configuration lets objects of this kind ask for names.
func (k kind) mayAsk(s *rota.KubernetesSource) bool {
	return len(s.Sources) == 0 || slices.Contains(s.Sources, k.source)
}

// isNeeded reports whether names depend on objects of this kind.
func (k kind) isNeeded(s *rota.KubernetesSource) bool {
	isParent := k.label == gatewayLabel || k.label == listenerSetLabel
	forRoutes := isParent && slices.ContainsFunc(kinds, func(route kind) bool { return route.group == gatewayGroup && route.mayAsk(s) })
	return len(s.Hostnames) > 0 && (k.mayAsk(s) || forRoutes)
}

// objectKey names an object that may have DNS names.
type objectKey struct {
	kind            string // its label
	namespace, name string
}

func keyOf(o object) objectKey {
	kind := strings.ToLower(o.GetObjectKind().GroupVersionKind().Kind) // client-go leaves it empty in objects of its own types
	switch o.(type) {
	case *corev1.Service:
		kind = serviceLabel
	case *corev1.Node:
		kind = nodeLabel
	case *networkingv1.Ingress:
		kind = ingressLabel
	}
	return objectKey{kind, o.GetNamespace(), o.GetName()}
}

func (k objectKey) String() string { return k.kind + " " + k.namespace + "/" + k.name }
