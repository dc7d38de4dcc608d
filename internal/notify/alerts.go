package notify

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// A pager calls somebody only for an alert that it does not know yet: PagerDuty by its key, Alertmanager by its labels. So a problem that gets worse
// needs a new alert, and the former one must be ended exactly as it was sent. That is why alerts are stored.

// Alert is how pagers know a problem. The zero value is the alert of an older release, which has only the id of the problem.
type Alert struct {
	Incident string            `json:"incident,omitempty"` // the same for the problems of one cause
	Kind     problem.Kind      `json:"kind,omitempty"`
	Level    problem.Level     `json:"level,omitempty"`
	Urgent   bool              `json:"urgent,omitempty"` // as status.Finding.Urgent
	Labels   map[string]string `json:"labels,omitempty"` // of the service
}

func (a Alert) same(b Alert) bool {
	return a.Incident == b.Incident && a.Kind == b.Kind && a.Level == b.Level
}

func (a Alert) worseThan(b Alert) bool {
	return cmp.Or(b.Level.Compare(a.Level), cmp.Compare(rank(a.Kind), rank(b.Kind)), count(a.Urgent)-count(b.Urgent)) > 0
}

// alerts returns those that the receiver may have, the newest last.
func (e *Entry) alerts() []Alert {
	if len(e.Alerts) == 0 && e.open() != "" {
		return []Alert{{}}
	}
	return e.Alerts
}

// alertFor returns the alert for the present state of the problem. It has no incident if it needs a new one.
func (e *Entry) alertFor(o *Open) (_ Alert, known bool) {
	sent, now := e.alerts(), Alert{Kind: o.Kind, Level: cmp.Or(o.Level, problem.TraitsOf(o.Kind).Level), Urgent: e.urgent}
	if len(sent) == 0 {
		return now, false
	}
	last := sent[len(sent)-1]
	if o.away || last.Incident == "" && !o.changed {
		return last, true
	}
	if i := slices.IndexFunc(sent, func(a Alert) bool { return a.Kind == now.Kind && a.Level == now.Level && !now.worseThan(a) }); i >= 0 {
		return sent[i], true
	}
	if !now.worseThan(last) {
		now.Incident = last.Incident
	}
	return now, false
}

// setAlerts gives each open problem its alert, and each that is over those to end. Problems with one cause share an incident, unless they are worse than it.
func (m Memory) setAlerts(now time.Time, n *News, found []Notice) {
	entries, inUse, runbooks := map[string]*Entry{}, map[string]bool{}, runbookRoom(maxRunbookBytes)
	for i := range m.Entries {
		e := &m.Entries[i]
		entries[e.ID] = e
		for _, a := range e.Alerts {
			inUse[a.Incident] = true
			runbooks.take(a.Labels, spareRoom(e.ID, e.Name))
		}
	}
	for i := range n.Over {
		sent := entries[n.Over[i].ID].alerts()
		n.Over[i].alerts, n.Over[i].labels = sent, sent[len(sent)-1].Labels
	}
	notices := map[string]*Notice{}
	for _, i := range slices.Concat(n.New, n.Known) {
		for _, id := range found[i].IDs() {
			if entries[id] != nil && notices[id] == nil {
				notices[id] = &found[i]
			}
		}
	}
	worst := map[int]Alert{} // by cause
	var needIncident []*Open
	for i := range n.Open {
		o := &n.Open[i]
		a, known := entries[o.ID].alertFor(o)
		p := notices[o.ID]
		if !known && p != nil {
			a.Labels = runbooks.labels(p.Labels(o.Name), spareRoom(o.ID, o.Name))
		}
		if !known && m.Shared { // nodes find problems in different orders, so they would not group them alike
			a.Incident, o.changed = newIncident(sharedNode+" "+string(a.Level), map[string]bool{}), true
		}
		switch o.alert = a; {
		case !known && a.Incident == "":
			needIncident = append(needIncident, o)
		case p != nil && a.Incident != "" && now.Sub(o.Since) < status.JoinWithin && a.worseThan(worst[p.Incident()]):
			worst[p.Incident()] = a
		}
	}
	slices.SortStableFunc(needIncident, func(a, b *Open) int { return count(b.alert.worseThan(a.alert)) - count(a.alert.worseThan(b.alert)) })
	for _, o := range needIncident {
		cause := -1
		if p := notices[o.ID]; p != nil {
			cause = p.Incident()
		}
		if o.changed, o.alert.Incident = true, worst[cause].Incident; cause < 0 || o.alert.worseThan(worst[cause]) {
			o.alert.Incident = newIncident(o.ID, inUse)
			worst[cause] = o.alert
		}
	}
	for i := range n.Open {
		o := &n.Open[i]
		o.Incident, o.Labels = o.alert.Incident, o.alert.Labels
		o.replaced = slices.DeleteFunc(slices.Clone(entries[o.ID].alerts()), o.alert.same)
	}
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// newIncident depends on no clock, so that a leader which repeats a message of its predecessor opens no second incident.
func newIncident(id string, inUse map[string]bool) string {
	for n := 0; ; n++ {
		h := fnv.New64a()
		fmt.Fprint(h, n, id)
		if incident := fmt.Sprintf("%016x", h.Sum64()); !inUse[incident] {
			inUse[incident] = true
			return incident
		}
	}
}

// spareRoom returns how many bytes a stored entry has left for the labels of an alert, or for Entry.Was. It is half of
// what the id and the name leave, because a replaced alert is stored too.
func spareRoom(id, name string) int { return maxName - (len(id)+len(name))/2 }

// maxRunbookBytes is the room that the runbooks of all stored alerts share, beyond their spareRoom. It is what the other
// limits leave of state.MaxToldMemory.
const maxRunbookBytes = 32 << 10

// runbookRoom is what is left of maxRunbookBytes.
type runbookRoom int

// labels returns the labels that fit into so many bytes, by the order of their names. The runbook comes last and has
// its own room, because a long URL must not push out a label by which the alert is routed.
func (r *runbookRoom) labels(all map[string]string, room int) map[string]string {
	out, left := map[string]string{}, room
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if size := labelSize(name, all[name]); name != runbookLabel && size <= left {
			out[name], left = all[name], left-size
		}
	}
	if runbook, has := all[runbookLabel]; has && labelSize(runbookLabel, runbook) <= left+int(*r) {
		out[runbookLabel] = runbook
		r.take(out, room)
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// take counts the bytes by which the labels of an alert exceed their room.
func (r *runbookRoom) take(labels map[string]string, room int) {
	for name, value := range labels {
		room -= labelSize(name, value)
	}
	*r = max(0, *r-runbookRoom(max(0, -room)))
}

func labelSize(name, value string) int { return len(encode(name)) + len(encode(value)) }
