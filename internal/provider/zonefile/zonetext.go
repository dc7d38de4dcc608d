package zonefile

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// badZoneFile returns the reason for a zone file with an error.
func badZoneFile(format string, args ...any) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeMalformed, Transient: true, Text: "the zone file: " + text.CleanReason(format, args...), Advice: "check it with named-checkzone or nsd-checkzone",
	}
}

// maxGenerated limits the records that $GENERATE makes in one file.
const maxGenerated = 1_000_000

// zoneText is a parsed zone file.
type zoneText struct {
	zone   rota.Name
	serial uint32
	lines  []zoneLine
}

// zoneLine is one entry of a zone file with its line break: a record, a directive, a comment or an empty line. With
// parentheses it has several lines.
type zoneLine struct {
	text      string
	records   []dns.RR      // of this entry
	generated bool          // by $GENERATE
	serial    *zonelex.Word // of a SOA record, as it is written. The output of a zone transfer has that record twice

	// These fields say what the line takes from the lines before it, and what it passes on.
	inheritsOwner bool
	inheritsTTL   bool // it states no TTL, and no $TTL is in force
	ttlOffset     int  // where a TTL can be inserted into text
}

// zoneParser parses a zone file line by line.
type zoneParser struct {
	zoneread.Reader
	out       zoneText
	generated int64
}

// parseZone parses a zone file and assigns each record to its entry. Every file that it accepts can be edited.
func parseZone(content string, origin rota.Name) (zoneText, error) {
	if r := checkZoneEntries(content); r != nil {
		return zoneText{}, r
	}
	p := zoneParser{Reader: zoneread.Reader{Origin: string(origin), TTL: zoneread.DefaultTTL{Whole: true}}}
	for e := range zonelex.Entries(content) {
		if line, err := zoneread.CheckPairs(e); err != nil {
			return zoneText{}, badZoneFile("line %d: %v", line, err)
		}
		line, err := p.parse(e)
		if err != nil {
			r := badZoneFile("line %d: %v", e.Line, err)
			if p.Origin == "" {
				r.Advice += "; if its names are relative, name the zone in the configuration"
			}
			return zoneText{}, r
		}
		p.out.lines = append(p.out.lines, line)
	}
	switch z := p.out; {
	case z.zone == "":
		return zoneText{}, badZoneFile("it has no SOA")
	case origin != "" && z.zone != origin:
		return zoneText{}, badZoneFile("its SOA is of %s, not of %s", z.zone.Short(), origin.Short())
	}
	return p.out, nil
}

func (p *zoneParser) parse(e zonelex.Entry) (zoneLine, error) {
	switch {
	case e.Blank:
		return zoneLine{text: e.Text}, nil
	case zoneread.IsDirective(e):
		return p.parseDirective(e)
	}
	hasOwner := zoneread.HasOwner(e)
	x, err := p.Split(e.Words(), hasOwner)
	if err != nil {
		return zoneLine{}, err
	}
	rr, err := p.Parse(x)
	if err != nil {
		return zoneLine{}, err
	}
	line := zoneLine{
		text: e.Text, records: []dns.RR{rr},
		inheritsOwner: !hasOwner, inheritsTTL: x.TTL == "" && !p.TTL.Fixed, ttlOffset: x.TTLOffset(),
	}
	if soa, isSOA := rr.(*dns.SOA); isSOA {
		line.serial, err = p.noteSOA(soa, x)
	}
	return line, err
}

// noteSOA takes the zone and its serial from the first SOA record, and returns the place of the serial.
func (p *zoneParser) noteSOA(soa *dns.SOA, x zoneread.Record) (_ *zonelex.Word, err error) {
	if x.Data[0].Raw == `\#` || len(x.Data) <= zoneread.SerialPosition {
		return nil, errors.New("the SOA record needs a serial in decimal digits, because rota raises it")
	}
	if p.out.zone == "" {
		p.out.serial = soa.Serial
		p.out.zone, err = rota.ParseName(soa.Hdr.Name)
	}
	return &x.Data[zoneread.SerialPosition], err
}

func (p *zoneParser) parseDirective(e zonelex.Entry) (zoneLine, error) {
	d, err := p.Follow(e.Words())
	switch {
	case err != nil || d.Name == "":
		return zoneLine{text: e.Text}, err
	case d.Name != zoneread.Generate:
		return zoneLine{}, d.Unknown()
	}
	g, err := zoneread.ParseRange(d.Arguments)
	if err != nil {
		return zoneLine{}, err
	}
	if p.generated += g.Count(); p.generated > maxGenerated {
		return zoneLine{}, fmt.Errorf("$GENERATE makes more than %d records", maxGenerated)
	}
	const afterOwner = 2 // The arguments begin with the range and the owner.
	line := zoneLine{text: e.Text, generated: true, ttlOffset: d.Arguments[afterOwner].Offset}
	for x, err := range p.Records(g) {
		if err != nil {
			return zoneLine{}, err
		}
		rr, err := p.Parse(x)
		if err != nil {
			return zoneLine{}, err
		}
		line.records = append(line.records, rr)
		line.inheritsTTL = x.TTL == "" && !p.TTL.Fixed
	}
	return line, nil
}

// keyOf returns the key of a record. ok is false if its class is not IN.
func keyOf(rr dns.RR) (rota.Key, bool) {
	n, err := rota.ParseName(rr.Header().Name)
	return rota.Key{Name: n, Type: rota.Type(rr.Header().Rrtype)}, err == nil && rr.Header().Class == dns.ClassINET
}

func (z zoneText) records() ([]rest.Record, error) {
	var out []rest.Record
	for _, l := range z.lines {
		for _, rr := range l.records {
			k, ok := keyOf(rr)
			if !ok {
				continue
			}
			data, err := provider.RData(rr)
			if err != nil {
				return nil, badZoneFile("%s: %v", k, err)
			}
			r := rest.Record{Key: k, TTL: rr.Header().Ttl, Data: data}
			if l.generated {
				r.Locked = "is made by $GENERATE, which rota does not change"
			}
			out = append(out, r)
		}
	}
	return out, nil
}

// same compares what two texts say: everything but the batch and the serial.
func (z zoneText) same(o zoneText, b provider.Batch) bool {
	changed := map[rota.Key]bool{b.Fence.Key(): true}
	for _, c := range b.Changes {
		changed[c.Key()] = true
	}
	foreign := func(z zoneText) []string {
		var out []string
		for _, l := range z.lines {
			for _, rr := range l.records {
				if k, ok := keyOf(rr); ok && changed[k] {
					continue
				}
				if soa, ok := rr.(*dns.SOA); ok {
					still := *soa
					still.Serial = 0
					rr = &still
				}
				out = append(out, rr.String())
			}
		}
		slices.Sort(out)
		return out
	}
	return slices.Equal(foreign(z), foreign(o))
}
