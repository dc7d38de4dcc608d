package selection

import (
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/addrlist"
)

// packedCandidates has candidates one after the other. A Candidate has about 100 bytes and three pointers, which the garbage collector must read; a packed one
// mostly has 13 bytes. Its first two have the flags below. Then follow health, step, cause, asks, share, priority and weight, and the parts that the flags name.
// Times are read as UTC, like all times of the state.
type packedCandidates string

// Flags of a packed candidate.
const (
	candidateIsNew = 1 << iota
	candidateHasLeft
	candidateHasBack
	candidateHasAddress // one with a zone id, which does not fit into addrlist.Packed: four bytes for its length, and its text
	candidateHasFell    // the time, and a byte for Flaps
	candidateHasTakes
	candidateIsUnreachable
	candidateHasSiteLost
	candidateHasUntil
	candidateHasAlias // two bytes for its length, and its text
	candidateHasShift
)

// Sizes in packedCandidates, in bytes.
const (
	packedCandidateSize = 13 // without the parts that the flags name
	packedTimeSize      = 12
)

// appendCandidate adds a candidate to packed ones.
func appendCandidate(to []byte, m *Candidate) []byte {
	start, flags := len(to), uint16(0)
	to = append(to, 0, 0, byte(m.Health), byte(m.Step), byte(m.Cause), m.Asks, m.Share)
	to = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint16(to, m.Priority), m.Weight)
	if m.New {
		flags |= candidateIsNew
	}
	if !m.Left.IsZero() {
		flags |= candidateHasLeft
		to = appendPackedTime(to, m.Left)
	}
	if !m.Back.IsZero() {
		flags |= candidateHasBack
		to = appendPackedTime(to, m.Back)
	}
	if !m.Until.IsZero() {
		flags |= candidateHasUntil
		to = appendPackedTime(to, m.Until)
	}
	if !m.Fell.IsZero() {
		flags |= candidateHasFell
		to = append(appendPackedTime(to, m.Fell), m.Flaps)
	}
	if m.Takes != 0 {
		flags |= candidateHasTakes
		to = binary.LittleEndian.AppendUint64(to, m.Takes)
	}
	if m.Shift != 0 {
		flags |= candidateHasShift
		to = append(to, m.Shift)
	}
	if m.Unreachable {
		flags |= candidateIsUnreachable
	}
	if m.SiteLost {
		flags |= candidateHasSiteLost
	}
	if m.IsAlias() {
		flags |= candidateHasAlias
		to = append(binary.LittleEndian.AppendUint16(to, uint16(len(m.Alias))), m.Alias...)
	}
	if addrlist.Unpackable(m.Address).IsValid() {
		flags |= candidateHasAddress
		text := m.Address.String()
		to = append(binary.LittleEndian.AppendUint32(to, uint32(len(text))), text...)
	}
	binary.LittleEndian.PutUint16(to[start:], flags)
	return to
}

func appendPackedTime(to []byte, t time.Time) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(to, uint64(t.Unix())), uint32(t.Nanosecond()))
}

// next sets m to the first candidate, and returns the others.
func (p packedCandidates) next(m *Candidate) packedCandidates {
	b := []byte(p[:packedCandidateSize])
	flags := binary.LittleEndian.Uint16(b)
	*m = Candidate{
		Health: rota.Status(b[2]), Step: Step(b[3]), Cause: Cause(b[4]), Asks: b[5], Share: b[6],
		Priority: binary.LittleEndian.Uint16(b[7:]), Weight: binary.LittleEndian.Uint32(b[9:]), New: flags&candidateIsNew != 0,
		Unreachable: flags&candidateIsUnreachable != 0, SiteLost: flags&candidateHasSiteLost != 0,
	}
	p = p[packedCandidateSize:]
	if flags&candidateHasLeft != 0 {
		m.Left, p = p.nextTime()
	}
	if flags&candidateHasBack != 0 {
		m.Back, p = p.nextTime()
	}
	if flags&candidateHasUntil != 0 {
		m.Until, p = p.nextTime()
	}
	if flags&candidateHasFell != 0 {
		m.Fell, p = p.nextTime()
		m.Flaps, p = p[0], p[1:]
	}
	if flags&candidateHasTakes != 0 {
		m.Takes, p = binary.LittleEndian.Uint64([]byte(p[:8])), p[8:]
	}
	if flags&candidateHasShift != 0 {
		m.Shift, p = p[0], p[1:]
	}
	if flags&candidateHasAlias != 0 {
		end := 2 + binary.LittleEndian.Uint16([]byte(p[:2]))
		m.Alias, p = rota.Name(p[2:end]), p[end:]
	}
	if flags&candidateHasAddress != 0 {
		end := 4 + binary.LittleEndian.Uint32([]byte(p[:4]))
		m.Address, _ = netip.ParseAddr(string(p[4:end])) // appendCandidate wrote a valid one
		p = p[end:]
	}
	return p
}

func (p packedCandidates) nextTime() (time.Time, packedCandidates) {
	b := []byte(p[:packedTimeSize])
	return time.Unix(int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint32(b[8:]))).UTC(), p[packedTimeSize:]
}
