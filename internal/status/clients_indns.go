package status

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// rota's choice is not the DNS. For example, a drain takes a host out of rota's answer, but BIND refuses the update and
// keeps sending clients there. Whoever tells a person whether clients get an address must therefore ask this file.

// InDNS says whether clients get an address.
type InDNS string

// The values of InDNS.
const (
	InDNSYes     InDNS = "yes"     // some DNS of the service is known to have it
	InDNSNo      InDNS = "no"      // every DNS is known to lack it
	InDNSUnknown InDNS = "unknown" // this node has not read some DNS, and no other has the address
)

// InDNS returns a function that says whether the clients of a service get one of its addresses.
func (v *View) InDNS(svc *rota.Service) func(*rota.Endpoint) InDNS {
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return func(*rota.Endpoint) InDNS { return InDNSUnknown }
	}
	outlets, untouched := v.outlets(svc), endpointsInWarmup(sel)
	return func(e *rota.Endpoint) InDNS {
		m := sel.Candidate(e.Address)
		if m == nil {
			return InDNSUnknown
		}
		isKnown := len(outlets) > 0 && len(v.frozenElsewhere(svc)) == 0
		for i := range outlets {
			switch o := &outlets[i]; {
			case !v.isCurrent(svc, o):
				isKnown = false
			case o.hasEndpoint(sel, m):
				return InDNSYes
			case o.zone != nil && untouched[e.Address]: // a publisher does not read the records that it leaves alone
				isKnown = false
			}
		}
		if isKnown {
			return InDNSNo
		}
		return InDNSUnknown
	}
}

// isCurrent reports whether this node knows what an outlet has of a service now. An old reading of a released zone does not.
func (v *View) isCurrent(svc *rota.Service, o *outlet) bool {
	if !o.isSeen() || o.zone == nil || o.zone.isUnreadable() {
		return o.isSeen()
	}
	_, _, isRead := v.Reading(o.publisher, svc)
	return isRead
}

// hasEndpoint reports whether an outlet that is seen has the record of an endpoint.
func (o *outlet) hasEndpoint(sel *selection.Selection, m *selection.Candidate) bool {
	if o.known {
		return o.hasRecordOf(m)
	}
	return isAnswered(sel, m)
}

// isAnswered reports whether rota wants clients to get an endpoint, or the alias that it belongs to.
func isAnswered(sel *selection.Selection, m *selection.Candidate) bool {
	return m.Serves() || aliasServes(sel, m.Alias)
}

// frozenElsewhere returns the other nodes that answer for a service, and do not follow its changes.
func (v *View) frozenElsewhere(svc *rota.Service) []string {
	if !slices.Contains(svc.Publish, rota.Embedded) {
		return nil
	}
	return v.frozenNodes
}

// InDNSText says in a few words whether clients get the endpoint.
func (e *EndpointView) InDNSText() string {
	isWanted := e.InAnswer && !e.Omitted
	switch {
	case e.InDNS == InDNSYes && isWanted:
		return "in the answer"
	case e.InDNS == InDNSYes:
		return "still in the DNS"
	case isWanted && !e.Untouched:
		return "wanted in the DNS"
	case e.InDNS == InDNSNo:
		return "not in the answer"
	}
	return "may be in the DNS"
}

// Delivery says whether rota's answer for a service has reached the DNS.
type Delivery struct {
	Service  string `json:"service"`
	Written  bool   `json:"written" doc:"Every DNS of the service is known to have the answer. Otherwise a write may be under way, or this node does not read the DNS."`
	Obstacle string `json:"obstacle,omitempty" doc:"Why the answer cannot reach some DNS, in words for people. Absent: rota knows no such reason."`
}

// Delivery returns whether the answer of a service has reached the DNS, or cannot. A write that is under way is no obstacle.
func (v *View) Delivery(svc *rota.Service) Delivery {
	out := Delivery{Service: svc.Name.Short()}
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return out
	}
	var obstacles []string
	for _, o := range v.outlets(svc) {
		differs := func(m selection.Candidate) bool { return o.hasRecordOf(&m) != isAnswered(sel, &m) }
		if isWrittenByLeader := o.publisher != rota.Embedded && o.lags == "" && !v.ReadsDNS(o.publisher); isWrittenByLeader {
			obstacles = append(obstacles, v.obstaclesAtLeader(svc, o.publisher)...)
			continue
		}
		if o.known && !slices.ContainsFunc(sel.Candidates(), differs) {
			continue
		}
		if k, passing := v.keeperInDNS(svc, &o); !passing && !k.limit { // no safety limit holds an override
			obstacles = append(obstacles, k.why)
		}
	}
	if nodes := v.frozenElsewhere(svc); len(nodes) > 0 {
		obstacles = append(obstacles, StayFrozenText(nodes))
	}
	out.Obstacle = text.Clean(strings.Join(humanize.Distinct(obstacles), ", and "))
	out.Written = out.Obstacle == "" && v.isWritten(svc)
	return out
}

// obstaclesAtLeader returns why the leader cannot write the zone of a service, as far as it has told this node.
func (v *View) obstaclesAtLeader(svc *rota.Service, publisher string) (out []string) {
	for _, t := range v.failedWrites {
		zones := failingZones(t)
		hasService := func(zone string) bool { return svc.Name.In(rota.Name(zone + ".")) }
		if t.Facts.Publisher == publisher && (len(zones) == 0 || slices.ContainsFunc(zones, hasService)) {
			out = append(out, "on the leader, "+cannotWrite(publisher, "", t.Facts.Reason))
		}
	}
	return out
}

// ObstacleTexts returns a sentence, without its period, for each reason why answers cannot reach the DNS.
func ObstacleTexts(all []Delivery) (out []string) {
	var obstacles []string
	services := map[string][]string{}
	for _, d := range all {
		if d.Obstacle != "" {
			obstacles, services[d.Obstacle] = append(obstacles, d.Obstacle), append(services[d.Obstacle], d.Service)
		}
	}
	obstacles = humanize.Distinct(obstacles)
	for _, why := range obstacles[:min(len(obstacles), maxNamed)] {
		out = append(out, "the change does not reach all clients of "+humanize.Names(services[why], maxNamed)+", because "+why)
	}
	return out
}

// StayFrozenText says that other nodes do not follow a change.
func StayFrozenText(nodes []string) string {
	return "the answers of " + humanize.Names(nodes, maxNamed) + " stay frozen until you run `rota thaw --here` there"
}
