package notify

import (
	"strings"
	"testing"
	"time"
)

func TestChatDoesNotRepeatTheTitle(t *testing.T) {
	const m = time.Minute
	for _, c := range []struct {
		name, phrase, rest string
		play               play
	}{
		{"a new problem", "a is DOWN", "rota explain a", play{problems: situation{{0, time.Hour, "down a"}}, until: m}},
		{"an end", "a was down", "It lasted for 2m", play{problems: situation{{0, 2 * m, "down a"}}, until: 10 * m}},
		{"a missed outage", "a was down", " UTC.", play{problems: situation{{0, m, "down a"}}, deafUntil: 2 * m, until: 10 * m}},
	} {
		var message Message
		c.play.lastMessage = &message
		c.play.run()
		if !strings.Contains(message.Text, c.phrase) {
			t.Errorf("%s: the text is not complete without the title:\n%s", c.name, message.Text)
		}
		chats := map[string]string{"slack": chatText(message, maxChat)}
		for _, kind := range []string{"teams", "telegram", "ntfy"} {
			r, body := requestOf(t, kind, message, nil)
			chats[kind] = r.URL.Query().Get("title") + body
		}
		for kind, text := range chats {
			if strings.Count(text, c.phrase) != 1 || !strings.Contains(text, c.rest) {
				t.Errorf("%s: %s shows\n%s", c.name, kind, text)
			}
		}
	}
}
