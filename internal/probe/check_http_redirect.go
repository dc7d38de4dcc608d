package probe

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A proxy on port 80 redirects to https without asking its application. So every second probe requests "the page"
// instead, from port 443 of the same address. The user has not configured this request, and it may fail for reasons
// that clients do not have: a firewall, a private CA, a rate limit, a short timeout. Only the signs of a dead or hung
// application therefore fail the check.
//
// This file and check_http_redirect_background.go have the whole rule. docs/reference/checks.md describes it, and
// DESIGN.md gives the reasons.

const (
	// uncountedSilences is how often in a row a quick page may stay silent before that counts as a failure. These
	// probes keep the regular interval, so a page may be slow for two intervals, for example during a nightly job.
	uncountedSilences = 2
	// answerElsewhereFor is for how many intervals an answer of the page at one address shows that the page hangs at
	// another address, if some address has failed since. A working target asks its page in every second interval.
	answerElsewhereFor = 3
	// probesWithoutPage is how many probes ask only port 80 after a possible rate limit or firewall at port 443.
	probesWithoutPage = 6
	// limitedFor is how long pages are skipped at an address that may have applied a rate limit to a configured check.
	limitedFor = 10 * time.Second
	// limitedWithoutVoteFor replaces limitedFor for a target that has no vote, and needs its page to get a vote. It is
	// long enough for the next fast probe of the configured check.
	limitedWithoutVoteFor = 2 * time.Second
)

// pageResult is the outcome of a request for the page.
type pageResult uint8

const (
	pageNotAsked    pageResult = iota
	pageNoHandshake            // so the same probe has asked port 80
	pageSilent                 // no response after the handshake
	pageQuick                  // 2xx or 3xx, in less than half the timeout
	pageSlow                   // 2xx or 3xx, but later
	pageBadGateway             // 502 or 504, with which a proxy says that its application is dead
	pageRefused                // a status that may be a rate limit, or a connection that has ended without a response
	pageOtherStatus            // such as 401, 404 or 500, which may be the usual response of the page
)

// askedPort80 reports whether a scheduled probe with this result has sent the configured request.
func (p pageResult) askedPort80() bool { return p == pageNotAsked || p == pageNoHandshake }

// pageState is what the scheduler remembers about the page of a target. It stays zero if port 80 does not redirect.
type pageState struct {
	isNext   bool  // the next probe asks the page, and not port 80
	isQuick  bool  // the last 2xx or 3xx was quick; a proxy's own errors say nothing about the speed of the page
	silences uint8 // of a quick page, in a row; at most uncountedSilences + 1
	skips    uint8 // how many more probes ask only port 80

	hasFailed bool // the page has failed, and neither has the target recovered nor has port 80 failed since
}

// pageJob is what a probe knows about the page.
type pageJob struct {
	pageState
	path string // empty: the check's own path

	hangs        bool // the page is silent, and another address or a background request shows that it is not just slow
	inBackground bool // this is a background request, and not a probe
}

// mayBeOutdated reports whether the probe must ask port 80 for the path again. A deploy may have moved the redirect from
// /v1/ to /v2/, and /v1/ would then fail for ever.
func (j pageJob) mayBeOutdated() bool { return j.hasFailed && j.path != "" }

// after returns the state after a probe. redirects says whether port 80 has answered with a redirect to the page.
func (s pageState) after(page pageResult, status rota.Status, redirects bool) pageState {
	if page.askedPort80() && status == rota.Up && !redirects {
		return pageState{}
	}
	if page == pageNotAsked {
		return s.afterPort80(status)
	}
	next := s.afterPage(page, status)
	next.hasFailed = s.hasFailed
	if status == rota.Down || status == rota.Draining {
		next.hasFailed = !page.askedPort80()
	}
	return next
}

// afterPage returns the state after a request for the page, except for hasFailed.
func (s pageState) afterPage(page pageResult, status rota.Status) pageState {
	switch page {
	case pageSilent:
		if !s.isQuick {
			return pageState{}
		}
		hasPassed := status == rota.Up // so the ports alternate again
		return pageState{isNext: !hasPassed, isQuick: true, silences: min(s.silences, uncountedSilences) + 1}
	case pageBadGateway:
		return pageState{isNext: true, isQuick: s.isQuick}
	case pageNoHandshake, pageRefused:
		return pageState{isQuick: s.isQuick, skips: probesWithoutPage}
	case pageOtherStatus:
		return pageState{isQuick: s.isQuick}
	}
	return pageState{isQuick: page == pageQuick}
}

// afterPort80 returns the state after a result of port 80 alone. A failure ends the skips, because a server that was
// down had no handshake either, and its application may start later than its proxy.
func (s pageState) afterPort80(status rota.Status) pageState {
	switch status {
	case rota.Up:
		s.skips = max(s.skips, 1) - 1
	case rota.Down, rota.Draining:
		s.skips, s.hasFailed = 0, false
	}
	s.isNext = status == rota.Up && s.skips == 0
	return s
}

// The scheduler's part: which request comes next, when it comes, and whether a redirect counts.

// isWorking reports whether the target is up, and no failure or silence is being confirmed.
func (e *entry) isWorking() bool {
	hasUncountedSilence := 0 < e.page.silences && e.page.silences <= uncountedSilences
	return e.opinion.Status == rota.Up && e.failures == 0 && !hasUncountedSilence
}

// pageJobFor returns what the next probe of e knows about the page.
func (s *scheduler) pageJobFor(e *entry) pageJob {
	page := pageJob{pageState: e.page, path: s.pagePaths[e.id()]}
	page.hangs = s.answersElsewhere(e) || s.hangsInBackground(e)
	mustPause := func(pause time.Duration) bool {
		return s.limited.has(s.list.addresses.at(int(e.place)), s.now(), pause)
	}
	switch {
	case e.isWorking():
		page.isNext = page.isNext && !mustPause(limitedFor)
	case page.hasFailed: // otherwise port 80 would supply the remaining successes after a single 503
		page.isNext = true
	case e.opinion.Status == rota.Unknown:
		page.isNext = page.isNext && !mustPause(limitedWithoutVoteFor)
	}
	return page
}

// answersElsewhere tells a hung application from a slow database that all servers share. It reports whether the silent
// page of e has answered since its first silence, which must have been at another address. A slow answer counts too,
// because a standby that gets all the load would otherwise send its clients back to the hung server. For the same reason, the
// answer expires only if an address has failed since, because only then may the clients need the silent server.
func (s *scheduler) answersElsewhere(e *entry) bool {
	answered := e.plan.lastPageAnswer
	if e.page.silences == 0 || answered < s.firstSilences[e.id()] {
		return false
	}
	isRecent := answered >= coarse(s.now()-answerElsewhereFor*int64(e.plan.check.Interval))
	return isRecent || e.plan.lastFailure < answered
}

// notePageTimes keeps the times that answersElsewhere needs. e.page already includes the probe.
func (s *scheduler) notePageTimes(e *entry, t *Trace) {
	began := coarse(int64(t.Started.Sub(s.base)))
	takesNoClients := t.Observation.Status == rota.Down || t.Observation.Status == rota.Draining
	passesWithoutPage := t.page == pageNotAsked && t.Observation.Status == rota.Up && !t.redirectsToPage
	switch {
	case t.page == pageQuick || t.page == pageSlow || passesWithoutPage:
		e.plan.lastPageAnswer = max(e.plan.lastPageAnswer, began)
	case takesNoClients && t.page != pageSilent:
		e.plan.lastFailure = max(e.plan.lastFailure, began)
	}
	switch {
	case e.page.silences == 0:
		delete(s.firstSilences, e.id())
	case e.page.silences == 1 && t.page == pageSilent:
		s.firstSilences[e.id()] = began
	}
}

// applyRedirect adds a probe to e.page, and returns the observation to use. awaitsPage says that the probe is not
// counted, because a target that is not up has shown only its redirect. The caller holds the prober's mu.
func (s *scheduler) applyRedirect(e *entry, t *Trace, o rota.Observation) (_ rota.Observation, awaitsPage bool) {
	if t.mayBeLimitedAtPort443() && e.opinion.Status != rota.Down {
		s.limited.add(t.Address, s.now())
	}
	if t.pagePath != "" {
		s.pagePaths[e.id()] = t.pagePath
	} else if t.redirectsToPage {
		delete(s.pagePaths, e.id())
	}
	if e.isWorking() {
		e.page.hasFailed = false
	}
	sawOnlyRedirect := t.redirectsToPage && t.page == pageNotAsked
	hasTriedPage := e.successes > 0 || e.page.skips > 0 // since the last failure
	e.page = e.page.after(t.page, o.Status, t.redirectsToPage)
	s.notePageTimes(e, t)
	if t.page == pageSilent && e.page.isQuick {
		s.background.add(e.id())
	}
	if sawOnlyRedirect && !hasTriedPage && e.opinion.Status != rota.Up {
		return notCounted(o, "rota asks for the https page first"), true
	}
	return o, false
}

// pageDue returns the time of the probe that follows a redirect which was not counted. All names of a server return
// together, so each of them adds a fast interval to the wait. Otherwise the server would get twice their requests.
func (s *scheduler) pageDue(e *entry, began, now int64) int64 {
	timing := e.plan.check.Timing
	names := time.Duration(s.list.phases[e.place].sharing())
	wait := min(names*s.pacer.fastInterval(timing), timing.Interval)
	return max(began+int64(wait), now)
}

// mayBeLimitedAtPort443 reports whether a rate limit may have refused a configured check of port 443. A check that
// expects such a status has met no limit.
func (t *Trace) mayBeLimitedAtPort443() bool {
	return t.Port == defaultPort(true) && (isRefusal(t.httpStatus) || isRefusal(t.limitStatus))
}

// isRefusal reports whether a status may come from a rate limit. HAProxy and Apache's mod_evasive refuse with 403.
func isRefusal(status int) bool {
	return status == http.StatusForbidden || status == http.StatusTooManyRequests ||
		status == http.StatusServiceUnavailable
}

// limitedAddresses has the addresses at which a configured check has recently met a rate limit on port 443.
//
// For example, twenty names check http://{}/ and one checks https://{}/. The pages of the twenty would use up the
// server's limit, and the last name would fail over although it works. So these pages are skipped for a while.
type limitedAddresses struct {
	until     map[netip.Addr]int64
	nextSweep int64
}

func (l *limitedAddresses) add(addr netip.Addr, now int64) {
	if l.until == nil {
		l.until = map[netip.Addr]int64{}
	}
	if now >= l.nextSweep {
		maps.DeleteFunc(l.until, func(_ netip.Addr, until int64) bool { return now >= until })
		l.nextSweep = now + int64(limitedFor)
	}
	l.until[addr] = now + int64(limitedFor)
}

// has reports whether the last refusal at an address is less than a pause ago. The pause is at most limitedFor.
func (l *limitedAddresses) has(addr netip.Addr, now int64, pause time.Duration) bool {
	return now < l.until[addr]-int64(limitedFor-pause)
}

// The probe's part: the request for the page, and its finding.

// redirectsToPage reports whether a redirect leads from port 80 to https, with the name that was asked. A check that
// says how to treat redirects has no page.
func (r *run) redirectsToPage(from httpRequest, location string) bool {
	check := &r.plan.check
	isPort80 := check.Kind == rota.KindHTTP && check.Port == defaultPort(false)
	if !isPort80 || check.Follow || !slices.Equal(r.plan.status, defaultStatus) {
		return false
	}
	to, err := url.Parse(location)
	if err != nil || to.Scheme != "https" || to.Port() != "" && to.Port() != "443" {
		return false
	}
	asked := url.URL{Host: r.headerFields(from)[0].Value}
	return strings.EqualFold(to.Hostname(), asked.Hostname())
}

// pagePath returns the path of the page behind a redirect, or "" if that is the check's own path. A check of "/" names
// no page, so the redirect chooses it. If port 80 redirects to /app/, the proxy may answer "/" on port 443 itself.
func pagePath(from httpRequest, location string) string {
	to, err := url.Parse(location)
	if err != nil || from.path != "/" {
		return ""
	}
	path := to.RequestURI()
	if path == from.path || rota.SentTextProblem("path", path) != "" {
		return ""
	}
	return strings.Clone(path) // the location may share the memory of the response
}

// addPage requests the page after the redirect has passed, for a probe that asks both ports.
func (r *run) addPage(ctx context.Context, configured httpRequest, redirect finding) finding {
	if r.answered.IsZero() {
		r.answered = r.now() // the response time of a target stays that of the configured request
	}
	r.page.path = redirect.pagePath
	page, hasFinding := r.probePage(ctx, configured)
	if hasFinding && page.status != rota.Up {
		return page
	}
	if page.sawHTTPS {
		redirect.redirect, redirect.sawHTTPS = page.redirect, true
	}
	return redirect
}

// probePage requests the page in place of the configured request. Without a handshake, it returns no finding.
func (r *run) probePage(ctx context.Context, configured httpRequest) (f finding, hasFinding bool) {
	host := strings.TrimSuffix(r.headerFields(configured)[0].Value, ":80")
	path := cmp.Or(r.page.path, configured.path)
	request := httpRequest{tls: true, method: http.MethodGet, host: host, path: path, crossOrigin: true}
	if configured.method == http.MethodHead {
		request.method = http.MethodHead
	}

	began, done := r.now(), r.begin("https")
	response, hadHandshake := r.fetchPage(ctx, request)
	if !hadHandshake {
		done("no handshake, so port 80 decides")
		r.trace.page = pageNoHandshake
		return finding{}, false
	}
	if response.headComplete {
		done("status " + strconv.Itoa(response.status))
	} else {
		done("no response")
	}

	f, r.trace.page = r.judgePage(request, response, r.now().Sub(began))
	if f.status == rota.Up && !f.sawHTTPS { // readiness must know that the check has not reached the application
		f.redirect = r.shownRedirect(request, request.path)
	}
	return f, true
}

// judgePage turns the response of the page, or the lack of a response after the handshake, into a finding.
func (r *run) judgePage(request httpRequest, response httpResponse, took time.Duration) (finding, pageResult) {
	const withStatus = "status %d after the redirect to https"
	const withHarmlessStatus = withStatus + ", which does not fail the check"
	switch status := response.status; {
	case !response.headComplete && timedOut(response.err):
		return r.judgeSilentPage(), pageSilent
	case !response.headComplete:
		return up("no valid response after the redirect to https, which does not fail the check"), pageRefused
	case status == http.StatusBadGateway, status == http.StatusGatewayTimeout:
		f := down(rota.ClassStatus, withStatus, status)
		f.httpStatus = status
		return f, pageBadGateway
	case isRefusal(status):
		return up(withHarmlessStatus, status), pageRefused
	case status < 200 || status > 399:
		return up(withHarmlessStatus, status), pageOtherStatus
	}

	f := up(withStatus, response.status)
	if location := response.value("Location"); isRedirect(response.status) && location != "" {
		f.redirect = r.shownRedirect(request, location)
	}
	f.sawHTTPS = response.status < 300 || f.redirect != ""
	if took < r.plan.check.Timeout/2 {
		return f, pageQuick
	}
	return f, pageSlow
}

// judgeSilentPage tells a hung application from a slow page. A proxy sends its 504 only long after the check's timeout.
func (r *run) judgeSilentPage() finding {
	const silent = "no response within %v after the redirect to https"
	timeout := r.plan.check.Timeout
	switch {
	case r.page.isQuick && r.page.silences < uncountedSilences:
		return unknown(rota.ClassTimeout, silent+": not counted, the page may be slow for a moment", timeout)
	case r.page.hangs:
		return down(rota.ClassTimeout, silent, timeout)
	}
	return up(silent+", but the page may just be slow", timeout)
}

// fetchPage sends the request to port 443. The handshake gets a third of the timeout, so that the same probe can still
// ask port 80.
//
// The request has a run and a trace of its own, so that its connection and its certificate do not count as those of
// the check. The certificate is not verified, because the check could not name a CA, and no credential is sent.
func (r *run) fetchPage(ctx context.Context, request httpRequest) (response httpResponse, hadHandshake bool) {
	check := &compiledCheck{maxBody: r.plan.maxBody, check: rota.Check{
		Kind: rota.KindHTTPS, Port: defaultPort(true), Verify: rota.VerifyNone,
		Header: r.plan.check.Header, ProxyProtocol: r.plan.check.ProxyProtocol,
	}}
	second := &run{
		p: r.p, addr: r.addr, from: r.from, parent: r.parent, loop: r.loop, buffer: r.buffer, secrets: r.secrets,
		plan:  &checkPlan{planKey: planKey{compiledCheck: check, host: request.host}, allGroupsSince: r.plan.allGroupsSince},
		trace: &Trace{Started: r.now()},
	}

	handshakeCtx, endLimit := r.limitStep(ctx, r.plan.check.Timeout/3)
	c, tcp, release, bad := second.openConn(handshakeCtx, true)
	if bad != nil {
		endLimit()
		return httpResponse{}, false
	}
	defer func() { _ = tcp.Close() }()
	release()
	isLate := handshakeCtx.Err() != nil // the limit may still interrupt the connection
	endLimit()
	if isLate {
		return httpResponse{}, false
	}

	release = second.attachDeadline(ctx, tcp)
	defer release()
	response = second.exchange(c, request)
	if response.err == nil && check.maxBody > 0 {
		second.buffer = responseBuffers.Get().(*responseBuffer) // the caller still reads the response
		second.finishConn(c, tcp)
		responseBuffers.Put(second.buffer)
	}
	return response, true
}
