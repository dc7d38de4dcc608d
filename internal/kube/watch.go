package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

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
	if err == nil && !found && sleep(ctx, discoveryTime) {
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
		if !sleep(ctx, wait) {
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
		sleep(ctx, cmp.Or(w.resync, missingTime))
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
