package zonefile

import (
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// The comments before and after the records of rota.
const (
	zoneBegin = "; rota begins here: what stands up to its end is rota's, edits are undone"
	zoneEnd   = "; rota ends here"
)

// edit returns the text after the changes, with a new serial. Records that stay keep their line, and new records stand
// between the two comments.
func (z zoneText) edit(b provider.Batch, serial uint32) (string, error) {
	changes := append([]rota.Change{b.Fence}, b.Changes...)
	missing := map[rota.Key]*rota.RRset{} // the wanted records that no line has
	for _, c := range changes {
		set := c.New
		set.Data = slices.Clone(set.Data)
		missing[c.Key()] = &set
	}
	lines, err := withoutUnwanted(z.withSerial(serial), missing)
	if err != nil {
		return "", err
	}
	var fresh []zoneLine
	for _, c := range changes {
		records, err := provider.RRs(*missing[c.Key()])
		if err != nil {
			why := text.CleanReason("%v", err)
			return "", &provider.Reason{Code: provider.CodeInternal, Zone: b.Zone, Name: c.Key().Name, Text: why}
		}
		for _, rr := range records {
			fresh = append(fresh, zoneLine{text: rr.String() + "\n", records: []dns.RR{rr}})
		}
	}
	return joinLines(insertIntoBlock(lines, fresh)), nil
}

// withSerial returns a copy of the lines with another serial.
func (z zoneText) withSerial(serial uint32) []zoneLine {
	lines := slices.Clone(z.lines)
	for i, l := range lines {
		if old := l.serial; old != nil {
			lines[i].text = l.text[:old.Offset] + strconv.FormatUint(uint64(serial), 10) + l.text[old.Offset+len(old.Raw):]
		}
	}
	return lines
}

// withoutUnwanted removes the lines that the changed RRsets no longer have. It takes the records of the other lines out
// of missing.
func withoutUnwanted(lines []zoneLine, missing map[rota.Key]*rota.RRset) ([]zoneLine, error) {
	kept := lines[:0]
	for _, l := range lines {
		stays := true
		for _, rr := range l.records {
			k, ok := keyOf(rr)
			set := missing[k]
			if !ok || set == nil {
				continue
			}
			data, err := provider.RData(rr)
			if err != nil {
				return nil, badZoneFile("%v", err)
			}
			at := slices.Index(set.Data, data)
			stays = at >= 0 && rr.Header().Ttl == set.TTL
			switch {
			case stays:
				set.Data = slices.Delete(set.Data, at, at+1)
			case l.generated:
				return nil, badZoneFile("%s is made by $GENERATE, which rota does not change", k)
			}
		}
		if stays {
			kept = append(kept, l)
		}
	}
	return kept, nil
}

// insertIntoBlock adds lines before rota's closing comment. If the file has no such block, it appends the block.
func insertIntoBlock(lines, fresh []zoneLine) []zoneLine {
	if len(fresh) == 0 {
		return lines
	}
	hasBegun := false
	for i, l := range lines {
		comment := strings.TrimSpace(l.text)
		if hasBegun && comment == zoneEnd {
			return slices.Insert(lines, i, fresh...)
		}
		hasBegun = hasBegun || comment == zoneBegin
	}
	if last := &lines[len(lines)-1]; !strings.HasSuffix(last.text, "\n") {
		last.text += "\n"
	}
	return slices.Concat(lines, []zoneLine{{text: zoneBegin + "\n"}}, fresh, []zoneLine{{text: zoneEnd + "\n"}})
}

// joinLines returns the text of the lines. A record may take its owner or its TTL from the record before it. If that
// record is now a different one, joinLines writes the former value into the line. For example, after "www 30 A 192.0.2.1"
// was removed, the next line "mail A 192.0.2.25" becomes "mail 30 A 192.0.2.25".
func joinLines(lines []zoneLine) string {
	var out strings.Builder
	var owner string
	var ttl uint32
	for _, l := range lines {
		if len(l.records) == 0 {
			out.WriteString(l.text)
			continue
		}
		h := l.records[0].Header()
		if l.inheritsOwner && !strings.EqualFold(h.Name, owner) {
			out.WriteString(h.Name)
		}
		out.WriteString(l.text[:l.ttlOffset])
		if l.inheritsTTL && h.Ttl != ttl {
			out.WriteString(strconv.FormatUint(uint64(h.Ttl), 10) + " ")
		}
		out.WriteString(l.text[l.ttlOffset:])

		ttl = l.records[len(l.records)-1].Header().Ttl
		if !l.generated {
			owner = h.Name
		}
	}
	return out.String()
}
