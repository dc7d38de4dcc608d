package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
)

// informer watches one kind of object in one namespace, or in all.
type informer struct {
	cache.SharedIndexInformer

	watcher *watcher
	part    part // that cannot be translated without it
}

// part is the objects of one kind in one namespace, or in all if that is empty.
type part struct{ kind, namespace string }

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
