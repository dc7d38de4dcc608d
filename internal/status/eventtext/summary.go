package eventtext

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// lateAfter is how long an order or a verdict may need to become an event. A later event has waited for a leader, or
// repeats an earlier verdict.
const lateAfter = 5 * time.Second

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

// Actor names for people who caused an event. Callers on the unix socket are known by the number of their user, whose name other machines may not know.
func Actor(actor string) string {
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

// Person is Actor for sentences about people, which do not say whether the person has signed in through a proxy.
func Person(actor string) string {
	if name, byProxy := strings.CutPrefix(actor, state.ProxyActor); byProxy {
		return name
	}
	return Actor(actor)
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

// Summary writes in one line what an event did, for scripts and the log. People get Sentence.
func Summary(r explain.Record) string {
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
			out = append(out, "failback "+humanize.Few(rota.ShortNames(e.Failback), ", "))
		}
	case state.EventShift:
		if e.Shift != nil {
			out = append(out, shiftOrderText(e.Shift))
		}
	case state.EventHold:
		out = append(out, humanize.Few(immutable.Mapped(e.Failovers, heldText), "; "))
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
		if z := e.Serial; z != nil && z.Zone == "" {
			out = append(out, "all nodes continue from the leader's state after the upgrade")
		} else if z != nil {
			out = append(out, fmt.Sprintf("zone %s continues above serial %d", z.Zone.Short(), z.Serial))
		}
	case state.EventTick:
		out = timerTexts(&r)
		if len(out)+len(shifts) == 0 {
			out = append(out, UnknownTimer)
		}
	case state.EventFreeze:
		out = append(out, "FROZEN: answers no longer change automatically")
	case state.EventThaw:
		out = append(out, "thawed")
	case state.EventInstruct:
		if x := e.Instruction; x != nil {
			out = append(out, Instruction(*x))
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
		out = append(out, humanize.Few(immutable.Mapped(e.Resolved, resolvedClause), "; "))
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
			out = append(out, "notifications to "+e.Told.Receiver+": "+e.Reason)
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

func heldText(f state.Failover) string {
	began := f.Began.UTC().Format(time.DateTime + "Z")
	if f.EndedShift != nil {
		return "the shift of " + f.Service.Short() + " has ended at " + began
	}
	if len(f.Primaries) > 0 {
		return f.Service.Short() + " has moved to " + strings.Join(humanize.Addresses(f.Primaries), " ") + " at " + began
	}
	return f.Service.Short() + " has failed over at " + began
}

func resolvedClause(r rota.ResolvedName) string {
	switch {
	case r.Failing:
		return r.Name.Short() + " does not resolve"
	case len(r.Addresses) == 0:
		return r.Name.Short() + " has no known address"
	}
	return r.Name.Short() + " has " + strings.Join(humanize.Addresses(r.Addresses), " ")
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

// Instruction describes an instruction to publishers.
func Instruction(x state.Instruction) string {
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
	if names := rota.ShortNames(x.Names); len(names) > 0 {
		text += ": " + humanize.Few(names, " ")
	}
	return text
}

// EventLocal is the kind of Options.LocalRecords. No log has such an event.
const EventLocal state.EventKind = "local"

// UnknownTimer explains a tick without an explain.Timer, such as one that an older release has recorded.
const UnknownTimer = "a time limit ended"
