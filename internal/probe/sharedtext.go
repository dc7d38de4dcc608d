package probe

import (
	"bytes"
	"strconv"
	"strings"
	"sync/atomic"
)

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

// reasonInterner lets equal reasons share memory: most targets have the same one.
type reasonInterner map[string]string

// maxReasons limits the map. Reasons of failures often contain an address and are not shared.
const maxReasons = 1024

// intern returns a string equal to s, the same one for equal arguments if possible.
func (w reasonInterner) intern(s string) string {
	if got, ok := w[s]; ok {
		return got
	}
	if len(w) >= maxReasons {
		clear(w)
	}
	s = strings.Clone(s) // s may be part of a larger string
	w[s] = s
	return s
}
