package kubetest

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
)

// watcher sends the changes of a store to a client.
type watcher struct {
	client   *Client
	store    *store
	selects  func(Object) bool
	version  int // the client has the changes up to this one
	refusals int // of the client when the watch began
	events   chan watch.Event
	stop     context.CancelFunc
}

func (w *watcher) Stop() { w.stop() }

func (w *watcher) ResultChan() <-chan watch.Event { return w.events }

func (w *watcher) run(ctx context.Context, seconds *int64) {
	defer close(w.events)
	var timeout <-chan time.Time
	if seconds != nil {
		timeout = time.After(time.Duration(*seconds) * time.Second)
	}
	for s := w.client.Server; ; {
		s.mu.Lock()
		connection, broken, changed := w.client.connection, w.client.refusals != w.refusals, s.changed
		event, version := w.next()
		s.mu.Unlock()
		if broken || connection == Refused {
			return
		}
		events, ended := w.events, timeout
		if connection != Connected { // the client does not learn of the end either
			events, ended = nil, nil
		}
		if event.Type == "" {
			events = nil
		}
		select {
		case events <- event:
			if w.version = version; event.Type == watch.Error {
				return
			}
		case <-changed:
		case <-ended:
			return
		case <-ctx.Done():
			return
		}
	}
}

// next returns the first event that the client lacks, if any, and its version.
func (w *watcher) next() (watch.Event, int) {
	if w.version < w.store.compacted {
		return watch.Event{Type: watch.Error, Object: &apierrors.NewResourceExpired("too old resource version").ErrStatus}, w.version
	}
	for _, c := range w.store.history {
		if c.version > w.version && w.selects(c.object) {
			return watch.Event{Type: c.typ, Object: clone(c.object)}, c.version
		}
		w.version = max(w.version, c.version)
	}
	return watch.Event{}, w.version
}
