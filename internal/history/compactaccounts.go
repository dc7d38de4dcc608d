package history

import (
	"encoding/binary"
	"slices"
)

// appendAccounts adds the accounts of a compact service to its two texts. Until something changes, services that began
// together have equal accounts, so these are a part of the common text.
func (x *service) appendAccounts(common, own []byte) ([]byte, []byte) {
	common = appendNumbers(common, x.account.Meter.Start)
	for i := range x.endpoints {
		common = appendNumbers(common, x.endpoints[i].account.Meter.Start)
	}
	changed := x.account.Changed != 0 ||
		slices.ContainsFunc(x.endpoints, func(e endpoint) bool { return len(e.account.Meter.Pieces) > 0 })
	common = appendFlag(common, changed)
	if changed {
		return common, x.appendAccountValues(own)
	}
	return x.appendAccountValues(common), own
}

func (x *service) appendAccountValues(to []byte) []byte {
	a := &x.account
	to = appendNumbers(to, a.Changed, a.TTL, a.Nothing.Now, a.Nothing.Before, a.AssumesSince, a.AssumedUntil)
	to = appendNumbers(to, a.Unlisted.Now, a.Unlisted.Before)
	to = a.Meter.appendPieces(to)
	for i := range x.endpoints {
		e := &x.endpoints[i].account
		to = appendNumbers(to, uint32(e.Health), uint32(e.Plan), e.Share.Now, e.Share.Before)
		to = e.Meter.appendPieces(to)
	}
	return to
}

// readAccounts removes what appendAccounts has written from the beginning of two texts.
func (x *service) readAccounts(common, own *string) {
	a := &x.account
	a.Meter.Start = readNumber(common)
	for i := range x.endpoints {
		x.endpoints[i].account.Meter.Start = readNumber(common)
	}
	from := common
	if readFlag(common) {
		from = own
	}
	readNumbers(from, &a.Changed, &a.TTL, &a.Nothing.Now, &a.Nothing.Before, &a.AssumesSince, &a.AssumedUntil)
	readNumbers(from, &a.Unlisted.Now, &a.Unlisted.Before)
	a.Meter.readPieces(from)
	for i := range x.endpoints {
		e := &x.endpoints[i].account
		e.Health = State(readNumber(from))
		e.Plan = plan(readNumber(from))
		readNumbers(from, &e.Share.Now, &e.Share.Before)
		e.Meter.readPieces(from)
	}
}

func (m *meter) appendPieces(to []byte) []byte {
	to = appendNumbers(to, uint32(len(m.Pieces)))
	for i, p := range m.Pieces {
		to = appendNumbers(to, p.End-m.begin(i), p.Unknown, uint32(p.Lost/1000), uint32(p.Lost%1000))
	}
	return to
}

func (m *meter) readPieces(from *string) {
	n := int(readNumber(from))
	m.Pieces = slices.Grow([]piece(nil), n)
	for range n {
		var length, unknown, lostSeconds, rest uint32
		readNumbers(from, &length, &unknown, &lostSeconds, &rest)
		m.Pieces = append(m.Pieces, piece{m.end() + length, unknown, 1000*uint64(lostSeconds) + uint64(rest)})
	}
}

func appendNumbers(to []byte, numbers ...uint32) []byte {
	for _, n := range numbers {
		to = binary.AppendUvarint(to, uint64(n))
	}
	return to
}

func readNumbers(from *string, numbers ...*uint32) {
	for _, n := range numbers {
		*n = readNumber(from)
	}
}

func appendFlag(to []byte, set bool) []byte {
	if set {
		return append(to, 1)
	}
	return append(to, 0)
}

func readFlag(from *string) bool { return readText(from, 1)[0] == 1 }
