package kube

import (
	"reflect"
	"slices"
	"strings"
	"unique"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rota-dns/rota/internal/rota"
)

// maxAnnotation limits how long the value of an annotation may be, in bytes. Kubernetes allows 256 KiB for all of an object.
const maxAnnotation = 4 << 10

// trimmer returns copies of objects with only the fields that translate needs, so that the memory for a large cluster stays small.
type trimmer struct {
	annotations, prefixes, labels []string // that are kept
}

// Signs of other controllers that write the status of Services.
const (
	cloudFinalizer = "service.kubernetes.io/load-balancer-cleanup" // cloud controllers, and ServiceLB of k3s
	oldK3sSign     = "svccontroller.k3s.cattle.io/daemonset"       // a finalizer of older ServiceLB
	metalLBSign    = "metallb.io/ip-allocated-from-pool"           // an annotation
	oldMetalLBSign = "metallb.universe.tf/ip-allocated-from-pool"  // of older MetalLB
)

// autoscalerTaint is on nodes that the cluster autoscaler is about to delete.
const autoscalerTaint = "ToBeDeletedByClusterAutoscaler"

func newTrimmer(s *rota.KubernetesSource) *trimmer {
	by := selectorsOf(s)
	return &trimmer{
		annotations: slices.Concat([]string{metalLBSign, oldMetalLBSign, ingressClassAnnotation, rota.K8gbGeotag, k8gbStrategy},
			s.AddressAnnotations, keysOf(by.annotations)),
		prefixes: externalPrefixes(s),
		labels:   slices.Concat(keysOf(by.labels), keysOf(by.gateways), gatewayNameLabels),
	}
}

// trim is a cache.TransformFunc.
func (t *trimmer) trim(obj any) (any, error) {
	switch o := obj.(type) {
	case *corev1.Service:
		s := &corev1.Service{ObjectMeta: t.meta(&o.ObjectMeta, t.labels...)}
		if overwritten(o) {
			delete(s.Annotations, AnnotationStatusBy)
		}
		s.Finalizers = slices.DeleteFunc(slices.Clone(o.Finalizers), func(f string) bool { return f != cloudFinalizer && f != oldK3sSign })
		s.Spec = corev1.ServiceSpec{
			Type: o.Spec.Type, LoadBalancerClass: o.Spec.LoadBalancerClass, ClusterIP: o.Spec.ClusterIP, IPFamilies: o.Spec.IPFamilies,
			ExternalTrafficPolicy: o.Spec.ExternalTrafficPolicy, HealthCheckNodePort: o.Spec.HealthCheckNodePort, Selector: o.Spec.Selector,
			//lint:ignore SA1019 manifests still have loadBalancerIP
			LoadBalancerIP: o.Spec.LoadBalancerIP, ExternalIPs: o.Spec.ExternalIPs,
		}
		for _, p := range o.Spec.Ports {
			p.AppProtocol = nil
			s.Spec.Ports = append(s.Spec.Ports, p)
		}
		s.Status.LoadBalancer = o.Status.LoadBalancer
		return s, nil
	case *discoveryv1.EndpointSlice:
		return t.slice(o), nil
	case *corev1.Node:
		return t.node(o), nil
	case *networkingv1.Ingress:
		i := &networkingv1.Ingress{ObjectMeta: t.meta(&o.ObjectMeta, t.labels...), Spec: o.Spec}
		for _, x := range o.Status.LoadBalancer.Ingress {
			i.Status.LoadBalancer.Ingress = append(i.Status.LoadBalancer.Ingress, networkingv1.IngressLoadBalancerIngress{IP: x.IP, Hostname: x.Hostname})
		}
		return i, nil
	case *unstructured.Unstructured:
		return t.custom(o), nil
	}
	return obj, nil // a tombstone, whose object is trimmed already
}

// custom trims an object of a CRD. The API server has checked the types of its fields by the schema there. An object that has others all the same gets
// no names.
func (t *trimmer) custom(o *unstructured.Unstructured) any {
	read := func(to any, meta *metav1.ObjectMeta) bool {
		err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, to)
		*meta = t.meta(meta, t.labels...)
		return err == nil
	}
	switch strings.ToLower(o.GetKind()) {
	case gatewayLabel:
		g := &gateway{}
		if !read(g, &g.ObjectMeta) {
			g.Spec.Listeners = nil
		}
		return g
	case listenerSetLabel:
		s := &listenerSet{}
		if !read(s, &s.ObjectMeta) {
			s.Spec.Listeners = nil
		}
		s.Spec.ParentRef.setDefaults(s.Namespace)
		return s
	case dnsEndpointLabel:
		d := &dnsEndpoint{}
		if !read(d, &d.ObjectMeta) {
			d.Spec.Endpoints = nil
		}
		return d
	}
	r := &gatewayRoute{}
	if !read(r, &r.ObjectMeta) {
		r.Spec.ParentRefs = nil
	}
	r.Generation = o.GetGeneration()
	for i := range r.Spec.ParentRefs {
		r.Spec.ParentRefs[i].setDefaults(r.Namespace)
	}
	for i := range r.Status.Parents {
		r.Status.Parents[i].ParentRef.setDefaults(r.Namespace)
	}
	return r
}

func (t *trimmer) meta(o *metav1.ObjectMeta, labels ...string) metav1.ObjectMeta {
	m := metav1.ObjectMeta{
		Name: o.Name, Namespace: unique.Make(o.Namespace).Value(), UID: o.UID, ResourceVersion: o.ResourceVersion,
		CreationTimestamp: o.CreationTimestamp, DeletionTimestamp: o.DeletionTimestamp,
	}
	for k, v := range o.Annotations {
		external := slices.ContainsFunc(t.prefixes, func(p string) bool { return strings.HasPrefix(k, p) })
		if external || looksOwn(k) || slices.Contains(t.annotations, k) {
			if m.Annotations == nil {
				m.Annotations = map[string]string{}
			}
			m.Annotations[k] = v[:min(len(v), maxAnnotation+1)] // one byte more than allowed, so that it is refused
		}
	}
	for _, l := range labels {
		if v, ok := o.Labels[l]; ok {
			if m.Labels == nil {
				m.Labels = map[string]string{}
			}
			m.Labels[l] = v
		}
	}
	return m
}

// byController is the label value of slices that Kubernetes makes itself, from the selector of a Service.
const byController = "endpointslice-controller.k8s.io"

func (t *trimmer) slice(o *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	s := &discoveryv1.EndpointSlice{ObjectMeta: t.meta(&o.ObjectMeta, discoveryv1.LabelServiceName), AddressType: o.AddressType, Ports: o.Ports}
	_, headless := o.Labels[corev1.IsHeadlessService]
	pods := headless || o.Labels[discoveryv1.LabelManagedBy] != byController // their own addresses may be published
	s.Endpoints = make([]discoveryv1.Endpoint, len(o.Endpoints))
	for i := range o.Endpoints {
		from, to := &o.Endpoints[i], &s.Endpoints[i]
		to.Conditions = discoveryv1.EndpointConditions{Ready: shared(from.Conditions.Ready), Terminating: shared(from.Conditions.Terminating)}
		if from.NodeName != nil {
			n := unique.Make(*from.NodeName).Value()
			to.NodeName = &n
		}
		if pods {
			to.Addresses, to.Hostname = from.Addresses, from.Hostname
			if from.TargetRef != nil {
				to.TargetRef = &corev1.ObjectReference{Name: from.TargetRef.Name, UID: from.TargetRef.UID}
			}
		}
	}
	return s
}

var yes, no = true, false

// shared returns an equal pointer that all objects share.
func shared(b *bool) *bool {
	switch {
	case b == nil:
		return nil
	case *b:
		return &yes
	}
	return &no
}

// Labels of control-plane nodes.
const (
	controlPlaneLabel    = "node-role.kubernetes.io/control-plane"
	oldControlPlaneLabel = "node-role.kubernetes.io/master"
)

func (t *trimmer) node(o *corev1.Node) *corev1.Node {
	n := &corev1.Node{ObjectMeta: t.meta(&o.ObjectMeta)}
	n.Labels, n.Spec.Unschedulable = o.Labels, o.Spec.Unschedulable // a Service may select by any label
	for _, x := range o.Spec.Taints {
		if x.Key == autoscalerTaint {
			n.Spec.Taints = []corev1.Taint{{Key: x.Key}}
		}
	}
	for _, c := range o.Status.Conditions {
		if c.Type == corev1.NodeReady {
			n.Status.Conditions = []corev1.NodeCondition{{Type: c.Type, Status: c.Status}} // without the time of the heartbeat
		}
	}
	n.Status.Addresses = slices.Clone(o.Status.Addresses)
	return n
}

// equal reports whether two versions of a trimmed object say the same to translate.
func equal(a, b any) bool {
	copied := reflect.New(reflect.TypeOf(b).Elem())
	copied.Elem().Set(reflect.ValueOf(b).Elem())
	other := copied.Interface().(metav1.Object)
	other.SetResourceVersion(a.(metav1.Object).GetResourceVersion())
	return reflect.DeepEqual(a, other)
}
