package migrate

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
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

// zoneWord is a word of a zone file as it is written there.
type zoneWord struct {
	text string
	line int
}

// zoneEntry is a record or a directive. owned is false if it begins with a blank, and so belongs to the name before.
type zoneEntry struct {
	words []zoneWord
	owned bool
}

// zoneEntries cuts a zone file into words (RFC 1035, section 5.1).
func (s *source) zoneEntries() ([]zoneEntry, error) {
	var out []zoneEntry
	var e zoneEntry
	line, opened, word := 1, 0, 0 // opened is the line of an open parenthesis, word the start of a word + 1
	fresh := true
	end := func(i int) {
		if word > 0 {
			e.words = append(e.words, zoneWord{s.text[word-1 : i], line})
			word = 0
		}
	}
	for i := 0; i <= len(s.text); i++ {
		c := byte('\n')
		if i < len(s.text) {
			c = s.text[i]
		}
		if fresh {
			e, fresh = zoneEntry{owned: c != ' ' && c != '\t'}, false
		}
		switch c {
		case ' ', '\t', '\v', '\f':
			end(i)
		case ';':
			end(i)
			for i+1 < len(s.text) && s.text[i+1] != '\n' {
				i++
			}
		case '(', ')':
			end(i)
			if c == '(' == (opened > 0) {
				return nil, s.errorf(line, "this %c has no partner", c)
			}
			if opened = line; c == ')' {
				opened = 0
			}
		case '\n':
			end(i)
			if opened == 0 {
				if len(e.words) > 0 {
					out = append(out, e)
				}
				fresh = true
			}
			line++
		case '"':
			end(i)
			word = i + 1
			for i++; i < len(s.text) && s.text[i] != '"'; i++ {
				if s.text[i] == '\\' {
					i++
				}
			}
			if i >= len(s.text) {
				return nil, s.errorf(line, "the quote that opens here is not closed")
			}
			end(i + 1)
			line += strings.Count(e.words[len(e.words)-1].text, "\n")
		default:
			if word == 0 {
				word = i + 1
			}
			if c == '\\' && i+1 < len(s.text) && s.text[i+1] != '\n' {
				i++
			}
		}
	}
	if opened > 0 {
		return nil, s.errorf(opened, "the parenthesis that opens here is not closed")
	}
	return out, nil
}

// zoneReader reads a zone file with those that it includes.
type zoneReader struct {
	zone    *gdnsdZone
	owner   string            // of the record before, with the last dot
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
	if err := r.read(s, name+".", ttl); err != nil {
		return nil, err
	}
	if r.zone.ttl < 0 {
		return nil, s.errorf(0, "this is no zone file: there is no SOA record")
	}
	return r.zone, nil
}

func (r *zoneReader) read(s *source, first string, ttl int) error {
	if r.files++; r.files > maxIncludes {
		return s.errorf(0, "more than %d files: they include each other", maxIncludes)
	}
	entries, err := s.zoneEntries()
	if err != nil {
		return err
	}
	origin := first
	for _, e := range entries {
		for i, w := range e.words { // @Z is the zone, and @F the first origin of this file
			for end, name := range map[string]string{"@Z": r.zone.name + ".", "@F": first} {
				if rest, found := strings.CutSuffix(w.text, end); found && (rest == "" || strings.HasSuffix(rest, ".")) {
					e.words[i].text = rest + name
				}
			}
		}
		at := e.words[0]
		directive := strings.ToUpper(at.text)
		if strings.HasPrefix(directive, "$") && len(e.words) < 2 {
			return s.errorf(at.line, "%s wants a value", directive)
		}
		switch directive {
		case "$ORIGIN":
			origin = absoluteName(e.words[1].text, origin)
		case "$TTL":
			if ttl, err = zoneSeconds(e.words[1].text); err != nil {
				return s.errorf(at.line, "%v", err)
			}
		case "$INCLUDE":
			name, inner := strings.Trim(e.words[1].text, `"`), origin
			if len(e.words) > 2 {
				inner = absoluteName(e.words[2].text, origin)
			}
			if !path.IsAbs(name) {
				name = path.Join(path.Dir(s.name), name)
			}
			file, err := s.file(name)
			if err != nil {
				return s.errorf(at.line, "$INCLUDE: %v", err)
			}
			if err := r.read(file, inner, ttl); err != nil {
				return err
			}
		case "$ADDR_LIMIT_V4", "$ADDR_LIMIT_V6":
			r.zone.limited = true
		default:
			if at.text[0] == '$' {
				return s.errorf(at.line, "gdnsd has no directive %s", at.text)
			}
			if err := r.record(s, e, origin, ttl); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *zoneReader) record(s *source, e zoneEntry, origin string, ttl int) error {
	words, line := e.words, e.words[0].line
	if e.owned {
		r.owner = absoluteName(words[0].text, origin)
		words = words[1:]
	}
	if r.owner == "" {
		return s.errorf(line, "a record that begins with a blank belongs to the name before, and there is none")
	}
	given := ""
	for len(words) > 0 {
		if text := words[0].text; '0' <= text[0] && text[0] <= '9' {
			given = text
		} else if !strings.EqualFold(text, "IN") {
			break
		}
		words = words[1:]
	}
	if len(words) < 2 {
		return s.errorf(line, "this is no record: want NAME TTL TYPE DATA")
	}
	if !strings.HasSuffix("."+strings.ToLower(r.owner), "."+r.zone.name+".") {
		r.zone.foreign = append(r.zone.foreign, strings.TrimSuffix(r.owner, "."))
		return nil
	}
	kind := strings.ToUpper(words[0].text)
	if kind == "DYNA" || kind == "DYNC" {
		return r.dynamicRecord(s, words, given, ttl)
	}
	if given != "" {
		if _, err := zoneSeconds(given); err != nil {
			return s.errorf(line, "%v", err)
		}
	}
	if kind == "SOA" {
		r.zone.ttl = ttl
		if err := s.wrapSerial(words); err != nil {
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
	parts := []string{shortName(r.owner, origin)}
	if given != "" {
		parts = append(parts, given)
	}
	for _, w := range words {
		parts = append(parts, plainZoneText(w.text))
	}
	r.zone.static = append(r.zone.static, strings.Join(parts, " "))
	return nil
}

func (r *zoneReader) dynamicRecord(s *source, words []zoneWord, given string, ttl int) error {
	line := words[0].line
	d := dynamicRecord{file: s, line: line, name: strings.ToLower(strings.TrimSuffix(r.owner, ".")), kind: strings.ToUpper(words[0].text), most: ttl}
	most, least, both := strings.Cut(given, "/")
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
	d.plugin, d.resource, _ = strings.Cut(strings.Trim(words[1].text, `"`), "!")
	r.zone.dynamic = append(r.zone.dynamic, d)
	return nil
}

// wrapSerial gives a SOA record the serial that gdnsd answers with. gdnsd reads a number of 64 bits with the unit of a TTL, and keeps the lower 32 bits.
func (s *source) wrapSerial(soa []zoneWord) error {
	const position = 3 // after the type and two names
	if len(soa) <= position {
		return s.errorf(soa[0].line, "this SOA record has no serial")
	}
	w := &soa[position]
	digits, unit := w.text, int64(1)
	if u := zoneUnits[digits[len(digits)-1]|0x20]; u > 0 {
		digits, unit = digits[:len(digits)-1], u
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return s.errorf(w.line, "%q is not a serial: want a number of at most 64 bits", w.text)
	}
	w.text = fmt.Sprint(uint32(n) * uint32(unit))
	return nil
}

var zoneUnits = map[byte]int64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400, 'w': 604800}

// zoneSeconds reads a TTL: seconds, or with units as in 1h30m.
func zoneSeconds(text string) (int, error) {
	total, from := int64(0), 0
	for i := 0; i <= len(text); i++ {
		if i < len(text) && '0' <= text[i] && text[i] <= '9' {
			continue
		}
		n, err := strconv.ParseInt(text[from:i], 10, 32)
		if from == i && i == len(text) && i > 0 {
			break // the text ends with a unit
		}
		unit := int64(1)
		if i < len(text) {
			unit = zoneUnits[text[i]|0x20]
		}
		if total += n * unit; err != nil || unit == 0 || total > 1<<31-1 {
			return 0, fmt.Errorf("%q is not a TTL, such as 300 or 5m", text)
		}
		from = i + 1
	}
	return int(total), nil
}

// absoluteName adds the origin to a name without a last dot.
func absoluteName(name, origin string) string {
	switch {
	case name == "@":
		return origin
	case strings.HasSuffix(name, "."):
		return name
	}
	return name + "." + origin
}

// shortName is the opposite of absoluteName.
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
