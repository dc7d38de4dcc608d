package config

import (
	"encoding/hex"
	"errors"
	"regexp"
	"strings"
	"unicode"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

func withoutSpaces(s string) string { return strings.Join(strings.Fields(s), "") }

// parseHex returns hexadecimal digits in one form. Its errors do not repeat them: they may be a secret.
func parseHex(s string) (string, error) {
	b, err := hex.DecodeString(withoutSpaces(s))
	if err != nil {
		return "", errors.New(`want two hexadecimal digits for each byte, such as "04d2 162f"`)
	}
	return hex.EncodeToString(b), sent(rota.MaxSend).parse(string(b))
}

func parseHexPattern(s string) (string, error) {
	if s = withoutSpaces(s); strings.ContainsAny(s, "xX") {
		return "", errors.New(`write the digits without \x or 0x, such as "^04d2"`)
	}
	return s, parseRegexp(s)
}

func (b *checkBuilder) sentHex(n *syntax.Node) string {
	digits, _ := parseHex(n.Text)
	if n.HasVariable {
		b.varied = append(b.varied, text.NewSecret(digits, ""))
	}
	return digits
}

// judgeDialog is the part of judge for what a check sends and expects.
func (b *checkBuilder) judgeDialog(at *syntax.Node, c *rota.Check, from []*syntax.Node) {
	refuse := func(key, hint, why string) {
		b.Fail(first(from, key).PlaceOr(at.At), hint, "check %q: %s", c.Name, why)
	}
	if c.SendHex != "" && (c.Send != "" || c.SendFrom != "") {
		refuse("send_hex", "leave out one of them", "send and send_hex are both set")
	}
	if c.ExpectHex != "" && c.Expect != "" {
		refuse("expect_hex", "leave out one of them", "expect and expect_hex are both set")
	}
	if c.StartTLS != "" && c.Greeting != "" {
		refuse("greeting", "leave it out", "starttls reads the greeting itself")
	}
	if c.Kind == rota.KindUDP && !c.Sends() && !anyBad(from, "send") && !anyBad(from, "send_hex") {
		refuse("type", "write send or send_hex", "a UDP server answers only if it is asked")
	}
	for _, x := range []struct{ key, instead string }{{"send", "send_hex or {file: PATH}"}, {"data", "{file: PATH}"}, {"expect", "expect_hex"}} {
		if n := first(from, x.key); n != nil && (meansBytes(n) || x.key == "expect" && highEscape.MatchString(n.Text)) {
			b.Warn(n.At, "for single bytes write "+x.instead, `check %q: %s is text in UTF-8, where each of \x80 to \xff is two bytes`, text.Hide(c.Name), x.key)
		}
	}
}

var highEscape = regexp.MustCompile(`\\x[89a-fA-F][[:xdigit:]]`)

// meansBytes reports whether a text has characters that were probably meant as bytes above 127: they are written with \x, which is a character in
// YAML (1.2, §5.7), or the rest is binary too.
func meansBytes(n *syntax.Node) bool {
	high := func(r rune) bool { return 0x80 <= r && r <= 0xff }
	binary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	return strings.ContainsFunc(n.Text, high) && (strings.ContainsFunc(n.Text, binary) || highEscape.MatchString(n.At.File.Line(n.At.Line)))
}

// judgeUpgrade is the part of judge for the header fields that ask for another protocol.
func (b *checkBuilder) judgeUpgrade(c *rota.Check, header *syntax.Node) {
	for _, e := range anyKey.entries(header) {
		switch name := strings.ToLower(e.Key); {
		case name == "connection" && !(c.Upgrade && strings.EqualFold(e.Value.Text, "Upgrade")):
			b.Fail(e.At, "for a WebSocket write header: {Upgrade: websocket}", "header %s belongs to the connection and cannot be set", e.Key)
		case name == "upgrade" && (c.HTTP2 || c.Reuse || c.Watch):
			b.Fail(e.At, "leave out http2, reuse and watch", "check %q: header %s needs a new connection with HTTP/1.1", c.Name, e.Key)
		}
	}
}
