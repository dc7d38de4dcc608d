package config

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/config/tsigkey"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Key is a TSIG key.
type Key struct {
	Name      rota.Name
	Algorithm string // in canonical form, such as "hmac-sha256."
	Secret    Secret // base64
	Guessed   Guessed
}

// Guessed says what of a key may be otherwise in the secret's text, which was left unread. It is zero when the text was read.
type Guessed struct {
	Name, Algorithm bool
	AllowWeak       bool // a weak algorithm may stand there
}

// tsigKeys are the keys of a TSIG key. What they say is put together with the text of its secret, so that they are read together; what is guessed is not
// shown.
var tsigKeys = []field{
	{key: "name", doc: "Default: the key's name here.", shape: domain, bind: byHand(func(k *Key) any {
		if k.Guessed.Name {
			return nil
		}
		return k.Name.String()
	})},
	{key: "algorithm", doc: "Default: hmac-sha256, or what the file says.", shape: word(tsigkey.Algorithms()...), bind: byHand(func(k *Key) any {
		if k.Guessed.Algorithm {
			return nil
		}
		return k.algorithm()
	})},
	{key: "secret", doc: "In base64, or a file with a whole key.", shape: secret(), zero: true, bind: byHand(func(k *Key) any { return k.Secret })},
	{key: "file", doc: "A file with the key as BIND, Knot or NSD write it.", shape: pathname},
	{
		key: "allow_weak", doc: "Accept hmac-sha1 and hmac-md5.", shape: boolean,
		bind: byHand(func(k *Key) any { return isWeak(k.algorithm()) || k.Guessed.AllowWeak }),
	},
}

// isWeak reports whether an algorithm has to be allowed.
func isWeak(algorithm string) bool { return algorithm == "hmac-sha1" || algorithm == "hmac-md5" }

// readTSIGKeys reads the TSIG keys.
func readTSIGKeys(in *input, all *syntax.Node) map[string]Key {
	keys := map[string]Key{}
	for _, e := range words.entries(all) {
		n := e.Value
		if n.Kind != syntax.Map {
			continue
		}
		file, secret := n.Get("file"), n.Get("secret")
		var s Secret
		var ok bool
		switch {
		case n.Has("file") == n.Has("secret"):
			in.Fail(e.At, "", "key %q needs either secret or file", e.Key)
		case file != nil:
			s, ok = in.secretFrom(file.At, "file", file.Text)
		default:
			s, ok = in.secret(secret)
		}
		want := tsigkey.Key{Name: textOr(n.Get("name"), ""), Algorithm: textOr(n.Get("algorithm"), "")}
		if k, ok := buildKey(in, e.At, s, want, keyRules{fallback: e.Key, whole: file != nil, weak: boolOr(n.Get("allow_weak"), false), unread: !ok}); ok {
			keys[e.Key] = k
		}
	}
	return keys
}

// keyring has the TSIG keys for publishers and zones.
type keyring struct {
	valid   map[string]Key
	defined *syntax.Node // also those that were refused
}

// named returns the key of that name under keys, or nil after a problem.
func (keys keyring) named(r *syntax.Report, at syntax.Place, name string) *Key {
	if k, ok := keys.valid[name]; ok {
		return &k
	}
	var known []string
	for _, e := range words.entries(keys.defined) {
		if e.Key == name {
			return nil // refused where it stands
		}
		known = append(known, e.Key)
	}
	hint := didYouMean(name, known)
	switch {
	case hint == "" && len(known) == 0:
		hint = "there are no keys; write keys: {NAME: {file: PATH}}"
	case hint == "":
		hint = "defined are: " + humanize.Names(known, maxSuggested)
	}
	r.Fail(at, hint, "unknown key %q", short(name))
	return nil
}

// keyRules say how a key is put together.
type keyRules struct {
	fallback string // its name when nothing else gives one
	whole    bool   // the text has to be a whole key, with name and algorithm
	weak     bool   // hmac-sha1 and hmac-md5 may be used
	unread   bool   // there is no text, as was said before: the rest is judged without it
}

// buildKey makes a TSIG key of a secret's text, which may be base64 or a whole key, and of what the configuration says beside it. It
// returns false after a problem, and has noted all there are.
func buildKey(in *input, at syntax.Place, s Secret, want tsigkey.Key, r keyRules) (Key, bool) {
	var k tsigkey.Key
	source, where := sourceName(s), ""
	if s.Source() != "" {
		where = ", in " + source
	}
	unread, ok := in.o.NoSecrets || r.unread, !r.unread
	fail := func(hint, format string, args ...any) {
		ok = false
		in.Fail(at, hint, format, args...)
	}
	if !unread {
		var err error
		if k, err = tsigkey.Parse(s.Reveal(), r.whole, sameName(cmp.Or(want.Name, r.fallback))); err != nil {
			fail("", "%s %v", source, err)
			unread = true
		}
	}
	if want.Algorithm != "" && k.Algorithm != "" && want.Algorithm != k.Algorithm {
		fail("", "the key in %s has the algorithm %s, but the configuration says %s", source, k.Algorithm, want.Algorithm)
	}
	algorithm := cmp.Or(want.Algorithm, k.Algorithm, "hmac-sha256")
	name := cmp.Or(want.Name, k.Name, tsigkey.NameOfFile(s.Source()), r.fallback)
	if name == "" && unread {
		name = "unread" // the key's own file names it
	}
	parsed, err := parseName(name)
	if err != nil {
		fail("write name: NAME", "key: %v", err)
		parsed = "unnamed."
	}
	if k.Name != "" && want.Name != "" {
		if inFile, err := parseName(k.Name); err == nil && inFile != parsed {
			fail("", "the key in %s is called %s, but the configuration calls it %s", source, inFile.Short(), parsed.Short())
		}
	}
	if !unread {
		raw, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(k.Secret), ""))
		if err != nil || len(raw) == 0 {
			fail("", "the secret of key %q is not base64%s", parsed.Short(), where)
		}
	}
	if isWeak(algorithm) {
		if !r.weak {
			fail("use hmac-sha256, or write allow_weak: true", "key %q is of the weak algorithm %s%s", parsed.Short(), algorithm, where)
		} else {
			in.Warn(at, "use hmac-sha256", "key %q is of the weak algorithm %s%s", parsed.Short(), algorithm, where)
		}
	}
	if !ok {
		return Key{}, false
	}
	out := Key{Name: parsed, Algorithm: tsigkey.CanonicalAlgorithm(algorithm), Secret: text.NewSecret(strings.Join(strings.Fields(k.Secret), ""), s.Source())}
	if unread {
		out.Secret = s // a diff must see an edit of a secret that stands in the configuration
		out.Guessed = Guessed{Name: want.Name == "", Algorithm: want.Algorithm == "", AllowWeak: r.weak && want.Algorithm == ""}
		if in.o.KeyNames {
			nameKey(in, &out, s, r)
		}
	}
	return out, true
}

// nameKey puts name and algorithm of a key that was left unread in the place of guesses. It changes nothing when the key cannot be read.
func nameKey(in *input, k *Key, s Secret, r keyRules) {
	text := s.Reveal()
	if form, name, ok := strings.Cut(s.Source(), ":"); ok {
		o := in.o
		o.NoSecrets = false
		c, _ := newInput(o).readSource(syntax.Place{}, "secret", form, name, maxSecret)
		text = string(c.text)
	}
	wanted := r.fallback
	if !k.Guessed.Name {
		wanted = k.Name.String()
	}
	got, err := tsigkey.Parse(text, r.whole, sameName(wanted))
	if err != nil || got.Secret == "" {
		return
	}
	if name, err := parseName(cmp.Or(got.Name, tsigkey.NameOfFile(s.Source()))); err == nil && k.Guessed.Name {
		k.Name = name
	}
	if got.Algorithm != "" && k.Guessed.Algorithm {
		k.Algorithm = tsigkey.CanonicalAlgorithm(got.Algorithm)
	}
	k.Guessed = Guessed{}
}

// sameName returns a function that reports whether a text is this domain name, however each is written.
func sameName(name string) func(string) bool {
	wanted, _ := parseName(name)
	return func(s string) bool {
		n, err := parseName(s)
		return err == nil && n == wanted
	}
}

// sourceName says where a secret came from, for messages.
func sourceName(s Secret) string {
	if s.Source() == "" {
		return "the secret"
	}
	return s.Source()
}

// algorithm is the short form of the key's algorithm.
func (k Key) algorithm() string {
	for _, short := range tsigkey.Algorithms() {
		if tsigkey.CanonicalAlgorithm(short) == k.Algorithm {
			return short
		}
	}
	return strings.TrimSuffix(k.Algorithm, ".")
}

// ReadKey reads a TSIG key from where ref says: file:PATH, or env:NAME with o.Env. What stands there is a key as BIND, Knot or NSD write it. No
// error repeats any of it. Keys of weak algorithms (RFC 8945 §6) are refused: they are for configurations that allow them.
func ReadKey(ref string, o Options) (Key, error) {
	var s string
	switch kind, at, _ := strings.Cut(ref, ":"); {
	case kind == "file" && at != "":
		b, err := files.Read(at, maxSecret)
		if err != nil {
			return Key{}, fmt.Errorf("key: %w", err)
		}
		s = string(b)
	case kind == "env" && at != "":
		var ok bool
		if s, ok = o.withDefaults().Env(at); !ok {
			return Key{}, fmt.Errorf("key: the environment has no %s", at)
		}
	default:
		return Key{}, errors.New("key: want file:PATH or env:NAME; a secret in an argument can be seen by everyone on the machine")
	}
	clean, err := SecretIn([]byte(s))
	if err != nil {
		return Key{}, fmt.Errorf("key: %s %w", ref, err)
	}
	in := newInput(o)
	k, ok := buildKey(in, syntax.Place{}, text.NewSecret(clean, ref), tsigkey.Key{}, keyRules{whole: true})
	if !ok {
		return Key{}, fmt.Errorf("key: %s", in.Errors()[0].Message)
	}
	return k, nil
}
