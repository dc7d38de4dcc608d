package probe

import (
	"bytes"
	"regexp"
	"slices"
	"unicode/utf8"

	"golang.org/x/net/html/charset"
	"golang.org/x/text/encoding/charmap"
)

// decode adds the text of a body that declares another charset than UTF-8, because patterns are written in UTF-8.
func (r *run) decode(a httpResponse) httpResponse {
	if !slices.ContainsFunc(a.body, dependsOnCharset) {
		return a
	}
	r.offloadLarge(len(a.body), func() { a.decoded = inDeclaredCharset(a.body, a.value("Content-Type")) })
	return a
}

// inDeclaredCharset converts a body from the charset that its byte order mark, its Content-Type or its meta element
// declares. It returns nil if there is no such declaration.
func inDeclaredCharset(body []byte, contentType string) []byte {
	declared, name, _ := charset.DetermineEncoding(body, contentType)
	isGuess := declared == charmap.Windows1252 // the library's default; it wraps every encoding that a page has named
	if isGuess || name == "utf-8" {
		return nil
	}
	text, err := declared.NewDecoder().Bytes(body)
	if err != nil {
		return nil
	}
	return bytes.TrimPrefix(text, []byte("\ufeff"))
}

// dependsOnCharset reports whether a byte may be part of text that is not ASCII. UTF-16 has zeros, and ISO-2022-JP has
// escape sequences.
func dependsOnCharset(b byte) bool { return b >= utf8.RuneSelf || b == 0 || b == 0x1b }

// find returns the first match of a pattern in the bytes of the body, or else in its decoded text.
func (a *httpResponse) find(pattern *regexp.Regexp) []byte {
	if found := pattern.Find(a.body); found != nil || a.decoded == nil {
		return found
	}
	return pattern.Find(a.decoded)
}

// matches reports whether a pattern matches the bytes of the body or its decoded text.
func (a *httpResponse) matches(pattern *regexp.Regexp) bool {
	return pattern.Match(a.body) || a.decoded != nil && pattern.Match(a.decoded)
}
