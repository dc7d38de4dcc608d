package state

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ZoneSerial is the serial of one zone.
type ZoneSerial struct {
	Zone   rota.Name `json:"zone"`
	Serial uint32    `json:"serial"`
}

// serials are those of the zones of rota's own name server.
type serials struct {
	latest uint32
	zones  immutable.Map[rota.Name, uint32] // of zones whose records changed since all had the same serial
	others uint32                           // of all other zones
}

// Serial returns the latest serial of any zone.
func (s *State) Serial() uint32 { return s.serials.latest }

// ZoneSerial returns the serial of a zone of rota's own name server (RFC 1982). It grows when records of the zone change, and follows the clock. Weights are not in a
// zone, so a new weight changes the serial only if a record is added or removed.
func (s *State) ZoneSerial(zone rota.Name) uint32 {
	if own, ok := immutable.Get(s.serials.zones, zone); ok {
		return own
	}
	return s.serials.others
}

// ChangedSerials visits the zones whose serials may differ between two states. If that of the empty name differs, any other may, too.
func ChangedSerials(before, next *State, visit func(zone rota.Name)) {
	immutable.ChangedKeys(before.serials.zones, next.serials.zones, visit)
}

// nextSerial makes a new serial, once for each event.
func (t *transaction) nextSerial() {
	if !t.serialAdvanced {
		t.serialAdvanced = true
		t.state.serials.advance(t.now)
	}
}

// advance makes a new latest serial.
func (s *serials) advance(now time.Time) {
	clock := uint32(now.Unix())
	switch {
	case now.Unix() > 0 && (s.latest == 0 || int32(clock-s.latest) > 0):
		s.latest = clock
	default:
		s.latest++
	}
	if s.latest == 0 {
		s.latest = 1 // 0 means that there is no zone yet
	}
	if s.others == 0 {
		s.others = s.latest
	}
}

// advanceSerial gives a zone a new serial, the same for all zones that an event changes. Without a zone, all get it.
func (t *transaction) advanceSerial(zone rota.Name) {
	serials := &t.state.serials
	t.nextSerial()
	switch {
	case zone == "":
		serials.unify()
	case serials.others != serials.latest: // otherwise the event has changed all, and the order in which it changes them must not matter
		serials.zones = immutable.With(serials.zones, zone, serials.latest)
	}
}

// advanceOf gives a new serial to the zone of a service whose records have changed. If only other name servers have them, no zone of this one changes.
func (t *transaction) advanceOf(v *rota.Service) {
	if t.nextSerial(); slices.Contains(v.Publish, rota.Embedded) {
		t.advanceSerial(v.Zone)
	}
}

// unify gives all zones the latest serial.
func (s *serials) unify() {
	s.zones, s.others = immutable.Map[rota.Name, uint32]{}, s.latest
}

// advanceClaimed gives new serials to the zones in which the records of registered hosts differ.
func (t *transaction) advanceClaimed(before, next []Claim) {
	missing := func(of, in []Claim) {
		for i := range of {
			c := &of[i]
			at, found := slices.BinarySearchFunc(in, c.Set.Key(), func(o Claim, k rota.Key) int { return compareKeys(o.Set.Key(), k) })
			if !found || !in[at].Set.Equal(c.Set) {
				t.advanceSerial(c.Zone)
			}
		}
	}
	missing(before, next)
	missing(next, before)
}

// advanceStatic gives new serials to the zones of a node that are new or have other static records. A zone that comes or goes also changes the zones above it.
func (t *transaction) advanceStatic(before, next []rota.StaticZone) {
	hash := func(in []rota.StaticZone, n rota.Name) string {
		if i, found := slices.BinarySearchFunc(in, n, func(z rota.StaticZone, n rota.Name) int { return cmp.Compare(z.Name, n) }); found {
			return in[i].Hash
		}
		return ""
	}
	for _, z := range slices.Concat(before, next) {
		was, is := hash(before, z.Name), hash(next, z.Name)
		if is != was && is != "" {
			t.advanceSerial(z.Name)
		}
		for n := z.Name; (was == "" || is == "") && len(n) > len("."); {
			if n = n.Parent(); hash(next, n) != "" {
				t.advanceSerial(n)
			}
		}
	}
}

// advanceUnreplicated gives new serials to the transferred zones of a new leader without a cluster port. Under a Lease it may lack the last changes of the old
// leader, and a secondary that has them would keep them.
func (t *transaction) advanceUnreplicated() {
	for _, z := range t.state.zones.Of("") {
		if z.Transferred {
			t.advanceSerial(z.Name)
		}
	}
}

// skipLostSerials is for a new leader, whose state may be an old copy. A serial that follows the clock passes those of the lost events by itself. For one
// that is far ahead, such as a date, each second since the last event counts as a change.
func (t *transaction) skipLostSerials() {
	latest, clock := int64(t.state.serials.latest), t.now.Unix()
	if latest > t.lastEvent.Unix()+dnssec.SecondsPerDay && t.lastEvent.Unix() > 0 {
		t.state.serials.raise(uint32(min(latest+max(0, clock-t.lastEvent.Unix()), highestSerial(t.now))))
	}
}

// CanPassSerial reports whether an EventSerial would give a zone a serial above that of a secondary. It may be ahead of the clock and of other
// zones by half of what RFC 1982 allows, because these continue from there, and their secondaries must follow.
func (s *State) CanPassSerial(z ZoneSerial) bool {
	return int32(z.Serial-s.ZoneSerial(z.Zone)) > 0 &&
		int64(z.Serial) < min(max(s.at.Unix(), int64(s.serials.others))+math.MaxInt32/2, highestSerial(s.at))
}

// passSerial applies an EventSerial. One from a node that only lacked the last events changes nothing.
func (t *transaction) passSerial(z *ZoneSerial) {
	if z != nil && t.state.CanPassSerial(*z) {
		t.nextSerial()
		t.state.serials.raise(z.Serial + 1)
		t.advanceSerial(z.Zone)
	}
}

// raise makes the latest serial at least this one (RFC 1982).
func (s *serials) raise(least uint32) {
	if int32(least-s.latest) > 0 {
		s.latest = least
	}
}

// afterRestore returns one serial for all zones, above the present ones and those of a backup. Secondaries may have got later ones from its cluster,
// so each second since the backup counts as a change, as it does for serials that follow the clock.
func (s serials) afterRestore(backup *Snapshot, now time.Time) serials {
	s.advance(now)
	if backup.Serial != 0 {
		s.raise(backup.Serial + 1 + uint32(max(0, now.Unix()-backup.At.Unix())))
	}
	s.unify()
	return s
}

// SerialsAhead returns those serials of zone files that their zones have not passed yet. Secondaries may have them from an earlier primary.
func (s *State) SerialsAhead(files []ZoneSerial) []ZoneSerial {
	return immutable.WithoutFunc(files, func(z ZoneSerial) bool {
		return z.Serial < s.ZoneSerial(z.Zone) || int64(z.Serial) >= highestSerial(s.at)
	})
}

// highestSerial returns the last serial that is after the clock. For secondaries, higher numbers are before it (RFC 1982).
func highestSerial(now time.Time) int64 { return min(now.Unix()+math.MaxInt32, math.MaxUint32) }

// serialEpoch is 1 January 2026, as Unix time.
const serialEpoch = 1767225600

// advanceAbove gives zones serials above those of their files. One that is far ahead of the clock, such as a date, gets the seconds since serialEpoch
// added. So a node that has lost its data still begins above its former serials.
func (t *transaction) advanceAbove(files []ZoneSerial) {
	s, clock := &t.state.serials, t.now.Unix()
	for _, z := range t.state.SerialsAhead(files) {
		least := int64(z.Serial) + 1
		if least > clock+dnssec.SecondsPerDay {
			least += min(max(0, clock-serialEpoch), (highestSerial(t.now)-least)/2)
		}
		t.nextSerial()
		s.raise(uint32(least))
		t.advanceSerial(z.Zone)
	}
}

// advanceTransferred raises the serials that only secondaries need. The other rules compare only selections.
func (t *transaction) advanceTransferred(before *State) {
	next := t.state
	if !slices.ContainsFunc(next.zones, func(z SharedZone) bool { return z.Transferred }) {
		return
	}
	// All zones above a name count, because a node may lack the longest one.
	advance := func(n rota.Name, differs func(apex bool) bool) {
		for zone := n; ; zone = zone.Parent() {
			if z, _ := next.zones.Zone(zone); z.Transferred && next.ZoneSerial(zone) == before.ZoneSerial(zone) && differs(zone == n) {
				t.advanceSerial(zone)
			}
			if len(zone) <= len(".") {
				return
			}
		}
	}
	for n := range ChangedServices(before, next) {
		advance(n, func(apex bool) bool {
			was, is := before.Catalog().Publishes(n, rota.Embedded), next.Catalog().Publishes(n, rota.Embedded)
			return was != is || is && !slices.EqualFunc(before.fixedRRsets(n, apex), next.fixedRRsets(n, apex), rota.RRset.Equal)
		})
	}
	for _, z := range next.zones { // the zone above has its NS records and their glue
		if was := before.zones.named(z.Name).withHash(z.Hash); was == nil || !slices.Equal(was.Nodes, z.Nodes) {
			advance(z.Name, func(apex bool) bool { return !apex })
		}
	}
	if before.spec == next.spec {
		return
	}
	sameTemplates := reflect.DeepEqual(before.hosts.templates, next.hosts.templates) // they have the publishers, and decide which static PTR records stay
	for _, pair := range [][2]*State{{before, next}, {next, before}} {
		for _, c := range pair[0].hosts.claims {
			if other := pair[1].hosts.Claim(c.Set.Key()); slices.Contains(c.Publish, rota.Embedded) {
				advance(c.Set.Name, func(bool) bool {
					return !sameTemplates || other == nil || !other.Set.Equal(c.Set) || !slices.Contains(other.Publish, rota.Embedded)
				})
			}
		}
	}
}

// fixedRRsets returns all of a service that a transfer depends on.
func (s *State) fixedRRsets(n rota.Name, apex bool) []rota.RRset {
	out := selection.DerivedRecords(s.Service(n), s.RecordsFor(n, rota.DefaultPlace), s.SelectionFor(n, rota.DefaultPlace))
	for _, set := range s.FixedRecords(n, apex) {
		out = append(out, rota.RRset{Name: n, Type: set.Type, TTL: set.TTL, Data: set.Data()})
	}
	return out
}
