package progress

import (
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
