package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// width is the length of lines that the writer aims at.
const width = 120

// document is the new configuration with its comments.
type document struct {
	notes
	title   string   // of the old program
	head    []string // what to do with the file
	fields  object
	secrets []Secret
}

// value is a scalar, a list or an object.
type value any

// scalar is text as it is written in YAML. quote makes one of any text.
type scalar string

type list []value

// filled is a list of short texts. If it needs several lines, each has as many as fit.
type filled []string

// block is text of several lines, each of plain ASCII.
type block []string

type object []field

type field struct {
	key     string
	value   value
	comment string
}

// anchored is a value that other places repeat by *NAME.
type anchored struct {
	name  string
	value value
}

func (o *object) add(key string, v value, comment string) {
	*o = append(*o, field{key, v, comment})
}

// addOnce adds a field. If an earlier one has the same text, it gets an anchor that begins with kind, and this one repeats it. first has the positions of the texts.
func (o *object) addOnce(first map[string]int, text, kind string, f field) {
	if i, again := first[text]; again {
		name := kind + strconv.Itoa(i+1)
		(*o)[i].value, f.value = anchored{name, f.value}, scalar("*"+name)
	} else {
		first[text] = len(*o)
	}
	*o = append(*o, f)
}

// arguments returns the input as it is typed in a shell.
func (s *source) arguments() string {
	names := slices.Clone(s.inputs)
	if names == nil {
		names = []string{s.name}
	}
	for i, name := range names {
		switch {
		case name == "":
			names[i] = "FLAGS…"
		case name == "-":
			names[i] = "FILE"
		case !plainForm.MatchString(name):
			names[i] = "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
		}
	}
	return strings.Join(names, " ")
}

// secretCommandStart marks the comments that are never wrapped, so that they can be pasted.
const secretCommandStart = "(umask 077; "

// secretCommand returns the shell command that writes a secret into the file that the configuration names.
func (s *source) secretCommand(program, file string) string {
	return fmt.Sprintf("%srota migrate %s --secret %s %s >%s)", secretCommandStart, program, file, s.arguments(), file)
}

// keyWith begins a TSIG key. A weak algorithm stays, because the name server knows the key by it.
func keyWith(algorithm string) object {
	key := object{}
	if algorithm != "" {
		key.add("algorithm", quote(algorithm), "")
	}
	if algorithm == "hmac-md5" || algorithm == "hmac-sha1" {
		key.add("allow_weak", scalar("true"), "")
	}
	return key
}

// secret returns the reference to a secret that rota reads from a file beside the configuration.
func (d *document) secret(file, text string) object {
	d.secrets = append(d.secrets, Secret{file, text + "\n"})
	return object{{"file", quote(file), ""}}
}

var (
	plainForm = regexp.MustCompile(`^[A-Za-z0-9_./][A-Za-z0-9_./%@+-]*$`)
	wordForm  = regexp.MustCompile(`(?i)^(?:y|n|yes|no|on|off|true|false|null|\.inf|\.nan)$`)
	dateForm  = regexp.MustCompile(`^\d+-\d+-\d+`)
)

// quote writes text of the input, so that rota reads the same text.
func quote(text string) scalar {
	text = strings.ReplaceAll(text, "${", "$${")
	_, number := strconv.ParseFloat(strings.ReplaceAll(text, "_", ""), 64)
	_, integer := strconv.ParseInt(text, 0, 64)
	if plainForm.MatchString(text) && !wordForm.MatchString(text) && !dateForm.MatchString(text) && number != nil && integer != nil {
		return scalar(text)
	}
	return scalar(strconv.Quote(text))
}

func quoteAll(texts []string) list {
	var out list
	for _, t := range texts {
		out = append(out, quote(t))
	}
	return out
}

// span writes a duration in the largest unit without a rest.
func span(d time.Duration) scalar {
	for _, u := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}} {
		if d >= u.length && d%u.length == 0 {
			return scalar(fmt.Sprintf("%d%s", d/u.length, u.name))
		}
	}
	return scalar(fmt.Sprintf("%dms", d/time.Millisecond))
}

func (d *document) write() []byte {
	w := &writer{}
	for _, text := range slices.Concat(d.head, d.urgent()) {
		w.comment("", "# ", text)
	}
	for _, f := range d.fields {
		w.field("", "", f)
	}
	if len(d.differences) > 0 {
		w.b.WriteString("\n# Differences from " + d.title + ":\n")
		for _, text := range d.differences {
			w.comment("", "# - ", text)
		}
	}
	return []byte(w.b.String())
}

type writer struct{ b strings.Builder }

// printable keeps comments on their line.
func printable(r rune) rune {
	if r == '\t' || r == '\n' {
		return ' '
	}
	if !unicode.IsPrint(r) {
		return '?'
	}
	return r
}

// comment writes text in lines that begin with #. The lines after the first are indented like the text.
func (w *writer) comment(indent, lead, text string) {
	line := indent + lead
	rest := indent + "#" + strings.Repeat(" ", len(lead)-1)
	fresh := true
	for _, word := range strings.Fields(strings.Map(printable, text)) {
		if !fresh && len(line)+1+len(word) > width && !strings.HasPrefix(text, secretCommandStart) {
			w.b.WriteString(line + "\n")
			line, fresh = rest, true
		}
		if !fresh {
			line += " "
		}
		line, fresh = line+word, false
	}
	w.b.WriteString(strings.TrimRight(line, " ") + "\n")
}

// flow writes a value on one line. It reports false if the value has comments or anchors, which need lines of their own.
func flow(v value) (string, bool) {
	switch v := v.(type) {
	case scalar:
		return string(v), true
	case filled:
		return flow(quoteAll(v))
	case list:
		parts := make([]string, len(v))
		for i, item := range v {
			text, ok := flow(item)
			if !ok {
				return "", false
			}
			parts[i] = text
		}
		return "[" + strings.Join(parts, ", ") + "]", true
	case object:
		parts := make([]string, len(v))
		for i, f := range v {
			text, ok := flow(f.value)
			if !ok || f.comment != "" {
				return "", false
			}
			parts[i] = string(quote(f.key)) + ": " + text
		}
		return "{" + strings.Join(parts, ", ") + "}", true
	}
	return "", false
}

// field writes a key with its value: on one line if there is room. lead is the hyphen before the first key of an item.
func (w *writer) field(indent, lead string, f field) {
	name := ""
	if a, ok := f.value.(anchored); ok {
		f.value, name = a.value, " &"+a.name
	}
	start := indent + lead + string(quote(f.key)) + ":" + name
	inner := indent + strings.Repeat(" ", len(lead))
	if b, isBlock := f.value.(block); isBlock {
		w.b.WriteString(start + " |\n")
		for _, line := range b {
			w.b.WriteString(inner + "  " + strings.ReplaceAll(line, "${", "$${") + "\n")
		}
		return
	}
	text, ok := flow(f.value)
	o, isObject := f.value.(object)
	block := isObject && len(o) > 0 && (indent+lead == "" && many(o) || name != "")
	line := start + " " + text
	if _, isScalar := f.value.(scalar); !ok || block || len(line) > width && !isScalar {
		line = start
	}
	whole := line != start
	if f.comment != "" {
		if len(line)+4+len(f.comment) <= width+20 {
			line += "  # " + strings.Map(printable, f.comment)
		} else {
			w.comment(inner, "# ", f.comment)
		}
	}
	w.b.WriteString(line + "\n")
	if whole {
		return
	}
	switch v := f.value.(type) {
	case object:
		for _, f := range v {
			w.field(inner+"  ", "", f)
		}
	case filled:
		w.fill(inner+"  ", v)
	case list:
		for _, item := range v {
			w.item(inner+"  ", item)
		}
	}
}

func (w *writer) fill(indent string, texts filled) {
	line := indent + "["
	for i, text := range texts {
		word := string(quote(text))
		if i > 0 && len(line)+len(word) >= width {
			w.b.WriteString(strings.TrimSuffix(line, " ") + "\n")
			line = indent + " "
		}
		line += word + ", "
	}
	w.b.WriteString(strings.TrimSuffix(line, ", ") + "]\n")
}

// many reports whether the entries of an object are better on their own lines: names of services, checks and publishers.
func many(o object) bool {
	for _, f := range o {
		if _, ok := f.value.(object); ok {
			return true
		}
	}
	return false
}

func (w *writer) item(indent string, v value) {
	text, ok := flow(v)
	o, isObject := v.(object)
	if !isObject || len(o) == 0 || ok && len(indent)+2+len(text) <= width {
		w.b.WriteString(indent + "- " + text + "\n")
		return
	}
	for i, f := range o {
		if i == 0 {
			w.field(indent, "- ", f)
		} else {
			w.field(indent+"  ", "", f)
		}
	}
}
