package nameserver

import (
	"errors"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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

// zone returns the zone of records that begin with its SOA.
func (w wireRecords) zone() (Zone, error) {
	if len(w) > 0 {
		if soa, ok := w[0].(*dns.SOA); ok {
			return Zone{Name: rota.Name(soa.Hdr.Name), SOA: *soa, Records: w[1:]}, nil
		}
	}
	return Zone{}, errors.New("a zone has no SOA record")
}
