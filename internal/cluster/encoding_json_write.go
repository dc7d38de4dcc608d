package cluster

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"reflect"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// streamEncoder writes the same as json.Marshal, but holds only one element of a list in memory: 100,000 services are a hundred megabytes. It handles plain structs
// and slices of structs, and leaves other values to encoding/json.
type streamEncoder struct {
	w       *bufio.Writer // remembers its error
	element *json.Encoder
	lists   map[any]iter.Seq[any] // elements in place of those of a slice, by its address
}

func newStreamEncoder(w io.Writer) *streamEncoder {
	b := bufio.NewWriterSize(w, 64<<10)
	return &streamEncoder{w: b, element: json.NewEncoder(withoutNewline{b}), lists: map[any]iter.Seq[any]{}}
}

// withoutNewline leaves out the line feed with which a json.Encoder ends each value.
type withoutNewline struct{ io.Writer }

func (w withoutNewline) Write(b []byte) (int, error) {
	_, err := w.Writer.Write(bytes.TrimSuffix(b, []byte("\n")))
	return len(b), err
}

// streamedPointers are the pointers whose structs may have long lists.
var streamedPointers = map[reflect.Type]bool{reflect.TypeFor[*rota.Spec](): true, reflect.TypeFor[*state.SpecEdit](): true, reflect.TypeFor[*state.Snapshot](): true}

// write writes the value that a pointer points to.
func (s *streamEncoder) write(pointer any) error {
	if err := s.value(reflect.ValueOf(pointer).Elem()); err != nil {
		return err
	}
	return s.w.Flush()
}

// writeSnapshot writes a snapshot with its long lists.
func (s *streamEncoder) writeSnapshot(snap state.Snapshot, lists state.LongLists) error {
	replaceList(s, &snap.Spec.Services, lists.Services)
	replaceList(s, &snap.Verdicts, lists.Verdicts)
	replaceList(s, &snap.FrozenVerdicts, lists.FrozenVerdicts)
	replaceList(s, &snap.Selections, lists.Selections)
	return s.write(&snap)
}

// replaceList makes the encoder write other elements in place of those of a list, unless they are nil.
func replaceList[T any](s *streamEncoder, list *[]T, elements iter.Seq[*T]) {
	if elements != nil {
		s.lists[list] = func(yield func(any) bool) { elements(func(x *T) bool { return yield(x) }) }
	}
}

// value writes a value that has an address.
func (s *streamEncoder) value(v reflect.Value) error {
	pointer := v.Addr().Interface()
	_, marshals := pointer.(json.Marshaler)
	switch {
	case s.lists[pointer] != nil:
		return s.list(s.lists[pointer])
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct && !v.IsNil():
		return s.list(func(yield func(any) bool) {
			for i := 0; i < v.Len() && yield(v.Index(i).Addr().Interface()); i++ {
			}
		})
	case v.Kind() == reflect.Struct && !marshals:
		return s.object(v)
	case streamedPointers[v.Type()] && !v.IsNil():
		return s.object(v.Elem())
	}
	return s.element.Encode(pointer)
}

func (s *streamEncoder) list(elements iter.Seq[any]) error {
	s.w.WriteByte('[')
	first := true
	for x := range elements {
		if !first {
			s.w.WriteByte(',')
		}
		first = false
		if err := s.element.Encode(x); err != nil {
			return err
		}
	}
	return s.w.WriteByte(']')
}

func (s *streamEncoder) object(v reflect.Value) error {
	s.w.WriteByte('{')
	first := true
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous || name == "" || name == "-" || strings.Contains(options, "string") {
			return fmt.Errorf("%s.%s cannot be encoded as a stream", v.Type(), field.Name)
		}
		omitted := strings.Contains(options, "omitzero") && value.IsZero() || strings.Contains(options, "omitempty") && isEmpty(value)
		if omitted && s.lists[value.Addr().Interface()] == nil {
			continue
		}
		if !first {
			s.w.WriteByte(',')
		}
		first = false
		s.w.WriteString(`"` + name + `":`)
		if err := s.value(value); err != nil {
			return err
		}
	}
	return s.w.WriteByte('}')
}

// isEmpty reports whether omitempty leaves out a value.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice, reflect.String:
		return v.Len() == 0
	case reflect.Struct:
		return false
	}
	return v.IsZero()
}
