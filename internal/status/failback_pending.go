package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// PendingFailback is a failback that was ordered while the main server was down. It moves the clients without a further order.
type PendingFailback struct {
	At time.Time `json:"at"`
	By string    `json:"by,omitempty" doc:"Absent: the event is no longer remembered."`
}

// hasPendingFailback reports whether a failback waits for the main server of a service.
func (v *View) hasPendingFailback(t *serviceTrouble) bool {
	isAtStandby := t.Policy.Failback.TakesPerson() && t.served.Gets == problem.GetsStandby
	return isAtStandby && !v.State.FailbackOrderedAt(t.Name).IsZero()
}

// pendingFailback returns that failback, or nil.
func (v *View) pendingFailback(t *serviceTrouble) *PendingFailback {
	if !v.hasPendingFailback(t) {
		return nil
	}
	out := &PendingFailback{At: v.State.FailbackOrderedAt(t.Name)}
	for _, r := range slices.Backward(v.history()) {
		if e := &r.Event; e.Kind == state.EventFailback && r.Refused == "" && slices.Contains(e.Failback, t.Name) {
			out.By = eventtext.Person(strings.TrimPrefix(cmp.Or(e.Author, e.Actor), "token:"))
			break
		}
	}
	return out
}

// Text says what will happen to some services, and how to prevent that.
func (p *PendingFailback) Text(services ...string) string {
	match := "NAME"
	if len(services) == 1 {
		match = text.ShellWord(services[0])
	}
	return text.Clean("A failback" + humanize.InBrackets(byText(p.By)) + " is pending, so the clients of " + humanize.Names(services, maxNamed) +
		" return when the main server is up and min_hold is over. To keep them at the standby, run `rota failover " + match + " --reason TEXT`.")
}

func byText(person string) string {
	if person == "" {
		return ""
	}
	return "by " + person
}

// pendingFailbackText is PendingFailback.Text after a space. It is empty if none of the services has such a failback.
func (in *situation) pendingFailbackText(services []serviceTrouble) string {
	pending := immutable.Filter(services, func(t serviceTrouble) bool { return in.view.hasPendingFailback(&t) })
	if len(pending) == 0 {
		return ""
	}
	var names []string
	for _, t := range pending {
		names = append(names, t.Name.Short())
	}
	return " " + in.view.pendingFailback(&pending[0]).Text(names...)
}
