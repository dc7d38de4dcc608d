package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"github.com/rota-dns/rota/internal/util/clock"
)

// informer watches one kind of object in one namespace, or in all.
type informer struct {
	cache.SharedIndexInformer

	watcher *watcher
	part    part // that cannot be translated without it
}

// part is the objects of one kind in one namespace, or in all if that is empty.
type part struct{ kind, namespace string }

// has reports whether the part contains the objects of a kind in a namespace.
func (p part) has(kind, namespace string) bool {
	return p.kind == kind && (p.namespace == namespace || p.namespace == metav1.NamespaceAll)
}

func (p part) isOfGatewayAPI() bool {
	return slices.ContainsFunc(kinds, func(k kind) bool { return k.label == p.kind && k.group == gatewayGroup })
}

// newRun makes the informers. Each needs the rights to list and to watch.
func (s *Source) newRun(ctx context.Context) *run {
	r := &run{changed: make(chan struct{}, 1), events: newEvents(ctx, s.client, s.report)}
	trim := newTrimmer(&s.options.Source)
	add := func(p part, w *watcher, example runtime.Object) cache.Store {
		if w.resync, w.report = s.options.Source.Resync, s.report; p.namespace != metav1.NamespaceAll {
			w.kind += " of namespace " + p.namespace // so that an answer for one namespace does not end the failure of another
		}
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
		r.informers = append(r.informers, informer{i, w, p})
		return i.GetStore()
	}
	nodes := s.client.Nodes()
	r.nodes = add(part{kind: nodeLabel}, &watcher{kind: "Nodes", list: lister(nodes.List), watch: nodes.Watch}, &corev1.Node{})
	for _, n := range s.namespaces() {
		for _, k := range kinds {
			switch p := (part{k.label, n}); {
			case k.label == serviceLabel:
				services, endpoints := s.client.Services(n), s.client.EndpointSlices(n)
				r.services = append(r.services, add(p, &watcher{kind: k.plural, list: lister(services.List), watch: services.Watch}, &corev1.Service{}))
				add(p, &watcher{kind: "EndpointSlices", list: lister(endpoints.List), watch: endpoints.Watch}, &discoveryv1.EndpointSlice{})
			case !k.isNeeded(&s.options.Source):
			case k.label == ingressLabel:
				ingresses := s.client.Ingresses(n)
				add(p, &watcher{kind: k.plural, list: lister(ingresses.List), watch: ingresses.Watch}, &networkingv1.Ingress{})
			case s.dynamic != nil:
				add(p, s.watcherOf(k, n), &unstructured.Unstructured{})
			}
		}
	}
	return r
}

// watcherOf returns a watcher for a kind of object that the cluster may not have. Anybody may ask whether it does, also without the right to read them.
func (s *Source) watcherOf(k kind, namespace string) *watcher {
	var client dynamic.ResourceInterface
	return &watcher{
		kind:  k.plural,
		list:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return client.List(ctx, o) },
		watch: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) { return client.Watch(ctx, o) },
		exists: func(ctx context.Context) (bool, error) {
			for _, v := range k.versions {
				if found, err := s.client.Has(ctx, k.resource(v)); found || err != nil {
					client = s.dynamic.Resource(k.resource(v)).Namespace(namespace)
					return found, err
				}
			}
			return false, nil
		},
	}
}

// unread returns the parts that were not read yet.
func (r *run) unread() map[part]bool {
	out := map[part]bool{}
	for _, i := range r.informers {
		if !i.HasSynced() {
			out[i.part] = true
		}
	}
	return out
}

// hasReadEnough reports whether the Nodes and the Services of some namespace were read, and each other request has been answered or has failed.
func (s *Source) hasReadEnough(r *run) bool {
	unread := r.unread()
	if unread[part{kind: nodeLabel}] || !slices.ContainsFunc(s.namespaces(), func(n string) bool { return !unread[part{serviceLabel, n}] }) {
		return false
	}
	return !slices.ContainsFunc(r.informers, func(i informer) bool {
		return !i.HasSynced() && !i.watcher.seemsMissing.Load() && !s.fails(i.watcher.kind)
	})
}

// awaited returns the parts that were not read yet, although no request for them has failed.
func (s *Source) awaited(r *run) map[part]bool {
	out := map[part]bool{}
	for _, i := range r.informers {
		if !i.HasSynced() && !s.fails(i.watcher.kind) {
			out[i.part] = true
		}
	}
	return out
}

// objects returns what the informers know.
func (r *run) objects() *cluster {
	c := &cluster{unread: r.unread()}
	for _, i := range r.informers {
		if !c.unread[i.part] {
			for _, o := range i.GetStore().List() {
				c.add(o)
			}
		}
	}
	return c
}

func lister[T runtime.Object](list func(context.Context, metav1.ListOptions) (T, error)) func(context.Context, metav1.ListOptions) (runtime.Object, error) {
	return func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return list(ctx, o) }
}

const (
	watchTime = time.Minute      // after which the API server ends a watch, and a new one goes on from there
	watchOver = 10 * time.Second // longer than watchTime, a watch is dead: it is ended here

	reconnectTime = 5 * time.Second // longest time between attempts to reach the API server

	discoveryTime = 5 * time.Second // after its start, an API server may not know its CRDs for a moment
	missingTime   = 5 * time.Minute // after which the cluster is asked again for kinds of objects that it did not have, if there is no resync

	// shortListTime is how long lists must have lost more than half of the objects before they are believed. Deletions that are seen by a watch
	// count at once.
	shortListTime = time.Minute
)

// watcher lists and watches one kind of object for an informer. Its functions are called one after another.
type watcher struct {
	kind   string // for people, such as Services
	list   func(context.Context, metav1.ListOptions) (runtime.Object, error)
	watch  func(context.Context, metav1.ListOptions) (watch.Interface, error)
	exists func(context.Context) (bool, error) // whether the cluster has this kind of object; nil: yes
	resync time.Duration                       // how often everything is listed again; 0: only after errors
	known  func() int                          // how many objects the informer has
	report func(w string, _ error)             // is told about each request

	seemsMissing atomic.Bool // by the first answer, which look does not believe yet

	missing    bool      // the cluster does not have this kind of object, as last seen
	listed     time.Time // when everything was listed
	shortSince time.Time // since when lists are too short to be believed
}

// listAndWatch makes client-go list and then watch. Lists by a watch have no length, and older etcd cannot make them.
type listAndWatch struct{}

// IsWatchListSemanticsUnSupported is how client-go asks for it.
func (listAndWatch) IsWatchListSemanticsUnSupported() bool { return true }

func (w *watcher) listerWatcher() cache.ListerWatcher {
	return cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{ListWithContextFunc: w.listAll, WatchFuncWithContext: w.watchOn}, listAndWatch{})
}

func (w *watcher) listAll(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	o.Limit = 0 // one answer has all, so none is a part
	all, err := untilAnswered(ctx, w, func() (runtime.Object, error) {
		if err := w.look(ctx); err != nil || w.missing {
			return &metav1.List{}, err
		}
		return w.list(ctx, o)
	})
	if err == nil {
		err = w.believe(meta.LenList(all))
	}
	w.report(w.kind, err)
	if err != nil {
		return nil, err
	}
	w.listed = time.Now()
	return all, nil
}

// look finds out whether the cluster has this kind of object.
func (w *watcher) look(ctx context.Context) error {
	if w.exists == nil {
		return nil
	}
	found, err := w.exists(ctx)
	w.seemsMissing.Store(err == nil && !found)
	if err == nil && !found && clock.Pause(ctx, discoveryTime, nil) == nil {
		found, err = w.exists(ctx)
	}
	w.missing = err == nil && !found
	return err
}

// untilAnswered repeats a request until the API server answers, if only with an error. client-go would wait up to 30 seconds between attempts, and so
// after each restart of the API server.
func untilAnswered[T any](ctx context.Context, w *watcher, request func() (T, error)) (T, error) {
	for wait := firstRetry; ; wait = min(2*wait, reconnectTime) {
		out, err := request()
		if _, answered := errors.AsType[*apierrors.StatusError](err); err == nil || answered || ctx.Err() != nil {
			return out, err
		}
		w.report(w.kind, err)
		if clock.Pause(ctx, wait, nil) != nil {
			return out, err
		}
	}
}

// believe returns an error if a list is suddenly much shorter than what is known.
func (w *watcher) believe(length int) error {
	known := w.known()
	if length >= (known+1)/2 {
		w.shortSince = time.Time{}
		return nil
	}
	if w.shortSince.IsZero() {
		w.shortSince = time.Now()
	}
	if time.Since(w.shortSince) < shortListTime {
		return fmt.Errorf("the API server lists %d %s, and there were %d: this is believed if it still says so after %v", length, w.kind, known, shortListTime)
	}
	w.shortSince = time.Time{}
	return nil
}

func (w *watcher) watchOn(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	if w.missing {
		_ = clock.Pause(ctx, cmp.Or(w.resync, missingTime), nil)
	}
	if w.missing || w.resync > 0 && time.Since(w.listed) >= w.resync {
		return nil, apierrors.NewResourceExpired("it is time to list everything again")
	}
	seconds := int64(watchTime / time.Second)
	o.TimeoutSeconds = &seconds
	events, err := untilAnswered(ctx, w, func() (watch.Interface, error) { return w.watch(ctx, o) })
	if w.exists != nil && apierrors.IsNotFound(err) {
		return nil, err // its CRD was deleted, which the next list finds out
	}
	w.report(w.kind, err)
	if err != nil {
		return nil, err
	}
	return &limitedWatch{events, time.AfterFunc(watchTime+watchOver, events.Stop)}, nil
}

// limitedWatch ends by itself, also if the API server says nothing any more.
type limitedWatch struct {
	watch.Interface
	end *time.Timer
}

// Stop ends the watch.
func (l *limitedWatch) Stop() {
	l.end.Stop()
	l.Interface.Stop()
}
