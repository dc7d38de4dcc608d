package kube

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/rest"

	"github.com/rota-dns/rota/internal/util/text"
)

// API reads and writes the kinds of objects that rota needs. client-go's Clientset does this too, but has all kinds, which doubles the size of the
// program. Package kubetest has a fake.
type API interface {
	ConfigMaps(namespace string) Objects[*corev1.ConfigMap, *corev1.ConfigMapList]
	Events(namespace string) Objects[*corev1.Event, *corev1.EventList]
	Nodes() Objects[*corev1.Node, *corev1.NodeList]
	Services(namespace string) Objects[*corev1.Service, *corev1.ServiceList]
	EndpointSlices(namespace string) Objects[*discoveryv1.EndpointSlice, *discoveryv1.EndpointSliceList]
	Ingresses(namespace string) Objects[*networkingv1.Ingress, *networkingv1.IngressList]
	Leases(namespace string) Objects[*coordinationv1.Lease, *coordinationv1.LeaseList]

	// Has reports whether the cluster has a kind of object.
	Has(context.Context, schema.GroupVersionResource) (bool, error)
}

// Objects reads and writes objects of one kind in one namespace, or in all of them. L is a list of T.
// It is an alias, so that kubetest can implement API without importing this package.
type Objects[T, L any] = interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (T, error)
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
	Create(context.Context, T, metav1.CreateOptions) (T, error)
	Update(context.Context, T, metav1.UpdateOptions) (T, error)
	Patch(ctx context.Context, name string, t types.PatchType, patch []byte, o metav1.PatchOptions, subresources ...string) (T, error)
}

// server is the API of a real API server.
type server struct{ core, discovery, networking, coordination rest.Interface }

// newServer returns the API of a server. It opens no connection.
func newServer(c *rest.Config, client *http.Client) (*server, error) {
	codecs := serializer.NewCodecFactory(objectTypes()).WithoutConversion()
	var err error
	of := func(v schema.GroupVersion) rest.Interface {
		group := *c
		group.GroupVersion, group.NegotiatedSerializer, group.APIPath = &v, codecs, "/apis"
		if v.Group == corev1.GroupName {
			group.APIPath = "/api"
		}
		r, failed := rest.RESTClientForConfigAndClient(&group, client)
		if failed != nil {
			err = failed
		}
		return r
	}
	s := &server{of(corev1.SchemeGroupVersion), of(discoveryv1.SchemeGroupVersion), of(networkingv1.SchemeGroupVersion), of(coordinationv1.SchemeGroupVersion)}
	return s, err
}

// objectTypes returns the types of the objects of an API, and of the answers about them.
func objectTypes() *runtime.Scheme {
	s := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{corev1.AddToScheme, discoveryv1.AddToScheme, networkingv1.AddToScheme, coordinationv1.AddToScheme} {
		must(add(s))
	}
	return s
}

// typed returns a client for one kind of object. It uses Protocol Buffers like client-go, which take the API server less time than JSON.
func typed[T interface {
	runtime.Object
	metav1.Object
}, L runtime.Object](r rest.Interface, resource, namespace string, object func() T, list func() L) Objects[T, L] {
	return gentype.NewClientWithList(resource, r, metav1.ParameterCodec, namespace, object, list, gentype.PrefersProtobuf[T]())
}

func (s *server) ConfigMaps(namespace string) Objects[*corev1.ConfigMap, *corev1.ConfigMapList] {
	return typed(s.core, "configmaps", namespace, func() *corev1.ConfigMap { return new(corev1.ConfigMap) }, func() *corev1.ConfigMapList { return new(corev1.ConfigMapList) })
}

func (s *server) Events(namespace string) Objects[*corev1.Event, *corev1.EventList] {
	return typed(s.core, "events", namespace, func() *corev1.Event { return new(corev1.Event) }, func() *corev1.EventList { return new(corev1.EventList) })
}

func (s *server) Nodes() Objects[*corev1.Node, *corev1.NodeList] {
	return typed(s.core, "nodes", "", func() *corev1.Node { return new(corev1.Node) }, func() *corev1.NodeList { return new(corev1.NodeList) })
}

func (s *server) Services(namespace string) Objects[*corev1.Service, *corev1.ServiceList] {
	return typed(s.core, "services", namespace, func() *corev1.Service { return new(corev1.Service) }, func() *corev1.ServiceList { return new(corev1.ServiceList) })
}

func (s *server) EndpointSlices(namespace string) Objects[*discoveryv1.EndpointSlice, *discoveryv1.EndpointSliceList] {
	return typed(s.discovery, "endpointslices", namespace, func() *discoveryv1.EndpointSlice { return new(discoveryv1.EndpointSlice) }, func() *discoveryv1.EndpointSliceList { return new(discoveryv1.EndpointSliceList) })
}

func (s *server) Ingresses(namespace string) Objects[*networkingv1.Ingress, *networkingv1.IngressList] {
	return typed(s.networking, "ingresses", namespace, func() *networkingv1.Ingress { return new(networkingv1.Ingress) }, func() *networkingv1.IngressList { return new(networkingv1.IngressList) })
}

func (s *server) Leases(namespace string) Objects[*coordinationv1.Lease, *coordinationv1.LeaseList] {
	return typed(s.coordination, "leases", namespace, func() *coordinationv1.Lease { return new(coordinationv1.Lease) }, func() *coordinationv1.LeaseList { return new(coordinationv1.LeaseList) })
}

func (s *server) Has(ctx context.Context, r schema.GroupVersionResource) (bool, error) {
	var all metav1.APIResourceList
	err := s.core.Get().AbsPath("/apis", r.Group, r.Version).Do(ctx).Into(&all)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && slices.ContainsFunc(all.APIResources, func(x metav1.APIResource) bool { return x.Name == r.Resource }), err
}

// RequestError explains why a request to the API server failed.
type RequestError struct {
	Status    int           // of HTTP; 0: no answer
	Denied    bool          // the account lacks a right
	Transient bool          // it may work later without help
	InDoubt   bool          // the request may have been carried out, or may still be
	After     time.Duration // how long the API server wants no further request
	Text      string
	Advice    string
}

// Error returns the text and the advice.
func (e *RequestError) Error() string {
	if e.Advice == "" {
		return e.Text
	}
	return e.Text + "; " + e.Advice
}

// requestError returns nil, ErrChanged or a *RequestError for an error of client-go. writes is true for requests that change something; right is what
// they need.
func requestError(err error, writes bool, right string) error {
	if err == nil {
		return nil
	}
	if writes && (apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err)) {
		return ErrChanged
	}
	e := &RequestError{Text: text.CleanReason("%v", err)}
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		e.Transient, e.InDoubt, e.Advice = true, writes, "check that the API server can be reached from here"
		if errors.Is(err, context.DeadlineExceeded) {
			e.Text = "the API server did not answer in time"
		}
		return e
	}
	e.Status = int(status.Status().Code)
	if seconds, ok := apierrors.SuggestsClientDelay(err); ok {
		e.After = time.Duration(seconds) * time.Second
	}
	switch {
	case e.Status == http.StatusUnauthorized:
		e.Denied, e.Transient, e.Advice = true, true, "check the token or certificate with which rota logs in; just after a restart of the API server this may be over soon"
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), " cannot "): // otherwise an admission controller refuses this object
		e.Denied, e.Transient = true, true
		e.Advice = "add the right " + right + " to the role of rota's account; just after a restart of the API server this may be over soon"
	case e.Status == http.StatusTooManyRequests:
		e.Transient, e.Advice = true, "the API server has too much to do"
	case e.Status >= 500 || apierrors.IsTimeout(err):
		e.Transient, e.InDoubt, e.Advice = true, writes, "see the log of the API server"
	default:
		e.Advice = "see who refuses it: the API server, or an admission controller of the cluster"
	}
	return e
}

// ErrChanged means that an object has changed since it was read, so nothing was written.
var ErrChanged = errors.New("the object has changed since it was read")
