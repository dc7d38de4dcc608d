package cluster

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// decoder decodes states and events as json.Unmarshal does, but much faster: at the start with 100,000 endpoints, most
// of the time is spent here. It decodes plain structs, slices, strings and whole numbers, and leaves all other values
// to encoding/json. Values that are often equal, such as checks and votes, are decoded once and shared.
type decoder struct {
	data     []byte
	pos      int
	shared   map[*typeInfo]*sharedValues
	buffers  map[*typeInfo]reflect.Value // reused to collect elements until their number is known
	strings  map[string]string
	time     time.Time // the last one: often many in a row are equal
	timeText string    // its JSON
}

// sharedValues are the decoded values of a type by their JSON.
type sharedValues struct {
	byText   map[string]reflect.Value
	last     reflect.Value
	lastText string // of the last value: often many in a row are equal; empty: none
}

func newDecoder() *decoder {
	return &decoder{shared: map[*typeInfo]*sharedValues{}, buffers: map[*typeInfo]reflect.Value{}, strings: map[string]string{}}
}

// maxSharedValues limits each table of a decoder.
const maxSharedValues = 4096

// sharedTypes are the types with few different values. These are shared, so nobody may change them.
var sharedTypes = map[reflect.Type]bool{
	reflect.TypeFor[[]rota.Use]():  true,
	reflect.TypeFor[*rota.Check](): true,
	reflect.TypeFor[[]rota.Vote](): true,
	reflect.TypeFor[rota.Safety](): true,
	reflect.TypeFor[rota.Policy](): true,
}

// typeInfo says how to decode a type.
type typeInfo struct {
	typ    reflect.Type
	read   func(*decoder, *typeInfo, reflect.Value) error
	first  byte      // first byte of the JSON; values that begin otherwise, such as null, are left to encoding/json
	shared bool      // in sharedTypes
	fields []field   // of a struct
	elem   *typeInfo // of a slice or pointer
}

type field struct {
	name     string
	index    int
	typeInfo *typeInfo
}

var typeInfos sync.Map // reflect.Type → *typeInfo

func typeInfoOf(t reflect.Type) *typeInfo {
	if f, ok := typeInfos.Load(t); ok {
		return f.(*typeInfo)
	}
	f := &typeInfo{typ: t, shared: sharedTypes[t]}
	_, marshals := reflect.TypeAssert[json.Unmarshaler](reflect.New(t))
	_, texts := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t))
	switch {
	case t == reflect.TypeFor[time.Time]():
		f.first, f.read = '"', (*decoder).readTime
	case marshals:
	case texts:
		f.first, f.read = '"', (*decoder).readText
	case t.Kind() == reflect.String:
		f.first, f.read = '"', (*decoder).readString
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		f.first, f.read, f.elem = '[', (*decoder).readSlice, typeInfoOf(t.Elem())
	case t.Kind() == reflect.Pointer:
		f.elem = typeInfoOf(t.Elem())
		f.first, f.read = f.elem.first, (*decoder).readPointer
	case t.Kind() == reflect.Struct:
		f.first, f.read = '{', (*decoder).readStruct
		for i := range t.NumField() {
			name, options, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
			if !t.Field(i).IsExported() && !t.Field(i).Anonymous { // encoding/json ignores it, too
				continue
			}
			if t.Field(i).Anonymous || name == "" || name == "-" || strings.Contains(options, "string") {
				f.first, f.read, f.fields = 0, nil, nil
				break
			}
			f.fields = append(f.fields, field{name, i, typeInfoOf(t.Field(i).Type)})
		}
	case t.Kind() >= reflect.Int && t.Kind() <= reflect.Uint64:
		f.read = (*decoder).readNumber
	}
	got, _ := typeInfos.LoadOrStore(t, f)
	return got.(*typeInfo)
}

// errJSON means that the data is not JSON. If it ends too early, the error is io.ErrUnexpectedEOF.
var errJSON = errors.New("not JSON")

// decode decodes one value and returns an error if more data follows.
func (d *decoder) decode(text []byte, v reflect.Value) error {
	d.data, d.pos = text, 0
	if err := d.value(typeInfoOf(v.Type()), v); err != nil {
		return fmt.Errorf("at byte %d: %w", d.pos, err)
	}
	if d.skipSpace(); d.pos < len(d.data) {
		return fmt.Errorf("at byte %d: %w", d.pos, errJSON)
	}
	return nil
}

func (d *decoder) value(f *typeInfo, v reflect.Value) error {
	d.skipSpace()
	if d.pos >= len(d.data) {
		return io.ErrUnexpectedEOF
	}
	if f.shared {
		return d.decodeShared(f, v)
	}
	return d.read(f, v)
}

func (d *decoder) read(f *typeInfo, v reflect.Value) error {
	if f.read == nil || f.first != 0 && d.data[d.pos] != f.first {
		return d.decodeStd(v)
	}
	return f.read(d, f, v)
}

// decodeStd decodes a value with encoding/json.
func (d *decoder) decodeStd(v reflect.Value) error {
	text, err := d.rawValue()
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v.Addr().Interface())
}

// decodeShared decodes a value of sharedTypes.
func (d *decoder) decodeShared(f *typeInfo, v reflect.Value) error {
	a := d.shared[f]
	if a == nil {
		a = &sharedValues{byText: map[string]reflect.Value{}}
		d.shared[f] = a
	}
	if n := len(a.lastText); n > 0 && n <= len(d.data)-d.pos && string(d.data[d.pos:d.pos+n]) == a.lastText { // the last bracket of a value is its end, so equal text is an equal value
		d.pos += n
		v.Set(a.last)
		return nil
	}
	from := d.pos
	text, err := d.rawValue()
	if err != nil {
		return err
	}
	had, ok := a.byText[string(text)]
	if !ok {
		d.pos = from
		if err := d.read(f, v); err != nil {
			return err
		}
		if len(a.byText) >= maxSharedValues {
			clear(a.byText)
		}
		had = reflect.New(f.typ).Elem()
		had.Set(v)
		a.byText[string(text)] = had
	}
	v.Set(had)
	if a.last, a.lastText = had, ""; text[0] == f.first {
		a.lastText = string(text)
	}
	return nil
}

func (d *decoder) skipSpace() {
	for d.pos < len(d.data) && (d.data[d.pos] == ' ' || d.data[d.pos] == '\n' || d.data[d.pos] == '\t' || d.data[d.pos] == '\r') {
		d.pos++
	}
}

// accept skips white space and then c, if that comes next.
func (d *decoder) accept(c byte) bool {
	if d.skipSpace(); d.pos < len(d.data) && d.data[d.pos] == c {
		d.pos++
		return true
	}
	return false
}

// rawValue returns the JSON of the next value. Only brackets and quotes are checked.
func (d *decoder) rawValue() ([]byte, error) {
	n, err := valueLength(d.data[d.pos:])
	if err != nil {
		return nil, err
	}
	d.pos += n
	return d.data[d.pos-n : d.pos], nil
}

// valueLength returns the length of the JSON value at the start of b.
func valueLength(b []byte) (int, error) {
	depth := 0
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			n := stringLength(b[i:])
			if n == 0 {
				return 0, io.ErrUnexpectedEOF
			}
			if i += n - 1; depth == 0 {
				return i + 1, nil
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1, nil
			}
			if depth < 0 {
				return literal(i)
			}
		case ',', ' ', '\n', '\t', '\r', ':':
			if depth == 0 {
				return literal(i)
			}
		}
	}
	if depth > 0 || len(b) == 0 {
		return 0, io.ErrUnexpectedEOF
	}
	return len(b), nil
}

// literal returns n, the length of a number or a literal, or an error if it is 0.
func literal(n int) (int, error) {
	if n == 0 {
		return 0, errJSON
	}
	return n, nil
}

// stringLength returns the length of the JSON string at the start of b with its quotes; 0 if it does not end.
func stringLength(b []byte) int {
	for i := 1; ; {
		n := bytes.IndexByte(b[i:], '"')
		if n < 0 {
			return 0
		}
		i += n + 1
		escapes := 0
		for k := i - 2; k > 0 && b[k] == '\\'; k-- {
			escapes++
		}
		if escapes%2 == 0 {
			return i
		}
	}
}

// plainString returns the next string if it is printable ASCII without escapes.
func (d *decoder) plainString() ([]byte, bool) {
	for i := d.pos + 1; i < len(d.data); i++ {
		switch c := d.data[i]; {
		case c == '"':
			s := d.data[d.pos+1 : i]
			d.pos = i + 1
			return s, true
		case c == '\\' || c < ' ' || c > '~':
			return nil, false
		}
	}
	return nil, false
}

func (d *decoder) readString(f *typeInfo, v reflect.Value) error {
	b, ok := d.plainString()
	if !ok {
		return d.decodeStd(v)
	}
	// Names and targets are mostly different; other strings are often equal and shared.
	if f.typ == reflect.TypeFor[rota.TargetID]() || f.typ == reflect.TypeFor[rota.Name]() {
		v.SetString(string(b))
		return nil
	}
	s, ok := d.strings[string(b)]
	if !ok {
		if s = string(b); len(d.strings) < maxSharedValues {
			d.strings[s] = s
		}
	}
	v.SetString(s)
	return nil
}

func (d *decoder) readText(_ *typeInfo, v reflect.Value) error {
	b, ok := d.plainString()
	if !ok {
		return d.decodeStd(v)
	}
	t, _ := reflect.TypeAssert[encoding.TextUnmarshaler](v.Addr())
	return t.UnmarshalText(b)
}

func (d *decoder) readTime(_ *typeInfo, v reflect.Value) error {
	text, err := d.rawValue()
	if err != nil {
		return err
	}
	if string(text) != d.timeText {
		var t time.Time
		if err := t.UnmarshalJSON(text); err != nil {
			return err
		}
		d.time, d.timeText = t, string(text)
	}
	t, _ := reflect.TypeAssert[*time.Time](v.Addr())
	*t = d.time
	return nil
}

// readNumber reads at most 18 digits, which fit an int64. Other numbers are left to encoding/json.
func (d *decoder) readNumber(_ *typeInfo, v reflect.Value) error {
	from, n := d.pos, uint64(0)
	for d.pos < len(d.data) && d.pos-from < 18 && d.data[d.pos] >= '0' && d.data[d.pos] <= '9' {
		n = 10*n + uint64(d.data[d.pos]-'0')
		d.pos++
	}
	whole := d.pos > from && d.pos < len(d.data) && (d.data[d.pos] == ',' || d.data[d.pos] == '}' || d.data[d.pos] == ']') && (d.data[from] != '0' || d.pos == from+1)
	switch {
	case whole && v.CanInt() && !v.OverflowInt(int64(n)):
		v.SetInt(int64(n))
	case whole && v.CanUint() && !v.OverflowUint(n):
		v.SetUint(n)
	default:
		d.pos = from
		return d.decodeStd(v)
	}
	return nil
}

func (d *decoder) readPointer(f *typeInfo, v reflect.Value) error {
	if d.data[d.pos] == 'n' {
		return d.decodeStd(v)
	}
	p := reflect.New(f.elem.typ)
	if err := d.value(f.elem, p.Elem()); err != nil {
		return err
	}
	v.Set(p)
	return nil
}

func (d *decoder) readSlice(f *typeInfo, v reflect.Value) error {
	gather, n := d.buffer(f), 0
	d.pos++
	for more := !d.accept(']'); more; more = !d.accept(']') {
		if n > 0 && !d.accept(',') {
			return errJSON
		}
		if err := d.value(f.elem, appendZero(gather, n)); err != nil {
			return err
		}
		n++
	}
	v.Set(copyOf(gather, n))
	return nil
}

// buffer returns the reused slice of a type.
func (d *decoder) buffer(f *typeInfo) reflect.Value {
	gather := d.buffers[f]
	if !gather.IsValid() {
		gather = reflect.New(f.typ).Elem()
		d.buffers[f] = gather
	}
	return gather
}

// copyOf returns a copy of the first n elements, without spare capacity.
func copyOf(v reflect.Value, n int) reflect.Value {
	out := reflect.MakeSlice(v.Type(), n, n)
	reflect.Copy(out, v.Slice(0, n))
	return out
}

// appendZero appends a zero value as element n and returns it.
func appendZero(v reflect.Value, n int) reflect.Value {
	if v.SetLen(n); n == v.Cap() {
		v.Grow(1)
	}
	v.SetLen(n + 1)
	v.Index(n).SetZero()
	return v.Index(n)
}

func (d *decoder) readStruct(f *typeInfo, v reflect.Value) error {
	d.pos++
	for n := 0; !d.accept('}'); n++ {
		if n > 0 && !d.accept(',') {
			return errJSON
		}
		name, err := d.key()
		if err != nil {
			return err
		}
		if x := f.field(name, n); x == nil {
			var skipped json.RawMessage
			if d.skipSpace(); d.pos >= len(d.data) {
				return io.ErrUnexpectedEOF
			}
			if err := d.decodeStd(reflect.ValueOf(&skipped).Elem()); err != nil {
				return err
			}
		} else if err := d.value(x.typeInfo, v.Field(x.index)); err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
	}
	return nil
}

// key reads the name of a field and the colon after it.
func (d *decoder) key() ([]byte, error) {
	if d.skipSpace(); d.pos >= len(d.data) || d.data[d.pos] != '"' {
		return nil, errJSON
	}
	name, ok := d.plainString()
	if !ok {
		var s string
		if err := d.decodeStd(reflect.ValueOf(&s).Elem()); err != nil {
			return nil, err
		}
		name = []byte(s)
	}
	if !d.accept(':') {
		return nil, errJSON
	}
	return name, nil
}

// field returns the field with a name, or nil. Fields are usually in order, so the search starts at from.
func (f *typeInfo) field(name []byte, from int) *field {
	for i := range f.fields {
		if x := &f.fields[(from+i)%len(f.fields)]; x.name == string(name) {
			return x
		}
	}
	for i := range f.fields {
		if x := &f.fields[i]; strings.EqualFold(x.name, string(name)) {
			return x
		}
	}
	return nil
}
