package notify

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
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

// The sizes of a text in a chat. They are bytes, because chats count characters in different ways.
const (
	// Slack splits a text after 4,000 characters, also within a code block. Mattermost takes 16,383, or 4,000 with an old database. Google Chat refuses
	// more than 4,096, Rocket.Chat more than 5,000. Telegram and ntfy take 4,096.
	maxChat    = 4000
	maxDiscord = 2000
	maxTitle   = 400
)

// Webhook sends a POST request for each message.
type Webhook struct {
	HTTP
	Format string
	Secret text.Secret // signs the body; zero: no signature
}

func newWebhook() settings.Receiver { return &Webhook{Format: FormatJSON} }

// Keys declares the configuration keys.
func (w *Webhook) Keys(k settings.ReceiverKeys) {
	k.URL(&w.URL, "Where to send a POST request.")
	k.Word(&w.Format, "format", Formats,
		"json (default), slack (also for Mattermost, Rocket.Chat and Google Chat), discord or alertmanager.")
	k.AuthToken(&w.Token, settings.Optional, bearerDoc)
	k.Secret(&w.Secret, "secret", settings.Optional, "Signs each message, in the header Rota-Signature.")
	w.headerAndCA(k)
}

// Send sends a message.
func (w *Webhook) Send(ctx context.Context, m Message) (string, error) {
	r := request{body: w.body(m), secret: w.Secret}
	if w.Format == FormatDiscord {
		r.query = map[string]string{"wait": "true"} // Otherwise Discord reports success even if it has not saved the message.
	}
	if !w.Secret.IsZero() {
		r.header = map[string]string{"Rota-Signature": sign(w.Secret, time.Now(), r.body)}
	}
	return "", w.post(ctx, r)
}

// sign returns the signature of a body, in the form that publishers of the type webhook use.
func sign(secret text.Secret, at time.Time, body []byte) string {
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
	switch w.Format {
	case FormatSlack:
		return encode(map[string]string{"text": chatText(m, maxChat)})
	case FormatDiscord:
		return encode(map[string]any{"content": chatText(m, maxDiscord), "allowed_mentions": map[string][]string{"parse": {}}})
	case FormatAlertmanager:
		return encode(alertmanagerBody(m))
	}
	return encode(m)
}

// alertmanagerBody returns the body of a message. Receivers keep an incident for each alert, or one for each groupKey, which the status "resolved" ends.
func alertmanagerBody(m Message) map[string]any {
	alerts, status := firingAlerts(m), "resolved"
	for _, p := range m.Over { // all alerts of a problem have the same fingerprint
		alerts = append(alerts, resolvedAlert(p, p.alerts[len(p.alerts)-1]))
	}
	for _, p := range m.Missed {
		alerts = append(alerts, missedAlert(p))
	}
	if len(m.Open) > 0 {
		status = "firing"
	}
	if m.Event == EventTest {
		alerts = append(alerts, testAlert(m, 0))
	}
	return map[string]any{
		"version": "4", "groupKey": m.group(), "truncatedAlerts": m.untracked, "status": status, "receiver": "rota",
		"groupLabels": map[string]string{}, "commonLabels": map[string]string{"alertname": "RotaProblem"},
		"commonAnnotations": map[string]string{}, "externalURL": "", "alerts": alerts,
	}
}
