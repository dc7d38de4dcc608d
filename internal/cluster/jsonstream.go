package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
)

// streamDecoder decodes values from a reader and holds one element of a list at a time: 100,000 services are a hundred
// megabytes of JSON.
type streamDecoder struct {
	r    io.Reader
	data []byte // data[pos:] is not decoded yet
	pos  int
	done bool // r has ended
	d    *decoder

	diverted map[any]func(reflect.Value) // gets the elements of a list in place of the slice with this address
}

func newStreamDecoder(r io.Reader) *streamDecoder {
	return &streamDecoder{r: r, data: make([]byte, 0, 256<<10), d: newDecoder(), diverted: map[any]func(reflect.Value){}}
}

// divertList makes the decoder give each element of a list to add. The list stays empty.
func divertList[T any](s *streamDecoder, list *[]T, add func(*T)) {
	s.diverted[list] = func(v reflect.Value) { add(v.Addr().Interface().(*T)) }
}

// fill reads as much as there is room for. rawValue searches all of a value again after each call, so small steps would take quadratic time.
func (s *streamDecoder) fill() error {
	if s.pos > 0 {
		s.data = s.data[:copy(s.data, s.data[s.pos:])]
		s.pos = 0
	}
	if len(s.data) == cap(s.data) {
		s.data = append(make([]byte, 0, 2*cap(s.data)), s.data...)
	}
	for len(s.data) < cap(s.data) {
		n, err := s.r.Read(s.data[len(s.data):cap(s.data)])
		s.data = s.data[:len(s.data)+n]
		if s.done = errors.Is(err, io.EOF); s.done {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// peek returns the next byte that is not white space.
func (s *streamDecoder) peek() (byte, error) {
	for {
		for ; s.pos < len(s.data); s.pos++ {
			if c := s.data[s.pos]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
				return c, nil
			}
		}
		if s.done {
			return 0, io.ErrUnexpectedEOF
		}
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
}

// accept skips white space and then c, if that comes next.
func (s *streamDecoder) accept(c byte) (bool, error) {
	got, err := s.peek()
	if err != nil || got != c {
		return false, err
	}
	s.pos++
	return true, nil
}

// rawValue returns the JSON of the next value. It is valid until the next read.
func (s *streamDecoder) rawValue() ([]byte, error) {
	if _, err := s.peek(); err != nil {
		return nil, err
	}
	for {
		n, err := valueLength(s.data[s.pos:])
		if err == nil && (s.done || s.pos+n < len(s.data)) {
			s.pos += n
			return s.data[s.pos-n : s.pos], nil
		}
		if err != nil && (s.done || !errors.Is(err, io.ErrUnexpectedEOF)) {
			return nil, err
		}
		if err := s.fill(); err != nil {
			return nil, err
		}
	}
}

// read decodes what a streamEncoder has written.
func (s *streamDecoder) read(v reflect.Value) error {
	first, err := s.peek()
	if err != nil {
		return err
	}
	f := typeInfoOf(v.Type())
	switch {
	case f.shared || f.read == nil || first != f.first:
	case v.Kind() == reflect.Slice && f.elem.typ.Kind() == reflect.Struct:
		return s.readList(f, v)
	case v.Kind() == reflect.Struct && f.fields != nil:
		return s.readObject(f, v)
	case streamedPointers[v.Type()]:
		v.Set(reflect.New(f.elem.typ))
		return s.read(v.Elem())
	}
	return s.readValue(v)
}

// readValue decodes a value whose JSON is held in memory at once. An object is first decoded from the data that is
// there, without a search for its end. If that fails, the reason may be missing data, so it is decoded again when the
// whole value was read.
func (s *streamDecoder) readValue(v reflect.Value) error {
	first, err := s.peek()
	if err != nil {
		return err
	}
	if first == '{' {
		if s.d.data, s.d.pos = s.data, s.pos; s.d.value(typeInfoOf(v.Type()), v) == nil {
			s.pos = s.d.pos
			return nil
		}
		v.SetZero()
	}
	text, err := s.rawValue()
	if err != nil {
		return err
	}
	return s.d.decode(text, v)
}

// readElements calls read for each element until the closing bracket.
func (s *streamDecoder) readElements(end byte, read func(n int) error) error {
	s.pos++
	for n := 0; ; n++ {
		if last, err := s.accept(end); last || err != nil {
			return err
		}
		if n > 0 {
			if more, err := s.accept(','); err != nil || !more {
				return cmp.Or(err, errJSON)
			}
		}
		if err := read(n); err != nil {
			return err
		}
	}
}

func (s *streamDecoder) readList(f *typeInfo, v reflect.Value) error {
	v.Set(reflect.MakeSlice(f.typ, 0, 0))
	add := s.diverted[v.Addr().Interface()]
	if add == nil {
		err := s.readElements(']', func(i int) error { return s.readValue(appendZero(v, i)) })
		v.SetCap(v.Len()) // states share lists, and nobody may append to the same memory
		return err
	}
	element := reflect.New(f.elem.typ).Elem()
	return s.readElements(']', func(int) error {
		element.SetZero()
		err := s.readValue(element)
		if err == nil {
			add(element)
		}
		return err
	})
}

func (s *streamDecoder) readObject(f *typeInfo, v reflect.Value) error {
	return s.readElements('}', func(n int) error {
		var name string
		if err := s.readValue(reflect.ValueOf(&name).Elem()); err != nil {
			return err
		}
		if colon, err := s.accept(':'); err != nil || !colon {
			return cmp.Or(err, errJSON)
		}
		x := f.field([]byte(name), n)
		if x == nil {
			var skipped json.RawMessage
			return s.readValue(reflect.ValueOf(&skipped).Elem())
		}
		if err := s.read(v.Field(x.index)); err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
		return nil
	})
}
