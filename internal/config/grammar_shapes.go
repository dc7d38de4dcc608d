package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// shape describes what a value may be. One tree of shapes is the format: an examiner holds values against it, and the JSON
// Schema is written from it.
type shape interface {
	// check notes what is wrong with n and marks it bad. what names n in messages.
	check(x *examiner, n *syntax.Node, what string)
}

// field is one key of an object.
type field struct {
	key   string
	doc   string // one line for the schema
	shape shape  // nil: people may expect the key, but the format does not have it
	hint  string // what to write instead of a value of the wrong kind or word, or instead of a key without a shape
	must  bool   // the key has to be there
	lack  string // what is said when it is not; empty: that what it belongs to has no such key
	or    string // another key that may be there instead

	bind binding // where the value goes
	zero bool    // a value of zero says something, and Effective writes it

	request requestAccess // whether a request to the API may write the key

	// Of a check: the kinds that have the key, by name or by what they are like. Both nil: all.
	only []rota.Kind
	when func(rota.CheckKind) bool
}

// object is a map with known keys.
type object struct {
	name   string // for the schema's definitions; empty: written in place
	like   string // an example, for messages
	fields []field
}

// variants is an object whose keys depend on the word under tag.
type variants struct {
	name string
	tag  string
	kind string // what the word names, in messages
	of   []variant

	common []field // of every variant
}

// variant is one of variants.
type variant struct {
	word   string
	fields []field
}

// dict is a map whose keys are names that the operator chose.
type dict struct {
	what string                 // names a value in messages, before the key
	keys keyRule                // which keys are read
	key  func(key string) error // refuses a key; nil: none
	of   shape                  // of a value
}

// keyRule says which keys of a dict are read.
type keyRule uint8

const (
	words       keyRule = iota // all but those that begin with _ or x-
	domainNames                // the same, but x-ray.example.org is a name and not ignored: it has a dot
	anyKey                     // all
)

// entries returns the keys of a dict that are read.
func (r keyRule) entries(n *syntax.Node) []syntax.Entry {
	if n == nil || n.Kind != syntax.Map {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(n.Entries), func(e syntax.Entry) bool { return !r.reads(e.Key) })
}

// byName returns the entries of a dict whose keys are words.
func byName(n *syntax.Node) map[string]syntax.Entry {
	all := map[string]syntax.Entry{}
	for _, e := range words.entries(n) {
		all[e.Key] = e
	}
	return all
}

func (r keyRule) reads(key string) bool {
	return r == anyKey || !ignored(key) || r == domainNames && strings.Contains(key, ".")
}

// list is a list; single says that a lone element may stand without brackets.
type list struct {
	of     shape
	single bool
	least  int
	most   int    // 0: as many as a file holds
	like   string // one as it is written, for messages
}

// scalar is a value that is no list and no map.
type scalar struct {
	want       string // in messages: want …
	parse      func(string) error
	parseCheck func(*checkFormat, string) error // instead of parse, for URLs of checks
	doubt      doubt                            // nil: none
	json       string                           // JSON type: string, integer, number or boolean
	pattern    string                           // for strings in the schema
	words      []string
	secret     bool // the text is never shown
	null       bool // there may be none
	input      bool // the text is the path of a file that rota reads
	from       *float64
	to         *float64
}

// either takes a value by its kind: the first shape that accepts the kind judges it.
type either []shape

// accepts reports whether a shape takes a kind of value at all.
func accepts(s shape, k syntax.Kind) bool {
	switch s := s.(type) {
	case object, variants, dict:
		return k == syntax.Map
	case list:
		return k == syntax.List || s.single && accepts(s.of, k)
	case scalar:
		return k == syntax.Scalar || s.null && k == syntax.Null
	case inlineCheck:
		return k == syntax.Scalar || k == syntax.Map
	case either:
		return slices.ContainsFunc(s, func(s shape) bool { return accepts(s, k) })
	}
	return false
}

// wants says what kinds of value a shape takes.
func wants(s shape) string {
	switch s := s.(type) {
	case object:
		if s.like != "" {
			return "a map such as " + s.like
		}
		return "a map"
	case variants, dict:
		return "a map"
	case list:
		if s.single {
			return wants(s.of) + " or a list"
		}
		if s.like != "" {
			return "a list such as " + s.like
		}
		return "a list"
	case scalar:
		return s.want
	case inlineCheck:
		return wants(either{checkWord, object{}})
	case either:
		var ws []string
		for _, s := range s {
			if w := wants(s); !slices.Contains(ws, w) {
				ws = append(ws, w)
			}
		}
		return strings.Join(ws, " or ")
	}
	return ""
}

// examiner holds a tree against the format.
type examiner struct {
	*input
	checks *checkFormat
	format shape  // of the whole file; nil: it is a configuration
	hint   string // of the field whose value is checked
}

// refuse notes that n is wrong.
func (x *examiner) refuse(n *syntax.Node, hint, format string, args ...any) {
	n.Bad = true
	x.Fail(n.At, hint, format, args...)
}

func (x *examiner) wrongKind(s shape, n *syntax.Node, what string) {
	if n.Bad {
		return
	}
	if n.Kind == syntax.Null {
		x.refuse(n, "remove the key or give it one; lines that belong to it must be indented more than it", "%s has no value", what)
		return
	}
	x.refuse(n, cmp.Or(x.hint, kindHint(s, n)), "%s is %s: want %s", what, n.Kind, wants(s))
}

func (e either) check(x *examiner, n *syntax.Node, what string) {
	for _, s := range e {
		if accepts(s, n.Kind) {
			if o, isMap := s.(object); isMap && isSecret(e) {
				x.hideUnknown(o, n)
			}
			s.check(x, n, what)
			return
		}
	}
	if isSecret(e) {
		x.hide(n)
	}
	x.wrongKind(e, n, what)
}

// isSecret reports whether a shape takes text that is never shown.
func isSecret(s shape) bool {
	switch s := s.(type) {
	case scalar:
		return s.secret
	case either:
		return slices.ContainsFunc(s, isSecret)
	}
	return false
}

// hide keeps every text in n out of what is shown.
func (x *examiner) hide(n *syntax.Node) {
	x.HideSecret(n.Text)
	for _, item := range n.Items {
		x.hide(item)
	}
	for _, e := range n.Entries {
		x.hide(e.Value)
	}
}

// hideUnknown keeps every text in n out of what is shown but for those under keys of o: what stands under another may be the secret itself.
func (x *examiner) hideUnknown(o object, n *syntax.Node) {
	for _, e := range n.Entries {
		if !slices.ContainsFunc(o.fields, func(f field) bool { return f.key == e.Key }) {
			x.hide(e.Value)
		}
	}
}

// settle writes a boolean as rota compares it: True and TRUE are true in YAML as well (1.2, §10.3.2).
func (s scalar) settle(n *syntax.Node) {
	if word := strings.ToLower(n.Text); !n.Quoted && word != n.Text && slices.Contains(s.words, word) {
		if _, err := parseBool(n.Text); err == nil {
			n.Text = word
		}
	}
}

// truthWords are words that some programs take for true or false, and YAML 1.2 for text.
var truthWords = map[string]string{
	"yes": "true", "on": "true", "y": "true", "1": "true", "t": "true", "enabled": "true",
	"no": "false", "off": "false", "n": "false", "0": "false", "f": "false", "disabled": "false",
}

func (s scalar) check(x *examiner, n *syntax.Node, what string) {
	if s.null && n.Kind == syntax.Null {
		return
	}
	if n.Kind != syntax.Scalar {
		x.wrongKind(s, n, what)
		return
	}
	if s.secret || strings.Contains(n.Text, "-----BEGIN ") { // a key that stands where its path belongs
		x.hide(n)
	}
	if n.Bad {
		return
	}
	s.settle(n)
	if s.words != nil && !slices.Contains(s.words, n.Text) {
		hint := didYouMean(n.Text, s.words)
		if s.json == "boolean" {
			hint = "write true or false"
			if word := truthWords[strings.ToLower(n.Text)]; word != "" {
				hint = "write " + word
			}
		}
		x.refuse(n, cmp.Or(x.hint, hint), "%s %q: want %s", what, short(n.Text), humanize.OneOf(s.words))
		return
	}
	if s.parse != nil {
		if err := s.parse(n.Text); err != nil {
			x.refuse(n, "", "%s: %v", what, err)
		}
	}
	if s.parseCheck != nil {
		if err := s.parseCheck(x.checks, n.Text); err != nil {
			x.refuse(n, "", "%s: %v", what, err)
		}
	}
	if s.input {
		x.noteFile(n.At.Path(n.Text))
	}
	if s.doubt != nil && !n.Bad {
		if warning, hint := s.doubt(n.Text); warning != "" {
			x.Warn(n.At, hint, "%s: %s", what, warning)
		}
	}
}

// short bounds what of a value is repeated in a message.
func short(s string) string { return humanize.Shorten(s, 60) }

func (s list) check(x *examiner, n *syntax.Node, what string) {
	if n.Kind != syntax.List {
		if s.single && accepts(s.of, n.Kind) {
			s.of.check(x, n, what)
			return
		}
		x.wrongKind(s, n, what)
		return
	}
	if len(n.Items) < s.least {
		x.refuse(n, "", "%s is empty: want at least %d", what, s.least)
	}
	if s.most > 0 && len(n.Items) > s.most {
		x.refuse(n, "", "%s has %d entries: want at most %d", what, len(n.Items), s.most)
		return
	}
	for _, item := range n.Items {
		s.of.check(x, item, what)
	}
}

func (s dict) check(x *examiner, n *syntax.Node, what string) {
	if n.Kind != syntax.Map {
		x.wrongKind(s, n, what)
		return
	}
	for _, e := range s.keys.entries(n) {
		s.of.check(x, e.Value, fmt.Sprintf("%s %q", s.what, short(e.Key)))
		if s.key != nil {
			if err := s.key(e.Key); err != nil {
				e.Value.Bad = true
				x.Fail(e.At, "", "%v", err)
			}
		}
	}
}

func (s object) check(x *examiner, n *syntax.Node, what string) {
	if n.Kind != syntax.Map {
		x.wrongKind(s, n, what)
		return
	}
	checkFields(x, n, s.fields, what)
}

func checkFields(x *examiner, n *syntax.Node, fields []field, what string) {
	var keys []string // that an unknown one may have been meant as
	for _, e := range n.Entries {
		if ignored(e.Key) {
			continue
		}
		i := slices.IndexFunc(fields, func(f field) bool { return f.key == e.Key })
		if i < 0 {
			if keys == nil {
				keys = missingKeys(n, fields)
			}
			if !x.OnlyCounted() {
				x.Fail(e.At, x.unknownKeyHint(e, fields, keys), "unknown key %q in %s", short(e.Key), what)
			}
			// closest is slow and a wrong file may have many keys, so it is called only for the fields with a secret.
			if slices.ContainsFunc(fields, func(f field) bool { return isSecret(f.shape) && f.key == closest(e.Key, keys) }) {
				x.hide(e.Value)
			}
			continue
		}
		f := &fields[i]
		if f.shape == nil {
			x.Fail(e.At, f.hint, "unknown key %q in %s", e.Key, what)
			continue
		}
		name := e.Key
		if what != "" && what != top && what != testsTop {
			name = what + ": " + e.Key
		}
		if s, ok := f.shape.(scalar); ok {
			s.settle(e.Value)
		}
		outer := x.hint
		x.hint = f.hint
		f.shape.check(x, e.Value, name)
		x.hint = outer
	}
	for _, f := range fields {
		if f.must && !n.Has(f.key) && (f.or == "" || !n.Has(f.or)) {
			n.Bad = true
			lack := what + " has no " + f.key
			if f.lack != "" {
				lack = what + ": " + f.lack
			}
			x.Fail(n.At, "", "%s", lack)
		}
	}
}

func (s variants) words() []string {
	ws := []string{} // not nil: without variants no word is right
	for _, v := range s.of {
		ws = append(ws, v.word)
	}
	return ws
}

func (s variants) check(x *examiner, n *syntax.Node, what string) {
	if n.Kind != syntax.Map {
		x.wrongKind(s, n, what)
		return
	}
	tag := n.Get(s.tag)
	if tag == nil {
		if !n.Has(s.tag) {
			n.Bad = true
			hint := ""
			for _, e := range n.Entries {
				if closest(e.Key, []string{s.tag}) != "" && !s.takes(e.Key) {
					hint = fmt.Sprintf("did you mean %q by %q?", s.tag, short(e.Key))
				}
			}
			x.Fail(n.At, hint, "%s has no %s: want %s", what, s.tag, humanize.OneOf(s.words()))
		}
		s.known(x, n, what)
		return
	}
	scalar{want: "a word", words: s.words()}.check(x, tag, what+": "+s.tag)
	if tag.Bad {
		n.Bad = true
		s.known(x, n, what)
		return
	}
	i := slices.IndexFunc(s.of, func(v variant) bool { return v.word == tag.Text })
	fields := slices.Concat([]field{{key: s.tag, shape: scalar{want: "a word"}}}, s.of[i].fields, s.common)
	what = fmt.Sprintf("%s (%s)", what, tag.Text)
	checkFields(x, n, fields, what)
}

// takes reports whether some variant has a key.
func (s variants) takes(key string) bool {
	return slices.ContainsFunc(append(slices.Clone(s.of), variant{fields: s.common}), func(v variant) bool {
		return slices.ContainsFunc(v.fields, func(f field) bool { return f.key == key })
	})
}

// known judges those keys of a map without a valid tag that mean the same whatever the tag would be.
func (s variants) known(x *examiner, n *syntax.Node, what string) {
	for _, e := range n.Entries {
		var shapes []shape
		for _, v := range append(slices.Clone(s.of), variant{fields: s.common}) {
			for _, f := range v.fields {
				if f.key == e.Key {
					shapes = append(shapes, f.shape)
				}
			}
		}
		// A key that several kinds of checks have is the same in all of them.
		if len(shapes) == 1 || len(shapes) > 1 && s.kind == "check" {
			shapes[0].check(x, e.Value, what+": "+e.Key)
		}
	}
}

// missingKeys returns the keys that a map could have and does not. The result is never nil.
func missingKeys(n *syntax.Node, fields []field) []string {
	keys := make([]string, 0, len(fields))
	for _, f := range fields {
		if f.shape != nil && !n.Has(f.key) {
			keys = append(keys, f.key)
		}
	}
	return keys
}

// ignored reports whether a key is one that nobody reads.
func ignored(key string) bool { return strings.HasPrefix(key, "_") || strings.HasPrefix(key, "x-") }
