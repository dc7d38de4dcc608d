package syntax

import (
	"iter"
	"strings"

	"go.yaml.in/yaml/v4"
)

// folding is what Joints needs to find the lines of a scalar again. The YAML library tells only where a scalar begins.
type folding struct {
	visible int32 // bytes of the value that are not white space, before variables are replaced; 0: no lines were joined
	quote   byte  // 0: the scalar has no quotes
}

func foldingOf(y *yaml.Node) folding {
	if y.Style&yaml.LiteralStyle != 0 || !strings.Contains(y.Value, " ") {
		return folding{}
	}
	var f folding
	for i := range len(y.Value) {
		if y.Value[i] > ' ' {
			f.visible++
		}
	}
	switch {
	case y.Style&yaml.DoubleQuotedStyle != 0:
		f.quote = '"'
	case y.Style&yaml.SingleQuotedStyle != 0:
		f.quote = '\''
	}
	return f
}

// take returns the part of a line that belongs to the scalar, and counts it. It reads no further than that part,
// because the line may hold the whole file.
func (f *folding) take(line string) string {
	var taken strings.Builder
	for line != "" && f.visible > 0 {
		value, size := f.firstByte(line)
		if value > " " {
			f.visible--
		}
		taken.WriteString(value)
		line = line[size:]
	}
	return taken.String()
}

// firstByte returns the value of the byte or the escape that begins a text, and the number of bytes that it takes.
// Rare escapes only lose their backslash. They are longer than their values, so no line after the scalar is taken for
// a part of it.
func (f *folding) firstByte(text string) (value string, size int) {
	switch {
	case f.quote == '\'' && strings.HasPrefix(text, "''"):
		return "'", 2
	case f.quote != '"' || text[0] != '\\':
		return text[:1], 1
	}
	if value, isCommon := commonEscapes[text[:min(2, len(text))]]; isCommon {
		return value, 2
	}
	return "", 1
}

var commonEscapes = map[string]string{`\\`: `\`, `\"`: `"`, `\n`: "\n", `\t`: "\t"}

// Joint is a line that YAML has appended to the line before it (YAML 1.2, §6.5).
type Joint struct {
	At       Place
	Line     string // without its indentation, and up to a line break that YAML keeps
	Previous string // the line before it, from the last line break that YAML keeps
	IsFirst  bool   // Previous is not appended to an earlier line
}

// Joints yields the lines of a scalar that YAML has joined, with their variables as they are written. Only a block after
// | keeps all line breaks.
func (n *Node) Joints() iter.Seq[Joint] {
	return func(yield func(Joint) bool) {
		file, rest := n.At.File, n.folding
		if file == nil || rest.visible == 0 {
			return
		}
		previous, isFirst := "", true
		add := func(line string) {
			lastBreak := strings.LastIndexByte(line, '\n')
			isFirst = previous == "" || lastBreak >= 0
			previous = line[lastBreak+1:]
		}
		if !n.Block {
			add(rest.take(n.firstLine()))
		}
		margin := 0 // the column of the first line of a block
		for number := n.At.Line + 1; rest.visible > 0 && number <= file.LineCount(); number++ {
			at := file.LineAt(number)
			line := rest.take(strings.TrimSpace(file.Line(number)))
			if margin == 0 && line != "" {
				margin = at.Column
			}
			if keepsBreaks := line == "" || n.Block && at.Column > margin; keepsBreaks {
				previous = ""
				continue
			}
			first, _, _ := strings.Cut(line, "\n")
			if previous != "" && first != "" && !yield(Joint{At: at, Line: first, Previous: previous, IsFirst: isFirst}) {
				return
			}
			add(line)
		}
	}
}

// firstLine returns the text of a scalar in the line where it begins, without its anchor and its opening quote.
func (n *Node) firstLine() string {
	text := n.At.File.lineFrom(n.At.Line, n.At.Column)
	if strings.HasPrefix(text, "&") {
		_, text, _ = strings.Cut(text, " ")
	}
	return strings.TrimPrefix(strings.TrimSpace(text), string(n.folding.quote))
}
