package reportwire

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Format is a format of packed reports.
type Format int

// Formats of packed reports.
const (
	Plain   Format = 1 // for small tables, and for those that are too large for Compact
	Compact Format = 2 // for large tables; its size has a low limit, also if all targets fail
)

// A packed report is the text "rota", its format and fields. A field has a tag, a length and that many bytes. Tags ascend and are unique.
// Unknown tags are skipped, so later versions can add some. Fields with tags below fieldTable may differ in every report;
// the others have the same bytes if the opinions are the same.
//
// fieldTimes has a byte for each target of the table, in its order, with its ProbeTime. If moreTimes is added, a uvarint follows: how many
// further targets have the same. Targets at the end may be left out. A large table has fieldSomeTimes instead: two uvarints, the number of
// targets before a part of the table and the number in it, and then the times of this part. The other targets keep their last times.
//
// fieldStatus has two bits for each target of the table, in its order, beginning with the lowest bits of the first byte: 0 unknown, 1 up,
// 2 down, 3 draining. fieldReasons has pairs of class and reason, each as length and text.
// fieldDetails has an entry for each target that is not simply up, in ascending order. An entry is a uvarint: the number of targets skipped
// before it; a uvarint: twice the number of its reason
// (from 1; 0: none), plus one if a time follows; and the time of the opinion's last change as a varint: milliseconds since the
// time before it in the report (the first: since 1970). fieldWeights has the weights, in percent, of targets that are up, in ascending order:
// a uvarint, the number of targets skipped, and one byte.
//
// fieldCauses has one byte for each entry of fieldReasons: its rota.VoteCause.
//
// Compact has fieldGroups and fieldGroupNumbers instead of fieldStatus. fieldGroups has for each group of equal opinions three
// uvarints: status, weight and the number of the reason (0: none). fieldGroupNumbers has for each target of the table the number of its group, from 0, in as
// few bits as the last group needs, beginning with the lowest bits of the first byte. An entry in fieldDetails replaces the reason of the group,
// and one in fieldWeights its weight.
const (
	packMagic = "rota"

	fieldVantage      = 1 // text
	fieldIncarnation  = 2 // uvarint
	fieldSeq          = 3 // uvarint
	fieldSent         = 4 // varint: milliseconds since 1970
	fieldTimes        = 5
	fieldSomeTimes    = 6
	fieldLoads        = 7
	fieldStarting     = 8 // addresses of 16 bytes each; IPv4 addresses are mapped
	fieldTable        = 16
	fieldAbstain      = 17 // text
	fieldStatus       = 18
	fieldReasons      = 19
	fieldDetails      = 20
	fieldWeights      = 21
	fieldGroups       = 22
	fieldGroupNumbers = 23
	fieldCauses       = 24
	fieldEnd          = 127 // the last field, empty; without it the report is incomplete
)

// Bounds of packed reports.
const (
	MaxPacked      = 2<<20 + 4<<10 // bytes of a packed report
	MaxTargets     = 4 << 20       // targets in a packed report
	maxReasons     = 4 << 10       // different reasons in one report; further targets have only a status
	maxReasonBytes = 256 << 10
	maxDetails     = 700 << 10 // bytes
	maxWeights     = 256 << 10 // bytes; further weights are left out
	maxTimes       = 256 << 10 // bytes
	maxHeaderText  = 1 << 10   // largest name of a vantage, in bytes
	fieldOverhead  = 96        // bytes; enough for the tags and lengths of all fields, and for the numbers in the header
)

// Errors of packed reports.
var (
	ErrReport = errors.New("invalid report")
	ErrTable  = errors.New("the report is for an old list of targets: fetch the targets and send a new report")
)

// Pack encodes the report. It has the status of every target of the table, and the class, reason and time of those that
// are not simply up, as far as they fit. Opinions on targets outside the table are left out.
func (t *Table) Pack(r *rota.Report) []byte {
	if len(t.ids) > largeTable && len(t.ids) <= maxCompactTargets {
		return t.pack(r, Compact, compactLimit(len(t.ids)))
	}
	return t.pack(r, Plain, MaxPacked)
}

func (t *Table) pack(r *rota.Report, format Format, limit int) []byte {
	b := append(make([]byte, 0, 128+len(t.ids)/4), packMagic...)
	b = appendField(append(b, byte(format)), fieldVantage, []byte(r.Vantage))
	b = appendField(b, fieldIncarnation, binary.AppendUvarint(nil, r.Incarnation))
	b = appendField(b, fieldSeq, binary.AppendUvarint(nil, r.Seq))
	if !r.Sent.IsZero() {
		b = appendField(b, fieldSent, binary.AppendVarint(nil, r.Sent.UnixMilli()))
	}
	header := len(b) // the times and the loads are inserted here
	if len(r.Starting) > 0 {
		b = appendField(b, fieldStarting, packStarting(r.Starting))
	}
	b = appendField(b, fieldTable, t.mark[:])
	if r.Abstain != "" {
		b = appendField(b, fieldAbstain, []byte(text.CleanReason("%s", r.Abstain)))
	}
	var found int
	var causes []byte
	if format == Compact {
		// The room must not depend on the numbers in the header: equal opinions have equal bytes.
		b, causes, found = t.appendCompact(b, r, limit-len(r.Vantage)-(len(b)-header)-fieldOverhead)
	} else {
		b, causes, found = t.appendPlain(b, r)
	}
	if len(causes) > 0 {
		b = appendField(b, fieldCauses, causes)
	}
	b = appendField(b, fieldEnd, nil)
	sameTargets := found == len(t.ids) && found == len(r.Opinions)
	if tag, times := t.packTimes(r, sameTargets, limit-len(b)); len(times) > 0 {
		field := appendField(nil, tag, times)
		b, header = slices.Insert(b, header, field...), header+len(field)
	}
	if loads := t.packLoads(r.Loads, min(maxLoads, MaxPacked-len(b)-fieldOverhead)); len(loads) > 0 { // they take no room from opinions
		b = slices.Insert(b, header, appendField(nil, fieldLoads, loads)...)
	}
	return b
}

func appendField(b []byte, tag byte, payload []byte) []byte {
	return append(binary.AppendUvarint(append(b, tag), uint64(len(payload))), payload...)
}

// appendPlain adds the opinions in the format Plain. It also returns fieldCauses, and the number of targets with an opinion.
func (t *Table) appendPlain(b []byte, r *rota.Report) (_, causes []byte, found int) {
	status, weighted := make([]byte, (len(t.ids)+3)/4), false
	p := detailPacker{room: MaxPacked}
	t.eachOpinion(r, 0, len(t.ids), func(i, j int) {
		found++
		o := r.Opinions[j]
		if o.Status > rota.Draining {
			return
		}
		status[i/4] |= byte(o.Status) << (i % 4 * 2)
		weighted = weighted || o.Status == rota.Up && o.Weight != 0
		if hasDetails(o) {
			p.add(i, o)
		}
	})
	b = p.appendTo(appendField(b, fieldStatus, status))
	if weighted {
		if weights, _ := t.weights(r, min(maxWeights, MaxPacked-len(b)-len(p.causes)-fieldOverhead)); len(weights) > 0 {
			b = appendField(b, fieldWeights, weights)
		}
	}
	return b, p.causes, found
}

// weights packs the weights of targets that are up, in at most this many bytes, and reports whether all fit.
func (t *Table) weights(r *rota.Report, most int) (out []byte, all bool) {
	next, i := 0, 0
	for _, o := range r.Opinions {
		if o.Status != rota.Up || o.Weight == 0 {
			continue
		}
		for i < len(t.ids) && t.ids[i] < o.Target {
			i++
		}
		if i == len(t.ids) {
			break
		}
		if len(out) > most-binary.MaxVarintLen64-1 {
			return out, false
		}
		if t.ids[i] == o.Target {
			out = append(binary.AppendUvarint(out, uint64(i-next)), min(o.Weight, 100))
			next = i + 1
		}
	}
	return out, true
}

// reasonText is a class, a cause and a reason, which many targets may share.
type reasonText struct {
	class  rota.Class
	reason string
	cause  rota.VoteCause
}

func reasonOf(o *rota.Opinion) reasonText { return reasonText{o.Class, o.Reason, o.Cause} }

// cleaned returns the texts as a receiver accepts them.
func (w reasonText) cleaned() reasonText {
	return reasonText{knownClass(string(w.class)), text.CleanReason("%s", w.reason), w.cause}
}

// hasDetails reports whether a packed report has more to say than the status and the weight.
func hasDetails(o *rota.Opinion) bool { return !rota.PlainlyUp(o.Status, o.Class) && !o.NotProbed() }

// detailPacker makes fieldReasons, fieldCauses and fieldDetails.
type detailPacker struct {
	room          int                   // bytes for all three
	reasons       map[reasonText]uint64 // numbers, from 1
	text, details []byte
	causes        []byte
	next          int // the target after the last one with details
	since         int64
}

// maxDetail is the largest size of an entry of fieldDetails.
const maxDetail = 3 * binary.MaxVarintLen64

// free returns how many bytes are left if one more entry of fieldDetails is added.
func (p *detailPacker) free() int {
	return p.room - len(p.text) - len(p.causes) - len(p.details) - maxDetail
}

// add adds the details of the opinion on the target at position i, and reports whether they fit.
func (p *detailPacker) add(i int, o *rota.Opinion) bool {
	if p.free() < 0 || len(p.details) > maxDetails-maxDetail {
		return false
	}
	number, fits := p.reasonNumber(reasonOf(o).cleaned())
	if !fits {
		return false
	}
	head := 2 * number
	if !o.Since.IsZero() {
		head++
	}
	p.details = binary.AppendUvarint(p.details, uint64(i-p.next))
	p.details = binary.AppendUvarint(p.details, head)
	if head&1 == 1 {
		ms := o.Since.UnixMilli()
		p.details = binary.AppendVarint(p.details, ms-p.since)
		p.since = ms
	}
	p.next = i + 1
	return true
}

// reasonNumber returns the number of a reason, and false if there is no room for its text. If there are too many, it leaves out only the text.
func (p *detailPacker) reasonNumber(w reasonText) (number uint64, fits bool) {
	const lengths = 5 // bytes for the lengths of both texts, and for the cause
	switch number = p.reasons[w]; {
	case number != 0 || w == reasonText{}:
		return number, true
	case w.reason != "" && (len(p.reasons) >= maxReasons-64 || len(p.text) > maxReasonBytes-16<<10):
		return p.reasonNumber(reasonText{class: w.class, cause: w.cause})
	case len(p.reasons) == maxReasons:
		return 0, true
	case len(w.class)+len(w.reason)+lengths > p.free():
		return 0, false
	}
	for _, s := range []string{string(w.class), w.reason} {
		p.text = append(binary.AppendUvarint(p.text, uint64(len(s))), s...)
	}
	p.causes = append(p.causes, byte(w.cause))
	if p.reasons == nil {
		p.reasons = map[reasonText]uint64{}
	}
	number = uint64(len(p.reasons) + 1)
	p.reasons[w] = number
	return number, true
}

// appendTo adds the two fields, unless they are empty.
func (p *detailPacker) appendTo(b []byte) []byte {
	if len(p.text)+len(p.details) == 0 {
		return b
	}
	return appendField(appendField(b, fieldReasons, p.text), fieldDetails, p.details)
}

// eachOpinion calls visit for the targets of the table, from one position up to another, on which a report has an opinion. i is the position in the table, and j
// that in the report.
func (t *Table) eachOpinion(r *rota.Report, from, to int, visit func(i, j int)) {
	j := 0
	for i := from; i < to; i++ {
		for j < len(r.Opinions) && r.Opinions[j].Target < t.ids[i] {
			j++
		}
		if j < len(r.Opinions) && r.Opinions[j].Target == t.ids[i] {
			visit(i, j)
			j++
		}
	}
}
