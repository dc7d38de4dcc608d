package publish

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/util/text"
)

// restOptions configure the client of an HTTP API. base is required.
type restOptions struct {
	base    string              // URL before all paths
	auth    func(*http.Request) // adds credentials
	tokens  *accessTokens       // set by newOAuthREST; nil: the API needs none
	secrets []string            // removed from all texts, because an API may repeat them
	media   string              // media type of requests and answers; empty: JSON, and the type of answers is not checked
	timeout time.Duration       // of one request; 0: 15 seconds
	explain func(*restAnswer) *Reason
	believe func(*http.Request, *restAnswer) *Reason // checks each answer first; nil: no check
	proxy   text.Secret                              // see useProxy
	client  http.RoundTripper                        // nil: the normal HTTP client
}

// restAnswer is the answer to a request.
type restAnswer struct {
	status int
	header http.Header
	body   []byte // at most maxAnswer
}

// requestKinds returns the limits that apply to a request, the widest first.
type requestKinds func(*http.Request) []requestKind

// limitedTo returns the limits of an API that counts all requests of an account together.
func limitedTo(limits ...requestLimit) requestKinds {
	all := []requestKind{{"requests", limits}}
	return func(*http.Request) []requestKind { return all }
}

// restClient sends JSON to one API and respects its limits. It does not try again and follows no redirects.
type restClient struct {
	o       restOptions
	http    *http.Client
	server  string // host of base, for reasons
	account *account
	limits  requestKinds // nil: unknown
}

// maxAnswer limits an answer, in bytes. A zone of 100,000 records fits.
const maxAnswer = 64 << 20

func newREST(o restOptions) (*restClient, error) {
	u, err := url.Parse(o.base)
	if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("the URL of the API is invalid: want https://HOST/PATH") // err may contain credentials
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("the URL of the API at %s has more than scheme, host and path; use the keys for credentials", u.Host)
	}
	o.base = strings.TrimSuffix(o.base, "/")
	o.timeout = cmp.Or(o.timeout, 15*time.Second)
	if o.client == nil {
		t := http.DefaultTransport.(*http.Transport).Clone()
		if err := useProxy(t, o.proxy); err != nil {
			return nil, err
		}
		t.MaxResponseHeaderBytes = 64 << 10
		o.client = t
	}
	return &restClient{o: o, server: u.Host, account: &account{}, http: &http.Client{
		Transport:     o.client,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// setLimits sets the limits of the API, before the first request; nil: they are unknown. The requests of all clients
// with the same server and credentials are counted together. With empty credentials this client is counted alone.
func (r *restClient) setLimits(credentials string, limits requestKinds) {
	r.account, r.limits = accountOf(r.server, credentials), limits
}

func (r *restClient) kinds(req *http.Request) []requestKind {
	if r.limits == nil {
		return []requestKind{{name: "requests"}}
	}
	return r.limits(req)
}

// checkLimit returns an error if n such requests cannot be sent now.
func (r *restClient) checkLimit(ctx context.Context, method, path string, n int) error {
	req, err := http.NewRequest(method, r.o.base+path, nil)
	if err != nil {
		return &Reason{Code: CodeInternal, Server: r.server, Text: r.clean(err.Error())}
	}
	if why := r.account.checkLimit(ctx, r.o.timeout, r.server, r.kinds(req), n); why != nil {
		return why
	}
	return nil
}

// get requests path, which starts with a slash and is escaped. query may be nil.
func (r *restClient) get(ctx context.Context, path string, query url.Values, out any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return r.do(ctx, http.MethodGet, path, nil, out)
}

// do sends in as JSON, and reads the JSON of a successful answer into out. Both may be nil. Its error is a *Reason.
// For methods other than GET it is in doubt if the request may have been applied.
func (r *restClient) do(ctx context.Context, method, path string, in, out any) error {
	req, err := r.request(method, path, in)
	if err != nil {
		return err
	}
	return r.send(ctx, req, method != http.MethodGet, out)
}

// request returns a request for send with in as JSON, which may be nil.
func (r *restClient) request(method, path string, in any) (*http.Request, error) {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return nil, &Reason{Code: CodeInternal, Server: r.server, Text: fmt.Sprintf("cannot write the request: %v", err)}
		}
	}
	req, err := http.NewRequest(method, r.o.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, &Reason{Code: CodeInternal, Server: r.server, Text: r.clean(err.Error())}
	}
	if in != nil {
		req.Header.Set("Content-Type", cmp.Or(r.o.media, "application/json"))
	}
	return req, nil
}

// headerReader is an out value that also reads the header of the answer.
type headerReader interface {
	readHeader(http.Header)
}

// send sends a request. changes means that the request changes something.
func (r *restClient) send(ctx context.Context, req *http.Request, changes bool, out any) error {
	if r.o.tokens == nil {
		return r.exchange(ctx, req, changes, out)
	}
	token, err := r.o.tokens.token(ctx)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token.text)
	return r.hiding(token.text).exchange(ctx, req, changes, out)
}

// hiding returns a client that also removes the secrets of one request from its errors.
func (r *restClient) hiding(secrets ...string) *restClient {
	with := *r
	with.o.secrets = slices.Concat(secrets, r.o.secrets)
	return &with
}

// exchange is send for a request that has its access token, or needs none.
func (r *restClient) exchange(ctx context.Context, req *http.Request, changes bool, out any) error {
	turn, why := r.account.waitToSend(ctx, r.o.timeout, r.server, r.kinds(req)) // the time of waiting does not count for the timeout
	if why != nil {
		return why
	}
	ctx, cancel := context.WithTimeout(ctx, r.o.timeout)
	defer cancel()
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }})
	req = req.WithContext(ctx)
	req.Header.Set("Accept", cmp.Or(r.o.media, "application/json"))
	req.Header.Set("User-Agent", "rota")
	if r.o.auth != nil {
		r.o.auth(req)
	}
	answer, err := r.http.Do(req)
	if err != nil {
		return r.unreachable(err, changes && sent.Load())
	}
	defer answer.Body.Close()
	_, list := withListSize(ctx)
	body, err := io.ReadAll(io.TeeReader(io.LimitReader(answer.Body, maxAnswer+1), list))
	switch {
	case err != nil:
		return r.unreachable(err, changes)
	case len(body) > maxAnswer:
		return r.malformed(changes, "the answer is longer than %d MiB", maxAnswer>>20)
	}
	if r.o.believe != nil {
		if why := r.o.believe(req, &restAnswer{answer.StatusCode, answer.Header, body}); why != nil {
			why.Server, why.InDoubt = r.server, changes
			return why
		}
	}
	switch {
	case answer.StatusCode >= 300 && answer.StatusCode < 400:
		return r.malformed(changes, "the API redirects elsewhere (HTTP %d)", answer.StatusCode)
	case answer.StatusCode < 200 || answer.StatusCode >= 300:
		why := r.refused(&restAnswer{answer.StatusCode, answer.Header, body}, changes)
		if why.Code == CodeRateLimited {
			why.After = turn.refused(pauseFromHeader(answer.Header, time.Now()))
		} else {
			turn.accepted(answer.Header)
		}
		return why
	}
	turn.accepted(answer.Header)
	if isHTML(answer.Header, body) {
		return r.malformed(changes, "the answer is a web page, not the API's")
	}
	if out == nil {
		return nil
	}
	if h, ok := out.(headerReader); ok {
		h.readHeader(answer.Header)
	}
	if kind := answer.Header.Get("Content-Type"); r.o.media != "" && !sameMedia(kind, r.o.media) {
		return r.malformed(changes, "the answer is %q, not %s", kind, r.o.media)
	}
	if err := json.Unmarshal(body, out); err != nil {
		return r.malformed(changes, "the answer is not the JSON that is expected: %v", err)
	}
	return nil
}

// isHTML reports whether an answer is a web page, for example from a captive portal or a proxy.
func isHTML(h http.Header, body []byte) bool {
	kind, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	return kind == "text/html" || bytes.HasPrefix(bytes.TrimSpace(body), []byte("<"))
}

// sameMedia compares media types with their parameters.
func sameMedia(a, b string) bool {
	kindA, paramsA, errA := mime.ParseMediaType(a)
	kindB, paramsB, errB := mime.ParseMediaType(b)
	return errA == nil && errB == nil && kindA == kindB && maps.Equal(paramsA, paramsB)
}

func (r *restClient) malformed(doubt bool, format string, args ...any) *Reason {
	return &Reason{
		Code: CodeMalformed, Transient: true, InDoubt: doubt, Server: r.server, Text: r.clean(fmt.Sprintf(format, args...)),
		Advice: "check the URL of the API, and proxies on the way to it",
	}
}

func (r *restClient) unreachable(err error, doubt bool) *Reason {
	text := err.Error()
	if u, ok := errors.AsType[*url.Error](err); ok {
		text = u.Err.Error() // without the URL
	}
	if ne, ok := errors.AsType[net.Error](err); errors.Is(err, context.DeadlineExceeded) || ok && ne.Timeout() {
		text = fmt.Sprintf("no complete answer within %v", r.o.timeout)
	}
	out := &Reason{
		Code: CodeUnreachable, Transient: true, InDoubt: doubt, Server: r.server, Text: r.clean(text), Advice: "check that the API can be reached from here",
	}
	if text := proxyFault(err); text != "" {
		out.Text, out.Advice = r.clean(text), proxyAdvice
	} else if _, ok := errors.AsType[*net.DNSError](err); ok {
		out.Advice = "check the name in the URL and this host's resolver"
	}
	return out
}

// refused returns the reason for an HTTP status. explain adds the text of the API.
func (r *restClient) refused(a *restAnswer, changes bool) *Reason {
	out := &Reason{Server: r.server, Text: fmt.Sprintf("HTTP %d %s", a.status, http.StatusText(a.status))}
	switch {
	case a.status == http.StatusUnauthorized:
		out.Code, out.Advice = CodeDenied, "check the credentials: the API does not know them"
		out.Transient = r.o.tokens != nil && r.o.tokens.forget()
	case a.status == http.StatusForbidden:
		out.Code, out.Advice = CodeDenied, "check what the credentials may do: reading and writing DNS records of the zone is needed"
	case a.status == http.StatusNotFound:
		out.Code, out.Advice = CodeNoZone, "check that the zone is in this account; rota never creates zones"
	case a.status == http.StatusTooManyRequests:
		out.Code, out.Transient, out.Advice = CodeRateLimited, true, "rota waits; see whether somebody else uses the same account"
	case a.status >= 500:
		out.Code, out.Transient, out.InDoubt, out.Advice = CodeServfail, true, changes, "the API has an internal error"
	default:
		out.Code, out.Advice = CodeUnsupported, "see what the API says"
	}
	if r.o.explain != nil {
		if why := r.o.explain(a); why != nil {
			why.Server = r.server
			why.Advice = cmp.Or(why.Advice, out.Advice)
			if why.Code == "" {
				why.Code, why.Transient, why.InDoubt = out.Code, out.Transient, out.InDoubt
			}
			out = why
		}
	}
	if after, ok := retryAfter(a.header, time.Now()); ok && out.Transient {
		out.After = min(after, MaxAfter)
	}
	out.Text = r.clean(out.Text)
	return out
}

// clean removes secrets and unsafe characters from a text of the API.
func (r *restClient) clean(str string) string {
	for _, s := range r.o.secrets {
		if s != "" {
			str = strings.ReplaceAll(str, s, "***")
		}
	}
	return text.CleanReason("%s", str)
}
