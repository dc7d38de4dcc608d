package config

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

const (
	maxZoneIncludes  = 8       // zone files that include one another
	maxZoneGenerated = 200_000 // records of one zone that $GENERATE makes
)

// zoneReader reads the records of a zone one entry at a time, so that every error is found and every record has its place.
type zoneReader struct {
	b      *zoneBuilder
	z      *zone
	origin rota.Name
	owner  string // of the record before; empty: there is none
	ttl    zoneDefaultTTL

	counting  bool     // it only counts what is repeated, and parses no record
	wrong     int      // entries that cannot be read
	generated int64    // records that $GENERATE made
	included  []string // files that are being read
}

// zoneText is a text with records in zone file form (RFC 1035 §5.1, RFC 2308 §4).
type zoneText struct {
	entries []zoneEntry
	size    int // bytes
	at      func(line int) syntax.Place
	counted bool // to read it once more is a repetition
}

func newZoneText(text string, at func(line int) syntax.Place) *zoneText {
	return &zoneText{entries: zoneEntries(text), size: len(text), at: at}
}

// zoneRepeats is what $GENERATE and files that are read more than once add to the size of all zones.
type zoneRepeats struct{ records, bytes int64 }

func (x zoneRepeats) tooMany() bool {
	return x.records > maxRepeatedRecords || x.bytes > maxRepeatedText
}

// readZone reads the records of a zone, whose text is named at a place. It counts them first: eight short files that each include the next one ten times would
// take hours.
func (b *zoneBuilder) readZone(z *zone, text *zoneText, at syntax.Place) {
	(&zoneReader{b: b, z: z, origin: z.Name, counting: true}).read(text, at)
	if b.repeats.tooMany() {
		z.unread = true
		return
	}
	r := &zoneReader{b: b, z: z, origin: z.Name}
	r.ttl = zoneDefaultTTL{value: z.TTL, said: z.node.Has("ttl")}
	r.read(text, at)
	if r.wrong > maxZoneProblems {
		b.Fail(text.at(1), "", "zone %s: %d more records cannot be read", z.Name.Short(), r.wrong-maxZoneProblems)
	}
}

func (r *zoneReader) fail(at syntax.Place, hint, format string, args ...any) {
	if r.wrong++; r.wrong <= maxZoneProblems && !r.counting {
		r.b.Fail(at, hint, "zone %s: %s", r.z.Name.Short(), fmt.Sprintf(format, args...))
	}
}

// repeat counts records that are not in the files as often as they are read.
func (r *zoneReader) repeat(at syntax.Place, records, bytes int64) {
	x := &r.b.repeats
	if x.tooMany() {
		return
	}
	if x.records, x.bytes = x.records+records, x.bytes+bytes; x.tooMany() {
		r.b.Fail(at, "generate fewer records, or use each file less often", "zone %s: $GENERATE and files that are read more than once give more than %d records or %d MiB",
			r.z.Name.Short(), maxRepeatedRecords, maxRepeatedText>>20)
	}
}

// read reads a text that is named at a place.
func (r *zoneReader) read(text *zoneText, named syntax.Place) {
	if r.counting && text.counted {
		r.repeat(named, int64(len(text.entries)), int64(text.size))
	}
	text.counted = true
	for _, e := range text.entries {
		if r.counting && (e.text[0] != '$' || r.b.repeats.tooMany()) {
			continue
		}
		switch at := text.at(e.line); {
		case e.open:
			r.fail(at, "", "a parenthesis or quote that starts here is never closed")
		case len(e.text) > maxZoneEntry:
			r.fail(at, "", "a record of more than %d KiB is not read", maxZoneEntry>>10)
		case e.text[0] == '$':
			r.directive(e.text, at)
		default:
			r.record(e.text, at)
		}
	}
}

// directive follows a line that begins with $.
func (r *zoneReader) directive(text string, at syntax.Place) {
	words := strings.Fields(inOneLine(text))
	argument := ""
	if len(words) > 1 {
		argument = strings.Trim(words[1], `"`)
	}
	switch name := strings.ToUpper(words[0]); {
	case name != "$ORIGIN" && name != "$TTL" && name != "$INCLUDE" && name != "$GENERATE":
		r.fail(at, "", "%s is no directive: want $ORIGIN, $TTL, $INCLUDE or $GENERATE", short(words[0]))
	case argument == "":
		r.fail(at, "", "%s has no value", name)
	case name == "$ORIGIN":
		origin, err := relative(argument, r.origin)
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
		r.origin = origin
	case name == "$TTL":
		ttl, err := zoneTTL(argument)
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
		r.ttl.value, r.ttl.said = ttl, true
	case name == "$INCLUDE":
		r.include(argument, words[2:], at)
	default:
		r.generate(words[1:], at)
	}
}

// include reads another file. Its origin and its last owner end with it (RFC 1035 §5.1).
func (r *zoneReader) include(path string, origin []string, at syntax.Place) {
	if !filepath.IsLocal(path) {
		r.fail(at, "write a path below the folder of this file", "$INCLUDE %s: only files in the folder of the zone file are read", short(path))
		return
	}
	path = at.Path(path)
	for _, before := range append([]string{at.File.Name}, r.included...) {
		if before == path {
			r.fail(at, "", "$INCLUDE %s: the file includes itself", path)
			return
		}
	}
	if len(r.included) == maxZoneIncludes {
		r.fail(at, "", "$INCLUDE %s: more than %d files include one another", path, maxZoneIncludes)
		return
	}
	text, err := r.b.zoneFile(path)
	if err != nil {
		r.fail(at, "", "$INCLUDE %s: %v", path, err)
		return
	}
	if text == nil {
		return
	}
	before, owner := r.origin, r.owner
	if len(origin) > 0 {
		name, err := relative(origin[0], r.origin)
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
		r.origin = name
	}
	r.included = append(r.included, path)
	r.read(text, at)
	r.included = r.included[:len(r.included)-1]
	r.origin, r.owner = before, owner
}

// record reads one record.
func (r *zoneReader) record(text string, at syntax.Place) {
	if text[0] == ' ' || text[0] == '\t' {
		if r.owner == "" {
			r.fail(at, "begin it with a name, or with @ for the zone", "a record that begins with a space belongs to the one before, and there is none")
			return
		}
		text = r.owner + text
	} else {
		name, err := relative(strings.Fields(text)[0], r.origin)
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
		r.owner = string(name)
	}
	form := formOf(text)
	if r.z.refusesType(r.b.Report, at, dns.StringToType[form.typ]) {
		return
	}
	text, err := form.forParser(text)
	if err != nil {
		r.fail(at, "", "%v", err)
		return
	}
	p := dns.NewZoneParser(strings.NewReader(text+"\n"), string(r.origin), "")
	p.SetDefaultTTL(r.ttl.value)
	rr, ok := p.Next()
	if err := p.Err(); err != nil || !ok {
		message := "no record"
		if err != nil {
			message = strings.TrimPrefix(parserPosition.ReplaceAllString(err.Error(), ""), "dns: ")
		}
		r.fail(at, "", "%s", message)
		return
	}
	r.b.WarnOfLookalikes(at, text, true)
	r.ttl.of(rr, form.hasTTL)
	addZoneRecord(r.b.Report, r.z, rr, at)
}

// zoneDefaultTTL decides the TTL of records that state none.
type zoneDefaultTTL struct {
	value uint32
	said  bool // by $TTL, or by the key ttl of the zone, so other records do not change it
	whole bool // the text has an SOA, so it is a whole zone file, which says its TTLs itself
}

// of learns from a record. Without $TTL the TTL of a record holds for the next ones (RFC 1035 §5.1), and if the SOA states none, its minimum holds for all, as
// with BIND.
func (d *zoneDefaultTTL) of(rr dns.RR, stated bool) {
	soa, isSOA := rr.(*dns.SOA)
	d.whole = d.whole || isSOA
	switch {
	case d.said || !d.whole:
	case stated:
		d.value = rr.Header().Ttl
	case isSOA:
		d.value, d.said = soa.Minttl, true
		soa.Hdr.Ttl = soa.Minttl
	}
}
