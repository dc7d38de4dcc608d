package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Listed is a problem in a message.
type Listed struct {
	problem.Problem
	IDs []string `json:"ids"` // as in Past
	New bool     `json:"new"` // the receiver may not know it as it is now

	title   string // as status.Finding.Title
	failure status.Failure
	finding *status.Finding
}

// newListed returns a problem with the fields that a message has.
func newListed(f *status.Finding, ids []string, isNew bool) Listed {
	p := f.Complete()
	p.Scope, p.Zones, p.Cause, p.Effect, p.Advice = "", nil, "", "", ""
	p.ExceptZones, p.ProtectsAll, p.OnStandby = nil, false, false
	p.LastResort, p.StandbyUnread = false, false
	return Listed{Problem: p, IDs: ids, New: isNew, title: f.Title(), failure: f.Failure(), finding: f}
}

// The values of Message.Event.
const (
	EventProblem  = "problem"  // something new is wrong
	EventReminder = "reminder" // nothing is new, and something is still wrong
	EventOver     = "over"     // something is over, and nothing is new
	EventTest     = "test"     // somebody tries the receiver
)

// Message is what a receiver is told.
type Message struct {
	Version  int       `json:"version"` // 1
	Event    string    `json:"event"`
	Title    string    `json:"title"`         // one line
	Text     string    `json:"text"`          // all of it, for people
	URL      string    `json:"url,omitempty"` // of rota's page
	Cluster  string    `json:"cluster,omitempty"`
	Node     string    `json:"node"` // that sends the message
	At       time.Time `json:"at"`
	Problems []Listed  `json:"problems"` // new ones first, then the worst first
	More     int       `json:"more"`     // problems that are not listed, also those that are away and not over yet
	Open     []Open    `json:"open"`
	Over     []Past    `json:"over"`
	Missed   []Past    `json:"missed,omitempty"` // as in News
	AllClear bool      `json:"all_clear"`        // nothing is wrong that the receiver wants to know

	status.Briefing

	own       bool     // it is about the node's own lack of a leader, and says nothing about other problems
	shared    bool     // as in Topic
	untracked int      // problems that Open does not have
	only      []string // the recipients that do not have it yet; nil: all

	inTitle      occasion
	links        []link   // URL, and the runbooks that are URLs; Text has none of them
	runbookTexts []string // the other runbooks, as lines of Text
}

// Limits of a message.
const (
	maxListed  = 50  // problems with their texts
	maxWritten = 8   // of these in Text; the others are only named
	maxNames   = 30  // that Text names without more
	maxDetail  = 700 // bytes of the text of one problem in Text
)

// These words begin a line of Text that is not about a new problem. A heading would waste the second line of a message.
const (
	knownPrefix  = "Already reported: "
	missedPrefix = "Already over. "
	overPrefix   = "Over: "
)

// phrase says what is wrong with a subject.
func phrase(subject string, kind problem.Kind) string {
	return phraseOr(subject, problem.TraitsOf(kind).Is, kind)
}

func phraseOr(subject, words string, kind problem.Kind) string {
	subject = strings.Join(strings.Fields(subject), " ") // a name in Open has a space also for each part that is empty
	if words == "" {
		return subject + ": " + string(kind)
	}
	return humanize.Clause(subject, words)
}

func (p *Listed) phrase() string {
	if p.Alone {
		return p.Subject + " decides alone"
	}
	return cmp.Or(p.title, phrase(p.Subject, p.Kind))
}

func (p *Past) phrase() string {
	if p.Kind == problem.KindNode {
		return strings.TrimSuffix(p.Name, ".") // with the problem
	}
	return cmp.Or(p.was, phraseOr(p.Name, problem.TraitsOf(p.Kind).Was, p.Kind))
}

// compose returns the message for what Memory.Next decided. own is as in Message.
func compose(now time.Time, n *News, found []Notice, own bool) Message {
	knowsAllProblems := !own || n.othersClear
	m := Message{
		Version: 1, At: now, Problems: []Listed{}, More: n.More, Open: append([]Open{}, n.Open...), Over: append([]Past{}, n.Over...),
		Missed: n.Missed, AllClear: len(n.Open) == 0 && !n.untold && knowsAllProblems, own: own, untracked: n.More,
	}
	for k, of := range [][]int{n.New, n.Known} {
		for _, i := range of {
			if len(m.Problems) == maxListed {
				m.More++
				continue
			}
			ids := slices.DeleteFunc(found[i].IDs(), func(id string) bool { return n.told[id] == "" }) // no end would be told for them
			m.Problems = append(m.Problems, newListed(found[i].Finding, ids, k == 0))
		}
	}
	m.More += len(m.away())
	switch {
	case len(n.New) > 0:
		m.Event = EventProblem
	case len(n.Over)+len(n.Missed) > 0:
		m.Event = EventOver
	default:
		m.Event = EventReminder
	}
	title, about := m.title(n, found)
	m.Title, m.inTitle = text.Clean(title), about
	m.Text = m.write(maxWritten, maxNames)
	return m
}

// brief adds what clients get, which other servers are down, and whether the next failover would work.
func (m *Message) brief(v *View, to *Receiver) {
	if v.Briefing == nil {
		return
	}
	var told []*status.Finding
	for _, p := range m.Problems {
		told = append(told, p.finding)
	}
	m.Briefing = v.Briefing(to.services(v), told)
	m.Text = m.write(maxWritten, maxNames)
}

// answers returns the text of a message or an alert. Every type of receiver gets the same answers in the same order:
// whether to act, what clients get, what is broken, and whether the next failover would work. The first three are in
// the first two lines, because a phone shows little more.
func (m *Message) answers(broken string) string {
	opening := strings.Trim(m.firstLine()+"\n"+broken, "\n")
	paragraphs := []string{opening, m.AlsoDown, m.Failover}
	return strings.Join(slices.DeleteFunc(paragraphs, func(p string) bool { return p == "" }), "\n\n")
}

func (m *Message) firstLine() string { return humanize.JoinSentences(m.Urgency.Text(), m.Clients) }

// title names the worst thing that has happened to clients.
func (m *Message) title(n *News, found []Notice) (string, occasion) {
	missedIsWorst := len(n.Missed) > 0 && (len(n.New) == 0 || n.Missed[0].harm > harmOf(found[n.New[0]].Finding))
	switch {
	case missedIsWorst:
		return "Already over: " + pastTitle(n.Missed, true) + andMore(len(n.New), "new problem"), n.Missed[0].occasion()
	case len(n.New) > 0:
		title := m.Problems[0].phrase()
		if n.Better {
			title = "Better: " + title
		} else if n.Times > 2 {
			title += ", again"
		}
		return title + andMore(len(n.New)-1, "other new problem"), m.Problems[0].occasion(m.At)
	case len(n.Over) > 0:
		return "Over: " + pastTitle(n.Over, len(n.Open) == 0), n.Over[0].occasion()
	case len(m.Problems) == 0: // all that is left is an end that waits
		return "Not seen now: " + m.away()[0], occasion{}
	}
	return "Still: " + m.Problems[0].phrase() + andMore(len(n.Known)-1, "other problem"), m.Problems[0].occasion(m.At)
}

// group names the problems that a message is about. One that does not know all problems has a group of its own, so that it ends no other incident.
func (m *Message) group() string {
	switch {
	case m.own:
		return "rota:" + m.Cluster + ":node:" + m.owner()
	case m.Event == EventTest:
		return "rota:" + m.Cluster + ":test"
	}
	return "rota:" + m.Cluster
}

// sharedNode stands for the name of the node in the keys and labels of a shared topic.
const sharedNode = "*"

// owner returns whose alerts a message about View.Own has.
func (m *Message) owner() string {
	if m.shared {
		return sharedNode
	}
	return m.Node
}

// away names the problems that are not seen now, and not over.
func (m *Message) away() []string {
	var out []string
	for _, p := range m.Open {
		if p.away {
			out = append(out, p.Name+" ("+string(p.Kind)+")")
		}
	}
	return out
}

// shortened returns the text in at most so many bytes. Reasons are left out first, then the ends of lists, so that each part of the message stays.
func (m *Message) shortened(most int) string {
	text := m.Text
	for detailed, named := maxWritten, maxNames; len(text) > most && named > 1; text = m.write(detailed, named) {
		if detailed > 1 {
			detailed--
		} else {
			named--
		}
	}
	if len(text) > most {
		text = m.write(0, 1)
	}
	return cutAtSpace(text, most)
}

func andMore(n int, what string) string {
	if n < 1 {
		return ""
	}
	return ", and " + humanize.Count(n, what)
}

// write returns the text of a message: the first problems with reason and begin, the next command, and lists with some names of the others.
func (m *Message) write(detailed, named int) string {
	var b strings.Builder
	written, said, lead := 0, saidSentences{}, m.leadingProblem(detailed)
	said.onlyNew(m.Clients)
	for _, part := range []struct {
		prefix, restHeading string
		isNew               bool
	}{{"", "Also:", true}, {knownPrefix, "Also reported before:", false}} {
		var rest []string
		for i := range m.Problems {
			p := &m.Problems[i]
			switch {
			case p.New != part.isNew:
				continue
			case written == detailed:
				rest = append(rest, p.phrase())
				continue
			}
			written++
			b.WriteString(part.prefix + m.heading(p) + "\n")
			if detail := said.onlyNew(cutAtSpace(m.detail(p), maxDetail)); detail != "" {
				b.WriteString("  " + detail + "\n")
			}
			if p.Ends && (p == lead || p.New) { // Such a problem stays until somebody knows its command.
				b.WriteString("  To end it: " + p.Next + "\n")
			} else if p == lead {
				b.WriteString("  Next: " + p.Next + "\n")
			}
			b.WriteString("\n")
		}
		if len(rest) > 0 {
			b.WriteString(part.restHeading + "\n\n" + lines(rest, named) + "\n")
		}
	}
	away := m.away()
	if more := m.More - len(away); more > 0 {
		fmt.Fprintf(&b, "%s not listed here: rota status\n\n", humanize.Count(more, "more problem"))
	}
	if len(away) > 0 {
		b.WriteString("Not seen now, but not confirmed as resolved:\n\n" + lines(away, named) + "\n")
	}
	if len(m.Missed) > 0 {
		b.WriteString(prefixedLines(missedPrefix, missedLines(m.Missed), named) + "\n")
	}
	if len(m.Over) > 0 {
		b.WriteString(prefixedLines(overPrefix, overLines(m.Over), named) + "\n")
	}
	text := m.answers(b.String())
	if len(m.runbookTexts) > 0 {
		text += "\n\n" + strings.Join(m.runbookTexts, "\n")
	}
	if m.AllClear {
		text += "\n\nNothing else is wrong that this receiver is set up to report."
	}
	return text + "\n"
}

// leadingProblem returns the problem whose command the text names: the worst of the first problems that has a command.
// It is nil if there is none.
func (m *Message) leadingProblem(among int) (lead *Listed) {
	for i := range min(among, len(m.Problems)) {
		if p := &m.Problems[i]; p.Next != "" && (lead == nil || p.Level.Compare(lead.Level) < 0) {
			lead = p
		}
	}
	return lead
}

// saysOutcome reports whether the first line of the message already says what follows from a problem.
func (m *Message) saysOutcome(p *Listed) bool { return m.Clients != "" && p.failure.Text != "" }

// heading returns the first line about a problem.
func (m *Message) heading(p *Listed) string {
	if m.saysOutcome(p) && !p.Since.IsZero() {
		return p.failure.Clause + " since " + timeAndAge(m.At, p.Since) + "."
	}
	return p.phrase() + p.since(m.At) + "."
}

// detail returns the sentences about a problem.
func (m *Message) detail(p *Listed) string {
	if m.saysOutcome(p) {
		return p.failure.Text
	}
	return p.Text
}

// since says when the problem began, if that is known.
func (p *Listed) since(now time.Time) string {
	switch {
	case p.Since.IsZero():
		return ""
	case p.Gets == problem.GetsStandby && isOfService(p.Kind): // the DNS may have followed minutes later
		return " after a failure at " + timeAndAge(now, p.Since)
	case problem.TraitsOf(p.Kind).FoundLate:
		return " since " + timeAndAge(now, p.Since) + " or earlier"
	}
	return " since " + timeAndAge(now, p.Since)
}

func timeAndAge(now, t time.Time) string {
	return fmt.Sprintf("%s (%s)", t.UTC().Format("2006-01-02 15:04:05 UTC"), humanize.Span(max(0, now.Sub(t))))
}

// lines writes a list, one item a line, and only the first ones of a long list.
func lines(list []string, most int) string { return prefixedLines("  ", list, most) }

func prefixedLines(prefix string, list []string, most int) string {
	more := ""
	if n := len(list) - most; n > 0 {
		list, more = list[:most], fmt.Sprintf("  … and %d more\n", n)
	}
	return prefix + strings.Join(list, "\n"+prefix) + "\n" + more
}

// testMessage returns the message with which somebody tries a receiver.
func testMessage(now time.Time, by string) Message {
	s := "This is a test"
	if by != "" {
		s += " by " + by
	}
	return Message{
		Version: 1, Event: EventTest, Title: "Test of notifications", At: now, Problems: []Listed{}, Open: []Open{}, Over: []Past{},
		Text: text.Clean(s) + ". It says nothing about problems: `rota status` shows them.\n",
	}
}
