package probe

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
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

	loads []rota.Measurement

	// See Evidence.
	httpStatus  int                   // of the finding
	redirect    string                // of the finding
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
