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
	"github.com/rota-dns/rota/internal/util/text"
)

// Sentence tells people what happened in an event, who ordered it, and how the answers changed. Scripts get
// Summary. The sentence needs only the record, so a command can write it without the state.
func Sentence(r explain.Record) string {
	e := &r.Event
	what := whatHappened(&r)
	hasOtherReason := func(o rota.Override) bool { return o.Reason != e.Reason }
	reasonsDiffer := isPlannedMaintenance(e) && slices.ContainsFunc(e.Overrides, hasOtherReason)
	repeatsAuthor := e.Reason == DefaultReason(e.Kind, strings.TrimPrefix(orderedBy(e), "token:"))
	saysMore := slices.Contains(kindsWithOwnReason, e.Kind) && !repeatsAuthor
	if what != "" && saysMore && !reasonsDiffer {
		what += humanize.InQuotes(e.Reason)
	}
	clauses := []string{what}
	if r.Refused != "" {
		clauses = []string{"Refused and without effect: " + what, r.Refused}
	}
	if !e.Given.IsZero() && e.Kind != state.EventHold && e.At.Sub(e.Given) > lateAfter {
		clauses = append(clauses, "the order was given at "+e.Given.UTC().Format(time.DateTime+"Z"))
	}
	if r.Following > 0 {
		clauses = append(clauses, "it took effect together with "+humanize.Count(r.Following, "later order"))
	}
	clauses = slices.Concat(clauses, atMost(shiftChanges(&r), "shift"), answerClauses(&r))
	if r.Omitted.Verdicts+r.Omitted.Transitions > 0 {
		clauses = append(clauses, "the event was too large to be stored in full")
	}
	clauses = slices.DeleteFunc(clauses, func(clause string) bool { return clause == "" })
	all := cmp.Or(strings.Join(clauses, "; "), "No address in an answer changed")
	return text.Clean(text.Hide(humanize.CheckText(strings.TrimSuffix(all, ".") + ".")))
}

// kindsWithOwnReason are the events whose reason says more than their content. A person has usually written it.
var kindsWithOwnReason = []state.EventKind{
	state.EventOverride, state.EventLift, state.EventFreeze, state.EventThaw, state.EventInstruct, state.EventFailback,
	state.EventService, state.EventShift, state.EventDNSSEC,
}

// DefaultReason is the reason of a lift, a thaw or a failback for which the author has given none.
func DefaultReason(kind state.EventKind, author string) string {
	verbs := map[state.EventKind]string{state.EventLift: "lifted", state.EventThaw: "thawed"}
	return cmp.Or(verbs[kind], "ordered") + " by " + author
}

// whatHappened returns the first clause of an event's sentence. It is empty if a filter has left only changes of answers.
func whatHappened(r *explain.Record) string {
	e := &r.Event
	who := orderedBy(e)
	switch {
	case e.Kind == state.EventVerdicts:
		return strings.Join(verdictClauses(e), "; ")
	case e.Kind == state.EventTick:
		return capitalized(cmp.Or(strings.Join(timerTexts(r), "; "), UnknownTimer))
	case e.Kind == EventLocal:
		return capitalized(e.Reason)
	case e.Kind == state.EventSpec:
		return configurationClause(r)
	case isPlannedMaintenance(e): // several windows may begin together, each with its own action
		return "Planned maintenance took out " + endpointsOf(e.Overrides)
	case e.Kind == state.EventOverride:
		return overrideClause(who, e.Overrides)
	case e.Kind == state.EventLift && e.Planned:
		return "No maintenance is planned any more for " + endpointsInNames(e.Lift)
	case e.Kind == state.EventLift:
		return who + " ended the override of " + endpointsInNames(e.Lift)
	case e.Kind == state.EventFreeze:
		return who + " froze rota, so answers no longer change automatically"
	case e.Kind == state.EventThaw:
		return who + " ended the freeze, so answers follow the checks again"
	case e.Kind == state.EventFailback:
		return who + " ordered the failback of " + namesOrCount(e.Failback)
	case e.Shift != nil:
		return who + " gave the order to " + shiftOrderText(e.Shift)
	case e.Instruction != nil:
		return who + " " + instructionClause(e.Instruction)
	case e.Kind == state.EventRestore:
		return restoreClause(who, r)
	case e.Kind == state.EventService:
		return who + " used the API: " + eachOf(e.Added, "change", func(x state.AddedChange) string { return addedText(&x) })
	case e.Kind == state.EventRegister:
		return who + " registered " + hostsText(e.Registrations)
	case e.Kind == state.EventDeregister:
		return who + " deregistered " + hostsText(e.Registrations)
	case e.Update != nil:
		commands := humanize.InBrackets(humanize.Few(e.Update.Commands(), "; "))
		return who + " sent a dynamic update for " + e.Update.Zone.Short() + commands
	case e.Authority != nil:
		return who + " began a step in the " + authorityText(e.Authority)
	}
	return routineClause(e)
}

// routineClause describes the events with which rota keeps track of its own work.
func routineClause(e *state.Event) string {
	switch {
	case e.Lead != nil:
		return leadClause(e)
	case e.Published != nil:
		return publishedClause(e.Published)
	case e.Told != nil:
		return "Notifications to " + e.Told.Receiver + ": " + e.Reason
	case e.Join != nil:
		return "Agent " + e.Join.Agent + " joined the cluster"
	case e.Discovered != nil:
		return discoveryClause(e.Discovered)
	case e.Serial != nil && e.Serial.Zone == "":
		return "After the upgrade, all nodes continue from the leader's state, and all zones get a new serial"
	case e.Serial != nil:
		return fmt.Sprintf("Zone %s continues above serial %d, which a secondary has", e.Serial.Zone.Short(), e.Serial.Serial)
	case e.Kind == state.EventVantages:
		names := immutable.Mapped(e.Vantages, func(v rota.Vantage) string { return v.Name })
		return "The checks now run on " + cmp.Or(humanize.Names(names, humanize.MaxInSentence), "no node or agent")
	case e.Kind == state.EventNodes:
		return capitalized(cmp.Or(eachOf(e.Nodes, "node", nodeClause), "the keys of the nodes changed"))
	case e.Kind == state.EventResolve:
		return eachOf(e.Resolved, "host name", resolvedClause)
	case e.Kind == state.EventHold:
		return "The cluster learned what " + e.Actor + " had decided alone: " + eachOf(e.Failovers, "name", heldText)
	case e.Kind == state.EventLoad:
		return "The load changed the shares of " + eachOf(e.Balances, "name", explain.Balance)
	case e.Kind == state.EventDNSSEC:
		return "The DNSSEC keys or signatures changed for " + strings.Join(atMost(humanize.Strings(e.Signed), "zone"), "; ")
	}
	return fmt.Sprintf("This version of rota cannot describe an event of the kind %q", e.Kind)
}

// orderedBy names who gave an order. Only the author has the name of a user of the unix socket.
func orderedBy(e *state.Event) string {
	author := e.Author
	if e.Kind == state.EventOverride && len(e.Overrides) > 0 {
		author = e.Overrides[0].Author
	}
	isPerson := author != "" && author != rota.FailoverAuthor && author != rota.RebootAuthor
	if isPerson && strings.HasPrefix(e.Actor, "unix:") {
		return author
	}
	return Person(cmp.Or(e.Actor, author, "rota"))
}

func configurationClause(r *explain.Record) string {
	e := &r.Event
	loaded := Person(cmp.Or(e.Actor, "rota")) + " loaded the configuration"
	if e.Spec != nil {
		return loaded + ", with " + humanize.Count(len(e.Spec.Services)+r.Omitted.Services, "service")
	}
	var parts []string
	if e.Edit != nil {
		parts = editedParts(e.Edit)
	}
	switch {
	case len(parts) > 0 && r.Omitted.Services > 0:
		return fmt.Sprintf("%s, with changes to %s and many more", loaded, parts[0])
	case len(parts) > 0:
		return loaded + ", with changes to " + humanize.Names(parts, humanize.MaxInSentence)
	case e.Zones != nil:
		return loaded + ": " + zonesText(e.Zones)
	}
	return loaded
}

func restoreClause(who string, r *explain.Record) string {
	e := &r.Event
	clause := who + " restored a backup"
	if e.Spec != nil {
		services := humanize.Count(len(e.Spec.Services)+r.Omitted.Services, "service")
		clause += " with " + services + " and " + humanize.Count(len(e.Overrides), "override")
	}
	if e.Frozen != nil {
		clause += ", in which rota is frozen"
	}
	return clause
}

var overrideFormats = map[rota.Action]string{
	rota.ActionDrain:       "%s drained %s",
	rota.ActionMaintenance: "%s began maintenance of %s",
	rota.ActionForceUp:     "%s forced up %s",
	rota.ActionForceDown:   "%s forced down %s",
}

// overrideClause relies on all overrides of one order having the same action.
func overrideClause(who string, all []rota.Override) string {
	if len(all) == 0 {
		return who + " set an override"
	}
	endpoints := endpointsOf(all)
	if all[0].Kind == rota.OverrideForFailover {
		return who + " ordered a failover away from " + endpoints
	}
	return fmt.Sprintf(cmp.Or(overrideFormats[all[0].Action], "%s set an override for %s"), who, endpoints)
}

func isPlannedMaintenance(e *state.Event) bool {
	return e.Kind == state.EventOverride && e.Author == rota.PlannedAuthor
}

func endpointsOf(overrides []rota.Override) string {
	return endpointsInNames(immutable.Mapped(overrides, func(o rota.Override) rota.EndpointID { return o.Endpoint }))
}

// endpointsInNames returns such as "192.0.2.10 in 20 names".
func endpointsInNames(ids []rota.EndpointID) string {
	if len(ids) == 0 {
		return "another endpoint"
	}
	addresses := humanize.Distinct(immutable.Mapped(ids, func(id rota.EndpointID) string { return id.Address.String() }))
	names := immutable.Mapped(ids, func(id rota.EndpointID) rota.Name { return id.Service })
	return humanize.Names(addresses, humanize.MaxInSentence) + " in " + namesOrCount(names)
}

var instructionFormats = map[state.Verb]string{
	state.VerbApply:   "update the records of %s now",
	state.VerbRefresh: "correct the records of %s",
	state.VerbImport:  "take over %s",
	state.VerbRelease: "stop writing to %s",
	state.VerbRemove:  "remove the records of %s",
	state.VerbKeep:    "keep the records of %s",
}

func instructionClause(x *state.Instruction) string {
	format, known := instructionFormats[x.Verb]
	if !known {
		return "gave the instruction " + Instruction(*x)
	}
	subject := cmp.Or(x.Zone.Short(), "all zones")
	if len(x.Names) > 0 {
		subject = namesOrCount(x.Names)
	}
	clause := "told " + cmp.Or(x.Publisher, "every publisher") + " to " + fmt.Sprintf(format, subject)
	if x.From != "" {
		clause += " from " + x.From
	}
	if x.To != "" {
		clause += " and hand it over to " + x.To
	}
	return clause
}

func hostsText(all []rota.Registration) string {
	return humanize.Names(immutable.Mapped(all, func(x rota.Registration) string {
		return x.Host + humanize.InBrackets(strings.Join(humanize.Addresses(x.Addresses), ", "))
	}), humanize.MaxInSentence)
}

// leadClause does not say that the leader has changed, because a change of the data format is an event of the same kind.
func leadClause(e *state.Event) string {
	clause := "Node " + e.Lead.Node + " is the leader"
	if e.Lead.Downgrade && e.Actor != e.Lead.Node {
		return fmt.Sprintf("%s; %s lowered the data format to %d", clause, orderedBy(e), max(e.Lead.Format, 1))
	}
	return clause
}

func nodeClause(x state.Node) string {
	switch {
	case x.Gone:
		return "node " + cmp.Or(x.Name, x.ID) + " was removed from the cluster"
	case x.Site != "" && x.Site != x.Name:
		return "node " + x.Name + " in " + x.Site + " is a member of the cluster"
	}
	return "node " + x.Name + " is a member of the cluster"
}

func publishedClause(p *state.Published) string {
	publisher := "Publisher " + p.Publisher
	written := slices.DeleteFunc(slices.Clone(p.Changes), func(c rota.Change) bool { return c.Old.Equal(c.New) })
	switch {
	case len(p.Changes) == 0:
		return publisher + " writes to " + p.Zone.Short() + " under a leader again"
	case len(written) == 0:
		return publisher + " found nothing left to remove in " + p.Zone.Short()
	}
	names := namesOrCount(immutable.Mapped(written, func(c rota.Change) rota.Name { return c.Key().Name }))
	var removed, added []string
	for _, c := range written {
		removed, added = append(removed, c.Removed()...), append(added, c.Added()...)
	}
	var data []string
	if len(removed) > 0 {
		data = append(data, "removed "+humanize.Names(humanize.Distinct(removed), humanize.MaxInSentence))
	}
	if len(added) > 0 {
		data = append(data, "added "+humanize.Names(humanize.Distinct(added), humanize.MaxInSentence))
	}
	if slices.ContainsFunc(written, func(c rota.Change) bool { return c.Why == rota.WhyWrittenAlone }) {
		data = append(data, rota.WhyWrittenAlone)
	}
	return publisher + " changed the records of " + names + humanize.InBrackets(strings.Join(data, "; "))
}

func discoveryClause(d *rota.Discovered) string {
	var found []string
	if len(d.Services) > 0 {
		found = append(found, "has new settings for "+namesOrCount(immutable.Mapped(d.Services, func(s rota.Service) rota.Name { return s.Name })))
	}
	if len(d.Gone) > 0 {
		found = append(found, "no longer has "+namesOrCount(d.Gone))
	}
	if d.Ended {
		found = append(found, "was removed from the configuration")
	}
	return "The source " + d.Source + " " + cmp.Or(strings.Join(found, " and "), "was read, and its services are unchanged")
}

// namesOrCount returns one or two names, and counts more. A name may be in the list several times.
func namesOrCount(names []rota.Name) string {
	const mostListed = 2
	distinct := slices.Compact(slices.Sorted(slices.Values(names)))
	if len(distinct) == 0 || len(distinct) > mostListed {
		return humanize.Count(len(distinct), "name")
	}
	return humanize.Names(rota.ShortNames(distinct), mostListed)
}

// atMost returns the first clauses of a list, and counts the others.
func atMost(clauses []string, noun string) []string {
	if more := len(clauses) - humanize.MaxInSentence; more > 0 {
		return append(clauses[:humanize.MaxInSentence:humanize.MaxInSentence], "and "+humanize.Count(more, "more "+noun))
	}
	return clauses
}

// eachOf describes the first elements of a list, and counts the others.
func eachOf[T any](list []T, noun string, describe func(T) string) string {
	return strings.Join(atMost(immutable.Mapped(list, describe), noun), "; ")
}

// capitalized is for clauses that begin with a word of rota. Names of people and nodes keep their spelling.
func capitalized(clause string) string {
	first := min(1, len(clause))
	return strings.ToUpper(clause[:first]) + clause[first:]
}
