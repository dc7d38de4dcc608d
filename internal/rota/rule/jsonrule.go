package rule

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/util/text"
)

// Bounds of rules on JSON.
const (
	MaxJSONRules = 16      // of one check
	MaxJSONWant  = 1 << 10 // bytes of Want
	MaxPointer   = 1 << 10 // bytes of a pointer
	maxTokens    = 32      // steps of a pointer
	maxCompared  = 64 << 10
	maxCited     = 60 // bytes of a value in a reason
)

// ParsedJSON is a valid JSONRule, ready to check documents.
type ParsedJSON struct {
	rule     JSONRule
	path     []string // keys and indexes, unescaped
	Compare  string   // one of comparisons; empty: the value must equal one of values
	want     []byte   // for reasons
	values   [][]byte // that are accepted
	wantsNum decimal  // want as a number, if compare is set
}

// comparisons of numbers, the longer ones first.
var comparisons = []string{"<=", ">=", "==", "!=", "<", ">"}

// oneOf begins a JSONRule.Want that lists values. An array follows.
const oneOf = "one of "

// WantOneOf returns the JSONRule.Want that accepts each of these JSON values.
func WantOneOf(values []string) string { return oneOf + "[" + strings.Join(values, ",") + "]" }

// OneOf returns the values that WantOneOf got, or nil for another rule.
func (r JSONRule) OneOf() (values []string) {
	if list, ok := strings.CutPrefix(r.Want, oneOf); ok && strings.HasPrefix(list, "[") && json.Valid([]byte(list)) {
		for v := range elements([]byte(strings.TrimSpace(list))) {
			values = append(values, string(v))
		}
	}
	return values
}

// ParseJSON reads a rule. Its errors say what is allowed.
func ParseJSON(r JSONRule) (ParsedJSON, error) {
	p := ParsedJSON{rule: r}
	if len(r.Pointer) > MaxPointer {
		return p, fmt.Errorf("JSON pointer is longer than %d bytes", MaxPointer)
	}
	if len(r.Want) > MaxJSONWant {
		return p, fmt.Errorf("value wanted at %q is longer than %d bytes", r.Pointer, MaxJSONWant)
	}
	if r.Pointer != "" {
		rest, ok := strings.CutPrefix(r.Pointer, "/")
		if !ok {
			return p, fmt.Errorf("JSON pointer %q: begin with /, as in /status/db (RFC 6901)", r.Pointer)
		}
		for token := range strings.SplitSeq(rest, "/") {
			if p.path = append(p.path, pointerEscapes.Replace(token)); len(p.path) > maxTokens {
				return p, fmt.Errorf("JSON pointer %q has more than %d steps", r.Pointer, maxTokens)
			}
			if bad := strings.ReplaceAll(strings.ReplaceAll(token, "~0", ""), "~1", ""); strings.Contains(bad, "~") {
				return p, fmt.Errorf("JSON pointer %q: write ~ as ~0, and / within a key as ~1 (RFC 6901 §3)", r.Pointer)
			}
		}
	}
	want := strings.TrimSpace(r.Want)
	for _, op := range comparisons {
		if number, ok := strings.CutPrefix(want, op); ok {
			p.Compare, p.want = op, []byte(strings.TrimSpace(number))
			if !json.Valid(p.want) || !isNumber(p.want) {
				return p, fmt.Errorf("%q at %q: want a number after %s, as in \"%s 90\"", r.Want, r.Pointer, op, op)
			}
			p.wantsNum = parseDecimal(p.want)
			return p, nil
		}
	}
	values := r.OneOf()
	if p.want = []byte(want); json.Valid(p.want) {
		values = []string{want}
	}
	if !utf8.ValidString(want) || values == nil {
		return p, fmt.Errorf("%q at %q is neither a JSON value (text needs quotes) nor a comparison such as \"< 90\"", r.Want, r.Pointer)
	}
	for _, v := range values {
		p.values = append(p.values, []byte(v))
		if b, ok := booleans[v]; ok {
			p.values = append(p.values, []byte(b))
		}
	}
	return p, nil
}

// booleans are words that YAML also reads as true and false: 1.2 some (§10.3.2), and 1.1 the others. Somebody who writes them may mean the boolean or
// the text, so both are right.
var booleans = map[string]string{
	`"True"`: "true", `"TRUE"`: "true", `"yes"`: "true", `"Yes"`: "true", `"YES"`: "true", `"on"`: "true", `"On"`: "true", `"ON"`: "true",
	`"False"`: "false", `"FALSE"`: "false", `"no"`: "false", `"No"`: "false", `"NO"`: "false", `"off"`: "false", `"Off"`: "false", `"OFF"`: "false",
}

// Some programs write byteOrderMark before a text. A reader of JSON may ignore it (RFC 8259 §8.1).
const byteOrderMark = "\ufeff"

func withoutByteOrderMark(doc []byte) []byte {
	if n := len(byteOrderMark); len(doc) >= n && string(doc[:n]) == byteOrderMark {
		return doc[n:]
	}
	return doc
}

// pointerEscapes removes the escapes of RFC 6901 §4: ~01 means ~1, not /.
var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// JudgeJSON returns nil if doc is one JSON document that keeps all rules, and otherwise what is wrong. It does not copy doc, and each step
// of each rule takes time in proportion to its size. If a rule finds a key twice in an object, this is an error, because programs do not
// agree on which one counts (RFC 8259 §4).
func JudgeJSON(doc []byte, rules []ParsedJSON) error {
	doc = withoutByteOrderMark(doc)
	if !utf8.Valid(doc) {
		return errors.New("body is not JSON: it is not UTF-8")
	}
	if !jsontext.Value(doc).IsValid(lenient...) {
		return errors.New("body is not JSON")
	}
	for _, r := range rules {
		if err := r.judge(doc); err != nil {
			return err
		}
	}
	return nil
}

// Number returns the number that the rule is about, whether it keeps the rule or not; NaN if doc has none.
func (r ParsedJSON) Number(doc []byte) float64 {
	if doc = withoutByteOrderMark(doc); jsontext.Value(doc).IsValid(lenient...) {
		if value, err := r.find(doc); err == nil && isNumber(value) {
			x, _ := strconv.ParseFloat(string(value), 64) // out of range, it is infinite
			return x
		}
	}
	return math.NaN()
}

// find returns the value of the rule's pointer in a valid document.
func (r ParsedJSON) find(doc []byte) (value []byte, err error) {
	value = bytes.TrimSpace(doc)
	for _, token := range r.path {
		if value, err = step(value, token); err != nil {
			return nil, err
		}
	}
	return value, nil
}

// judge returns nil if the valid document keeps the rule.
func (r ParsedJSON) judge(doc []byte) error {
	name := r.rule.Pointer
	if name == "" {
		name = "document"
	}
	value, err := r.find(doc)
	if err != nil {
		return fmt.Errorf("JSON %s %w", name, err)
	}
	switch {
	case r.Compare == "":
		for _, want := range r.values {
			if same, err := equal(value, want); err != nil {
				return fmt.Errorf("JSON %s %w", name, err)
			} else if same {
				return nil
			}
		}
		return fmt.Errorf("JSON %s is %s, want %s", name, cite(value), cite(r.want))
	case !isNumber(value):
		return fmt.Errorf("JSON %s is %s, want a number %s %s", name, cite(value), r.Compare, r.want)
	case !parseDecimal(value).is(r.Compare, r.wantsNum):
		return fmt.Errorf("JSON %s is %s, want %s %s", name, cite(value), r.Compare, r.want)
	}
	return nil
}

// cite returns the beginning of a value, for people.
func cite(value []byte) string { return text.Truncate(value, maxCited) }

var (
	errNotThere = errors.New("is not there")
	errTwice    = errors.New("is there twice")
)

// lenient accepts what encoding/json accepts: half of a surrogate pair, and a key that is there twice. Such a key is
// an error only where a rule needs it.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// step returns the value that one token of a pointer names.
func step(value []byte, token string) ([]byte, error) {
	switch value[0] {
	case '{':
		return member(value, token)
	case '[':
		n, err := strconv.Atoi(token)
		if err != nil || strconv.Itoa(n) != token {
			return nil, errNotThere // RFC 6901 §4: digits without leading zeros
		}
		for v := range elements(value) {
			if n == 0 {
				return v, nil
			}
			n--
		}
	}
	return nil, errNotThere
}

// elements yields the values of a valid array, or alternately the keys and values of a valid object.
func elements(value []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		in := jsontext.NewDecoder(bytes.NewBuffer(value), lenient...) // it reads a Buffer without a copy
		_, _ = in.ReadToken()                                         // the opening bracket
		for in.PeekKind() != ']' && in.PeekKind() != '}' {
			v, err := in.ReadValue() // v is only valid until the next call
			end := int(in.InputOffset())
			if err != nil || !yield(value[end-len(v):end]) {
				return
			}
		}
	}
}

// member returns the value of a key in an object.
func member(object []byte, key string) ([]byte, error) {
	var found []byte
	isKey, mine := true, false
	for v := range elements(object) {
		switch {
		case isKey:
			mine = sameString(v, key)
		case mine && found != nil:
			return nil, errTwice
		case mine:
			found = v
		}
		isKey = !isKey
	}
	if found == nil {
		return nil, errNotThere
	}
	return found, nil
}

// sameString reports whether a quoted JSON string is s.
func sameString(quoted []byte, s string) bool {
	if inner := quoted[1 : len(quoted)-1]; !slices.Contains(inner, '\\') {
		return string(inner) == s
	}
	return unquote(quoted) == s
}

// unquote returns the text of a valid JSON string.
func unquote(quoted []byte) string {
	s, _ := jsontext.AppendUnquote(nil, quoted) // half of a surrogate pair is an error, but becomes U+FFFD
	return string(s)
}

func isNumber(value []byte) bool {
	return len(value) > 0 && (value[0] == '-' || '0' <= value[0] && value[0] <= '9')
}

// equal compares two JSON values. 1.0 equals 1, and the order of keys in objects does not matter.
func equal(value, want []byte) (bool, error) {
	switch w := want[0]; {
	case isNumber(want):
		return isNumber(value) && parseDecimal(value).cmp(parseDecimal(want)) == 0, nil
	case value[0] != w:
		return false, nil
	case w == '"':
		return sameString(value, unquote(want)), nil
	case w != '{' && w != '[':
		return slices.Equal(value, want), nil
	case len(value) > maxCompared:
		return false, fmt.Errorf("is larger than %d KiB, too large to compare", maxCompared>>10)
	case w == '[':
		return equalArrays(value, want)
	}
	return equalObjects(value, want)
}

func equalArrays(value, want []byte) (bool, error) {
	values, wants := slices.Collect(elements(value)), slices.Collect(elements(want))
	for i := range min(len(values), len(wants)) {
		if same, err := equal(values[i], wants[i]); !same {
			return false, err
		}
	}
	return len(values) == len(wants), nil
}

func equalObjects(value, want []byte) (bool, error) {
	wants := slices.Collect(elements(want))
	if len(slices.Collect(elements(value))) != len(wants) {
		return false, nil
	}
	for pair := range slices.Chunk(wants, 2) {
		key := unquote(pair[0])
		v, err := member(value, key)
		switch {
		case errors.Is(err, errNotThere):
			return false, nil
		case err != nil:
			return false, fmt.Errorf("has a key twice: %q", key)
		}
		if same, err := equal(v, pair[1]); !same {
			return false, err
		}
	}
	return true, nil
}

// decimal is the exact value of a JSON number: 0.digits * 10^exponent. It is never written out, so 1e999999999 costs nothing.
type decimal struct {
	negative bool
	digits   string // without zeros at either end; empty: zero
	exponent int64
}

// maxExponent replaces every larger exponent.
const maxExponent = 1 << 50

// parseDecimal reads a valid number.
func parseDecimal(number []byte) decimal {
	text, negative := strings.CutPrefix(string(number), "-")
	mantissa, power := text, int64(0)
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		mantissa = text[:i]
		n, _ := strconv.ParseInt(text[i+1:], 10, 64) // out of range, this returns the largest value
		power = min(max(n, -maxExponent), maxExponent)
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	d := decimal{
		negative: negative, digits: strings.TrimRight(digits, "0"),
		exponent: power + int64(len(whole)) - int64(len(whole)+len(fraction)-len(digits)),
	}
	if d.digits == "" {
		return decimal{}
	}
	return d
}

// cmp returns -1, 0 or 1 if d is less than, equal to or more than o.
func (d decimal) cmp(o decimal) int {
	sign := func(x decimal) int {
		switch {
		case x.digits == "":
			return 0
		case x.negative:
			return -1
		}
		return 1
	}
	s, t := sign(d), sign(o)
	switch {
	case s != t:
		if s < t {
			return -1
		}
		return 1
	case s == 0:
		return 0
	case d.exponent < o.exponent:
		return -s
	case d.exponent > o.exponent:
		return s
	}
	return s * strings.Compare(d.digits, o.digits)
}

// is reports whether a comparison between d and o is true.
func (d decimal) is(comparison string, o decimal) bool {
	c := d.cmp(o)
	switch comparison {
	case "<":
		return c < 0
	case "<=":
		return c <= 0
	case ">":
		return c > 0
	case ">=":
		return c >= 0
	case "!=":
		return c != 0
	}
	return c == 0
}

// JSONRule is a condition for one value of a JSON answer.
type JSONRule struct {
	Pointer string `json:"pointer"` // of the value (RFC 6901); empty: the whole document
	Want    string `json:"want"`    // a JSON value that it must equal, the result of WantOneOf, or a comparison of numbers such as "< 90"
}
