package status

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Incident is one cause with all that follows from it. A dead host is several problems if some of its services are down and others only degraded,
// because alerts select problems by their kind. To a person it is one thing to repair.
type Incident struct {
	Cause   string            // what to repair first; empty: the text of the effect says it
	Hosts   []string          // whose failures Cause describes
	Sites   []string          // that are down as a whole, if they have all these hosts and these are several
	Effects []problem.Problem // at least one, the worst first. Their texts repeat neither Cause nor their Advice
}

// symptom is a problem with what is seen of its failing endpoints, one sight for each fault. Other problems than those of endpoints have none.
type symptom struct {
	*Finding
	seen []sight
}

// host names the machine that the failing check asks.
func (s *sight) host() string {
	e := s.endpoints[0]
	return cmp.Or(s.monitor, cmp.Or(e.Monitor, e.Address).String())
}

// fault names what is broken. All checks that do not reach a host have one fault, whatever their protocols.
func (s *sight) fault() string {
	if s.class.Unreachable() {
		return s.host()
	}
	return s.host() + " " + s.reason
}

// distinctFaults keeps the first sight of each fault. It changes all.
func distinctFaults(all []sight) []sight {
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(s sight) bool {
		fault := s.fault()
		known := seen[fault]
		seen[fault] = true
		return known
	})
}

func (in *situation) symptom(f *Finding) symptom {
	if f.group == nil || f.Kind == problem.KindHeld {
		return symptom{Finding: f}
	}
	var all []sight
	for i := range f.group.services {
		t := &f.group.services[i]
		for _, e := range t.failing {
			d, _, _ := in.state.DecidingVerdict(t.Name, e)
			all = append(all, in.view.sight(e, d, in.view.votes(d.Target)))
		}
		if f.Kind == problem.KindDead {
			for _, x := range t.dead.failures {
				all = append(all, in.view.sight(x.Endpoint, x.verdict, x.votes))
			}
		}
	}
	return symptom{f, distinctFaults(all)}
}

// stoppedPublisher returns the publisher that fails or holds a change, if the problem is about that or follows from it.
func (f *Finding) stoppedPublisher() string {
	if f.group != nil && f.group.services[0].dead != nil {
		return f.group.services[0].dead.publisher
	}
	if f.Kind == problem.KindFailing || f.Kind == problem.KindHeld {
		return f.Publisher
	}
	return ""
}

// onset is the beginning of a fault, with the position of its problem.
type onset struct {
	*sight
	problem int
}

// joinOnsets joins the problems whose faults have the same key, and began within some time of each other.
func joinOnsets(sets disjointSets, all []onset, key func(*sight) string, within time.Duration) {
	byKey := map[string][]onset{}
	for _, o := range all {
		k := key(o.sight)
		byKey[k] = append(byKey[k], o)
	}
	for _, alike := range byKey {
		slices.SortFunc(alike, func(a, b onset) int { return a.since.Compare(b.since) })
		for i := 1; i < len(alike); i++ {
			if a, b := alike[i-1], alike[i]; b.since.Sub(a.since) <= within {
				sets.join(a.problem, b.problem)
			}
		}
	}
}

// missingNodes returns the nodes whose silence is all that a problem reports.
func (in *situation) missingNodes(f *Finding) []cluster.Member {
	isSilence := f.Kind == problem.KindSilent || f.TroubleKind == rota.TroubleSilent
	if in.cluster == nil || !f.Alone && !isSilence {
		return nil
	}
	return immutable.Filter(silentNodes(in.cluster), func(m cluster.Member) bool { return f.Alone || m.Label() == f.Node })
}

// fellWith reports whether a silent node seems to run on a host that cannot be reached. Nodes often talk over another
// network than clients use, so it is enough that both failed at the same moment.
func fellWith(m cluster.Member, host *sight) bool {
	address, _, _ := net.SplitHostPort(m.Address) // empty if it has no port
	return host.class.Unreachable() && (address == host.host() || host.since.Sub(m.SilentSince).Abs() <= sameMoment)
}

// byCause groups the problems that have one cause, and keeps their order. These are problems
//   - that share a fault, a shift, a stopped publisher or zones that do not resolve;
//   - whose endpoints began to fail in the same way at the same moment;
//   - of one host whose checks began to fail one after another, in whatever way;
//   - of a dead host and of the node that ran on it.
func (in *situation) byCause(found []Finding) [][]symptom {
	var onsets []onset
	symptoms, sets, first := make([]symptom, len(found)), newDisjointSets(len(found)), map[string]int{}
	share := func(i int, cause string) {
		if j, ok := first[cause]; ok {
			sets.join(i, j)
		} else {
			first[cause] = i
		}
	}
	for i := range found {
		symptoms[i] = in.symptom(&found[i])
		for j := range symptoms[i].seen {
			s := &symptoms[i].seen[j]
			share(i, s.fault())
			onsets = append(onsets, onset{s, i})
		}
		for _, server := range found[i].crashing {
			share(i, server)
		}
		for _, n := range in.abortedShifts(&found[i]) {
			share(i, "shift "+n.Short())
		}
		if found[i].ZonesFail() {
			share(i, "zones "+found[i].Subject)
		}
		if p := found[i].stoppedPublisher(); p != "" {
			share(i, "publisher "+p)
		}
	}
	joinOnsets(sets, onsets, func(s *sight) string { return s.reason }, sameMoment)
	joinOnsets(sets, onsets, (*sight).host, JoinWithin)
	for i := range found {
		for _, m := range in.missingNodes(&found[i]) {
			if j := slices.IndexFunc(onsets, func(o onset) bool { return fellWith(m, o.sight) }); j >= 0 {
				sets.join(i, onsets[j].problem)
			}
		}
	}
	out := make([][]symptom, len(found))
	for i, s := range symptoms {
		at := sets.find(i)
		out[at] = append(out[at], s)
	}
	return slices.DeleteFunc(out, func(s []symptom) bool { return s == nil })
}

// alertNumbers gives findings the same number if they have the same cause, or if their services have left the same sites.
// Hosts that fail one after another may be a site that is dying, and a pager must not call somebody for each of them.
func alertNumbers(causes [][]symptom) map[*Finding]int {
	sets, firstBySites := newDisjointSets(len(causes)), map[string]int{}
	for i, symptoms := range causes {
		for _, s := range symptoms {
			if s.group == nil || !s.group.hasLeftSites() {
				continue
			}
			first := &s.group.services[0]
			sites := strings.Join(selection.LostSitesOf(first.Service, first.sel), " ")
			if _, isKnown := firstBySites[sites]; !isKnown {
				firstBySites[sites] = i
			}
			sets.join(i, firstBySites[sites])
		}
	}
	numbers := map[*Finding]int{}
	for i, symptoms := range causes {
		for _, s := range symptoms {
			numbers[s.Finding] = sets.find(i)
		}
	}
	return numbers
}

// disjointSets is a union-find structure in which the lowest element stands for its set.
type disjointSets []int

func newDisjointSets(n int) disjointSets {
	s := make(disjointSets, n)
	for i := range s {
		s[i] = i
	}
	return s
}

func (s disjointSets) find(i int) int {
	for s[i] != i {
		s[i] = s[s[i]]
		i = s[i]
	}
	return i
}

func (s disjointSets) join(i, j int) {
	i, j = s.find(i), s.find(j)
	s[max(i, j)] = min(i, j)
}

// lostSitesText says which sites have failed as a whole, or returns "". A service can lose its only host in a site whose
// other hosts work, and then the host is to blame.
func (in *situation) lostSitesText(groups []*troubleGroup) string {
	var lost []string
	for _, g := range groups {
		for _, t := range g.services {
			lost = append(lost, selection.LostSitesOf(t.Service, t.sel)...)
		}
	}
	slices.Sort(lost)
	failed := immutable.Filter(slices.Compact(lost), in.isAllDown)
	if len(failed) == 0 {
		return ""
	}
	return sentence(sitesText(failed) + " failed")
}

// incident puts problems with one cause into words. Services whose clients notice the same are one effect.
func (in *situation) incident(symptoms []symptom) Incident {
	var seen []sight
	var writeErrors []string
	var groups []*troubleGroup
	var others, ofNodes []problem.Problem
	byOutcome := map[string]*troubleGroup{}
	for _, s := range symptoms {
		if len(s.seen) == 0 {
			p := s.Complete()
			p.Advice = "" // it is in the text
			if len(groups) > 0 && s.writeError != "" {
				writeErrors, p.Text = append(writeErrors, s.writeError), "The old records stay in the DNS."
			}
			if len(in.missingNodes(s.Finding)) > 0 {
				if len(groups) > 0 && !s.Alone { // the incident has another subject, and the votes are a detail
					p.Text = humanize.JoinSentences("The node "+p.Node+" does not answer.", in.view.oldAnswersText(p.Node, true))
				}
				ofNodes = append(ofNodes, p)
			} else {
				others = append(others, p)
			}
			continue
		}
		seen = append(seen, s.seen...)
		for _, t := range s.group.services {
			key := t.outcomeKey(s.Kind)
			g := byOutcome[key]
			if g == nil {
				g = &troubleGroup{kind: s.Kind}
				byOutcome[key], groups = g, append(groups, g)
			}
			g.since, g.services = rota.Later(s.Since, g.since), append(g.services, t)
		}
	}
	out := Incident{Hosts: hostsOf(seen)}
	if len(out.Hosts) > 1 {
		out.Sites = in.deadSites(groups...)
	}
	var failing []*rota.Endpoint
	for i := range seen {
		failing = append(failing, seen[i].endpoints...)
	}
	cause := in.lostSitesText(groups) + " " + strings.Join(sightSentences(groupSights(distinctFaults(seen))), " ")
	out.Cause = text.Clean(strings.TrimSpace(cause + " " + in.view.repeatedText(failing)))
	for _, g := range groups {
		out.Effects = append(out.Effects, in.effect(g, len(others) > 0))
	}
	slices.SortStableFunc(out.Effects, func(a, b problem.Problem) int {
		if a.Level != b.Level || a.Level == problem.LevelOutage { // the problems are in this order already
			return a.Level.Compare(b.Level)
		}
		return a.Gets.Compare(b.Gets)
	})
	if len(writeErrors) > 0 { // rota would handle the failed endpoints if it could write
		first := &out.Effects[0]
		out.Hosts, out.Sites = nil, nil
		out.Cause, first.Text = text.Clean(strings.Join(writeErrors, " ")), text.Clean(out.Cause+" "+first.Text)
	}
	at := slices.IndexFunc(out.Effects, func(e problem.Problem) bool { return !e.ClientsFail() }) // a publisher stands below the dead addresses that it keeps
	if at < 0 {
		at = len(out.Effects)
	}
	out.Effects = slices.Insert(out.Effects, at, others...)
	out.Effects = append(out.Effects, ofNodes...) // what clients get comes before rota's own state
	return out
}

func hostsOf(seen []sight) (hosts []string) {
	for i := range seen {
		hosts = append(hosts, seen[i].host())
	}
	return humanize.Distinct(hosts)
}

// outcomeKey is equal for services of which the same can be said: what clients get, and what helps.
func (t *serviceTrouble) outcomeKey(kind problem.Kind) string {
	key := fmt.Sprint(kind, t.level, selection.PanicKey(t.Service, t.panicked.sel), t.sel.LostFamily(), t.sel.Fallback(), t.panicked.who, t.onlyPartsOfAliases())
	key += fmt.Sprint(t.served.Gets, t.served.Drained, t.familyAdvice())
	if t.dead != nil {
		key += fmt.Sprint(t.dead.keeper, len(t.dead.healthy) > 0)
	}
	return key
}

// effect says what clients of some services get. withPublisher means that another effect says why a publisher does not write.
func (in *situation) effect(g *troubleGroup, withPublisher bool) problem.Problem {
	slices.SortFunc(g.services, func(a, b serviceTrouble) int { return cmp.Compare(a.Name, b.Name) })
	t, single := &g.services[0], g.size() == 1
	out := in.troubleProblem(g).Problem
	switch {
	case t.dead != nil && t.dead.publisher != "" && withPublisher:
		out.Text = "Clients " + g.deadText() + "."
		if !t.dead.limit {
			out.Advice = t.dead.advice
		}
	case t.dead != nil:
		out.Text, out.Advice = "Clients "+g.deadText()+", because "+t.dead.why+".", t.dead.advice
	case g.kind == problem.KindDegraded && !t.onlyPartsOfAliases() && !t.served.IsLastResort() && in.handled(g):
		out.Text = in.handledText(g)
	case single:
		out.Text = in.outcome(t, &sight{})
	default:
		out.Text = in.groupOutcome(g)
	}
	out.Advice = humanize.JoinSentences(t.familyAdvice(), out.Advice)
	if key := selection.PanicKey(t.Service, t.panicked.sel); key != "" {
		out.Advice += " " + sentence(key)
	}
	out.Text += in.oldAnswerSentence(g.services...)
	out.Text, out.Advice = text.Clean(out.Text+in.movedText(g.services...)+in.expiredText(t)+in.unmanagedText(&out)), text.Clean(strings.TrimSpace(out.Advice))
	return out
}

// handledText says who serves the clients after the failing endpoints have left the answers.
func (in *situation) handledText(g *troubleGroup) string {
	t, written := &g.services[0], in.view.areWritten(g)
	if g.onStandby() && written {
		names := t.Name.Short()
		if g.size() > 1 {
			names = humanize.Count(g.size(), "name")
		}
		return names + " failed over to " + in.standbysText(g) + "."
	}
	text := "rota leaves out " + humanize.Names(g.distinct((*serviceTrouble).failingAddresses), maxNamed) + ". "
	if g.onStandby() {
		text += sentence(in.othersText(g)) + " "
	}
	switch {
	case g.size() == 1:
		text += sentence(clientsGetText(in.view, t.Name) + in.view.butObstacle(t.Service))
	case !g.onStandby():
		text += sentence(getOrWant(written, "the healthy endpoints"))
	}
	return strings.TrimSpace(text)
}

// standbysText names the addresses that the clients of some services get, unless there are too many to look at.
func (in *situation) standbysText(g *troubleGroup) string {
	if g.size() > mostExamined {
		return "their standbys"
	}
	var addresses []string
	for _, name := range g.names(in.state) {
		svc := in.state.Service(rota.Name(name + "."))
		addresses = append(addresses, answerOf(in.view.afterCuts(svc, in.view.givenRecords(svc)))...)
	}
	return humanize.Names(humanize.Distinct(addresses), maxNamed)
}

// handled reports whether the failing endpoints have left the answers, and no publisher keeps them.
func (in *situation) handled(g *troubleGroup) bool {
	return !slices.ContainsFunc(g.services, func(t serviceTrouble) bool {
		return slices.ContainsFunc(t.failing, t.serves) || slices.ContainsFunc(t.Publish, func(p string) bool { return in.keepsOld(p, &t) })
	})
}
