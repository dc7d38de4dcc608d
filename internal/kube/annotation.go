package kube

import (
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

const ownPrefix = "rota-dns.org/"

// Annotations of rota.
const (
	// AnnotationStatusBy marks a Service whose status rota writes. It is set by the patch that writes the status, so that rota knows after a
	// restart, and without its own data, that the addresses there are its own. Only its presence counts for that. The value says who wrote them,
	// and differs after each write: see Statuses.
	AnnotationStatusBy = ownPrefix + "status-by"

	AnnotationHostname = ownPrefix + "hostname" // names, separated by commas
	AnnotationTTL      = ownPrefix + "ttl"      // seconds, or a duration such as 1m
	AnnotationTarget   = ownPrefix + "target"   // addresses or host names instead of the addresses of the nodes
	AnnotationCheck    = ownPrefix + "check"    // a URL with {} for the address, or none
	AnnotationNodes    = ownPrefix + "nodes"    // of a Service: a label selector of the nodes that may be published
	AnnotationDrain    = ownPrefix + "drain"    // of a Node, or of an object with a shared name: any value but false
	AnnotationWeight   = ownPrefix + "weight"   // of an object's part of a shared name
	AnnotationPriority = ownPrefix + "priority" // of an object's part of a shared name
	annotationAddress  = ownPrefix + "address"  // of a Node, unless the configuration names other annotations
)

// ingressClassAnnotation came before spec.ingressClassName, and is still in use.
const ingressClassAnnotation = "kubernetes.io/ingress.class"

// externalAnnotations are those of external-dns that rota obeys, without their prefix.
var externalAnnotations = []string{"hostname", "ttl", "target", "controller", "access", "ingress-hostname-source", "gateway-hostname-source"}

// externalPrefixes returns the prefixes of the annotations of external-dns, the preferred one first. Its default changed with v0.22.0.
func externalPrefixes(s *rota.KubernetesSource) []string {
	if s.AnnotationPrefix != "" {
		return []string{s.AnnotationPrefix}
	}
	return []string{"external-dns.kubernetes.io/", "external-dns.alpha.kubernetes.io/"}
}

// annotation returns the value of an annotation of rota, or else that of external-dns with the same name, and the key that has it.
func annotation(source *rota.KubernetesSource, o object, own string) (key, value string) {
	if v, ok := o.GetAnnotations()[own]; ok {
		return own, strings.TrimSpace(v)
	}
	return externalAnnotation(source, o, strings.TrimPrefix(own, ownPrefix))
}

// externalAnnotation returns the value of an annotation of external-dns, and the key that has it. Without one, the key is empty.
func externalAnnotation(source *rota.KubernetesSource, o object, name string) (key, value string) {
	for _, prefix := range externalPrefixes(source) {
		if v, ok := o.GetAnnotations()[prefix+name]; ok {
			return prefix + name, strings.TrimSpace(v)
		}
	}
	return "", ""
}

// namedForExternalDNS reports whether a Service has its names from an annotation of external-dns.
func namedForExternalDNS(source *rota.KubernetesSource, s *corev1.Service) bool {
	key, value := annotation(source, s, AnnotationHostname)
	return key != AnnotationHostname && value != ""
}

// words splits the value of an annotation.
func words(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
