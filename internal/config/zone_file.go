package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/textfile"
	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// staticRecords reads the records of a zone: text in the configuration, or a zone file.
func (b *zoneBuilder) staticRecords(z *zone, n *syntax.Node) {
	if n.Kind == syntax.Scalar {
		if !b.reportLostRecords(z, n) {
			z.unread = true
			return
		}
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
	zoneread.Reader
	b *zoneBuilder
	z *zone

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
	start := zoneread.Reader{Origin: string(z.Name), TTL: zoneread.DefaultTTL{Value: z.TTL, Fixed: z.node.Has("ttl")}}
	(&zoneReader{Reader: start, b: b, z: z, counting: true}).read(text, at)
	if b.repeats.tooMany() {
		z.unread = true
		return
	}
	r := &zoneReader{Reader: start, b: b, z: z, isFile: text.at(1).File != at.File}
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
	r.b.warnOfSkipped(first.at, hint, message)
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
		if r.counting && (!zoneread.IsDirective(e) || r.b.repeats.tooMany()) {
			continue
		}
		if line, err := zoneread.CheckPairs(e); err != nil {
			r.fail(text.at(line), "", "%v", err)
			continue
		}
		switch at := text.at(e.Line); {
		case len(e.Text) > maxZoneEntry:
			r.fail(at, "", "a record of more than %d KiB is not read", maxZoneEntry>>10)
		case zoneread.IsDirective(e):
			r.directive(e.Words(), at)
		default:
			r.record(e, at)
		}
	}
}

// directive follows a line that begins with $.
func (r *zoneReader) directive(words []zonelex.Word, at syntax.Place) {
	origin := r.Origin
	d, err := r.Follow(words)
	switch {
	case err != nil:
	case d.Name == "":
		r.Origin, err = checkedName(r.Origin, origin)
	case d.Name == zoneread.Include:
		r.include(d.Value(), d.Arguments[1:], at)
	case d.Name == zoneread.Generate:
		r.generate(d.Arguments, at)
	default:
		err = d.Unknown()
	}
	if err != nil {
		r.fail(at, "", "%v", err)
	}
}

// checkedName returns a name as the configuration spells it. If the name is invalid, it returns the previous name.
func checkedName(name, previous string) (string, error) {
	n, err := parseName(name)
	if err != nil {
		return previous, err
	}
	return string(n), nil
}

// include reads another file. Its origin and its last owner end with it (RFC 1035 §5.1).
func (r *zoneReader) include(path string, origin []zonelex.Word, at syntax.Place) {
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
	before, owner := r.Origin, r.Owner
	if len(origin) > 0 {
		name, err := r.Absolute(origin[0].Raw)
		if err == nil {
			r.Origin, err = checkedName(name, before)
		}
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
	}
	r.included = append(r.included, path)
	r.read(text, at)
	r.included = r.included[:len(r.included)-1]
	r.Origin, r.Owner = before, owner
}

// record reads the record of an entry.
func (r *zoneReader) record(e zonelex.Entry, at syntax.Place) {
	x, err := r.Split(e.Words(), zoneread.HasOwner(e))
	switch {
	case errors.Is(err, zoneread.ErrNoOwner):
		r.fail(at, "begin it with a name, or with @ for the zone", "%v", err)
	case err != nil:
		r.fail(at, "", "%v", err)
	case r.add(x, at):
		r.b.WarnOfLookalikes(at, strings.TrimSuffix(e.Text, "\n"), true)
	}
}

// add adds a record to the zone, and reports whether the record could be parsed.
func (r *zoneReader) add(x zoneread.Record, at syntax.Place) bool {
	owner, err := parseName(x.Owner)
	if err != nil {
		r.fail(at, "", "%v", err)
		return false
	}
	inFile := r.isFile || len(r.included) > 0
	isForeign := inFile && !owner.In(r.z.Name)
	if !isForeign && r.z.refusesType(r.b.Report, at, dns.StringToType[x.TypeName()]) {
		return false
	}
	rr, err := r.Parse(x)
	switch {
	case err != nil:
		r.fail(at, "", "%v", err)
	case isForeign:
		r.foreign = append(r.foreign, record{rr: rr, at: at})
	default:
		addZoneRecord(r.b.Report, r.z, rr, at)
	}
	return err == nil
}

// generate adds the records of $GENERATE.
func (r *zoneReader) generate(arguments []zonelex.Word, at syntax.Place) {
	g, err := zoneread.ParseRange(arguments)
	if err != nil {
		r.fail(at, "", "%v", err)
		return
	}
	if r.generated += g.Count(); r.generated > maxZoneGenerated {
		r.fail(at, "generate fewer", "$GENERATE makes %d records, and a zone may have %d of them", r.generated, maxZoneGenerated)
		return
	}
	if r.counting {
		r.repeat(at, g.Count(), g.Size())
		return
	}
	r.b.WarnOfLookalikes(at, strings.Join(zoneread.Texts(arguments), " "), true)
	for x, err := range r.Records(g) {
		if err != nil {
			r.fail(at, "", "%v", err)
			return
		}
		if !r.add(x, at) {
			return // The other records have the same fault.
		}
	}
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
