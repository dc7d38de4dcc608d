// Package tsigkey finds a TSIG key (RFC 8945) in the text of a file, as BIND, Knot, NSD, PowerDNS, certbot or lego write
// it. It reads no file, and does not judge whether an algorithm is strong enough.
package tsigkey

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Key is what a key file says of a key.
type Key struct{ Name, Algorithm, Secret string }

// algorithmNames maps what people write to the names of RFC 8945 §6.
var algorithmNames = map[string]string{
	"hmac-md5": "hmac-md5.sig-alg.reg.int.", "hmac-sha1": "hmac-sha1.", "hmac-sha224": "hmac-sha224.",
	"hmac-sha256": "hmac-sha256.", "hmac-sha384": "hmac-sha384.", "hmac-sha512": "hmac-sha512.",
}

// Algorithms returns the names of the algorithms as people write them, sorted.
func Algorithms() []string { return slices.Sorted(maps.Keys(algorithmNames)) }

// CanonicalAlgorithm returns the name that an algorithm has in DNS messages, or "" if there is no such algorithm.
func CanonicalAlgorithm(name string) string { return algorithmNames[name] }

// maxShownName limits the characters of a name that an error repeats.
const maxShownName = 60

// keyAlgorithms maps the algorithm numbers of KEY records that hold TSIG keys, as BIND's tools number them.
var keyAlgorithms = map[string]string{
	"157": "hmac-md5", "161": "hmac-sha1", "162": "hmac-sha224", "163": "hmac-sha256", "164": "hmac-sha384", "165": "hmac-sha512",
}

// Parse returns the key that a text holds: key blocks as in BIND's named.conf, a KEY line, the keys of a configuration of Knot or NSD, a line
// as for knsupdate or from pdnsutil, or, unless whole is set, a secret alone. Among
// several keys it takes the one whose name is wanted. No error repeats a secret.
func Parse(s string, whole bool, wanted func(name string) bool) (Key, error) {
	if !strings.Contains(s, "\n") {
		s = strings.ReplaceAll(s, "\r", "\n") // lines as old Macs ended them: a comment would reach to the end of the text
	}
	s = strings.Map(func(r rune) rune {
		switch {
		case text.FalseBlank(r) == "":
			return r
		case unicode.IsSpace(r):
			return ' '
		}
		return -1
	}, s)
	keys, err := keyBlocks(s)
	if len(keys) == 0 {
		for _, read := range []func(string) []Key{keyLines, keySections, keyTriples, keySettings, privateKey} {
			if found := read(s); len(found) > 0 {
				keys, err = found, nil
				break
			}
		}
	}
	switch {
	case err != nil:
		return Key{}, err
	case len(keys) == 0 && notTSIG(s) != "":
		return Key{}, errors.New(notTSIG(s))
	case len(keys) == 0 && !whole && severalWords(s):
		return Key{}, errors.New("holds several words, and nothing says which one is the secret: leave only the secret")
	case len(keys) == 0 && whole:
		return Key{}, errors.New(`has no TSIG key as BIND, Knot or NSD write it: want key NAME { algorithm hmac-sha256; secret "…"; };`)
	case len(keys) == 0:
		return Key{Secret: s}, nil
	case len(keys) > 1:
		var names []string
		for _, k := range keys {
			names = append(names, shown(k.Name))
		}
		keys = slices.DeleteFunc(keys, func(k Key) bool { return !wanted(k.Name) })
		switch {
		case len(keys) == 0:
			return Key{}, fmt.Errorf("holds several keys (%s): say which one is meant by its name, or give it a file of its own", shown(strings.Join(names, ", ")))
		case len(keys) > 1:
			return Key{}, fmt.Errorf("holds several keys named %s: leave only the one that is in use", shown(keys[0].Name))
		}
	}
	k := keys[0]
	switch {
	case k.Secret == "":
		return k, errors.New("holds a key block without secret")
	case algorithmNames[k.Algorithm] == "":
		return k, fmt.Errorf("holds a key of algorithm %q: want %s", shown(k.Algorithm), humanize.OneOf(Algorithms()))
	}
	return k, nil
}

func shown(name string) string { return humanize.Shorten(name, maxShownName) }

// keyLines returns the TSIG keys among KEY records, each on one line as BIND's tools write them.
func keyLines(text string) []Key {
	var out []Key
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, ";")
		m := keyLine.FindStringSubmatch(strings.TrimSpace(line))
		if m == nil || strings.HasPrefix(m[1], "#") || strings.HasPrefix(m[1], "//") {
			continue
		}
		k := Key{Name: m[1], Algorithm: keyAlgorithms[m[2]], Secret: m[3]}
		if k.Algorithm == "" {
			k.Algorithm = m[2]
		}
		out = append(out, k)
	}
	return out
}

var keyLine = regexp.MustCompile(`(?i)^(\S+)\s+(?:\d+\s+)?(?:IN\s+)?(?:\d+\s+)?KEY\s+\d+\s+\d+\s+(\d+)\s+([A-Za-z0-9+/=\s]+)$`)

// keySections returns the keys below "key:" in a configuration of Knot or NSD, as keymgr -t prints them, too.
func keySections(text string) []Key {
	var out []Key
	inside := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \t\r\n")
		if line == "" || strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if strings.TrimLeft(line, " \t-") == line {
			inside = strings.HasPrefix(line, "key:")
			continue
		}
		m := keySetting.FindStringSubmatch(line)
		if !inside || m == nil {
			continue
		}
		if m[1] == "id" || m[1] == "name" {
			out = append(out, Key{Name: m[2]})
			continue
		}
		if len(out) == 0 {
			continue
		}
		if k := &out[len(out)-1]; m[1] == "secret" {
			k.Secret = m[2]
		} else {
			k.Algorithm = strings.ToLower(m[2])
		}
	}
	return out
}

var keySetting = regexp.MustCompile(`^[ \t]*(?:-[ \t]*)?(id|name|algorithm|secret):[ \t]*["']?([^\s"'#]+)["']?[ \t]*(?:#.*)?$`)

// keyTriples returns the keys in lines ALGORITHM:NAME:SECRET, as for knsupdate and kdig, and NAME ALGORITHM SECRET, as from pdnsutil list-tsig-keys.
func keyTriples(text string) []Key {
	var out []Key
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if m := keyTriple.FindStringSubmatch(line); m != nil {
			out = append(out, Key{Name: m[2], Algorithm: strings.ToLower(m[1]), Secret: m[3]})
		} else if m := listedKey.FindStringSubmatch(line); m != nil {
			out = append(out, Key{Name: m[1], Algorithm: strings.ToLower(m[2]), Secret: m[3]})
		}
	}
	return out
}

var (
	keyTriple = regexp.MustCompile(`(?i)^(?:key\s+)?(hmac-[a-z0-9]+):([^:\s]+)[:\s]([A-Za-z0-9+/]+=*)$`) // with "key", it is from a script for nsupdate
	listedKey = regexp.MustCompile(`(?i)^(\S+)\s+(hmac-[a-z0-9]+)\.?\s+([A-Za-z0-9+/]+=*)$`)
)

// keySettings returns the key of a file with settings, one NAME=VALUE on each line, as certbot (dns_rfc2136_secret) and lego (RFC2136_TSIG_SECRET) have it.
func keySettings(text string) []Key {
	var k Key
	for line := range strings.Lines(text) {
		m := tsigSetting.FindStringSubmatch(strings.TrimSpace(line))
		if m == nil {
			continue
		}
		switch value := strings.Trim(m[2], `"'`); strings.ToLower(m[1]) {
		case "secret":
			k.Secret = value
		case "algorithm":
			k.Algorithm = strings.ToLower(strings.TrimSuffix(value, "."))
		default:
			k.Name = value
		}
	}
	if k.Name == "" || k.Secret == "" {
		return nil
	}
	return []Key{k}
}

var tsigSetting = regexp.MustCompile(`(?i)^(?:export\s+)?(?:dns_)?rfc2136_(?:tsig_)?(name|key|secret|algorithm)\s*=\s*(\S+)$`)

// privateKey returns the key of a file K*.private, which has no name for it.
func privateKey(text string) []Key {
	algorithm, secret := privateAlgorithm.FindStringSubmatch(text), privateSecret.FindStringSubmatch(text)
	if algorithm == nil || secret == nil || keyAlgorithms[algorithm[1]] == "" {
		return nil
	}
	return []Key{{Algorithm: keyAlgorithms[algorithm[1]], Secret: secret[1]}}
}

var (
	privateAlgorithm = regexp.MustCompile(`(?m)^Algorithm:\s*(\d+)`)
	privateSecret    = regexp.MustCompile(`(?m)^Key:\s*([A-Za-z0-9+/]+=*)\s*$`)
	privateFile      = regexp.MustCompile(`^K(.+)\.\+\d+\+\d+\.private$`)
)

// NameOfFile returns the name of the key that BIND's tools put into the name of a file K*.private; empty: it is no such file.
func NameOfFile(path string) string {
	if m := privateFile.FindStringSubmatch(filepath.Base(path)); m != nil {
		return m[1]
	}
	return ""
}

// notTSIG says what a text is that people take for a TSIG key. It is empty for all others.
func notTSIG(text string) string {
	switch {
	case strings.Contains(text, "-----BEGIN "):
		return "holds a key or certificate in PEM, which is no TSIG key"
	case strings.Contains(text, " DNSKEY "), privateAlgorithm.MatchString(text):
		return "holds a key that signs a zone (DNSSEC), which is no TSIG key"
	case keyPair.MatchString(text):
		return "holds NAME:SECRET without the algorithm: write hmac-sha256:NAME:SECRET, or the algorithm that the name server has for this key"
	}
	return ""
}

// severalWords reports whether a text is more than one secret, which may stand on several lines, all but the last of the same length.
func severalWords(text string) bool {
	words := strings.Fields(text)
	for i, w := range words {
		if len(w) > len(words[0]) || len(w) < len(words[0]) && i < len(words)-1 {
			return true
		}
	}
	return false
}

var keyPair = regexp.MustCompile(`^[A-Za-z0-9._-]+:[A-Za-z0-9+/]+=*$`)

// keyBlocks returns the keys of a text in the grammar of BIND's named.conf. Other statements may stand round them.
func keyBlocks(text string) ([]Key, error) {
	var out []Key
	l := &keyLexer{text: text}
	for {
		switch t := l.next(); {
		case t.kind == 0:
			return out, l.err
		case !t.is("key"):
			continue
		}
		behind := l.text
		name := l.next()
		if name.kind != 'a' && name.kind != '"' || l.next().kind != '{' {
			l.text = behind // the next word may be the one that begins a key
			continue
		}
		k, err := l.block(name.text)
		if l.err != nil {
			return nil, l.err
		}
		if err != nil {
			return nil, fmt.Errorf("holds key %s, %w", shown(name.text), err)
		}
		out = append(out, k)
	}
}

// block reads the clauses of a key up to its closing brace, in whatever order.
func (l *keyLexer) block(name string) (Key, error) {
	k := Key{Name: name}
	for {
		clause := l.next()
		switch clause.kind {
		case 0:
			return k, errors.New("whose closing brace } is missing")
		case '}':
			return k, nil
		case ';':
			continue
		}
		var to *string
		switch {
		case clause.is("algorithm"):
			to = &k.Algorithm
		case clause.is("secret"):
			to = &k.Secret
		default:
			return k, errors.New("with something other than algorithm and secret")
		}
		l.inSecret = to == &k.Secret
		value := l.next()
		l.inSecret = false
		switch {
		case value.kind != 'a' && value.kind != '"' || value.text == "":
			return k, fmt.Errorf("in which %s has no value", strings.ToLower(clause.text))
		case *to != "":
			return k, fmt.Errorf("in which %s appears twice", strings.ToLower(clause.text))
		case l.next().kind != ';':
			return k, fmt.Errorf("in which the semicolon after %s is missing", strings.ToLower(clause.text))
		}
		if *to = value.text; to == &k.Algorithm {
			k.Algorithm = strings.ToLower(strings.TrimSuffix(value.text, "."))
			if k.Algorithm == "hmac-md5.sig-alg.reg.int" {
				k.Algorithm = "hmac-md5"
			}
		}
	}
}

// keyToken is a word (kind 'a'), a text in quotes ('"'), one of { } ; or, with kind 0, the end.
type keyToken struct {
	kind byte
	text string
}

func (t keyToken) is(word string) bool { return t.kind == 'a' && strings.EqualFold(t.text, word) }

// keyLexer parts a text as BIND does: comments are /* */, and // and # up to the end of the line, but not within quotes.
type keyLexer struct {
	text     string // what is left
	inSecret bool   // a word in base64 may hold //, which begins no comment then
	err      error  // why the text ends too early
}

func (l *keyLexer) next() keyToken {
	for {
		l.text = strings.TrimLeft(l.text, " \t\r\n\v\f")
		switch {
		case l.text == "":
			return keyToken{}
		case l.text[0] == '#', strings.HasPrefix(l.text, "//"):
			_, l.text, _ = strings.Cut(l.text, "\n")
			continue
		case strings.HasPrefix(l.text, "/*"):
			var closed bool
			if _, l.text, closed = strings.Cut(l.text[2:], "*/"); !closed {
				l.err = errors.New("has a comment /* without its end */")
			}
			continue
		case strings.IndexByte("{};", l.text[0]) >= 0:
			t := keyToken{kind: l.text[0]}
			l.text = l.text[1:]
			return t
		case l.text[0] == '"':
			return l.quoted()
		}
		end := 0
		for end < len(l.text) && strings.IndexByte(" \t\r\n\v\f{};\"#", l.text[end]) < 0 {
			if rest := l.text[end:]; end > 0 && (strings.HasPrefix(rest, "/*") || strings.HasPrefix(rest, "//") && !l.inSecret) {
				break
			}
			end++
		}
		t := keyToken{'a', l.text[:end]}
		l.text = l.text[end:]
		return t
	}
}

// quoted reads a text in quotes, which may hold \" and line ends.
func (l *keyLexer) quoted() keyToken {
	for i := 1; i < len(l.text); i++ {
		switch l.text[i] {
		case '\\':
			i++
		case '"':
			t := keyToken{'"', strings.ReplaceAll(l.text[1:i], `\"`, `"`)}
			l.text = l.text[i+1:]
			return t
		}
	}
	l.text, l.err = "", errors.New(`has a quote " without its end`)
	return keyToken{}
}
