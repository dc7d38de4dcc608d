package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// DataChange writes the data that a change removed and added.
func DataChange(before, after []string) string {
	c := rota.Change{Old: rota.RRset{Data: before}, New: rota.RRset{Data: after}}
	var gone, come []string
	for _, d := range c.Removed() {
		gone = append(gone, "-"+d)
	}
	for _, d := range c.Added() {
		come = append(come, "+"+d)
	}
	return strings.TrimSpace(humanize.Few(gone, " ") + " " + humanize.Few(come, " "))
}

// ActorText names for people who caused an event. Callers on the unix socket are known by the number of their user, whose name other machines may not know.
func ActorText(actor string) string {
	uid, ok := strings.CutPrefix(actor, "unix:")
	switch {
	case actor == "":
		return "–"
	case ok && uid == "0":
		return "root"
	case ok:
		return "user " + uid
	}
	return actor
}

// PersonText is ActorText for sentences about people, which do not say whether the person has signed in through a proxy.
func PersonText(actor string) string {
	if name, byProxy := strings.CutPrefix(actor, state.ProxyActor); byProxy {
		return name
	}
	return ActorText(actor)
}

// editedParts names what an edit of the configuration changed.
func editedParts(x *state.SpecEdit) []string {
	var out []string
	for i := range x.Services {
		out = append(out, x.Services[i].Name.Short())
	}
	for _, n := range x.Gone {
		out = append(out, n.Short()+" (removed)")
	}
	if x.Rest != nil {
		out = append(out, "settings for all services")
	}
	return out
}

// zonesText names the zones of which an event has new records.
func zonesText(file *state.NodeZones) string {
	var names []string
	for _, z := range file.Zones {
		if _, known := slices.BinarySearch(file.Known, z.Name); !known {
			names = append(names, z.Name.Short())
		}
	}
	if len(names) == 0 {
		return "the node answers for " + humanize.Count(len(file.Zones), "zone")
	}
	return "static records of " + humanize.Few(names, ", ")
}

// EventText writes in one line what an event did.
func EventText(r explain.Record) string {
	e := r.Event
	var out []string
	shifts := shiftChanges(&r)
	switch e.Kind {
	case state.EventSpec:
		if e.Zones != nil && e.Spec == nil {
			out = append(out, zonesText(e.Zones))
		}
		if e.Spec != nil {
			out = append(out, "configuration of "+humanize.Count(len(e.Spec.Services)+r.Omitted.Services, "service"))
		}
		if e.Edit != nil {
			if parts := editedParts(e.Edit); len(parts) > 0 { // a filter may have left none
				out = append(out, "edited "+humanize.Few(parts, ", "))
			}
		}
	case state.EventService:
		for i := range e.Added {
			out = append(out, addedText(&e.Added[i]))
		}
		out = []string{humanize.Few(out, "; ")}
	case EventLocal:
		out = append(out, e.Reason)
	case state.EventVantages:
		out = append(out, humanize.Count(len(e.Vantages), "vantage"))
	case state.EventNodes:
		for _, x := range e.Nodes {
			switch {
			case x.Gone:
				out = append(out, "node "+cmp.Or(x.Name, x.ID)+" removed")
			case x.Site != "" && x.Site != x.Name:
				out = append(out, "node "+x.Name+" in "+x.Site)
			default:
				out = append(out, "node "+x.Name)
			}
		}
	case state.EventRestore:
		if e.Spec != nil {
			out = append(out, "restored the configuration of "+humanize.Count(len(e.Spec.Services)+r.Omitted.Services, "service")+" and "+humanize.Count(len(e.Overrides), "override"))
		}
		if e.Frozen != nil {
			out = append(out, "FROZEN")
		}
	case state.EventVerdicts:
		verdicts := make([]string, len(e.Verdicts))
		for i, v := range e.Verdicts {
			verdicts[i] = v.Target.Question() + " " + humanize.Emphasized(v.Status.String())
			if !v.Since.IsZero() && e.At.Sub(v.Since) > lateAfter && v.Status == rota.Down { // it is no new fall: only the kind of failure has changed
				verdicts[i] += " since " + v.Since.UTC().Format(time.DateTime+"Z")
			}
		}
		out = append(out, humanize.Few(verdicts, "; "))
	case state.EventOverride:
		set := make([]string, len(e.Overrides))
		for i, o := range e.Overrides {
			set[i] = humanize.Emphasized(string(o.Action)) + " " + o.Endpoint.String()
		}
		out = append(out, humanize.Few(set, "; "))
	case state.EventLift:
		lifted := make([]string, len(e.Lift))
		for i, id := range e.Lift {
			lifted[i] = "ready " + id.String()
		}
		out = append(out, humanize.Few(lifted, "; "))
	case state.EventFailback:
		if len(e.Failback) > 0 { // a filter may have left none
			out = append(out, "failback "+humanize.Few(ShortNames(e.Failback), ", "))
		}
	case state.EventShift:
		if e.Shift != nil {
			out = append(out, shiftOrderText(e.Shift))
		}
	case state.EventHold:
		held := make([]string, len(e.Failovers))
		for i, f := range e.Failovers {
			held[i] = f.Service.Short() + " has failed over at " + f.Began.UTC().Format(time.DateTime+"Z")
			if f.EndedShift != nil {
				held[i] = "the shift of " + f.Service.Short() + " has ended at " + f.Began.UTC().Format(time.DateTime+"Z")
			}
		}
		out = append(out, humanize.Few(held, "; "))
	case state.EventDNSSEC:
		zones := make([]string, len(e.Signed))
		for i, z := range e.Signed {
			zones[i] = z.String()
		}
		out = append(out, humanize.Few(zones, "; "))
	case state.EventLoad:
		for _, b := range e.Balances {
			out = append(out, explain.Balance(b))
		}
		out = []string{humanize.Few(out, "; ")}
	case state.EventSerial:
		if z := e.Serial; z != nil {
			out = append(out, fmt.Sprintf("zone %s continues above serial %d", z.Zone.Short(), z.Serial))
		}
	case state.EventTick:
		out = timerTexts(&r)
		if len(out)+len(shifts) == 0 {
			out = append(out, unknownTimerText)
		}
	case state.EventFreeze:
		out = append(out, "FROZEN: answers no longer change automatically")
	case state.EventThaw:
		out = append(out, "thawed")
	case state.EventInstruct:
		if x := e.Instruction; x != nil {
			out = append(out, InstructionText(*x))
		}
	case state.EventRegister, state.EventDeregister:
		for _, x := range e.Registrations {
			out = append(out, strings.TrimSpace(x.Host+" "+strings.Join(humanize.Addresses(x.Addresses), " ")))
		}
	case state.EventUpdate:
		if e.Update != nil {
			out = append(out, humanize.Few(e.Update.Commands(), "; "))
		}
	case state.EventDiscover:
		if d := e.Discovered; d != nil {
			if len(d.Services) > 0 {
				out = append(out, d.Source+" has "+humanize.Count(len(d.Services), "new or changed service"))
			}
			if len(d.Gone) > 0 {
				out = append(out, d.Source+" no longer has "+humanize.Count(len(d.Gone), "service"))
			}
			if len(out) == 0 && len(d.Inputs) > 0 {
				out = append(out, d.Source+" was read, and its services are unchanged")
			}
		}
	case state.EventResolve:
		for _, r := range e.Resolved {
			switch {
			case r.Failing:
				out = append(out, r.Name.Short()+" does not resolve")
			case len(r.Addresses) == 0:
				out = append(out, r.Name.Short()+" has no known address")
			default:
				out = append(out, r.Name.Short()+" has "+strings.Join(humanize.Addresses(r.Addresses), " "))
			}
		}
		out = []string{humanize.Few(out, "; ")}
	case state.EventJoin:
		if e.Join != nil {
			out = append(out, "agent "+e.Join.Agent+" joined")
		}
	case state.EventAuthority:
		if a := e.Authority; a != nil {
			out = append(out, authorityText(a))
		}
	case state.EventTold:
		if e.Told != nil {
			out = append(out, "notified "+e.Told.Receiver+": "+e.Reason)
		}
	case state.EventLead:
		if e.Lead != nil {
			out = append(out, fmt.Sprintf("%s leads, term %d", e.Lead.Node, e.Lead.Term))
		}
	case state.EventPublished:
		if p := e.Published; p != nil {
			if len(p.Changes) == 0 {
				out = append(out, p.Publisher+" "+p.Zone.Short()+" is written by a leader again")
			}
			for _, c := range p.Changes {
				text := p.Publisher + " " + c.String()
				if c.Old.Equal(c.New) {
					text += " has nothing to remove"
				} else if c.Why == rota.WhyWrittenAlone {
					text += " (" + c.Why + ")"
				}
				out = append(out, text)
			}
		}
	}
	out = append(out, humanize.Few(shifts, "; "))
	out = slices.DeleteFunc(out, func(text string) bool { return text == "" })
	if !e.Given.IsZero() && e.Kind != state.EventHold && e.At.Sub(e.Given) > lateAfter {
		out = append(out, "given at "+e.Given.UTC().Format(time.DateTime+"Z"))
	}
	if r.Following > 0 {
		out = append(out, "applied together with "+humanize.Count(r.Following, "later event"))
	}
	var moved []string
	empty := len(out) == 0 // a filter may have left only a change of the mode
	for _, t := range r.Transitions {
		d := DataChange(t.Before, t.After)
		if d != "" {
			moved = append(moved, fmt.Sprintf("%s %s %s", t.Service.Short(), t.Type, d))
		}
		if t.Mode != t.Was && (t.Mode.Panic() || t.Was.Panic() || empty && d == "") {
			moved = append(moved, fmt.Sprintf("%s %s %s → %s", t.Service.Short(), t.Type, t.Was, t.Mode))
		}
	}
	if len(moved) > 0 {
		out = append(out, humanize.Few(moved, "; "))
	}
	if x := r.Omitted; x.Verdicts+x.Transitions > 0 || x.Services > 0 && e.Edit != nil {
		out = append(out, "the event was too large to be stored in full")
	}
	if r.Refused != "" {
		out = append(out, "REFUSED: "+r.Refused)
	}
	switch e.Kind {
	case state.EventOverride, state.EventLift, state.EventVantages, state.EventFreeze, state.EventThaw, state.EventInstruct, state.EventFailback, state.EventHold, state.EventService,
		state.EventShift:
		if e.Reason != "" {
			return strings.TrimSpace(strings.Join(out, "; ") + " (" + e.Reason + ")")
		}
	}
	return strings.Join(out, "; ")
}

// timerTexts says which time limits have changed answers in a tick.
func timerTexts(r *explain.Record) (out []string) {
	for i := range r.Transitions {
		if text := r.Transitions[i].Timer.Text(); text != "" && !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return out
}

// addedText says what a request has made of a name.
func addedText(x *state.AddedChange) string {
	name := x.Service.Name.Short()
	var endpoints []string
	for _, e := range x.Endpoints {
		endpoints = append(endpoints, e.Key)
	}
	switch {
	case endpoints == nil:
		return "deleted what the API had added to " + name
	case x.OnlyEndpoints():
		return name + " also has " + humanize.Few(endpoints, " ")
	case x.Of == 0:
		return "created " + name + " with " + humanize.Few(endpoints, " ")
	}
	return "changed " + name + ", which has " + humanize.Few(endpoints, " ")
}

// authorityText describes a step of a change of the cluster's CA.
func authorityText(a *state.Authority) string {
	switch {
	case a.Next != "":
		return "change of the cluster's CA: nodes and agents must trust the new CA"
	case a.Changing():
		return "change of the cluster's CA: nodes and agents get certificates from the new CA"
	}
	return "change of the cluster's CA: the old CA is no longer trusted"
}

// InstructionText describes an instruction to publishers.
func InstructionText(x state.Instruction) string {
	text := string(x.Verb) + " " + cmp.Or(x.Publisher, "every publisher")
	if x.Zone != "" {
		text += " " + x.Zone.Short()
	}
	if x.From != "" {
		text += " from " + x.From
	}
	if x.To != "" {
		text += " to " + x.To
	}
	if names := ShortNames(x.Names); len(names) > 0 {
		text += ": " + humanize.Few(names, " ")
	}
	return text
}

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
	if e.Kind == EventLocal {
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
		if e.Kind == EventLocal {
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
			text, moved := transitionText(&t, cmp.Or(shiftSummary(&t), reasons[t.Service], timerText(e, &t), eventCause(&records[i])))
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
		reason := cmp.Or(downReason(d.Votes), d.Status.String())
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
	case e.Kind == EventLocal, e.Kind == state.EventHold:
		return e.Reason
	case e.Kind == state.EventService:
		return "changed by " + PersonText(cmp.Or(e.Actor, "the configuration"))
	case e.Kind == state.EventLift:
		return "override ended by " + cmp.Or(e.Author, PersonText(e.Actor))
	}
	return eventCauses[e.Kind]
}

// unknownTimerText explains a tick without an explain.Timer, such as one that an older release has recorded.
const unknownTimerText = "a time limit ended"

var eventCauses = map[state.EventKind]string{
	state.EventSpec:       "configuration changed",
	state.EventRestore:    "backup restored",
	state.EventTick:       unknownTimerText,
	state.EventThaw:       "freeze ended",
	state.EventFailback:   "failback",
	state.EventRegister:   "host registered",
	state.EventDeregister: "host deregistered",
	state.EventDiscover:   "service discovery",
	state.EventResolve:    "host name resolved",
}
