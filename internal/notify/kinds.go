package notify

import "github.com/rota-dns/rota/internal/rota/settings"

// Kinds returns the types of receivers, in the order of the documentation. The settings of each are a Sender.
func Kinds() []settings.ReceiverKind {
	return []settings.ReceiverKind{
		{Type: "webhook", New: newWebhook},
		{Type: "slack", New: newSlack},
		{Type: "teams", New: newTeams},
		{Type: "telegram", New: newTelegram},
		{Type: "ntfy", New: newNtfy},
		{Type: "pagerduty", New: newPagerDuty},
		{Type: "alertmanager", New: newAlertmanager},
		{Type: "email", New: newEmail},
		{Type: "command", New: newCommand},
	}
}

// opener is a Sender that needs more than its settings. These are part of a configuration and never change, so open
// returns a copy.
type opener interface{ open(Run) Sender }

// NewSender returns the Sender for settings of one of Kinds. It opens no connection.
func NewSender(s settings.Receiver, run Run) Sender {
	if o, ok := s.(opener); ok {
		return o.open(run)
	}
	return s.(Sender)
}
