package config

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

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
	refuse := func(p Problem) rota.TargetFile { return rota.TargetFile{Path: path, Trouble: p.Error()} }
	if len(text) > left.bytes {
		return refuse(Problem{File: path, Message: fmt.Sprintf("the files of one block may have %d MiB; spread them over several blocks", maxConfig>>20)})
	}
	left.bytes -= len(text)
	in := newInput(o)
	var root *node
	if file := newSource(path, PlainText(text)); !file.isEmpty() {
		root = in.newParser(parserOptions{lenient: true}).tree(file)
	}
	switch {
	case in.failed():
	case root == nil:
		f := refuse(Problem{File: path, Message: "is empty (write [] for no targets)"})
		f.Blank = !strings.EqualFold(filepath.Ext(path), ".json")
		return f
	case root.kind != isNull: // Go writes null for a list without elements
		for _, g := range root.items {
			settleGroup(g)
		}
		targetGroups.check(&examiner{input: in, checks: newCheckFormat(o.Checks)}, root, "the file")
	}
	if in.failed() {
		return refuse(in.allErrors()[0])
	}
	f, after := rota.TargetFile{Path: path}, *left
	for _, g := range root.items {
		list, labels := elements(g.get("targets")), pairs(g.get("labels"))
		if after.targets -= len(list); after.targets < 0 {
			return refuse(g.at.problemWithoutLines(fmt.Sprintf("the files of one block may have %d targets; spread them over several blocks", maxTargets), ""))
		}
		if len(list) > 0 && len(labels) > after.labels/len(list) {
			return refuse(g.at.problemWithoutLines(fmt.Sprintf("the targets of one block may have %d labels together; remove some labels", maxTargetLabels), ""))
		}
		after.labels -= len(list) * len(labels)
		for key, value := range labels {
			labels[key] = labelLine(value)
		}
		for _, t := range list {
			f.Targets = append(f.Targets, rota.FileTarget{Place: t.at.String(), Address: strings.TrimSpace(t.text), Labels: labels})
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
func settleGroup(g *node) {
	last := map[string]*node{}
	for i := range g.keys {
		e := &g.keys[i]
		e.key = strings.ToLower(e.key)
		last[e.key] = e.value
	}
	g.keys = slices.DeleteFunc(g.keys, func(e entry) bool {
		return last[e.key] != e.value || e.value.kind == isNull && (e.key == "targets" || e.key == "labels")
	})
}

// labelLine returns the value of a label as an endpoint can have it: one line of limited length.
func labelLine(s string) string {
	s = strings.ToValidUTF8(s[:min(len(s), maxTargetLabel)], "")
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
}
