package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// Values of the key identity. Without it rota uses only the credentials in its configuration.
const (
	MachineIdentity  = "machine"
	WorkloadIdentity = "workload"
)

// TokenURLKey declares the key token_url.
func TokenURLKey(k settings.PublisherKeys, to *string) {
	k.Pattern(to, "token_url", settings.Pattern{Want: "a URL", Pattern: `^https?://[^\s?#@]+$`, Wrong: "is no such URL: want https://HOST/PATH"},
		"Where access tokens come from. Default: the provider's address for this kind of credentials.")
}

// TokenRequest says how to get an access token: with a form that has credentials (RFC 6749 §4), or else from the machine's metadata server.
type TokenRequest struct {
	URL  string
	Form func() (url.Values, error)

	Header http.Header // for the metadata server
	Query  url.Values

	Maintenance []int // the HTTP statuses below 500 with which the server answers while it is being updated
}

// accessTokens gets the bearer tokens for an API, and keeps the newest one.
type accessTokens struct {
	request  TokenRequest
	rest     *Client
	fetching chan struct{} // full during a request, so that all zones together send one
	newest   atomic.Pointer[accessToken]
}

type accessToken struct {
	text            string
	got, renew, end time.Time
	refused         atomic.Bool // see RenewToken
}

// NewOAuthClient returns a client whose requests have an access token. Tokens take the same proxy as the API.
func NewOAuthClient(o Options, t TokenRequest) (*Client, error) {
	issuer, err := NewClient(Options{BaseURL: t.URL, Secrets: o.Secrets, Timeout: o.Timeout, Proxy: o.Proxy, Transport: o.Transport, Explain: t.explainOAuth})
	if err != nil {
		return nil, fmt.Errorf("access tokens: %w", err)
	}
	if t.Form != nil && !encryptedOrLocal(t.URL) {
		return nil, fmt.Errorf("the credentials would go to %s without encryption: set token_url to a URL with https", issuer.Server)
	}
	o.tokens = &accessTokens{request: t, rest: issuer, fetching: make(chan struct{}, 1)}
	return NewClient(o)
}

func encryptedOrLocal(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	a, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Hostname() == "localhost" || a.IsLoopback()
}

// forget drops the token after the API has refused it. It reports whether a new one may help, because this one may have ended early.
func (a *accessTokens) forget() bool {
	t := a.newest.Swap(nil)
	return t == nil || time.Since(t.got) > time.Minute
}

// RenewToken makes the next request of a client from NewOAuthClient ask for a new access token, which may have other
// rights. If there is none, the old one stays, because it may work for other zones.
func (r *Client) RenewToken() {
	if t := r.o.tokens.newest.Load(); t != nil {
		t.refused.Store(true)
	}
}

// token returns a valid token. Routine reads renew it after half of its time, so that a change need not wait for the issuer.
func (a *accessTokens) token(ctx context.Context) (*accessToken, error) {
	valid := func(t *accessToken) bool { return t != nil && time.Now().Before(t.end) }
	enough := func(t *accessToken) bool {
		return valid(t) && !t.refused.Load() && (!provider.UrgencyOf(ctx).IsRoutine() || time.Now().Before(t.renew))
	}
	if t := a.newest.Load(); enough(t) {
		return t, nil
	}
	select {
	case a.fetching <- struct{}{}:
		defer func() { <-a.fetching }()
	case <-ctx.Done():
		return nil, a.rest.unreachable(ctx.Err(), false)
	}
	old := a.newest.Load()
	if enough(old) {
		return old, nil
	}
	t, err := a.fetch(ctx)
	if err != nil {
		if !valid(old) {
			r := *provider.ReasonOf(err)
			r.Text = "no access token: " + r.Text
			return nil, &r
		}
		t = &accessToken{text: old.text, got: old.got, renew: time.Now().Add(time.Minute), end: old.end}
	}
	a.newest.Store(t)
	return t, nil
}

func (a *accessTokens) fetch(ctx context.Context) (*accessToken, error) {
	req, form, err := a.request.build()
	if err != nil {
		return nil, &provider.Reason{Code: provider.CodeDenied, Text: a.rest.Clean(err.Error()), Advice: tokenAdvice}
	}
	var out struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"` // in quotes from Azure's metadata server
	}
	start := time.Now()
	if err := a.rest.hiding(form.Get("assertion"), form.Get("client_assertion")).Send(ctx, req, false, &out); err != nil {
		return nil, err
	}
	seconds, err := out.Seconds.Int64()
	if err != nil || seconds <= 0 || out.Token == "" {
		return nil, a.rest.Malformed(false, "the answer lacks the token or its lifetime")
	}
	life := time.Duration(min(seconds, int64(day/time.Second))) * time.Second
	return &accessToken{text: out.Token, got: start, renew: start.Add(life / 2), end: start.Add(life - min(life/4, time.Minute))}, nil
}

func (t TokenRequest) build() (req *http.Request, form url.Values, err error) {
	method, header := http.MethodGet, t.Header
	if t.Form != nil {
		if form, err = t.Form(); err != nil {
			return nil, nil, err
		}
		method, header = http.MethodPost, http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	}
	if req, err = http.NewRequest(method, t.URL, strings.NewReader(form.Encode())); err != nil {
		return nil, nil, err
	}
	req.URL.RawQuery = t.Query.Encode()
	maps.Copy(req.Header, header)
	return req, form, nil
}

const tokenAdvice = "check that the publisher's credentials or identity exist and have not expired, and this host's clock"

// explainOAuth reads an error of an issuer (RFC 6749 §5.2).
func (t TokenRequest) explainOAuth(a *Answer) *provider.Reason {
	if a.Status >= 500 || a.Status == http.StatusTooManyRequests {
		return nil
	}
	var e struct {
		Code string `json:"error"`
		Text string `json:"error_description"`
	}
	_ = json.Unmarshal(a.Body, &e) // metadata servers also answer with plain text
	// Azure adds ids that differ each time, so the same fault would be reported again and again.
	text, _, _ := strings.Cut(e.Text, "Trace ID:")
	text = cmp.Or(strings.TrimSpace(text), e.Code, strings.TrimSpace(fmt.Sprint("HTTP ", a.Status, " ", wordsOf(a))))
	switch {
	case slices.Contains(t.Maintenance, a.Status):
		return TemporaryFault(text, "the metadata server is being updated, or this is not a machine of that provider")
	case e.Code == "temporarily_unavailable":
		return TemporaryFault(text, "the issuer of access tokens is busy")
	}
	return &provider.Reason{Code: provider.CodeDenied, Text: text, Advice: tokenAdvice}
}
