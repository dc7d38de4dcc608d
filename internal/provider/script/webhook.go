package script

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// WebhookKind describes publishers of the type webhook.
var WebhookKind = settings.PublisherKind{
	Type: "webhook",
	New:  func() settings.Publisher { return &WebhookOptions{Timeout: provider.CommandTimeout} },
}

// minWebhookSecret is the minimum length of the secret in bytes.
const minWebhookSecret = 16

// WebhookOptions configure a webhook.
type WebhookOptions struct {
	Name    string            // of the publisher, sent with each request
	URL     string            // https://…, or http:// to a loopback address
	Secret  text.Secret       // for signatures of requests and replies; at least minWebhookSecret bytes
	Signed  bool              // replies must be signed
	Zones   []rota.Name       // none: the webhook is asked
	Timeout time.Duration     // of one request; 0: 15 seconds
	Proxy   text.Secret       // see rest.UseProxy
	Client  http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *WebhookOptions) Keys(k settings.PublisherKeys) {
	k.Webhook(&o.URL, &o.Proxy)
	k.Secret(&o.Secret, "secret", settings.Required, fmt.Sprintf("Signs what is sent; at least %d bytes.", minWebhookSecret))
	k.Bool(&o.Signed, "signed", "Replies without a signature are not believed.")
	k.Timeout(&o.Timeout)
	k.Zones()
	k.Check(func() {
		if n := len(o.Secret.Reveal()); n > 0 && n < minWebhookSecret {
			k.Refuse("secret", "openssl rand -base64 32", "the secret that signs has %d bytes: want at least %d", n, minWebhookSecret)
		}
	})
}

// Open returns the backend with these options.
func (o *WebhookOptions) Open(c provider.Common) (provider.Backend, error) {
	w := *o
	w.Name, w.Zones = c.Publisher, c.Zones
	return NewWebhook(w)
}

// The headers of a call.
const (
	webhookSignature = "Rota-Signature" // t=UNIX,v1=HEX: HMAC-SHA256 of UNIX, a dot and the body
	webhookDelivery  = "Rota-Delivery"  // the request's id; the same for the same write
)

// webhookSkew is the maximum difference between the clocks of both sides.
const webhookSkew = 5 * time.Minute

// NewWebhook returns a Backend that sends signed JSON to a URL (docs/reference/protocols.md). It checks the options and opens no
// connection.
func NewWebhook(o WebhookOptions) (provider.Backend, error) {
	u, err := url.Parse(o.URL)
	if err != nil || u.Host == "" {
		return nil, errors.New("webhook: url: want https://HOST/PATH")
	}
	if a, _ := netip.ParseAddr(u.Hostname()); u.Scheme == "http" && !a.IsLoopback() && u.Hostname() != "localhost" {
		return nil, fmt.Errorf("webhook: %s has no TLS, so its replies could be forged; use https", u.Host)
	}
	secret := o.Secret.Reveal()
	if len(secret) < minWebhookSecret {
		return nil, fmt.Errorf("webhook: the secret is shorter than %d bytes; make one with openssl rand -hex 32", minWebhookSecret)
	}
	h := &webhook{url: strings.TrimSuffix(o.URL, "/"), secret: []byte(secret), signed: o.Signed}
	h.rest, err = rest.NewClient(rest.Options{
		BaseURL: o.URL, Secrets: append(secretsInPath(u), secret),
		Timeout: o.Timeout, Transport: o.Client, Proxy: o.Proxy, Verify: h.believe, Explain: h.explain,
	})
	if err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	return rest.NewBackend(&script{publisher: o.Name, fixed: o.Zones, ask: h.ask}, 0), nil
}

// minTokenInPath is the length from which one segment of a path is taken for a token. Shorter ones are ordinary words.
const minTokenInPath = 16

// secretsInPath returns the texts to hide if an answer repeats the path of a URL, as pages with the status 404 do.
func secretsInPath(u *url.URL) (secrets []string) {
	for _, path := range []string{u.EscapedPath(), u.Path} {
		if path = strings.TrimSuffix(path, "/"); len(path) >= text.MinSecret {
			secrets = append(secrets, path)
		}
	}
	for segment := range strings.SplitSeq(u.Path, "/") {
		if len(segment) >= minTokenInPath {
			secrets = append(secrets, segment)
		}
	}
	return secrets
}

type webhook struct {
	rest   *rest.Client
	url    string
	secret []byte
	signed bool
}

// ask sends one request.
func (h *webhook) ask(ctx context.Context, q scriptRequest, body []byte) (scriptReply, error) {
	changes := q.Action == scriptWrite
	req, err := http.NewRequest(http.MethodPost, h.url, bytes.NewReader(body))
	if err != nil {
		return scriptReply{}, &provider.Reason{Code: provider.CodeInternal, Server: h.rest.Server, Text: h.rest.Clean(err.Error())}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(webhookDelivery, q.ID)
	req.Header.Set(webhookSignature, h.sign(time.Now(), body))
	var reply scriptReply
	if err := h.rest.Send(ctx, req, changes, &reply); err != nil {
		r := *provider.ReasonOf(err)
		r.InDoubt = r.InDoubt && changes
		return scriptReply{}, &r
	}
	if reply.Error != nil {
		return reply, h.said(reply.Error, changes)
	}
	return reply, nil
}

// sign returns the signature of a body at a time.
func (h *webhook) sign(at time.Time, body []byte) string {
	t := strconv.FormatInt(at.Unix(), 10)
	return "t=" + t + ",v1=" + hex.EncodeToString(h.mac(t, body))
}

func (h *webhook) mac(t string, body []byte) []byte {
	m := hmac.New(sha256.New, h.secret)
	m.Write([]byte(t + "."))
	m.Write(body)
	return m.Sum(nil)
}

// believe checks the signature of an answer. An unsigned answer is accepted if Signed is false. The signature must be
// recent, and cover a body with the id of the request.
func (h *webhook) believe(req *http.Request, a *rest.Answer) *provider.Reason {
	text := a.Header.Get(webhookSignature)
	if text == "" && !h.signed {
		return nil
	}
	err := h.verify(text, a.Body, time.Now())
	if err == nil {
		if reply, rerr := readReply(a.Body); rerr != nil || reply.ID != req.Header.Get(webhookDelivery) {
			err = errors.New("is signed for another request: its id is not this one's")
		}
	}
	if err == nil {
		return nil
	}
	return &provider.Reason{
		Code: provider.CodeForged, Transient: true, Text: fmt.Sprintf("the reply (HTTP %d) %v, so it is ignored", a.Status, err),
		Advice: "compare the secret and the clocks on both sides",
	}
}

func (h *webhook) verify(text string, body []byte, now time.Time) error {
	if text == "" {
		return errors.New("has no signature")
	}
	var t string
	var macs [][]byte
	for field := range strings.SplitSeq(text, ",") {
		switch key, value, _ := strings.Cut(strings.TrimSpace(field), "="); key {
		case "t":
			t = value
		case "v1":
			if mac, err := hex.DecodeString(value); err == nil {
				macs = append(macs, mac)
			}
		}
	}
	want := h.mac(t, body)
	good := false
	for _, mac := range macs {
		good = good || hmac.Equal(mac, want)
	}
	unix, err := strconv.ParseInt(t, 10, 64)
	switch {
	case !good || err != nil:
		return errors.New("has a wrong signature")
	case now.Sub(time.Unix(unix, 0)).Abs() > webhookSkew:
		return errors.New("was signed more than 5 minutes away from now")
	}
	return nil
}

// said returns the reason from a reply, without the secret.
func (h *webhook) said(e *scriptError, changes bool) *provider.Reason {
	e.Text, e.Advice = h.rest.Clean(e.Text), h.rest.Clean(e.Advice)
	r := e.reason(changes)
	r.Server = h.rest.Server
	return r
}

// explain reads why a request was refused.
func (h *webhook) explain(a *rest.Answer) *provider.Reason {
	reply, err := readReply(a.Body)
	if err != nil || reply.Error == nil {
		return nil
	}
	r := h.said(reply.Error, true)
	if a.Status == http.StatusTooManyRequests {
		r.Code, r.Transient = provider.CodeRateLimited, true
	}
	return r
}
