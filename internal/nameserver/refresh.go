package nameserver

import (
	"errors"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// source is all that queries are answered from. What they read of it never changes, so each answer is from one version of the data.
type source struct {
	index    *zoneIndex
	state    *state.State
	prepared *preparedTable

	// Only for who holds Server.rebuild.
	users    *users
	variants map[variantsKey]packedVariants // of the present change, without signatures
	maySign  int                            // RRsets that the present change may still wait for
	unsigned bool                           // it has left some for signInBackground
}

// Refresh answers from the present State from now on. Call it after each change of the State. Queries do not wait for it, and may be answered from the State before
// until it returns.
func (s *Server) Refresh() {
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	if st := s.state(); sameZones(st, s.source.Load().state) {
		s.refreshNames(st)
	} else {
		s.refreshZones(st)
	}
}

// RefreshForStart is Refresh, but with manyNewNames it returns before their answers are prepared.
func (s *Server) RefreshForStart() {
	wanted, done := s.state().Index(), make(chan struct{})
	go func() {
		defer close(done)
		s.Refresh()
	}()
	for {
		select {
		case <-done:
			return
		case <-s.unprepared:
			if s.source.Load().state.Index() >= wanted {
				return
			}
		}
	}
}

// SetZones replaces the zones of the file. They count only while the State has none for this node; then a zone with other static records gets a higher serial.
func (s *Server) SetZones(zones []Zone) {
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	s.file = zones
	s.refreshZones(s.state())
}

// refreshZones answers from a State whose zones may be others. The caller holds rebuild.
func (s *Server) refreshZones(st *state.State) {
	zones, ofState := s.zonesIn(st)
	if index := s.source.Load().index; !index.zones.same(zones) || ofState && index.hasOwnSerials() {
		s.build(st, zones, ofState, index.clients)
	} else {
		s.refreshNames(st)
	}
}

// build makes a new source with all its answers. The caller holds rebuild.
func (s *Server) build(st *state.State, zones []Zone, ofState bool, clients clientFinder) {
	before, next := s.source.Load(), &source{index: newZoneIndex(indexZones(zones)), state: st}
	next.index.clients, next.index.doubts = clients, s.doubts
	for n, v := range next.index.views {
		var old *view
		if before != nil {
			old = before.index.views[n]
		}
		if old == nil {
			v.counts = s.opts.Interim.counts(n)
			continue
		}
		if v.counts = old.counts; !ofState {
			v.minSerial = nextMinSerial(old, v, st.ZoneSerial(n))
		}
	}
	next.index.addAll(next.state)
	s.signZones(next.index, next.index.names(st), st.Revision().Signed())
	s.Traffic.Follow(st)
	next.prepareAll()
	var names []rota.Name
	for service := range next.state.ServiceList().All() {
		names = append(names, service.Name)
	}
	for n := range immutable.All(next.index.hidden) {
		names = append(names, n)
	}
	for n := range immutable.All(next.index.derived) {
		names = append(names, n)
	}
	next.index.warn(s.log, next.state, before, names)
	s.source.Store(next)
	s.Transfers.changed.signal()
	s.signLater()
}

func sameZones(a, b *state.State) bool { return sameList(a.Revision().Zones(), b.Revision().Zones()) }

// If a change has manyNewNames more than are prepared, as at a first start, lookup answers until they are. That takes seconds for 100,000.
const manyNewNames = 10_000

// refreshNames answers from a State with the same static records. The caller holds rebuild.
func (s *Server) refreshNames(st *state.State) {
	before := s.source.Load()
	signed, renewed, ok := s.renewSigners(before.index, st.Revision().Signed())
	if !ok {
		zones, ofState := s.zonesIn(st)
		s.build(st, zones, ofState, before.index.clients)
		return
	}
	if st == before.state && renewed == nil {
		return
	}
	next := *before
	next.state = st
	var changed, selected []rota.Name
	next.index, changed, selected = before.index.update(before.state, st)
	next.index.signed = signed
	neighbors := next.index.followNames(before.index, st, slices.Concat(changed, selected))
	if len(changed) > manyNewNames+before.prepared.names {
		s.source.Store(&source{index: next.index, state: st, prepared: newPreparedTable(nil)})
		s.unprepared.signal()
	}
	s.Traffic.Follow(st)
	changed = slices.Concat(changed, selected, neighbors, renewed, next.users.take(changed))
	slices.Sort(changed)
	changed = slices.Compact(changed)
	next.prepareAgain(changed)
	// Serials may change without any name.
	state.ChangedSerials(before.state, st, func(zone rota.Name) {
		if v := next.index.views[zone]; v != nil {
			next.prepareSerial(v)
		}
	})
	if st.ZoneSerial("") != before.state.ZoneSerial("") {
		for _, v := range next.index.views {
			next.prepareSerial(v)
		}
	}
	next.index.warn(s.log, st, before, changed)
	s.source.Store(&next)
	s.Transfers.changed.signal()
	s.signLater()
}

// zonesIn returns the zones that a State has for this node, or else those of its file. It unpacks only records that it does not have. The caller holds rebuild.
func (s *Server) zonesIn(st *state.State) (zones []Zone, ofState bool) {
	wanted := st.Revision().Zones().Of(s.opts.Node)
	if len(wanted) == 0 {
		return s.file, false
	}
	byHash, inFile := map[string]Zone{}, map[rota.Name]Zone{}
	if now := s.source.Load(); now != nil {
		for _, z := range now.index.zones.zones {
			byHash[z.source.Hash] = z.source
		}
	}
	for _, z := range s.file {
		byHash[z.Hash], inFile[z.Name] = z, z
	}
	for _, w := range wanted {
		z, ok := byHash[w.Hash]
		if !ok {
			var err error
			if z, err = unpackZone(w); err != nil {
				if s.logLimit.Allow() { // a standby comes here with each state
					s.log.Warn("a zone was edited on another node, but this node answers from its own file: copy the edited file to it", "zone", w.Name.Short(), "err", err)
				}
				z = inFile[w.Name]
			}
		}
		if z.Name != "" {
			zones = append(zones, z)
		}
	}
	return zones, true
}

func unpackZone(packed rota.StaticZone) (Zone, error) {
	if len(packed.Records) == 0 {
		return Zone{}, errors.New("the zones are too large to be sent to other nodes")
	}
	var all wireRecords
	if err := all.unpack(packed.Records); err != nil {
		return Zone{}, err
	}
	z, err := all.zone()
	z.Hash = packed.Hash
	return z, err
}
