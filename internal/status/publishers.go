package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// PublisherStatus is the current state of a publisher.
type PublisherStatus struct {
	Publisher string          `json:"publisher"`
	Type      string          `json:"type"`
	Zones     []PublishedZone `json:"zones" nullable:"false"`
	Alone     bool            `json:"alone,omitempty" doc:"This node writes although no node leads."`
	Routes    bool            `json:"-"` // its DNS chooses among the records by place or weight
}

// PublishedZone is the current state of a publisher's zone.
type PublishedZone struct {
	Zone     rota.Name         `json:"zone"`
	State    ZoneState         `json:"state"`
	Since    time.Time         `json:"since,omitzero" doc:"While failing: since when."`
	Error    string            `json:"error,omitempty" doc:"What went wrong last, while failing."`
	Code     string            `json:"code,omitempty" doc:"The same for machines; conflict: another installation owns the zone."`
	Names    []rota.Name       `json:"names,omitempty" doc:"While failing: only these names cannot be written; absent: none of the zone can."`
	Failures int               `json:"failures,omitempty" doc:"In a row."`
	Drift    int               `json:"drift,omitempty" doc:"RRsets that differ from what is wanted."`
	Epoch    uint64            `json:"epoch,omitempty"`
	Read     time.Time         `json:"read,omitzero" doc:"When the DNS was last read whole."`
	Written  time.Time         `json:"written,omitzero" doc:"When the DNS was last changed by rota."`
	Took     time.Duration     `json:"took_ns,omitempty" doc:"Duration of the last round."`
	Next     time.Time         `json:"next,omitzero" doc:"When it tries again, while failing."`
	Records  []rota.RRset      `json:"records" nullable:"false" doc:"What it read of the names rota owns, sorted by name."`
	Held     []rota.HeldChange `json:"held,omitempty" doc:"Changes that a safety limit holds."`
	Damage   string            `json:"damage,omitempty" doc:"For ten minutes after a write has left a name empty or with wrong records: what happened. The name may be right again."`
	Damaged  time.Time         `json:"damaged,omitzero" doc:"When that was."`
	Notes    []string          `json:"notes,omitempty" doc:"What else is to be known of the zone there. Records are written all the same."`

	Refusals []provider.Refusal `json:"refusals,omitempty" doc:"With names: why each of them cannot be written. Names with the same cause share an entry."`

	Unmanaged []rota.RRset         `json:"-"` // lead clients to an address, and rota does not change them; sorted by name
	Settling  map[rota.Key]bool    `json:"-"` // those of Held that only wait for new probes
	Unproven  map[rota.Key]bool    `json:"-"` // those of Held that wait until a new endpoint is up
	Waits     map[rota.Name]string `json:"-"` // without a leader: why names keep records that this node would change

	AddressLimit provider.AddressLimit `json:"-"`
	MinTTL       uint32                `json:"-"` // as in provider.Reading

	SignsOfLife []rota.SignOfLife    `json:"-"` // without a leader
	Foreign     []rota.ForeignChange `json:"-"` // that rota has undone lately, the newest first
}

// errorAt returns the Error of the zone as it concerns one name. That is empty if the DNS refuses only other names.
func (z *PublishedZone) errorAt(name rota.Name) string {
	if len(z.Refusals) == 0 {
		return z.Error
	}
	if r := z.refusalOf(name); r != nil {
		return name.Short() + ": " + r.Text
	}
	return ""
}

func (z *PublishedZone) refusalOf(name rota.Name) *provider.Refusal {
	for i := range z.Refusals {
		if _, found := slices.BinarySearch(z.Refusals[i].Names, name); found {
			return &z.Refusals[i]
		}
	}
	return nil
}

// withRefusalOf returns the zone without the names that it refuses for other causes than this name.
func (z *PublishedZone) withRefusalOf(name rota.Name) *PublishedZone {
	r := z.refusalOf(name)
	if r == nil {
		return z
	}
	narrowed := *z
	narrowed.Names, narrowed.Refusals = r.Names, []provider.Refusal{*r}
	return &narrowed
}

// maxCauses limits the causes that a text about one zone lists.
const maxCauses = 3

// Errors returns the Error of the zone, or else the first causes for which it refuses names. The advice for several
// causes would be too long, so only the status of each name has it.
func (z *PublishedZone) Errors() string {
	switch len(z.Refusals) {
	case 0:
		return z.Error
	case 1:
		return z.Refusals[0].String()
	}
	var lines []string
	for _, r := range z.Refusals[:min(len(z.Refusals), maxCauses)] {
		lines = append(lines, strings.TrimSuffix(r.Brief(), "."))
	}
	if more := len(z.Refusals) - maxCauses; more > 0 {
		lines = append(lines, "Further names have "+humanize.Count(more, "other cause"))
	}
	return strings.Join(lines, ". ")
}

// ZoneView is a zone and its publisher.
type ZoneView struct {
	Zone      string    `json:"zone" doc:"Without the trailing dot; empty: a publisher has not found it yet."`
	Publisher string    `json:"publisher" doc:"dns is rota's own name server."`
	Services  int       `json:"services"`
	Serial    uint32    `json:"serial,omitempty" doc:"Of a zone rota answers for."`
	Servers   []string  `json:"servers,omitempty" doc:"Where rota answers for it."`
	State     ZoneState `json:"state" words:"open"`
	Written   time.Time `json:"written,omitzero"`
	Error     string    `json:"error,omitempty"`
}

// zoneServing is the state of a zone of rota's own name server. No published zone has it, so ZoneState.Enum lacks it.
const zoneServing ZoneState = "serving"

// Zones returns the zones of rota's own name server and of each publisher.
func (v *View) Zones() []ZoneView {
	st, pubs, ns := v.State, v.Publishers, v.NameServer()
	own, published := map[rota.Name]int{}, map[*PublishedZone]int{}
	for svc := range st.ServiceList().All() {
		for _, p := range svc.Publish {
			if p == rota.Embedded {
				own[svc.Zone]++
			} else {
				published[pubs.zoneOf(p, svc)]++
			}
		}
	}
	var out []ZoneView
	if ns != nil {
		for _, z := range ns.Zones {
			out = append(out, ZoneView{
				Zone: z.Short(), Publisher: rota.Embedded, Services: own[z], Serial: st.ZoneSerial(z), Servers: ns.Addresses, State: zoneServing,
			})
		}
	}
	for _, p := range pubs {
		for i, z := range p.Zones {
			out = append(out, ZoneView{
				Zone: shortName(z.Zone), Publisher: p.Publisher, Services: published[&p.Zones[i]], State: z.State, Written: z.Written,
				Error: text.Clean(z.Errors()),
			})
		}
	}
	slices.SortFunc(out, func(a, b ZoneView) int {
		return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Publisher, b.Publisher))
	})
	return out
}

// publishers is the status of all publishers, sorted by name.
type publishers []PublisherStatus

func (pubs publishers) Has(name string) bool {
	return slices.ContainsFunc(pubs, func(p PublisherStatus) bool { return p.Publisher == name })
}

// routes reports whether the DNS of a publisher chooses among the records by place or weight.
func (pubs publishers) routes(name string) bool {
	return slices.ContainsFunc(pubs, func(p PublisherStatus) bool { return p.Publisher == name && p.Routes })
}

// inStep reports whether each publisher has found the wanted records in its last round.
func (pubs publishers) inStep() bool {
	return !slices.ContainsFunc(pubs, func(p PublisherStatus) bool {
		return slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return z.State != ZoneInStep })
	})
}

// zonesOf returns the zones of a publisher.
func (pubs publishers) zonesOf(name string) []PublishedZone {
	for i := range pubs {
		if pubs[i].Publisher == name {
			return pubs[i].Zones
		}
	}
	return nil
}

// zoneOf returns the zone in which a publisher writes the records of a service, or nil if it is not known yet.
func (pubs publishers) zoneOf(publisher string, svc *rota.Service) *PublishedZone {
	return pubs.zoneOfName(publisher, svc.Name)
}

func (pubs publishers) zoneOfName(publisher string, n rota.Name) (best *PublishedZone) {
	zones := pubs.zonesOf(publisher)
	for i := range zones {
		if z := &zones[i]; z.Zone != "" && n.In(z.Zone) && (best == nil || z.Zone.Labels() > best.Zone.Labels()) {
			best = z
		}
	}
	return best
}

// failedSearch returns why a publisher cannot find the zones of some names, or nil.
func (pubs publishers) failedSearch(publisher string) *PublishedZone {
	zones := pubs.zonesOf(publisher)
	if i := slices.IndexFunc(zones, func(z PublishedZone) bool { return z.Zone == "" && z.State == ZoneFailing }); i >= 0 {
		return &zones[i]
	}
	return nil
}

// zoneOrSearch is zoneOf, or else failedSearch.
func (pubs publishers) zoneOrSearch(publisher string, svc *rota.Service) *PublishedZone {
	return cmp.Or(pubs.zoneOf(publisher, svc), pubs.failedSearch(publisher))
}

// withoutZone returns the obstacle of a publisher that has not found the zone of a service.
func (pubs publishers) withoutZone(publisher string) (state ZoneState, why string) {
	for _, z := range pubs.zonesOf(publisher) {
		if z.State == ZoneFailing {
			return ZoneFailing, cannotWrite(publisher, z.Zone, z.Error)
		}
	}
	return ZoneUnread, publisher + " has not been read yet"
}

// writesNot reports whether a publisher does not write what is wanted to the zone of a name: it fails, or a limit or a person stops it.
func (pubs publishers) writesNot(publisher, name string) bool {
	return slices.ContainsFunc(pubs.zonesOf(publisher), func(z PublishedZone) bool {
		return rota.Name(name+".").In(z.Zone) && (z.State == ZoneFailing || z.State == ZoneFrozen || len(z.Held) > 0)
	})
}

// failsEverywhere reports whether a publisher can write none of its zones. Receivers are told of that one cause, and not
// also of its symptoms: that each node's trial fails, and that the primary does not answer queries.
func (pubs publishers) failsEverywhere(publisher string) bool {
	zones := pubs.zonesOf(publisher)
	works := func(z PublishedZone) bool { return z.State != ZoneFailing || len(z.Names) > 0 }
	return len(zones) > 0 && !slices.ContainsFunc(zones, works)
}

// recordsOf returns the addresses and aliases of a name that the publisher read last.
func (z *PublishedZone) recordsOf(n rota.Name) []rota.RRset {
	if z == nil {
		return nil
	}
	sets := withName(z.Records, n, func(s rota.RRset) rota.Name { return s.Name })
	if isHTTPS := func(s rota.RRset) bool { return s.Type == rota.TypeHTTPS }; slices.ContainsFunc(sets, isHTTPS) {
		return slices.DeleteFunc(slices.Clone(sets), isHTTPS)
	}
	return sets
}

// HeldOf returns the held changes of a name.
func (z *PublishedZone) HeldOf(n rota.Name) []rota.HeldChange {
	return withName(z.Held, n, func(h rota.HeldChange) rota.Name { return h.Change.Key().Name })
}

// withName returns the items with a name, from a list that is sorted by name. A zone may have 100,000 names.
func withName[T any](sorted []T, n rota.Name, name func(T) rota.Name) []T {
	from, _ := slices.BinarySearchFunc(sorted, n, func(x T, n rota.Name) int { return cmp.Compare(name(x), n) })
	to := from
	for to < len(sorted) && name(sorted[to]) == n {
		to++
	}
	return sorted[from:to]
}

// unmanagedNote names the records of some services that no failover changes, such as an old AAAA record. It is empty if there are none.
func (pubs publishers) unmanagedNote(services ...string) string {
	var found []string
	for _, p := range pubs {
		if !slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return len(z.Unmanaged) > 0 }) {
			continue
		}
		for _, service := range services {
			name := rota.Name(service + ".")
			if z := pubs.zoneOfName(p.Publisher, name); z != nil {
				for _, s := range withName(z.Unmanaged, name, func(s rota.RRset) rota.Name { return s.Name }) {
					found = append(found, text.CleanReason("%s %v %s in %s", service, s.Type, humanize.Few(s.Data, " "), p.Publisher))
				}
			}
		}
	}
	if len(found) == 0 {
		return ""
	}
	return "clients also get " + humanize.Names(found, maxNamed) + ", which rota does not manage, even if that server is down"
}

// unmanagedText is unmanagedNote as a further sentence about a problem.
func (in *situation) unmanagedText(p *problem.Problem) string {
	if note := in.publishers.unmanagedNote(p.Named()...); note != "" {
		return " " + sentence(note)
	}
	return ""
}

// The services are shared, but each node takes its publishers from its own file. So after an edit on one follower, the
// services may name a publisher that the leader lacks. Nobody writes to that DNS, as if the publisher failed.

// codeMissing is the PublishedZone.Code of such a publisher.
const codeMissing = "missing"

// NamedPublishers returns the publishers that services name, sorted. It leaves out rota's own name server.
func NamedPublishers(services state.ServiceList) []string {
	var names []string
	collect := func(svc *rota.Service) bool {
		for _, name := range svc.Publish {
			if name != rota.Embedded && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return false
	}
	for range services.Like(collect) { // Like asks once for all similar services, and copies none
	}
	slices.Sort(names)
	return names
}

// MissingPublisher returns the status of a publisher that services name and that the leader lacks. The zones are not
// known, because only the publisher could find them.
func MissingPublisher(name, leader string, st *state.State, history []explain.Record) PublisherStatus {
	file := "the current configuration file"
	editor := lastEditor(history, leader)
	if slices.ContainsFunc(st.Members().Nodes(), func(n state.Node) bool { return n.Name == editor }) {
		file = "the file of " + editor
	} else if editor != "" { // the event of `rota reload` names the person, not the node
		file = "the file that " + editor + " has reloaded"
	}
	why := fmt.Sprintf("the configuration file of the leader %s lacks this publisher; copy %s to %s, and run `rota reload` there",
		leader, file, leader)
	zone := PublishedZone{State: ZoneFailing, Code: codeMissing, Error: why, Records: []rota.RRset{}}
	return PublisherStatus{Publisher: name, Zones: []PublishedZone{zone}}
}

// lastEditor returns the actor of the newest event that changed the services, or "" if history does not have it. The
// leader's own events do not count, because its file cannot have named the publisher.
func lastEditor(history []explain.Record, leader string) string {
	for i := range slices.Backward(history) {
		e := &history[i].Event
		hasServices := e.Kind == state.EventSpec && (e.Spec != nil || e.Edit != nil)
		if hasServices && history[i].Refused == "" && e.Actor != leader {
			return e.Actor
		}
	}
	return ""
}
