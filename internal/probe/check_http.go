package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/util/text"
)

var (
	httpKind = kind{
		CheckKind: rota.CheckKind{Kind: rota.KindHTTP, Port: 80, Path: rota.RequestPath},
		probe:     probeHTTP, prepare: prepareHTTP, canRunInLoop: true, needsTCP: true,
	}
	httpsKind = kind{
		CheckKind: rota.CheckKind{Kind: rota.KindHTTPS, Port: 443, TLS: rota.AlwaysTLS, Path: rota.RequestPath},
		probe:     probeHTTP, prepare: prepareHTTP, canRunInLoop: true, needsTCP: true,
	}
)

// prepareHTTP checks the settings of an HTTP check and compiles its rules for JSON.
func prepareHTTP(plan *compiledCheck) error {
	c := &plan.check
	var errs []error
	if body, ok := methods[c.Method]; c.Method != "" && !ok {
		errs = append(errs, fmt.Errorf("method %q: want GET, HEAD, OPTIONS, POST, PUT or PATCH", c.Method))
	} else if c.Data != "" && !body {
		errs = append(errs, errors.New("data goes with POST, PUT or PATCH"))
	}
	if len(c.Data) > rota.MaxData {
		errs = append(errs, fmt.Errorf("data is longer than %d bytes", rota.MaxData))
	}
	if d := c.DrainHeader; d != "" && d != "-" && !isToken(d) {
		errs = append(errs, fmt.Errorf("drain_header %q is no name of a header field", d))
	}
	if c.HTTP2 && (c.Reuse || c.Watch) {
		errs = append(errs, errors.New("reuse and watch are for HTTP/1.1; leave out http2"))
	}
	errs = append(errs, validateAuth(c))
	if len(c.JSON) > rule.MaxJSONRules {
		errs = append(errs, fmt.Errorf("more than %d rules on JSON", rule.MaxJSONRules))
	}
	var rules []rule.ParsedJSON
	for _, r := range c.JSON {
		p, err := rule.ParseJSON(r)
		rules, errs = append(rules, p), append(errs, err)
	}
	if c.BodyNot != "" && c.Method == http.MethodHead {
		errs = append(errs, errors.New("an answer to HEAD has no body that body_not could hold for"))
	}
	if len(rules) > 0 && c.Method == http.MethodHead {
		errs = append(errs, errors.New("an answer to HEAD has no body that rules on JSON could hold for"))
	}
	plan.prepared = rules
	plan.sameRequest = c.Auth.Secret == "" && len(c.Path) < maxHead/2 && isPlainLines([]byte(c.Path)) &&
		!slices.ContainsFunc(c.Header, func(h rota.Header) bool { return strings.EqualFold(h.Name, "Host") })
	return errors.Join(errs...)
}

// validateAuth returns what is wrong with the authentication settings of a check, or nil.
func validateAuth(c *rota.Check) error {
	twice := slices.ContainsFunc(c.Header, func(h rota.Header) bool { return strings.EqualFold(h.Name, "Authorization") })
	switch a := c.Auth; {
	case a == rota.Auth{}:
		return nil
	case a.Secret == "":
		return errors.New("auth names a user without a secret")
	case strings.Contains(a.User, ":") || !isFieldValue(a.User):
		return fmt.Errorf("auth: user %q has a colon or a control character (RFC 7617 §2)", a.User)
	case twice:
		return errors.New("auth and a header Authorization: leave out one")
	}
	return nil
}

// probeHTTP sends a request, follows redirects if the check says so, and judges the response. It writes and reads
// HTTP/1.1 itself, so one deadline and one byte limit hold for everything.
func probeHTTP(ctx context.Context, r *run) finding {
	c := &r.plan.check
	auth, bad := r.authorization()
	if bad != nil {
		return *bad
	}
	r.buffer = responseBuffers.Get().(*responseBuffer)
	defer func() { responseBuffers.Put(r.buffer) }()
	p := httpRequest{tls: c.Kind == rota.KindHTTPS, method: c.Method, host: r.plan.host, path: c.Path, data: c.Data, auth: auth, cacheable: r.plan.sameRequest && len(r.plan.host) < maxHead/4}
	if p.method == "" {
		p.method = http.MethodGet
	}
	if p.path == "" {
		p.path = "/"
	}
	asksBothPorts := r.plan.once || r.page.mayBeOutdated()
	if r.page.isNext && !asksBothPorts {
		f, hasFinding := r.probePage(ctx, p)
		if hasFinding || r.page.inBackground { // a background request never asks port 80
			return f
		}
	}
	for hops := 0; ; hops++ {
		f, next := r.fetch(ctx, p)
		if next == nil {
			if hops > 0 && f.status == rota.Up && isLoginPath(p.path) {
				f.redirect = r.shownRedirect(p, p.path)
			}
			if f.redirectsToPage && asksBothPorts {
				return r.addPage(ctx, p, f)
			}
			return f
		}
		if hops == maxRedirects {
			return down(rota.ClassRedirect, "more than %d redirects", maxRedirects)
		}
		r.begin("redirect")(r.secrets.redactedPath(next.path))
		p = *next
	}
}

// fetch sends one request. If the response is a redirect to follow, it returns the next request.
func (r *run) fetch(ctx context.Context, p httpRequest) (finding, *httpRequest) {
	r.answered = time.Time{}
	if k, release := r.takeKeptConn(ctx, p); k != nil {
		f, next, again := r.fetchKept(ctx, p, k, release)
		if !again {
			return f, next
		}
		r.begin("again")("the kept connection had ended")
	}
	c, tcp, release, bad := r.openConn(ctx, p.tls)
	if bad != nil {
		return *bad, nil
	}
	kept := false
	defer func() {
		release()
		if !kept {
			_ = tcp.Close()
		}
	}()
	exchange, over := r.exchange, c
	if r.plan.check.HTTP2 {
		exchange = r.exchangeHTTP2
	} else if r.declines {
		over = decliningConn{c}
	}
	a := exchange(over, p)
	a.reusable = a.reusable && !r.declines // crypto/tls writes nothing after its alert
	if sentAlert(a.err, alertUnexpectedMessage) && !r.declines {
		r.begin("again")("without renegotiation")
		r.declines = true
		_ = tcp.Close() // a server may serve one connection at a time
		return r.fetch(ctx, p)
	}
	f, next := r.handleResponse(ctx, p, a)
	if a.reusable && next == nil {
		release()
		kept = r.keepConn(ctx, nil, c, tcp)
	}
	if a.err == nil && !kept && r.plan.maxBody > 0 && !r.plan.check.HTTP2 {
		r.finishConn(c, tcp)
	}
	return f, next
}

// fetchKept is fetch over a kept connection. If again is true, the connection had ended, and the request must be sent
// over a new one.
func (r *run) fetchKept(ctx context.Context, p httpRequest, k *keptConn, release func()) (f finding, next *httpRequest, again bool) {
	kept := false
	defer func() {
		release()
		if !kept {
			k.close()
		}
	}()
	a := r.exchange(k.conn, p)
	// A server may close an idle connection at any time (RFC 9112 §9.5), also while a request is on its way. Some first
	// send 408, which is not the response to the request (RFC 9110 §15.5.9).
	closed := a.err != nil && !a.started && !timedOut(a.err)
	if (closed || a.err == nil && a.status == http.StatusRequestTimeout) && ctx.Err() == nil {
		return finding{}, nil, true
	}
	if f, next = r.handleResponse(ctx, p, a); a.reusable && next == nil {
		release()
		kept = r.keepConn(ctx, k, k.conn, k.tcp)
	}
	return f, next, false
}

// handleResponse adds a response to the trace and judges it.
func (r *run) handleResponse(ctx context.Context, p httpRequest, a httpResponse) (f finding, next *httpRequest) {
	r.trace.Received, r.trace.ReceivedSize = r.redactedHead(a.head), len(a.body)
	r.acks.cutOff = a.started && isReset(a.err)
	if r.plan.searchesBody() && hasGzip(&a) {
		a = r.unpack(a)
	}
	if r.plan.body != nil || r.plan.bodyNot != nil {
		a = r.decode(a)
	}
	if r.plan.once {
		r.trace.Page = string(r.secrets.redact(a.body))
	}
	if r.loop != nil && r.plan.judgedBytes(a) > maxInlineBytes {
		f, next = r.judgeLargeResponse(ctx, p, a)
	} else {
		f, next = r.judgeResponse(ctx, p, a)
	}
	if r.plan.once && f.status == rota.Down && (f.class == rota.ClassStatus || f.class == rota.ClassBody) {
		r.trace.Received += "\n\n" + escape(r.secrets.redact(a.body[:min(len(a.body), maxShownBody+1)]), maxShownBody)
	}
	return r.secrets.withoutSecrets(f, a), next
}

// searchesBody reports whether the check has a condition for the body.
func (p *compiledCheck) searchesBody() bool {
	return p.body != nil || p.bodyNot != nil || len(p.check.JSON) > 0
}

// hasGzip reports whether the body is compressed with gzip.
func hasGzip(a *httpResponse) bool {
	coding := strings.ToLower(a.value("Content-Encoding"))
	return coding == "gzip" || coding == "x-gzip"
}

// judgedBytes returns how many bytes of a response are searched.
func (p *compiledCheck) judgedBytes(a httpResponse) int {
	n := len(a.body) + len(a.decoded)
	for _, h := range p.check.ExpectHeader {
		for _, v := range a.header.Values(h.Name) {
			n += len(v)
		}
	}
	return n
}

// judgeLargeResponse is judgeResponse on a goroutine.
func (r *run) judgeLargeResponse(ctx context.Context, p httpRequest, a httpResponse) (f finding, next *httpRequest) {
	r.loop.offload(func() { f, next = r.judgeResponse(ctx, p, a) })
	return f, next
}

// exchange sends p over HTTP/1.1 and reads the response.
func (r *run) exchange(c net.Conn, p httpRequest) httpResponse {
	request, note := r.buildRequest(p)
	begun := r.now()
	_, err := c.Write(request)
	sent := r.now()
	r.trace.addStep("request", begun, sent, note)
	if err != nil && timedOut(err) {
		return httpResponse{err: err, unsent: true}
	}
	var came time.Time
	a := readResponse(c, p.method, r.plan.maxBody, r.buffer, func() { came = r.now() })
	r.recordResponse(sent, came, a)
	return a
}

// timedOut reports whether err is a timeout of a connection. After any other error of a write the response is still
// read: a server may answer and close before it has read the whole request.
func timedOut(err error) bool {
	n, ok := errors.AsType[net.Error](err)
	return ok && n.Timeout()
}

// judgeResponse turns a response into a finding. If it is a redirect to follow, it returns the next request.
func (r *run) judgeResponse(ctx context.Context, p httpRequest, a httpResponse) (finding, *httpRequest) {
	if a.err != nil {
		return r.classifyResponse(ctx, a), nil
	}
	if f, leaves := r.plan.announcesDrain(a); leaves {
		return f, nil
	}
	if r.plan.check.Follow && isRedirect(a.status) && a.value("Location") != "" {
		if repeatsSecret(a, r.credential) {
			return down(rota.ClassRedirect, "redirect with the check's credential"), nil
		}
		return r.plan.redirect(r.addr, p, a)
	}
	r.measureJSON(a.body)
	f := r.plan.matchExpectations(a)
	if f.status != rota.Up {
		return f, nil
	}
	redirects := isRedirect(a.status) && a.value("Location") != ""
	if redirects {
		f.redirect = r.shownRedirect(p, a.value("Location"))
		f.redirectsToPage = r.redirectsToPage(p, a.value("Location"))
	}
	if f.redirectsToPage {
		f.pagePath = pagePath(p, a.value("Location"))
	}
	// A pattern that must match fails if it is given too little text. Only body_not passes for lack of text.
	switch {
	case redirects && f.redirect == "":
		f = f.withUnexamined("the redirect has no usable Location, so no page was examined; check the path of a page")
	case r.plan.bodyNot == nil:
	case redirects:
		f = f.withUnexamined("body_not searched only the redirect, not the page behind it; check the URL of that page")
	default:
		if why := a.unsearched(); why != "" {
			f = f.withUnexamined("body_not " + why)
		}
	}
	return f, nil
}

// announcesDrain checks for the header field with which an endpoint announces that it will stop. It counts with any
// status.
func (p *compiledCheck) announcesDrain(a httpResponse) (finding, bool) {
	name := cmp.Or(p.check.DrainHeader, rota.DefaultDrainHeader)
	if name == "-" {
		return finding{}, false
	}
	for _, v := range a.values(name) {
		switch strings.ToLower(v) {
		case "0", "false", "no":
		default:
			return draining("status %d with %s: %s", a.status, name, v), true
		}
	}
	return finding{}, false
}

// matchExpectations compares a complete response with the check: status, header fields, then body.
func (p *compiledCheck) matchExpectations(a httpResponse) finding {
	ok := false
	for _, s := range p.status {
		ok = ok || (s.From <= a.status && a.status <= s.To)
	}
	if !ok {
		return unwantedStatus(a.status, a.value("Retry-After") != "", formatRanges(p.status))
	}
	for i, h := range p.check.ExpectHeader {
		values := a.values(h.Name)
		found := len(values) > 0 && p.expectHeader[i] == nil
		for _, v := range values {
			found = found || (p.expectHeader[i] != nil && p.expectHeader[i].MatchString(v))
		}
		switch {
		case found:
		case len(values) == 0:
			return down(rota.ClassHeader, "status %d without header %s", a.status, h.Name)
		default:
			return down(rota.ClassHeader, "header %s does not match %q", h.Name, h.Value)
		}
	}
	if p.body != nil && !a.matches(p.body) {
		if why := a.unsearched(); why != "" {
			return down(rota.ClassBody, "body does not match %q; rota %s", p.check.Body, why)
		}
		return down(rota.ClassBody, "body does not match %q", p.check.Body)
	}
	if p.bodyNot != nil {
		if found := a.find(p.bodyNot); found != nil {
			return down(rota.ClassBody, "body has %q, which body_not excludes", escape(found, maxCitedBody))
		}
	}
	if rules, _ := p.prepared.([]rule.ParsedJSON); len(rules) > 0 {
		if err := rule.JudgeJSON(a.body, rules); err != nil {
			if len(a.body) == p.maxBody {
				return down(rota.ClassBody, "%v in its first %d bytes; more is read with max_body", err, p.maxBody)
			}
			if why := a.unsearched(); why != "" {
				return down(rota.ClassBody, "%v; rota %s", err, why)
			}
			return down(rota.ClassBody, "%v", err)
		}
	}
	return finding{status: rota.Up, class: rota.ClassOK, reason: p.statusReason(a.status)}
}

// maxCitedBody limits how much of a body is in a reason, in bytes.
const maxCitedBody = 60

func formatRanges(rs []rota.StatusRange) string {
	words := make([]string, len(rs))
	for i, r := range rs {
		words[i] = r.String()
	}
	return strings.Join(words, ", ")
}

func isRedirect(status int) bool {
	switch status {
	case 301, 302, 303, 307, 308:
		return true
	}
	return false
}

// redirect returns the next request if a redirect stays on the same endpoint, else a finding. It must keep the
// endpoint's port and the host that was asked, or use the endpoint's address, and may not go from https to http. The
// connection goes to the endpoint's address in any case.
func (p *compiledCheck) redirect(endpoint netip.Addr, from httpRequest, a httpResponse) (finding, *httpRequest) {
	from.host = from.hostHeader(endpoint, p.check.Port)
	base := from.url()
	location := a.value("Location")
	to, err := base.Parse(location)
	if err != nil {
		return down(rota.ClassRedirect, "status %d with a malformed Location", a.status), nil
	}
	off := func(why string) (finding, *httpRequest) {
		return down(rota.ClassRedirect, "redirect off the endpoint (%s): %s", why, to.Redacted()), nil
	}
	if to.Scheme != "https" && (from.tls || to.Scheme != "http") {
		return off("scheme") // from https to http the check's header fields would be sent unencrypted
	}
	next := httpRequest{
		tls: to.Scheme == "https", method: from.method, host: from.host, path: to.RequestURI(), data: from.data, auth: from.auth,
		crossOrigin: from.crossOrigin,
	}
	if next.method != http.MethodHead && a.status < 307 {
		next.method, next.data = http.MethodGet, ""
	}
	if strings.EqualFold(to.Host, from.host) && to.Scheme == base.Scheme {
		return finding{}, &next // same host and scheme: whatever port the Host header has
	}
	port := defaultPort(next.tls)
	if s := to.Port(); s != "" {
		n, err := strconv.ParseUint(s, 10, 16)
		if err != nil {
			return off("port")
		}
		port = uint16(n)
	}
	if port != p.check.Port {
		return off("port")
	}
	asked := from.host
	if h, _, err := net.SplitHostPort(asked); err == nil {
		asked = h
	}
	host := to.Hostname()
	same := strings.EqualFold(host, trimBrackets(asked))
	if !same {
		if addr, err := netip.ParseAddr(host); err != nil || addr.Unmap().WithZone("") != endpoint.WithZone("") {
			return off("host")
		}
	}
	if !same || next.tls != from.tls {
		next.crossOrigin, next.auth = true, ""
	}
	next.host = to.Host
	return finding{}, &next
}

// url returns the URL of a request whose host is set.
func (p httpRequest) url() *url.URL {
	out := &url.URL{Scheme: "http", Host: p.host}
	if p.tls {
		out.Scheme = "https"
	}
	if u, err := url.ParseRequestURI(p.path); err == nil {
		out.Path, out.RawQuery = u.Path, u.RawQuery
	}
	return out
}

// isLoginPath reports whether a path, without its query, seems to lead to a login.
func isLoginPath(path string) bool {
	path, _, _ = strings.Cut(path, "?")
	return readiness.NamesLogin(path)
}

// Limits of the parts of a redirect that is shown, in bytes.
const (
	maxShownOrigin = 300
	maxShownPath   = 200
)

// shownRedirect returns the absolute URL to which a request was redirected, or "" if the location is malformed. It
// leaves out the user, the query, the fragment and all secrets: a redirect to a login often carries a token.
func (r *run) shownRedirect(from httpRequest, location string) string {
	location = r.secrets.redactText(location) // first, because a secret path may include a query
	if end := strings.IndexAny(location, "?#"); end >= 0 {
		location = location[:end]
	}
	to, err := url.Parse(location)
	if err != nil {
		return ""
	}
	if !to.IsAbs() {
		from.host = r.headerFields(from)[0].Value
		if r.plan.configured.PathFrom != "" {
			from.path = "/" + text.Hidden + "/" // a relative location would keep the directories of the secret path
		}
		to = from.url().ResolveReference(to)
	}
	if to.Host == "" {
		return ""
	}
	origin := to.Scheme + "://" + to.Host
	path := text.HidePath(cmp.Or(to.EscapedPath(), "/"))
	path = strings.ReplaceAll(path, "%2A", "*") // EscapedPath escapes the mark of a hidden secret
	return r.secrets.redactText(shorten(origin, maxShownOrigin) + shorten(path, maxShownPath))
}

// shorten makes a part of a URL safe to show, and cuts it to a limit.
func shorten(s string, limit int) string {
	if s = s[:min(len(s), limit)]; isPrintable(s) {
		return s
	}
	return text.Clean(s)
}

func trimBrackets(s string) string {
	if len(s) > 1 && s[0] == '[' && s[len(s)-1] == ']' {
		return s[1 : len(s)-1]
	}
	return s
}

// httpRequest is one request of an HTTP check: the first one, or one after a redirect.
type httpRequest struct {
	tls         bool
	method      string
	host        string // value of Host; empty: the endpoint's address
	path        string // with the query
	data        string // the body
	auth        string // value of Authorization; empty: none
	crossOrigin bool   // after a redirect to another scheme or name: secrets are not sent
	cacheable   bool   // differs between targets only in Host
}

func (p httpRequest) hostHeader(addr netip.Addr, port uint16) string {
	if p.host != "" {
		return p.host
	}
	return addressHost(addr, port, p.tls)
}

// addressHost returns the Host header for an endpoint that has no name.
func addressHost(addr netip.Addr, port uint16, tls bool) string {
	return string(appendHost(nil, addr, port, tls))
}

// appendHost appends the same to b. The zone of an address has a meaning only on this machine and is left out (RFC 6874
// §1).
func appendHost(b []byte, addr netip.Addr, port uint16, tls bool) []byte {
	if addr = addr.WithZone(""); port != defaultPort(tls) {
		return netip.AddrPortFrom(addr, port).AppendTo(b)
	}
	if addr.Is4() {
		return addr.AppendTo(b)
	}
	return append(addr.AppendTo(append(b, '[')), ']')
}

func defaultPort(tls bool) uint16 {
	if tls {
		return 443
	}
	return 80
}

// methods are the allowed ones, and whether their requests have a body. Probes are repeated every few seconds, so
// DELETE is not allowed. CONNECT opens tunnels, and TRACE returns credentials.
var methods = map[string]bool{
	http.MethodGet: false, http.MethodHead: false, http.MethodOptions: false,
	http.MethodPost: true, http.MethodPut: true, http.MethodPatch: true,
}

func hasBody(method string) bool { return methods[method] }

// webSocketFields are required by RFC 6455 §4.1. The key is always the same, because no frame follows that it would protect.
var webSocketFields = []rota.Header{{Name: "Sec-WebSocket-Version", Value: "13"}, {Name: "Sec-WebSocket-Key", Value: "cm90YSBoZWFsdGhjaGVjaw=="}}

func asksForWebSocket(h rota.Header) bool {
	return strings.EqualFold(h.Name, "Upgrade") && strings.EqualFold(h.Value, "websocket")
}

// headerFields returns the fields of a request, Host first. Accept-Encoding asks for an uncompressed response.
func (r *run) headerFields(p httpRequest) []rota.Header {
	fields := make([]rota.Header, 1, len(r.plan.check.Header)+6)
	fields[0] = rota.Header{Name: "Host", Value: p.hostHeader(r.addr, r.plan.check.Port)}
	defaults := []rota.Header{
		{Name: "User-Agent", Value: r.p.userAgent},
		{Name: "Accept", Value: "*/*"},
		{Name: "Accept-Encoding", Value: "identity"},
	}
	if slices.ContainsFunc(r.plan.check.Header, asksForWebSocket) {
		defaults = append(defaults, webSocketFields...)
	}
	for _, d := range defaults {
		if !slices.ContainsFunc(r.plan.check.Header, func(h rota.Header) bool { return strings.EqualFold(h.Name, d.Name) }) {
			fields = append(fields, d)
		}
	}
	for _, h := range r.plan.check.Header {
		switch strings.ToLower(h.Name) {
		case "host":
			fields[0].Value = h.Value
			continue
		case "connection", "content-length", "transfer-encoding":
			continue // these belong to the connection, which the probe controls
		}
		if p.crossOrigin && (h.From != "" || text.SecretName(h.Name)) {
			continue
		}
		fields = append(fields, h)
	}
	if p.auth != "" {
		fields = append(fields, rota.Header{Name: "Authorization", Value: p.auth})
	}
	if hasBody(p.method) {
		fields = append(fields, rota.Header{Name: "Content-Length", Value: strconv.Itoa(len(p.data))})
	}
	return fields
}

func (r *run) encodeRequest(p httpRequest) []byte {
	b := make([]byte, 0, 512)
	add := func(words ...string) {
		for _, w := range words {
			b = append(b, w...)
		}
	}
	add(p.method, " ", p.path, " HTTP/1.1\r\n")
	for _, f := range r.headerFields(p) {
		add(f.Name, ": ", f.Value, "\r\n")
	}
	if r.plan.check.Upgrade {
		add("Connection: Upgrade\r\n")
	} else if !r.mayKeepConn() {
		add("Connection: close\r\n")
	}
	add("\r\n", p.data)
	return b
}

// requestTemplate is a request without its Host value, for all targets of a check, and its form for traces.
type requestTemplate struct {
	before, after           []byte
	shownBefore, shownAfter string
	note                    string // of the step "request"
}

// requestTemplates has one template for connections that end with the response, and one for those that stay open.
type requestTemplates [2]atomic.Pointer[requestTemplate]

// buildRequest returns the request to send and the note of its step, and stores the request in the trace.
func (r *run) buildRequest(p httpRequest) (request []byte, note string) {
	if !p.cacheable {
		request = r.encodeRequest(p)
		r.trace.Sent, r.trace.template = shownHead(r.secrets.redact(request)), nil
		return request, r.secrets.requestLine(p)
	}
	i := 0
	if r.mayKeepConn() {
		i = 1
	}
	w := r.plan.requests[i].Load()
	if w == nil {
		w = r.newTemplate(p)
		r.plan.requests[i].Store(w)
	}
	request = append(r.buffer[:0], w.before...)
	if r.trace.template, r.trace.host = w, p.host; p.host != "" {
		request = append(request, p.host...)
	} else {
		request = appendHost(request, r.addr, r.plan.check.Port, p.tls)
	}
	return append(request, w.after...), w.note
}

// newTemplate splits a request at its Host value. Host is the first field, and nothing before it needs escaping.
func (r *run) newTemplate(p httpRequest) *requestTemplate {
	const field = "\r\nHost: "
	p.host = "-" // any value
	request := r.encodeRequest(p)
	at := bytes.Index(request, []byte(field)) + len(field)
	behind := at + len(p.host)
	shown := shownHead(r.secrets.redact(request))
	shownAt := strings.Index(shown, "\nHost: ") + len("\nHost: ")
	return &requestTemplate{
		before: request[:at], after: request[behind:],
		shownBefore: shown[:shownAt], shownAfter: shown[shownAt+len(p.host):],
		note: escape([]byte(r.secrets.requestLine(p)), maxHead),
	}
}

// requestLine returns method and path for a trace, without secrets.
func (secrets secretPatterns) requestLine(p httpRequest) string {
	return p.method + " " + secrets.redactedPath(p.path)
}

// redactedPath returns a path without secrets. Known secrets are replaced first: HidePath may hide a part of one, and
// then the rest would not be found.
func (secrets secretPatterns) redactedPath(path string) string {
	return text.HidePath(string(secrets.redact([]byte(path))))
}

// hiddenText replaces sent data in a trace. Any part of it may be a secret.
func hiddenText(sent string) string { return fmt.Sprintf("%s (%d bytes)", text.Hidden, len(sent)) }
