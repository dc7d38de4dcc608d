package progress

import (
	"cmp"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// IsTakenOut reports whether an override is meant to keep an endpoint out of the answer.
func IsTakenOut(e status.EndpointView) bool {
	return e.Override != nil && e.Override.Action != rota.ActionForceUp
}

// Serving is done when an endpoint is up, and is either in rota's answer or a standby. It says nothing about any DNS.
func Serving(e status.EndpointView) Step {
	forcedUp := e.Override != nil && !IsTakenOut(e)
	switch {
	case e.Verdict != rota.Up && !forcedUp:
		return Waiting("not up yet: %s", e.Why)
	case e.InAnswer:
		return Reached("READY: " + e.Why)
	case e.Step.StandsBy():
		return Reached("READY, but not in the answer now: " + e.Why)
	}
	return Waiting("not in the answer yet: %s", e.Why)
}

// MissingResult says why a probe on request that has not failed is no sign of a working application, or returns "".
// A check for which the node has no permission does not count, because waiting would not change that.
func MissingResult(p status.Probe) string {
	if p.Status == rota.Unknown && p.Class != rota.ClassPermission {
		return cmp.Or(p.Reason, "the result is unknown")
	}
	// A silent page behind a redirect passes, because a single probe cannot tell it from a slow page.
	if p.Evidence.PageWasSilent {
		return "the page behind the redirect to https did not arrive in time"
	}
	return ""
}

// PassedSince is done when the node's last probes of some checks have all passed, and have all begun since a time on
// the node's clock. passed is status.EndpointView.Passed, or its like.
//
// A verdict cannot show that a restarted server works, because the verdict may be older than the restart.
func PassedSince(passed, since time.Time) Step {
	switch {
	case passed.IsZero():
		return Waiting("not up yet: the last probe failed")
	case passed.Before(since):
		return Waiting("waiting for a new probe")
	}
	return Reached("it has passed a new probe")
}
