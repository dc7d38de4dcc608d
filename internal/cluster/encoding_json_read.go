package cluster

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"reflect"

	jsonv1 "encoding/json"

	"github.com/rota-dns/rota/internal/rota"
)

// likeEncodingJSON accepts what encoding/json accepts, with the same result: nodes of all versions must get the same state from the same events. Only the errors
// differ. For those of encoding/json, a whole value would first be read into memory, and 100,000 services are a hundred megabytes.
var likeEncodingJSON = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false))

// decode reads the next value into what pointer points to. Equal checks and votes are shared, so nobody may change them. lists are results of eachElement.
func decode(in *jsontext.Decoder, pointer any, lists ...*json.Unmarshalers) error {
	special := json.JoinUnmarshalers(append(lists, shared[*rota.Check](), shared[[]rota.Vote]())...)
	err := json.UnmarshalDecode(in, pointer, likeEncodingJSON, json.WithUnmarshalers(special))
	clipSlices(reflect.ValueOf(pointer))
	return err
}

// maxSharedValues limits how many values of one type are remembered.
const maxSharedValues = 4096

// shared decodes values with the same JSON only once.
func shared[T any]() *json.Unmarshalers {
	known := map[string]T{}
	return json.UnmarshalFunc(func(text []byte, out *T) error {
		if v, ok := known[string(text)]; ok {
			*out = v
			return nil
		}
		var v T // not out, which has a shared value if its key comes twice
		if err := json.Unmarshal(text, &v, likeEncodingJSON); err != nil {
			return err
		}
		if len(known) >= maxSharedValues {
			clear(known)
		}
		*out, known[string(text)] = v, v
		return nil
	})
}

// eachElement makes decode give the elements of a list to add, which must not keep the pointer. The list stays empty.
func eachElement[T any](list *[]T, add func(*T)) *json.Unmarshalers {
	return json.UnmarshalFromFunc(func(in *jsontext.Decoder, out *[]T) error {
		if out != list || in.PeekKind() != '[' {
			return errors.ErrUnsupported // it is decoded as usual
		}
		if _, err := in.ReadToken(); err != nil {
			return err
		}
		*list = []T{}
		var element, zero T
		for in.PeekKind() != ']' {
			element = zero
			if err := json.UnmarshalDecode(in, &element); err != nil {
				return err
			}
			clipSlices(reflect.ValueOf(&element))
			add(&element)
		}
		_, err := in.ReadToken()
		return err
	})
}

// clipSlices removes the spare capacity of the slices in a value. States share them, and two must not append to the same memory.
func clipSlices(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		clipSlices(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanSet() {
				clipSlices(field)
			}
		}
	case reflect.Slice:
		v.SetCap(v.Len())
		for i := range v.Len() {
			clipSlices(v.Index(i))
		}
	}
}
