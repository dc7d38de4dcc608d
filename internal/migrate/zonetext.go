package migrate

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// gdnsdZone is a zone file of gdnsd: static records, and those that a plugin answers.
type gdnsdZone struct {
	name    string // without the last dot
	ttl     int    // by default at the SOA record; -1: there is none
	static  []string
	dynamic []dynamicRecord
	foreign []string // names outside the zone, whose records are left out
	limited bool     // has $ADDR_LIMIT_V4 or _V6
}

// dynamicRecord is a DYNA or DYNC record.
type dynamicRecord struct {
	file     *source
	line     int
	name     string // without the last dot
	kind     string // DYNA or DYNC
	most     int    // TTL in seconds; gdnsd answers with one between least and most
	least    int
	plugin   string
	resource string
}

func (r dynamicRecord) source() string { return r.plugin + "!" + r.resource }

// zoneEntries returns the records and directives of a zone file.
func (s *source) zoneEntries() (out []zonelex.Entry, err error) {
	for e := range zonelex.Entries(s.text) {
		if line, err := zoneread.CheckPairs(e); err != nil {
			return nil, s.errorf(line, "%v", err)
		}
		if !e.Blank {
			out = append(out, e)
		}
	}
	return out, nil
}

// zoneReader reads a zone file with those that it includes.
type zoneReader struct {
	in      zoneread.Reader
	zone    *gdnsdZone
	origin  string            // that the written records are relative to
	ttl     int               // that the written records have by default
	dynamic map[string]string // kinds of the dynamic records
	files   int
}

// gdnsdZone reads a zone file. The name of the file is that of the zone.
func (s *source) gdnsdZone(ttl int) (*gdnsdZone, error) {
	name := strings.ToLower(strings.TrimSuffix(strings.ReplaceAll(path.Base(s.name), "@", "/"), "."))
	if strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_./") != "" || name == "" {
		return nil, s.errorf(0, "the name of the file is not that of a zone; gdnsd wants a name such as example.org")
	}
	r := &zoneReader{zone: &gdnsdZone{name: name, ttl: -1}, origin: name + ".", dynamic: map[string]string{}}
	r.in.TTL.Fix(uint32(ttl))
	if err := r.read(s, name+"."); err != nil {
		return nil, err
	}
	if r.zone.ttl < 0 {
		return nil, s.errorf(0, "this is no zone file: there is no SOA record")
	}
	return r.zone, nil
}

// read reads a file that begins with this origin. Its $ORIGIN and $TTL end with it.
func (r *zoneReader) read(s *source, origin string) error {
	if r.files++; r.files > maxIncludes {
		return s.errorf(0, "more than %d files: they include each other", maxIncludes)
	}
	entries, err := s.zoneEntries()
	if err != nil {
		return err
	}
	outer := r.in
	defer func() { r.in.Origin, r.in.TTL = outer.Origin, outer.TTL }()
	r.in.Origin = origin
	for _, e := range entries {
		words := e.Words()
		for i, w := range words { // @Z is the zone, and @F the first origin of this file
			for end, name := range map[string]string{"@Z": r.zone.name + ".", "@F": origin} {
				if rest, found := strings.CutSuffix(w.Raw, end); found && (rest == "" || strings.HasSuffix(rest, ".")) {
					words[i].Raw = rest + name
				}
			}
		}
		if words[0].Raw[0] == '$' {
			err = r.directive(s, words)
		} else {
			err = r.record(s, words, zoneread.HasOwner(e))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *zoneReader) directive(s *source, words []zonelex.Word) error {
	line := words[0].Line
	d, err := r.in.Follow(words)
	if err != nil {
		return s.errorf(line, "%v", err)
	}
	switch d.Name {
	case "":
	case zoneread.Include:
		return r.include(s, d, line)
	case "$ADDR_LIMIT_V4", "$ADDR_LIMIT_V6":
		r.zone.limited = true
	default:
		return s.errorf(line, "gdnsd has no directive %s", words[0].Raw)
	}
	return nil
}

func (r *zoneReader) include(s *source, d zoneread.Directive, line int) (err error) {
	origin := r.in.Origin
	if len(d.Arguments) > 1 {
		if origin, err = r.in.Absolute(d.Arguments[1].Raw); err != nil {
			return s.errorf(line, "$INCLUDE: %v", err)
		}
	}
	name := d.Value()
	if !path.IsAbs(name) {
		name = path.Join(path.Dir(s.name), name)
	}
	file, err := s.file(name)
	if err != nil {
		return s.errorf(line, "$INCLUDE: %v", err)
	}
	return r.read(file, origin)
}

func (r *zoneReader) record(s *source, words []zonelex.Word, hasOwner bool) error {
	line := words[0].Line
	x, err := r.in.Split(words, hasOwner)
	if err != nil {
		return s.errorf(line, "%v", err)
	}
	origin, ttl := r.in.Origin, int(r.in.TTL.Value)
	if !strings.HasSuffix("."+strings.ToLower(x.Owner), "."+r.zone.name+".") {
		r.zone.foreign = append(r.zone.foreign, strings.TrimSuffix(x.Owner, "."))
		return nil
	}
	kind := x.TypeName()
	if kind == "DYNA" || kind == "DYNC" {
		return r.dynamicRecord(s, x, ttl)
	}
	if x.TTL != "" {
		if _, err := zoneSeconds(x.TTL); err != nil {
			return s.errorf(line, "%v", err)
		}
	}
	if kind == "SOA" {
		r.zone.ttl = ttl
		if err := s.wrapSerial(x); err != nil {
			return err
		}
	}
	if r.ttl != ttl {
		r.ttl = ttl
		r.zone.static = append(r.zone.static, fmt.Sprintf("$TTL %d", ttl))
	}
	if r.origin != origin {
		r.origin = origin
		r.zone.static = append(r.zone.static, "$ORIGIN "+origin)
	}
	parts := []string{shortName(x.Owner, origin)}
	if x.TTL != "" {
		parts = append(parts, x.TTL)
	}
	for _, head := range x.Head {
		if head.Raw != x.TTL && !strings.EqualFold(head.Raw, "IN") {
			return s.errorf(line, "gdnsd has only the class IN, not %s", plainZoneText(head.Raw))
		}
	}
	parts = append(parts, plainZoneText(x.Type.Raw))
	for _, w := range x.Data {
		parts = append(parts, plainZoneText(w.Raw))
	}
	r.zone.static = append(r.zone.static, strings.Join(parts, " "))
	return nil
}

func (r *zoneReader) dynamicRecord(s *source, x zoneread.Record, ttl int) error {
	line := x.Type.Line
	d := dynamicRecord{file: s, line: line, name: strings.ToLower(strings.TrimSuffix(x.Owner, ".")), kind: x.TypeName(), most: ttl}
	most, least, both := strings.Cut(x.TTL, "/")
	var err error
	if most != "" {
		if d.most, err = zoneSeconds(most); err != nil {
			return s.errorf(line, "%v", err)
		}
	}
	if d.least = d.most / 2; both {
		if d.least, err = zoneSeconds(least); err != nil {
			return s.errorf(line, "%v", err)
		}
	}
	if r.dynamic[d.name] != "" {
		return s.errorf(line, "%s has two dynamic records", d.name)
	}
	r.dynamic[d.name] = d.kind
	d.plugin, d.resource, _ = strings.Cut(strings.Trim(x.Data[0].Raw, `"`), "!")
	r.zone.dynamic = append(r.zone.dynamic, d)
	return nil
}

// wrapSerial gives a SOA record the serial that gdnsd answers with. gdnsd reads a number of 64 bits with the unit of a TTL, and keeps the lower 32 bits.
func (s *source) wrapSerial(soa zoneread.Record) error {
	if len(soa.Data) <= zoneread.SerialPosition {
		return s.errorf(soa.Type.Line, "this SOA record has no serial")
	}
	w := &soa.Data[zoneread.SerialPosition]
	digits, unit := w.Raw, uint64(1)
	if u := zoneread.Units[rune(digits[len(digits)-1]|0x20)]; u > 0 {
		digits, unit = digits[:len(digits)-1], u
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return s.errorf(w.Line, "%q is not a serial: want a number of at most 64 bits", w.Raw)
	}
	w.Raw = fmt.Sprint(uint32(n) * uint32(unit))
	return nil
}

func zoneSeconds(text string) (int, error) {
	ttl, err := zoneread.ParseTTL(text)
	return int(ttl), err
}

// shortName makes a name relative to the origin, if it lies below the origin.
func shortName(name, origin string) string {
	if name == origin {
		return "@"
	}
	if short, in := strings.CutSuffix(name, "."+origin); in {
		return plainZoneText(short)
	}
	return plainZoneText(name)
}

// plainZoneText writes all bytes but those of plain ASCII by their numbers.
func plainZoneText(text string) string {
	special := func(c byte) bool { return c < ' ' || c > '~' }
	if !slices.ContainsFunc([]byte(text), special) {
		return text
	}
	var b strings.Builder
	for i := range len(text) {
		if special(text[i]) {
			fmt.Fprintf(&b, "\\%03d", text[i])
		} else {
			b.WriteByte(text[i])
		}
	}
	return b.String()
}
