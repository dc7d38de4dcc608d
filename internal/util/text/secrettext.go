package text

import (
	"fmt"
	"strings"
	"unicode"
)

// falseBlanks are characters that look like a blank, or like nothing, and are none of the blanks that programs expect. Web pages and word processors
// put them into texts.
var falseBlanks = map[rune]string{
	0xa0: "no-break space", 0x2002: "en space", 0x2003: "em space", 0x2007: "figure space", 0x2009: "thin space", 0x200a: "hair space",
	0x202f: "narrow no-break space", 0x3000: "ideographic space", 0xad: "soft hyphen", 0x200b: "zero width space", 0x2060: "word joiner",
	0xfeff: "byte order mark", 0x2028: "line separator", 0x2029: "paragraph separator", 0x200e: "left-to-right mark", 0x200f: "right-to-left mark",
	0x202a: "left-to-right embedding", 0x202c: "end of a text direction", 0x202d: "left-to-right override",
}

// FalseBlank names a character that looks like a blank, or like nothing, and is none of the blanks that programs expect. It is empty for all others.
func FalseBlank(r rune) string {
	if r < 0x80 {
		return ""
	}
	return falseBlanks[r]
}

// SecretValue returns the secret that a file, a variable or a credential holds. People also save it in quotes, or as a shell or a program like certbot
// reads it: NAME=VALUE. Then left names what does not belong to the secret; otherwise it is empty. problem says which character nobody can have meant.
func SecretValue(text string) (value, left, problem string) {
	value = trimmed(text)
	if name, rest, ok := assigned(lastLine(value)); ok {
		value, left = rest, name+"= before it"
	}
	if n := len(value); n > 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		value = trimmed(value[1 : n-1])
		if left == "" {
			left = "the quotes around it"
		}
	}
	if strings.ContainsAny(value, "\r\n") {
		return value, left, "" // a whole file, such as one with a key for a name server, which may have comments
	}
	position := 0
	for _, r := range value {
		position++
		if name := FalseBlank(r); name != "" {
			return value, left, fmt.Sprintf("has a %s, U+%04X, as character %d of the secret: copy the secret again, or write it by hand", name, r, position)
		}
	}
	return value, left, ""
}

func trimmed(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || FalseBlank(r) != "" })
}

// lastLine returns the last line of a text if all others are empty or comments, and otherwise nothing.
func lastLine(text string) string {
	above, last := "", text
	if i := strings.LastIndexAny(text, "\r\n"); i >= 0 {
		above, last = text[:i], text[i+1:]
	}
	for line := range strings.FieldsFuncSeq(above, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line = trimmed(line); line != "" && line[0] != '#' && line[0] != ';' {
			return ""
		}
	}
	return last
}

// assigned reads NAME=VALUE. A password may look like that as well, so the name must be one that is usual for a secret or for a variable.
func assigned(line string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(line, "=")
	name, value = strings.TrimSpace(name), trimmed(value)
	name, exported := strings.CutPrefix(name, "export ")
	name = strings.TrimSpace(name)
	isWord := name != "" && (name[0] < '0' || name[0] > '9') && !strings.ContainsFunc(name, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	})
	isVariable := strings.Contains(name, "_") && name == strings.ToUpper(name)
	ok = ok && isWord && strings.Trim(value, "=") != "" && (exported || isVariable || SecretName(name)) // base64 ends with =
	return name, value, ok
}
