package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/retryafter"
	"github.com/rota-dns/rota/internal/util/text"
)

const (
	maxRead  = 64 << 10 // bytes of a receiver's answer that are read; some repeat the message
	maxReply = 200      // bytes of it that an error repeats
)

// hosts knows the addresses of all receivers, also after a reload. So a message needs no working resolver if an earlier
// one was sent, and the next try avoids an address that has failed.
var hosts = new(resolve.Hosts)

// HTTP says how to reach a receiver. Only URL is required.
type HTTP struct {
	URL          text.Secret // many services put a token into it
	Token        text.Secret // sent as Authorization: Bearer
	Header       map[string]string
	SecretHeader map[string]text.Secret
	CAFile       string // see tlsConfig
}

// bearerDoc documents the key of HTTP.Token.
const bearerDoc = "Sent as Authorization: Bearer."

// headerAndCA declares the last keys of each receiver that uses HTTP.
func (h *HTTP) headerAndCA(k settings.ReceiverKeys) {
	k.Header(&h.Header, &h.SecretHeader)
	k.CA(&h.CAFile)
}

// request is a POST request to a receiver.
type request struct {
	path   string            // added to that of the URL, unless that ends with it
	query  map[string]string // added to that of the URL, unless that has the key
	header map[string]string
	body   []byte      // JSON, unless header says otherwise
	secret text.Secret // one more that errors must not show

	// judge is for a service that says more than the status. refused counts also with 2xx, and pause is the least time until the next try. It may be nil.
	judge func(status int, body []byte) (refused bool, pause time.Duration)
}

// post sends a request once. Its error has no secret.
func (h *HTTP) post(ctx context.Context, r request) error {
	req, err := h.newRequest(ctx, r)
	if err != nil {
		return err
	}
	secure, err := tlsConfig(h.CAFile)
	if err != nil {
		return err
	}
	client := http.Client{
		Transport: hosts.Transport(&http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, ForceAttemptHTTP2: true,
			MaxResponseHeaderBytes: 64 << 10, DisableKeepAlives: true, // messages are rare
		}),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	var isConnected atomic.Bool
	trace := &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			isConnected.Store(true)
			noteConnection(ctx, got.Conn.RemoteAddr())
		},
		TLSHandshakeStart: func() { isConnected.Store(true) }, // a refused certificate also proves that the line works
	}
	answer, err := client.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		if u, ok := errors.AsType[*url.Error](err); ok {
			err = u.Err // without the URL
		}
		shown := fmt.Errorf("%s: %s", req.URL.Host, h.withoutSecrets(humanize.NetworkError(err), req.URL, r.secret)) // it quotes an answer that is not HTTP
		if !isConnected.Load() {
			return dialError(err, shown)
		}
		return shown
	}
	defer answer.Body.Close()
	class := answer.StatusCode / 100
	if class == 2 && r.judge == nil {
		return nil
	}
	said, _ := io.ReadAll(io.LimitReader(answer.Body, maxRead))
	pause, _ := retryafter.Pause(answer.Header, time.Now())
	if r.judge != nil {
		refused, least := r.judge(answer.StatusCode, said)
		if class == 2 && !refused {
			return nil
		}
		pause = max(pause, least)
	}
	s := fmt.Sprintf("%s: HTTP %d %s", req.URL.Host, answer.StatusCode, http.StatusText(answer.StatusCode))
	if class == 2 {
		s += ", but it did not take the message"
	}
	if class == 3 {
		s += ": it redirects elsewhere, which rota does not follow"
	} else if len(said) > 0 {
		s += ": " + cutAtSpace(h.withoutSecrets(strings.TrimSpace(string(said)), req.URL, r.secret), maxReply)
	}
	if err = errors.New(text.CleanReason("%s", s)); pause > 0 {
		return &retryLater{err, min(pause, maxRetryAfter)}
	}
	return err
}

func (h *HTTP) newRequest(ctx context.Context, r request) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL.Reveal(), bytes.NewReader(r.body))
	if err != nil {
		return nil, errors.New("the URL of the receiver is invalid") // err would show it
	}
	if r.path != "" {
		req.URL.Path = strings.TrimSuffix(strings.TrimSuffix(req.URL.Path, "/"), r.path) + r.path
	}
	for key, value := range r.query {
		if query := req.URL.Query(); !query.Has(key) {
			query.Set(key, value)
			req.URL.RawQuery = query.Encode()
		}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "rota")
	for name, value := range h.Header {
		req.Header.Set(name, value)
	}
	for name, value := range h.SecretHeader {
		req.Header.Set(name, value.Reveal())
	}
	for name, value := range r.header {
		req.Header.Set(name, value)
	}
	if !h.Token.IsZero() {
		req.Header.Set("Authorization", "Bearer "+h.Token.Reveal())
	}
	return req, nil
}

// withoutSecrets hides the secrets that an answer repeats: also long parts of the URL, because many services have a token there.
func (h *HTTP) withoutSecrets(str string, u *url.URL, other text.Secret) string {
	secrets := []string{h.Token.Reveal(), other.Reveal(), u.RequestURI(), u.Path}
	for _, s := range h.SecretHeader {
		_, credentials, _ := strings.Cut(s.Reveal(), " ") // as after Basic
		secrets = append(secrets, s.Reveal(), credentials)
	}
	for _, part := range strings.FieldsFunc(u.RequestURI(), func(r rune) bool { return strings.ContainsRune("/?&=", r) }) {
		if len(part) >= 16 {
			secrets = append(secrets, part)
		}
	}
	for _, s := range secrets {
		if len(s) > 1 {
			str = strings.ReplaceAll(str, s, text.Hidden)
		}
	}
	return str
}
