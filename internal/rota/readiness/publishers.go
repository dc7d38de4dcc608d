package readiness

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// zoneKey names a zone of a publisher. The zone is empty if it is not known.
type zoneKey struct {
	publisher string
	zone      rota.Name
}

// outlet is one zone of one publisher, with the findings that all its services share.
type outlet struct {
	*Publisher
	zone *Zone // never nil; without a name if it is not known

	unlocated []Finding
	shared    []Finding // of writing and of the delegation
}

func (o *outlet) primaries() []Server {
	if len(o.zone.Primaries) > 0 {
		return o.zone.Primaries
	}
	return o.Primaries
}

func (o *outlet) label() string {
	if o.zone.Name == "" {
		return "publisher " + o.Name
	}
	return "zone " + o.zone.Name.Short()
}

func (j *Judge) publisher(name string) *Publisher {
	i := slices.IndexFunc(j.facts.Publishers, func(p Publisher) bool { return p.Name == name })
	if i < 0 {
		return nil
	}
	return &j.facts.Publishers[i]
}

// findOutlets returns where the service is really written.
func (s *service) findOutlets() (out []*outlet) {
	for _, name := range s.Publish {
		if p := s.publisher(name); p != nil && !p.DryRun {
			out = append(out, s.outletOf(p, s.zoneIn(name)))
		}
	}
	return out
}

// zoneIn returns the zone of the service at a publisher, or "" if it is not known.
func (s *service) zoneIn(publisher string) rota.Name {
	if s.zones[zoneKey{publisher, s.Zone}] != nil {
		return s.Zone
	}
	return s.closestZone(publisher, s.Name)
}

// closestZone returns the longest known zone of a publisher that has a name, or "".
func (j *Judge) closestZone(publisher string, name rota.Name) rota.Name {
	for ; name != "." && name != ""; name = name.Parent() {
		if j.zones[zoneKey{publisher, name}] != nil {
			return name
		}
	}
	return ""
}

func (j *Judge) outletOf(p *Publisher, zone rota.Name) *outlet {
	key := zoneKey{p.Name, zone}
	if known := j.outlets[key]; known != nil {
		return known
	}
	o := &outlet{Publisher: p, zone: cmp.Or(j.zones[key], &Zone{})}
	o.unlocated = o.unlocatedServers()
	o.shared = append(j.writeFindings(o), o.delegationFindings()...)
	j.outlets[key] = o
	return o
}

// judgePublishers asks whether a new answer would be written, and whether clients would get it.
func (s *service) judgePublishers() {
	lacksPublisher := false
	for _, name := range s.Publish {
		if s.publisher(name) == nil {
			lacksPublisher = true
			s.add(defect(CannotWrite, name, "the configuration of this node lacks the publisher "+name,
				"copy the newest configuration file to this node, and run `rota reload`").of(name))
		}
	}
	if len(s.published) == 0 {
		s.add(notTried(rota.ConditionDNS, "", "rota writes the name to no DNS"))
		s.add(notTried(rota.ConditionDelegation, "", "rota writes the name to no DNS"))
	}
	switch {
	case len(s.Publish) == 0:
		s.add(risk(NotPublished, "", "the service has no publisher", "add `publish` to the service"))
	case len(s.published) == 0 && !lacksPublisher:
		subject := listed(s.Publish)
		s.add(risk(NotPublished, subject, "publisher "+subject+" is a dry run, so rota writes nothing", "set dry_run to false"))
	}
	for _, o := range s.published {
		s.add(o.shared...)
		if e := o.Refused[s.Name]; e.Result == Fails {
			evidence := withDetail("publisher "+o.Name+" cannot write the name", e.Text)
			s.add(defect(CannotWrite, o.Name, evidence, e.Cure).of(o.Name).neverIf(!e.Passing))
		}
		if t, found := o.Unmanaged[s.Name]; found {
			evidence := fmt.Sprintf("the name also has a record of type %v at publisher %s, which gets no failover", t, o.Name)
			s.add(risk(UnmanagedRecord, o.Name, evidence, "remove that record, or let rota manage it; `rota plan` has details"))
		}
		if o.Overwritten[s.Name] {
			evidence := "another program keeps overwriting the records at publisher " + o.Name + ", and would undo a failover"
			s.add(defect(Overwritten, o.Name, evidence, "stop that program, or exclude rota's names there; `rota events` shows its changes"))
		}
		if limited := s.Safety.MaxChangeSet && s.Safety.MaxChange.Share < 1; limited && o.Kind != OwnNameServer {
			s.add(notTried(rota.ConditionWrite, "", "max_change may hold back a failover of many names; `rota test` simulates that"))
		}
	}
}

// of returns the finding with the publisher that it is about.
func (f Finding) of(publisher string) Finding {
	f.Publisher = publisher
	return f
}

// writeFindings judges the trials of all nodes that may lead, because any of them may have to write the failover.
func (j *Judge) writeFindings(o *outlet) (out []Finding) {
	if o.Kind == OwnNameServer {
		return nil
	}
	if e := o.zone.Write; e.Result == Fails {
		evidence := withDetail("rota cannot write to "+o.label(), e.Text)
		out = append(out, defect(CannotWrite, o.zone.Name.Short(), evidence, e.Cure).of(o.Name).neverIf(!e.Passing).from(e))
	}
	voters := slices.DeleteFunc(slices.Clone(j.facts.Nodes), func(n Node) bool { return n.Nonvoter })
	someoneMayWrite := slices.ContainsFunc(voters, func(n Node) bool {
		return n.Writes[o.Name].Result != Fails || n.Writes[o.Name].Passing || j.failsOnlyElsewhere(&n, o)
	})
	var untried []string
	var why Evidence // the first that gives a reason
	for _, n := range voters {
		switch e := n.Writes[o.Name]; e.Result {
		case Holds:
		case Fails:
			if j.failsOnlyElsewhere(&n, o) {
				text := "node " + n.Name + " cannot write another zone of publisher " + o.Name + ", but has no such fault in " + o.label()
				out = append(out, notTried(rota.ConditionWrite, n.Name, text))
				continue
			}
			evidence := withDetail("node "+n.Name+" cannot write with publisher "+o.Name, e.Text)
			cure := cmp.Or(e.Cure, "correct the credentials on that node, or the permissions at the DNS")
			out = append(out, defect(CannotWrite, n.Name, evidence, cure).of(o.Name).neverIf(!someoneMayWrite).from(e))
		default:
			untried = append(untried, n.Name)
			if why.Text == "" {
				why = e
			}
		}
	}
	if len(untried) > 0 {
		text := "rota has not confirmed that node " + listed(untried) + " can write with publisher " + o.Name
		out = append(out, notTried(rota.ConditionWrite, o.Name, withDetail(text, why.Text)).from(why))
	}
	if j.facts.OtherNodesUnknown {
		out = append(out, notTried(rota.ConditionWrite, "", "the other nodes have their own credentials; run `rota doctor` on each node"))
	}
	return out
}

// failsOnlyElsewhere reports whether the failed writes of a node are limited to other zones of the publisher.
func (j *Judge) failsOnlyElsewhere(n *Node, o *outlet) bool {
	failing := n.UnwritableZones[o.Name]
	isThisZone := func(name rota.Name) bool { return j.closestZone(o.Name, name) == o.zone.Name }
	return len(failing) > 0 && o.zone.Name != "" && !slices.ContainsFunc(failing, isThisZone)
}

func (o *outlet) delegationFindings() (out []Finding) {
	subject := cmp.Or(o.zone.Name.Short(), o.Name)
	switch e := o.zone.Delegation; e.Result {
	case Holds:
	case Fails:
		evidence := cmp.Or(e.Text, "clients of "+o.label()+" do not ask the DNS that rota writes")
		f := defect(NotDelegated, subject, evidence, e.Cure).from(e)
		out = append(out, f.neverIf(!e.Passing).plannedIf(e.MayBeIntended))
	default:
		why := cmp.Or(e.Text, "the delegation of "+o.label()+" was not checked")
		out = append(out, notTried(rota.ConditionDelegation, subject, why).from(e))
	}
	switch e := o.zone.Secondaries; {
	case e.Result == Fails:
		evidence := cmp.Or(e.Text, "a name server of "+o.label()+" does not get rota's changes")
		out = append(out, defect(SecondaryBehind, subject, evidence, e.Cure).plannedIf(e.MayBeIntended))
	case e.Pending: // it says more than a delegation that was not tried
		pending := notTried(rota.ConditionDelegation, subject, e.Text)
		pending.Cure, pending.Pending = e.Cure, true
		out = slices.DeleteFunc(out, func(f Finding) bool { return f.Result == NotTried })
		out = append(out, pending)
	case e.Result != Holds && len(out) == 0:
		why := cmp.Or(e.Text, "the secondaries of "+o.label()+" were not checked")
		out = append(out, notTried(rota.ConditionDelegation, subject, why))
	}
	if o.zone.Delegation.Result == Holds && o.isAnsweredOnlyByPrimaries() {
		// The finding names no zone, so that all zones of a server share one entry of the report.
		const why = "the primary is the zone's only name server, and rota sees only the view that this machine gets; " +
			"if the server has views, query the name from another network"
		out = append(out, notTried(rota.ConditionDelegation, "", why))
	}
	return out
}

// isAnsweredOnlyByPrimaries reports whether rota has seen its changes only at the server that it writes to. That server
// may choose the view by the address of the client, and then no query of rota shows what other clients get.
func (o *outlet) isAnsweredOnlyByPrimaries() bool {
	primaries := slices.Concat(o.Primaries, o.zone.Primaries)
	isOfPrimary := func(a netip.Addr) bool {
		return slices.ContainsFunc(primaries, func(p Server) bool { return slices.Contains(p.Addresses, a) })
	}
	return all(o.zone.NameServers, func(s Server) bool { return slices.ContainsFunc(s.Addresses, isOfPrimary) })
}
