package api

import (
	"bufio"
	"bytes"
	"encoding"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// ForOutput returns v as rota writes it in JSON: without secrets (see text.Hide), and with empty lists and maps where
// they are nil, since encoding/json writes those as null and scripts that loop over them fail. It does not change what
// v points to. All JSON that rota writes, in the API and on the command line, goes through it.
func ForOutput(v any) any {
	if v == nil {
		return nil
	}
	out := reflect.New(reflect.TypeOf(v)).Elem()
	out.Set(reflect.ValueOf(v))
	ready(out)
	return out.Interface()
}

// ready changes v, which must be a copy. It copies what is behind pointers, slices and maps, since that may be shared.
func ready(v reflect.Value) {
	switch layoutOf(v.Type()).kind {
	case reflect.Pointer:
		if !v.IsNil() {
			own := reflect.New(v.Type().Elem())
			own.Elem().Set(v.Elem())
			ready(own.Elem())
			v.Set(own)
		}
	case reflect.Interface:
		if !v.IsNil() {
			own := reflect.New(v.Elem().Type()).Elem()
			own.Set(v.Elem())
			ready(own)
			v.Set(own)
		}
	case reflect.String:
		hide(v)
	case reflect.Struct:
		if v.Type() == checkType {
			v.Set(reflect.ValueOf(v.Interface().(rota.Check).Shown()))
		}
		for _, i := range layoutOf(v.Type()).fields {
			if f := v.Field(i); f.Kind() == reflect.String { // the most common kind
				hide(f)
			} else {
				ready(f)
			}
		}
	case reflect.Array:
		for i := range v.Len() {
			ready(v.Index(i))
		}
	case reflect.Slice:
		own := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		if reflect.Copy(own, v); layoutOf(v.Type().Elem()).kind != reflect.Invalid {
			for i := range own.Len() {
				ready(own.Index(i))
			}
		}
		v.Set(own)
	case reflect.Map:
		own := reflect.MakeMapWithSize(v.Type(), v.Len())
		for each := v.MapRange(); each.Next(); {
			x := reflect.New(v.Type().Elem()).Elem()
			x.Set(each.Value())
			ready(x)
			own.SetMapIndex(each.Key(), x)
		}
		v.Set(own)
	}
}

func hide(v reflect.Value) {
	if shown := text.Hide(v.String()); shown != v.String() {
		v.SetString(shown)
	}
}

// layout is what ready needs to know about a type.
type layout struct {
	kind   reflect.Kind // Invalid: it has no lists and no text, or its own JSON form
	fields []int        // of a struct: indexes of the fields to look at
}

var layouts sync.Map // of layout, by reflect.Type

func layoutOf(t reflect.Type) layout {
	if known, ok := layouts.Load(t); ok {
		return known.(layout)
	}
	var l layout
	if mayHold(t) {
		l.kind = t.Kind()
	}
	if l.kind == reflect.Struct {
		for i := range t.NumField() {
			f := t.Field(i)
			tag := f.Tag.Get("json")
			// omitempty leaves an empty list out, but omitzero would write it.
			hidden := !f.IsExported() && !(f.Anonymous && f.Type.Kind() == reflect.Struct) // the fields of an embedded struct are written even if its type is not exported
			if hidden || tag == "-" || strings.HasSuffix(tag, ",omitzero") && (f.Type.Kind() == reflect.Slice || f.Type.Kind() == reflect.Map) {
				continue
			}
			if mayHold(f.Type) {
				l.fields = append(l.fields, i)
			}
		}
	}
	layouts.Store(t, l)
	return l
}

// mayHold reports whether a value of a type may contain a list or text.
func mayHold(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Pointer, reflect.Interface, reflect.Struct, reflect.Array, reflect.Slice, reflect.Map:
		return !writesItself(t)
	}
	return false
}

var (
	checkType     = reflect.TypeFor[rota.Check]()
	marshaler     = reflect.TypeFor[json.Marshaler]()
	textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()
)

// writesItself reports whether a type has its own JSON form, as times and addresses have.
func writesItself(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t {
	case checkType, reflect.TypeFor[state.Published](), reflect.TypeFor[state.Leftover]():
		return false // They write their fields, only some of them in a stored spelling.
	}
	p := reflect.PointerTo(t)
	return t.Implements(marshaler) || t.Implements(textMarshaler) || t.Kind() != reflect.Interface && (p.Implements(marshaler) || p.Implements(textMarshaler))
}

// writeJSON writes v as ForOutput shows it. Long lists are written item by item, since all items together may need hundreds of megabytes as JSON.
func writeJSON(w io.Writer, v any) error {
	if l, ok := v.(interface{ writeItems(io.Writer) error }); ok {
		return l.writeItems(w)
	}
	return json.NewEncoder(w).Encode(ForOutput(v)) // it escapes HTML, in case a browser takes the answer for that
}

// writeItems writes the same bytes as for any other value.
func (l *List[T]) writeItems(w io.Writer) error {
	empty := *l
	empty.Items = []T{}
	around, err := json.Marshal(ForOutput(empty))
	if err != nil {
		return err
	}
	const items = `"items":[` // index and time stand before it, so it is the first one
	begin := bytes.Index(around, []byte(items)) + len(items)
	out := bufio.NewWriterSize(w, 64<<10)
	_, _ = out.Write(around[:begin])
	for i := range l.Items {
		if i > 0 {
			_ = out.WriteByte(',')
		}
		item, err := json.Marshal(ForOutput(&l.Items[i]))
		if err != nil {
			return err
		}
		_, _ = out.Write(item)
	}
	_, _ = out.Write(around[begin:])
	_ = out.WriteByte('\n')
	return out.Flush() // also returns the errors of earlier writes
}

func say(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text+"\n")
}
