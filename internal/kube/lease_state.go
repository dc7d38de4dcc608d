package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

// annotationLeader names the process that may write a StateObject.
const annotationLeader = "rota-dns.org/leader"

// MaxStateObject limits the data of a StateObject, in bytes. The API server takes 1 MiB.
const MaxStateObject = 1<<20 - 16<<10

// StateObject is the ConfigMap LEASE-state beside the Lease. It has what the next leader needs. Only the newest leader can write it: each write
// is refused unless the object is still as this process wrote or read it last.
type StateObject struct {
	election *Election
	name     string
	object   *corev1.ConfigMap // as it was written or read last; nil before Claim
	local    netip.Addr        // from which Claim has reached the API server
	contact  string            // see SetContact
}

// StateObject returns the object of an election.
func (e *Election) StateObject() *StateObject {
	return &StateObject{election: e, name: e.name + "-state"}
}

// Name returns NAMESPACE/NAME of the object.
func (o *StateObject) Name() string { return o.election.namespace + "/" + o.name }

// Claim makes this process the only one that can write the object, and returns its data: nil if there is none yet. What an earlier leader wrote
// until then is in it, and later writes of that one fail.
func (o *StateObject) Claim(l *Leadership) (map[string][]byte, error) {
	for {
		ctx, cancel := context.WithTimeout(l, 2*o.election.requestTimeout())
		data, err := o.claim(ctx, l)
		cancel()
		if !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			return data, o.wrap("taken over", err)
		}
	}
}

func (o *StateObject) claim(ctx context.Context, l *Leadership) (map[string][]byte, error) {
	maps := o.election.client.ConfigMaps(o.election.namespace)
	is, err := maps.Get(o.noteLocalAddress(ctx), o.name, metav1.GetOptions{})
	missing := apierrors.IsNotFound(err)
	if err != nil && !missing {
		return nil, err
	}
	if missing {
		is = &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: o.election.namespace, Name: o.name}}
	}
	metav1.SetMetaDataAnnotation(&is.ObjectMeta, annotationLeader, o.election.identity)
	delete(is.Annotations, annotationContact)
	delete(is.Annotations, annotationStandbys)
	if err := l.Held(); err != nil { // after it was read: a newer leader may have claimed it before
		return nil, err
	}
	if missing {
		o.object, err = maps.Create(ctx, is, metav1.CreateOptions{})
	} else {
		o.object, err = maps.Update(ctx, is, metav1.UpdateOptions{})
	}
	if err != nil {
		return nil, err
	}
	return o.object.BinaryData, nil
}

// Write replaces the data. It returns ErrNotLeader if another process has claimed the object. It must not be called by several goroutines at
// the same time.
func (o *StateObject) Write(ctx context.Context, data map[string][]byte) error {
	ctx, cancel := context.WithTimeout(ctx, o.election.requestTimeout())
	defer cancel()
	maps := o.election.client.ConfigMaps(o.election.namespace)
	for {
		next := o.object.DeepCopy()
		next.BinaryData = data
		if o.contact != "" {
			metav1.SetMetaDataAnnotation(&next.ObjectMeta, annotationContact, o.contact)
		}
		written, err := maps.Update(ctx, next, metav1.UpdateOptions{})
		if apierrors.IsNotFound(err) { // somebody deleted it
			next.ResourceVersion, next.UID = "", ""
			written, err = maps.Create(ctx, next, metav1.CreateOptions{})
		}
		if err == nil {
			o.object = written
			return nil
		}
		if !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			return o.wrap("written", err)
		}
		// Perhaps somebody only changed a label, or an earlier write was done although its answer was lost.
		is, err := maps.Get(ctx, o.name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			continue
		case err != nil:
			return o.wrap("read", err)
		case is.Annotations[annotationLeader] != o.election.identity:
			return fmt.Errorf("%w: %s has taken over the ConfigMap %s", ErrNotLeader, is.Annotations[annotationLeader], o.Name())
		}
		o.object = is
	}
}

func (o *StateObject) wrap(done string, err error) error {
	if err == nil || errors.Is(err, ErrNotLeader) {
		return err
	}
	return fmt.Errorf("the ConfigMap %s cannot be %s: %w", o.Name(), done, err)
}

// Stored is the content of a StateObject.
type Stored struct {
	Data map[string][]byte
	Own  bool // this process has claimed the object last

	// What the process that has claimed it has given to SetContact; zero: nothing.
	Leader      netip.AddrPort
	Fingerprint string
}

// Follow calls changed when the object was read and after each change, until ctx ends; with the zero value if there is no object yet. It calls
// failed with each error of reading it.
func (o *StateObject) Follow(ctx context.Context, changed func(Stored), failed func(error)) error {
	maps, only := o.election.client.ConfigMaps(o.election.namespace), fields.OneTermEqualSelector(metav1.ObjectNameField, o.name).String()
	informer := cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, l metav1.ListOptions) (runtime.Object, error) {
			l.FieldSelector, l.ResourceVersion = only, "" // the cache of an API server may have an older state than the caller
			return maps.List(ctx, l)
		},
		WatchFuncWithContext: func(ctx context.Context, l metav1.ListOptions) (watch.Interface, error) {
			l.FieldSelector = only
			return maps.Watch(ctx, l)
		},
	}, listAndWatch{}), &corev1.ConfigMap{}, 0, nil)
	if err := informer.SetWatchErrorHandlerWithContext(func(ctx context.Context, _ *cache.Reflector, err error) {
		if ctx.Err() == nil {
			failed(o.wrap("read", err))
		}
	}); err != nil {
		return err
	}
	read := func(x any) {
		if m, ok := x.(*corev1.ConfigMap); ok && m.Name == o.name {
			leader, fingerprint := contactOf(m)
			changed(Stored{Data: m.BinaryData, Own: m.Annotations[annotationLeader] == o.election.identity, Leader: leader, Fingerprint: fingerprint})
		}
	}
	handler, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: read, UpdateFunc: func(_, x any) { read(x) }})
	if err != nil {
		return err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		informer.RunWithContext(klog.NewContext(ctx, klog.Logger{})) // client-go logs nothing: failed is told
	}()
	if cache.WaitForCacheSync(ctx.Done(), handler.HasSynced) && len(informer.GetStore().ListKeys()) == 0 {
		changed(Stored{})
	}
	<-done
	return nil
}

// Replicas find and trust each other by annotations of the StateObject: who may write it has all rights, and can also replace the state. Many may read a
// ConfigMap, so it has only fingerprints of certificates, and no secret.
const (
	annotationContact  = "rota-dns.org/leader-contact" // IDENTITY ADDRESS:PORT FINGERPRINT
	annotationStandbys = "rota-dns.org/standbys"       // fingerprints, the newest last
)

// maxStandbys limits the fingerprints. A standby whose own was dropped adds it again.
const maxStandbys = 100

// noteLocalAddress returns a context whose request sets local.
func (o *StateObject) noteLocalAddress(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if at, ok := c.Conn.LocalAddr().(*net.TCPAddr); ok {
			o.local = at.AddrPort().Addr().Unmap()
		}
	}})
}

// LocalAddress returns the address from which Claim has reached the API server. In a pod it is that of the pod.
func (o *StateObject) LocalAddress() netip.Addr { return o.local }

// SetContact lets the next Write tell the standbys where this leader listens, and with which certificate.
func (o *StateObject) SetContact(at netip.AddrPort, fingerprint string) {
	o.contact = o.election.identity + " " + at.String() + " " + fingerprint
}

// contactOf returns what the present leader has given to SetContact, or zero values.
func contactOf(m *corev1.ConfigMap) (_ netip.AddrPort, fingerprint string) {
	contact, isCurrent := strings.CutPrefix(m.Annotations[annotationContact], m.Annotations[annotationLeader]+" ")
	address, fingerprint, _ := strings.Cut(contact, " ")
	if at, err := netip.ParseAddrPort(address); err == nil && isCurrent {
		return at, fingerprint
	}
	return netip.AddrPort{}, ""
}

// These two ask the API server, because after its outage Follow may be up to a minute behind.

// HasStandby reports whether a standby has added a fingerprint.
func (o *StateObject) HasStandby(ctx context.Context, fingerprint string) (bool, error) {
	is, err := o.election.client.ConfigMaps(o.election.namespace).Get(ctx, o.name, metav1.GetOptions{})
	return err == nil && slices.Contains(strings.Fields(is.Annotations[annotationStandbys]), fingerprint), o.wrap("read", err)
}

// AddStandby adds the fingerprint of this process, unless it is there, and returns what the leader has given to SetContact.
func (o *StateObject) AddStandby(ctx context.Context, fingerprint string) (leader netip.AddrPort, ofLeader string, err error) {
	maps := o.election.client.ConfigMaps(o.election.namespace)
	for {
		is, err := maps.Get(ctx, o.name, metav1.GetOptions{})
		if err != nil {
			return leader, "", o.wrap("read", err)
		}
		if leader, ofLeader = contactOf(is); !leader.IsValid() {
			return leader, "", errors.New("it has not written its address into the ConfigMap " + o.Name() + ": it has just begun to lead")
		}
		all := strings.Fields(is.Annotations[annotationStandbys])
		if !slices.Contains(all, fingerprint) {
			all = append(all[max(0, len(all)-maxStandbys+1):], fingerprint)
			metav1.SetMetaDataAnnotation(&is.ObjectMeta, annotationStandbys, strings.Join(all, " "))
			_, err = maps.Update(ctx, is, metav1.UpdateOptions{})
		}
		if !apierrors.IsConflict(err) {
			return leader, ofLeader, o.wrap("written", err)
		}
	}
}
