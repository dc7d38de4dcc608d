package config

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/textfile"
	"github.com/rota-dns/rota/internal/util/zonelex"
)

// staticRecords reads the records of a zone: text in the configuration, or a zone file.
func (b *zoneBuilder) staticRecords(z *zone, n *syntax.Node) {
	if n.Kind == syntax.Scalar {
		// The text of a block starts on the line below its key; how far it is indented, the first line with text tells.
		at := func(int) syntax.Place { return n.At }
		if n.Block {
			at = func(line int) syntax.Place {
				p := syntax.Place{File: n.At.File, Line: n.At.Line + line}
				s := p.File.Line(p.Line)
				t := strings.TrimLeft(s, " \t")
				p.Column, p.Width = len(s)-len(t)+1, max(1, len([]rune(strings.TrimRight(t, " \t"))))
				return p
			}
		}
		b.readZone(z, newZoneText(n.Text, at), n.At)
		return
	}
	f := n.Get("file")
	if f == nil {
		return
	}
	path := f.At.Path(f.Text)
	text, err := b.zoneFile(path)
	if err != nil {
		b.Fail(f.At, "", "zone file %s: %v", path, err)
		return
	}
	switch {
	case text == nil:
	case strings.TrimSpace(text.at(1).File.Text) == "": // as a failed export leaves it
		b.Fail(f.At, "put its records back, or remove records from the zone", "zone file %s is empty", path)
	default:
		b.readZone(z, text, f.At)
	}
}

// zoneFile reads a zone file, each only once. It returns nil if the file is no text, which it has reported.
func (b *zoneBuilder) zoneFile(path string) (*zoneText, error) {
	if text, read := b.zoneFiles[path]; read {
		return text, nil
	}
	raw, _, err := b.Open(path, maxZone)
	if err != nil {
		return nil, err
	}
	src, ok := b.CheckText(path, zoneBytes(textfile.Decode(raw)), maxZone)
	var text *zoneText
	if ok {
		text = newZoneText(src.Text, src.LineAt)
	}
	b.zoneFiles[path] = text
	return text, nil
}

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

	isFile  bool     // the records are in a zone file, and not in the configuration
	foreign []record // of zone files, with names outside the zone
}

// zoneText is a text with records in zone file form (RFC 1035 §5.1, RFC 2308 §4).
type zoneText struct {
	entries []zonelex.Entry // without the blank ones
	size    int             // bytes
	at      func(line int) syntax.Place
	counted bool // to read it once more is a repetition
}

func newZoneText(text string, at func(line int) syntax.Place) *zoneText {
	z := &zoneText{size: len(text), at: at}
	for e := range zonelex.Entries(text) {
		if !e.Blank {
			z.entries = append(z.entries, e)
		}
	}
	return z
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
	r := &zoneReader{b: b, z: z, origin: z.Name, isFile: text.at(1).File != at.File}
	r.ttl = zoneDefaultTTL{value: z.TTL, said: z.node.Has("ttl")}
	r.read(text, at)
	r.reportForeign()
	if r.wrong > maxZoneProblems {
		b.Fail(text.at(1), "", "zone %s: %d more records cannot be read", z.Name.Short(), r.wrong-maxZoneProblems)
	}
}

// reportForeign judges the records outside the zone. Old zone files often have the addresses of their name servers and
// mail servers in other zones, so rota skips those records. Any other record is an error, although BIND would skip it:
// after a typo such as `mail.` for `mail`, the name would otherwise vanish from the DNS.
func (r *zoneReader) reportForeign() {
	if len(r.foreign) == 0 {
		return
	}
	const hint = "check the name, its final dot and $ORIGIN, or remove the record if it belongs to another zone"
	servers := r.z.serverNames()
	var skipped []record
	for _, x := range r.foreign {
		if servers[x.owner()] {
			skipped = append(skipped, x)
			continue
		}
		r.fail(x.at, hint, "%s is outside the zone", x.owner().Short())
	}
	if len(skipped) == 0 {
		return
	}
	first := skipped[0]
	message := fmt.Sprintf("zone %s: %s is outside the zone; rota skips %s",
		r.z.Name.Short(), first.owner().Short(), humanize.Count(len(skipped), "such record"))
	r.b.Warn(first.at, hint, "%s", message)
	r.b.skipped = append(r.b.skipped, first.at.ProblemWithoutLines(message, hint))
}

// serverNames returns the targets of the zone's NS and MX records, including the names in its key `ns`.
func (z *zone) serverNames() map[rota.Name]bool {
	names := map[rota.Name]bool{}
	for _, name := range z.NS {
		names[name] = true
	}
	for _, x := range z.records {
		switch rr := x.rr.(type) {
		case *dns.NS:
			names[rota.Name(dns.CanonicalName(rr.Ns))] = true
		case *dns.MX:
			names[rota.Name(dns.CanonicalName(rr.Mx))] = true
		}
	}
	return names
}

func (x record) owner() rota.Name { return rota.Name(dns.CanonicalName(x.rr.Header().Name)) }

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
		if r.counting && (e.Text[0] != '$' || r.b.repeats.tooMany()) {
			continue
		}
		switch at := text.at(e.Line); {
		case e.Unmatched == ')':
			r.fail(text.at(e.UnmatchedLine), "", "a parenthesis that ends here was never opened")
		case e.Unmatched != 0:
			r.fail(at, "", "a parenthesis or quote that starts here is never closed")
		case len(e.Text) > maxZoneEntry:
			r.fail(at, "", "a record of more than %d KiB is not read", maxZoneEntry>>10)
		case e.Text[0] == '$':
			r.directive(e.Text, at)
		default:
			r.record(strings.TrimSuffix(e.Text, "\n"), at)
		}
	}
}

// directive follows a line that begins with $.
func (r *zoneReader) directive(text string, at syntax.Place) {
	words := zonelex.Fields(text)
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
		name, err := relative(zonelex.Fields(text)[0], r.origin)
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
		r.owner = string(name)
	}
	form := formOf(text)
	inFile := r.isFile || len(r.included) > 0
	isForeign := inFile && !rota.Name(r.owner).In(r.z.Name)
	if !isForeign && r.z.refusesType(r.b.Report, at, dns.StringToType[form.typ]) {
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
	if isForeign {
		r.foreign = append(r.foreign, record{rr: rr, at: at})
		return
	}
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

// generate writes a record for each number of a range, as BIND does: $GENERATE FIRST-LAST[/STEP] OWNER [TTL] [CLASS] TYPE DATA.
func (r *zoneReader) generate(words []string, at syntax.Place) {
	m := generateRange.FindStringSubmatch(words[0])
	if m == nil || len(words) < 4 {
		r.fail(at, "", "$GENERATE: want FIRST-LAST[/STEP] OWNER TYPE DATA")
		return
	}
	first, errFirst := strconv.ParseInt(m[1], 10, 32)
	last, errLast := strconv.ParseInt(m[2], 10, 32)
	step := int64(1)
	if m[3] != "" {
		step, _ = strconv.ParseInt(m[3], 10, 32)
	}
	if errFirst != nil || errLast != nil || first > last || step < 1 {
		r.fail(at, "", "$GENERATE %s is no range", short(words[0]))
		return
	}
	count := (last-first)/step + 1
	if r.generated += count; r.generated > maxZoneGenerated {
		r.fail(at, "generate fewer", "$GENERATE makes %d records, and a zone may have %d of them", r.generated, maxZoneGenerated)
		return
	}
	owner, pattern := r.owner, strings.Join(words[1:], " ")
	if strings.Count(pattern, `"`) == 2 && strings.HasSuffix(pattern, `"`) { // quotes around all of the data
		pattern = strings.ReplaceAll(pattern, `"`, "")
	}
	if r.counting {
		longest, _ := numbered(pattern, last)
		r.repeat(at, count, count*int64(len(longest)))
		return
	}
	for i := first; i <= last; i += step {
		text, err := numbered(pattern, i)
		if err != nil {
			r.fail(at, "", "$GENERATE: %v", err)
			return
		}
		wrong := r.wrong
		r.record(text, at)
		if r.wrong > wrong {
			break // the others have the same fault
		}
	}
	r.owner = owner
}

var (
	generateRange = regexp.MustCompile(`^(\d+)-(\d+)(?:/(\d+))?$`)
	generateField = regexp.MustCompile(`\\.|\$\$|\$\{(-?\d+)(?:,(\d+)(?:,([doxXnN]))?)?\}|\$`)
)

// numbered puts a number in the place of each $ and ${OFFSET,WIDTH,BASE}. The bases n and N write reversed hexadecimal digits with dots between.
func numbered(pattern string, n int64) (string, error) {
	var failed error
	out := generateField.ReplaceAllStringFunc(pattern, func(field string) string {
		switch {
		case field == `\$` || field == "$$":
			return "$"
		case field[0] == '\\':
			return field
		}
		m := generateField.FindStringSubmatch(field)
		offset, _ := strconv.ParseInt(m[1], 10, 32)
		width, _ := strconv.Atoi(m[2])
		v := n + offset
		if v < 0 || width > 255 {
			failed = fmt.Errorf("%s gives %d, want 0 or more, and at most 255 digits", field, v)
			return ""
		}
		switch m[3] {
		case "o":
			return fmt.Sprintf("%0*o", width, v)
		case "x":
			return fmt.Sprintf("%0*x", width, v)
		case "X":
			return fmt.Sprintf("%0*X", width, v)
		case "n", "N":
			text := reversedDigits(v, width)
			if m[3] == "N" {
				text = strings.ToUpper(text)
			}
			return text
		}
		return fmt.Sprintf("%0*d", width, v)
	})
	return out, failed
}

// reversedDigits returns hexadecimal digits, the last one first, with dots between, as for names below ip6.arpa. The dots count for the width, so one may be at the
// end.
func reversedDigits(v int64, width int) string {
	var b strings.Builder
	for {
		b.WriteString(strconv.FormatInt(v&0xf, 16))
		if v >>= 4; v == 0 && b.Len() >= width {
			return b.String()
		}
		if b.WriteByte('.'); v == 0 && b.Len() >= width {
			return b.String()
		}
	}
}

// parserPosition is what the zone parser appends to its errors; it counts lines that it was not given here.
var parserPosition = regexp.MustCompile(` at line: \d+:\d+$`)

// relative makes a name of a zone file absolute.
func relative(s string, origin rota.Name) (rota.Name, error) {
	switch {
	case s == "@":
		return origin, nil
	case strings.HasSuffix(s, ".") && !strings.HasSuffix(s, `\.`):
		return parseName(s)
	case origin == ".":
		return parseName(s + ".")
	}
	return parseName(s + "." + string(origin))
}

// zoneTTL reads a TTL as zone files write it: seconds, or with BIND's units.
func zoneTTL(s string) (uint32, error) {
	total, digits := uint64(0), uint64(0)
	some := false
	for _, r := range strings.ToLower(s) {
		unit := map[rune]uint64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400, 'w': 604800}[r]
		switch {
		case r >= '0' && r <= '9' && digits <= maxTTL:
			digits, some = digits*10+uint64(r-'0'), true
		case unit > 0 && some && total <= maxTTL:
			total, digits, some = total+digits*unit, 0, false
		default:
			return 0, fmt.Errorf("%q is no TTL", s)
		}
	}
	total += digits
	if total > maxTTL || s == "" {
		return 0, fmt.Errorf("%q is no TTL: want 0 to %d seconds", s, maxTTL)
	}
	return uint32(total), nil
}

// recordForm is how a record is written.
type recordForm struct {
	hasTTL bool
	head   []string // the owner, with TTL and class
	typ    string   // in capitals
	data   []string
}

// formOf looks at a record that begins with its owner. TTL and class may have either order.
func formOf(text string) recordForm {
	words := zonelex.Fields(text)
	f := recordForm{head: words[:min(1, len(words))]}
	for i := 1; i < len(words); i++ {
		w := strings.ToUpper(words[i])
		_, class := dns.StringToClass[w]
		switch {
		case w[0] >= '0' && w[0] <= '9':
			f.hasTTL = true
		case !class && !strings.HasPrefix(w, "CLASS"):
			f.typ, f.data = w, words[i+1:]
			return f
		}
		f.head = words[:i+1]
	}
	return f
}

// forParser returns the text in a form that the DNS library reads: it wants minutes and seconds in LOC, takes no
// quotes in GPOS, and does not know NSAP and WKS.
func (f recordForm) forParser(text string) (string, error) {
	data := f.data
	if len(data) == 0 && f.typ != "APL" { // the library would accept it as part of an update; only APL may be empty (RFC 3123 §4)
		return "", errors.New("the record is incomplete: want a name, a type and data")
	}
	var err error
	switch f.typ {
	case "LOC":
		data = wholeLocation(data)
	case "GPOS":
		data = strings.Fields(strings.ReplaceAll(strings.Join(data, " "), `"`, ""))
	case "WKS":
		data, err = wellKnownServices(data)
		f.typ = "TYPE11"
	case "NSAP":
		raw, notHex := hex.DecodeString(strings.NewReplacer(".", "", "0x", "", "0X", "").Replace(strings.Join(data, "")))
		if notHex != nil || len(raw) == 0 {
			return "", errors.New("NSAP wants hexadecimal digits after 0x (RFC 1706 §7)")
		}
		f.typ, data = "TYPE22", []string{`\#`, strconv.Itoa(len(raw)), hex.EncodeToString(raw)}
	default:
		if _, known := dns.StringToType[f.typ]; !known && !strings.HasPrefix(f.typ, "TYPE") {
			return "", fmt.Errorf("%s is no type of a record that is known here; write it with its number, as TYPE65280 \\# 2 0a0b (RFC 3597)", short(f.typ))
		}
		return text, nil
	}
	return strings.Join(slices.Concat(f.head, []string{f.typ}, data), " "), err
}

// wholeLocation adds the minutes and seconds that may be missing (RFC 1876 §3).
func wholeLocation(data []string) []string {
	var out []string
	parts := 0
	for i, w := range data {
		if strings.Contains("NSEW", strings.ToUpper(w)) {
			for ; parts < 3; parts++ {
				out = append(out, "0")
			}
			parts = -1
			if out = append(out, strings.ToUpper(w)); strings.Contains("EW", strings.ToUpper(w)) {
				return append(out, data[i+1:]...)
			}
		} else {
			out = append(out, w)
		}
		parts++
	}
	return out
}

// wellKnownServices returns the data of a WKS record, an address with a protocol and its ports (RFC 1035 §3.4.2), in the form of RFC 3597.
func wellKnownServices(data []string) ([]string, error) {
	if len(data) < 2 {
		return nil, fmt.Errorf("WKS wants an address, a protocol and ports")
	}
	a, err := netip.ParseAddr(data[0])
	if err != nil || !a.Is4() {
		return nil, fmt.Errorf("WKS %s: want an IPv4 address", short(data[0]))
	}
	protocol := map[string]uint8{"tcp": 6, "6": 6, "udp": 17, "17": 17}[strings.ToLower(data[1])]
	if protocol == 0 {
		return nil, fmt.Errorf("WKS %s: want tcp or udp", short(data[1]))
	}
	var ports []byte
	for _, w := range data[2:] {
		port, err := strconv.ParseUint(w, 10, 16)
		if err != nil {
			known, unknown := net.LookupPort(map[uint8]string{6: "tcp", 17: "udp"}[protocol], strings.ToLower(w))
			if unknown != nil {
				return nil, fmt.Errorf("WKS: %s is no port and no service that this machine knows", short(w))
			}
			port = uint64(known)
		}
		if i := int(port / 8); i >= len(ports) {
			ports = append(ports, make([]byte, i+1-len(ports))...)
		}
		ports[port/8] |= 0x80 >> (port % 8)
	}
	raw := slices.Concat(a.AsSlice(), []byte{protocol}, ports)
	return []string{`\#`, strconv.Itoa(len(raw)), hex.EncodeToString(raw)}, nil
}

// zoneBytes makes text of a zone file that is not UTF-8. DNS data has bytes, not letters, so a byte in a quoted text becomes \DDD, as BIND writes it. In
// comments it has no meaning. Anywhere else it stays, and is reported.
func zoneBytes(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	raw := []byte(text)
	out := make([]byte, 0, len(raw)+len(raw)/8)
	quote, comment := false, false
	for i, c := range raw {
		escaped := i > 0 && raw[i-1] == '\\' && (i < 2 || raw[i-2] != '\\')
		switch {
		case c == '\n':
			comment = false
		case c == '"' && !comment && !escaped:
			quote = !quote
		case c == ';' && !quote && !escaped:
			comment = true
		case c >= 0x80 && comment:
			c = '?'
		case c >= 0x80 && quote:
			out = fmt.Appendf(out, `\%03d`, c)
			continue
		}
		out = append(out, c)
	}
	return string(out)
}
