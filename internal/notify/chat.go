package notify

import (
	"strings"

	"github.com/rota-dns/rota/internal/util/humanize"
)

// A chat shows the title directly above the text. Message.Text must be complete without the title, because scripts may
// pass on only the text. So only the text for a chat leaves out what the title has just said.

// opening is a possible beginning of the problems in Message.Text.
type opening struct {
	phrase string // which the title may have too
	full   string
	short  string // the same without the phrase
}

func (m *Message) openings() (out []opening) {
	if len(m.Problems) > 0 {
		p := &m.Problems[0]
		o := opening{phrase: p.phrase(), full: m.heading(p) + "\n"}
		if m.saysOutcome(p) {
			o.phrase = p.failure.Clause
		}
		if !p.Since.IsZero() {
			o.short = "Since " + timeAndAge(m.At, p.Since) + ".\n"
		}
		if !p.New {
			o.full, o.short = knownPrefix+o.full, "Already reported. "+o.short
		}
		out = append(out, o)
	}
	if len(m.Missed) == 1 {
		p := &m.Missed[0]
		out = append(out, opening{p.phrase(), prefixedLines(missedPrefix, missedLines(m.Missed), 1), "It lasted for " + p.period() + ".\n"})
	}
	if len(m.Over) == 1 && !m.Over[0].Since.IsZero() {
		p := &m.Over[0]
		out = append(out, opening{p.phrase(), prefixedLines(overPrefix, overLines(m.Over), 1), "It lasted for " + humanize.Span(p.lasted()) + ".\n"})
	}
	return out
}

// belowTitle returns the text for a chat in at most so many bytes.
func (m *Message) belowTitle(most int) string {
	text, title := m.shortened(most), cutAtSpace(m.Title, maxTitle)
	for _, o := range m.openings() {
		first, rest, found := strings.Cut(text, o.full)
		if found && strings.TrimSpace(first) == m.firstLine() && strings.Contains(title, o.phrase) {
			return first + o.short + rest
		}
	}
	return text
}

// inChat replaces the characters by which a text could leave its code block, or call people.
var inChat = strings.NewReplacer("<", "‹", ">", "›", "`", "'")

// chatText returns the title, and all other text in a code block, so that names such as *.example.org look as they are.
// Only the links follow the block, because chats find no URLs within it.
func chatText(m Message, most int) string {
	begin, end := "\n```\n", "\n```"+linkLines(m.links)
	title := cutAtSpace(inChat.Replace(m.Title), maxTitle)
	room := most - len(title) - len(begin) - len(end)
	text := inChat.Replace(m.belowTitle(len(m.Text)))
	for fit := room; len(text) > room; fit = fit * 9 / 10 { // the replaced characters are longer
		text = inChat.Replace(m.belowTitle(fit))
	}
	return title + begin + strings.TrimSpace(text) + end
}
