package kube

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/rota"
)

// election returns that of one process. Each has its own client, so that it can be cut off.
func election(t *testing.T, node string, c API) *Election {
	t.Helper()
	e, err := NewElection(ElectionOptions{Client: c, Namespace: "dns", Name: "rota", Node: node})
	if err != nil {
		t.Fatal(err)
	}
	return e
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
		s := kubetest.NewServer()
		ca := s.Client()
		a, b := election(t, "pod-a", ca), election(t, "pod-b", s.Client())
		first := mustWait(t, a)
		time.Sleep(time.Minute)
		if err := errors.Join(first.Held(), first.Confirm(t.Context())); err != nil {
			t.Fatalf("after a minute: %v", err)
		}
		ca.SetConnection(kubetest.Refused)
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
		ca.SetConnection(kubetest.Connected)
		if err := second.Confirm(t.Context()); err != nil {
			t.Errorf("the release of the first leader ended the second: %v", err)
		}
		second.Release()
	})
}

// After a normal stop the next leader does not wait for the Lease to run out.
func TestLeaseReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kubetest.NewServer()
		a, b := election(t, "pod-a", s.Client()), election(t, "pod-b", s.Client())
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
		s := kubetest.NewServer()
		ca := s.Client()
		first := mustWait(t, election(t, "pod-a", ca))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			_, err := election(t, "pod-b", s.Client()).Wait(ctx)
			ended <- err
		}()
		for range 10 {
			time.Sleep(10 * time.Second)
			if !s.Delete("leases", "dns", "rota") {
				t.Fatal("there is no Lease")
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
		s := kubetest.NewServer()
		a := &leaseLock{election: election(t, "pod-a", s.Client()), renewed: func(time.Time) {}}
		if !a.take(t.Context()) {
			t.Fatal("a free Lease was not taken")
		}
		second := mustWait(t, election(t, "pod-b", s.Client()))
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
		s := kubetest.NewServer()
		ca := s.Client()
		a, b := election(t, "pod-a", ca), election(t, "pod-b", s.Client())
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
		if !s.Delete("configmaps", "dns", "rota-state") {
			t.Fatal("there is no ConfigMap")
		}
		if err := write(old, "3"); err != nil {
			t.Fatalf("after it was deleted: %v", err)
		}

		seen := make(chan string, 10)
		following, end := context.WithCancel(t.Context())
		defer end()
		go next.Follow(following, func(s Stored) { seen <- string(s.Data["state"]) }, func(err error) { t.Errorf("follow: %v", err) })
		if text := <-seen; text != "3" {
			t.Errorf("followed %q", text)
		}

		ca.SetConnection(kubetest.Refused)
		second := mustWait(t, b)
		ca.SetConnection(kubetest.Connected)
		if data, err := next.Claim(second); err != nil || string(data["state"]) != "3" {
			t.Fatalf("second claim: %q, %v", data, err)
		}
		if err := write(old, "stale"); !errors.Is(err, ErrNotLeader) || !strings.Contains(err.Error(), "pod-b") {
			t.Errorf("write of a deposed leader: %v", err)
		}
		if _, err := old.Claim(first); err == nil {
			t.Error("a deposed leader has claimed the object")
		}
		if _, err := old.claim(t.Context(), first); !errors.Is(err, ErrNotLeader) {
			t.Errorf("claim of a leader that is deposed while it reads: %v", err)
		}
		if err := write(next, "4"); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		is, err := ca.ConfigMaps("dns").Get(t.Context(), "rota-state", metav1.GetOptions{})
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
		s := kubetest.NewServer()
		c := s.Client()
		l := mustWait(t, election(t, "pod-a", c))
		defer l.Release()
		c.SetConnection(kubetest.Refused)
		time.Sleep(10 * time.Second)
		c.SetConnection(kubetest.Connected)
		time.Sleep(time.Minute)
		c.Intercept(func(kubetest.Request) error {
			time.Sleep(5 * time.Second)
			return nil
		})
		if time.Sleep(time.Minute); l.Held() != nil {
			t.Error("the Lease is lost")
		}
	})
}
