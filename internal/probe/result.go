package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"syscall"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// finding is the result of a probe, without its duration.
type finding struct {
	status        rota.Status
	class         rota.Class
	cause         rota.VoteCause
	reason        string
	sure          bool  // rota.Observation.Sure
	weight        uint8 // rota.Observation.Weight
	onlyThisCheck bool  // the result is unknown because this one check cannot run here; other checks can
	noRoute       bool  // of unknown: the target is down if it had a route before; see applyLostRoute
	limitStatus   int   // of down: the HTTP status, if servers use it to limit requests; see badStatus

	httpStatus int    // of down: readiness.Probe.HTTPStatus
	redirect   string // of up: readiness.Probe.Redirect
	sawHTTPS   bool   // of up: readiness.Probe.SawHTTPS
	unexamined string // of up: readiness.Probe.Unexamined; see withUnexamined

	redirectsToPage bool   // of up: see run.redirectsToPage
	pagePath        string // with redirectsToPage: see pagePath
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
	f.noRoute = f.noRoute && p.check.FailsOnError()
	if f.status == rota.Down && !p.check.FailsOnError() {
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

// classifyConnect is classify for the error of a connection that was not established.
func (r *run) classifyConnect(ctx context.Context, err error) finding {
	f := r.classify(ctx, "connect", err)
	if f.class == rota.ClassTimeout {
		f.cause = rota.CauseConnectTimeout
	}
	return f
}

// classify turns an error into a finding. phase is what failed, such as "body". Errors of this machine are unknown;
// those of the target or of the network between are down.
func (r *run) classify(ctx context.Context, phase string, err error) finding {
	if r.parent.Err() != nil {
		return unknown(rota.ClassCancelled, "cancelled")
	}
	if mayMeanNoRoute(err) {
		if local := r.from.localRouteError(r.addr); mayMeanNoRoute(local) {
			return unroutable(phase, r.addr, local)
		} else if local != nil {
			err = local // such as no descriptor: it is not known who has reported the first error
		}
	}
	var errno syscall.Errno
	if errors.As(err, &errno) {
		switch errno {
		case syscall.ECONNREFUSED:
			return down(rota.ClassRefused, "%s: refused", phase)
		case syscall.ECONNRESET, syscall.EPIPE, syscall.ECONNABORTED:
			return down(rota.ClassReset, "%s: reset by the target", phase)
		case syscall.ETIMEDOUT:
			return down(rota.ClassTimeout, "%s: timed out", phase)
		case syscall.EHOSTUNREACH, syscall.EHOSTDOWN, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.ENOPROTOOPT, syscall.EPROTO:
			return down(rota.ClassUnreachable, "%s: %s", phase, describeUnreachable(errno))
		case syscall.EACCES, syscall.EPERM:
			if errno == syscall.EACCES && r.addr.Is6() && r.plan.check.Port != 0 && !r.from.deniedLocally(netip.AddrPortFrom(r.addr, r.plan.check.Port)) {
				return down(rota.ClassUnreachable, "%s: prohibited (reported by the target's firewall or a router)", phase)
			}
			return unknown(rota.ClassPermission, "%s: not permitted here; a local firewall rule forbids it", phase)
		case syscall.EMFILE, syscall.ENFILE:
			return unknown(rota.ClassResource, "%s: no descriptor left here; raise LimitNOFILE", phase)
		case syscall.EADDRNOTAVAIL, syscall.EADDRINUSE:
			return unknown(rota.ClassResource, "%s: no local address or port left", phase)
		case syscall.ENOBUFS, syscall.ENOMEM, syscall.EAGAIN, syscall.ENOSPC: // ENOSPC is from epoll_ctl: fs.epoll.max_user_watches
			return unknown(rota.ClassResource, "%s: no memory left here (%s)", phase, errno.Error())
		case syscall.EAFNOSUPPORT, syscall.EPROTONOSUPPORT, syscall.EINVAL, syscall.ENODEV, syscall.ENXIO:
			f := unroutable(phase, r.addr, errno)
			f.noRoute = false // the routing table has not said so
			return f
		}
	}
	if ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return down(rota.ClassTimeout, "%s: not done within %v", phase, r.plan.check.Timeout)
	}
	if f, ok := r.classifyTLS(phase, err); ok {
		return f
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return down(rota.ClassReset, "%s: closed by the target", phase)
	}
	return down(rota.ClassProtocol, "%s: %s", phase, strings.TrimPrefix(err.Error(), "net/http: "))
}

func unroutable(phase string, addr netip.Addr, err error) finding {
	if addr.Is6() && addr.IsLinkLocalUnicast() && addr.Zone() == "" {
		return noRoute("%s: %v is link-local; name its interface, as in %v%%eth0", phase, addr, addr)
	}
	if addr.Zone() != "" {
		if _, e := net.InterfaceByName(addr.Zone()); e != nil {
			return noRoute("%s: this machine has no interface %s", phase, addr.Zone())
		}
	}
	var errno syscall.Errno
	switch {
	case errors.Is(err, syscall.EAFNOSUPPORT) && addr.Is6():
		return noRoute("%s: no route from here (this machine has no IPv6)", phase)
	case errors.As(err, &errno) && errno != syscall.ENETUNREACH && errno != syscall.EHOSTUNREACH:
		return noRoute("%s: no route from here (%s)", phase, errno.Error())
	}
	return noRoute("%s: no route from here", phase)
}

// describeUnreachable returns a text that says who has reported that the target is unreachable.
func describeUnreachable(errno syscall.Errno) string {
	switch errno {
	case syscall.EHOSTUNREACH, syscall.EHOSTDOWN:
		return "host unreachable (reported by a router, or no answer in the local network)"
	case syscall.ENETUNREACH, syscall.ENETDOWN:
		return "network unreachable (reported by a router)"
	}
	return errno.Error()
}

// deniedLocally reports whether this machine itself forbids the connection. Over IPv6 an ICMP message of a remote
// firewall has the same error number (RFC 4443 §3.1, codes 1, 5 and 6). Only a local rule fails before anything is
// sent, so the connection attempt is cancelled at once.
func (o origin) deniedLocally(to netip.AddrPort) bool {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	d := net.Dialer{Control: func(network, address string, c syscall.RawConn) error {
		cancel()
		return o.control(network, address, c)
	}}
	c, err := d.DialTCP(ctx, "tcp", o.addrPort(), to)
	if err != nil {
		return errors.Is(err, syscall.EACCES)
	}
	_ = c.Close()
	return false
}

// Alerts of RFC 8446 §6 that probes tell apart.
const (
	alertUnexpectedMessage    = 10
	alertHandshakeFailure     = 40
	alertBadCertificate       = 42 // from here to 48 about our certificate, except 47
	alertIllegalParameter     = 47
	alertUnknownAuthority     = 48
	alertProtocolVersion      = 70
	alertInsufficientSecurity = 71
	alertNoRenegotiation      = 100 // of TLS 1.2
	alertUnrecognizedName     = 112
	alertCertificateMissing   = 116
	alertNoProtocol           = 120
)

// alertOf returns the TLS alert with which the target ended a connection; ok is false if there was none.
func alertOf(err error) (code uint64, text string, ok bool) { return alertBy("remote error", err) }

func alertBy(side string, err error) (code uint64, text string, ok bool) {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != side {
		return 0, "", false
	}
	// crypto/tls does not export the type of the alert; its value is the code of RFC 8446 §6.
	if v := reflect.ValueOf(op.Err); v.Kind() == reflect.Uint8 {
		code = v.Uint()
	}
	return code, strings.TrimPrefix(op.Err.Error(), "tls: "), true
}

// classifyTLS does the same for errors of crypto/tls. Certificates are judged by checkChain.
func (r *run) classifyTLS(phase string, err error) (finding, bool) {
	var record tls.RecordHeaderError
	if errors.As(err, &record) {
		return down(rota.ClassTLS, "%s: the target does not speak TLS", phase), true
	}
	if code, text, ok := alertOf(err); ok {
		switch {
		case r.certSent && (code == alertHandshakeFailure || alertBadCertificate <= code && code <= alertUnknownAuthority && code != alertIllegalParameter):
			return down(rota.ClassTLS, "%s: the target refuses our client certificate (%s)", phase, text), true
		case code == alertCertificateMissing, r.certRequested && (code == alertBadCertificate || code == alertHandshakeFailure):
			return down(rota.ClassTLS, "%s: the target requires a client certificate", phase), true
		case code == alertProtocolVersion:
			return down(rota.ClassTLS, "%s: the target offers neither TLS 1.2 nor 1.3", phase), true
		case code == alertNoProtocol:
			return down(rota.ClassTLS, "%s: the target does not offer %s", phase, r.plan.alpnProtocol()), true
		case code == alertUnrecognizedName:
			return down(rota.ClassTLS, "%s: the target does not know the server name %s", phase, r.plan.certificateName(r.addr)), true
		}
		return down(rota.ClassTLS, "%s: alert %d (%s)", phase, code, text), true
	}
	if phase == "tls" {
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return down(rota.ClassTLS, "tls: closed during the handshake"), true
		case strings.Contains(err.Error(), "IPv4-mapped IPv6 address"):
			// Go cannot parse such a certificate, although curl can. "Unknown" would hide the server's real failures.
			return down(rota.ClassTLS, "tls: a certificate has an IPv4-mapped address such as ::ffff:192.0.2.1, "+
				"which rota cannot read; issue it again with the plain IPv4 address"), true
		}
		return down(rota.ClassTLS, "tls: %s", strings.TrimPrefix(err.Error(), "tls: ")), true
	}
	return finding{}, false
}
