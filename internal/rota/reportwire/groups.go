package reportwire

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// In the format Compact, each target has only the number of a group of equal opinions. Statuses and weights always fit, because decisions use them:
// weights have 20 steps (RoundWeight), so there are at most 24 groups for them, which need five bits for each target.
// If the details of all failures do not fit, frequent reasons get groups, too. Their targets then have no time of their own.
const (
	largeTable        = 24 << 10  // targets; reports on a smaller table may use all of MaxPacked for their reasons
	maxCompactTargets = 2_000_000 // with maxGroupBits for each, they still fit into MaxPacked
	maxGroupBits      = 8
	minReasonRoom     = 2 << 10 // bytes that are kept for the texts of groups
	maxGroupSize      = 4       // bytes of an entry of fieldGroups
	maxClassDetail    = 5       // bytes of an entry of fieldDetails without a time

	// A reason is frequent if more than 1/256 of the targets have it. The details of fewer targets need less room than a further bit for each target.
	frequentDivisor = 256
)

// compactLimit returns the largest size of a report in the format Compact: 64 KiB for up to 100,000 targets.
func compactLimit(targets int) int {
	return int(min(64<<10*int64(max(targets, 100_000))/100_000, MaxPacked))
}

// opinionGroup is what equal opinions have in common.
type opinionGroup struct {
	status rota.Status
	weight uint8
	why    reasonText
}

// groupPacker packs the opinions of one report.
type groupPacker struct {
	groups      []opinionGroup
	numbers     []uint8 // of the group of each target
	weights     []byte  // fieldWeights; empty: the groups have the weights
	withDetails []placedOpinion
	details     detailPacker
}

// placedOpinion is an opinion with the position of its target in the table.
type placedOpinion struct {
	place int
	*rota.Opinion
}

// appendCompact adds the opinions in the format Compact, in at most room bytes. Its results are those of appendPlain.
func (t *Table) appendCompact(b []byte, r *rota.Report, room int) (_, causes []byte, found int) {
	p := groupPacker{numbers: make([]uint8, len(t.ids))}
	found = p.groupByStatus(t, r)
	p.listWeightsIfSmaller(t, r)
	if !p.addAllDetails(room - maxPartOfTimes) {
		p.groupByReason(room)
	}
	var groups []byte
	for _, g := range p.groups {
		number, _ := p.details.reasonNumber(g.why) // addGroups has added it
		groups = binary.AppendUvarint(append(groups, byte(g.status), g.weight), number)
	}
	if b = p.details.appendTo(b); len(p.weights) > 0 {
		b = appendField(b, fieldWeights, p.weights)
	}
	b = appendField(b, fieldGroups, groups)
	b = appendField(b, fieldGroupNumbers, packBits(p.numbers, groupBits(len(p.groups))))
	return b, p.details.causes, found
}

// groupByStatus makes a group for each status and weight, and notes the opinions with details. It returns the number of targets with an opinion.
func (p *groupPacker) groupByStatus(t *Table, r *rota.Report) (found int) {
	var known [rota.Draining + 1][101]uint8 // by status and weight: the number of the group plus one
	numberOf := func(status rota.Status, weight uint8) uint8 {
		if known[status][weight] == 0 {
			p.groups = append(p.groups, opinionGroup{status: status, weight: weight})
			known[status][weight] = uint8(len(p.groups))
		}
		return known[status][weight] - 1
	}
	next := 0
	unknownUpTo := func(i int) {
		for ; next < i; next++ {
			p.numbers[next] = numberOf(rota.Unknown, 0)
		}
	}
	t.eachOpinion(r, 0, len(t.ids), func(i, j int) {
		found++
		o := r.Opinions[j]
		if o.Status > rota.Draining {
			return
		}
		unknownUpTo(i)
		weight := uint8(0)
		if o.Status == rota.Up {
			weight = min(o.Weight, 100)
		}
		p.numbers[i], next = numberOf(o.Status, weight), i+1
		if hasDetails(o) {
			p.withDetails = append(p.withDetails, placedOpinion{i, o})
		}
	})
	unknownUpTo(len(t.ids))
	return found
}

// listWeightsIfSmaller moves the weights from the groups to fieldWeights if that needs less room, as it does if few targets have one.
func (p *groupPacker) listWeightsIfSmaller(t *Table, r *rota.Report) {
	var statuses []opinionGroup
	renumbered := make([]uint8, len(p.groups))
	for i, g := range p.groups {
		g.weight = 0
		if !slices.Contains(statuses, g) {
			statuses = append(statuses, g)
		}
		renumbered[i] = uint8(slices.Index(statuses, g))
	}
	if len(statuses) == len(p.groups) {
		return
	}
	weights, all := t.weights(r, min(maxWeights, p.sizeOfGroups(len(p.groups))-p.sizeOfGroups(len(statuses))))
	if !all {
		return
	}
	p.groups, p.weights = statuses, weights
	for i, number := range p.numbers {
		p.numbers[i] = renumbered[number]
	}
}

// sizeOfGroups returns how many bytes fieldGroups and fieldGroupNumbers need at most for so many groups.
func (p *groupPacker) sizeOfGroups(groups int) int {
	return groups*maxGroupSize + (len(p.numbers)*groupBits(groups)+7)/8
}

// roomForDetails returns how much of room is left for details if there are so many groups.
func (p *groupPacker) roomForDetails(groups, room int) int {
	return room - p.sizeOfGroups(groups) - len(p.weights)
}

// addAllDetails adds the details of all opinions, and reports whether they fit.
func (p *groupPacker) addAllDetails(room int) bool {
	p.details = detailPacker{room: p.roomForDetails(len(p.groups), room)}
	for _, o := range p.withDetails {
		if !p.details.add(o.place, o.Opinion) {
			return false
		}
	}
	return true
}

// reasonCount counts the opinions that would be in a group.
type reasonCount struct {
	opinionGroup
	count   int
	ofClass *reasonCount // counts all with the same class and cause; nil: this one does
	largest int          // of a class: the count of its most frequent reason
	number  uint8        // of its group; 0: it has none
}

// groupByReason adds groups for the most frequent reasons and classes, and then the details of the other opinions as far as they fit.
func (p *groupPacker) groupByReason(room int) {
	countOf, frequent := p.countReasons()
	maxGroups := 1 << groupBits(len(p.groups))
	for maxGroups < 1<<maxGroupBits && p.roomForDetails(2*maxGroups, room) >= minReasonRoom {
		maxGroups *= 2
	}
	p.addGroups(frequent[:min(len(frequent), maxGroups-len(p.groups))], room)
	for i, o := range p.withDetails {
		c := countOf[i]
		if number := cmp.Or(c.number, c.ofClass.number); number != 0 {
			p.numbers[o.place] = number
		}
	}
	p.addRareDetails(countOf)
}

// addRareDetails adds the details of the opinions whose reason has no group, as far as they fit. It keeps room for each class that has no group either.
// Without the class, a vantage that cannot probe a target would seem not to have tried.
func (p *groupPacker) addRareDetails(countOf []*reasonCount) {
	needsClass := func(c *reasonCount) bool { return c.number == 0 && c.ofClass.number == 0 }
	kept := maxDetail // detailPacker.add needs this much free room for each entry
	for _, c := range countOf {
		if needsClass(c) {
			p.details.reasonNumber(c.ofClass.why.cleaned())
			kept += maxClassDetail
		}
	}
	room := p.details.room
	for i, o := range p.withDetails {
		c := countOf[i]
		if c.number != 0 {
			continue
		}
		if needsClass(c) {
			kept -= maxClassDetail
		}
		if p.details.room = room - kept; !p.details.add(o.place, o.Opinion) && needsClass(c) {
			p.details.room = room
			p.details.add(o.place, &rota.Opinion{Class: o.Class, Cause: o.Cause, Reason: rota.NotToldReason})
		}
	}
}

// countReasons returns the count of the reason of each of withDetails, and the frequent reasons and classes, the most frequent first.
func (p *groupPacker) countReasons() (countOf, frequent []*reasonCount) {
	byReason, byClass := map[opinionGroup]*reasonCount{}, map[opinionGroup]*reasonCount{}
	var all []*reasonCount // in the order of the targets, so that equal opinions have equal bytes
	countIn := func(m map[opinionGroup]*reasonCount, g opinionGroup) *reasonCount {
		c := m[g]
		if c == nil {
			c = &reasonCount{opinionGroup: g}
			m[g], all = c, append(all, c)
		}
		return c
	}
	countOf = make([]*reasonCount, len(p.withDetails))
	for i, o := range p.withDetails {
		g := p.groups[p.numbers[o.place]]
		g.why = reasonOf(o.Opinion)
		c := countIn(byReason, g)
		if c.ofClass == nil {
			g.why.reason = rota.NotToldReason
			c.ofClass = countIn(byClass, g)
		}
		c.count++
		c.ofClass.count++
		c.ofClass.largest = max(c.ofClass.largest, c.count)
		countOf[i] = c
	}
	maxRare := len(p.numbers) / frequentDivisor
	// A class needs a group only for the opinions that do not have its most frequent reason.
	members := func(c *reasonCount) int { return c.count - c.largest }
	frequent = slices.DeleteFunc(all, func(c *reasonCount) bool { return members(c) <= maxRare })
	slices.SortStableFunc(frequent, func(a, b *reasonCount) int { return cmp.Compare(members(b), members(a)) })
	return countOf, frequent
}

// addGroups adds a group for each of these reasons whose text fits.
func (p *groupPacker) addGroups(reasons []*reasonCount, room int) {
	p.details = detailPacker{room: p.roomForDetails(len(p.groups)+len(reasons), room)}
	for _, c := range reasons {
		c.why = c.why.cleaned()
		if number, _ := p.details.reasonNumber(c.why); number != 0 {
			c.number = uint8(len(p.groups))
			p.groups = append(p.groups, c.opinionGroup)
		}
	}
}

// groupBits returns how many bits the number of a group has if there are so many groups.
func groupBits(groups int) int { return bits.Len(uint(groups - 1)) }

// packBits returns the lowest width bits of each number, one after the other.
func packBits(numbers []uint8, width int) []byte {
	out := make([]byte, 0, (len(numbers)*width+7)/8)
	pending, count := uint(0), 0
	for _, n := range numbers {
		pending |= uint(n) << count
		if count += width; count >= 8 {
			out, pending, count = append(out, byte(pending)), pending>>8, count-8
		}
	}
	if count > 0 {
		out = append(out, byte(pending))
	}
	return out
}

// unpackBits returns n numbers from the result of packBits.
func unpackBits(b []byte, width, n int) []uint8 {
	out := make([]uint8, n)
	pending, count := uint(0), 0
	for i := range out {
		if count < width {
			b, pending, count = b[1:], pending|uint(b[0])<<count, count+8
		}
		out[i], pending, count = uint8(pending&(1<<width-1)), pending>>width, count-width
	}
	return out
}

// receivedGroup is a group in a report: the status of its targets, and what else is said about each.
type receivedGroup struct {
	status rota.Status
	detail detail
}

func (g *receivedGroup) hasDetail() bool { return g.detail.told || g.detail.weight != 0 }

// readGroupList returns the entries of fieldGroups.
func (p *packed) readGroupList(reasons []reasonText) ([]receivedGroup, error) {
	var groups []receivedGroup
	for rest := p.groups; len(rest) > 0; {
		var values [3]uint64
		for i := range values {
			var n int
			if values[i], n = binary.Uvarint(rest); n <= 0 {
				return nil, fmt.Errorf("%w: group %d is incomplete", ErrReport, len(groups))
			}
			rest = rest[n:]
		}
		status, weight, reason := values[0], values[1], values[2]
		if status > uint64(rota.Draining) || weight > 100 || reason >= uint64(len(reasons)) {
			return nil, fmt.Errorf("%w: group %d has an unknown status, weight or reason", ErrReport, len(groups))
		}
		if len(groups) == 1<<maxGroupBits {
			return nil, fmt.Errorf("%w: more than %d groups", ErrReport, len(groups))
		}
		groups = append(groups, receivedGroup{rota.Status(status), detail{told: reason != 0, ofGroup: reason != 0, why: reasons[reason], weight: uint8(weight)}})
	}
	return groups, nil
}

// readGroups returns the statuses in the form of fieldStatus, and the details of all targets. own has the entries of fieldDetails.
func (p *packed) readGroups(targets int, reasons []reasonText, own []detail) (status []byte, details []detail, err error) {
	groups, err := p.readGroupList(reasons)
	if err != nil {
		return nil, nil, err
	}
	width := groupBits(len(groups))
	if len(groups) == 0 || len(p.groupNumbers) != (targets*width+7)/8 {
		return nil, nil, fmt.Errorf("%w: %d bytes of numbers for %d targets in %d groups", ErrReport, len(p.groupNumbers), targets, len(groups))
	}
	numbers := unpackBits(p.groupNumbers, width, targets)
	count := len(own)
	for i, number := range numbers {
		if int(number) >= len(groups) {
			return nil, nil, fmt.Errorf("%w: target %d is in group %d of %d", ErrReport, i, number, len(groups))
		}
		if groups[number].hasDetail() {
			count++
		}
	}
	status, details = make([]byte, (targets+3)/4), make([]detail, 0, count)
	for i, number := range numbers {
		g := &groups[number]
		status[i/4] |= byte(g.status) << (i % 4 * 2)
		switch {
		case len(own) > 0 && own[0].place == i:
			own[0].weight = g.detail.weight
			details, own = append(details, own[0]), own[1:]
		case g.hasDetail():
			g.detail.place = i
			details = append(details, g.detail)
		}
	}
	return status, details, nil
}
