package rota

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A packed report is the text "rota", a version and fields. A field has a tag, a length and that many bytes. Tags ascend and are unique.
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
const (
	packMagic   = "rota"
	packVersion = 1

	fieldVantage     = 1 // text
	fieldIncarnation = 2 // uvarint
	fieldSeq         = 3 // uvarint
	fieldSent        = 4 // varint: milliseconds since 1970
	fieldTimes       = 5
	fieldSomeTimes   = 6
	fieldTable       = 16
	fieldAbstain     = 17 // text
	fieldStatus      = 18
	fieldReasons     = 19
	fieldDetails     = 20
	fieldWeights     = 21
	fieldEnd         = 127 // the last field, empty; without it the report is incomplete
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
)

// Errors of packed reports.
var (
	ErrReport = errors.New("invalid report")
	ErrTable  = errors.New("the report is for an old list of targets: fetch the targets and send a new report")
)

const (
	notProbed  = "not probed yet"
	notTold    = "too many targets have different problems to report every reason"
	msPerDay   = 24 * 60 * 60 * 1000
	latestTime = 2_900_000 * msPerDay // before the year 10000, which JSON cannot have
)

// Pack encodes the report. It has the status of every target of the table, and the class, reason and time of those that are not simply up, as
// far as they fit into MaxPacked. Opinions on targets outside the table are left out.
func (t *Table) Pack(r *Report) []byte {
	b := append(make([]byte, 0, 128+len(t.ids)/4), packMagic...)
	b = append(b, packVersion)
	field := func(tag byte, payload []byte) {
		b = append(binary.AppendUvarint(append(b, tag), uint64(len(payload))), payload...)
	}
	field(fieldVantage, []byte(r.Vantage))
	field(fieldIncarnation, binary.AppendUvarint(nil, r.Incarnation))
	field(fieldSeq, binary.AppendUvarint(nil, r.Seq))
	if !r.Sent.IsZero() {
		field(fieldSent, binary.AppendVarint(nil, r.Sent.UnixMilli()))
	}
	header := len(b)
	field(fieldTable, t.mark[:])
	if r.Abstain != "" {
		field(fieldAbstain, []byte(CleanReason("%s", r.Abstain)))
	}
	p := packer{status: make([]byte, (len(t.ids)+3)/4)}
	found := 0
	t.eachOpinion(r, 0, len(t.ids), func(i, j int) {
		p.add(i, r.Opinions[j])
		found++
	})
	sameTargets := found == len(t.ids) && found == len(r.Opinions)
	field(fieldStatus, p.status)
	if len(p.details) > 0 {
		field(fieldReasons, p.text)
		field(fieldDetails, p.details)
	}
	if p.weighted {
		if weights := t.weights(r, min(maxWeights, MaxPacked-len(b)-64)); len(weights) > 0 {
			field(fieldWeights, weights)
		}
	}
	field(fieldEnd, nil)
	if tag, times := t.packTimes(r, sameTargets); len(times) > 0 && len(times) < MaxPacked-len(b)-64 {
		b = slices.Insert(b, header, append(binary.AppendUvarint([]byte{tag}, uint64(len(times))), times...)...)
	}
	return b
}

// weights packs the weights of targets that are up, in at most this many bytes.
func (t *Table) weights(r *Report, most int) []byte {
	var out []byte
	next, i := 0, 0
	for _, o := range r.Opinions {
		if o.Status != Up || o.Weight == 0 {
			continue
		}
		for i < len(t.ids) && t.ids[i] < o.Target {
			i++
		}
		if i == len(t.ids) || len(out) > most-binary.MaxVarintLen64-1 {
			break
		}
		if t.ids[i] == o.Target {
			out = append(binary.AppendUvarint(out, uint64(i-next)), min(o.Weight, 100))
			next = i + 1
		}
	}
	return out
}

// reasonText is a class and a reason, which many targets may share.
type reasonText struct {
	class  Class
	reason string
}

type packer struct {
	status        []byte
	reasons       map[reasonText]uint64 // numbers, from 1
	text, details []byte
	next          int  // the target after the last one with details
	weighted      bool // a target that is up has a weight
	since         int64
}

func (p *packer) add(i int, o *Opinion) {
	if o.Status > Draining {
		return
	}
	p.status[i/4] |= byte(o.Status) << (i % 4 * 2)
	p.weighted = p.weighted || o.Status == Up && o.Weight != 0
	if plainlyUp(o.Status, o.Class) || o.NotProbed() || len(p.details) > maxDetails-3*binary.MaxVarintLen64 {
		return
	}
	head := 2 * p.reasonPlace(reasonText{knownClass(string(o.Class)), clean(o.Reason, "", MaxReason, replace)})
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
}

// reasonPlace returns the number of a reason. If there are too many, it uses the class without the reason.
func (p *packer) reasonPlace(w reasonText) uint64 {
	if w == (reasonText{}) {
		return 0
	}
	if at := p.reasons[w]; at != 0 {
		return at
	}
	if w.reason != "" && (len(p.reasons) >= maxReasons-64 || len(p.text) > maxReasonBytes-16<<10) {
		return p.reasonPlace(reasonText{class: w.class})
	}
	if len(p.reasons) == maxReasons {
		return 0
	}
	for _, s := range []string{string(w.class), w.reason} {
		p.text = append(binary.AppendUvarint(p.text, uint64(len(s))), s...)
	}
	if p.reasons == nil {
		p.reasons = map[reasonText]uint64{}
	}
	at := uint64(len(p.reasons) + 1)
	p.reasons[w] = at
	return at
}

// ReportHeader is the beginning of a packed report.
type ReportHeader struct {
	Vantage     string
	Incarnation uint64
	Seq         uint64
	Sent        time.Time // by the clock of the vantage; zero: unknown
	Table       Fingerprint
}

// packed is a packed report split into its fields. Its slices point into the report.
type packed struct {
	ReportHeader
	times   []byte
	some    bool   // times is fieldSomeTimes
	body    []byte // the fields that are equal if the opinions are equal
	abstain string
	status  []byte
	words   []byte
	details []byte
	weights []byte
}

// ReadReportHeader reads the beginning of a packed report. Its errors wrap ErrReport.
func ReadReportHeader(b []byte) (ReportHeader, error) {
	p, err := parsePacked(b)
	return p.ReportHeader, err
}

func parsePacked(b []byte) (p packed, err error) {
	bad := func(format string, args ...any) (packed, error) {
		return packed{}, fmt.Errorf("%w: %s", ErrReport, fmt.Sprintf(format, args...))
	}
	switch {
	case len(b) > MaxPacked:
		return bad("%d bytes, which is more than %d", len(b), MaxPacked)
	case len(b) <= len(packMagic) || string(b[:len(packMagic)]) != packMagic:
		return bad("it does not begin with %q", packMagic)
	case b[len(packMagic)] != packVersion:
		return bad("it has format %d, and this version of rota reads format %d: upgrade the older node or agent", b[len(packMagic)], packVersion)
	}
	last, seen := byte(0), 0
	for rest := b[len(packMagic)+1:]; len(rest) > 0; {
		tag := rest[0]
		size, n := binary.Uvarint(rest[1:])
		if tag <= last || n <= 0 || size > uint64(len(rest)-1-n) {
			return bad("the field after %d is incomplete, out of order or a duplicate", last)
		}
		if last < fieldTable && tag >= fieldTable {
			p.body = rest
		}
		last = tag
		payload := rest[1+n : 1+n+int(size)]
		rest = rest[1+n+int(size):]
		whole := true
		switch tag {
		case fieldVantage:
			p.Vantage, whole = string(payload), len(payload) > 0 && len(payload) <= maxHeaderText
		case fieldIncarnation:
			p.Incarnation, whole = uvarint(payload)
		case fieldSeq:
			p.Seq, whole = uvarint(payload)
		case fieldSent:
			var ms int64
			ms, n = binary.Varint(payload)
			p.Sent, whole = timeOf(ms), n == len(payload)
		case fieldTimes, fieldSomeTimes:
			p.times, p.some, whole = payload, tag == fieldSomeTimes, len(payload) <= maxTimes
		case fieldTable:
			whole = len(payload) == copy(p.Table[:], payload) && len(payload) == len(p.Table)
		case fieldAbstain:
			p.abstain, whole = string(payload), len(payload) <= maxHeaderText
		case fieldStatus:
			p.status = payload
		case fieldReasons:
			p.words, whole = payload, len(payload) <= maxReasonBytes
		case fieldDetails:
			p.details, whole = payload, len(payload) <= maxDetails
		case fieldWeights:
			p.weights, whole = payload, len(payload) <= maxWeights
		default:
			continue
		}
		if !whole {
			return bad("field %d is invalid", tag)
		}
		seen |= 1 << tag
	}
	const needed = 1<<fieldVantage | 1<<fieldSeq | 1<<fieldTable | 1<<fieldStatus
	if last != fieldEnd {
		return bad("it is incomplete")
	}
	if seen&needed != needed {
		return bad("it has no vantage, number, targets or statuses")
	}
	return p, nil
}

func uvarint(b []byte) (uint64, bool) {
	v, n := binary.Uvarint(b)
	return v, n > 0 && n == len(b)
}

// timeOf returns the time that many milliseconds after 1970, or the zero time if it is out of range.
func timeOf(ms int64) time.Time {
	if ms <= 0 || ms >= latestTime {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// detail is what a report says about one target besides its status.
type detail struct {
	place  int
	told   bool // the report has reason and since
	word   reasonText
	since  time.Time
	weight uint8
}

// read returns the details and weights of all targets, in their order, or an error if one is invalid.
func (p *packed) read(targets int) ([]detail, error) {
	out, err := p.readDetails(targets)
	if err != nil || len(p.weights) == 0 {
		return out, err
	}
	weights, err := p.readWeights(targets)
	if err != nil {
		return nil, err
	}
	both := make([]detail, 0, len(out)+len(weights))
	for len(out) > 0 || len(weights) > 0 {
		switch {
		case len(weights) == 0 || len(out) > 0 && out[0].place < weights[0].place:
			both, out = append(both, out[0]), out[1:]
		case len(out) == 0 || weights[0].place < out[0].place:
			both, weights = append(both, weights[0]), weights[1:]
		default:
			out[0].weight = weights[0].weight
			both, out, weights = append(both, out[0]), out[1:], weights[1:]
		}
	}
	return both, nil
}

// readWeights returns the weights. Values that are not a percentage may come from a later version, and are ignored.
func (p *packed) readWeights(targets int) ([]detail, error) {
	out := make([]detail, 0, min(targets, len(p.weights)/2))
	place := -1
	for rest := p.weights; len(rest) > 0; {
		skip, n := binary.Uvarint(rest)
		if n <= 0 || skip >= uint64(targets-place-1) || len(rest) == n {
			return nil, fmt.Errorf("%w: a weight after target %d is incomplete or beyond the %d targets", ErrReport, place, targets)
		}
		place += int(skip) + 1
		if w := rest[n]; w <= 100 {
			out = append(out, detail{place: place, weight: w})
		}
		rest = rest[n+1:]
	}
	return out, nil
}

// readDetails returns the classes, reasons and times.
func (p *packed) readDetails(targets int) ([]detail, error) {
	words := []reasonText{{}}
	for rest := p.words; len(rest) > 0; {
		var texts [2]string
		for i := range texts {
			size, n := binary.Uvarint(rest)
			if n <= 0 || size > uint64(len(rest)-n) {
				return nil, fmt.Errorf("%w: reason %d is incomplete", ErrReport, len(words))
			}
			texts[i] = string(rest[n : n+int(size)])
			rest = rest[n+int(size):]
		}
		if len(words) > maxReasons {
			return nil, fmt.Errorf("%w: more than %d reasons", ErrReport, maxReasons)
		}
		words = append(words, reasonText{knownClass(texts[0]), CleanReason("%s", texts[1])})
	}
	var out []detail
	place, since := -1, int64(0)
	for rest := p.details; len(rest) > 0; {
		skip, n := binary.Uvarint(rest)
		if n <= 0 || skip >= uint64(targets-place-1) {
			return nil, fmt.Errorf("%w: a detail after target %d is incomplete or beyond the %d targets", ErrReport, place, targets)
		}
		head, m := binary.Uvarint(rest[n:])
		if m <= 0 || head/2 >= uint64(len(words)) {
			return nil, fmt.Errorf("%w: a detail after target %d is incomplete or has an unknown reason", ErrReport, place)
		}
		rest = rest[n+m:]
		place += int(skip) + 1
		d := detail{place: place, told: true, word: words[head/2]}
		if head&1 == 1 {
			ms, n := binary.Varint(rest)
			if n <= 0 {
				return nil, fmt.Errorf("%w: the time of target %d is incomplete", ErrReport, place)
			}
			rest = rest[n:]
			since += ms // may overflow if the sender is malicious, which does no harm
			d.since = timeOf(since)
		}
		if out == nil {
			out = make([]detail, 0, min(targets, 1+len(p.details)/2))
		}
		out = append(out, d)
	}
	return out, nil
}

// Unpacker reads the packed reports of one vantage. It compares each with the one before: unchanged opinions keep their pointers, and if none
// has changed it only compares their bytes. The zero value is ready to use.
type Unpacker struct {
	table   *Table
	body    []byte // of the last report
	status  []byte // inside body
	details []detail
	last    *Report
}

// Last returns the last report, or nil.
func (u *Unpacker) Last() *Report { return u.last }

// Unpack reads a packed report that was received at a time. The result has an opinion on every target of the table. Unknown classes become
// ClassNone. The report does not say since when a target is up; if it was down or draining in the report before, this is the time at. Errors
// wrap ErrReport, or are ErrTable if the report is for another table. After an error the next report is compared with the last valid one.
func (u *Unpacker) Unpack(t *Table, b []byte, at time.Time) (*Report, error) {
	p, err := parsePacked(b)
	if err != nil {
		return nil, err
	}
	if p.Table != t.mark {
		return nil, ErrTable
	}
	r := &Report{Vantage: p.Vantage, Incarnation: p.Incarnation, Seq: p.Seq, Sent: p.Sent, At: at}
	n := len(t.ids)
	if r.Times, err = p.readTimes(n, u.lastTimes(t, at)); err != nil {
		return nil, err
	}
	if u.last != nil && string(p.body) == string(u.body) {
		r.Abstain, r.Opinions = u.last.Abstain, u.last.Opinions
		u.last = r
		return r, nil
	}
	if len(p.status) != (n+3)/4 || n%4 != 0 && p.status[n/4]>>(n%4*2) != 0 {
		return nil, fmt.Errorf("%w: %d bytes of statuses for %d targets", ErrReport, len(p.status), n)
	}
	details, err := p.read(n)
	if err != nil {
		return nil, err
	}
	r.Abstain = CleanReason("%s", p.abstain)
	u.opine(r, t, &p, details)
	u.table, u.details, u.last = t, details, r
	u.body = slices.Clone(p.body)
	u.status = statusIn(u.body)
	return r, nil
}

// statusIn returns the statuses in a valid body.
func statusIn(body []byte) []byte {
	for {
		size, n := binary.Uvarint(body[1:])
		if body[0] == fieldStatus {
			return body[1+n : 1+n+int(size)]
		}
		body = body[1+n+int(size):]
	}
}

// opine sets the opinions of r.
func (u *Unpacker) opine(r *Report, t *Table, p *packed, details []detail) {
	at, plain := r.At.UTC().Round(0), t.plain()
	renew := func(i int, d *detail) {
		s := Status(p.status[i/4] >> (i % 4 * 2) & 3)
		r.Opinions[i] = updatedOpinion(r.Opinions[i], &plain[i], s, d, at)
	}
	if u.last == nil || u.table.mark != t.mark {
		r.Opinions = make([]*Opinion, len(t.ids))
		if u.last != nil {
			t.eachOpinion(u.last, 0, len(t.ids), func(i, j int) { r.Opinions[i] = u.last.Opinions[j] })
		}
		k := 0
		for i := range r.Opinions {
			var d *detail
			if k < len(details) && details[k].place == i {
				d = &details[k]
				k++
			}
			renew(i, d)
		}
		return
	}
	r.Opinions = slices.Clone(u.last.Opinions)
	at8 := func(b []byte, i int) uint64 { return binary.LittleEndian.Uint64(b[i:]) }
	k := 0
	byteMoved := func(i int) {
		if p.status[i] == u.status[i] {
			return
		}
		for j := 4 * i; j < min(4*i+4, len(t.ids)); j++ {
			for k < len(details) && details[k].place < j {
				k++
			}
			if k < len(details) && details[k].place == j {
				renew(j, &details[k])
			} else {
				renew(j, nil)
			}
		}
	}
	i := 0
	for ; i+8 <= len(p.status); i += 8 {
		if at8(p.status, i) != at8(u.status, i) {
			for j := i; j < i+8; j++ {
				byteMoved(j)
			}
		}
	}
	for ; i < len(p.status); i++ {
		byteMoved(i)
	}
	// Targets with details in this report or the one before.
	x, y := u.details, details
	for len(x) > 0 || len(y) > 0 {
		switch {
		case len(y) == 0 || len(x) > 0 && x[0].place < y[0].place:
			renew(x[0].place, nil)
			x = x[1:]
		case len(x) == 0 || y[0].place < x[0].place:
			renew(y[0].place, &y[0])
			y = y[1:]
		default:
			if x[0] != y[0] {
				renew(y[0].place, &y[0])
			}
			x, y = x[1:], y[1:]
		}
	}
}

// plainlyUp reports whether a target is up and nothing else is to be said. A packed report has neither the reason of such an opinion nor its time.
func plainlyUp(s Status, c Class) bool {
	return s == Up && (c == ClassOK || c == ClassNone)
}

// eachOpinion calls visit for the targets of the table, from one position up to another, on which a report has an opinion. i is the position in the table, and j
// that in the report.
func (t *Table) eachOpinion(r *Report, from, to int, visit func(i, j int)) {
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

// updatedOpinion returns the opinion for a status and its detail. If nothing has changed, it returns the old pointer.
func updatedOpinion(was, plain *Opinion, s Status, d *detail, at time.Time) *Opinion {
	next := Opinion{Target: plain.Target, Status: s}
	if d != nil && s == Up {
		next.Weight = d.weight
	}
	switch {
	case d != nil && d.told:
		next.Class, next.Reason, next.Since = d.word.class, d.word.reason, d.since
	case s == Up:
		next.Class = ClassOK
		if was != nil && was.Status == Up {
			next.Since = was.Since
		} else if was != nil && (was.Status == Down || was.Status == Draining) {
			next.Since = at
		}
		if next.Since.IsZero() && next.Weight == 0 {
			return plain
		}
	case s == Unknown:
		next.Reason = notProbed
	default:
		next.Reason, next.Since = notTold, at
		if was != nil && was.Status == s {
			next.Since = was.Since
		}
	}
	if was != nil && *was == next {
		return was
	}
	kept := next // only the returned value goes to the heap
	return &kept
}

// knownClass returns the class with this name, or ClassNone if this version does not know it.
func knownClass(s string) Class {
	if i := slices.Index(classes, Class(s)); i >= 0 {
		return classes[i]
	}
	return ClassNone
}

// classes lists all classes of this version.
var classes = []Class{
	ClassNone, ClassOK, ClassTimeout, ClassRefused, ClassReset, ClassUnreachable, ClassTLS, ClassCertificate, ClassStatus, ClassHeader,
	ClassBody, ClassRedirect, ClassProtocol, ClassLoss, ClassThreshold, ClassPermission, ClassResource, ClassUnroutable, ClassCancelled,
	ClassDNS, ClassExit, ClassSaid, ClassExporter, ClassStale,
}
