package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// A problem changes the level only of the names that it can harm. The level of the whole node counts every problem.

// harm says which names a trouble of the answering node can harm. A trouble of another node harms none, because the
// remaining nodes do its work.
type harm int

const (
	harmsAll           harm = iota // the node probes, decides and writes for every name
	harmsNone                      // checks, decisions and answers work as before
	harmsOwnNameServer             // the names that rota's own name server answers
	harmsSignedZones               // those of them that are in a zone with DNSSEC
	harmsConcerned                 // the names that follow from rota.Trouble.Concerns
)

// harmOfTrouble has the kinds of troubles that do not harm all names. The others are about the node's probes, clock,
// state, configuration file or membership. A kind that is missing here therefore warns too much, and never too little.
var harmOfTrouble = map[rota.TroubleKind]harm{
	rota.TroubleACMENoCertificate:    harmsNone,
	rota.TroubleACMERenewal:          harmsNone,
	rota.TroubleAPICertificate:       harmsNone,
	rota.TroubleAPIListen:            harmsNone,
	rota.TroubleCAChange:             harmsNone,
	rota.TroubleCAChangeInterrupted:  harmsNone,
	rota.TroubleCAFiles:              harmsNone, // only nodes and agents that want to join need them
	rota.TroubleKubernetesNamesTaken: harmsNone, // the objects get no service, and the owner of each name is not disturbed
	rota.TroubleLogFile:              harmsNone,
	rota.TroubleReceiver:             harmsNone,
	rota.TroubleSnapshot:             harmsNone, // a disk that fills up becomes the trouble event_log
	rota.TroubleStateFile:            harmsNone,
	rota.TroubleUnusedTargets:        harmsNone, // another definition of each name is in force

	rota.TroubleDNSAddressAbsent:  harmsOwnNameServer,
	rota.TroubleZoneAwaitsUpgrade: harmsOwnNameServer, // a node reports only the first such zone
	rota.TroubleZoneDiffers:       harmsOwnNameServer, // likewise

	rota.TroubleDNSSECKeyFile:       harmsSignedZones,
	rota.TroubleDNSSECKeyMissing:    harmsSignedZones,
	rota.TroubleOlderNodeCannotSign: harmsOwnNameServer, // the state does not know the zones yet

	rota.TroubleAliasesDown:          harmsConcerned,
	rota.TroubleCannotWrite:          harmsConcerned,
	rota.TroubleKubernetesUnreadable: harmsConcerned,
	rota.TroubleLookupFailed:         harmsConcerned,
	rota.TroublePublisherDiffers:     harmsConcerned,
	rota.TroublePublisherMissing:     harmsConcerned,
	rota.TroubleSourceDiffers:        harmsConcerned,
	rota.TroubleTargetFiles:          harmsConcerned,
	rota.TroubleUnusableAddresses:    harmsConcerned,

	// These could be limited in the same way. But the check of compatibility with earlier releases expects that they
	// warn for all names.
	rota.TroubleAddedMisfits:  harmsAll,
	rota.TroubleTransfersHeld: harmsAll,
}

// maxHarmedServices limits the services that a trouble names, because brief lists show each of them. A trouble with
// more services counts for all.
const maxHarmedServices = 1000

// setHarm sets the scope of a problem to the names that a trouble of this node can harm.
func (p *Problem) setHarm(st *state.State, t rota.Trouble) {
	p.Scope = ScopeAll
	switch harmOfTrouble[t.Kind] {
	case harmsNone:
		p.Scope = ScopeCluster
	case harmsOwnNameServer:
		p.Scope, p.Publisher = ScopePublisher, rota.Embedded
	case harmsSignedZones:
		p.Scope, p.Publisher = ScopePublisher, rota.Embedded
		for _, z := range st.Revision().Signed() {
			p.Zones = append(p.Zones, z.Name.Short())
		}
	case harmsConcerned:
		if t.Concerns != nil {
			p.setConcerned(st, t.Concerns)
		}
	}
}

func (p *Problem) setConcerned(st *state.State, c *rota.Concerned) {
	if c.Publisher != "" {
		p.Scope, p.Publisher, p.Zones = ScopePublisher, c.Publisher, ShortNames(c.Zones)
		return
	}
	switch names := concernedServices(st, c); {
	case len(names) == 0: // for example, a source that has not found a service yet
		p.Scope = ScopeCluster
	case len(names) <= maxHarmedServices:
		p.Scope, p.Services = ScopeServices, humanize.Distinct(ShortNames(names))
	}
}

// concernedServices returns the services that a trouble names, that its source has found, or that use its host names.
// It stops soon after maxHarmedServices.
func concernedServices(st *state.State, c *rota.Concerned) (names []rota.Name) {
	add := func(n rota.Name) {
		if len(names) <= maxHarmedServices && st.ServiceList().Has(n) {
			names = append(names, n)
		}
	}
	for _, n := range c.Services {
		add(n)
	}
	for _, found := range st.Catalog().Discovered() {
		if found.Source == c.Source {
			add(found.Service.Name)
		}
	}
	if len(c.HostNames) == 0 {
		return names
	}
	isConcerned := func(e rota.Endpoint) bool { return slices.Contains(c.HostNames, e.Name) }
	for svc := range st.ServiceList().Like(func(svc *rota.Service) bool { return slices.ContainsFunc(svc.ByName, isConcerned) }) {
		if add(svc.Name); len(names) > maxHarmedServices {
			break
		}
	}
	return names
}

// spareSubzones takes the zones out of a problem's scope that lie below its zones, and that the publisher writes
// separately. That does not apply to problems of name servers, because resolvers find a subzone through its parent.
func (p *Problem) spareSubzones(all publishers) {
	if p.Scope != ScopePublisher || len(p.Zones) == 0 {
		return
	}
	inScope := setOf(p.Zones)
	for _, z := range all.zonesOf(p.Publisher) {
		if z.Zone == "" || inScope[z.Zone.Short()] {
			continue
		}
		for above := z.Zone.Parent(); above != "."; above = above.Parent() {
			if inScope[above.Short()] {
				p.ExceptZones = append(p.ExceptZones, z.Zone.Short())
				break
			}
		}
	}
}
