package config

import (
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// reportLostRecords reports a text of records that has fewer records than its author has written. It returns false if
// that is an error, so that the text need not be read.
func (b *zoneBuilder) reportLostRecords(z *zone, n *syntax.Node) bool {
	if n.EmptyVariable != "" && strings.TrimSpace(n.Text) == "" {
		b.warnOfSkipped(n.At, "set the variable, or remove records",
			"zone "+z.Name.Short()+": records is empty, because the variable "+n.EmptyVariable+" is empty")
	}
	var before joinedEntry
	for joint := range n.Joints() {
		if joint.IsFirst {
			before = joinedEntry{}
		}
		before.add(joint.Previous)
		if !before.isComplete() || !isEntry(joint.Line) {
			continue
		}
		const hint = "write `records: |`, and the records below it"
		message := "zone " + z.Name.Short() + ": YAML joins this line to the line before it, so its record is lost"
		if b.o.IsEdit {
			b.Fail(joint.At, hint, "%s", message)
			return false
		}
		b.warnOfSkipped(joint.At, hint, message)
		break
	}
	return true
}

// warnOfSkipped warns of records that rota does not serve. See Config.Skipped.
func (in *input) warnOfSkipped(at syntax.Place, hint, message string) {
	in.Warn(at, hint, "%s", message)
	in.skipped = append(in.skipped, at.ProblemWithoutLines(message, hint))
}

// isEntry reports whether a line is a directive or a record by itself, with or without an owner. The data of a record
// is not judged if it has a variable, or if it goes on in the next line.
func isEntry(line string) bool {
	for e := range zonelex.Entries(line) {
		if e.Blank || e.Unmatched == '"' || e.Unmatched == ')' {
			return false
		}
		if zoneread.IsDirective(e) && !strings.HasPrefix(line, "${") {
			return true
		}
		words, goesOn := e.Words(), e.Unmatched == '('
		if goesOn {
			words = append(words, zonelex.Word{Raw: "data"}) // stands for the next lines
		}
		isPartial := goesOn || strings.Contains(line, "${")
		return isRecord(words, true, isPartial) || isRecord(words, false, isPartial)
	}
	return false
}

func isRecord(words []zonelex.Word, hasOwner, isPartial bool) bool {
	if len(words) == 0 {
		return false
	}
	r := zoneread.Reader{Origin: ".", Owner: "."}
	x, err := r.Split(words, hasOwner)
	if err != nil {
		return false
	}
	if isPartial {
		return dns.StringToType[x.TypeName()] != 0
	}
	_, err = r.Parse(x)
	return err == nil
}
