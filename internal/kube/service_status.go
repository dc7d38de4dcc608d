package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// annotationFence is the annotation of a Lease with the text of Statuses.SetFence.
const annotationFence = "rota-dns.org/fence"

const (
	fieldManager = "rota"           // who owns the fields of the status, for people and server-side apply
	requestTime  = 10 * time.Second // limit of one request
	askOneByOne  = 8                // up to this number, Services are asked for one by one instead of with a list of all
)

// Rights that requests need, for errors.
const (
	rightToList  = "`list` for `services`"
	rightToPatch = "`patch` for `services/status`"
	rightToLease = "`get`, `create` and `update` for `leases` of the API group `coordination.k8s.io`, in namespace "
)

// Statuses reads and writes the addresses in the status of the Services of a Source. It also stores a text in a Lease, with which the writers of
// these addresses exclude each other. Its methods may be called at the same time.
type Statuses struct {
	source    *Source
	namespace string // of the Lease

	keepsIPMode atomic.Bool // the API server has shown that it stores ipMode

	mu     sync.Mutex
	newest map[rota.Name]*corev1.Service // from answers, until the informer has them; nil: the informer may have an old one
	lease  *coordinationv1.Lease         // as it was read last; nil: there is none
}

// NewStatuses returns the Statuses of a Source. The Lease is in this namespace; empty: that of the pod, or default outside of a cluster.
func NewStatuses(s *Source, namespace string) *Statuses {
	if namespace == "" && runsInPod() {
		text, _ := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace") // may be missing if the token is mounted by hand
		namespace = strings.TrimSpace(string(text))
	}
	return &Statuses{source: s, namespace: cmp.Or(namespace, metav1.NamespaceDefault), newest: map[rota.Name]*corev1.Service{}}
}

// Zone returns the domain of the services that stand for Services, such as kubernetes.
func (s *Statuses) Zone() rota.Name { return zone(&s.source.options.Source) }

// Read returns the status of those Services that exist. It uses what the Source has seen, and sends a request only for a Service that is not
// there, or whose last write was refused or got no answer.
func (s *Statuses) Read(ctx context.Context, services []rota.Name) ([]provider.KubernetesStatus, error) {
	found := make(map[rota.Name]*corev1.Service, len(services))
	missing := map[string][]rota.Name{} // by the namespace that is watched
	for _, n := range services {
		if o := s.known(n); o != nil {
			found[n] = o
		} else if namespace, _, ok := objectName(&s.source.options.Source, n); ok {
			if len(s.source.options.Source.Namespaces) == 0 {
				namespace = metav1.NamespaceAll
			}
			missing[namespace] = append(missing[namespace], n)
		}
	}
	out := make([]provider.KubernetesStatus, 0, len(services))
	for namespace, names := range missing {
		err := s.ask(ctx, namespace, names, found)
		if e, ok := errors.AsType[*RequestError](err); ok && e.Status == http.StatusForbidden && namespace != metav1.NamespaceAll {
			for _, n := range names {
				delete(found, n)
				out = append(out, provider.KubernetesStatus{Service: n, Foreign: e.Text, Advice: e.Advice})
			}
		} else if err != nil {
			return nil, err
		}
	}
	for _, n := range services {
		if o := found[n]; o != nil {
			out = append(out, s.statusOf(n, o))
		}
	}
	return out, nil
}

// known returns the newest version of a Service that was seen, or nil if the API server has to be asked.
func (s *Statuses) known(n rota.Name) *corev1.Service {
	seen := s.source.seen(n)
	s.mu.Lock()
	defer s.mu.Unlock()
	answered, ok := s.newest[n]
	switch {
	case seen == nil || !ok:
		return seen // Services that were deleted are missing in the informer only
	case answered == nil || newer(answered, seen):
		return answered
	}
	delete(s.newest, n)
	return seen
}

// seen returns the version of a Service that the informer has, or nil.
func (s *Source) seen(n rota.Name) *corev1.Service {
	s.mu.Lock()
	r := s.run
	s.mu.Unlock()
	if r == nil {
		return nil
	}
	o, _ := r.object(&s.options.Source, n).(*corev1.Service)
	return o
}

// newer reports whether a is a newer version than b.
func newer(a, b *corev1.Service) bool {
	order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion)
	return err == nil && order > 0
}

// ask adds the newest versions of Services of a watched namespace to found.
func (s *Statuses) ask(ctx context.Context, watched string, services []rota.Name, found map[rota.Name]*corev1.Service) error {
	asked := make(map[rota.Name]bool, len(services))
	for _, n := range services {
		asked[n] = true
		if namespace, name, _ := objectName(&s.source.options.Source, n); len(services) <= askOneByOne {
			if err := s.list(ctx, namespace, fields.OneTermEqualSelector(metav1.ObjectNameField, name), asked, found); err != nil {
				return err
			}
		}
	}
	if len(services) > askOneByOne {
		if err := s.list(ctx, watched, fields.Everything(), asked, found); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range services {
		if found[n] != nil {
			s.newest[n] = found[n]
		} else {
			delete(s.newest, n)
		}
	}
	return nil
}

// list asks for the Services of a namespace, and adds the asked ones to found.
func (s *Statuses) list(ctx context.Context, namespace string, which fields.Selector, asked map[rota.Name]bool, found map[rota.Name]*corev1.Service) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	all, err := s.source.client.Services(namespace).List(ctx, metav1.ListOptions{FieldSelector: which.String()})
	if err != nil {
		return requestError(err, false, rightToList)
	}
	for i := range all.Items {
		o := &all.Items[i]
		if n := serviceName(&s.source.options.Source, o.Namespace, o.Name); asked[n] {
			found[n] = trimService(o)
		}
	}
	return nil
}

func trimService(o *corev1.Service) *corev1.Service {
	trimmed, _ := newTrimmer(&rota.KubernetesSource{}).trim(o) // fails for no Service
	return trimmed.(*corev1.Service)
}

func (s *Statuses) statusOf(n rota.Name, o *corev1.Service) provider.KubernetesStatus {
	out := provider.KubernetesStatus{Service: n, Version: o.ResourceVersion, Writer: o.Annotations[AnnotationStatusBy]}
	for _, x := range o.Status.LoadBalancer.Ingress {
		if a, err := netip.ParseAddr(x.IP); err == nil {
			out.Addresses = append(out.Addresses, a.String())
		}
	}
	slices.Sort(out.Addresses)
	out.Addresses = slices.Compact(out.Addresses)
	out.Irregular = !sameIngress(o.Status.LoadBalancer.Ingress, ingress(out.Addresses, s.source.IPMode()))
	if !takes(&s.source.options.Source, o) {
		out.Foreign = "the Service does not belong to rota any more, by its type or its loadBalancerClass"
	} else if sign := otherController(o); sign != "" {
		out.Foreign = "another controller writes the status of the Service (" + sign + ")"
	} else if !s.source.mayReplace(o) {
		out.Foreign = "another controller wrote addresses into the status of the Service"
	}
	return out
}

// ingress returns the list for the status. The API server adds the ipMode VIP itself.
func ingress(addresses []string, mode rota.IPMode) []corev1.LoadBalancerIngress {
	out := make([]corev1.LoadBalancerIngress, 0, len(addresses))
	for _, a := range addresses {
		x := corev1.LoadBalancerIngress{IP: a}
		if mode == rota.IPModeProxy {
			proxy := corev1.LoadBalancerIPModeProxy
			x.IPMode = &proxy
		}
		out = append(out, x)
	}
	return out
}

// sameIngress compares two lists.
func sameIngress(a, b []corev1.LoadBalancerIngress) bool {
	return slices.EqualFunc(a, b, func(x, y corev1.LoadBalancerIngress) bool {
		for _, i := range []*corev1.LoadBalancerIngress{&x, &y} {
			if i.IPMode != nil && *i.IPMode == corev1.LoadBalancerIPModeVIP {
				i.IPMode = nil
			}
		}
		return reflect.DeepEqual(x, y)
	})
}

// statusPatch is a JSON merge patch (RFC 7396) for the subresource status. The API server refuses it if the object has another version.
type statusPatch struct {
	Metadata struct {
		ResourceVersion string            `json:"resourceVersion"`
		Annotations     map[string]string `json:"annotations"`
	} `json:"metadata"`
	Status struct {
		LoadBalancer struct {
			Ingress []corev1.LoadBalancerIngress `json:"ingress"` // always there: the patch replaces the whole list
		} `json:"loadBalancer"`
	} `json:"status"`
}

// Write replaces the status old by next. It returns ErrChanged if the Service has another version than old, or does not exist any more.
func (s *Statuses) Write(ctx context.Context, old, next provider.KubernetesStatus) error {
	if !old.Irregular && old.Writer == next.Writer && slices.Equal(old.Addresses, next.Addresses) {
		return nil
	}
	namespace, name, ok := objectName(&s.source.options.Source, old.Service)
	if !ok {
		return &RequestError{Text: old.Service.Short() + " is not a Service of this cluster"}
	}
	var p statusPatch
	p.Metadata.ResourceVersion = old.Version
	p.Metadata.Annotations = map[string]string{AnnotationStatusBy: next.Writer}
	p.Status.LoadBalancer.Ingress = ingress(next.Addresses, s.source.IPMode())
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	patch := func(dryRun ...string) (*corev1.Service, error) {
		o, err := s.source.client.Services(namespace).Patch(ctx, name, types.MergePatchType, text, metav1.PatchOptions{FieldManager: fieldManager, DryRun: dryRun}, "status")
		return o, requestError(err, true, rightToPatch)
	}
	var o *corev1.Service
	if err = s.checkIPMode(patch); err == nil {
		o, err = patch()
	}
	if e, ok := errors.AsType[*RequestError](err); ok && (e.Denied || !e.Transient) {
		s.source.event(old.Service, corev1.EventTypeWarning, "StatusNotWritten", e.Error())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest[old.Service] = nil; err == nil {
		s.newest[old.Service] = trimService(o)
	}
	return err
}

// checkIPMode returns an error if the API server would drop the ipMode Proxy of a patch, as those before Kubernetes 1.30 do. With IPVS, all nodes would
// then take the addresses for their own, so a dry run has to find it out.
func (s *Statuses) checkIPMode(patch func(dryRun ...string) (*corev1.Service, error)) error {
	if s.source.IPMode() != rota.IPModeProxy || s.keepsIPMode.Load() {
		return nil
	}
	o, err := patch(metav1.DryRunAll)
	if err != nil || len(o.Status.LoadBalancer.Ingress) == 0 {
		return err
	}
	if o.Status.LoadBalancer.Ingress[0].IPMode == nil {
		return &RequestError{
			Text:   "the API server drops `ipMode: Proxy`, and without it kube-proxy in IPVS mode cuts the nodes off from each other",
			Advice: "upgrade Kubernetes to 1.30 or newer; if kube-proxy does not use IPVS, set `ip_mode: VIP`",
		}
	}
	s.keepsIPMode.Store(true)
	return nil
}

// leaseName returns the name of the Lease with the text.
func (s *Statuses) leaseName() string { return "rota-status-" + s.source.options.Source.Name }

// Fence returns the text that SetFence stored.
func (s *Statuses) Fence(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	l, err := s.source.client.Leases(s.namespace).Get(ctx, s.leaseName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		l, err = nil, nil
	}
	if err != nil {
		return "", requestError(err, false, rightToLease+s.namespace)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease = l
	return fenceOf(l), nil
}

func fenceOf(l *coordinationv1.Lease) string {
	if l == nil {
		return ""
	}
	return l.Annotations[annotationFence]
}

// SetFence replaces the text old by next. It returns ErrChanged if somebody has changed the text since the last call of Fence.
func (s *Statuses) SetFence(ctx context.Context, old, next string) error {
	s.mu.Lock()
	l := s.lease
	s.mu.Unlock()
	if fenceOf(l) != old {
		return ErrChanged
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	leases := s.source.client.Leases(s.namespace)
	var err error
	if l == nil {
		l = &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: s.leaseName(), Annotations: map[string]string{annotationFence: next}}}
		l, err = leases.Create(ctx, l, metav1.CreateOptions{FieldManager: fieldManager})
	} else {
		l = l.DeepCopy()
		metav1.SetMetaDataAnnotation(&l.ObjectMeta, annotationFence, next)
		l, err = leases.Update(ctx, l, metav1.UpdateOptions{FieldManager: fieldManager})
	}
	if err != nil {
		return requestError(err, true, rightToLease+s.namespace)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease = l
	return nil
}
