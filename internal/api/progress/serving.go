package progress

import (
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

// IsProbed reports whether the node has a result of its own for an endpoint. It has none if the endpoint has no check,
// if only others check it, and before the node's first probe.
func IsProbed(e status.EndpointView) bool {
	return e.Probed || !e.Passed.IsZero() || e.Last != rota.Unknown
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
		return Waiting("waiting for the next probe")
	}
	return Reached("it has passed a new probe")
}
