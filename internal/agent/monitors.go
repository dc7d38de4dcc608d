package agent

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// MaxMonitors limits the list for healthagents. An agent posts all statuses in one body of at most a million bytes, and
// a status with an error message needs up to 200.
const MaxMonitors = 5000

// Monitor returns a target in the form that healthagents know: http://ip:port means GET /healthz with a status from 200
// to 299, tcp://ip:port means to connect. The error says why a target has no such form.
func Monitor(t rota.Target) (string, error) {
	c := t.Check
	switch c.Kind {
	case rota.KindTCP:
		if !c.OnlyConnects() {
			return "", errors.New("healthagents only connect; this check also sends or expects data")
		}
	case rota.KindHTTP:
		if err := plainHTTP(c); err != nil {
			return "", err
		}
	default:
		return "", fmt.Errorf("healthagents know http and tcp, not %s", c.Kind)
	}
	if len(c.Source) > 0 || c.AcceptRefused {
		return "", errors.New("healthagents know neither source nor accept_refused")
	}
	if !t.Address.Is4() {
		return "", errors.New("healthagents know IPv4 only")
	}
	if c.Port == 0 {
		return "", errors.New("without a port")
	}
	return string(c.Kind) + "://" + netip.AddrPortFrom(t.Address, c.Port).String(), nil
}

// plainHTTP returns why a healthagent cannot run an HTTP check, or nil.
func plainHTTP(c *rota.Check) error {
	switch {
	case c.Path != "/healthz":
		return errors.New("healthagents ask for /healthz only")
	case c.Method != "" && c.Method != "GET":
		return errors.New("healthagents know GET only")
	case c.Host != "":
		return errors.New(`healthagents send the address as host: write host: "{}"`)
	case len(c.Header) > 0 || c.Auth != rota.Auth{}:
		return errors.New("healthagents send no headers of their own")
	case c.ProxyProtocol != "":
		return errors.New("healthagents do not speak the PROXY protocol")
	case len(c.ExpectHeader) > 0 || c.Body != "" || c.BodyNot != "" || len(c.JSON) > 0:
		return errors.New("healthagents look at the status only")
	case c.HTTP2:
		return errors.New("healthagents know HTTP/1.1 only")
	case c.Follow:
		return errors.New("healthagents follow redirects to other addresses too")
	}
	for _, all := range []rota.StatusRange{{From: 200, To: 299}, {From: 200, To: 399}} {
		if len(c.Status) == 0 || slices.Equal(c.Status, []rota.StatusRange{all}) {
			return nil
		}
	}
	return errors.New("healthagents count 200 to 299 as up")
}

// LeftOut is a target that healthagents cannot check. For them it is unknown.
type LeftOut struct {
	Target rota.TargetID
	Why    string
}

// portChecks says which checks healthagents make at an address and port. A status has no protocol, so it may be about
// either.
type portChecks struct{ http, tcp bool }

func (p portChecks) includes(k rota.Kind) bool {
	return p.http && k == rota.KindHTTP || p.tcp && k == rota.KindTCP
}

type monitoredTarget struct {
	id          rota.TargetID
	kind        rota.Kind
	at          netip.AddrPort // invalid: not in the list
	notReported *rota.Opinion  // the opinion that an agent gets if it has reported nothing about this target
}

// monitors has the targets and the list that healthagents get. It never changes.
type monitors struct {
	targets []rota.Target     // from which it was made
	entries []monitoredTarget // all targets, sorted
	ports   map[netip.AddrPort]portChecks
	body    []byte // the list in JSON, the same bytes for the same targets
	leftOut []LeftOut
}

func newMonitors(ts []rota.Target) *monitors {
	m := &monitors{targets: ts, entries: make([]monitoredTarget, 0, len(ts)), ports: map[netip.AddrPort]portChecks{}}
	list := []string{}
	listed := map[string]bool{}
	sorted := slices.IsSortedFunc(ts, func(a, b rota.Target) int { return cmp.Compare(a.ID, b.ID) })
	if !sorted {
		ts = slices.SortedFunc(slices.Values(ts), func(a, b rota.Target) int { return cmp.Compare(a.ID, b.ID) })
	}
	for i, t := range ts {
		if i > 0 && t.ID == ts[i-1].ID {
			continue
		}
		e := monitoredTarget{id: t.ID, kind: t.Check.Kind}
		monitor, err := Monitor(t)
		if err == nil && !listed[monitor] && len(list) == MaxMonitors {
			err = fmt.Errorf("healthagents are given %d monitors at most, so that all their statuses fit into one message", MaxMonitors)
		}
		reason := "not reported by this agent yet"
		if err != nil {
			reason = text.CleanReason("%v", err)
			m.leftOut = append(m.leftOut, LeftOut{t.ID, reason})
		} else {
			e.at = netip.AddrPortFrom(t.Address, t.Check.Port)
			p := m.ports[e.at]
			p.http, p.tcp = p.http || e.kind == rota.KindHTTP, p.tcp || e.kind == rota.KindTCP
			m.ports[e.at] = p
			if !listed[monitor] {
				listed[monitor] = true
				list = append(list, monitor)
			}
		}
		e.notReported = &rota.Opinion{Target: t.ID, Reason: reason}
		m.entries = append(m.entries, e)
	}
	slices.Sort(list)
	m.body, _ = json.Marshal(list) // strings cannot fail
	return m
}

// isFor reports whether m was made from this slice. State.Targets returns the same slice until the targets change.
func (m *monitors) isFor(ts []rota.Target) bool {
	return m != nil && len(m.targets) == len(ts) && (len(ts) == 0 || &m.targets[0] == &ts[0])
}

// status is one element of a healthagent's POST. It is the zero value if the monitor was not checked yet.
type status struct {
	IP        string
	Port      int
	Healthy   bool
	Message   string
	DidChange bool
}

// portStatuses sums up the statuses of one POST for one port.
type portStatuses struct {
	up, down               int
	upMessage, downMessage string // the last message of each kind
}

func (h *portStatuses) add(s status) {
	if s.Healthy {
		h.up++
		h.upMessage = s.Message
	} else {
		h.down++
		h.downMessage = s.Message
	}
}

// statusFor returns the status of one check at a port. A healthagent does not say whether a status is of the HTTP or of
// the TCP check there. If it has sent one healthy and one unhealthy status, the unhealthy one is of HTTP: an HTTP
// request cannot succeed where TCP cannot connect. If it has sent only one status for two checks, a healthy status
// proves that TCP works, and an unhealthy one that HTTP does not; the other check is unknown.
func (h portStatuses) statusFor(p portChecks, k rota.Kind) (rota.Status, rota.Class, string) {
	if !p.includes(k) || h.up+h.down == 0 {
		return rota.Unknown, rota.ClassNone, ""
	}
	both := p.http && p.tcp
	whole := !both || h.up+h.down > 1
	var st rota.Status
	switch {
	case !both && h.up > 0 && h.down > 0:
		return rota.Unknown, rota.ClassNone, "the agent has reported up and down for the same check"
	case k == rota.KindHTTP && h.down > 0, h.up == 0 && whole:
		st = rota.Down
	case k == rota.KindTCP && h.up > 0, h.down == 0 && whole:
		st = rota.Up
	default:
		return rota.Unknown, rota.ClassNone, "the agent has reported only one of the two checks (http and tcp) at this port"
	}
	if st == rota.Up {
		return rota.Up, rota.ClassOK, text.CleanReason("%s", h.upMessage)
	}
	class, agentFailed := classify(h.downMessage)
	if agentFailed {
		st = rota.Unknown
	}
	return st, class, text.CleanReason("%s", h.downMessage)
}

// errorTexts are parts of Go's network errors. Healthagents report failures only by such a message. If the agent itself
// failed, the status is unknown.
var errorTexts = []struct {
	text        string
	class       rota.Class
	agentFailed bool
}{
	{"too many open files", rota.ClassResource, true},
	{"cannot assign requested address", rota.ClassResource, true},
	{"no buffer space available", rota.ClassResource, true},
	{"cannot allocate memory", rota.ClassResource, true},
	{"network is unreachable", rota.ClassUnroutable, true},
	{"operation not permitted", rota.ClassPermission, true},
	{"permission denied", rota.ClassPermission, true},
	{"connection refused", rota.ClassRefused, false},
	{"connection reset", rota.ClassReset, false},
	{"no route to host", rota.ClassUnreachable, false},
	{"timeout", rota.ClassTimeout, false},
	{"deadline exceeded", rota.ClassTimeout, false},
}

// classify returns the class of an error message, and whether it is a failure of the agent itself. Unknown messages
// have no class.
func classify(message string) (class rota.Class, agentFailed bool) {
	for _, t := range errorTexts {
		if strings.Contains(message, t.text) {
			return t.class, t.agentFailed
		}
	}
	return rota.ClassNone, false
}

// opinions returns an agent's opinions of all targets. agentList has the monitors that the agent has checked. An
// opinion that has not changed keeps its pointer.
func (m *monitors) opinions(agentList *monitors, statuses map[netip.AddrPort]*portStatuses, last *rota.Report, now time.Time) []*rota.Opinion {
	out := make([]*rota.Opinion, len(m.entries))
	aligned := last != nil && len(last.Opinions) == len(out)
	for i, e := range m.entries {
		var was *rota.Opinion
		switch {
		case aligned && last.Opinions[i].Target == e.id:
			was = last.Opinions[i]
		case last != nil:
			was = last.Opinion(e.id)
		}
		st, class, reason := rota.Unknown, rota.ClassNone, ""
		if e.at.IsValid() && statuses[e.at] != nil {
			st, class, reason = statuses[e.at].statusFor(agentList.ports[e.at], e.kind)
		}
		next := &rota.Opinion{Target: e.id, Status: st, Class: class, Reason: reason}
		if st == rota.Unknown && class == rota.ClassNone && reason == "" {
			next = e.notReported
		} else if was != nil && was.Status == st {
			next.Since = was.Since
		} else {
			next.Since = now
		}
		if was != nil && *was == *next {
			next = was
		}
		out[i] = next
	}
	return out
}
