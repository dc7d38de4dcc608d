package kube

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	collectTime = 100 * time.Millisecond // changes within this time are applied together; longer in a large cluster:
	maxShare    = 5                      // at most a fifth of the time is spent on translating
	firstRetry  = time.Second            // after Apply has failed; doubled each time
	lastRetry   = 30 * time.Second
)

// run is what a Source has while Run runs.
type run struct {
	services, slices, nodes, ingresses, gateways, routes []cache.SharedIndexInformer // one for each namespace that is watched

	changed chan struct{} // gets a value after a change
	ipvs    bool
	events  *events
	log     *slog.Logger

	mu    sync.Mutex
	names map[rota.Name]rota.Name // of the DNS names, the services they belong to
}

// object returns the Service that a service stands for, or nil.
func (r *run) object(source *rota.KubernetesSource, n rota.Name) runtime.Object {
	r.mu.Lock()
	if of, ok := r.names[n]; ok {
		n = of
	}
	r.mu.Unlock()
	namespace, name, ok := objectName(source, n)
	if !ok {
		return nil
	}
	for _, i := range r.services {
		if o, found, err := i.GetStore().GetByKey(namespace + "/" + name); err == nil && found {
			return o.(*corev1.Service)
		}
	}
	return nil
}

// setNames notes which DNS names belong to which services.
func (r *run) setNames(all []rota.Service) {
	names := map[rota.Name]rota.Name{}
	for i := range all {
		if all[i].SameAs != "" {
			names[all[i].Name] = all[i].SameAs
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = names
}

// Run watches the cluster and applies what it finds until ctx ends. Only the leader runs it. It retries for ever after errors, which Status
// returns.
func (s *Source) Run(ctx context.Context, log *slog.Logger) error {
	ctx, cancel := context.WithCancel(klog.NewContext(ctx, klog.Logger{})) // client-go logs nothing: s.report does
	var informers sync.WaitGroup
	defer informers.Wait()
	defer cancel()
	r := s.newRun(ctx)
	r.log = log.With("source", s.options.Source.Name)
	s.setRun(r)
	defer s.setRun(nil)
	defer r.events.stop()
	var synced []cache.InformerSynced
	for _, all := range [][]cache.SharedIndexInformer{r.services, r.slices, r.nodes, r.ingresses, r.gateways, r.routes} {
		for _, i := range all {
			informers.Go(func() { i.RunWithContext(ctx) })
		}
	}
	for _, all := range [][]cache.SharedIndexInformer{r.services, r.slices, r.nodes} {
		for _, i := range all {
			synced = append(synced, i.HasSynced)
		}
	}
	if !cache.WaitForCacheSync(ctx.Done(), synced...) || !s.readProxyMode(ctx, r) {
		return ctx.Err()
	}
	s.setSynced()
	return s.follow(ctx, r)
}

// follow applies the state of the cluster, and again after each change.
func (s *Source) follow(ctx context.Context, r *run) error {
	var resync <-chan time.Time
	if d := s.options.Source.Resync; d > 0 {
		t := time.NewTicker(d)
		defer t.Stop()
		resync = t.C
	}
	before := s.options.Before()
	wait := firstRetry
	for {
		began := time.Now()
		now, err := s.apply(ctx, r, before)
		took := time.Since(began)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var again <-chan time.Time
		if err == nil {
			before, wait = now, firstRetry
		} else {
			r.log.Warn("changes of a Kubernetes cluster are not applied yet", "err", err, "again_in", wait)
			again = time.After(wait)
			wait = min(2*wait, lastRetry)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.changed:
			if !sleep(ctx, max(collectTime, (maxShare-1)*took)) {
				return ctx.Err()
			}
			if again != nil && !sleepUntil(ctx, again) { // changes do not make failures more frequent
				return ctx.Err()
			}
		case <-again:
		case <-resync:
			s.readProxyMode(ctx, r)
			before = s.options.Before()
		}
		if err != nil {
			before = s.options.Before() // a part may have been applied
		}
	}
}

func sleep(ctx context.Context, d time.Duration) bool { return sleepUntil(ctx, time.After(d)) }

func sleepUntil(ctx context.Context, t <-chan time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-t:
		return true
	}
}

// apply translates the objects of the cluster and applies the differences to before. It returns the services as they are now.
func (s *Source) apply(ctx context.Context, r *run, before []rota.Service) ([]rota.Service, error) {
	c := &cluster{
		services: objects[*corev1.Service](r.services), slices: objects[*discoveryv1.EndpointSlice](r.slices), nodes: objects[*corev1.Node](r.nodes),
		inside: s.inside, ipvs: r.ipvs,
	}
	if c.noIngresses = !allSynced(r.ingresses); !c.noIngresses {
		c.ingresses = objects[*networkingv1.Ingress](r.ingresses)
	}
	if c.noGateways = !allSynced(r.gateways) || !allSynced(r.routes); !c.noGateways {
		c.gateways, c.routes = objects[*gateway](r.gateways), objects[*httpRoute](r.routes)
	}
	now, notices := translate(&s.options.Source, s.options.ParseCheck, c, before)
	warnings := 0
	for _, n := range notices {
		if !n.normal {
			warnings++
		}
	}
	s.count(len(now), len(c.nodes), warnings)
	r.setNames(now)
	r.events.tell(notices)
	for _, d := range rota.Differences(s.options.Source.Name, before, now) {
		if err := s.options.Apply(ctx, d); err != nil {
			return nil, err
		}
	}
	return now, nil
}

// allSynced reports whether informers have read everything.
func allSynced(informers []cache.SharedIndexInformer) bool {
	return !slices.ContainsFunc(informers, func(i cache.SharedIndexInformer) bool { return !i.HasSynced() })
}

// objects returns what informers know.
func objects[T any](informers []cache.SharedIndexInformer) []T {
	var out []T
	for _, i := range informers {
		for _, o := range i.GetStore().List() {
			out = append(out, o.(T))
		}
	}
	return out
}

// newRun makes the informers. They need the right to list and watch Services, EndpointSlices and Nodes, and for names of Ingresses and Gateways also these.
func (s *Source) newRun(ctx context.Context) *run {
	r := &run{changed: make(chan struct{}, 1), events: newEvents(ctx, s.client, s.report)}
	trim := newTrimmer(s.options.Source.AddressAnnotations)
	add := func(to *[]cache.SharedIndexInformer, w *watcher, example runtime.Object) {
		w.resync, w.report = s.options.Source.Resync, s.report
		i := cache.NewSharedIndexInformer(w.listerWatcher(), example, 0, nil)
		w.known = func() int { return len(i.GetStore().ListKeys()) }
		must(i.SetTransform(trim.trim))
		must(i.SetWatchErrorHandlerWithContext(func(context.Context, *cache.Reflector, error) {})) // the watcher has reported it
		_, err := i.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: func(any) { r.wake() }, DeleteFunc: func(any) { r.wake() },
			UpdateFunc: func(old, now any) {
				if !equal(old, now) {
					r.wake()
				}
			},
		})
		must(err)
		*to = append(*to, i)
	}
	nodes := s.client.Nodes()
	add(&r.nodes, &watcher{kind: "Nodes", list: lister(nodes.List), watch: nodes.Watch}, &corev1.Node{})
	for _, n := range s.namespaces() {
		of := "" // so that an answer for one namespace does not end the failure of another
		if n != metav1.NamespaceAll {
			of = " of namespace " + n
		}
		services, endpoints, ingresses := s.client.Services(n), s.client.EndpointSlices(n), s.client.Ingresses(n)
		add(&r.services, &watcher{kind: "Services" + of, list: lister(services.List), watch: services.Watch}, &corev1.Service{})
		add(&r.slices, &watcher{kind: "EndpointSlices" + of, list: lister(endpoints.List), watch: endpoints.Watch}, &discoveryv1.EndpointSlice{})
		if len(s.options.Source.Hostnames) > 0 {
			add(&r.ingresses, &watcher{kind: ingressKind + of, list: lister(ingresses.List), watch: ingresses.Watch}, &networkingv1.Ingress{})
			if s.dynamic != nil {
				add(&r.gateways, s.watcherOf(gatewayKind+of, gatewayResource, n), &unstructured.Unstructured{})
				add(&r.routes, s.watcherOf(routeKind+of, routeResource, n), &unstructured.Unstructured{})
			}
		}
	}
	return r
}

// watcherOf returns a watcher for a kind of object that the cluster may not have. Anybody may ask whether it does, also without the right to read them.
func (s *Source) watcherOf(kind string, r schema.GroupVersionResource, namespace string) *watcher {
	client := s.dynamic.Resource(r).Namespace(namespace)
	return &watcher{kind: kind, list: lister(client.List), watch: client.Watch, exists: func(ctx context.Context) (bool, error) { return s.client.Has(ctx, r) }}
}

// namespaces returns the namespaces whose Services count.
func (s *Source) namespaces() []string {
	if len(s.options.Source.Namespaces) == 0 {
		return []string{metav1.NamespaceAll}
	}
	return s.options.Source.Namespaces
}

// must panics after an error that only a mistake in this package can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func lister[T runtime.Object](list func(context.Context, metav1.ListOptions) (T, error)) func(context.Context, metav1.ListOptions) (runtime.Object, error) {
	return func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return list(ctx, o) }
}

func (r *run) wake() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

var ipvsMode = regexp.MustCompile(`(?m)^mode:\s*["']?ipvs\b`)

// readProxyMode finds out whether kube-proxy runs in IPVS mode, where nodes would take published addresses of others for their own. Where its
// ConfigMap does not exist or may not be read, it does not. It returns false if ctx ended.
func (s *Source) readProxyMode(ctx context.Context, r *run) bool {
	if s.options.Source.IPMode != rota.IPModeAuto {
		return true
	}
	for wait := firstRetry; ; wait = min(2*wait, lastRetry) {
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		m, err := s.client.ConfigMaps(metav1.NamespaceSystem).Get(limited, "kube-proxy", metav1.GetOptions{})
		cancel()
		switch {
		case err == nil:
			r.ipvs = ipvsMode.MatchString(m.Data["config.conf"])
			s.setIPVS(r.ipvs)
			s.report(proxyKind, nil)
			return true
		case apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err):
			s.report(proxyKind, nil)
			return true
		}
		s.report(proxyKind, err)
		if !sleep(ctx, wait) {
			return false
		}
	}
}

// runsInPod reports whether this process runs in a cluster.
func runsInPod() bool { return os.Getenv("KUBERNETES_SERVICE_HOST") != "" }

// report notes the result of a request for a kind of object. It logs when requests begin to fail, fail for another reason, and work again.
func (s *Source) report(kind string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil || errors.Is(err, context.Canceled) { // Run ends
		return
	}
	defer s.connect()
	before, failed := s.failing[kind]
	if err == nil {
		if delete(s.failing, kind); failed {
			s.run.log.Info("requests to a Kubernetes cluster work again", "kind", kind)
		}
		return
	}
	s.failing[kind] = apierrors.ReasonForError(err)
	s.status.Errors++
	s.status.Error, s.status.ErrorAt = fmt.Sprintf("%s: %v", kind, err), time.Now()
	if !failed || before != s.failing[kind] {
		s.run.log.Warn("requests to a Kubernetes cluster fail", "kind", kind, "err", err)
	}
}

// CheckAccess returns an error if this process cannot list the objects without which Run finds nothing.
func (s *Source) CheckAccess(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	one := metav1.ListOptions{Limit: 1}
	if _, err := s.client.Nodes().List(ctx, one); err != nil {
		return requestError(err, false, "`list` for `nodes`")
	}
	for _, n := range s.namespaces() {
		if _, err := s.client.Services(n).List(ctx, one); err != nil {
			return requestError(err, false, rightToList)
		}
		if _, err := s.client.EndpointSlices(n).List(ctx, one); err != nil {
			return requestError(err, false, "`list` for `endpointslices`")
		}
	}
	return nil
}
