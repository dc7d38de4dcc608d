package kube

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"
	ktesting "k8s.io/client-go/testing"

	"github.com/rota-dns/rota/internal/rota"
)

// replicas are processes with the same Lease. Each has its own client, so that it can be cut off.
type replicas struct {
	t       *testing.T
	tracker ktesting.ObjectTracker
	version atomic.Int64
}

// client is that of one process. cutOff makes its requests fail, or lets them through again.
type client struct {
	*fake.Clientset
	cutOff func(bool)
}

func (r *replicas) client() client {
	c := &fake.Clientset{}
	off := make(chan bool, 1)
	off <- false
	c.AddReactor("*", "*", func(a ktesting.Action) (bool, runtime.Object, error) {
		is := <-off
		off <- is
		if is {
			return true, nil, errors.New("connection refused")
		}
		if w, ok := a.(ktesting.UpdateAction); ok { // also when it creates; the fake server knows no versions
			next := w.GetObject().(metav1.Object)
			if is, err := r.tracker.Get(a.GetResource(), a.GetNamespace(), next.GetName()); err == nil && a.GetVerb() == "update" &&
				next.GetResourceVersion() != is.(metav1.Object).GetResourceVersion() {
				return true, nil, apierrors.NewConflict(a.GetResource().GroupResource(), next.GetName(), errors.New("it has changed"))
			}
			next.SetResourceVersion(strconv.FormatInt(r.version.Add(1), 10))
		}
		return ktesting.ObjectReaction(r.tracker)(a)
	})
	c.AddWatchReactor("*", func(a ktesting.Action) (bool, watch.Interface, error) {
		w, err := r.tracker.Watch(a.GetResource(), a.GetNamespace())
		return true, w, err
	})
	return client{c, func(is bool) { <-off; off <- is }}
}

func (r *replicas) election(node string, c client) *Election {
	r.t.Helper()
	e, err := NewElection(ElectionOptions{Client: fakeServer{c}, Namespace: "dns", Name: "rota", Node: node})
	if err != nil {
		r.t.Fatal(err)
	}
	return e
}

func newReplicas(t *testing.T) *replicas {
	return &replicas{t: t, tracker: fake.NewSimpleClientset().Tracker()}
}

func mustWait(t *testing.T, e *Election) *Leadership {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	l, err := e.Wait(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// When the leader is cut off from the API server, it stops before another one leads, and the next leads within 15 seconds.
func TestLeaderCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t)
		ca := r.client()
		a, b := r.election("pod-a", ca), r.election("pod-b", r.client())
		first := mustWait(t, a)
		time.Sleep(time.Minute)
		if err := errors.Join(first.Held(), first.Confirm(t.Context())); err != nil {
			t.Fatalf("after a minute: %v", err)
		}
		ca.cutOff(true)
		cut := time.Now()
		stopped := make(chan time.Duration, 1)
		go func() {
			<-first.Done()
			stopped <- time.Since(cut)
		}()
		second := mustWait(t, b)
		if took := time.Since(cut); took > 15*time.Second {
			t.Errorf("the next leader came after %v", took)
		}
		select {
		case after := <-stopped:
			if after > rota.DefaultLeaseTiming().RenewDeadline || first.Held() == nil {
				t.Errorf("the first leader stopped after %v; held: %v", after, first.Held())
			}
		default:
			t.Error("both lead")
		}
		if a.Err() == nil || b.Err() != nil || b.Leader() != "pod-b" {
			t.Errorf("errors %v, %v; leader %q", a.Err(), b.Err(), b.Leader())
		}
		first.Release()
		ca.cutOff(false)
		if err := second.Confirm(t.Context()); err != nil {
			t.Errorf("the release of the first leader ended the second: %v", err)
		}
		second.Release()
	})
}

// After a normal stop the next leader does not wait for the Lease to run out.
func TestLeaseReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t)
		a, b := r.election("pod-a", r.client()), r.election("pod-b", r.client())
		first := mustWait(t, a)
		waiting := make(chan *Leadership)
		go func() { waiting <- mustWait(t, b) }()
		time.Sleep(10 * time.Second)
		if b.Leader() != "pod-a" {
			t.Errorf("leader %q", b.Leader())
		}
		first.Release()
		begun := time.Now()
		second := <-waiting
		if took := time.Since(begun); took > 3*time.Second {
			t.Errorf("the next leader came after %v", took)
		}
		if err := first.Confirm(t.Context()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("released, and confirmed: %v", err)
		}
		second.Release()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := a.Wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("Wait with a context that has ended: %v", err)
		}
	})
}

// If somebody deletes the Lease, the leader makes it again. No other replica leads meanwhile.
func TestLeaseDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t)
		ca := r.client()
		first := mustWait(t, r.election("pod-a", ca))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			_, err := r.election("pod-b", r.client()).Wait(ctx)
			ended <- err
		}()
		for range 10 {
			time.Sleep(10 * time.Second)
			if err := ca.CoordinationV1().Leases("dns").Delete(t.Context(), "rota", metav1.DeleteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		if err := first.Confirm(t.Context()); err != nil {
			t.Error(err)
		}
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the other replica led: %v", err)
		}
		first.Release()
	})
}

// A process that was stopped must not go on as the leader if another one has led meanwhile, even if the Lease is free again.
func TestRenewalDoesNotTakeTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t)
		a := &leaseLock{election: r.election("pod-a", r.client()), renewed: func(time.Time) {}}
		if !a.take(t.Context()) {
			t.Fatal("a free Lease was not taken")
		}
		second := mustWait(t, r.election("pod-b", r.client()))
		second.Release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a.renew(ctx)
		if a.mine() {
			t.Error("the Lease was taken again")
		}
	})
}

// Held must not need a timer: after a long stop of the process, other goroutines may run before the one that ends the leadership.
func TestHeldWithoutTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Leadership{lock: &leaseLock{election: &Election{timing: rota.DefaultLeaseTiming()}}}
		l.Context, l.end = context.WithCancel(t.Context())
		l.extend(time.Now())
		if err := l.Held(); err != nil {
			t.Fatal(err)
		}
		l.timer.Stop()
		time.Sleep(rota.DefaultLeaseTiming().RenewDeadline)
		if l.Held() == nil || l.Err() == nil {
			t.Errorf("held after %v without a renewal", rota.DefaultLeaseTiming().RenewDeadline)
		}
	})
}

// A deposed leader cannot replace what the next one has read or written.
func TestStateObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t)
		ca := r.client()
		a, b := r.election("pod-a", ca), r.election("pod-b", r.client())
		first := mustWait(t, a)
		old, next := a.StateObject(), b.StateObject()
		if data, err := old.Claim(first); err != nil || data != nil {
			t.Fatalf("first claim: %q, %v", data, err)
		}
		write := func(o *StateObject, text string) error {
			return o.Write(t.Context(), map[string][]byte{"state": []byte(text)})
		}
		if err := errors.Join(write(old, "1"), write(old, "2")); err != nil {
			t.Fatal(err)
		}
		// Others may change labels or delete the object meanwhile.
		maps := ca.CoreV1().ConfigMaps("dns")
		if err := maps.Delete(t.Context(), "rota-state", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := write(old, "3"); err != nil {
			t.Fatalf("after it was deleted: %v", err)
		}

		seen := make(chan string, 10)
		following, end := context.WithCancel(t.Context())
		defer end()
		go next.Follow(following, func(d map[string][]byte) { seen <- string(d["state"]) }, func(err error) { t.Errorf("follow: %v", err) })
		if text := <-seen; text != "3" {
			t.Errorf("followed %q", text)
		}

		ca.cutOff(true)
		second := mustWait(t, b)
		ca.cutOff(false)
		if data, err := next.Claim(second); err != nil || string(data["state"]) != "3" {
			t.Fatalf("second claim: %q, %v", data, err)
		}
		if err := write(old, "stale"); !errors.Is(err, ErrNotLeader) || !strings.Contains(err.Error(), "pod-b") {
			t.Errorf("write of a deposed leader: %v", err)
		}
		if _, err := old.Claim(first); !errors.Is(err, ErrNotLeader) {
			t.Errorf("claim of a deposed leader: %v", err)
		}
		if err := write(next, "4"); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		is, err := maps.Get(t.Context(), "rota-state", metav1.GetOptions{})
		if err != nil || string(is.BinaryData["state"]) != "4" {
			t.Errorf("%v, %v", is, err)
		}
		first.Release()
		second.Release()
	})
}

// With its defaults client-go goes on leading if each answer takes 5 seconds, or none comes for 10.
func TestSlowAPIServerKeepsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t)
		c := r.client()
		var delay atomic.Int64
		c.PrependReactor("*", "*", func(ktesting.Action) (bool, runtime.Object, error) {
			time.Sleep(time.Duration(delay.Load()))
			return false, nil, nil
		})
		l := mustWait(t, r.election("pod-a", c))
		defer l.Release()
		c.cutOff(true)
		time.Sleep(10 * time.Second)
		c.cutOff(false)
		time.Sleep(time.Minute)
		delay.Store(int64(5 * time.Second))
		if time.Sleep(time.Minute); l.Held() != nil {
			t.Error("the Lease is lost")
		}
	})
}
