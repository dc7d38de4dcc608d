package probe

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A proxy on port 80 redirects to https without asking its application. So the probe also requests that https page, at
// the same address. The user has not configured this request, and it may fail for reasons that clients do not have: a
// firewall, a private CA, a rate limit. Only 502 and 504 count, with which a proxy says that its application is dead.

// hurriedWait is how long a hurried probe waits for the https page, in addition to two times the duration of the first
// request. That is enough for the further round trips of TLS.
const hurriedWait = 250 * time.Millisecond

// isHurried reports whether the next probe of e must not wait long for the https page, because a vote may depend on
// its success. Otherwise a firewall that drops port 443 would delay each return by two timeouts. A target that has
// failed because of a status gets the whole timeout, since it would pass whenever its 502 comes late.
func (e *entry) isHurried() bool {
	voteMayWait := e.opinion.Status != rota.Up || e.fast
	return voteMayWait && e.opinion.Class != rota.ClassStatus
}

// asksHTTPSPage reports whether the check is a request to port 80 that says nothing about redirects.
func (p *compiledCheck) asksHTTPSPage() bool {
	isPort80 := p.check.Kind == rota.KindHTTP && p.check.Port == defaultPort(false)
	return isPort80 && !p.check.Follow && slices.Equal(p.status, defaultStatus)
}

// httpsPath returns the path and query of a redirect to https with the name that was asked. For other redirects it
// returns "".
func (r *run) httpsPath(from httpRequest, location string) string {
	to, err := url.Parse(location)
	if err != nil || to.Scheme != "https" || to.Port() != "" && to.Port() != "443" {
		return ""
	}
	asked := url.URL{Host: r.headerFields(from)[0].Value}
	path := to.RequestURI()
	if !strings.EqualFold(to.Hostname(), asked.Hostname()) || rota.SentTextProblem("path", path) != "" {
		return ""
	}
	return strings.Clone(path) // the location may share the memory of the response
}

// judgeHTTPSPage requests the page to which the request from was redirected. passed is the finding of that redirect.
func (r *run) judgeHTTPSPage(ctx context.Context, from httpRequest, passed finding) finding {
	if !r.hasBadStatus && r.p.limited.has(r.addr, r.now()) { // A target that has got a 502 must not pass for this reason.
		return passed
	}
	if r.answered.IsZero() {
		r.answered = r.now() // the response time of a target stays that of the configured request
	}
	host := strings.TrimSuffix(r.headerFields(from)[0].Value, ":80")
	request := httpRequest{tls: true, method: http.MethodGet, host: host, path: passed.httpsPath, crossOrigin: true}
	if from.method == http.MethodHead {
		request.method = http.MethodHead
	}
	done := r.begin("https")
	response := r.fetchHTTPSPage(ctx, request)
	if response.status == 0 {
		done("no response, which does not count")
		return passed
	}
	done("status " + strconv.Itoa(response.status))

	switch status := response.status; {
	case status == http.StatusBadGateway, status == http.StatusGatewayTimeout:
		f := down(rota.ClassStatus, "status %d after the redirect to https", status)
		f.httpStatus = status
		return f
	case isRedirect(status):
		if next := r.shownRedirect(request, response.value("Location")); next != "" {
			passed.redirect, passed.sawHTTPS = next, true
		}
	case status/100 == 2:
		passed.redirect, passed.sawHTTPS = "", true
	}
	return passed
}

// fetchHTTPSPage sends the request to port 443. The status of the response is 0 if none has arrived in time.
//
// The request has a run and a trace of its own, so that its connection and its certificate do not count as those of
// the check. The certificate is not verified, because the check could not name a CA, and no credential is sent.
func (r *run) fetchHTTPSPage(ctx context.Context, request httpRequest) httpResponse {
	now := r.now()
	limit := r.trace.Started.Add(r.plan.check.Timeout).Sub(now)
	if r.hurried {
		limit = min(limit, hurriedWait+2*now.Sub(r.trace.Started))
	}
	if r.loop != nil {
		ctx = r.loop.withTimeout(limit)
	} else {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	check := &compiledCheck{maxBody: r.plan.maxBody, check: rota.Check{
		Kind: rota.KindHTTPS, Port: defaultPort(true), Verify: rota.VerifyNone,
		Header: r.plan.check.Header, ProxyProtocol: r.plan.check.ProxyProtocol,
	}}
	second := &run{
		p: r.p, addr: r.addr, from: r.from, parent: r.parent, loop: r.loop, buffer: r.buffer, secrets: r.secrets,
		plan:  &checkPlan{planKey: planKey{compiledCheck: check, host: request.host}, allGroupsSince: r.plan.allGroupsSince},
		trace: &Trace{Started: now},
	}
	c, tcp, release, bad := second.openConn(ctx, true)
	if bad != nil {
		return httpResponse{}
	}
	defer func() { release(); _ = tcp.Close() }()
	response := second.exchange(c, request)
	if response.err == nil && check.maxBody > 0 {
		second.buffer = responseBuffers.Get().(*responseBuffer) // the caller still reads the response
		second.finishConn(c, tcp)
		responseBuffers.Put(second.buffer)
	}
	return response
}
