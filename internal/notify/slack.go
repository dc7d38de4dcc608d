package notify

import "github.com/rota-dns/rota/internal/rota/settings"

// Slack is a Webhook that always has the format of Slack.
type Slack struct{ Webhook }

func newSlack() settings.Receiver { return &Slack{Webhook{Format: FormatSlack}} }

// Keys declares the configuration keys.
func (s *Slack) Keys(k settings.ReceiverKeys) {
	k.URL(&s.URL, "Of an incoming webhook.")
	s.headerAndCA(k)
}
