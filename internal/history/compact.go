package history

import (
	"encoding/binary"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Services that began together and had the same states since differ only in their endpoints and in the probe times. So each of them is stored as a text: the
// number of a commonPast, then for each endpoint its address and its changes, and for each vote its changes and the probe times, two bytes if nothing has changed.
// Everything else is in the commonPast.

// maxCompactChanges is how often each state of a compact service may have changed. After a restart each vote is unknown for some time.
const maxCompactChanges = 10

// commonPast is what compact services have in common.
type commonPast struct {
	service           // without endpoints and account
	votes      string // the endpoints and the votes on them, encoded without what the text of each service has
	number     uint32 // position in commonPasts.byNumber
	members    int    // one service, its endpoints and the votes on them
	changes    int    // of these members, their beginnings included
	answered   int    // endpoints of which it is recorded whether they are in the answer
	pasts      int    // votes with earlier probe times
	references int    // how many services have this past
}

// commonKey identifies a commonPast, except that the days may differ.
type commonKey struct {
	states string // of the service, encoded
	up     bool
	votes  string
}

// commonPasts has those that at least one service has.
type commonPasts struct {
	byNumber []*commonPast // nil: the number is free
	free     []uint32
	newest   map[commonKey]*commonPast
}

// add gives a number to a commonPast.
func (c *commonPasts) add(p *commonPast) {
	if n := len(c.free); n > 0 {
		p.number, c.free = c.free[n-1], c.free[:n-1]
		c.byNumber[p.number] = p
	} else {
		p.number = uint32(len(c.byNumber))
		c.byNumber = append(c.byNumber, p)
	}
	c.newest[p.key()] = p
}

// release says that a service is no longer stored as this text.
func (c *commonPasts) release(text string) {
	p := c.of(&text)
	if p.references--; p.references > 0 {
		return
	}
	c.byNumber[p.number] = nil
	c.free = append(c.free, p.number)
	if c.newest[p.key()] == p {
		delete(c.newest, p.key())
	}
}

// of returns the commonPast of a service and removes its number from the text.
func (c *commonPasts) of(text *string) *commonPast { return c.byNumber[readNumber(text)] }

// hasChanges reports whether a state of the service with this text has changed.
func (c *commonPasts) hasChanges(text string) bool {
	p := c.of(&text)
	return p.changes > p.members+p.answered
}

func (p *commonPast) key() commonKey { return p.service.commonKey(p.votes) }

func (x *service) commonKey(votes string) commonKey {
	return commonKey{string(appendLater(appendChange(make([]byte, 0, 64), x.states[0]), x.states)), x.up, votes}
}

// fitsCompact reports whether a service and its endpoints exist, and all their states and votes have changed only a few times.
func (x *service) fitsCompact() bool {
	return x.states.fitsCompact() && !slices.ContainsFunc(x.endpoints, func(e endpoint) bool {
		if len(e.answered) > 0 && !e.answered.isShort() {
			return true
		}
		return !e.states.fitsCompact() || slices.ContainsFunc(e.votes, func(v vote) bool { return !v.states.isShort() })
	})
}

func (s series) fitsCompact() bool { return s.isShort() && s.last() != None }

func (s series) isShort() bool { return len(s) > 0 && len(s) <= 1+maxCompactChanges }

// encodeService returns the text for a compact service, and counts its reference to a commonPast. The caller holds mu.
func (s *Store) encodeService(x *service) string {
	// own is what only this service has, and votes that of the commonPast. For most services these lengths are enough, and need no heap.
	own, votes := make([]byte, 0, 64), make([]byte, 0, 256)
	members, changes, pasts := 1+len(x.endpoints), len(x.states), 0
	answered := 0
	votes = binary.AppendUvarint(votes, uint64(len(x.endpoints)))
	for _, e := range x.endpoints {
		before := len(own)
		own, _ = e.address.AppendBinary(own) // it never fails
		votes = binary.AppendUvarint(votes, uint64(len(own)-before))
		votes, own = appendSeries(votes, own, e.states)
		changes += len(e.states) + len(e.answered)
		votes = appendFlag(votes, len(e.answered) > 0)
		if len(e.answered) > 0 {
			votes, own = appendSeries(votes, own, e.answered)
			answered++
		}
		votes = binary.AppendUvarint(votes, uint64(len(e.votes)))
		members += len(e.votes)
		for _, v := range e.votes {
			votes = binary.AppendUvarint(votes, uint64(len(v.vantage.name)))
			votes = append(votes, v.vantage.name...)
			votes, own = appendSeries(votes, own, v.states)
			changes += len(v.states)
			own = append(own, byte(v.took.now))
			if v.took.past != "" {
				pasts++
				votes = append(votes, 1)
				own = binary.AppendUvarint(own, uint64(len(v.took.past)))
				own = append(own, v.took.past...)
			} else {
				votes = append(votes, 0)
			}
			if v.took.now != 0 || v.took.past != "" { // otherwise the beginning does not matter
				own = binary.AppendUvarint(own, uint64(v.took.since-v.states[0].At/60))
			}
		}
	}
	votes, own = x.appendAccounts(votes, own)
	p := s.services.common.newest[x.commonKey(string(votes))]
	if p == nil || p.counted != x.counted || !slices.Equal(p.days, x.days) {
		p = &commonPast{service: *x, votes: string(votes), members: members, changes: changes, answered: answered, pasts: pasts}
		p.account = nameAccount{}
		p.states, p.endpoints = slices.Clip(x.states), nil // services that change append to a copy
		s.services.common.add(p)
	}
	p.references++
	return string(append(binary.AppendUvarint(make([]byte, 0, 64), uint64(p.number)), own...))
}

// decodeService returns the service that is stored as a text. It shares no memory that may change. The caller holds mu.
func (s *Store) decodeService(text string) *service {
	p := s.services.common.of(&text)
	x := p.service
	x.days = slices.Clone(p.days)
	if len(x.states) > 1 { // series.forget changes them
		x.states = slices.Clone(x.states)
	}
	votes := p.votes
	x.endpoints = make([]endpoint, readNumber(&votes))
	for i := range x.endpoints {
		e := &x.endpoints[i]
		_ = e.address.UnmarshalBinary([]byte(readText(&text, readNumber(&votes)))) // AppendBinary wrote it
		e.states = s.readSeries(&votes, &text)
		if readFlag(&votes) {
			e.answered = s.readSeries(&votes, &text)
		}
		n := readNumber(&votes)
		e.votes = make([]vote, 0, n)
		for range n {
			v := vote{vantage: s.vantages[readText(&votes, readNumber(&votes))], states: s.readSeries(&votes, &text)}
			v.took.now = rota.ProbeTime(readText(&text, 1)[0])
			if readText(&votes, 1)[0] == 1 {
				v.took.past = encodedTimes(readText(&text, readNumber(&text)))
			}
			if v.took.now != 0 || v.took.past != "" {
				v.took.since = v.states[0].At/60 + readNumber(&text)
			}
			if v.vantage != nil { // otherwise removeGone has removed it
				e.votes = append(e.votes, v)
			}
		}
	}
	x.readAccounts(&votes, &text)
	return &x
}

// appendSeries adds the beginning and the length of a short series to what services have in common, and the rest to the text of one.
func appendSeries(common, own []byte, s series) ([]byte, []byte) {
	return append(appendChange(common, s[0]), byte(len(s)-1)), appendLater(own, s)
}

// appendLater adds the changes after the first one, each with the time since the one before.
func appendLater(to []byte, s series) []byte {
	for i, c := range s[1:] {
		to = appendChange(to, change{c.At - s[i].At, c.State})
	}
	return to
}

// readSeries removes what appendSeries has written from the beginning of two texts. The caller holds mu.
func (s *Store) readSeries(common, own *string) series {
	out := s.begin(readChange(common))
	for range readText(common, 1)[0] {
		after, state := readChange(own)
		out = append(out, change{out[len(out)-1].At + after, state})
	}
	return out
}

func appendChange(to []byte, c change) []byte {
	return append(binary.AppendUvarint(to, uint64(c.At)), byte(c.State))
}

func readChange(from *string) (at uint32, state State) {
	return readNumber(from), State(readText(from, 1)[0])
}

// readNumber removes a number that binary.AppendUvarint has written from the beginning of a text.
func readNumber(from *string) uint32 {
	x, n := binary.Uvarint([]byte((*from)[:min(len(*from), binary.MaxVarintLen32)]))
	*from = (*from)[n:]
	return uint32(x)
}

// readText removes the beginning of a text and returns it.
func readText(from *string, length uint32) string {
	text := (*from)[:length]
	*from = (*from)[length:]
	return text
}
