package reportwire

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Header is the beginning of a packed report.
type Header struct {
	Vantage     string
	Incarnation uint64
	Seq         uint64
	Sent        time.Time // by the clock of the vantage; zero: unknown
	Table       Fingerprint
}

// packed is a packed report split into its fields. Its slices point into the report.
type packed struct {
	Header
	format  Format
	times   []byte
	some    bool // times is fieldSomeTimes
	loads   []byte
	body    []byte // the fields that are equal if the opinions are equal
	abstain string
	status  []byte
	reasons []byte
	causes  []byte
	details []byte
	weights []byte

	groups, groupNumbers []byte
	starting             []netip.Addr
}

// ReadHeader reads the beginning of a packed report. Its errors wrap ErrReport.
func ReadHeader(b []byte) (Header, error) {
	p, err := parsePacked(b)
	return p.Header, err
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
	}
	needed := 1<<fieldVantage | 1<<fieldSeq | 1<<fieldTable
	switch p.format = Format(b[len(packMagic)]); p.format {
	case Plain:
		needed |= 1 << fieldStatus
	case Compact:
		needed |= 1<<fieldGroups | 1<<fieldGroupNumbers
	default:
		return bad("it has format %d, and this version of rota reads formats 1 to %d: upgrade the older node or agent", p.format, Compact)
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
			p.Sent, whole = rota.TimeOfMillis(ms), n == len(payload)
		case fieldTimes, fieldSomeTimes:
			p.times, p.some, whole = payload, tag == fieldSomeTimes, len(payload) <= maxTimes
		case fieldLoads:
			p.loads, whole = payload, len(payload) <= maxLoads
		case fieldStarting:
			p.starting, whole = readStarting(payload)
		case fieldTable:
			whole = len(payload) == copy(p.Table[:], payload) && len(payload) == len(p.Table)
		case fieldAbstain:
			p.abstain, whole = string(payload), len(payload) <= maxHeaderText
		case fieldStatus:
			p.status = payload
		case fieldReasons:
			p.reasons, whole = payload, len(payload) <= maxReasonBytes
		case fieldCauses:
			p.causes = payload
		case fieldDetails:
			p.details, whole = payload, len(payload) <= maxDetails
		case fieldWeights:
			p.weights, whole = payload, len(payload) <= maxWeights
		case fieldGroups:
			p.groups = payload
		case fieldGroupNumbers:
			p.groupNumbers = payload
		default:
			continue
		}
		if !whole {
			return bad("field %d is invalid", tag)
		}
		seen |= 1 << tag
	}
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

// detail is what a report says about one target besides its status.
type detail struct {
	place   int
	why     reasonText
	since   time.Time
	told    bool // the report has class and reason
	ofGroup bool // these are those of a group, which has no time
	weight  uint8
}

// read returns the statuses of all targets in the form of fieldStatus, and their details and weights in their order, or an error if one is invalid.
func (p *packed) read(targets int) (status []byte, details []detail, err error) {
	reasons, err := p.readReasons()
	if err != nil {
		return nil, nil, err
	}
	if details, err = p.readDetails(targets, reasons); err != nil {
		return nil, nil, err
	}
	if p.format == Compact {
		status, details, err = p.readGroups(targets, reasons, details)
	} else {
		status, err = p.readStatus(targets)
	}
	if err != nil {
		return nil, nil, err
	}
	details, err = p.addWeights(targets, details)
	return status, details, err
}

// readStatus returns a copy of fieldStatus.
func (p *packed) readStatus(targets int) ([]byte, error) {
	if len(p.status) != (targets+3)/4 || targets%4 != 0 && p.status[targets/4]>>(targets%4*2) != 0 {
		return nil, fmt.Errorf("%w: %d bytes of statuses for %d targets", ErrReport, len(p.status), targets)
	}
	return slices.Clone(p.status), nil
}

// addWeights returns the details together with the weights.
func (p *packed) addWeights(targets int, out []detail) ([]detail, error) {
	if len(p.weights) == 0 {
		return out, nil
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

// readReasons returns the reasons by their numbers.
func (p *packed) readReasons() ([]reasonText, error) {
	reasons := []reasonText{{}}
	for rest := p.reasons; len(rest) > 0; {
		var texts [2]string
		for i := range texts {
			size, n := binary.Uvarint(rest)
			if n <= 0 || size > uint64(len(rest)-n) {
				return nil, fmt.Errorf("%w: reason %d is incomplete", ErrReport, len(reasons))
			}
			texts[i] = string(rest[n : n+int(size)])
			rest = rest[n+int(size):]
		}
		if len(reasons) > maxReasons {
			return nil, fmt.Errorf("%w: more than %d reasons", ErrReport, maxReasons)
		}
		w := reasonText{class: rota.Class(texts[0]), reason: texts[1]}.cleaned()
		if position := len(reasons) - 1; position < len(p.causes) { // a refusal would lose the failure with the report
			w.cause = rota.VoteCause(p.causes[position])
		}
		w.reason = text.HideVariables(w.reason) // the vantage may not know the variables of this node
		reasons = append(reasons, w)
	}
	return reasons, nil
}

// readDetails returns the classes, reasons and times.
func (p *packed) readDetails(targets int, reasons []reasonText) ([]detail, error) {
	var out []detail
	place, since := -1, int64(0)
	for rest := p.details; len(rest) > 0; {
		skip, n := binary.Uvarint(rest)
		if n <= 0 || skip >= uint64(targets-place-1) {
			return nil, fmt.Errorf("%w: a detail after target %d is incomplete or beyond the %d targets", ErrReport, place, targets)
		}
		head, m := binary.Uvarint(rest[n:])
		if m <= 0 || head/2 >= uint64(len(reasons)) {
			return nil, fmt.Errorf("%w: a detail after target %d is incomplete or has an unknown reason", ErrReport, place)
		}
		rest = rest[n+m:]
		place += int(skip) + 1
		d := detail{place: place, told: true, why: reasons[head/2]}
		if head&1 == 1 {
			ms, n := binary.Varint(rest)
			if n <= 0 {
				return nil, fmt.Errorf("%w: the time of target %d is incomplete", ErrReport, place)
			}
			rest = rest[n:]
			since += ms // may overflow if the sender is malicious, which does no harm
			d.since = rota.TimeOfMillis(since)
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
	format  Format
	body    []byte // of the last report
	status  []byte // as in fieldStatus
	details []detail
	last    *rota.Report
}

// Last returns the last report, or nil.
func (u *Unpacker) Last() *rota.Report { return u.last }

// Unpack reads a packed report that was received at a time. The result has an opinion on every target of the table. Unknown classes become
// ClassNone. The report does not say since when a target is up, nor since when a target of a group has its status. If the status has changed since the
// report before, this is the time at. Errors wrap ErrReport, or are ErrTable if the report is for another table. After an error the next report is compared with the last valid one.
func (u *Unpacker) Unpack(t *Table, b []byte, at time.Time) (*rota.Report, error) {
	p, err := parsePacked(b)
	if err != nil {
		return nil, err
	}
	if p.Table != t.mark {
		return nil, ErrTable
	}
	r := &rota.Report{Vantage: p.Vantage, Incarnation: p.Incarnation, Seq: p.Seq, Sent: p.Sent, At: at, Starting: p.starting}
	n := len(t.ids)
	if r.Times, err = p.readTimes(n, u.lastTimes(t, at)); err != nil {
		return nil, err
	}
	if r.Loads, err = t.readLoads(p.loads); err != nil {
		return nil, err
	}
	if u.last != nil && p.format == u.format && string(p.body) == string(u.body) {
		r.Abstain, r.Opinions = u.last.Abstain, u.last.Opinions
		u.last = r
		return r, nil
	}
	status, details, err := p.read(n)
	if err != nil {
		return nil, err
	}
	r.Abstain = text.CleanReason("%s", p.abstain)
	u.opine(r, t, status, details)
	*u = Unpacker{table: t, format: p.format, body: slices.Clone(p.body), status: status, details: details, last: r}
	return r, nil
}

// opine sets the opinions of r.
func (u *Unpacker) opine(r *rota.Report, t *Table, status []byte, details []detail) {
	at, plain := r.At.UTC().Round(0), t.plain
	renew := func(i int, d *detail) {
		s := rota.Status(status[i/4] >> (i % 4 * 2) & 3)
		r.Opinions[i] = updatedOpinion(r.Opinions[i], &plain[i], s, d, at)
	}
	if u.last == nil || u.table.mark != t.mark {
		r.Opinions = make([]*rota.Opinion, len(t.ids))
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
		if status[i] == u.status[i] {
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
	for ; i+8 <= len(status); i += 8 {
		if at8(status, i) != at8(u.status, i) {
			for j := i; j < i+8; j++ {
				byteMoved(j)
			}
		}
	}
	for ; i < len(status); i++ {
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

// updatedOpinion returns the opinion for a status and its detail. If nothing has changed, it returns the old pointer.
func updatedOpinion(was, plain *rota.Opinion, s rota.Status, d *detail, at time.Time) *rota.Opinion {
	next := rota.Opinion{Target: plain.Target, Status: s}
	if d != nil && s == rota.Up {
		next.Weight = d.weight
	}
	switch {
	case d != nil && d.told:
		next.Class, next.Cause, next.Reason, next.Since = d.why.class, d.why.cause, d.why.reason, d.since
		if d.ofGroup {
			next.Since = seenSince(was, s, at)
		}
	case s == rota.Up:
		next.Class, next.Since = rota.ClassOK, seenSince(was, s, at)
		if next.Since.IsZero() && next.Weight == 0 {
			return plain
		}
	case s == rota.Unknown:
		next.Cause, next.Reason = rota.CauseNotProbed, rota.NotProbedReason
	default:
		next.Reason, next.Since = rota.NotToldReason, seenSince(was, s, at)
	}
	if was != nil && *was == next {
		return was
	}
	kept := next // only the returned value goes to the heap
	return &kept
}

// seenSince returns since when a target has a status, as far as the receiver has seen it; zero: unknown. was is the opinion in the report before, or nil.
func seenSince(was *rota.Opinion, s rota.Status, at time.Time) time.Time {
	switch {
	case was == nil, was.Status == rota.Unknown && s == rota.Up: // a first result that is up says nothing about the time before
		return time.Time{}
	case was.Status == s:
		return was.Since
	}
	return at
}

// knownClass returns the class with this name, or ClassNone if this version does not know it.
func knownClass(s string) rota.Class {
	if i := slices.Index(classes, rota.Class(s)); i >= 0 {
		return classes[i]
	}
	return rota.ClassNone
}

// classes lists all classes of this version.
var classes = []rota.Class{
	rota.ClassNone, rota.ClassOK, rota.ClassTimeout, rota.ClassRefused, rota.ClassReset, rota.ClassUnreachable, rota.ClassTLS, rota.ClassCertificate, rota.ClassStatus, rota.ClassHeader,
	rota.ClassBody, rota.ClassRedirect, rota.ClassProtocol, rota.ClassLoss, rota.ClassThreshold, rota.ClassPermission, rota.ClassResource, rota.ClassUnroutable, rota.ClassCancelled,
	rota.ClassDNS, rota.ClassExit, rota.ClassSaid, rota.ClassExporter, rota.ClassStale,
}
