package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// publisherProblems returns what publishers cannot write and what safety limits delay. Zones that a publisher fails to write for the same reason
// are one problem.
func (in *situation) publisherProblems() []Finding {
	var out []Finding
	for i := range in.publishers {
		p := &in.publishers[i]
		var causes []string
		failing := map[string][]*PublishedZone{}
		for j := range p.Zones {
			z := &p.Zones[j]
			if rest := in.withoutReplacements(z); isHeld(in.now, rest) {
				held := in.heldProblem(p.Publisher, rest)
				if level := rest.levelOfWaits(in.now); level != "" {
					held.markAsWait(level)
				}
				out = append(out, held)
			}
			if z.State != ZoneFailing {
				if z.Damage != "" {
					out = append(out, damageProblem(p.Publisher, z))
				}
				continue
			}
			cause := cmp.Or(z.Code, z.Error)
			if failing[cause] == nil {
				causes = append(causes, cause)
			}
			failing[cause] = append(failing[cause], z)
		}
		for _, c := range causes {
			out = append(out, in.failingProblem(p.Publisher, failing[c]))
		}
	}
	return append(out, in.foreignProblems()...)
}

// damageProblem is a write that has damaged a name. It was repaired, but the next write may do the same.
func damageProblem(publisher string, z *PublishedZone) Finding {
	subject := publisher + " " + z.Zone.Short()
	p := problem.Problem{Kind: problem.KindFailing, Publisher: publisher, Subject: subject, Zone: z.Zone.Short(), Since: z.Damaged}
	p.Zones, p.Next, p.Ends = []string{p.Zone}, applyCommand(publisher, p.Zone), true
	p.AddCause(z.Damage + ".")
	return Finding{Problem: p}
}

// isHeld reports whether a change waits for too long, or for a person. While a change that was released is written, the state is still held, but nothing is.
func isHeld(now time.Time, z *PublishedZone) bool {
	return z.State == ZoneHeld && len(z.Held) > 0 || slices.ContainsFunc(z.Held, func(h rota.HeldChange) bool { return now.Sub(h.Since) > problem.RestartTime })
}

func (in *situation) failingProblem(publisher string, zones []*PublishedZone) Finding {
	if in.subject != nil && len(zones) == 1 {
		zones = []*PublishedZone{zones[0].withRefusalOf(in.subject.Name)}
	}
	var names []string
	p := problem.Problem{Kind: problem.KindFailing, Publisher: publisher, Next: "rota get publishers", Services: refusedServices(in.state, zones)}
	for _, z := range zones {
		if z.Zone != "" {
			names = append(names, z.Zone.Short())
		}
		p.Since = rota.Later(z.Since, p.Since)
	}
	p.Subject = strings.TrimSuffix(publisher+" "+humanize.Names(names, maxNamed), " ")
	if len(names) == 1 {
		p.Zone = names[0]
	}
	if len(names) == len(zones) { // else it has not found the zone of some service
		p.Zones = names
	}
	var about []string
	for _, n := range names {
		about = append(about, publisher+" "+n)
	}
	why := strings.TrimSuffix(strings.TrimPrefix(zones[0].Error, zones[0].Zone.Short()+": "), ".")
	what, rest := "", ""
	if only := rota.ShortNames(zones[0].Names); len(zones) == 1 && len(only) > 0 {
		if causes := zones[0].Refusals; len(causes) == 1 {
			why = strings.TrimSuffix(causes[0].Text, ".")
		}
		what, rest = " "+humanize.Names(only, maxNamed), " rota still updates the other names of the zone."
	}
	why = ": " + why + "."
	if len(zones) == 1 && len(zones[0].Refusals) > 1 { // each cause names its names
		what, why = " "+humanize.Count(len(zones[0].Names), "name"), ". "+zones[0].Errors()+"."
		p.Next = "rota status " + text.ShellWord(zones[0].Names[0].Short())
	}
	return Finding{Problem: p, About: about, writeError: "rota cannot write" + what + " to the DNS" + why, write: func(p *problem.Problem) {
		p.AddCause("It cannot write" + what + why)
		p.AddEffect(staleRecords(in.state, zones) + rest)
	}}
}

// refusedServices returns the services with the names that cannot be written, or nil if more than these fails.
func refusedServices(st *state.State, zones []*PublishedZone) []string {
	var out []string
	for _, z := range zones {
		if len(z.Names) == 0 {
			return nil
		}
		for _, n := range z.Names {
			if st.Service(n) == nil {
				return nil
			}
			out = append(out, n.Short())
		}
	}
	return humanize.Distinct(out)
}

// staleRecords says which endpoints that are down are still in the DNS of a publisher.
func staleRecords(st *state.State, zones []*PublishedZone) string {
	var down, of []string
	for _, z := range zones {
		for _, s := range z.Records {
			sel := st.Selection(s.Name)
			if len(z.Names) > 0 && !slices.Contains(z.Names, s.Name) || sel == nil {
				continue
			}
			for _, m := range sel.Candidates() {
				if m.Serves() || m.Health != rota.Down || aliasServes(sel, m.Alias) {
					continue
				}
				if t, data := recordOf(&m); t == s.Type && slices.Contains(s.Data, data) {
					down, of = append(down, strings.TrimSuffix(data, ".")), append(of, s.Name.Short())
				}
			}
		}
	}
	down, of = humanize.Distinct(down), humanize.Distinct(of)
	switch len(down) {
	case 0:
		return "The records in that DNS stay unchanged."
	case 1:
		return fmt.Sprintf("Clients of %s may still get %s, which is down.", humanize.Names(of, maxNamed), down[0])
	}
	return fmt.Sprintf("Clients of %s may still get %s, which are down.", humanize.Names(of, maxNamed), humanize.Names(down, maxNamed))
}

// heldProblem returns the removals that a safety limit delays in a zone: the limit is one cause, whatever the number of names.
func (in *situation) heldProblem(publisher string, z *PublishedZone) Finding {
	zone := shortName(z.Zone)
	p := problem.Problem{Kind: problem.KindHeld, Publisher: publisher, Zone: zone, Subject: strings.TrimSuffix(publisher+" "+zone, " "), Next: "rota plan"}
	var names []string
	for _, h := range z.Held {
		names = append(names, h.Change.Key().Name.Short())
		p.Since = rota.Later(h.Since, p.Since)
	}
	if names = humanize.Distinct(names); len(names) == 1 {
		p.Subject, p.Service = names[0], names[0]
	} else {
		p.Services = names
	}
	if zone != "" {
		p.Zones = []string{zone}
	}
	return Finding{Problem: p, About: []string{strings.TrimSpace(publisher + " " + zone)}, write: func(p *problem.Problem) {
		var data []string
		for _, h := range z.Held {
			data = append(data, h.Change.Removed()...)
		}
		what := "A change of "
		if len(data) > 0 {
			what = "Removing " + humanize.Names(humanize.Distinct(data), maxNamed) + " from "
		}
		why, _, _ := strings.Cut(z.Held[0].Why, "; ")
		p.AddCause(fmt.Sprintf("%s%s is on hold: %s.", what, humanize.Names(names, maxNamed), why))
		p.AddEffect("Until the change is written, the old records stay in the DNS.")
		if first := z.Held[0].Change.Key(); z.Unproven[first] && in.view.newEndpointsAreOverdue(first.Name) {
			p.AddAdvice(sentence(useAnywayText("rota apply --force")))
		}
		if r := in.removedBy(z.Held[0].Change); r != nil && r.Event.Kind == state.EventSpec {
			p.By = in.person(r.Event.Actor)
			p.AddCause(cmp.Or(p.By, "Somebody") + " edited the configuration.")
		}
	}}
}

// person returns the actor of an event, or "" if it is a node.
func (in *situation) person(actor string) string {
	if in.view.kind(actor) == "node" {
		return ""
	}
	return actor
}

// removedBy returns the newest event in history that removed the data of a change from its service's answer, or nil.
func (in *situation) removedBy(c rota.Change) *explain.Record {
	k, gone := c.Key(), c.Removed()
	history := in.history()
	for i := range slices.Backward(history) {
		for _, t := range history[i].Transitions {
			if t.Service == k.Name && t.Type == k.Type && slices.ContainsFunc(gone, func(a string) bool { return slices.Contains(t.Before, a) && !slices.Contains(t.After, a) }) {
				return &history[i]
			}
		}
	}
	return nil
}

// nameServerProblems returns what name servers answer and should not. A server that has the same fault in many zones is one problem, and what
// follows from a publisher that does not write is none.
func (in *situation) nameServerProblems() []Finding {
	if in.proof == nil {
		return nil
	}
	type cause struct {
		code, server, name string
		unresolvable       bool
		publisher          string // of an outage that leaves the services of other publishers alone
	}
	type seen struct {
		witness.ProofFinding
		publisher string
		zones     []string
		services  []string // at whose names it shows

		inSeveralDNS, inWholeZone bool
		isPublic                  bool // clients are sent to the server
	}
	var order []cause
	found := map[cause]*seen{}
	for _, z := range in.proof.Zones {
		behind := in.publishers.writesNot(z.Publisher, z.Zone)
		for _, f := range z.Findings {
			if behind && f.Name != "" {
				continue
			}
			k := cause{code: f.Code, server: f.Server, unresolvable: unresolvable(&z, f.Code)}
			if k.unresolvable && f.Code != "wrong-ds" {
				k.publisher = z.Publisher
			}
			if f.Server == "" {
				k.name = z.Zone + f.Name
			}
			if found[k] == nil {
				order = append(order, k)
				found[k] = &seen{ProofFinding: f, publisher: z.Publisher}
			}
			s := found[k]
			if !slices.Contains(s.zones, z.Zone) {
				s.zones = append(s.zones, z.Zone)
			}
			isHiddenPrimary := func(x witness.ProofServer) bool { return x.Origin && x.Server == f.Server }
			s.isPublic = s.isPublic || !slices.ContainsFunc(z.Servers, isHiddenPrimary)
			s.Since = rota.Later(s.Since, f.Since)
			s.inSeveralDNS = s.inSeveralDNS || z.Publisher != s.publisher
			if f.Name != "" && in.state.ServiceList().Has(rota.Name(f.Name+".")) {
				s.services = append(s.services, f.Name)
			} else {
				s.inWholeZone = true
			}
		}
	}
	var out []Finding
	for _, k := range order {
		s := found[k]
		p := problem.Problem{Kind: problem.KindDiffers, Publisher: s.publisher, Subject: humanize.Names(s.zones, maxNamed), Zones: s.zones, Since: s.Since, Next: "rota get zones"}
		if k.unresolvable {
			p.Level, p.Scope = problem.LevelOutage, problem.ScopeZones
		}
		if len(s.zones) == 1 {
			p.Zone = s.zones[0]
		}
		if s.Code == "stuck-secondary" {
			p.Next = propagationCommand(in.state, s.publisher, rota.Name(s.zones[0]+"."))
		}
		if p.Bogus = s.Code == "wrong-ds"; p.Bogus && in.state.Revision().Signed().Zone(rota.Name(p.Zone+".")) != nil {
			p.Next = "rota dnssec status " + text.ShellWord(p.Zone)
		}
		if s.Name != "" {
			p.Next = "rota propagation " + text.ShellWord(s.Name)
		}
		switch services := humanize.Distinct(s.services); {
		case s.inWholeZone:
		case len(services) == 1:
			p.Subject, p.Service = services[0], services[0]
		default:
			p.Subject, p.Services = humanize.Names(services, maxNamed), services
		}
		if s.inSeveralDNS {
			p.Publisher = ""
		}
		text := strings.TrimSpace(s.Server + " " + s.Text)
		if s.Server == "" {
			text = strings.ToUpper(text[:1]) + text[1:]
		}
		p.AddCause(text + ".")
		if s.Advice != "" {
			p.AddAdvice(sentence(s.Advice))
		}
		about := make([]string, len(s.zones))
		for i, z := range s.zones {
			about[i] = strings.TrimSpace(z + " " + s.Name + " " + s.Server + " " + s.Code)
		}
		isSymptom := !s.isPublic && !k.unresolvable && in.publishers.failsEverywhere(s.publisher)
		f := Finding{Problem: p, About: about, OnlyContinues: isSymptom, server: s.Server}
		if k.unresolvable {
			f.Gets = problem.GetsNothing
		}
		out = append(out, f)
	}
	for _, d := range in.proof.Disagreements {
		if slices.ContainsFunc(d.Publishers, func(p string) bool { return in.publishers.writesNot(p, d.Service) }) {
			continue
		}
		p := problem.Problem{Kind: problem.KindDiffers, Subject: d.Service, Service: d.Service, Since: d.Since, Next: "rota get publishers"}
		p.AddCause(sentence(strings.TrimSuffix(d.Text, ".")))
		out = append(out, Finding{Problem: p})
	}
	return out
}

// propagationCommand returns a command that shows the serial of each server of a zone, or "" if the zone has no service.
func propagationCommand(st *state.State, publisher string, zone rota.Name) string {
	for n := range st.ServiceList().Names() {
		if n.In(zone) && st.Catalog().Publishes(n, publisher) {
			return "rota propagation " + text.ShellWord(n.Short())
		}
	}
	return ""
}

// keepsOld reports whether a publisher does not write, and so has other records of a service than wanted. A zone can fail because of other names only, so
// the records that it had when it was last read decide, if there are any.
func (in *situation) keepsOld(publisher string, t *serviceTrouble) bool {
	if !in.publishers.writesNot(publisher, t.Name.Short()) {
		return false
	}
	var have []rota.RRset
	for _, z := range in.publishers.zonesOf(publisher) {
		have = append(have, z.recordsOf(t.Name)...)
	}
	read := slices.ContainsFunc(have, func(s rota.RRset) bool { return len(s.Data) > 0 })
	return !read || hasUnwanted(in.state, t.Service, publisher, have)
}

// signatureProblems returns the zones whose signatures the leader has not renewed, as one problem.
func signatureProblems(signed dnssec.SignedZones, now time.Time) []Finding {
	var zones []string
	first := now.Add(signatureWarning)
	for _, z := range signed {
		if len(z.Signing()) > 0 && z.Expires().Sub(now) < signatureWarning {
			if zones = append(zones, z.Name.Short()); z.Expires().Before(first) {
				first = z.Expires()
			}
		}
	}
	if len(zones) == 0 {
		return nil
	}
	p := problem.Problem{Kind: problem.KindNode, Scope: problem.ScopeZones, Subject: "the cluster", Zones: zones, Since: first.Add(-signatureWarning), Next: "rota cluster status"}
	p.Publisher = rota.Embedded // another DNS with the same zone has its own signatures
	p.AddCause("The signatures of " + humanize.Names(zones, maxNamed) + " are not renewed: there is no leader, or a clock is wrong.")
	p.AddEffect("Each node renews its own signatures, but the signatures on secondary name servers are valid only until " + first.Format(time.DateOnly) + ".")
	return []Finding{{Problem: p, TroubleKind: rota.TroubleSignatures}}
}

// maxForeignDescribed is how many records a problem describes. The log has all of them.
const maxForeignDescribed = 3

// foreignProblems returns a problem for each zone in which rota has had to undo the changes of another writer.
func (in *situation) foreignProblems() []Finding {
	var out []Finding
	for _, p := range in.publishers {
		for i := range p.Zones {
			if z := &p.Zones[i]; len(z.Foreign) > 0 {
				out = append(out, in.foreignProblem(p.Publisher, z))
			}
		}
	}
	return out
}

// applyCommand returns the command that ends the warnings about what rota has already repaired in a zone.
func applyCommand(publisher, zone string) string {
	return "rota apply " + text.ShellWord(publisher+"/"+zone)
}

// isHarmful reports whether a foreign change needs a person. A single harmless change is usually a person's mistake,
// which is over. A repeated change comes from a program, which would also undo the next failover.
func isHarmful(c rota.ForeignChange) bool { return len(c.BroughtBack) > 0 || c.IsRepeated() }

func (in *situation) foreignProblem(publisher string, z *PublishedZone) Finding {
	zone := z.Zone.Short()
	p := problem.Problem{
		Kind: problem.KindOverwritten, Subject: publisher + " " + zone, Publisher: publisher, Zone: zone, Zones: []string{zone},
		Next: applyCommand(publisher, zone), Ends: true,
	}
	changes := immutable.Filter(z.Foreign, isHarmful)
	if len(changes) == 0 {
		changes = z.Foreign
		p.Level = problem.LevelNote
	}
	var names, broughtBack []string
	p.Since = changes[0].First
	for i, c := range changes {
		if i < maxForeignDescribed {
			p.AddCause(foreignChangeText(c))
		}
		if c.First.Before(p.Since) {
			p.Since = c.First
		}
		names = append(names, c.Key.Name.Short())
		broughtBack = append(broughtBack, c.BroughtBack...)
		if in.state.ServiceList().Has(c.Key.Name) {
			p.Services = append(p.Services, c.Key.Name.Short())
		}
	}
	if more := len(changes) - maxForeignDescribed; more > 0 {
		p.AddCause("It has also changed " + humanize.Count(more, "other record set") + ".")
	}
	p.Services = humanize.Distinct(p.Services)
	if len(broughtBack) > 0 {
		addresses := humanize.Names(humanize.Distinct(broughtBack), maxNamed)
		p.AddEffect("Until rota undid the change, clients got " + addresses + ", which rota had taken out.")
		if ttl := longestTTL(changes); ttl > 0 {
			p.AddText("Resolvers may keep that answer for " + humanize.Span(ttl) + ".")
		}
	} else {
		p.AddEffect("rota has restored its records.")
	}
	p.AddAdvice("Stop the other writer, or exclude rota's names there. " +
		"It is usually a dynamic DNS client such as ddclient, or Terraform, octoDNS or DNSControl.")
	slices.Sort(names)
	title := func() string { return "another program overwrites " + humanize.Names(slices.Compact(names), 2) }
	f := Finding{Problem: p, title: title, undone: in.undoneOutages(z)}
	if p.Level == problem.LevelNote {
		// The note has an identity of its own. Otherwise it would keep an earlier warning of the zone open, and
		// receivers would not be told of the next warning.
		f.OnlyContinues, f.About = true, []string{p.Subject + " (single change)"}
	}
	return f
}

func longestTTL(changes []rota.ForeignChange) time.Duration {
	longest := slices.MaxFunc(changes, func(a, b rota.ForeignChange) int { return cmp.Compare(a.TTL, b.TTL) })
	return time.Duration(longest.TTL) * time.Second
}

// UndoneOutage is a time in which another writer's records gave the clients of a service a dead address, or none. rota
// undoes such a change as soon as it reads it, so no look at the present would find the outage.
type UndoneOutage struct {
	Service     string
	From, Until time.Time // From is the earliest possible time, because rota does not see the write itself
	TTL         time.Duration
	Text        string
}

func (in *situation) undoneOutages(z *PublishedZone) (out []UndoneOutage) {
	for _, c := range z.Foreign {
		if !in.state.ServiceList().Has(c.Key.Name) || !isAnswerType(c.Key.Type) || len(c.Dead) == 0 && len(c.Data) > 0 {
			continue
		}
		name := c.Key.Name.Short()
		out = append(out, UndoneOutage{
			Service: name, From: cmp.Or(c.Since, c.Last), Until: c.Last, TTL: time.Duration(c.TTL) * time.Second,
			Text: foreignChangeText(c) + " That happened at this time or later, and clients of " + name + " failed until rota undid it.",
		})
	}
	return out
}

func foreignChangeText(c rota.ForeignChange) string {
	record := fmt.Sprintf("the %s records of %s", c.Key.Type, c.Key.Name.Short())
	var what string
	switch {
	case len(c.Data) == 0:
		what = "deleted " + record
	case c.OnlyTTL:
		what = fmt.Sprintf("set the TTL of %s to %d", record, c.TTL)
	default:
		what = "set " + record + " to " + text.Clean(humanize.Names(c.Data, maxNamed))
	}
	if c.Times > 1 {
		what += fmt.Sprintf(" (%d changes so far)", c.Times)
	}
	return "Another writer has " + what + "."
}

// foreignTroubles tells the other nodes of the first zone with a harmful foreign change.
func (in *situation) foreignTroubles() []rota.Trouble {
	for _, f := range in.foreignProblems() {
		if f.Level != problem.LevelNote {
			return []rota.Trouble{{Kind: rota.TroubleOverwritten, Cause: f.Title(), Advice: "when it has stopped, `" + f.Next + "` ends this warning"}}
		}
	}
	return nil
}
