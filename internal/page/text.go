package page

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// part is a piece of a sentence. Names, addresses and commands are shown in another font, so that they can be told from the words around them.
type part struct {
	Text string
	Mono bool
}

// names matches commands in backquotes, pages of the manual, URLs, IP addresses with the sign of a change, and domain names.
var names = regexp.MustCompile("`[^`]+`" +
	`|\bdocs/[\w/-]+\.md(?:#[\w-]+)?` +
	`|\b[a-z]+://[^\s;,)]*[^\s;,).:]` +
	`|[+-]?[0-9a-fA-F]{0,4}(?::[0-9a-fA-F]{0,4}){2,7}(?:/\d+)?` +
	`|[+-]?\b\d{1,3}(?:\.\d{1,3}){3}(?:[:/]\d+)?\b` +
	`|(?:\*\.)?\b(?:[\pL\d_](?:[\pL\d_-]*[\pL\d])?\.)+[\pL][\pL\d-]*[\pL\d]\b(?:/[\pL\d.:-]*[\pL\d])?`)

// parts splits a sentence for people at its names. It hides secrets, as the API does in its answers.
func parts(s string) []part {
	s = humanize.CheckText(text.Hide(s))
	var out []part
	end := 0
	for _, m := range names.FindAllStringIndex(s, -1) {
		if found := s[m[0]:m[1]]; !strings.ContainsAny(found, "`.") && !strings.Contains(found, "://") { // an IPv6 address, or a time
			address, _, _ := strings.Cut(strings.TrimLeft(found, "+-"), "/")
			if _, err := netip.ParseAddr(address); err != nil {
				continue
			}
		}
		if m[0] > end {
			out = append(out, part{s[end:m[0]], false})
		}
		out = append(out, part{monoText(s[m[0]:m[1]]), true})
		end = m[1]
	}
	if end < len(s) {
		out = append(out, part{s[end:], false})
	}
	return out
}

// monoText returns what is shown for a match of names. People copy commands and URLs, so their names stay as they are.
func monoText(match string) string {
	if strings.HasPrefix(match, "`") || strings.Contains(match, "://") {
		return strings.Trim(match, "`")
	}
	return readableName(match)
}

// readableName adds the letters of an international name. The encoded form stays, because letters of different scripts
// can look alike, and because logs and other programs show that form.
func readableName(name string) string {
	if decoded := config.DecodeName(name); decoded != name {
		return decoded + " (" + name + ")"
	}
	return name
}

// withoutNesting turns a remark in parentheses within another one into a part of that remark. A headline quotes reasons
// that have parentheses of their own. Those that belong to a word, as in net(eth0), stay.
func withoutNesting(s string) string {
	var out []byte
	var dropped []bool // for each open parenthesis
	for i := range len(s) {
		c := s[i]
		switch {
		case c == '(':
			isInnerRemark := len(dropped) > 0 && s[i-1] == ' '
			dropped = append(dropped, isInnerRemark)
			if isInnerRemark {
				out = append(out[:len(out)-1], ", "...)
				continue
			}
		case c == ')' && len(dropped) > 0:
			wasDropped := dropped[len(dropped)-1]
			dropped = dropped[:len(dropped)-1]
			if wasDropped {
				continue
			}
		}
		out = append(out, c)
	}
	return string(out)
}

// hasLongWord reports whether a headline needs smaller letters on a phone, so that a name fits on one line.
func hasLongWord(title string) bool {
	return slices.ContainsFunc(strings.Fields(title), func(w string) bool { return len(w) > 20 })
}

// capitalized makes the beginning of a sentence from a text that begins with a word of rota.
func capitalized(s string) string { return strings.ToUpper(s[:1]) + s[1:] }
