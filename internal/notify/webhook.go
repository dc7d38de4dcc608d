package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// The formats of a webhook's body.
const (
	FormatJSON         = "json"         // Message
	FormatSlack        = "slack"        // {"text": …}, also for Mattermost, Rocket.Chat and Google Chat
	FormatDiscord      = "discord"      // {"content": …}
	FormatAlertmanager = "alertmanager" // as Prometheus' Alertmanager sends it to its webhooks
)

// Formats lists the formats, the default first.
var Formats = []string{FormatJSON, FormatSlack, FormatDiscord, FormatAlertmanager}

const (
	maxRead       = 4096 // bytes of a receiver's answer that are read
	maxReply      = 200  // bytes of it that an error repeats
	maxRetryAfter = time.Hour
)

// The sizes of a text in a chat. They are bytes, because chats count characters in different ways.
const (
	// Slack splits a text after 4,000 characters, also within a code block. Mattermost takes 16,383, or 4,000 with an old database. Google Chat refuses
	// more than 4,096, Rocket.Chat more than 5,000.
	maxSlack   = 4000
	maxDiscord = 2000
	maxTitle   = 400
)

// Webhook sends messages by HTTP. Its URL is a secret, because many services put a token into it.
type Webhook struct {
	url    rota.Secret
	format string
	token  rota.Secret
	secret rota.Secret
	client *http.Client
}

// NewWebhook returns a Sender that sends a POST request for each message. With a token it has a header Authorization, and with a secret a signature. It opens
// no connection.
func NewWebhook(target rota.Secret, format string, token, secret rota.Secret) *Webhook {
	return &Webhook{target, format, token, secret, &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: new(resolve.Hosts).DialContext, ForceAttemptHTTP2: true,
			MaxResponseHeaderBytes: 64 << 10, DisableKeepAlives: true, // messages are rare
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Send sends a message.
func (w *Webhook) Send(ctx context.Context, m Message) (string, error) {
	body := w.body(m)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url.Reveal(), bytes.NewReader(body))
	if err != nil {
		return "", errors.New("the URL of the webhook is invalid") // err would show it
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "rota")
	if !w.token.IsZero() {
		req.Header.Set("Authorization", "Bearer "+w.token.Reveal())
	}
	if !w.secret.IsZero() {
		req.Header.Set("Rota-Signature", sign(w.secret, time.Now(), body))
	}
	answer, err := w.client.Do(req)
	if err != nil {
		if u, ok := errors.AsType[*url.Error](err); ok {
			err = u.Err // without the URL
		}
		return "", fmt.Errorf("%s: %s", req.URL.Host, humanize.NetworkError(err))
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 200 && answer.StatusCode < 300 {
		return "", nil
	}
	text := fmt.Sprintf("%s: HTTP %d %s", req.URL.Host, answer.StatusCode, http.StatusText(answer.StatusCode))
	if answer.StatusCode >= 300 && answer.StatusCode < 400 {
		text += ": it redirects elsewhere, which rota does not follow"
	} else if said, _ := io.ReadAll(io.LimitReader(answer.Body, maxRead)); len(said) > 0 {
		text += ": " + cut(w.withoutSecrets(strings.TrimSpace(string(said)), req.URL.RequestURI()), maxReply)
	}
	return "", later(errors.New(rota.CleanReason("%s", text)), answer.Header, time.Now())
}

// withoutSecrets hides the secrets that an answer repeats: also long parts of the URL, because many services have a token there.
func (w *Webhook) withoutSecrets(text, uri string) string {
	secrets := []string{w.token.Reveal(), w.secret.Reveal(), uri}
	for _, part := range strings.FieldsFunc(uri, func(r rune) bool { return strings.ContainsRune("/?&=", r) }) {
		if len(part) >= 16 {
			secrets = append(secrets, part)
		}
	}
	for _, s := range secrets {
		if len(s) > 1 {
			text = strings.ReplaceAll(text, s, rota.Hidden)
		}
	}
	return text
}

// later adds the time from a header Retry-After, if there is one.
func later(err error, h http.Header, now time.Time) error {
	text := strings.TrimSpace(h.Get("Retry-After"))
	after := time.Duration(0)
	if seconds, e := strconv.ParseFloat(text, 64); e == nil && seconds > 0 { // Discord sends fractions
		after = time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	} else if at, e := http.ParseTime(text); e == nil {
		after = min(at.Sub(now), maxRetryAfter)
	}
	if after <= 0 {
		return err
	}
	return &retryLater{err, after}
}

// sign returns the signature of a body, in the form that publishers of the type webhook use.
func sign(secret rota.Secret, at time.Time, body []byte) string {
	t := strconv.FormatInt(at.Unix(), 10)
	h := hmac.New(sha256.New, []byte(secret.Reveal()))
	h.Write([]byte(t + "."))
	h.Write(body)
	return "t=" + t + ",v1=" + hex.EncodeToString(h.Sum(nil))
}

func encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // only texts, numbers and times
	}
	return b.Bytes()
}

func (w *Webhook) body(m Message) []byte {
	switch w.format {
	case FormatSlack:
		return encode(map[string]string{"text": chatText(m, maxSlack)})
	case FormatDiscord:
		return encode(map[string]any{"content": chatText(m, maxDiscord), "allowed_mentions": map[string][]string{"parse": {}}})
	case FormatAlertmanager:
		return encode(alertmanagerBody(m))
	}
	return encode(m)
}

// inChat replaces the characters by which a text could leave its code block, or call people.
var inChat = strings.NewReplacer("<", "‹", ">", "›", "`", "'")

// chatText returns the title, and all other text in a code block, so that names such as *.example.org look as they are.
func chatText(m Message, most int) string {
	const begin, end = "\n```\n", "\n```"
	title := cut(inChat.Replace(m.Title), maxTitle)
	room := most - len(title) - len(begin) - len(end)
	text := inChat.Replace(m.Text)
	for fit := room; len(text) > room; fit = fit * 9 / 10 { // the replaced characters are longer
		text = inChat.Replace(m.shortened(fit))
	}
	return title + begin + strings.TrimSpace(text) + end
}

// alert is a problem as Alertmanager describes it. All problems have their own alert, with the same labels as long as they last.
type alert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

func newAlert(id string) alert {
	h := fnv.New64a()
	h.Write([]byte(id))
	return alert{
		Status: "firing", Labels: map[string]string{"alertname": "RotaProblem", "problem": id}, Annotations: map[string]string{},
		Fingerprint: fmt.Sprintf("%016x", h.Sum64()),
	}
}

// alertmanagerBody returns the body of a message. Receivers keep an incident for each alert, or one for each groupKey, which the status "resolved" ends. So
// a message that does not know all problems has a group of its own.
func alertmanagerBody(m Message) map[string]any {
	alerts, status, group := []alert{}, "resolved", "rota:"+m.Cluster
	if m.own {
		group += ":node:" + m.Node
	}
	listed := map[string]Listed{}
	for _, p := range m.Problems {
		for _, id := range p.IDs {
			listed[id] = p
		}
	}
	for _, o := range m.Open {
		status = "firing"
		a := newAlert(o.ID)
		a.StartsAt, a.Annotations["summary"] = o.Since, phrase(o.Name, o.Kind)
		if p, ok := listed[o.ID]; ok {
			a.StartsAt = cmp.Or(p.Since, o.Since)
			a.Annotations = map[string]string{"summary": phrase(p.Subject, p.Kind), "description": p.Text, "command": p.Next}
		} else if o.away {
			a.Annotations["description"] = "It is not known to be over."
		}
		alerts = append(alerts, a)
	}
	for _, p := range m.Over {
		a := newAlert(p.ID)
		a.Status, a.StartsAt, a.EndsAt = "resolved", p.Since, p.Until
		a.Annotations["summary"] = p.phrase()
		alerts = append(alerts, a)
	}
	if m.Event == EventTest {
		group += ":test"
		a := newAlert("test")
		a.StartsAt, a.EndsAt = m.At, m.At
		a.Status, a.Annotations["summary"] = "resolved", m.Title
		alerts = append(alerts, a)
	}
	return map[string]any{
		"version": "4", "groupKey": group, "truncatedAlerts": m.untracked, "status": status, "receiver": "rota",
		"groupLabels": map[string]string{}, "commonLabels": map[string]string{"alertname": "RotaProblem"},
		"commonAnnotations": map[string]string{}, "externalURL": "", "alerts": alerts,
	}
}
