// Package kubetest is an API server of Kubernetes in memory, for tests in virtual time. Its clients implement kube.API.
//
// It has resource versions, conflicts and watches like the real server; a test of package kube compares the two. It has no defaults, no validation, no
// rights and no selectors but the name, and it treats a status as a part of its object.
package kubetest

import (
	"errors"
	"reflect"
	"strconv"
	"sync"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
)

// Object is a pointer to an object of Kubernetes, such as *corev1.Service.
type Object interface {
	runtime.Object
	metav1.Object
}

// maxHistory limits the changes that are kept of each resource, since a Lease changes every few seconds.
const maxHistory = 1000

// Server has the objects. It needs no cleanup: only watches have goroutines, which end with their contexts.
type Server struct {
	mu      sync.Mutex // also guards the stores and the clients
	version int        // of the last change
	stores  map[string]*store
	changed chan struct{} // closed and replaced when an object or a client changes
}

// store has the objects of one resource. They are replaced and never modified.
type store struct {
	objects   map[string]Object // by NAMESPACE/NAME
	history   []change
	compacted int // history has all changes after this version
}

type change struct {
	version int
	typ     watch.EventType
	object  Object
}

// NewServer returns a server with some objects. Call it in the synctest bubble that uses it.
func NewServer(objects ...Object) *Server {
	s := &Server{version: 1, stores: map[string]*store{}, changed: make(chan struct{})}
	for _, o := range objects {
		s.Put(o)
	}
	return s
}

// Put creates or replaces an object, whatever its version is.
func (s *Server) Put(o Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(o)
}

// Delete deletes an object of a resource such as "leases", and reports whether it was there.
func (s *Server) Delete(resource, namespace, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, found := s.store(resource).objects[namespace+"/"+name]
	if found {
		delete(s.store(resource).objects, key(old))
		s.record(watch.Deleted, clone(old))
	}
	return found
}

// Compact forgets all changes, so that a client that has missed one must list again.
func (s *Server) Compact() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.stores {
		st.forget(len(st.history))
	}
}

// forget drops the n oldest changes.
func (st *store) forget(n int) {
	if n > 0 {
		st.compacted = st.history[n-1].version
		clear(st.history[:n]) // otherwise the array keeps the objects in memory
		st.history = st.history[n:]
	}
}

func (s *Server) store(resource string) *store {
	if s.stores[resource] == nil {
		s.stores[resource] = &store{objects: map[string]Object{}}
	}
	return s.stores[resource]
}

// put stores a copy of an object and returns that. A write that changes nothing makes no new version.
func (s *Server) put(o Object) Object {
	o = clone(o)
	all, typ := s.store(resourceOf(o)).objects, watch.Added
	if old, found := all[key(o)]; found {
		o.SetUID(old.GetUID())
		o.SetResourceVersion(old.GetResourceVersion())
		if equality.Semantic.DeepEqual(old, o) {
			return old
		}
		typ = watch.Modified
	} else {
		o.SetUID(types.UID("uid-" + strconv.Itoa(s.version)))
	}
	all[key(o)] = o
	s.record(typ, o)
	return o
}

// record gives an object the next version, and tells the watches.
func (s *Server) record(typ watch.EventType, o Object) {
	s.version++
	o.SetResourceVersion(strconv.Itoa(s.version))
	st := s.store(resourceOf(o))
	st.history = append(st.history, change{s.version, typ, o})
	st.forget(len(st.history) - maxHistory)
	s.wake()
}

func (s *Server) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// checkUpdate returns why an object may not replace the stored one.
func (s *Server) checkUpdate(o Object) error {
	r := schema.GroupResource{Resource: resourceOf(o)}
	old, found := s.store(r.Resource).objects[key(o)]
	isLease := r.Resource == "leases" // an update can create one, but cannot replace one without its version
	switch version := o.GetResourceVersion(); {
	case !found && !isLease:
		return apierrors.NewNotFound(r, o.GetName())
	case o.GetUID() != "" && (!found || o.GetUID() != old.GetUID()):
		return apierrors.NewConflict(r, o.GetName(), errors.New("precondition failed: UID"))
	case found && version == "" && isLease:
		return apierrors.NewInvalid(schema.GroupKind{Kind: "Lease"}, o.GetName(), nil)
	case found && version != "" && version != old.GetResourceVersion():
		return apierrors.NewConflict(r, o.GetName(), errors.New("the object has been modified"))
	}
	return nil
}

func key(o Object) string { return o.GetNamespace() + "/" + o.GetName() }

func clone[T Object](o T) T { return o.DeepCopyObject().(T) }

// resourceOf returns the name that an object's type has in URLs, such as "configmaps".
func resourceOf(o Object) string {
	plural, _ := meta.UnsafeGuessKindToResource(schema.GroupVersionKind{Kind: reflect.TypeOf(o).Elem().Name()})
	return plural.Resource
}
