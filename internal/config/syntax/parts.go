package syntax

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/config/source"
)

// Part is some services that stand one after the other in a file. Each part is parsed and built alone, so that the tree of a large file is never in memory
// as a whole, and so that a reload can use again what was made of a part.
type Part struct {
	File   *File
	lines  lineRange
	indent int    // of the names of services
	Text   string // empty: see Entries

	Entries []Entry // instead of Text, if the services were parsed with the rest of their file
}

// FirstLine returns the number of the line at which Text begins.
func (p *Part) FirstLine() int { return p.lines.first }

// lineRange is the lines of a file from first to last. The zero value is none.
type lineRange struct{ first, last int }

func (r lineRange) has(line int) bool { return line >= r.first && line <= r.last }

// Parts returns the services of all files that were parsed, in their order.
func (p *Parser) Parts() []Part { return p.parts }

// DigestAroundParts returns a digest of all files that were read, without their parts. A file that has nothing but
// services does not count.
func (p *Parser) DigestAroundParts() source.Digest {
	h := sha256.New()
	for _, path := range p.in.Paths() {
		sum, split := p.around[path]
		if !split {
			whole := p.in.Digest(path)
			sum = whole[:]
		}
		if sum != nil {
			fmt.Fprintf(h, "%q %x\n", path, sum)
		}
	}
	return source.Digest(h.Sum(nil))
}

// split parses a YAML file without what stands below its line "services:", and notes that as parts. It returns nil if the file has no such line, or if other
// lines could mean something else without it.
//
// A part begins only where a line is indented like the first service and begins with a letter, a digit or an underscore. There YAML ends whatever began
// above, unless it is a quoted text or brackets. With these open, the text before such a line cannot be parsed alone. Anchors and merge keys are the only
// other way in which services depend on the lines around them, and parse refuses them.
func (p *Parser) split(src *File) *Node {
	key := 1
	for key <= len(src.lines) && !isServicesKey(src.Line(key)) {
		key++
	}
	var parts []Part
	first, end := 0, key+1 // lines: of the first service, and behind the last one
	for ; end <= len(src.lines); end++ {
		line := src.Line(end)
		text := strings.TrimLeft(line, " ")
		if text == "" || text[0] == '#' {
			continue
		}
		if text[0] == '\t' { // whether YAML takes it depends on the lines above
			return nil
		}
		indent := len(line) - len(text)
		if indent == 0 {
			break
		}
		if len(parts) == 0 {
			first = end
			parts = append(parts, Part{File: src, lines: lineRange{first: key + 1}, indent: indent})
		} else if indent == parts[0].indent && isWordByte(text[0]) {
			if crc32.ChecksumIEEE([]byte(text))%p.o.PerPart == 0 {
				parts = append(parts, Part{File: src, lines: lineRange{first: end}, indent: indent})
			}
		}
	}
	if len(parts) == 0 {
		return nil
	}
	begin, rest := src.lines[key], ""
	if end <= len(src.lines) {
		rest = src.Text[src.lines[end-1]:]
	}
	root := parseMap(src.Text[:begin] + rest)
	if root == nil {
		return nil
	}
	moveLines(root, key+1, end-key-1)
	found := false
	for i := 0; i+1 < len(root.Content); i += 2 {
		k, v := root.Content[i], root.Content[i+1]
		if k.Line == key && k.Column == 1 && k.Value == "services" && v.Kind == yaml.ScalarNode && v.Tag == "!!null" && v.Value == "" && v.Anchor == "" {
			root.Content[i+1], found = &yaml.Node{Kind: yaml.MappingNode, Line: first, Column: parts[0].indent + 1}, true
		}
	}
	if !found {
		return nil
	}
	src.services = lineRange{key + 1, end - 1}
	for i := range parts {
		part, to := &parts[i], len(src.Text)-len(rest)
		if part.lines.last = end - 1; i+1 < len(parts) {
			part.lines.last = parts[i+1].lines.first - 1
			to = int(src.lines[part.lines.last])
		}
		part.Text = src.Text[src.lines[part.lines.first-1]:to]
	}
	p.parts = append(p.parts, parts...)
	if onlyComments(src.Text[:src.lines[key-1]]) && onlyComments(rest) {
		p.around[src.Name] = nil
	} else {
		sum := source.DigestOf(src.Text[:begin] + "\x00" + rest)
		p.around[src.Name] = sum[:]
	}
	return p.yamlNode(src, root, nil)
}

// isServicesKey reports whether a line has the key services and no value.
func isServicesKey(line string) bool {
	rest, ok := strings.CutPrefix(line, "services:")
	value, _, _ := strings.Cut(rest, " #")
	return ok && strings.TrimSpace(value) == ""
}

func isWordByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c >= 'A' && c <= 'Z' || c == '_'
}

// parseMap returns the map that a text is, written without braces and not indented, or nil if it is none.
func parseMap(text string) *yaml.Node {
	var doc yaml.Node
	if err := loadYAML(text, &doc); err != nil || len(doc.Content) != 1 {
		return nil
	}
	root := doc.Content[0]
	if root.Kind != yaml.MappingNode || root.Style&yaml.FlowStyle != 0 || root.Column != 1 {
		return nil
	}
	return root
}

// moveLines adds n to the numbers of all lines from first on.
func moveLines(y *yaml.Node, first, n int) {
	if y.Line >= first {
		y.Line += n
	}
	for _, c := range y.Content {
		moveLines(c, first, n)
	}
}

// Parse returns the services of a part, or nil if they cannot be parsed without the rest of the file. It needs only the
// text, so it may run in another goroutine than the parser.
func (p *Part) Parse() *yaml.Node {
	root := parseMap("services:\n" + p.Text)
	if root == nil || len(root.Content) != 2 {
		return nil
	}
	services := root.Content[1]
	if services.Kind != yaml.MappingNode || services.Style&yaml.FlowStyle != 0 || services.Column != p.indent+1 || hasAnchor(services) {
		return nil
	}
	for i := 0; i < len(services.Content); i += 2 {
		if services.Content[i].Value == "<<" {
			return nil
		}
	}
	moveLines(services, 0, p.lines.first-2)
	return services
}

func hasAnchor(y *yaml.Node) bool {
	if y.Anchor != "" || y.Kind == yaml.AliasNode {
		return true
	}
	for _, c := range y.Content {
		if hasAnchor(c) {
			return true
		}
	}
	return false
}

// takeServices moves the services of a file that was parsed as a whole into a part.
func (p *Parser) takeServices(root *Node) {
	if s := root.Child("services"); s != nil && len(s.Entries) > 0 {
		p.parts = append(p.parts, Part{File: s.At.File, Entries: s.Entries})
		s.Entries = nil
	}
}
