package kube

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A holder whose link flaps can renew the Lease just in time for ever, and hardly store or publish anything. It cannot tell that from a slow API server,
// which another holder would not mend. A standby can: it gets answers while the renewals are missing.

// annotationStepDown of the Lease is the identity of a holder that a standby asks to release it. A holder of an older version stays.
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
