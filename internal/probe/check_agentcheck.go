package probe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// maxAgentLine limits an agent's line, in bytes with its end. HAProxy's buffer has the same size.
const maxAgentLine = 16 << 10

// agentState is what an agent has reported so far. As in HAProxy, a line changes only what it mentions; the rest stays
// as it was.
type agentState struct {
	health       string // up, down, fail or stopped; empty: never reported
	admin        string // ready, drain or maint; empty: never reported
	weight       string // digits, with a percent sign or without; empty: never reported
	healthReason string // description that came with health
	adminReason  string // description that came with drain or maint
}

var agentCheckKind = kind{CheckKind: rota.CheckKind{Kind: rota.KindAgentCheck}, probe: probeAgentCheck, usesPrevious: true, canRunInLoop: true}

// probeAgentCheck reads one line from an agent of HAProxy's agent-check. If the agent does not answer, or the line has
// no known word, the result is unknown, unless on_error of the check is down.
func probeAgentCheck(ctx context.Context, r *run) finding {
	line, bad := r.agentLine(ctx)
	var state agentState
	if r.state != nil {
		state, _ = r.state.sample.(agentState)
	}
	if bad == nil && !state.update(line) {
		f := down(rota.ClassProtocol, "agent: no known word in %q; want up, down, fail, stopped, maint, drain, ready or a weight such as 75%%", escape([]byte(line), 60))
		bad = &f
	}
	if bad != nil {
		return r.plan.applyOnError(*bad)
	}
	if r.state != nil {
		r.state.sample = state
	}
	return state.finding()
}

// agentLine returns what an agent sends before the first CR or LF. A line without such an end may be incomplete and is
// an error.
func (r *run) agentLine(ctx context.Context) (string, *finding) {
	fail := func(f finding) (string, *finding) { return "", &f }
	c, stop, err := r.dial(ctx)
	if err != nil {
		return fail(r.classifyConnect(ctx, err))
	}
	defer stop()
	if s := r.plan.check.Send; s != "" {
		done := r.begin("send")
		r.trace.Sent = hiddenText(s)
		if _, err := io.WriteString(c, s); err != nil {
			done("failed")
			return fail(r.classify(ctx, "send", err))
		}
		done("")
	}
	done := r.begin("answer")
	buf := make([]byte, 0, 512)
	end := -1
	for end < 0 && err == nil && len(buf) < maxAgentLine {
		buf = slices.Grow(buf, 1)
		seen, n := len(buf), 0
		n, err = c.Read(buf[seen:min(cap(buf), maxAgentLine)])
		buf = buf[:seen+n]
		if i := bytes.IndexAny(buf[seen:], "\r\n\x00"); i >= 0 {
			end = seen + i
		}
	}
	r.trace.Received, r.trace.ReceivedSize = escape(r.secrets.redact(buf), maxHead), len(buf)
	done(fmt.Sprintf("%d bytes", len(buf)))
	switch {
	case end >= 0 && buf[end] == 0:
		return fail(down(rota.ClassProtocol, "agent: its line has a NUL byte"))
	case end >= 0:
		return string(buf[:end]), nil
	case err == nil:
		return fail(down(rota.ClassProtocol, "agent: no end of line in its first %d bytes", maxAgentLine))
	case errors.Is(err, io.EOF) && len(buf) > 0:
		return fail(down(rota.ClassProtocol, "agent: it closed before the end of its line (CR or LF)"))
	}
	return fail(r.classify(ctx, "answer", err))
}

// update adds a line. Its words are separated by spaces, tabs and commas, in any case; of several words of one group
// the last counts; text after # is a description. It reports whether the line has a known word.
func (a *agentState) update(line string) bool {
	var health, admin, weight string
	known := false
	for {
		line = strings.TrimLeft(line, " \t,")
		if line == "" || line[0] == '#' {
			break
		}
		word := line
		if i := strings.IndexAny(line, " \t,"); i >= 0 {
			word = line[:i]
		}
		line = line[len(word):]
		switch word = strings.ToLower(word); word {
		case "up", "down", "fail", "stopped":
			health = word
		case "ready", "drain", "maint":
			admin = word
		default:
			value, named := strings.CutPrefix(word, "weight:") // since HAProxy 3.1
			switch {
			case named || '0' <= word[0] && word[0] <= '9' && strings.Contains(word, "%"):
				weight = value
			case strings.HasPrefix(word, "maxconn:"):
				known = true // has no meaning for a DNS answer
			}
		}
	}
	if digits := strings.TrimSuffix(weight, "%"); digits != "" && strings.Trim(digits, "0123456789") == "" {
		a.weight, known = weight, true
	}
	why := strings.TrimLeft(line, "# \t")
	if admin != "" {
		a.admin, a.adminReason, known = admin, "", true
		if admin != "ready" {
			a.adminReason, why = why, ""
		}
	}
	if health != "" {
		a.health, a.healthReason, known = health, why, true
	}
	return known
}

// finding turns the state into a result: maint, down, fail and stopped take the endpoint out at once; drain and 0%
// drain it.
func (a agentState) finding() finding {
	var words []string
	for _, w := range []string{a.health, a.admin, a.weight} {
		if w != "" {
			words = append(words, w)
		}
	}
	text := "agent says " + strings.Join(words, " ")
	if len(words) == 0 {
		text = "agent answers"
	}
	if why := strings.Trim(a.healthReason+"; "+a.adminReason, "; "); why != "" {
		text += ": " + why
	}
	weight, err := strconv.ParseUint(strings.TrimSuffix(a.weight, "%"), 10, 64)
	switch {
	case a.admin == "maint", a.health != "" && a.health != "up":
		f := down(rota.ClassSaid, "%s", text)
		f.sure = true
		return f
	case a.admin == "drain", a.weight != "" && err == nil && weight == 0:
		return draining("%s", text)
	}
	f := up("%s", text)
	if a.weight != "" {
		f.weight = 100 // also for more than 100 %, a number that does not fit, or a weight of HAProxy's own scale
		if err == nil && strings.HasSuffix(a.weight, "%") {
			f.weight = uint8(min(weight, 100))
		}
	}
	return f
}
