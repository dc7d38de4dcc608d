package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// ChangeView is a change of an answer or of published records.
type ChangeView struct {
	Event     uint64         `json:"event"`
	At        time.Time      `json:"at"`
	What      string         `json:"what" enum:"answer,published" doc:"answer: what should be said changed; published: a DNS was made to say it."`
	Service   string         `json:"service" doc:"Domain name."`
	Type      rota.Type      `json:"type"`
	Publisher string         `json:"publisher,omitempty"`
	Zone      string         `json:"zone,omitempty"`
	Before    []string       `json:"before" nullable:"false"`
	After     []string       `json:"after" nullable:"false"`
	Mode      selection.Mode `json:"mode,omitempty" doc:"How the family came to its answer."`
	Was       selection.Mode `json:"was,omitempty" doc:"The mode before."`
	Why       []string       `json:"why" nullable:"false"`
}

// Changes returns the changes of answers and of published records in these events, oldest first.
func Changes(records []explain.Record) []ChangeView {
	out := []ChangeView{}
	for _, r := range records {
		for i := range r.Transitions {
			out = append(out, answerChange(&r.Event, &r.Transitions[i]))
		}
		if p := r.Event.Published; p != nil {
			for _, c := range p.Changes {
				if c.Old.Equal(c.New) { // the records that it was to remove were gone
					continue
				}
				x := ChangeView{
					Event: r.Event.Index, At: r.Event.At, What: "published", Service: c.Key().Name.Short(), Type: c.Key().Type,
					Publisher: p.Publisher, Zone: shortName(p.Zone), Before: c.Old.Data, After: c.New.Data, Why: []string{},
				}
				if c.Why != "" {
					x.Why = append(x.Why, c.Why)
				}
				out = append(out, x)
			}
		}
	}
	return out
}

func answerChange(e *state.Event, t *explain.Transition) ChangeView {
	why := t.Why
	if e.Kind == eventtext.EventLocal {
		why = append([]string{e.Reason}, why...)
	}
	return ChangeView{
		Event: e.Index, At: e.At, What: "answer", Service: t.Service.Short(), Type: t.Type,
		Before: t.Before, After: t.After, Mode: t.Mode, Was: t.Was, Why: why,
	}
}

// lastAnswerChange returns the last change of one answer, or nil. To make the list of all changes takes seconds with 100,000 services.
// changed is the event that changed the answer last.
func lastAnswerChange(records []explain.Record, n rota.Name, typ rota.Type, changed uint64) *ChangeView {
	for i := range slices.Backward(records) {
		r := &records[i]
		for j := range slices.Backward(r.Transitions) {
			if t := &r.Transitions[j]; t.Service == n && t.Type == typ {
				c := answerChange(&r.Event, t)
				return &c
			}
		}
		if r.Omitted.Transitions > 0 && r.Event.Index <= changed {
			break // an earlier change may not be the last one
		}
	}
	return nil
}

// lastRewrites returns when a publisher, or this node alone, last changed the addresses of each name. The committed state
// does not know of a failover without a leader, so its own time would skip both that failover and the return.
func lastRewrites(records []explain.Record) map[rota.Name]time.Time {
	out := map[rota.Name]time.Time{}
	for i := range records {
		r, e := &records[i], &records[i].Event
		if e.Kind == eventtext.EventLocal {
			for j := range r.Transitions {
				out[r.Transitions[j].Service] = e.At
			}
		}
		for j := 0; e.Published != nil && j < len(e.Published.Changes); j++ {
			c := &e.Published.Changes[j]
			isAnswer := slices.Contains(rota.AnswerTypes, c.Key().Type)
			if isAnswer && !slices.Equal(c.Old.Data, c.New.Data) {
				out[c.Key().Name] = e.At
			}
		}
	}
	return out
}

// LastChange returns when the answer of the service or its records in a DNS last changed.
func (s *ServiceView) LastChange() time.Time { return rota.Later(s.Rewritten, s.Changed) }

// LatestChange is what happened to the answers of some services at one moment, in words for people.
type LatestChange struct {
	At       time.Time
	Text     string
	Services []string // sorted
}

// LatestChanges returns the last changes of the answers of a service, or of all if it is empty; the newest first.
func (v *View) LatestChanges(service string, most int) []LatestChange {
	out := latestChanges(v.State.Committed(), v.history(), service, most)
	for i := range out {
		slices.Sort(out[i].Services)
		out[i].Services = slices.Compact(out[i].Services)
	}
	return out
}

func latestChanges(st *state.State, records []explain.Record, service string, most int) []LatestChange {
	var out []LatestChange
	last := map[[2]string]int{} // by service and address: the row of its next change. An older one stays below it, so that flapping shows.
	for i := range slices.Backward(records) {
		e := &records[i].Event
		if len(out) == most && out[most-1].At.Sub(e.At) > sameMoment {
			break
		}
		var reasons map[rota.Name]string
		for _, t := range records[i].Transitions {
			if t.Mode == selection.ModeWarmup || service != "" && t.Service.Short() != service {
				continue
			}
			if reasons == nil {
				reasons = verdictReasons(st, e)
			}
			text, moved := transitionText(&t, cmp.Or(eventtext.ShiftSummary(&t), reasons[t.Service], timerText(e, &t), eventCause(&records[i])))
			if text == "" {
				continue
			}
			row := 0
			for _, what := range moved {
				row = max(row, last[[2]string{string(t.Service), what}])
			}
			for row < len(out) && (out[row].Text != text || out[row].At.Sub(e.At) > sameMoment) {
				row++
			}
			for _, what := range moved {
				last[[2]string{string(t.Service), what}] = row
			}
			if row == most {
				continue
			}
			if row == len(out) {
				out = append(out, LatestChange{At: e.At, Text: text})
			}
			out[row].Services = append(out[row].Services, t.Service.Short())
		}
	}
	return out
}

// transitionText says how an answer changed, or is empty if only its reasons did. moved has the addresses, and "mode" if that changed.
func transitionText(t *explain.Transition, reason string) (s string, moved []string) {
	var parts []string
	switch {
	case t.Mode == t.Was:
	case t.Mode == selection.ModeFallback:
		parts = append(parts, "fallback in use")
	case t.Was == selection.ModeFallback:
		parts = append(parts, "fallback ended")
	case t.Mode.Panic() && !t.Was.Panic():
		parts = append(parts, "panic began")
	case t.Was.Panic() && !t.Mode.Panic():
		parts = append(parts, "panic ended")
	}
	if len(parts) > 0 { // the reason is that of the mode, and the addresses follow from it
		parts[0] += humanize.InBrackets(reason)
		reason, moved = "", []string{"mode"}
	}
	c := rota.Change{Old: rota.RRset{Data: t.Before}, New: rota.RRset{Data: t.After}}
	changed := slices.Concat(c.Removed(), c.Added())
	if t.Was == selection.ModeWarmup && len(changed) > 0 { // rota had not chosen the addresses before, so it removes none
		parts = append(parts, "first checked answer: "+cmp.Or(humanize.Names(t.After, maxNamed), "no address"))
		return text.Clean(strings.Join(parts, ", ")), slices.Concat(moved, changed)
	}
	if gone := c.Removed(); len(gone) > 0 {
		parts = append(parts, humanize.Names(gone, maxNamed)+" removed")
	}
	if added := c.Added(); len(added) > 0 {
		parts = append(parts, humanize.Names(added, maxNamed)+" added")
	}
	if len(parts) == 0 {
		return "", nil
	}
	return text.Clean(strings.Join(parts, ", ") + humanize.InBrackets(reason)), slices.Concat(moved, changed)
}

// verdictReasons returns, by service, what the checks have found that got a verdict in an event. A failure comes before a success.
func verdictReasons(st *state.State, e *state.Event) map[rota.Name]string {
	out := map[rota.Name]string{}
	for _, d := range e.Verdicts {
		reason := cmp.Or(eventtext.DownReason(d.Votes), d.Status.String())
		for _, n := range st.Catalog().ServicesWith(d.Target) {
			if d.Status != rota.Up {
				out[n] = reason
			} else if out[n] == "" {
				out[n] = "checks pass"
			}
		}
	}
	return out
}

// timerText says which time limit has changed an answer, or returns "". Other events than ticks have a cause of their own.
func timerText(e *state.Event, t *explain.Transition) string {
	if e.Kind != state.EventTick {
		return ""
	}
	return t.Timer.Text()
}

// eventCause says in a few words why an event without verdicts changed answers.
func eventCause(r *explain.Record) string {
	e := &r.Event
	switch {
	case r.Following > 0:
		return "several changes that waited for a leader"
	case e.Kind == state.EventOverride && len(e.Overrides) > 0:
		o := &e.Overrides[0]
		return strings.TrimSuffix(string(o.Action)+" by "+o.Author+": "+o.Reason, ": ")
	case e.Kind == eventtext.EventLocal, e.Kind == state.EventHold:
		return e.Reason
	case e.Kind == state.EventService:
		return "changed by " + eventtext.Person(cmp.Or(e.Actor, "the configuration"))
	case e.Kind == state.EventLift:
		return "override ended by " + cmp.Or(e.Author, eventtext.Person(e.Actor))
	}
	return eventCauses[e.Kind]
}

var eventCauses = map[state.EventKind]string{
	state.EventSpec:       "configuration changed",
	state.EventRestore:    "backup restored",
	state.EventTick:       eventtext.UnknownTimer,
	state.EventThaw:       "freeze ended",
	state.EventFailback:   "failback",
	state.EventRegister:   "host registered",
	state.EventDeregister: "host deregistered",
	state.EventDiscover:   "service discovery",
	state.EventResolve:    "host name resolved",
}
