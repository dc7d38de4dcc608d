package status

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/witness"
)

// ClientsUnknown reports whether the node has no valid reading of a DNS of the service, so it cannot say what clients get.
func (s *ServiceView) ClientsUnknown() bool {
	unread := s.Blocked == ZoneUnread || s.Blocked == ZoneFailing
	return s.Unconfirmed || s.Blocked == ZoneStandby || unread && len(s.Clients) == 0
}

// unknownAnswers returns the services of which rota cannot say what clients get, because it gets no records from one of
// their DNS. That is no outage, because the fault may be in this node's network.
func (in *situation) unknownAnswers() map[rota.Name]bool {
	unknown, zones := map[rota.Name]bool{}, in.unreadZones()
	if len(zones) == 0 {
		return unknown
	}
	for svc := range in.state.ServiceList().Scan() {
		if slices.ContainsFunc(svc.Publish, func(publisher string) bool { return zones.contain(publisher, svc.Name) }) {
			unknown[svc.Name] = true
		}
	}
	return unknown
}

// zoneID is a zone of a publisher, without the final dot. An empty zone stands for all names of the publisher.
type zoneID struct{ publisher, zone string }

type zoneSet map[zoneID]bool

// contain reports whether a name is in one of the zones of a publisher. Its cost does not grow with the zones.
func (zones zoneSet) contain(publisher string, n rota.Name) bool {
	for zone := n.Short(); zone != ""; _, zone, _ = strings.Cut(zone, ".") {
		if zones[zoneID{publisher, zone}] {
			return true
		}
	}
	return zones[zoneID{publisher: publisher}]
}

// unreadZones returns the zones from which rota gets no records.
func (in *situation) unreadZones() zoneSet {
	unread := zoneSet{}
	answered := map[zoneID]time.Time{}
	for _, z := range cmp.Or(in.proof, &Proof{}).Zones {
		last, allFail := lastAnswerOf(&z)
		answered[zoneID{z.Publisher, z.Zone}] = last
		if allFail {
			unread[zoneID{z.Publisher, z.Zone}] = true
		}
	}
	for _, p := range in.publishers {
		for i := range p.Zones {
			z := &p.Zones[i]
			zone := shortName(z.Zone)
			lastSeen := rota.Later(answered[zoneID{p.Publisher, zone}], z.Read)
			failsWholly := z.State == ZoneFailing && len(z.Names) == 0
			if failsWholly && (lastSeen.IsZero() || lastSeen.Before(z.Since)) {
				unread[zoneID{p.Publisher, zone}] = true
			}
		}
	}
	return unread
}

// lastAnswerOf returns when a server that clients reach has last answered for a zone. allFail means that these servers
// were asked in vain. A server that this node can never ask counts neither way.
func lastAnswerOf(z *witness.ProofZone) (last time.Time, allFail bool) {
	public := immutable.Filter(z.Servers, func(s witness.ProofServer) bool { return !s.Origin })
	if len(public) == 0 {
		public = z.Servers
	}
	someFail, someMayWork := false, false
	for _, s := range public {
		switch {
		case s.State == witness.ServerSilent, s.State == witness.ServerLame, s.Unanswered:
			someFail = true
		case s.State != witness.ServerBlind:
			someMayWork = true
			last = rota.Later(s.Asked, last)
		}
	}
	return last, someFail && !someMayWork
}

// unknownAnswerText says that rota does not know what some clients get, such as "clients of www.example.org".
func unknownAnswerText(clients string) string {
	return "rota does not know what " + clients + " get, because it receives no records from their DNS."
}

// A publisher reads only the RRsets that it may have to write. During warm-up it leaves an RRset untouched, and that can
// last: a machine without IPv6 never gets verdicts on IPv6 endpoints. The lack of such an RRset in a reading says
// nothing about the DNS.

// The values of PublisherAnswer.Unknown.
const (
	RecordsUntouched = "untouched"
	RecordsUnread    = "unread"
)

func isWarmingUp(set selection.RecordSet) bool { return set.Basis == selection.BasisWarmup }

// endpointsInWarmup returns the addresses of the families that warm up.
func endpointsInWarmup(sel *selection.Selection) map[netip.Addr]bool {
	if sel == nil || !sel.WarmingUp() {
		return nil
	}
	out := map[netip.Addr]bool{}
	for _, t := range rota.AddressTypes {
		if pick := sel.Answered(t); pick.Mode == selection.ModeWarmup {
			for _, m := range pick.Candidates {
				out[m.Address] = true
			}
		}
	}
	return out
}

// untouchedTypes returns the types of those records of a service that its publishers leave untouched during warm-up.
func untouchedTypes(svc *rota.Service, records selection.Records) (types []string) {
	for _, set := range records {
		if isWarmingUp(set) && svc.PublishesElsewhere() {
			types = append(types, set.Type.String())
		}
	}
	return types
}

// untouchedText names the untouched records by their types, if rota still writes the other records of the service.
func untouchedText(svc *rota.Service, records selection.Records) string {
	types := untouchedTypes(svc, records)
	isWritten := func(set selection.RecordSet) bool { return !isWarmingUp(set) && len(set.RRs) > 0 }
	if len(types) == 0 || !slices.ContainsFunc(records, isWritten) {
		return "the DNS records"
	}
	return "the " + humanize.Names(types, len(types)) + " records"
}

// WithUntouched completes a list of addresses that clients get with the untouched records, which rota does not know.
func WithUntouched(addresses string, types []string) string {
	if len(types) == 0 {
		return cmp.Or(addresses, "no address")
	}
	existing := "any existing " + humanize.Names(types, len(types)) + " records"
	if addresses == "" {
		return existing
	}
	return addresses + " and " + existing
}

// recordsText lists the records of a service, but claims no addresses for those that are untouched.
func recordsText(svc *rota.Service, records selection.Records) string {
	untouched := untouchedTypes(svc, records)
	if len(untouched) > 0 && !slices.Contains(svc.Publish, rota.Embedded) {
		records = slices.DeleteFunc(slices.Clone(records), isWarmingUp)
	}
	return WithUntouched(humanize.Names(answerOf(records), maxNamed), untouched)
}

// whyUnknown returns PublisherAnswer.Unknown for a zone whose last reading has no records of a name and type.
func (v *View) whyUnknown(publisher string, z *PublishedZone, name rota.Name, t rota.Type) string {
	isRead := func(w selection.Want) bool {
		return w.Set.Type == t || w.Set.Type == rota.TypeCNAME && len(w.Set.Data) > 0
	}
	svc := v.State.Service(name) // nil for a registered host
	if svc != nil && !slices.ContainsFunc(wantsOf(v.State, svc, publisher), isRead) {
		return RecordsUntouched
	}
	wasNeverRead := z == nil || z.State == ZoneUnread
	if wasNeverRead || z.State == ZoneStandby || z.isUnreadable() {
		return RecordsUnread
	}
	return ""
}

// IsUntouched reports whether no DNS gets the explained answer, because all publishers leave these records untouched.
func (x *Explained) IsUntouched() bool {
	isTouched := func(p PublisherAnswer) bool { return p.Unknown != RecordsUntouched }
	return len(x.Published) > 0 && !slices.ContainsFunc(x.Published, isTouched)
}

// MayBeInDNS reports whether clients may get the endpoint, although Published names no DNS.
func (e *EndpointView) MayBeInDNS() bool { return e.InDNS == InDNSUnknown && len(e.Published) == 0 }

// ClientsGetOther reports whether clients get something else than rota wants, or may do so.
func (s *ServiceView) ClientsGetOther() bool {
	if s.Blocked == "" || s.Blocked == ZoneStandby {
		return false
	}
	sorted := func(addresses []string) []string { return slices.Sorted(slices.Values(addresses)) }
	return !slices.Equal(sorted(s.ShownClients()), sorted(s.ShownWanted()))
}

// ShownWanted returns what rota wants in the DNS that is blocked.
func (s *ServiceView) ShownWanted() []string {
	if len(s.Wanted) > 0 {
		return s.WithoutOmitted(s.Wanted)
	}
	return s.Answered()
}

// recordsNotKnown stands for the addresses in a DNS that was never read.
const recordsNotKnown = "the records in the DNS (not known)"

// ShownClients returns what the clients of a service get. A node that does not lead does not know that, and shows the
// answer instead.
func (s *ServiceView) ShownClients() []string {
	switch {
	case s.Clients == nil, s.Blocked == ZoneStandby && len(s.Clients) == 0:
		return s.Answered()
	case len(s.Clients) == 0 && (s.Blocked == ZoneUnread || s.Blocked == ZoneFailing):
		return []string{recordsNotKnown}
	}
	return s.Clients
}
