package probe

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits for secrets.
const (
	secretAge     = time.Second // how long a secret is used before it is read again
	maxSecrets    = 1024        // places in the cache
	maxCredential = 4 << 10     // bytes of a password or a token
)

// secretCache keeps secrets for a second, so that a file is not read again for each of a thousand targets. It also
// keeps errors.
type secretCache struct {
	read func(rota.SecretSource) ([]byte, error) // nil: no secrets are read

	mu     sync.Mutex
	values map[rota.SecretSource]*secretValue
}

// secretValue is the last result of reading a place.
type secretValue struct {
	mu    sync.Mutex
	value []byte
	err   error
	at    time.Time
}

func newSecretCache(read func(rota.SecretSource) ([]byte, error)) *secretCache {
	return &secretCache{read: read, values: map[rota.SecretSource]*secretValue{}}
}

// get returns the secret at a place. The caller must not change it.
func (s *secretCache) get(at rota.SecretSource) ([]byte, error) {
	if s.read == nil {
		return nil, errors.New("no secrets are read here")
	}
	s.mu.Lock()
	v := s.values[at]
	if v == nil {
		if len(s.values) >= maxSecrets {
			clear(s.values)
		}
		v = &secretValue{}
		s.values[at] = v
	}
	s.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.at.IsZero() || time.Since(v.at) >= secretAge {
		v.value, v.err = s.read(at)
		v.at = time.Now()
	}
	return v.value, v.err
}

// authorization returns the value of the Authorization field: Basic (RFC 7617) or Bearer (RFC 6750). It is empty if the
// check has no auth. It also adds the credential to the secrets that redact hides.
func (r *run) authorization() (string, *finding) {
	a := &r.plan.check.Auth
	if a.Secret == "" {
		return "", nil
	}
	refuse := func(format string, args ...any) (string, *finding) {
		f := missingLocally(format, args...)
		return "", &f
	}
	b, err := r.p.secret(a.Secret)
	text, _, problem := text.SecretValue(string(b))
	switch {
	case err != nil:
		return refuse("auth: %v", err)
	case problem != "":
		return refuse("auth: secret %s %s", a.Secret, problem)
	case text == "":
		return refuse("auth: secret %s is empty", a.Secret)
	case len(text) > maxCredential:
		return refuse("auth: secret %s is longer than %d bytes", a.Secret, maxCredential)
	case !isFieldValue(text):
		return refuse("auth: secret %s has a control character; a password or a token is one line", a.Secret)
	case a.User == "" && !isBearerToken(text):
		return refuse("auth: secret %s is no bearer token, which has letters, digits and -._~+/ only, and = at its end; for a password name its user", a.Secret)
	}
	scheme, credential := "Bearer ", text
	if a.User != "" {
		scheme, credential = "Basic ", base64.StdEncoding.EncodeToString([]byte(a.User+":"+text))
	}
	r.credential = []secretPattern{newSecretPattern(credential), newSecretPattern(text)}
	r.secrets = slices.Concat(r.secrets, r.credential)
	return scheme + credential, nil
}

// isBearerToken reports whether s is a b64token of RFC 6750 §2.1.
func isBearerToken(s string) bool {
	s = strings.TrimRight(s, "=")
	for _, c := range []byte(s) {
		if !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~+/", c) >= 0) {
			return false
		}
	}
	return s != ""
}

// checkWithSecrets is a check with its secrets filled in, and the texts that were read for it.
type checkWithSecrets struct {
	texts []string
	check *compiledCheck
}

// readSentSecrets reads the secrets that the check sends and sets r.plan to a plan that contains them. A secret that
// cannot be read or sent is a failure of this machine.
func (r *run) readSentSecrets() *finding {
	c := r.plan.check
	c.Header = slices.Clone(c.Header)
	refuse := func(format string, args ...any) *finding {
		f := missingLocally(format, args...)
		return &f
	}
	var texts []string
	take := func(key, name string, at *rota.SecretSource, into *string) *finding {
		if *at == "" {
			return nil
		}
		b, err := r.p.secret(*at)
		if err != nil {
			return refuse("%s: %v", name, err)
		}
		text := string(b)
		if key != "send" { // only send keeps white space, such as the end of a line
			text = string(bytes.TrimSpace(b))
		}
		if text == "" {
			return refuse("%s: %s is empty", name, *at)
		}
		if why := rota.SentTextProblem(key, text); why != "" {
			return refuse("%s: %s %s", name, *at, why)
		}
		texts = append(texts, text)
		*at, *into = "", text
		return nil
	}
	for i := range c.Header {
		h := &c.Header[i]
		if bad := take("header", "header "+h.Name, &h.From, &h.Value); bad != nil {
			return bad
		}
	}
	for _, x := range []struct {
		key  string
		at   *rota.SecretSource
		into *string
	}{{"path", &c.PathFrom, &c.Path}, {"data", &c.DataFrom, &c.Data}, {"send", &c.SendFrom, &c.Send}} {
		if bad := take(x.key, x.key, x.at, x.into); bad != nil {
			return bad
		}
	}
	now := r.plan.withSecrets.Load()
	if now == nil || !slices.Equal(now.texts, texts) {
		now = &checkWithSecrets{texts, compileCheck(c)}
		now.check.once = r.plan.once
		for _, text := range texts {
			if s := strings.TrimSpace(text); s != "" {
				now.check.secrets = append(now.check.secrets, newSecretPattern(s))
			}
		}
		r.plan.withSecrets.Store(now)
	}
	plan := now.check.planFor(r.plan.configured)
	plan.allGroupsSince = r.plan.allGroupsSince
	r.plan, r.secrets = plan, plan.secrets
	return nil
}

// secretPatterns are the texts that must not be shown.
type secretPatterns []secretPattern

// redact replaces all secrets in head by ***, in every encoding. It also replaces the start of a secret at the end of
// head.
func (secrets secretPatterns) redact(head []byte) []byte {
	var places [][2]int
	for _, c := range secrets {
		for _, s := range encodings {
			begun := s.find(head, c, func(from, to int) bool {
				places = append(places, [2]int{from, to})
				return true
			})
			if begun < len(head) {
				places = append(places, [2]int{begun, len(head)})
			}
		}
	}
	if places == nil {
		return head
	}
	slices.SortFunc(places, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })
	shown, at := make([]byte, 0, len(head)), 0
	for _, p := range places {
		if p[0] >= at {
			shown = append(append(shown, head[at:p[0]]...), "***"...)
		}
		at = max(at, p[1])
	}
	return append(shown, head[at:]...)
}

// redactText is redact for a complete text, whose last letters are not the start of a secret.
func (secrets secretPatterns) redactText(s string) string {
	if len(secrets) == 0 || s == "" {
		return s
	}
	return strings.TrimSuffix(string(secrets.redact([]byte(s+"\n"))), "\n")
}

// repeatsSecret reports whether a response contains a secret, in any encoding.
func repeatsSecret(a httpResponse, secrets []secretPattern) bool {
	if len(secrets) == 0 {
		return false
	}
	isInBody := containsSecret(a.body, secrets) || containsSecret(a.decoded, secrets)
	if isInBody || containsSecret(a.head, secrets) || a.err != nil && containsSecret([]byte(a.err.Error()), secrets) {
		return true
	}
	for _, values := range a.header {
		for _, v := range values {
			if containsSecret([]byte(v), secrets) {
				return true
			}
		}
	}
	return false
}

// containsSecret reports whether text contains a secret, in any encoding.
func containsSecret(text []byte, secrets []secretPattern) (yes bool) {
	for _, c := range secrets {
		for _, s := range encodings {
			s.find(text, c, func(int, int) bool {
				yes = true
				return false
			})
		}
	}
	return yes
}

// withoutSecrets replaces the reason of a finding if the response contains a secret, since the reason may quote it.
func (secrets secretPatterns) withoutSecrets(f finding, a httpResponse) finding {
	switch f.class {
	case rota.ClassBody, rota.ClassRedirect, rota.ClassProtocol, rota.ClassSaid:
		if repeatsSecret(a, secrets) {
			f.reason = text.CleanReason("%s: the target's answer is not shown, because it contains a secret of the check", f.class)
		}
	}
	return f
}

// minSecret is the length from which a secret is searched for.
const minSecret = text.MinSecret

// encoding is a way to write text inside other text.
type encoding uint8

const (
	encodingPlain   encoding = iota
	encodingPercent          // %2F (RFC 3986 §2.1)
	encodingForm             // %2F, and + for a space (WHATWG URL, application/x-www-form-urlencoded)
	encodingJSON             // \" and \u002f (RFC 8259 §7)
)

var encodings = [...]encoding{encodingPlain, encodingPercent, encodingForm, encodingJSON}

// minPartial is the length from which the start of a secret at the end of a text is redacted. A shorter match is
// probably a coincidence.
const minPartial = 4

// secretPattern is a secret to search for, with the algorithm of Knuth, Morris and Pratt. It looks at each byte once,
// so a target cannot make the search slow.
type secretPattern struct {
	text    string
	failure []int // failure function of the algorithm
}

func newSecretPattern(text string) secretPattern {
	p := secretPattern{text, make([]int, len(text))}
	for i, k := 1, 0; i < len(text); i++ {
		k = p.step(k, text[i])
		p.failure[i] = k
	}
	return p
}

// step returns how many bytes of the pattern match after c, if k bytes matched before.
func (p secretPattern) step(k int, c byte) int {
	for k > 0 && (k == len(p.text) || p.text[k] != c) {
		k = p.failure[k-1]
	}
	if p.text[k] == c {
		k++
	}
	return k
}

// find searches b for the pattern in this encoding. It calls found with start and end of each match until found returns
// false. If b ends within a match, find returns the start of it, else the length of b.
func (e encoding) find(b []byte, p secretPattern, found func(from, to int) bool) int {
	if !e.mayContain(b) {
		return len(b)
	}
	met, n := 0, 0
	starts := make([]int, len(p.text)) // positions in b of the last decoded bytes
	for at := 0; at < len(b); {
		switch c := b[at]; {
		case c == '%', c == '+', c == '\\':
		case met == 0 && c != p.text[0]: // the usual case, made fast
			at++
			continue
		}
		char, size := e.decode(b[at:])
		if size == 0 {
			break
		}
		for _, c := range char {
			starts[n%len(starts)] = at
			n++
			if met = p.step(met, c); met == len(p.text) && !found(starts[n%len(starts)], at+size) {
				return len(b)
			}
		}
		at += size
	}
	if met < minPartial || met == len(p.text) {
		return len(b)
	}
	return starts[(n-met)%len(starts)]
}

// mayContain reports whether b may have text that this encoding writes in a special way.
func (e encoding) mayContain(b []byte) bool {
	switch e {
	case encodingPercent:
		return bytes.IndexByte(b, '%') >= 0
	case encodingForm:
		return bytes.IndexByte(b, '+') >= 0
	case encodingJSON:
		return bytes.IndexByte(b, '\\') >= 0
	}
	return true
}

// decode decodes the first character of b, which is not empty, and returns its encoded size: 0 if b ends within it.
// Invalid encodings are returned unchanged.
func (e encoding) decode(b []byte) (char []byte, size int) {
	switch {
	case e == encodingForm && b[0] == '+':
		return []byte{' '}, 1
	case (e == encodingPercent || e == encodingForm) && b[0] == '%':
		if v, ok := parseHex(b, 1, 2); ok {
			return []byte{byte(v)}, 3
		}
		if len(b) < 3 {
			return nil, 0
		}
	case e == encodingJSON && b[0] == '\\':
		return decodeJSON(b)
	}
	return b[:1], 1
}

// decodeJSON is decode for a backslash.
func decodeJSON(b []byte) (char []byte, size int) {
	if len(b) < 2 {
		return nil, 0
	}
	switch b[1] {
	case '"', '\\', '/':
		return b[1:2], 2
	case 't':
		return []byte{'\t'}, 2
	case 'u':
		v, ok := parseHex(b, 2, 4)
		switch {
		case !ok && len(b) < 6:
			return nil, 0
		case !ok:
			return b[:1], 1
		case !utf16.IsSurrogate(v):
			return utf8.AppendRune(nil, v), 6
		case len(b) < 12:
			return nil, 0
		}
		if low, ok := parseHex(b, 8, 4); ok && b[6] == '\\' && b[7] == 'u' && utf16.DecodeRune(v, low) != utf8.RuneError {
			return utf8.AppendRune(nil, utf16.DecodeRune(v, low)), 12
		}
		return utf8.AppendRune(nil, utf8.RuneError), 6
	}
	return b[:1], 1
}

// parseHex parses n hexadecimal digits of b.
func parseHex(b []byte, from, n int) (rune, bool) {
	if len(b) < from+n {
		return 0, false
	}
	v, err := strconv.ParseUint(string(b[from:from+n]), 16, 32)
	return rune(v), err == nil
}
