package nameserver

import (
	"encoding/binary"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// During a shift, each answer has the records of one selection.Side. A sticky service chooses the side by the client's
// network. All others choose it at random for each query, so the share also holds behind a single resolver.

// drawSide returns the target in so many percent of the calls.
func drawSide(percent int, rnd draw) selection.Side { return rnd(100) < uint64(percent) }

// With flagShifted, the offset of a place leads to two variants. They follow a header with the percentage of the target
// and the size of the first variant (2 octets). The second variant is the target's; it is missing if the percentage is 0.
const sidesHeader = 3

// prepareSides is prepareVariant with flagShifted.
func (s *source) prepareSides(v *view, service *rota.Service, records selection.Records, g *signing) []byte {
	rest := s.prepareVariant(v, service, records.OfSide(selection.SideRest), g)
	percent, target := records.ShiftPercent(), []byte{}
	if percent > 0 {
		target = s.prepareVariant(v, service, records.OfSide(selection.SideTarget), g)
	}
	if rest == nil || target == nil {
		return nil
	}
	header := binary.LittleEndian.AppendUint16([]byte{byte(percent)}, uint16(len(rest)))
	return slices.Concat(header, rest, target)
}

// chooseSide returns the variant for one answer from the result of prepareSides.
func (v packedVariants) chooseSide(sides []byte, c *client, p *picker) []byte {
	side := selection.SideRest
	switch percent := int(sides[0]); {
	case percent == 0:
	case v.has(flagSticky):
		r := v.rendezvous(c)
		side = r.Side(percent)
	default:
		side = drawSide(percent, p.draw)
	}
	if side == selection.SideTarget {
		return sides[sidesHeader+int(binary.LittleEndian.Uint16(sides[1:])):]
	}
	return sides[sidesHeader:]
}

// sharesOfSides is Shares for records that a shift divides.
func sharesOfSides(s *rota.Service, records selection.Records, t rota.Type) (out []RecordShare) {
	positions := map[string]int{} // both sides have the records of a family that is not divided
	for _, side := range selection.Sides {
		part := float64(side.Percent(records.ShiftPercent())) / 100
		for _, share := range Shares(s, records.OfSide(side), t) {
			i, known := positions[share.String()]
			if !known {
				i = len(out)
				positions[share.String()] = i
				out = append(out, RecordShare{RR: share.RR})
			}
			out[i].First += part * share.First
			out[i].Shuffled += part * share.Shuffled
		}
	}
	return out
}
