package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// setClients sets what clients of a service get, and what prevents that they get the answer. With several publishers it names the worst obstacle.
func (v *View) setClients(svc *rota.Service, out *ServiceView) {
	var seen []string // at name servers that may differ from what rota has read or answers itself
	for _, publisher := range svc.Publish {
		z := v.Publishers.zoneOf(publisher, svc)
		if v.ReadsDNS(publisher) && z != nil && z.isUnreadable() {
			seen = append(seen, dataOf(v.lastSeen(publisher, svc.Name))...)
		} else {
			seen = append(seen, dataOf(v.stuckServers(publisher, svc.Name))...)
		}
		if publisher == rota.Embedded {
			v.addOwnClients(svc, out)
			continue
		}
		have := z.recordsOf(svc.Name)
		state, why := v.obstacle(publisher, z, svc, have)
		if state.Traits().rank > out.Blocked.Traits().rank {
			if out.Blocked, out.Obstacle = state, why; state != ZoneStandby {
				out.Wanted = wantedPart(v.State, svc, publisher, have)
			}
		}
		for _, s := range have {
			for _, d := range s.Data {
				out.Clients = append(out.Clients, strings.TrimSuffix(d, "."))
			}
		}
	}
	for _, d := range seen {
		out.Clients = append(out.Clients, strings.TrimSuffix(d, "."))
	}
	if len(svc.Publish) > 1 || len(seen) > 0 {
		out.Clients = humanize.Distinct(out.Clients)
	}
}

// addOwnClients is setClients for this node's name server.
func (v *View) addOwnClients(svc *rota.Service, out *ServiceView) {
	own := out.Answer
	switch {
	case v.withheld[svc.Name]:
		own, out.Blocked = nil, ZonePending
		out.Obstacle = "this node answers SERVFAIL, because it may have missed a failover or a failback"
		if v.nodeFaults[svc.Name] == problem.GetsNothing {
			out.Blocked = ZoneHeld
		}
	case v.nodeFreeze != nil:
		if own = answerOf(v.OwnRecords(svc.Name)); !slices.Equal(own, out.Answer) {
			out.Blocked, out.Obstacle = ZoneFrozen, "this node is frozen, so its name server keeps its answers"
		}
	}
	out.Clients = append(out.Clients, own...)
}

// OwnRecords returns the records that this node's name server gives for a name. It ignores the short SERVFAIL of an
// ordinary start, because resolvers then ask the other nodes.
func (v *View) OwnRecords(n rota.Name) selection.Records {
	switch {
	case v.nodeFaults[n] == problem.GetsNothing:
		return nil
	case v.nodeFreeze != nil:
		return v.answered.Records(n)
	}
	return v.State.Records(n)
}

// answerOf returns the addresses of a name, and its aliases or its fallback. Only different places get both.
func answerOf(records selection.Records) []string {
	out := humanize.Strings(records.Addresses())
	for _, rr := range records.Of(rota.TypeCNAME).RRs {
		out = append(out, rr.Target.Short())
	}
	return out
}

// givenRecords returns the records of a service that some client gets. A DNS that cannot choose has those of one place, and one alias.
func (v *View) givenRecords(svc *rota.Service) selection.Records {
	all := v.State.Records(svc.Name)
	if !isPlaced(svc) && !svc.HasAliases() || v.chooses(svc) {
		return all
	}
	given := map[string]bool{}
	for _, name := range svc.Publish {
		for _, data := range wantedPart(v.State, svc, name, nil) {
			given[data] = true
		}
	}
	if len(given) == 0 {
		return all
	}
	out := slices.Clone(all)
	for i := range out {
		out[i].RRs = immutable.Filter(out[i].RRs, func(rr selection.RR) bool { return given[rr.Address.String()] || given[shortName(rr.Target)] })
	}
	return out
}

// dependsOnSite reports whether clients of a service may get the answers of different places.
func (v *View) dependsOnSite(svc *rota.Service) bool {
	sites := v.State.Catalog().SiteMap()
	return isPlaced(svc) && (v.chooses(svc) || slices.ContainsFunc(svc.Publish, func(p string) bool { return sites.OfPublisher(p) != sites.OfPublisher(svc.Publish[0]) }))
}

// chooses reports whether a DNS of the service chooses among its records for each client. One without a DNS is described in the same way.
func (v *View) chooses(svc *rota.Service) bool {
	return len(svc.Publish) == 0 || slices.Contains(svc.Publish, rota.Embedded) || slices.ContainsFunc(svc.Publish, v.Publishers.routes)
}

// answersByClient reports whether a DNS with these records of a name chooses among them by place or weight.
func answersByClient(have []rota.RRset) bool {
	return slices.ContainsFunc(have, func(s rota.RRset) bool { return len(s.Variants) > 0 })
}

// wantsOf returns the addresses and aliases that a publisher should have for the clients of its place.
func wantsOf(st *state.State, svc *rota.Service, publisher string) []selection.Want {
	return slices.DeleteFunc(st.WantsOf(svc, st.Catalog().SiteMap().OfPublisher(publisher)), func(w selection.Want) bool { return w.Derived })
}

// hasWanted reports whether have, the records of a service at a publisher, are the wanted ones.
func hasWanted(st *state.State, svc *rota.Service, publisher string, have []rota.RRset) bool {
	if answersByClient(have) {
		return !hasUnwanted(st, svc, publisher, have)
	}
	return !slices.ContainsFunc(wantsOf(st, svc, publisher), func(w selection.Want) bool { return differs(w, have) })
}

// hasUnwanted reports whether have has a record that the clients of the publisher should not get.
func hasUnwanted(st *state.State, svc *rota.Service, publisher string, have []rota.RRset) bool {
	records := st.RecordsFor(svc.Name, st.Catalog().SiteMap().OfPublisher(publisher))
	if answersByClient(have) {
		records = st.Records(svc.Name)
	}
	return slices.ContainsFunc(have, func(s rota.RRset) bool {
		wanted := records.Of(s.Type).Data()
		return slices.ContainsFunc(s.Data, func(d string) bool { return !slices.Contains(wanted, d) })
	})
}

// wantedPart returns what a publisher should have, or nil if that is the whole answer.
func wantedPart(st *state.State, svc *rota.Service, publisher string, have []rota.RRset) (out []string) {
	if !isPlaced(svc) && !svc.HasAliases() || answersByClient(have) {
		return nil
	}
	for _, w := range wantsOf(st, svc, publisher) {
		for _, d := range w.Set.Data {
			out = append(out, strings.TrimSuffix(d, "."))
		}
	}
	return out
}

// obstacle returns why the DNS of a publisher has other records of a service than wanted: a state of the publisher's zone, and a text. Both are empty if
// it has the wanted ones. z is the zone of the service, or nil, and have is what it has of the service's name.
func (v *View) obstacle(publisher string, z *PublishedZone, svc *rota.Service, have []rota.RRset) (state ZoneState, why string) {
	switch {
	case !v.ReadsDNS(publisher) && v.leader != "":
		return ZoneStandby, fmt.Sprintf("only the leader %s knows what %s has", v.leader, publisher)
	case !v.ReadsDNS(publisher):
		return ZoneStandby, "no node leads, so none writes to " + publisher
	case z == nil:
		return v.Publishers.withoutZone(publisher)
	case z.isUnreadable():
		return z.State, cannotWrite(publisher, z.Zone, cmp.Or(z.errorAt(svc.Name), z.Error))
	case z.State == ZoneUnread:
		return z.State, publisher + " has not been read yet"
	case hasWanted(v.State, svc, publisher, have), z.isFull(svc.Name) && !hasUnwanted(v.State, svc, publisher, have):
		return "", ""
	case z.State != ZoneFailing && z.isSettling(svc.Name, v.Now):
		return ZonePending, publisher + " gets the change as soon as new probes have confirmed the verdicts"
	case len(z.HeldOf(svc.Name)) > 0:
		return ZoneHeld, fmt.Sprintf("a safety limit of %s delays the change", publisher)
	case z.State == ZoneFailing && (len(z.Names) == 0 || slices.Contains(z.Names, svc.Name)):
		return z.State, cannotWrite(publisher, z.Zone, z.errorAt(svc.Name))
	case z.State == ZoneFrozen:
		return z.State, fmt.Sprintf("rota is frozen, so it does not write to %s", publisher)
	case z.State == ZoneDryRun:
		return z.State, fmt.Sprintf("%s has dry_run, so rota does not write there", publisher)
	case z.State == ZoneReleased:
		return z.State, fmt.Sprintf("somebody released %s in %s, so rota does not write there", shortName(z.Zone), publisher)
	case !z.State.Traits().writes:
		return z.State, text.Clean(fmt.Sprintf("%s lacks the change, and its state is %s", publisher, z.State))
	}
	if why := z.Waits[svc.Name]; why != "" {
		return ZoneHeld, publisher + " waits: " + why
	}
	if v.writesAlone(publisher) && z.State == ZoneInStep { // it also follows endpoints that have recovered, which the copy does not
		return "", ""
	}
	return ZonePending, fmt.Sprintf("%s does not have the change yet", publisher)
}

// cannotWrite says in a few words why a publisher fails. The list of problems has the whole text.
func cannotWrite(publisher string, zone rota.Name, whole string) string {
	why, _, _ := strings.Cut(strings.TrimPrefix(whole, shortName(zone)+": "), "; ")
	return text.Clean(fmt.Sprintf("rota cannot write to %s: %s", publisher, why))
}

// differs reports whether the DNS has other records than wanted. sets has all of the name.
func differs(w selection.Want, sets []rota.RRset) bool {
	var have []string
	for _, s := range sets {
		if s.Type == w.Set.Type {
			have = s.Data
		}
	}
	switch {
	case w.Drop != nil:
		return slices.ContainsFunc(w.Drop, func(d string) bool { return slices.Contains(have, d) })
	case w.Unproven:
		return false // it replaces nothing
	case len(have) != len(w.Set.Data):
		return true
	}
	return slices.ContainsFunc(w.Set.Data, func(d string) bool { return !slices.Contains(have, d) })
}

// Clients get what the name servers have, which is not always what rota wants, or what it has written.

// outlet is a DNS in which a service is published, or one of its name servers.
type outlet struct {
	publisher string
	zone      *PublishedZone // nil: rota's own name server, or it is not known
	has       map[string]bool
	known     bool      // has is what clients get; otherwise they get the answer
	stale     bool      // without known: they may also get what has left the answer
	since     time.Time // with stale: what failed before has left it; zero: not known
	lags      string    // why it lacks what this node has decided alone, after "because"
	server    string    // it is only this name server, which does not follow the others
}

func (v *View) outlets(svc *rota.Service) []outlet {
	var out []outlet
	for _, publisher := range svc.Publish {
		switch {
		case publisher == rota.Embedded:
			out = append(out, v.ownOutlet(svc))
		case v.lagsBehindCopy(svc, publisher) && !v.failsToWrite(svc, publisher):
			out = append(out, v.committedOutlet(svc, publisher, "only a leader writes to "+publisher))
		default:
			out = append(out, v.publisherOutlet(svc, publisher))
		}
	}
	if v.State.DecidedLocally(svc.Name) && isTransferred(v.State, svc) {
		out = append(out, v.committedOutlet(svc, rota.Embedded, "secondary name servers only receive changes made by a leader"))
	}
	for _, publisher := range svc.Publish {
		for _, a := range v.stuckServers(publisher, svc.Name) {
			o := outlet{publisher: publisher, server: a.Server, has: setOf(a.Data), known: !a.Unknown, stale: a.Unknown}
			if !a.Since.IsZero() {
				o.since = a.Since.Add(-lagNoticedWithin)
			}
			out = append(out, o)
		}
	}
	return out
}

// failsToWrite reports whether this node runs a publisher that cannot write the zone of a service. Then the DNS may lack
// even the committed records.
func (v *View) failsToWrite(svc *rota.Service, publisher string) bool {
	z := v.Publishers.zoneOrSearch(publisher, svc)
	return v.ReadsDNS(publisher) && z != nil && z.State == ZoneFailing
}

func (v *View) ownOutlet(svc *rota.Service) outlet {
	o := outlet{publisher: rota.Embedded, known: v.nodeFreeze != nil || v.State.Selection(svc.Name).WarmingUp()}
	if o.known {
		var data []string
		for _, set := range v.OwnRecords(svc.Name) {
			data = append(data, set.Data()...)
		}
		o.has = setOf(data)
	}
	return o
}

func (v *View) publisherOutlet(svc *rota.Service, publisher string) outlet {
	o := outlet{publisher: publisher, zone: v.Publishers.zoneOrSearch(publisher, svc)}
	if !v.ReadsDNS(publisher) || o.zone == nil {
		return o
	}
	if !o.zone.isUnreadable() {
		var data []string
		for _, s := range o.zone.recordsOf(svc.Name) {
			data = append(data, s.Data...)
		}
		o.has, o.known = setOf(data), o.zone.wasRead()
		return o
	}
	seen := v.lastSeen(publisher, svc.Name)
	o.has = setOf(dataOf(seen))
	o.known = len(o.has) > 0
	o.stale = !o.known
	return o
}

// isUnreadable reports whether this leader has tried to read the zone, and never could.
func (z *PublishedZone) isUnreadable() bool { return !z.wasRead() && z.State == ZoneFailing }

func (z *PublishedZone) wasRead() bool { return !z.Read.IsZero() || len(z.Records) > 0 }

// Reading returns the records of a service that this node last read at a publisher, and when it last wrote their zone.
// isRead is false if the reading says nothing about the name. The service must have a selection.
func (v *View) Reading(publisher string, svc *rota.Service) (sets []rota.RRset, written time.Time, isRead bool) {
	z := v.Publishers.zoneOf(publisher, svc)
	if z == nil || !z.wasRead() || z.State == ZoneReleased {
		return nil, time.Time{}, false
	}
	if sets = z.recordsOf(svc.Name); len(sets) > 0 {
		return sets, z.Written, true
	}
	// A publisher reads only the names that it would write.
	isSkipped := v.writesAlone(publisher) || z.State == ZoneDryRun || v.State.Selection(svc.Name).WarmingUp()
	return nil, z.Written, !isSkipped
}

func dataOf(seen []witness.LastAnswer) (data []string) {
	for _, a := range seen {
		data = append(data, a.Data...)
	}
	slices.Sort(data)
	return slices.Compact(data)
}

func setOf(data []string) map[string]bool {
	if len(data) == 0 {
		return nil
	}
	set := make(map[string]bool, len(data))
	for _, d := range data {
		set[d] = true
	}
	return set
}

// isSeen reports whether this node knows what the DNS has, and does not only conclude that from the state.
func (o *outlet) isSeen() bool {
	return o.lags == "" && (o.known || o.publisher == rota.Embedded && !o.stale)
}

func (o *outlet) hasRecordOf(m *selection.Candidate) bool {
	_, data := recordOf(m)
	return o.has[data]
}

// gives reports whether clients of this DNS get an endpoint. Another DNS is not expected to have one that was never up.
func (o *outlet) gives(m *selection.Candidate, downSince func() time.Time) bool {
	switch {
	case o.known:
		return o.hasRecordOf(m)
	case o.stale && m.Health == rota.Down:
		return !m.New && !downSince().Before(o.since)
	}
	return m.Serves() && (o.publisher == rota.Embedded || !m.New && m.Health != rota.Unknown)
}

// A text says that clients get an answer only if this node knows that every DNS of the service has that answer.
// Otherwise the text says what rota wants in the DNS. For example, the leader has chosen the standby, but BIND refuses
// its key. The last reading has the old records, so the text says "rota wants".

// isWritten reports whether this node knows that every DNS of a service has the answer that rota wants there.
func (v *View) isWritten(svc *rota.Service) bool {
	return v.isWrittenUnless(svc, v.clientsView(svc).Blocked)
}

// isWrittenUnless is isWritten for a caller that has ServiceView.Blocked already.
func (v *View) isWrittenUnless(svc *rota.Service, blocked ZoneState) bool {
	if len(svc.Publish) == 0 || blocked != "" {
		return false
	}
	for _, publisher := range svc.Publish {
		if publisher != rota.Embedded && !v.hasAllWanted(svc, publisher) {
			return false
		}
	}
	return true
}

// hasAllWanted reports whether the last reading of a DNS had all wanted records. A zone can be in step without them,
// because a publisher replaces no record by an endpoint that was never up.
func (v *View) hasAllWanted(svc *rota.Service, publisher string) bool {
	z := v.Publishers.zoneOf(publisher, svc)
	has := z.dataOf(svc.Name)
	for _, want := range wantsOf(v.State, svc, publisher) {
		lacksSome := slices.ContainsFunc(want.Set.Data, func(data string) bool { return !has[data] })
		hasSome := slices.ContainsFunc(want.Set.Data, func(data string) bool { return has[data] })
		if lacksSome && !(hasSome && z.isFull(svc.Name)) {
			return false
		}
	}
	return true
}

// isFull reports whether a name has as many addresses as the DNS takes, so that it may lack other wanted addresses.
func (z *PublishedZone) isFull(name rota.Name) bool {
	return slices.ContainsFunc(z.recordsOf(name), func(set rota.RRset) bool {
		most := z.AddressLimit.Of(set.Key())
		return most > 0 && len(set.Data) >= most
	})
}

// clientsView returns a view of a service that has only its answer and the fields of setClients.
func (v *View) clientsView(svc *rota.Service) ServiceView {
	out := ServiceView{Answer: answerOf(v.State.Records(svc.Name))}
	v.setClients(svc, &out)
	return out
}

// areWritten is isWritten for all services of a group.
func (v *View) areWritten(g *troubleGroup) bool {
	written := v.hasLostFailing
	if v.mayDifferInDNS() {
		written = func(t *serviceTrouble) bool { return v.isWritten(t.Service) }
	}
	return !slices.ContainsFunc(g.services, func(t serviceTrouble) bool { return !written(&t) })
}

// hasLostFailing reports whether every DNS of a service was read without the failing endpoints that rota has removed.
// It stands for isWritten while all zones are in step, because its result is the same for a whole serviceClass.
func (v *View) hasLostFailing(t *serviceTrouble) bool {
	for _, publisher := range t.Publish {
		if publisher == rota.Embedded {
			continue
		}
		z := v.Publishers.zoneOf(publisher, t.Service)
		if z == nil || !v.ReadsDNS(publisher) {
			return false
		}
		has := z.dataOf(t.Name)
		if slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool { return has[e.Address.String()] && !t.serves(e) }) {
			return false
		}
	}
	return len(t.Publish) > 0
}

// dataOf returns the addresses and aliases of a name that the publisher read last.
func (z *PublishedZone) dataOf(n rota.Name) map[string]bool {
	var data []string
	for _, set := range z.recordsOf(n) {
		data = append(data, set.Data...)
	}
	return setOf(data)
}

// getOrWant returns a clause about an answer, such as "the standby": that clients get it, or that rota wants it.
func getOrWant(written bool, answer string) string {
	if written {
		return "clients get " + answer
	}
	return WantedText(answer)
}

// WantedText returns a clause about an answer that is not known to be in the DNS.
func WantedText(answer string) string { return "rota wants " + answer + " in the DNS" }

// getOrShouldGet is getOrWant for a sentence whose subject is some of the clients.
func getOrShouldGet(written bool) string {
	if written {
		return "get"
	}
	return "should get"
}

// butObstacle returns the end of a sentence about what rota wants: why clients may get something else. It is empty if
// no reason is known.
func (v *View) butObstacle(svc *rota.Service) string {
	why := v.clientsView(svc).Obstacle
	if why == "" {
		return ""
	}
	return ", but " + strings.TrimSuffix(why, ".")
}

// oldAnswerText says that a change is written, but has not reached the clients.
const oldAnswerText = "the name servers still give the old answer"

// givesOldAnswer reports whether a failure has changed an answer, and the name servers were asked and have only the old
// answer. Some providers need minutes for that, so it changes no level until the propagation check reports it.
func (v *View) givesOldAnswer(n rota.Name, gets problem.Gets) bool {
	hasMoved := gets == problem.GetsStandby || gets == problem.GetsFewer
	if !hasMoved || v.sources.Agreement == nil {
		return false
	}
	a := v.sources.Agreement(n)
	return a.OnlyOld && a.Agreeing == 0
}

// mostExamined limits the services that are looked at one by one for a single sentence.
const mostExamined = 1000

// oldAnswerSentence is oldAnswerText for some services, after a space. It is empty if it applies to none of them.
func (in *situation) oldAnswerSentence(services ...serviceTrouble) string {
	var old []string
	examined := 0
	for i := 0; i < len(services) && examined < mostExamined; i++ {
		members := services[i].appendMembers(nil, in.state)
		for _, m := range members[:min(len(members), mostExamined-examined)] {
			examined++
			if in.view.givesOldAnswer(m.name, services[i].served.Gets) {
				old = append(old, m.name.Short())
			}
		}
	}
	switch len(old) {
	case 0:
		return ""
	case examined:
		return " " + sentence(oldAnswerText)
	}
	slices.Sort(old)
	return " " + sentence(oldAnswerText+" for "+humanize.Names(old, maxNamed))
}
