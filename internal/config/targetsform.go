package config

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Programs write files with targets for Prometheus, so rota accepts what Prometheus does, also where it is stricter with a configuration.

// targetGroups is the form of a file with targets, that of Prometheus' file_sd.
var targetGroups = list{of: object{name: "group", fields: []field{
	{key: "targets", shape: list{of: required}},
	{key: "labels", shape: dict{what: "label", keys: anyKey, of: scalar{want: "a text", null: true}}},
}}}

// maxTargetLabel is how many bytes of the value of a label are kept.
const maxTargetLabel = 1024

// targetBudget is what the other files of a block may still have.
type targetBudget struct{ bytes, targets, labels int }

// readTargets reads the text of one file. Trouble has the first problem.
func readTargets(path, text string, left *targetBudget, o Options) rota.TargetFile {
	refuse := func(p syntax.Problem) rota.TargetFile { return rota.TargetFile{Path: path, Trouble: p.Error()} }
	if len(text) > left.bytes {
		return refuse(syntax.Problem{File: path, Message: fmt.Sprintf("the files of one block may have %d MiB; spread them over several blocks", source.MaxSize>>20)})
	}
	left.bytes -= len(text)
	in := newInput(o)
	var root *syntax.Node
	if file := syntax.NewFile(path, PlainText(text)); !file.IsEmpty() {
		root = in.newParser(syntax.Options{Lenient: true}).Parse(file)
	}
	switch {
	case in.Failed():
	case root == nil:
		f := refuse(syntax.Problem{File: path, Message: "is empty (write [] for no targets)"})
		f.Blank = !strings.EqualFold(filepath.Ext(path), ".json")
		return f
	case root.Kind != syntax.Null: // Go writes null for a list without elements
		for _, g := range root.Items {
			settleGroup(g)
		}
		targetGroups.check(&examiner{input: in, checks: newCheckFormat(o.Checks)}, root, "the file")
	}
	if in.Failed() {
		return refuse(in.Errors()[0])
	}
	f, after := rota.TargetFile{Path: path}, *left
	for _, g := range root.Items {
		list, labels := elements(g.Get("targets")), pairs(g.Get("labels"))
		if after.targets -= len(list); after.targets < 0 {
			return refuse(g.At.ProblemWithoutLines(fmt.Sprintf("the files of one block may have %d targets; spread them over several blocks", maxTargets), ""))
		}
		if len(list) > 0 && len(labels) > after.labels/len(list) {
			return refuse(g.At.ProblemWithoutLines(fmt.Sprintf("the targets of one block may have %d labels together; remove some labels", maxTargetLabels), ""))
		}
		after.labels -= len(list) * len(labels)
		for key, value := range labels {
			labels[key] = labelLine(value)
		}
		for _, t := range list {
			f.Targets = append(f.Targets, rota.FileTarget{Place: t.At.String(), Address: strings.TrimSpace(t.Text), Labels: labels})
		}
	}
	*left = after
	return f
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// PlainText returns a text as UTF-8 with the line ends of Unix. Windows PowerShell writes UTF-16.
func PlainText(s string) string {
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(s, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(s, "\xfe\xff"):
		order = binary.BigEndian
	}
	if order != nil && len(s)%2 == 0 {
		units := make([]uint16, len(s)/2)
		for i := range units {
			units[i] = order.Uint16([]byte(s[2*i : 2*i+2]))
		}
		s = string(utf16.Decode(units))
	}
	return lineEnds.Replace(strings.ToValidUTF8(strings.TrimPrefix(s, "\ufeff"), "\ufffd"))
}

// settleGroup reads the keys of a group as encoding/json does: in any case, the last of equal ones, and null as nothing.
func settleGroup(g *syntax.Node) {
	last := map[string]*syntax.Node{}
	for i := range g.Entries {
		e := &g.Entries[i]
		e.Key = strings.ToLower(e.Key)
		last[e.Key] = e.Value
	}
	g.Entries = slices.DeleteFunc(g.Entries, func(e syntax.Entry) bool {
		return last[e.Key] != e.Value || e.Value.Kind == syntax.Null && (e.Key == "targets" || e.Key == "labels")
	})
}

// labelLine returns the value of a label as an endpoint can have it: one line of limited length.
func labelLine(s string) string {
	s = strings.ToValidUTF8(s[:min(len(s), maxTargetLabel)], "")
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
}
