package logging

import (
	"context"
	"hash/maphash"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/rota-dns/rota/internal/util/humanize"
)

// One cause can lead to hundreds of log lines: a failed host changes the answers of all its services, and a wrong line in a template affects all services
// that use it. So only the first line of a cause is written at once. Later lines are collected for some seconds, and then written as one summary with the
// names that they are about. `rota events` still has every event.

const (
	firstInterval = 5 * time.Second // from the first line of a cause to its first summary
	maxInterval   = time.Minute     // between summaries; each interval is twice as long as the one before
	maxCauses     = 1000            // lines of further causes are written without summaries
	maxSubjects   = 1000            // per cause; further ones are not recognized as new
)

// summaries has the lines that were logged and not written yet, by cause.
type summaries struct {
	mu      sync.Mutex // guards the fields below
	running bool
	causes  map[string]*summary
}

// summary has the lines of one cause after the first.
type summary struct {
	to       slog.Handler
	first    line
	subjects map[uint64]bool // what lines of this cause were about, as line.subject
	repeated int             // number of lines in this interval about a known subject
	differs  []bool          // for each attribute of first: later lines have other values
	records  []slog.Record   // the first collected lines
	count    int             // of all collected lines
	names    []string        // in the collected lines
	interval time.Duration
	timer    *time.Timer
}

// run collects lines until stop is called, which writes all collected lines.
func (g *summaries) run() (stop func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running, g.causes = true, map[string]*summary{}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.running = false
		for _, c := range g.causes {
			c.timer.Stop()
			c.write()
		}
		g.causes = nil
	}
}

// summaryHandler passes lines to the next handler, and repeated ones as summaries.
type summaryHandler struct {
	slog.Handler
	g    *summaries
	with string // the attributes and groups of the logger, as text
}

func (h summaryHandler) WithAttrs(as []slog.Attr) slog.Handler {
	with := h.with
	for _, a := range as {
		with += " " + a.String()
	}
	return summaryHandler{h.Handler.WithAttrs(as), h.g, with}
}

func (h summaryHandler) WithGroup(name string) slog.Handler {
	return summaryHandler{h.Handler.WithGroup(name), h.g, h.with + " " + name}
}

func (h summaryHandler) Handle(ctx context.Context, r slog.Record) error {
	g := h.g
	l, ok := lineOf(h.with, r)
	g.mu.Lock()
	if !g.running || !ok {
		g.mu.Unlock()
		return h.Handler.Handle(ctx, r)
	}
	defer g.mu.Unlock()
	if c := g.causes[l.cause]; c != nil {
		// A repeated line about the same subject is a new incident, unless it is an error that lasts. So the first of them are written at once.
		again := c.subjects[l.subject] && !l.isError
		if again {
			c.repeated++
		}
		if !again || c.repeated >= humanize.MaxWhole {
			c.add(l, r)
			return nil
		}
	} else if len(g.causes) < maxCauses {
		c := &summary{to: h.Handler, first: l, subjects: map[uint64]bool{l.subject: true}, differs: make([]bool, len(l.attrs)), interval: firstInterval}
		c.timer = time.AfterFunc(c.interval, func() { g.endInterval(l.cause, c) })
		g.causes[l.cause] = c
	}
	return h.Handler.Handle(ctx, r)
}

// endInterval writes the collected lines of a cause. If there are none, the next line of this cause is a first one again.
func (g *summaries) endInterval(cause string, c *summary) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.causes[cause] != c {
		return
	}
	if c.repeated = 0; c.count == 0 {
		delete(g.causes, cause)
		return
	}
	c.write()
	c.interval = min(2*c.interval, maxInterval)
	c.timer.Reset(c.interval)
}

func (c *summary) add(l line, r slog.Record) {
	c.count++
	if len(c.records) < humanize.MaxWhole-1 {
		c.records = append(c.records, r.Clone())
	}
	if !c.subjects[l.subject] && len(c.subjects) < maxSubjects {
		c.subjects[l.subject] = true
		if c.interval > firstInterval { // do not wait long with a new subject
			c.interval = firstInterval
			c.timer.Reset(firstInterval)
		}
	}
	if name := humanize.DifferingName(l.names, c.first.names); name != "" && len(c.names) <= humanize.MaxNamed && !slices.Contains(c.names, name) {
		c.names = append(c.names, name)
	}
	for i, a := range l.attrs { // lines of one cause have the same attributes
		c.differs[i] = c.differs[i] || a.value != c.first.attrs[i].value
	}
}

// write writes the collected lines if there are few, or else one summary.
func (c *summary) write() {
	if c.count == 0 {
		return
	}
	last := c.records[len(c.records)-1]
	if c.count > len(c.records) {
		r := slog.NewRecord(time.Now(), last.Level, "the same again: "+last.Message, last.PC)
		r.AddAttrs(slog.Int("same_times", c.count))
		if len(c.names) > 0 {
			r.AddAttrs(slog.String("same_for", humanize.ListSome(c.names, humanize.MaxNamed)))
		}
		for i, a := range c.first.attrs {
			switch {
			case !c.differs[i]:
				r.AddAttrs(slog.String(a.key, a.value))
			case strings.ContainsFunc(a.cause, unicode.IsLetter):
				r.AddAttrs(slog.String(a.key, a.cause))
			}
		}
		c.records = []slog.Record{r}
	}
	for _, r := range c.records {
		_ = c.to.Handle(context.Background(), r)
	}
	c.records, c.count, c.names = nil, 0, nil
}

// line has what a summary needs to know about a record.
type line struct {
	cause   string // equal for lines with the same cause: the text without names and numbers
	attrs   []attribute
	names   []string
	subject uint64 // a hash of the names, without amounts
	isError bool   // it has the attribute err; such lines are repeated as long as the error lasts
}

// attribute is an attribute of a line. cause is the value without names and numbers.
type attribute struct{ key, value, cause string }

var seed = maphash.MakeSeed()

// lineOf returns the line of a record. ok is false for records that are never summarized: actions of a person, and debug messages.
func lineOf(with string, r slog.Record) (l line, ok bool) {
	if r.Level < slog.LevelInfo {
		return l, false
	}
	var b strings.Builder
	b.WriteString(r.Level.String() + with + " " + r.Message)
	ok = true
	r.Attrs(func(a slog.Attr) bool {
		hosts := true
		switch a.Key {
		case "author", "actor":
			ok = false
			return false
		case "before", "after", "change", "event", "took", "failures", "again_in":
			return true // these differ between lines with the same cause
		case "where", "warning", "file", "line", "column", "message", "hint":
			hosts = false // problems of a configuration have the same cause even for different addresses
		case "err":
			l.isError = true
		}
		value := a.Value.String()
		rest, names := humanize.CauseOf(value, hosts)
		b.WriteString("\n" + a.Key + "=" + rest)
		l.attrs = append(l.attrs, attribute{a.Key, value, rest})
		l.names = append(l.names, names...)
		return true
	})
	subject := slices.DeleteFunc(slices.Clone(l.names), humanize.IsAmount)
	l.cause, l.subject = b.String(), maphash.String(seed, strings.Join(subject, "\n"))
	return l, ok
}
