package rest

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

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/retryafter"
	"github.com/rota-dns/rota/internal/util/text"
)

// Options configure the client of an HTTP API. base is required.
type Options struct {
	BaseURL   string              // URL before all paths
	Auth      func(*http.Request) // adds credentials
	tokens    *accessTokens       // set by NewOAuthClient; nil: the API needs none
	Secrets   []string            // removed from all texts, because an API may repeat them
	Media     string              // media type of requests and answers; empty: JSON, and the type of answers is not checked
	Timeout   time.Duration       // of one request; 0: 15 seconds
	Explain   func(*Answer) *provider.Reason
	Verify    func(*http.Request, *Answer) *provider.Reason // checks each answer first; nil: no check
	Proxy     text.Secret                                   // see UseProxy
	Transport http.RoundTripper                             // nil: the normal HTTP client
}

// Answer is the answer to a request.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte // at most MaxAnswer
}

// RequestKinds returns the limits that apply to a request, the widest first.
type RequestKinds func(*http.Request) []RequestKind

// LimitedTo returns the limits of an API that counts all requests of an account together.
func LimitedTo(limits ...Limit) RequestKinds {
	all := []RequestKind{{"requests", limits}}
	return func(*http.Request) []RequestKind { return all }
}

// Client sends JSON to one API and respects its limits. It does not try again and follows no redirects.
type Client struct {
	o       Options
	http    *http.Client
	Server  string // host of base, for reasons
	account *Account
	limits  RequestKinds // nil: unknown
}

// MaxAnswer limits an answer, in bytes. A zone of 100,000 records fits.
const MaxAnswer = 64 << 20

// NewClient returns a client for one API. It opens no connection yet.
func NewClient(o Options) (*Client, error) {
	u, err := url.Parse(o.BaseURL)
	if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("the URL of the API is invalid: want https://HOST/PATH") // err may contain credentials
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("the URL of the API at %s has more than scheme, host and path; use the keys for credentials", u.Host)
	}
	o.BaseURL = strings.TrimSuffix(o.BaseURL, "/")
	o.Timeout = cmp.Or(o.Timeout, 15*time.Second)
	if o.Transport == nil {
		t := &http.Transport{ForceAttemptHTTP2: true, MaxResponseHeaderBytes: 64 << 10, MaxIdleConnsPerHost: 2 * UsualNamesAtOnce}
		if err := UseProxy(t, o.Proxy); err != nil {
			return nil, err
		}
		o.Transport = new(resolve.Hosts).Transport(t)
	}
	return &Client{o: o, Server: u.Host, account: &Account{}, http: &http.Client{
		Transport:     o.Transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// SetLimits sets the limits of the API, before the first request; nil: they are unknown. The requests of all clients
// with the same server and credentials are counted together. With empty credentials this client is counted alone.
func (r *Client) SetLimits(credentials string, limits RequestKinds) {
	r.account, r.limits = AccountOf(r.Server, credentials), limits
}

func (r *Client) kinds(req *http.Request) []RequestKind {
	if r.limits == nil {
		return []RequestKind{{Name: "requests"}}
	}
	return r.limits(req)
}

// CheckLimit returns an error if n such requests cannot be sent now.
func (r *Client) CheckLimit(ctx context.Context, method, path string, n int) error {
	req, err := http.NewRequest(method, r.o.BaseURL+path, nil)
	if err != nil {
		return &provider.Reason{Code: provider.CodeInternal, Server: r.Server, Text: r.Clean(err.Error())}
	}
	if why := r.account.CheckLimit(ctx, r.o.Timeout, r.Server, r.kinds(req), n); why != nil {
		return why
	}
	return nil
}

// Get requests path, which starts with a slash and is escaped. query may be nil.
func (r *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return r.Do(ctx, http.MethodGet, path, nil, out)
}

// Do sends in as JSON, and reads the JSON of a successful answer into out. Both may be nil. Its error is a *Reason.
// For methods other than GET it is in doubt if the request may have been applied.
func (r *Client) Do(ctx context.Context, method, path string, in, out any) error {
	req, err := r.NewRequest(method, path, in)
	if err != nil {
		return err
	}
	return r.Send(ctx, req, method != http.MethodGet, out)
}

// NewRequest returns a request for send with in as JSON, which may be nil.
func (r *Client) NewRequest(method, path string, in any) (*http.Request, error) {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return nil, &provider.Reason{Code: provider.CodeInternal, Server: r.Server, Text: fmt.Sprintf("cannot write the request: %v", err)}
		}
	}
	req, err := http.NewRequest(method, r.o.BaseURL+path, bytes.NewReader(body))
	if err != nil {
		return nil, &provider.Reason{Code: provider.CodeInternal, Server: r.Server, Text: r.Clean(err.Error())}
	}
	if in != nil {
		req.Header.Set("Content-Type", cmp.Or(r.o.Media, "application/json"))
	}
	return req, nil
}

// HeaderReader is an out value that also reads the header of the answer.
type HeaderReader interface {
	ReadHeader(http.Header)
}

// Send sends a request. changes means that the request changes something.
func (r *Client) Send(ctx context.Context, req *http.Request, changes bool, out any) error {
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
func (r *Client) hiding(secrets ...string) *Client {
	with := *r
	with.o.Secrets = slices.Concat(secrets, r.o.Secrets)
	return &with
}

// exchange is send for a request that has its access token, or needs none.
func (r *Client) exchange(ctx context.Context, req *http.Request, changes bool, out any) error {
	turn, why := r.account.WaitToSend(ctx, r.o.Timeout, r.Server, r.kinds(req)) // the time of waiting does not count for the timeout
	if why != nil {
		return why
	}
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }})
	req = req.WithContext(ctx)
	req.Header.Set("Accept", cmp.Or(r.o.Media, "application/json"))
	req.Header.Set("User-Agent", "rota")
	if r.o.Auth != nil {
		r.o.Auth(req)
	}
	answer, err := r.http.Do(req)
	if err == nil || sent.Load() {
		provider.AddRequestCost(ctx, costOf(r.kinds(req)))
	}
	if err != nil {
		return r.unreachable(err, changes && sent.Load())
	}
	defer answer.Body.Close()
	_, list := WithListSize(ctx)
	body, err := io.ReadAll(io.TeeReader(io.LimitReader(answer.Body, MaxAnswer+1), list))
	switch {
	case err != nil:
		return r.unreachable(err, changes)
	case len(body) > MaxAnswer:
		return r.Malformed(changes, "the answer is longer than %d MiB", MaxAnswer>>20)
	}
	if r.o.Verify != nil {
		if why := r.o.Verify(req, &Answer{answer.StatusCode, answer.Header, body}); why != nil {
			why.Server, why.InDoubt = r.Server, changes
			return why
		}
	}
	switch {
	case answer.StatusCode >= 300 && answer.StatusCode < 400:
		return r.Malformed(changes, "the API redirects elsewhere (HTTP %d)", answer.StatusCode)
	case answer.StatusCode < 200 || answer.StatusCode >= 300:
		why := r.refused(&Answer{answer.StatusCode, answer.Header, body}, changes)
		if why.Code == provider.CodeRateLimited {
			why.After = turn.Refused(pauseFromHeader(answer.Header, time.Now()))
		} else {
			turn.Accepted(answer.Header)
		}
		return why
	}
	turn.Accepted(answer.Header)
	if isHTML(answer.Header, body) {
		return r.Malformed(changes, "the answer is a web page, not the API's")
	}
	if out == nil {
		return nil
	}
	if h, ok := out.(HeaderReader); ok {
		h.ReadHeader(answer.Header)
	}
	if kind := answer.Header.Get("Content-Type"); r.o.Media != "" && !sameMedia(kind, r.o.Media) {
		return r.Malformed(changes, "the answer is %q, not %s", kind, r.o.Media)
	}
	if err := json.Unmarshal(body, out); err != nil {
		return r.Malformed(changes, "the answer is not the JSON that is expected: %v", err)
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

// Malformed returns the reason for an answer that the API should not give. doubt means that the request may have
// changed records.
func (r *Client) Malformed(doubt bool, format string, args ...any) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeMalformed, Transient: true, InDoubt: doubt, Server: r.Server, Text: r.Clean(fmt.Sprintf(format, args...)),
		Advice: "check the URL of the API, and proxies on the way to it",
	}
}

func (r *Client) unreachable(err error, doubt bool) *provider.Reason {
	text := err.Error()
	if u, ok := errors.AsType[*url.Error](err); ok {
		text = u.Err.Error() // without the URL
	}
	if ne, ok := errors.AsType[net.Error](err); errors.Is(err, context.DeadlineExceeded) || ok && ne.Timeout() {
		text = fmt.Sprintf("no complete answer within %v", r.o.Timeout)
	}
	out := &provider.Reason{
		Code: provider.CodeUnreachable, Transient: true, InDoubt: doubt, Server: r.Server, Text: r.Clean(text), Advice: "check that the API can be reached from here",
	}
	if text := ProxyFault(err); text != "" {
		out.Text, out.Advice = r.Clean(text), ProxyAdvice
	} else if _, ok := errors.AsType[*net.DNSError](err); ok {
		out.Advice = "check the name in the URL and this host's resolver"
	}
	return out
}

// refused returns the reason for an HTTP status. explain adds the text of the API.
func (r *Client) refused(a *Answer, changes bool) *provider.Reason {
	out := &provider.Reason{Server: r.Server, Text: fmt.Sprintf("HTTP %d %s", a.Status, http.StatusText(a.Status))}
	if words := wordsOf(a); words != "" {
		out.Text += ": " + words
	}
	switch {
	case a.Status == http.StatusUnauthorized:
		out.Code, out.Advice = provider.CodeDenied, "check the credentials: the API does not know them"
		out.Transient = r.o.tokens != nil && r.o.tokens.forget()
	case a.Status == http.StatusForbidden:
		out.Code, out.Advice = provider.CodeDenied, "check what the credentials may do: reading and writing DNS records of the zone is needed"
	case a.Status == http.StatusNotFound:
		out.Code, out.Advice = provider.CodeNoZone, "check that the zone is in this account; rota never creates zones"
	case a.Status == http.StatusTooManyRequests:
		out.Code, out.Transient, out.Advice = provider.CodeRateLimited, true, "rota waits; see whether somebody else uses the same account"
	case a.Status == http.StatusRequestTimeout:
		out.Code, out.Transient, out.Advice = provider.CodeUnreachable, true, "check the network on the way to the API"
	case a.Status >= 500:
		out.Code, out.Transient, out.InDoubt, out.Advice = provider.CodeServfail, true, changes, "the API has an internal error"
	default:
		out.Code, out.Advice = provider.CodeUnsupported, "see what the API says"
	}
	if r.o.Explain != nil {
		if why := r.o.Explain(a); why != nil {
			why.Server = r.Server
			why.Advice = cmp.Or(why.Advice, out.Advice)
			if why.Code == "" {
				why.Code, why.Transient, why.InDoubt = out.Code, out.Transient, out.InDoubt
			}
			out = why
		}
	}
	if after, ok := retryafter.Pause(a.Header, time.Now()); ok && out.Transient {
		out.After = min(after, provider.MaxAfter)
	}
	out.Text = r.Clean(out.Text)
	return out
}

// Clean removes secrets and unsafe characters from a text of the API.
func (r *Client) Clean(str string) string {
	for _, s := range r.o.Secrets {
		if s != "" {
			str = strings.ReplaceAll(str, s, "***")
		}
	}
	return text.CleanReason("%s", str)
}

// AppendStrings adds the texts in a JSON value to out, those of an object in the order of its keys.
func AppendStrings(v any, out []string) []string {
	switch v := v.(type) {
	case string:
		out = append(out, v)
	case []any:
		for _, x := range v {
			out = AppendStrings(x, out)
		}
	case map[string]any:
		for _, k := range slices.Sorted(maps.Keys(v)) {
			out = AppendStrings(v[k], out)
		}
	}
	return out
}
