package promises

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

const levelOutage = "outage"

// alert is a problem that the receiver takes to be open.
type alert struct {
	kind, level string
	names       []string // none: it is not about particular names

	text      string
	described time.Duration // when the receiver got that text
	waitsFor  string        // the command that ends it, if a message has named that command
}

func (a alert) isOutage() bool { return a.level == levelOutage }

func (a alert) isOutageOf(name string) bool {
	return a.isOutage() && (len(a.names) == 0 || slices.Contains(a.names, name))
}

// alerts is what the receiver knows at one time, by id.
type alerts map[string]alert

func (all alerts) any(holds func(alert) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(all)), holds)
}

// after returns what the receiver knows after a further message.
func (all alerts) after(m Message) alerts {
	next := alerts{}
	if !m.AllClear {
		maps.Copy(next, all)
	}
	for _, e := range m.Over {
		delete(next, e.ID)
	}
	for _, e := range m.Open {
		a := next[e.ID]
		a.kind = e.Kind
		a.level = cmp.Or(e.Level, a.level)
		if name, isOfService := e.service(); isOfService {
			a.names = []string{name}
		}
		next[e.ID] = a
	}
	for _, p := range m.Problems {
		for _, id := range p.IDs {
			if a, isOpen := next[id]; isOpen {
				next[id] = a.describedBy(p, m, id)
			}
		}
	}
	return next
}

func (a alert) describedBy(p Problem, m Message, id string) alert {
	a.text = p.Subject + " " + p.Text
	a.described = m.Received
	// A message has only one next command, so a later message about other problems does not repeat this command.
	wasNamed := a.waitsFor == p.Next || strings.Contains(m.Text, p.Next)
	if a.waitsFor = ""; p.Ends && wasNamed {
		a.waitsFor = p.Next
	}
	if _, isOfService := (Entry{ID: id}).service(); !isOfService {
		a.names = p.names()
	}
	return a
}

// service returns the name of the service, if the entry is about one.
func (e Entry) service() (name string, isOfService bool) { return strings.CutPrefix(e.ID, "service ") }

func (p Problem) names() []string {
	if p.Service != "" {
		return []string{p.Service}
	}
	return p.Services
}

// knowledge returns what the receiver knew before the first message, and after each message.
func (r *Record) knowledge() []alerts {
	out := []alerts{{}}
	for i, m := range r.Messages {
		out = append(out, out[i].after(m))
	}
	return out
}

// knew returns the times in which the receiver had an open alert that met a condition.
func (j *judge) knew(holds func(alert) bool) (out times) {
	for i, m := range j.Messages {
		until := never
		if i+1 < len(j.Messages) {
			until = j.Messages[i+1].Received
		}
		if j.known[i+1].any(holds) {
			out = out.or(between(m.Received, max(until, m.Received+1)))
		}
	}
	return out
}

func (j *judge) knewOutageOf(name string) times {
	return j.knew(func(a alert) bool { return a.isOutageOf(name) })
}

// unresolved returns the ids of the open alerts that wait for no command.
func (r *Record) unresolved() (ids []string) {
	for id, a := range r.knowledge()[len(r.Messages)] {
		if a.waitsFor == "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
