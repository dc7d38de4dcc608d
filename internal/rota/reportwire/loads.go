package reportwire

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// fieldLoads has for each measurement a uvarint, how many targets after the one before it is; a byte, the rule; and the load as an IEEE 754 number of
// four bytes, the lowest first.
const (
	loadSize = 5       // bytes without the uvarint
	maxLoads = 1 << 20 // bytes; further measurements are left out
)

// packLoads returns fieldLoads in at most room bytes.
func (t *Table) packLoads(loads []rota.Measurement, room int) (out []byte) {
	at := 0
	for _, m := range loads {
		if len(out)+binary.MaxVarintLen32+loadSize > room {
			break
		}
		if skip, ok := slices.BinarySearch(t.ids[at:], m.Target); ok {
			out = append(binary.AppendUvarint(out, uint64(skip)), m.Rule)
			out, at = binary.LittleEndian.AppendUint32(out, math.Float32bits(m.Load)), at+skip
		}
	}
	return out
}

// readLoads reads fieldLoads. It leaves out numbers that are no load.
func (t *Table) readLoads(b []byte) (out []rota.Measurement, err error) {
	for at := 0; len(b) > 0; {
		skip, n := binary.Uvarint(b)
		if n <= 0 || skip >= uint64(len(t.ids)-at) || len(b) < n+loadSize {
			return nil, fmt.Errorf("%w: a load after target %d is incomplete or beyond the %d targets", ErrReport, at, len(t.ids))
		}
		at += int(skip)
		m := rota.Measurement{Target: t.ids[at], Rule: b[n], Load: math.Float32frombits(binary.LittleEndian.Uint32(b[n+1:]))}
		if len(out) > 0 && m.Compare(out[len(out)-1]) <= 0 {
			return nil, fmt.Errorf("%w: a load of target %d is out of order or a duplicate", ErrReport, at)
		}
		if b = b[n+loadSize:]; rota.IsLoad(float64(m.Load)) {
			out = append(out, m)
		}
	}
	return out, nil
}
