package probe

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/text"
)

// Trace is the log of one probe, for `rota check` and `rota explain`.
type Trace struct {
	Target       rota.TargetID    `json:"target"`
	Kind         rota.Kind        `json:"kind"`
	Address      netip.Addr       `json:"address"`
	Port         uint16           `json:"port,omitempty"`
	Started      time.Time        `json:"started"`
	Steps        []rota.ProbeStep `json:"steps"`              // in order; at most maxSteps
	Sent         string           `json:"sent,omitempty"`     // start of what was sent, escaped, without secrets, at most maxHead bytes
	Received     string           `json:"received,omitempty"` // start of what was received, likewise; for Once also the start of an unexpected body
	ReceivedSize int              `json:"received_size"`      // bytes read of the body, banner or replies
	TLS          *rota.ProbeTLS   `json:"tls,omitempty"`
	Observation  rota.Observation `json:"observation"`
	Streak       rota.Streak      `json:"streak,omitzero"` // of the target after this probe; zero for Once

	// Page is the body of the last HTTP response, without the secrets of the check. Only Once sets it.
	Page string `json:"-"`

	connect       connectResult
	onlyThisCheck bool    // of the finding
	limitStatus   int     // of the finding
	noRouteFrom   *origin // nil, unless the finding has noRoute

	// See check_http_redirect.go.
	page            pageResult
	redirectsToPage bool   // of the finding
	pagePath        string // of the finding

	loads []rota.Measurement

	// See Evidence.
	httpStatus  int                   // of the finding
	redirect    string                // of the finding
	sawHTTPS    bool                  // of the finding
	unexamined  string                // of the finding
	certificate readiness.Certificate // zero: the probe has verified no certificate

	// Added to the trace by expanded.
	localEnd netip.AddrPort   // our address, for the step connect, if that has no note
	template *requestTemplate // of Sent; nil: Sent is complete
	host     string           // for the template; empty: the address
}

// expanded returns a copy with all texts. Most traces are never shown, so some texts are only made here. The copy stays
// valid when t is reused.
func (t *Trace) expanded() Trace {
	out := *t
	out.localEnd, out.template, out.host = netip.AddrPort{}, nil, ""
	out.Steps = slices.Clone(t.Steps)
	if t.localEnd.IsValid() {
		i := slices.IndexFunc(out.Steps, func(s rota.ProbeStep) bool { return s.Name == "connect" })
		out.Steps[i].Note = t.localEnd.String() + " to " + netip.AddrPortFrom(dialable(t.Address), t.Port).String()
	}
	if w := t.template; w != nil {
		out.Sent = w.shownBefore + cmp.Or(t.host, addressHost(dialable(t.Address), t.Port, t.Kind == rota.KindHTTPS)) + w.shownAfter
	}
	return out
}

// Limits of a trace, so that a target cannot fill the memory.
const (
	maxSteps = 64
	// Steps of most probes; more need an allocation.
	usualSteps   = 4
	maxHead      = 2 << 10 // bytes of Sent and of Received, each
	maxShownBody = 512     // bytes of an unexpected HTTP body, for Once
	maxChain     = 5
	maxNames     = 10
	maxFact      = 120 // bytes of one name or subject
)

// addStep adds a phase that has ended.
func (t *Trace) addStep(name string, start, end time.Time, note string) {
	if len(t.Steps) < maxSteps {
		t.Steps = append(t.Steps, rota.ProbeStep{Name: name, At: start.Sub(t.Started), Took: end.Sub(start), Note: cleanNote(note)})
	}
}

// cleanNote escapes and shortens the note of a step.
func cleanNote(note string) string {
	if len(note) <= text.MaxReason && isPrintable(note) {
		return note
	}
	return escape([]byte(note), text.MaxReason)
}

// isPrintable reports whether s is printable ASCII.
func isPrintable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// escape makes text safe to show. It keeps line breaks and tabs. Other control characters, bidirectional overrides and
// invalid bytes are escaped. Text longer than limit is cut, with a mark.
func escape(b []byte, limit int) string {
	const cut = " …(cut)"
	var s strings.Builder
	if len(b) <= limit && isPlainLines(b) {
		s.Grow(len(b))
		for len(b) > 0 {
			line, rest, _ := bytes.Cut(b, []byte("\r"))
			s.Write(line)
			b = rest
		}
		return s.String()
	}
	for i := 0; i < len(b); {
		_, n := utf8.DecodeRune(b[i:])
		if b[i] == '\r' && i+1 < len(b) && b[i+1] == '\n' {
			i++
			continue
		}
		piece := text.EscapeUnsafe(string(b[i:i+n]), "\n\t")
		if s.Len()+len(piece) > limit {
			s.WriteString(cut)
			break
		}
		s.WriteString(piece)
		i += n
	}
	return s.String()
}

// isPlainLines reports whether b has only printable ASCII and line breaks.
func isPlainLines(b []byte) bool {
	for i, c := range b {
		switch {
		case c >= ' ' && c <= '~', c == '\n', c == '\t':
		case c == '\r' && i+1 < len(b) && b[i+1] == '\n':
		default:
			return false
		}
	}
	return true
}

// maskHead hides secrets in the head of an HTTP message.
func maskHead(head string) string {
	lines := strings.Split(head, "\n")
	if method, rest, ok := strings.Cut(lines[0], " /"); ok {
		path, version, _ := strings.Cut(rest, " ")
		lines[0] = method + " " + text.HidePath("/"+path) + " " + version
	}
	for i, line := range lines[1:] {
		if name, value, ok := strings.Cut(line, ": "); ok {
			lines[i+1] = name + ": " + text.HideHeader(name, value)
		}
	}
	return strings.Join(lines, "\n")
}

// shownHead returns the head of an HTTP message for a trace, without secrets.
func shownHead(b []byte) string {
	if i := bytes.Index(b, []byte("\r\n\r\n")); i >= 0 {
		b = b[:i]
	}
	return maskHead(escape(b, maxHead))
}

// cachedText is a text made from a number, or the redacted form of a head.
type cachedText struct {
	n    int
	head []byte
	text string
}

// lastText keeps the last text that was made. Most targets need the same one, and then share its memory.
type lastText struct{ atomic.Pointer[cachedText] }

func (l *lastText) get(before string, n int, behind string) string {
	last := l.Load()
	if last == nil || last.n != n {
		last = &cachedText{n: n, text: before + strconv.Itoa(n) + behind}
		l.Store(last)
	}
	return last.text
}

// statusReason returns the reason of a success.
func (p *compiledCheck) statusReason(status int) string {
	return p.statusText.get("status ", status, "")
}

// sizeNote returns the note for a number of bytes.
func (p *compiledCheck) sizeNote(n int) string { return p.sizeText.get("", n, " bytes") }

// redactedHead returns the head of an answer for a trace. Equal heads share memory; most servers send the same one
// within a second.
func (r *run) redactedHead(head []byte) string {
	if len(r.secrets) > 0 {
		return shownHead(r.secrets.redact(head))
	}
	last := r.plan.headText.Load()
	if last == nil || !bytes.Equal(last.head, head) {
		last = &cachedText{head: bytes.Clone(head), text: shownHead(head)}
		r.plan.headText.Store(last)
	}
	return last.text
}

// LastProbes is what the prober remembers of a target.
type LastProbes struct {
	// Streak is that after the last probe. If the trace of that probe was removed, a success has the typical duration, and
	// its reason only says what was not examined. A failure then has no duration.
	Streak rota.Streak
	// Traces has up to maxSuccesses successes and maxFailures failures, oldest first. If there are more targets than
	// Options.History has room for, the oldest traces of all are removed first, and there may be none.
	Traces []Trace
}

// LastProbes returns the last probes of a target, and false if none has ended yet.
func (p *Prober) LastProbes(id rota.TargetID) (LastProbes, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.list.find(id)
	if !ok {
		return LastProbes{}, false
	}
	var out LastProbes
	if e := p.list.entry(i); e != nil && e.history != nil {
		out.Traces = e.history.traces()
	}
	out.Streak, ok = p.lastStreak(i)
	return out, ok
}

// lastStreak returns LastProbes.Streak of the target at i, and false if no probe has ended yet. The caller holds mu.
func (p *Prober) lastStreak(i int) (rota.Streak, bool) {
	e := p.list.entry(i)
	if e == nil {
		e = &entry{entryState: p.list.restore(i, p.list.summaries[i])}
	}
	c := timeBase{p.base, time.Now()}
	if e.history != nil {
		if last := e.history.newest(); c.offset(last.Observation.At) >= e.lastObserved || e.lastObserved == 0 {
			return last.Streak, true
		}
	}
	streak := e.streak(c)
	switch last := &streak.Last; last.Status {
	case rota.Up:
		last.Class, last.Took = rota.ClassOK, e.took.rounded().Duration()
		if details := p.list.evidence.at(i).details; details != nil && details.unexamined != "" {
			last.Reason = text.CleanReason("%s", details.unexamined)
		}
	case rota.Down, e.opinion.Status: // then the opinion has the reason of this result, see Opinion.Next
		last.Class, last.Cause, last.Reason = e.opinion.Class, e.opinion.Cause, e.opinion.Reason
	}
	return streak, e.lastObserved != 0
}

// A target is unstable if it stays up although unstableFailures probes have failed within unstableIntervals of its check.
const (
	unstableFailures  = 5
	unstableIntervals = 60
)

// Unstable returns the unstable targets, and how many of their probes have failed in that time, at most maxFailures. It needs the traces of the
// failures, so it may miss some while thousands of targets fail.
func (p *Prober) Unstable() map[rota.TargetID]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, out := time.Now(), map[rota.TargetID]int{}
	for _, r := range p.history.failures.records {
		if r.trace == nil {
			continue
		}
		e, o := r.target.entry, r.trace.Observation
		if o.Status == rota.Down && e.opinion.Status == rota.Up && o.At.After(e.opinion.Since) && now.Sub(o.At) < unstableIntervals*e.plan.check.Interval {
			out[e.id()]++
		}
	}
	maps.DeleteFunc(out, func(_ rota.TargetID, failures int) bool { return failures < unstableFailures })
	return out
}

// Traces kept for one target.
const (
	maxSuccesses = 3
	maxFailures  = 10
)

// record holds one trace in a ring. trace is nil after it was removed.
type record struct {
	trace  *Trace
	target *targetHistory // that has this record
}

// traces are reused after history has removed them.
var traces = sync.Pool{New: func() any { return &Trace{Steps: make([]rota.ProbeStep, 0, usualSteps)} }}

// ring holds the last records of all targets. A new record replaces the oldest.
type ring struct {
	records []record // made at once: single ones would lie between garbage, and keep its memory in use
	at      int
	size    int
}

// history keeps the traces of targets, limited for each target and for all. Failures have a ring of their own, so the
// many successes do not replace them.
type history struct {
	successes ring
	failures  ring
	unused    []*targetHistory // for reuse: with many targets each new trace replaces one of another target
	forgotten []*entry         // whose last trace was removed; they may have new ones. The scheduler empties the list
}

// targetHistory has the traces of one target, oldest first.
type targetHistory struct {
	entry               *entry
	successes, failures []*record
}

func newHistory(size int) history {
	return history{successes: ring{size: max(size/2, 1)}, failures: ring{size: max(size-size/2, 1)}}
}

// next returns a free record of r.
func (h *history) next(r *ring) *record {
	if r.records == nil {
		r.records = make([]record, r.size)
	}
	x := &r.records[r.at]
	h.forget(x)
	r.at = (r.at + 1) % r.size
	return x
}

// forget removes a trace. If it was the last one of its target, it also removes the targetHistory.
func (h *history) forget(r *record) {
	if r.trace == nil {
		return
	}
	traces.Put(r.trace)
	p := r.target
	r.trace, r.target = nil, nil
	is := func(x *record) bool { return x == r }
	p.successes, p.failures = slices.DeleteFunc(p.successes, is), slices.DeleteFunc(p.failures, is)
	if len(p.successes)+len(p.failures) == 0 {
		h.forgotten = append(h.forgotten, p.entry)
		p.entry.history, p.entry = nil, nil
		h.unused = append(h.unused, p)
	}
}

// add keeps the trace of a probe of e.
func (h *history) add(e *entry, t *Trace) {
	good := t.Observation.Status == rota.Up || t.Observation.Status == rota.Draining
	all := &h.failures
	if good {
		all = &h.successes
	}
	if p := e.history; p != nil {
		switch {
		case good && len(p.successes) == maxSuccesses:
			h.forget(p.successes[0])
		case !good && len(p.failures) == maxFailures:
			h.forget(p.failures[0])
		}
	}
	x := h.next(all)
	p := e.history // read again: next may have removed it
	if p == nil {
		p = h.newTarget(e)
	}
	x.trace, x.target = t, p
	if good {
		p.successes = append(p.successes, x)
	} else {
		p.failures = append(p.failures, x)
	}
}

// newTarget gives e an empty targetHistory.
func (h *history) newTarget(e *entry) *targetHistory {
	if n := len(h.unused); n > 0 {
		e.history, h.unused = h.unused[n-1], h.unused[:n-1]
	} else {
		e.history = &targetHistory{}
	}
	e.history.entry = e
	return e.history
}

func (h *history) drop(e *entry) {
	if e.history == nil {
		return
	}
	for _, r := range slices.Concat(e.history.successes, e.history.failures) {
		h.forget(r)
	}
}

// transfer moves the traces of old entries to the new entries of the same targets, and removes the others. find returns
// the new entry of a target, or nil.
func (h *history) transfer(from []*entry, find func(rota.TargetID) *entry) {
	for _, e := range from {
		if e.history == nil {
			continue
		}
		if target := find(e.id()); target != nil {
			target.history, e.history = e.history, nil
			target.history.entry = target
			continue
		}
		h.drop(e)
	}
}

// newest returns the trace that started last. It is the original, which will be reused.
func (p *targetHistory) newest() *Trace {
	var newest *Trace
	for _, records := range [...][]*record{p.successes, p.failures} {
		for _, r := range records {
			if newest == nil || !r.trace.Started.Before(newest.Started) {
				newest = r.trace
			}
		}
	}
	return newest
}

// traces returns copies, sorted by start: the originals are reused.
func (p *targetHistory) traces() []Trace {
	var ts []Trace
	for _, r := range slices.Concat(p.successes, p.failures) {
		ts = append(ts, r.trace.expanded())
	}
	slices.SortStableFunc(ts, func(a, b Trace) int { return a.Started.Compare(b.Started) })
	return ts
}
