package kube

import (
	"context"
	"strconv"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// annotationIndex of the Lease is IDENTITY INDEX: see Renewal.Index. A holder of an older version leaves that of its predecessor.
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
	HasIndex bool   // false: the holder has an older version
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
	for l := (&leaseLock{election: e}); sleep(ctx, e.timing.RetryPeriod); {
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
		index, err := strconv.ParseUint(text, 10, 64)
		r.Index, r.HasIndex, r.Unstored = index, err == nil, l.Annotations[annotationUnstored]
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
