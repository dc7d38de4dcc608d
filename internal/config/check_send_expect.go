package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/text"
)

// judge refuses what a check says against itself, and warns of what is probably not meant. at names it in messages.
func (s *scope) judge(at *syntax.Node, c rota.Check, from []*syntax.Node) {
	s.rememberVariables(&c, at)
	s.rememberVariables(&c, from...)
	b := s.b
	where := func(key string) syntax.Place { return first(from, key).PlaceOr(at.At) }
	if c.Method == "HEAD" && (c.Body != "" || c.BodyNot != "" || len(c.JSON) > 0) {
		key := "json"
		if c.Body != "" {
			key = "body"
		} else if c.BodyNot != "" {
			key = "body_not"
		}
		b.Fail(where(key), "", "check %q: an answer to HEAD has no body to match", c.ShownName())
	}
	if c.MaxBody == rota.NoBody {
		says := 1 + slices.IndexFunc(from, func(n *syntax.Node) bool { return n.Has("body") })
		for _, key := range []string{"body_not", "json", "max_body", "reuse", "watch"} {
			among := from
			if key == "max_body" { // of a check that is taken with another body, it is of no use any more, and does no harm
				among = from[:says]
			}
			if n := first(among, key); n != nil && n.Text != "false" {
				b.Fail(n.At, "leave out one of them", "check %q: %s needs the body of an answer, and body: ignore closes the connection before it", c.ShownName(), key)
			}
		}
	}
	if (c.Data != "" || c.DataFrom != "") && !slices.Contains([]string{"POST", "PUT", "PATCH"}, c.Method) {
		b.Fail(where("data"), "write method: POST", "check %q: data is sent with method POST, PUT or PATCH", c.ShownName())
	}
	b.pair(c, from)
	secure := b.format.usesTLS(c)
	if kind, _ := b.format.kind(c.Kind); kind.TLS == rota.MaybeTLS && !secure {
		for _, f := range tlsKeys {
			if n := first(from, f.key); n != nil {
				b.Fail(n.At, "write tls: true", "check %q: %s belongs to TLS", c.ShownName(), f.key)
			}
		}
	}
	if c.Verify == rota.VerifyNone && c.CA != "" {
		b.Fail(where("ca"), "", "check %q: ca is of no use with verify: none", c.ShownName())
	}
	if c.HTTP2 && (c.Reuse || c.Watch) {
		b.Fail(where("http2"), "", "check %q: reuse and watch are for HTTP/1.1: leave out http2 or them", c.ShownName())
	}
	if c.Auth.Secret != "" && slices.ContainsFunc(c.Header, func(h rota.Header) bool { return strings.EqualFold(h.Name, "Authorization") }) {
		b.Fail(where("auth"), "leave out one of them", "check %q: auth and header Authorization are both set", c.ShownName())
	}
	switch {
	case c.Auth.Secret == "":
	case c.Kind == rota.KindGRPC && !secure:
		b.Fail(where("auth"), "write tls: true", "check %q: credentials are sent to a gRPC server only over TLS", c.ShownName())
	case !secure:
		b.Warn(where("auth"), map[rota.Kind]string{rota.KindNodeExporter: "write tls: true", rota.KindHTTP: "use https"}[c.Kind], "check %q: its %s crosses the network in the clear", c.ShownName(), credential(c.Auth))
	case c.Verify == rota.VerifyNone:
		b.Warn(where("verify"), "write ca: FILE", "check %q: its %s goes to whoever answers: verify is none", c.ShownName(), credential(c.Auth))
	}
	b.judgeDialog(at, &c, from)
	s.warnOfIdlePatterns(&c, from)
	b.judgeUpgrade(&c, first(from, "header"))
	s.plain(at, c, from)
}

func credential(a rota.Auth) string {
	if a.User == "" {
		return "token"
	}
	return "password"
}

// pair makes sure that a client's certificate and key are both there and fit, and that a CA is one.
func (b *checkBuilder) pair(c rota.Check, from []*syntax.Node) {
	cert, key, ca := first(from, "client_cert"), first(from, "client_key"), first(from, "ca")
	if x := b.source(ca, "certificate of the CA", maxPEM); len(x.text) > 0 && !x509.NewCertPool().AppendCertsFromPEM(files.DecodePEM(x.text)) {
		b.Fail(ca.At, "", "check %q: %s holds no certificate in PEM", c.ShownName(), x.from)
	}
	if cert == nil && key == nil {
		return
	}
	if cert == nil || key == nil {
		if !anyBad(from, "client_cert") && !anyBad(from, "client_key") {
			b.Fail(cmp.Or(cert, key).At, "", "check %q needs both client_cert and client_key", c.ShownName())
		}
		return
	}
	chain, private := b.source(cert, "certificate", maxPEM), b.source(key, "private key", maxPEM)
	if len(chain.text) == 0 || len(private.text) == 0 {
		return
	}
	if _, err := tls.X509KeyPair(files.DecodePEM(chain.text), files.DecodePEM(private.text)); err != nil {
		b.Fail(cert.At, "", "check %q: certificate %s and key %s cannot be used: %s", c.ShownName(), chain.from, private.from, strings.TrimPrefix(err.Error(), "tls: "))
	}
}

// judgeDialog is the part of judge for what a check sends and expects.
func (b *checkBuilder) judgeDialog(at *syntax.Node, c *rota.Check, from []*syntax.Node) {
	refuse := func(key, hint, why string) {
		b.Fail(first(from, key).PlaceOr(at.At), hint, "check %q: %s", c.ShownName(), why)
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
			b.Warn(n.At, "for single bytes write "+x.instead, `check %q: %s is text in UTF-8, where each of \x80 to \xff is two bytes`, c.ShownName(), x.key)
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
			b.Fail(e.At, "leave out http2, reuse and watch", "check %q: header %s needs a new connection with HTTP/1.1", c.ShownName(), e.Key)
		}
	}
}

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

// What a check sends is stored in the state, on every node and in every backup. Of a secret only the file, variable or credential is stored, which each
// vantage reads for itself.

// sent reads the path, the data or what is sent: a text, or where it is. text is what counts when nothing is said.
func (b *checkBuilder) sent(key string, n *syntax.Node, s string) (string, rota.SecretSource) {
	if n == nil || n.Kind != syntax.Map {
		if n != nil && n.HasVariable {
			b.varied = append(b.varied, text.NewSecret(n.Text, ""))
		}
		return textOr(n, s), ""
	}
	return "", b.sendable(key, n)
}

// sendable returns the source of a text that is sent, once what is there can be sent.
func (b *checkBuilder) sendable(key string, n *syntax.Node) rota.SecretSource {
	f := b.source(n, "secret", maxSecret)
	if key == "send" && f.converted { // the protocol may need exactly these bytes, or the text
		b.Fail(n.At, "save it as UTF-8, or use send_hex to send these bytes", "send: %s is UTF-16", f.from)
	}
	if len(f.text) > 0 {
		if why := rota.SentTextProblem(key, string(f.text)); why != "" {
			b.Fail(n.At, "", "%s: %s %s", key, f.from, why)
		}
	}
	return f.from
}

// sentHeaders reads the header fields that are sent.
func (b *checkBuilder) sentHeaders(n *syntax.Node) []rota.Header {
	hs := headers(n)
	for _, e := range anyKey.entries(n) {
		i := slices.IndexFunc(hs, func(h rota.Header) bool { return h.Name == e.Key })
		if i < 0 {
			continue
		}
		if e.Value.Kind == syntax.Map {
			hs[i].From = b.sendable("header", e.Value)
			continue
		}
		switch {
		case strings.EqualFold(e.Key, "authorization"):
			b.Fail(e.At, "", "header Authorization would show a secret: write auth: {user: NAME, password: {file: PATH}}, auth: {bearer: {file: PATH}}, or header: {Authorization: {file: PATH}}")
		case isSecretHeader(e.Key):
			b.Fail(e.At, "", "header %s would show a secret: write header: {%s: {file: PATH}}", e.Key, e.Key)
		}
	}
	return hs
}

func isSecretHeader(name string) bool {
	return slices.Contains([]string{"authorization", "proxy-authorization", "cookie"}, strings.ToLower(name))
}

// told finds a secret in text that no name says to be one: NAME=VALUE and "NAME": VALUE, and commands that log in.
var told = regexp.MustCompile(`([\w-]+)["']?\s*[:=]\s*["']?[^\s"',;&}]|(?i:\b(auth|pass|login)[ \t]+\S)`)

// tells reports whether data, or what is sent to a server, looks as if it had a secret in it.
func tells(s string) bool {
	return text.HeaderLooksSecret("", s) || slices.ContainsFunc(told.FindAllStringSubmatch(s, -1), func(m []string) bool { return m[2] != "" || text.SecretName(m[1]) })
}

// rememberVariables keeps the values of secret variables out of all output of this process, and adds them to
// Config.SecretTexts for other processes. written are nodes from which the check was read.
func (in *input) rememberVariables(c *rota.Check, written ...*syntax.Node) {
	var values []string
	for _, top := range written {
		top.Walk(func(n *syntax.Node) {
			for _, variable := range n.SecretVariables {
				values = append(values, variable.Value.Reveal())
			}
		})
	}
	for _, t := range append(c.Texts(), &c.Data, &c.Send, &c.SendHex) {
		text.RememberText(*t, values...)
		if secrets := text.VariablesIn(*t); len(secrets) > 0 {
			in.uses("secret text", *t) // Otherwise the next reading could reuse the service, and miss the text.
			in.secretTexts[*t] = secrets
		}
	}
}

// plain warns of secrets that stand in the check itself, and keeps them out of what is shown of the configuration.
func (s *scope) plain(at *syntax.Node, c rota.Check, from []*syntax.Node) {
	warn := func(n *syntax.Node, name, str string, secret, isHidden bool) {
		if str == "" {
			return
		}
		n = cmp.Or(n, at)
		why := ""
		switch {
		case isHidden:
			s.Fail(n.At, "", "check %q: %s %v", c.ShownName(), name, errHidden)
			return
		case len(n.SecretVariables) > 0:
			why = "holds the variable " + n.SecretVariables[0].Name + ", so that its value is stored in the state of every node and in backups"
		case secret:
			why = "looks like a secret, and is stored in the state of every node and in backups"
		default:
			return
		}
		s.Warn(n.At, "write {file: PATH}, {env: NAME} or {credential: NAME} instead", "check %q: %s %s", c.ShownName(), name, why)
	}
	looks := c
	looks.Data, looks.Send, looks.SendHex = "", "", ""
	looks.Command = nil // arguments are hidden by their place, because ordinary words among them would vanish from all messages
	for _, secret := range looks.EvidentSecrets() {
		s.HideSecret(secret)
	}
	warn(first(from, "path"), "its path", c.Path, len(text.SecretsInPath(c.Path)) > 0, strings.Contains(c.Path, hidden))
	for key, text := range map[string]string{"data": c.Data, "send": c.Send, "send_hex": c.SendHex} {
		if tells(text) {
			s.HideSecret(text)
		}
		warn(first(from, key), key, text, tells(text), text == hidden) // these are hidden whole
	}
	fields := first(from, "header")
	for _, h := range c.Header {
		warn(fields.Get(h.Name), "header "+h.Name, h.Value, text.HeaderLooksSecret(h.Name, h.Value), strings.Contains(h.Value, hidden))
	}
}

func headers(n *syntax.Node) []rota.Header {
	var hs []rota.Header
	for _, e := range anyKey.entries(n) {
		if !e.Value.Bad {
			hs = append(hs, rota.Header{Name: e.Key, Value: e.Value.Text})
		}
	}
	slices.SortFunc(hs, func(a, b rota.Header) int { return cmp.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	return hs
}

// auth reads who asks.
func (b *checkBuilder) auth(n *syntax.Node) rota.Auth {
	if n == nil {
		return rota.Auth{}
	}
	basic, bearer := n.Has("user") || n.Has("password"), n.Has("bearer")
	switch {
	case basic == bearer:
		b.Fail(n.At, "", "auth needs {user: NAME, password: {file: PATH}} or {bearer: {file: PATH}}")
		return rota.Auth{}
	case bearer:
		return rota.Auth{Secret: b.authSecret(n.Get("bearer"))}
	case !n.Has("user") || !n.Has("password"):
		b.Fail(n.At, "", "auth needs both user and password")
		return rota.Auth{}
	}
	return rota.Auth{User: textOr(n.Get("user"), ""), Secret: b.authSecret(n.Get("password"))}
}

// authSecret returns the source of a password or token. It says once what is wrong with the text there, or what does not count of it.
func (b *checkBuilder) authSecret(n *syntax.Node) rota.SecretSource {
	_, known := b.read[n]
	f := b.source(n, "secret", maxSecret)
	if !known && len(f.text) > 0 {
		b.secretValue(n.At, string(f.from), string(f.text))
	}
	return f.from
}

// maxPEM bounds a file of certificates, in bytes.
const maxPEM = 1 << 20

// checkSource is a secret or certificate that a check names.
type checkSource struct {
	from      rota.SecretSource
	text      []byte // empty when it was left unread
	converted bool   // see sourceText
}

// source reads what a check names: a path, or an object with file, env or credential. From then on, this configuration allows this
// machine to read it. The zero value is for what is not there, which is said once.
func (b *checkBuilder) source(n *syntax.Node, what string, limit int) checkSource {
	if n == nil {
		return checkSource{}
	}
	b.usesAt("place", n.At)
	if f, known := b.read[n]; known {
		return f
	}
	form, v := "file", n
	if n.Kind == syntax.Map {
		form, v = b.secretForm(n)
	}
	var f checkSource
	if v != nil {
		if c, ok := b.readSource(v.At, what, form, v.Text, limit); ok {
			f = checkSource{rota.SecretSource(c.from), c.text, c.converted}
			if form == "file" && what != "certificate" && what != "certificate of the CA" && c.others&forAll != 0 {
				b.warnWorldReadable(v.At, c.path)
			}
			if what == "certificate of the CA" {
				b.warnOfUnreadableCAs(v.At, cmp.Or(c.path, c.from), c.whole)
			}
			if path, err := filepath.Abs(c.path); err == nil && form == "file" && !b.o.relativePaths {
				f.from = rota.SecretSource("file:" + path)
			}
			b.places = append(b.places, f.from)
		}
	}
	b.read[n] = f
	return f
}

// command reads what a check runs. From then on, this configuration allows this machine to run it.
func (b *checkBuilder) command(n *syntax.Node) []string {
	var words []string
	for i, w := range elements(n) {
		if i == 0 {
			if err := program(w.Text); err != nil {
				b.Fail(w.At, "", "command: %v", err)
				return nil
			}
		}
		words = append(words, w.Text)
	}
	b.usesAt("command", n.At)
	if words != nil && !slices.ContainsFunc(b.commands, func(c []string) bool { return slices.Equal(c, words) }) {
		b.commands = append(b.commands, words)
		if b.o.Program != nil {
			if err := b.o.Program(words[0]); err != nil {
				b.Warn(n.At, "", "command: %v; while the program cannot run, the results of its checks are unknown", err)
			}
		}
	}
	return words
}

// jsonRules reads what the values of a JSON answer have to be. What stands in quotes is a text, unless it is a comparison.
func jsonRules(r *syntax.Report, n *syntax.Node) []rule.JSONRule {
	var rs []rule.JSONRule
	for _, e := range anyKey.entries(n) {
		if e.Value.Bad {
			continue
		}
		if i := slices.IndexFunc(e.Value.Items, func(n *syntax.Node) bool { return comparison.MatchString(n.Text) }); i >= 0 {
			r.Fail(e.Value.Items[i].At, "write one comparison without brackets", "a list of values cannot have a comparison")
			continue
		}
		ru := rule.JSONRule{Pointer: e.Key, Want: jsonWant(e.Value)}
		if _, err := rule.ParseJSON(ru); err != nil {
			r.Fail(e.At, "", "%v", err)
			continue
		}
		rs = append(rs, ru)
	}
	if len(rs) > rule.MaxJSONRules {
		r.Fail(n.At, "", "%d values: want at most %d", len(rs), rule.MaxJSONRules)
	}
	slices.SortFunc(rs, func(a, b rule.JSONRule) int { return cmp.Compare(a.Pointer, b.Pointer) })
	return rs
}

// comparison is how a number in a JSON answer is held against another.
var comparison = regexp.MustCompile(`^\s*(<=|>=|==|!=|<|>)\s*(.*)$`)

func jsonWant(n *syntax.Node) string {
	if n.Kind == syntax.Null {
		return "null"
	}
	if n.Kind == syntax.List {
		var values []string
		for _, item := range n.Items {
			values = append(values, jsonWant(item))
		}
		slices.Sort(values)
		return rule.WantOneOf(slices.Compact(values))
	}
	if m := comparison.FindStringSubmatch(n.Text); m != nil {
		return m[1] + " " + strings.TrimSpace(m[2])
	}
	if !n.Quoted && json.Valid([]byte(n.Text)) { // a number, true or false
		return n.Text
	}
	text, err := json.Marshal(n.Text)
	if err != nil {
		panic(fmt.Sprintf("config: text of a JSON rule: %v", err)) // a string is always encoded
	}
	return string(text)
}

// metricRules reads what a machine's numbers have to keep: names with comparisons, or names that have theirs by default.
func metricRules(r *syntax.Report, n *syntax.Node) []rule.Rule {
	var rs []rule.Rule
	for _, e := range anyKey.entries(n) {
		if e.Value.Bad {
			continue
		}
		p, err := rule.Parse(rule.Rule{Name: e.Key, Want: e.Value.Text})
		if err != nil {
			r.Fail(e.At, "", "%v", err)
			continue
		}
		rs = append(rs, p.Rule())
	}
	for _, name := range elements(n) {
		if name.Kind != syntax.Scalar {
			continue
		}
		some, err := rule.Defaults(name.Text)
		if err != nil {
			r.Fail(name.At, "", "%v", err)
		}
		rs = append(rs, some...)
	}
	if rs = sortRules(rs); len(rs) > rule.MaxRules {
		r.Fail(n.At, "", "%d rules: want at most %d", len(rs), rule.MaxRules)
	}
	return rs
}

// sortRules sorts rules and drops repetitions, so that the same rules are the same question.
func sortRules(rs []rule.Rule) []rule.Rule {
	slices.SortFunc(rs, func(a, b rule.Rule) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Want, b.Want)) })
	return slices.Compact(rs)
}

// machineRules are the rules of a node_exporter check that says nothing.
func machineRules() []rule.Rule {
	rs, err := rule.Defaults("all")
	if err != nil {
		panic(fmt.Sprintf("config: the rules of every machine: %v", err)) // they are part of this version
	}
	return sortRules(rs)
}
