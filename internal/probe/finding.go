package probe

import (
	"net/http"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// finding is the result of a probe, without its duration.
type finding struct {
	status        rota.Status
	class         rota.Class
	reason        string
	sure          bool  // rota.Observation.Sure
	weight        uint8 // rota.Observation.Weight
	onlyThisCheck bool  // the result is unknown because this one check cannot run here; other checks can
	noRoute       bool  // of unknown: the target is down if it had a route before; see applyLostRoute
	limitStatus   int   // of down: the HTTP status, if servers use it to limit requests; see badStatus

	httpStatus int    // of down: readiness.Probe.HTTPStatus
	redirect   string // of up: readiness.Probe.Redirect
	unexamined string // of up: readiness.Probe.Unexamined; see withUnexamined
}

// withUnexamined adds to a success which part of the check could not be applied, and what helps. The probe stays a
// success, but must not look like a complete one. Every kind of check reports such a gap through this function.
func (f finding) withUnexamined(sentence string) finding {
	if sentence == "" {
		return f
	}
	f.unexamined = text.Clean(sentence)
	f.reason = text.CleanReason("%s; %s", f.reason, sentence)
	return f
}

// cureMaxBody is the advice if a pattern was applied to only the first max_body bytes of an answer.
const cureMaxBody = "raise max_body to search more"

func up(format string, args ...any) finding {
	return finding{status: rota.Up, class: rota.ClassOK, reason: text.CleanReason(format, args...)}
}

func down(class rota.Class, format string, args ...any) finding {
	return finding{status: rota.Down, class: class, reason: text.CleanReason(format, args...)}
}

// draining is the result of an endpoint that announces that it will stop.
func draining(format string, args ...any) finding {
	return finding{status: rota.Draining, class: rota.ClassSaid, reason: text.CleanReason(format, args...), sure: true}
}

// unknown is the result when this machine failed. It says nothing about the target.
func unknown(class rota.Class, format string, args ...any) finding {
	return finding{status: rota.Unknown, class: class, reason: text.CleanReason(format, args...)}
}

// noRoute is the result when this machine has no route to the target.
func noRoute(format string, args ...any) finding {
	f := unknown(rota.ClassUnroutable, format, args...)
	f.noRoute = true
	return f
}

// missingLocally is the result when something that the check needs is missing on this machine: a secret, a certificate
// or a command. It does not count as a loss of visibility, since other checks still work.
func missingLocally(format string, args ...any) finding {
	f := unknown(rota.ClassPermission, format, args...)
	f.onlyThisCheck = true
	return f
}

// applyOnError is for checks that ask an agent or a command about the target. f is a failure of the agent or the
// command itself. The result is then unknown, unless on_error of the check is down.
func (p *compiledCheck) applyOnError(f finding) finding {
	f.noRoute = f.noRoute && p.check.OnError == rota.Down
	if f.status == rota.Down && p.check.OnError != rota.Down {
		return unknown(rota.ClassExporter, "%s", f.reason)
	}
	return f
}

// excuseSilence applies Check.UnknownIfSilent.
func (p *compiledCheck) excuseSilence(f finding) finding {
	hasLostRoute := p.check.UnknownIfSilent && f.noRoute
	if p.check.ExcusesFailure(f.class) || hasLostRoute {
		return unknown(rota.ClassExporter, "the monitor does not answer: %s", f.reason)
	}
	return f
}

// noCapacity is the result of a command that could not run because others were running. It does not count as a loss of
// visibility: the other commands probably wait for endpoints that do not answer.
func noCapacity(format string, args ...any) finding {
	f := unknown(rota.ClassResource, format, args...)
	f.onlyThisCheck = true
	return f
}

// badStatus is the result when a target refuses a request with an HTTP status. It stores the status if servers use it
// to limit requests: 429 (RFC 6585 §4), 503, which is nginx's default for that, and any other with Retry-After (RFC
// 9110 §10.2.3).
func badStatus(status int, retryAfter bool, format string, args ...any) finding {
	f := down(rota.ClassStatus, format, args...)
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || retryAfter && status >= 400 {
		f.limitStatus = status
	}
	return f
}

// unwantedStatus is badStatus for a check that asks for a page. want describes the statuses that the check accepts.
func unwantedStatus(status int, retryAfter bool, want string) finding {
	f := badStatus(status, retryAfter, "status %d, want %s", status, want)
	f.httpStatus = status
	return f
}
