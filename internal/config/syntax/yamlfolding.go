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

// take returns the part of a line that belongs to the scalar, and counts it.
func (f *folding) take(line string) string {
	switch f.quote {
	case '"':
		line = commonEscapes.Replace(line)
	case '\'':
		line = strings.ReplaceAll(line, "''", "'")
	}
	for i := range len(line) {
		if f.visible == 0 {
			return line[:i]
		}
		if line[i] > ' ' {
			f.visible--
		}
	}
	return line
}

// commonEscapes only approximates other escapes. They are longer than their values, so no line after the scalar is
// taken for a part of it.
var commonEscapes = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\n`, "\n", `\t`, "\t", `\`, "")

// Joint is a line that YAML has appended to the line before it (YAML 1.2, §6.5).
type Joint struct {
	At     Place
	Before string // the text since the last line break that YAML has kept
	Line   string // without its indentation
}

// Joints yields the lines of a scalar that YAML has joined, with their variables as they are written. Only a block after
// | keeps all line breaks.
func (n *Node) Joints() iter.Seq[Joint] {
	return func(yield func(Joint) bool) {
		file, rest := n.At.File, n.folding
		if file == nil || rest.visible == 0 {
			return
		}
		var before strings.Builder
		add := func(line string) {
			if end := strings.LastIndexByte(line, '\n'); end >= 0 {
				before.Reset()
				line = line[end+1:]
			}
			if line != "" {
				before.WriteString(line + " ")
			}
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
				before.Reset()
				continue
			}
			first, _, _ := strings.Cut(line, "\n")
			if before.Len() > 0 && first != "" && !yield(Joint{at, before.String(), first}) {
				return
			}
			add(line)
		}
	}
}

// firstLine returns the text of a scalar in the line where it begins, without its anchor and its opening quote.
func (n *Node) firstLine() string {
	line := []rune(n.At.File.Line(n.At.Line))
	text := string(line[min(n.At.Column-1, len(line)):])
	if strings.HasPrefix(text, "&") {
		_, text, _ = strings.Cut(text, " ")
	}
	return strings.TrimPrefix(strings.TrimSpace(text), string(n.folding.quote))
}
