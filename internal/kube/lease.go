package kube

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// ErrNotLeader means that this process does not hold the Lease any more.
var ErrNotLeader = errors.New("this replica does not hold the Lease any more")

// ElectionOptions are the settings of an Election.
type ElectionOptions struct {
	Client    API              // nil: one for the account of the pod, as with Connect
	Namespace string           // of the Lease; empty: that of the pod, or of the kubeconfig
	Name      string           // of the Lease
	Node      string           // name of this process, for people
	Timing    rota.LeaseTiming // the zero value: the default
	Index     func() uint64    // returns Renewal.Index while this process holds the Lease; nil: it tells none
	Unstored  func() string    // the same for Renewal.Unstored
	Troubles  func() string    // the same for Renewal.Troubles
	CanLead   func() bool      // false: this process asks no holder to step down; nil: true
	Log       *slog.Logger
}

// Election elects one of several processes as the leader, by a Lease.
type Election struct {
	client          API
	namespace, name string
	identity        string // differs at each start of the process
	timing          rota.LeaseTiming
	index           func() uint64
	unstored        func() string
	troubles        func() string
	canLead         func() bool
	started         time.Time
	log             *slog.Logger

	mu        sync.Mutex // guards the fields below
	renewal   Renewal
	answered  time.Time         // when the Lease was last read or written
	renewTime *metav1.MicroTime // of renewal, by the clock of the holder
	err       error             // of the last request
}

// NewElection returns an election in which this process does not take part yet.
func NewElection(o ElectionOptions) (*Election, error) {
	if o.Client == nil {
		var err error
		if o.Client, err = Connect(""); err != nil {
			return nil, err
		}
	}
	if o.Namespace == "" {
		var err error
		if o.Namespace, _, err = clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil).Namespace(); err != nil {
			return nil, fmt.Errorf("the namespace of this pod is unknown: write cluster: {lease: {namespace: NAME}}: %w", err)
		}
	}
	return &Election{
		client: o.Client, namespace: o.Namespace, name: o.Name, index: o.Index, unstored: o.Unstored, troubles: o.Troubles, canLead: o.CanLead,
		started: time.Now(), identity: o.Node + "_" + strings.ToLower(cryptorand.Text()[:10]),
		timing: cmp.Or(o.Timing, rota.DefaultLeaseTiming()), log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)), err: errors.New("it was not read yet"),
	}, nil
}

// requestTimeout limits one request, so that one lost packet does not cost the Lease.
func (e *Election) requestTimeout() time.Duration { return e.timing.RenewDeadline / 2 }

// TakeoverTime returns how long another process needs to take the Lease after this one has failed to renew it.
func (e *Election) TakeoverTime() time.Duration {
	return e.timing.Duration - e.timing.RenewDeadline + 2*e.timing.RetryPeriod // it may see both the last renewal and the expiry one period late
}

// Lease returns NAMESPACE/NAME of the Lease.
func (e *Election) Lease() string { return e.namespace + "/" + e.name }

// Leader returns the name of the process that holds the Lease, or "" if none was seen to renew it in time.
func (e *Election) Leader() string {
	if r := e.LastRenewal(); time.Since(r.Seen) <= e.timing.Duration {
		return r.Holder
	}
	return ""
}

// Err returns why the last request for the Lease failed; nil: it did not.
func (e *Election) Err() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

// note remembers the result of a request, and logs when requests begin to fail and when they work again.
func (e *Election) note(ctx context.Context, holder string, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case err != nil && (e.err == nil || e.err.Error() != err.Error()):
		e.log.Warn("the Lease cannot be read or renewed", "lease", e.Lease(), "err", err)
	case err == nil && e.err != nil:
		e.log.Info("the Lease can be read", "lease", e.Lease(), "holder", holder)
	}
	e.err = err
}

// Leadership is the time in which this process holds the Lease. Everything that only the leader may do runs with its context.
type Leadership struct {
	context.Context //nolint:containedctx // it is the context of the leadership

	end  context.CancelFunc // ends the context
	lock *leaseLock
	stop func() // ends the renewal and waits for it

	mu    sync.Mutex  // guards the fields below
	until time.Time   // the context ends then, unless the Lease is renewed
	timer *time.Timer // ends the context
}

// Wait waits until this process holds the Lease.
func (e *Election) Wait(ctx context.Context) (*Leadership, error) {
	l := &Leadership{stop: func() {}}
	l.Context, l.end = context.WithCancel(context.WithoutCancel(ctx))
	l.lock = &leaseLock{election: e, renewed: l.extend}
	for !l.lock.take(ctx) {
		if clock.Pause(ctx, e.timing.RetryPeriod*4/5+rand.N(e.timing.RetryPeriod/5), nil) != nil {
			break
		}
	}
	if ctx.Err() != nil {
		l.Release() // the last request may have taken the Lease
		return nil, ctx.Err()
	}
	// Not ended by ctx: the Lease is renewed until everything of the leader has ended.
	renewing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer l.end()
		l.lock.renew(renewing)
	}()
	l.stop = func() {
		cancel()
		<-done
	}
	return l, nil
}

// extend notes that the Lease was renewed with a request that began at a time.
func (l *Leadership) extend(asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = asked.Add(l.lock.election.timing.RenewDeadline)
	if l.timer != nil {
		l.timer.Stop()
	}
	l.timer = time.AfterFunc(time.Until(l.until), l.end)
}

// Held returns ErrNotLeader if another process may hold the Lease now, by the clock of this one. It does not wait for a timer, so it is also
// right at once after this process was stopped for a while.
func (l *Leadership) Held() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Err() == nil && time.Now().Before(l.until) {
		return nil
	}
	l.end()
	return ErrNotLeader
}

// Confirm is Held, and also asks the API server: the clock of a machine may have been stopped together with this process.
func (l *Leadership) Confirm(ctx context.Context) error {
	if err := l.Held(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, l.lock.election.requestTimeout())
	defer cancel()
	e := l.lock.election
	lease, err := e.client.Leases(e.namespace).Get(ctx, e.name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("the Lease %s cannot be read: %w", e.Lease(), err)
	}
	if holderOf(lease) != e.identity {
		l.end()
		return ErrNotLeader
	}
	return l.Held()
}

// Release ends the leadership and lets another process lead at once. It must be called when everything that only the leader may do has ended.
func (l *Leadership) Release() {
	l.end()
	l.stop()
	l.mu.Lock()
	if l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l), l.lock.election.requestTimeout())
	defer cancel()
	for l.lock.read(ctx) == nil && l.lock.mine() { // without an answer the Lease runs out by itself
		now, next := metav1.NowMicro(), l.lock.lease.Spec
		next.HolderIdentity, next.LeaseDurationSeconds, next.AcquireTime, next.RenewTime = new(""), new(int32(1)), &now, &now
		if err := l.lock.write(ctx, next); !apierrors.IsConflict(err) { // a renewal that was cancelled may have been done
			return
		}
	}
}

// leaseLock takes and renews the Lease, in the way of client-go's package leaderelection, which needs the types of all kinds of objects. Whether
// another process still renews it is seen by changes, and measured with the clock of this process. Each request has its own time limit.
type leaseLock struct {
	election *Election
	renewed  func(asked time.Time)

	lease   *coordinationv1.Lease // as it was read or written last; nil: there is none, or it was not read yet
	changed time.Time             // when it was seen that the holder has changed or renewed the Lease, or that somebody has deleted it

	lastSlowRead time.Time // or failed one, while another process was the holder
	lastGap      renewalGap
}

// mine reports whether this process is the holder.
func (l *leaseLock) mine() bool { return holderOf(l.lease) == l.election.identity }

// take tries to become the holder. It returns whether that has worked.
func (l *leaseLock) take(ctx context.Context) bool {
	begun := time.Now()
	err := l.read(ctx)
	if err != nil || time.Since(begun) > l.election.timing.RetryPeriod {
		l.lastSlowRead = time.Now()
	}
	if err != nil {
		return false
	}
	valid := time.Duration(0)
	switch {
	case l.lease == nil: // if somebody has deleted it, the leader makes it again
		valid = l.election.timing.Duration
	case holderOf(l.lease) != "" && !l.mine():
		valid = l.election.timing.Duration
		if d := l.lease.Spec.LeaseDurationSeconds; d != nil {
			valid = time.Duration(*d) * time.Second
		}
	}
	if valid > 0 && time.Since(l.changed) <= valid {
		l.askFlappingHolderToStepDown(ctx)
		return false
	}
	return l.write(ctx, l.next()) == nil
}

// renew renews the Lease until ctx ends, another process has it or asks for it, or it could not be renewed for RenewDeadline.
func (l *leaseLock) renew(ctx context.Context) {
	tick := time.NewTicker(l.election.timing.RetryPeriod)
	defer tick.Stop()
	for last := time.Now(); sleepUntil(ctx, tick.C); {
		if l.write(ctx, l.next()) == nil {
			last = time.Now()
			continue
		}
		// Somebody may have changed a label, or deleted the Lease.
		if l.read(ctx) == nil && l.lease != nil && (!l.mine() || l.acceptStepDown()) || time.Since(last) >= l.election.timing.RenewDeadline {
			return
		}
	}
}

// next returns the Lease as this process holds it from now on.
func (l *leaseLock) next() coordinationv1.LeaseSpec {
	now := metav1.NowMicro()
	out := coordinationv1.LeaseSpec{
		HolderIdentity: &l.election.identity, LeaseDurationSeconds: new(int32(math.Ceil(l.election.timing.Duration.Seconds()))), AcquireTime: &now, RenewTime: &now, LeaseTransitions: new(int32),
	}
	if l.lease == nil {
		return out
	}
	if n := l.lease.Spec.LeaseTransitions; n != nil {
		*out.LeaseTransitions = *n
	}
	if l.mine() {
		out.AcquireTime = l.lease.Spec.AcquireTime
	} else {
		*out.LeaseTransitions++
	}
	return out
}

// read reads the Lease. That there is none is not an error.
func (l *leaseLock) read(ctx context.Context) error {
	within, cancel := context.WithTimeout(ctx, l.election.requestTimeout())
	defer cancel()
	is, err := l.election.client.Leases(l.election.namespace).Get(within, l.election.name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		if l.lease != nil {
			l.lease, l.changed = nil, time.Now()
		}
		return nil
	}
	if err != nil {
		l.election.note(ctx, "", err)
		return err
	}
	if l.lease == nil || !equality.Semantic.DeepEqual(is.Spec, l.lease.Spec) {
		l.changed = time.Now()
	}
	l.lease = is
	l.election.noteRenewal(is)
	l.election.note(ctx, holderOf(l.lease), nil)
	return nil
}

// write creates or replaces the Lease. It fails if the Lease has changed since it was read or written last.
func (l *leaseLock) write(ctx context.Context, next coordinationv1.LeaseSpec) error {
	within, cancel := context.WithTimeout(ctx, l.election.requestTimeout())
	defer cancel()
	asked, leases := time.Now(), l.election.client.Leases(l.election.namespace)
	is := cmp.Or(l.lease.DeepCopy(), &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: l.election.namespace, Name: l.election.name}})
	is.Spec = next
	delete(is.Annotations, annotationStepDown)
	l.election.announce(is)
	var err error
	if l.lease == nil {
		is, err = leases.Create(within, is, metav1.CreateOptions{})
	} else {
		is, err = leases.Update(within, is, metav1.UpdateOptions{})
	}
	if !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) { // another process was faster
		l.election.note(ctx, *next.HolderIdentity, err)
	}
	if err != nil {
		return err
	}
	l.election.noteRenewal(is)
	if l.lease, l.changed = is, time.Now(); l.mine() {
		l.renewed(asked)
	}
	return nil
}

// annotationIndex of the Lease is IDENTITY INDEX: see Renewal.Index. It counts only if IDENTITY holds the Lease.
const annotationIndex = "rota-dns.org/state-index"

// annotationUnstored is Renewal.Unstored. It counts only beside the index of the same holder.
const annotationUnstored = "rota-dns.org/unstored-votes"

// annotationTroubles is Renewal.Troubles. It counts in the same way.
const annotationTroubles = "rota-dns.org/troubles"

// Renewal is a write of the Lease by its holder. A watch of the StateObject is silent when nothing changes, but also when its connection is dead, or when
// the holder cannot write. Renewals let a standby tell these apart.
type Renewal struct {
	Holder string    // name of the process; empty: the Lease is free, or was never read
	Own    bool      // this process is the holder
	Seen   time.Time // when this process has learnt of it

	Index    uint64 // of the state that standbys should have; 0: the holder makes no decisions
	Unstored string // what the holder has found and cannot store; empty: nothing
	Troubles string // what is wrong that only the holder knows; empty: nothing
}

// LastRenewal returns the newest renewal that this process knows.
func (e *Election) LastRenewal() Renewal {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.renewal
}

// maxSilence is the longest usual time between two answers of the API server. One request may fail.
func (e *Election) maxSilence() time.Duration { return 2*e.timing.RetryPeriod + time.Second }

// Contact says whether the API server answers this process.
func (e *Election) Contact() rota.Contact {
	e.mu.Lock()
	defer e.mu.Unlock()
	return rota.ContactWithin(e.maxSilence(), e.started, e.answered, time.Now())
}

// Observe reads the Lease until ctx ends, and does not try to take it.
func (e *Election) Observe(ctx context.Context) {
	for l := (&leaseLock{election: e}); clock.Pause(ctx, e.timing.RetryPeriod, nil) == nil; {
		_ = l.read(ctx) // Err reports it
	}
}

// announce adds Renewal.Index, Unstored and Troubles to a Lease that this process is about to write.
func (e *Election) announce(l *coordinationv1.Lease) {
	if e.index != nil {
		metav1.SetMetaDataAnnotation(&l.ObjectMeta, annotationIndex, e.identity+" "+strconv.FormatUint(e.index(), 10))
	}
	annotate(l, annotationUnstored, e.unstored)
	annotate(l, annotationTroubles, e.troubles)
}

// annotate sets an annotation, or removes it if value is nil or returns nothing.
func annotate(l *coordinationv1.Lease, key string, value func() string) {
	delete(l.Annotations, key)
	if value == nil {
		return
	}
	if text := value(); text != "" {
		metav1.SetMetaDataAnnotation(&l.ObjectMeta, key, text)
	}
}

// noteRenewal takes a Lease that was read or written.
func (e *Election) noteRenewal(l *coordinationv1.Lease) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.answered = time.Now()
	identity := holderOf(l)
	r := Renewal{Holder: identity[:max(strings.LastIndexByte(identity, '_'), 0)], Own: identity == e.identity, Seen: time.Now()}
	if r.Holder == e.renewal.Holder && l.Spec.RenewTime.Equal(e.renewTime) {
		return
	}
	if text, ok := strings.CutPrefix(l.Annotations[annotationIndex], identity+" "); ok {
		r.Index, _ = strconv.ParseUint(text, 10, 64) // 0 if the text is no number
		r.Unstored = l.Annotations[annotationUnstored]
		r.Troubles = l.Annotations[annotationTroubles]
	}
	e.renewal, e.renewTime = r, l.Spec.RenewTime
}

// holderOf returns the identity of the holder, or "". l may be nil.
func holderOf(l *coordinationv1.Lease) string {
	if l == nil || l.Spec.HolderIdentity == nil {
		return ""
	}
	return *l.Spec.HolderIdentity
}

// A holder whose link flaps can renew the Lease just in time for ever, and hardly store or publish anything. It cannot tell that from a slow API server,
// which another holder would not mend. A standby can: it gets answers while the renewals are missing.

// annotationStepDown of the Lease is the identity of a holder that a standby asks to release it.
const annotationStepDown = "rota-dns.org/step-down"

// flapWindow is the time within which a second gap between renewals counts as flapping.
const flapWindow = time.Minute

// renewalGap is a time in which the holder has not renewed the Lease.
type renewalGap struct {
	holder string
	since  time.Time
}

// askFlappingHolderToStepDown is called after each read of a valid Lease that another process holds.
func (l *leaseLock) askFlappingHolderToStepDown(ctx context.Context) {
	e, gap, last := l.election, renewalGap{holderOf(l.lease), l.changed}, l.lastGap
	if gap.holder == "" || time.Since(gap.since) <= e.maxSilence() || gap == last {
		return
	}
	if l.lastGap = gap; gap.holder != last.holder || gap.since.Sub(last.since) > flapWindow {
		return
	}
	if isBetter := l.lastSlowRead.Before(last.since) && (e.canLead == nil || e.canLead()); !isBetter || l.lease.Annotations[annotationStepDown] == gap.holder {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.timing.RetryPeriod)
	defer cancel()
	next := l.lease.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, annotationStepDown, gap.holder)
	if _, err := e.client.Leases(e.namespace).Update(ctx, next, metav1.UpdateOptions{}); err == nil { // otherwise this process may be no better
		e.log.Warn("the holder of the Lease has missed renewals again, so it is asked to step down", "lease", e.Lease(), "holder", gap.holder)
	}
}

// acceptStepDown reports whether a standby asks this process to step down, and logs that.
func (l *leaseLock) acceptStepDown() bool {
	asked := l.lease.Annotations[annotationStepDown] == l.election.identity
	if asked {
		l.election.log.Warn("this replica steps down, because it has missed renewals while another one reached the API server", "lease", l.election.Lease())
	}
	return asked
}
