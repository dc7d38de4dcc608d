package notify

import (
	"regexp"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
)

func TestEveryReceiverGetsTheThreeAnswersInOrder(t *testing.T) {
	const m = time.Minute
	v := &View{Briefing: func(map[string]bool, []*status.Finding) status.Briefing {
		return status.Briefing{Clients: "CLIENTS.", AlsoDown: "BROKEN.", Failover: "FAILOVER."}
	}}
	inOrder := regexp.MustCompile(`(?s)CLIENTS\..*BROKEN\..*FAILOVER\.`)
	for name, story := range map[string]play{
		"on time": {problems: situation{{0, time.Hour, "down a"}}, until: m},
		"late":    {problems: situation{{0, m, "down a"}}, deafUntil: 2 * m, until: 10 * m},
	} {
		var message Message
		story.lastMessage = &message
		story.run()
		message.brief(v, &Receiver{})
		bodies := map[string]string{
			"text": message.Text, "slack": chatText(message, maxChat),
			"pagerduty": string(encode(pagerEvents(message))), "alertmanager": string(encode(allAlerts(message))),
		}
		for _, kind := range []string{"teams", "telegram", "ntfy"} {
			_, bodies[kind] = requestOf(t, kind, message, nil)
		}
		for kind, body := range bodies {
			if !inOrder.MatchString(body) {
				t.Errorf("%s: %s gets\n%s", name, kind, body)
			}
		}
	}
}
