package kubetest

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
)

// Objects is the same type as kube.Objects. The tests of package kube import this package, so it cannot import that one.
type Objects[T, L any] = interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (T, error)
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
	Create(context.Context, T, metav1.CreateOptions) (T, error)
	Update(context.Context, T, metav1.UpdateOptions) (T, error)
	Patch(ctx context.Context, name string, t types.PatchType, patch []byte, o metav1.PatchOptions, subresources ...string) (T, error)
}

type objects[T Object, L interface {
	runtime.Object
	metav1.ListInterface
}] struct {
	client    *Client
	namespace string // empty: all
}

// empty returns a pointer of the type P to a zero value.
func empty[P any]() P { return reflect.New(reflect.TypeFor[P]().Elem()).Interface().(P) }

func (x objects[T, L]) resource() schema.GroupResource {
	return schema.GroupResource{Resource: resourceOf(empty[T]())}
}

// do sends a request, and carries it out with the server locked.
func (x objects[T, L]) do(ctx context.Context, verb string, f func(*store) error) error {
	s, resource := x.client.Server, x.resource().Resource
	if err := x.client.send(ctx, Request{verb, resource, x.namespace}); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return f(s.store(resource))
}

// doOne is do for one object. stored is nil if there is none. Like client-go, it returns an empty object with an error.
func (x objects[T, L]) doOne(ctx context.Context, verb, name string, f func(stored Object) (Object, error)) (T, error) {
	out := empty[T]()
	err := x.do(ctx, verb, func(st *store) error {
		o, err := f(st.objects[x.namespace+"/"+name])
		if err == nil {
			out = clone(o).(T)
		}
		return err
	})
	return out, err
}

func (x objects[T, L]) inNamespace(o T) T {
	o = clone(o)
	o.SetNamespace(x.namespace)
	return o
}

func (x objects[T, L]) Get(ctx context.Context, name string, _ metav1.GetOptions) (T, error) {
	return x.doOne(ctx, "get", name, func(stored Object) (Object, error) {
		if stored == nil {
			return nil, apierrors.NewNotFound(x.resource(), name)
		}
		return stored, nil
	})
}

func (x objects[T, L]) Create(ctx context.Context, o T, _ metav1.CreateOptions) (T, error) {
	return x.doOne(ctx, "create", o.GetName(), func(stored Object) (Object, error) {
		switch {
		case o.GetResourceVersion() != "":
			return nil, apierrors.NewInternalError(errors.New("resourceVersion should not be set on objects to be created"))
		case stored != nil:
			return nil, apierrors.NewAlreadyExists(x.resource(), o.GetName())
		}
		return x.client.Server.put(x.inNamespace(o)), nil
	})
}

func (x objects[T, L]) Update(ctx context.Context, o T, options metav1.UpdateOptions) (T, error) {
	return x.doOne(ctx, "update", o.GetName(), func(Object) (Object, error) { return x.replace(x.inNamespace(o), options.DryRun) })
}

// Patch takes each patch for a JSON merge patch. A strategic one means the same unless it has lists.
func (x objects[T, L]) Patch(ctx context.Context, name string, _ types.PatchType, patch []byte, options metav1.PatchOptions, _ ...string) (T, error) {
	return x.doOne(ctx, "patch", name, func(stored Object) (Object, error) {
		if stored == nil {
			return nil, apierrors.NewNotFound(x.resource(), name)
		}
		next := empty[T]()
		text, err := json.Marshal(stored)
		if err == nil {
			text, err = jsonpatch.MergePatch(text, patch)
		}
		if err == nil {
			err = json.Unmarshal(text, next)
		}
		if err != nil {
			return nil, apierrors.NewBadRequest(err.Error())
		}
		return x.replace(next, options.DryRun)
	})
}

func (x objects[T, L]) replace(o T, dryRun []string) (Object, error) {
	if err := x.client.Server.checkUpdate(o); err != nil || len(dryRun) > 0 {
		return o, err
	}
	return x.client.Server.put(o), nil
}

// selects reports whether a list or a watch includes an object.
func (x objects[T, L]) selects(options metav1.ListOptions, o Object) bool {
	return (x.namespace == "" || x.namespace == o.GetNamespace()) &&
		fields.ParseSelectorOrDie(options.FieldSelector).Matches(fields.Set{metav1.ObjectNameField: o.GetName()})
}

func (x objects[T, L]) List(ctx context.Context, options metav1.ListOptions) (L, error) {
	out := empty[L]()
	return out, x.do(ctx, "list", func(st *store) error {
		var items []runtime.Object
		for _, k := range slices.Sorted(maps.Keys(st.objects)) {
			if o := st.objects[k]; x.selects(options, o) {
				items = append(items, clone(o))
			}
		}
		out.SetResourceVersion(strconv.Itoa(x.client.Server.version))
		return meta.SetList(out, items)
	})
}

// Watch needs the version of a list or of an event, as informers give it.
func (x objects[T, L]) Watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	version, err := strconv.Atoi(options.ResourceVersion)
	if err != nil {
		return nil, apierrors.NewBadRequest("kubetest: a watch needs a resource version")
	}
	w := &watcher{client: x.client, version: version, selects: func(o Object) bool { return x.selects(options, o) }, events: make(chan watch.Event)}
	if err := x.do(ctx, "watch", func(st *store) error {
		w.store, w.refusals = st, x.client.refusals
		return nil
	}); err != nil {
		return nil, err
	}
	ctx, w.stop = context.WithCancel(ctx)
	go w.run(ctx, options.TimeoutSeconds)
	return w, nil
}
