package migrate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// fileKind decides how a file combines with others. Files that start a program come first, because they name the others.
type fileKind int

const (
	manifestFile fileKind = iota
	unitFile              // or a drop-in
	scriptFile
	valuesFile // of a Helm chart
	otherFile
)

var (
	apiVersionForm     = regexp.MustCompile(`(?m)^apiVersion\s*:|"apiVersion"\s*:`)
	serviceSectionForm = regexp.MustCompile(`(?m)^\s*\[Service\]`)
)

// part is one of the files in a joined text.
type part struct {
	name   string
	before int // lines of the text before it
}

func (s *source) kind(p Program) fileKind {
	switch {
	case strings.HasPrefix(s.text, "#!"):
		return scriptFile
	case apiVersionForm.MatchString(s.text):
		return manifestFile
	case serviceSectionForm.MatchString(s.text):
		return unitFile
	}
	if docs, _ := s.documents(); p.helm && len(docs) == 1 && docs[0].kind == yaml.MappingNode && docs[0].get("services") == nil {
		return valuesFile
	}
	return otherFile
}

// join returns s and the files after it as one input. Manifests, a unit with its drop-ins, and Helm values become one text. All other files
// are spare until the input names them.
func (s *source) join(p Program) (*source, error) {
	byKind := map[fileKind][]*source{s.kind(p): {s}}
	for _, name := range s.args {
		f, err := s.file(name)
		if err != nil {
			return nil, err
		}
		kind := f.kind(p)
		byKind[kind] = append(byKind[kind], f)
	}
	all := &source{inputs: append([]string{s.name}, s.args...), readFile: s.readFile, files: s.files}
	for kind := range otherFile + 1 {
		leads := all.name == ""
		for i, f := range byKind[kind] {
			if !leads || i > 0 && (kind == scriptFile || kind == otherFile) {
				all.spare = append(all.spare, f)
				continue
			}
			if i > 0 {
				all.text += "\n---\n" // a line without = means nothing in a unit
			}
			all.name, all.layered = cmp.Or(all.name, f.name), kind == valuesFile
			all.parts = append(all.parts, part{f.name, strings.Count(all.text, "\n")})
			if all.text += f.text; len(all.text) > MaxInput {
				return nil, f.errorf(0, "the files together are larger than %d MiB, the limit", MaxInput>>20)
			}
		}
	}
	return all, nil
}

// take removes the first spare file that fits and returns it, or nil.
func (s *source) take(fits func(*source) bool) *source {
	i := slices.IndexFunc(s.spare, fits)
	if i < 0 {
		return nil
	}
	f := s.spare[i]
	s.spare = slices.Delete(s.spare, i, i+1)
	return f
}

// position returns the file that a line of the text came from, and the line there.
func (s *source) position(line int) (string, int) {
	for _, p := range slices.Backward(s.parts) {
		if line > p.before {
			return p.name, line - p.before
		}
	}
	return s.name, line
}

// overlay combines values as Helm does: maps are merged, and any other value replaces the earlier one.
func overlay(earlier, later *tree) *tree {
	if earlier.kind != yaml.MappingNode || later.kind != yaml.MappingNode {
		return later
	}
	at := map[string]int{}
	for i, p := range earlier.pairs {
		at[p.key] = i
	}
	for _, p := range later.pairs {
		if i, ok := at[p.key]; ok {
			earlier.pairs[i] = pair{p.key, p.line, overlay(earlier.pairs[i].value, p.value)}
		} else {
			earlier.pairs = append(earlier.pairs, p)
		}
	}
	return earlier
}
