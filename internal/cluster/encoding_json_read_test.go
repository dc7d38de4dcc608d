package cluster

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// fillFields sets each field of a value to a different value; slices get two elements.
func fillFields(v reflect.Value, n *int) {
	*n++
	switch x := v.Addr().Interface().(type) {
	case *time.Time:
		*x = time.Date(2026, 1, 2, 3, 4, 5, *n, time.UTC)
		return
	case *netip.Addr:
		*x = netip.AddrFrom4([4]byte{192, 0, 2, byte(*n)})
		return
	case *[]state.Event: // they are inside an event, so filling them would never end
		*x = []state.Event{{Kind: state.EventFailback, ID: fmt.Sprint(*n)}}
		return
	case *netip.Prefix:
		*x = netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, 0}), 24)
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fillFields(v.Field(i), n)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillFields(v.Elem(), n)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillFields(v.Index(0), n)
		fillFields(v.Index(1), n)
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fillFields(key, n)
		fillFields(value, n)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString(fmt.Sprint("ä \"quoted\\\" <text> ", *n))
		if *n%2 == 0 {
			v.SetString(fmt.Sprint("text", *n))
		}
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(1) // a word of some enumeration, too
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(-*n))
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(*n))
	case reflect.Float64:
		v.SetFloat(1.5e-7)
	}
}

// slowReader returns at most size bytes at a time.
type slowReader struct {
	io.Reader
	size int
}

func (s *slowReader) Read(b []byte) (int, error) { return s.Reader.Read(b[:min(len(b), s.size)]) }

// decodeText decodes a value after which nothing may follow.
func decodeText(text []byte, pointer any) error {
	in := jsontext.NewDecoder(bytes.NewReader(text))
	if err := decode(in, pointer); err != nil {
		return err
	}
	if _, err := in.ReadToken(); err != io.EOF {
		return errors.New("more follows")
	}
	return nil
}

// The result equals that of encoding/json for every field.
func TestDecodeEqualsEncodingJSON(t *testing.T) {
	n := 0
	var e state.Event
	fillFields(reflect.ValueOf(&e).Elem(), &n)
	var s state.Snapshot
	fillFields(reflect.ValueOf(&s).Elem(), &n)
	for _, v := range []any{&e, &s, &state.Event{}, &state.Snapshot{}, &state.Event{Spec: spec(3, 2)}} {
		plain, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		indented, err := json.MarshalIndent(v, " ", "\t")
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range [][]byte{plain, indented} {
			want, got, streamed := reflect.New(reflect.TypeOf(v).Elem()), reflect.New(reflect.TypeOf(v).Elem()), reflect.New(reflect.TypeOf(v).Elem())
			if err := json.Unmarshal(text, want.Interface()); err != nil {
				t.Fatal(err)
			}
			if err := decodeText(text, got.Interface()); err != nil || !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("%T: %v:\n got %+v\nwant %+v", v, err, got.Elem(), want.Elem())
			}
			if err := decode(jsontext.NewDecoder(&slowReader{bytes.NewReader(text), 1 + len(text)/1000}), streamed.Interface()); err != nil || !reflect.DeepEqual(streamed.Interface(), want.Interface()) {
				t.Errorf("%T streamed: %v:\n got %+v\nwant %+v", v, err, streamed.Elem(), want.Elem())
			}
			for i := 0; i < len(text); i += 1 + i/4 { // a late end takes long to reach
				if err := decodeText(text[:i], got.Interface()); err == nil {
					t.Fatalf("%T cut off at byte %d is read: %s", v, i, text[:i])
				}
			}
		}
	}
}

// JSON that json.Marshal never writes is decoded or refused as by json.Unmarshal.
func TestDecodeUnusualJSON(t *testing.T) {
	for _, text := range []string{
		`{}`, ` { } `, `{"index":null,"spec":null,"verdicts":null,"at":null,"kind":null}`, `{"Index":7,"KIND":"tick"}`, `{"\u006bind":"tick"}`,
		`{"index":007}`, `{"index":-1}`, `{"index":1.5}`, `{"index":1e3}`, `{"index":18446744073709551615}`, `{"index":18446744073709551616}`, `{"index":"1"}`,
		`{"lead":{"term":1,"node":"\ud83d\ude00\u00e4"}}`, `{"lead":{"node":"ä€"}}`, "{\"lead\":{\"node\":\"\xff\"}}", "{\"lead\":{\"node\":\"a\nb\"}}", `{"lead":[]}`, `{"lead":{}}`,
		`{"what":[{"a":"]}"},"\\\""],"index":1}`, `{"what":[1,],"index":1}`, `{"index":1,}`, `{,"index":1}`, `{"index" 1}`, `{"index":}`, `{"index":1}{}`, `{"index":1]`, `[]`, `null`, `tru`, ``, `{`, `{"a`, `"`,
		`{"index":1,"index":2}`, `{"index":1,"index":null}`, `{"in_dex":1}`, `{"lead":{"node":"\ud83d"}}`, "{\"\xff\":1}", `{"at":"2026-01-02T3:04:05,5Z"}`,
		`{"spec":{"services":[{"labels":{"a":"b","a":"c"},"endpoints":[{"checks":[{"check":{"KIND":"tcp","port":1,"port":2,"what":1,"interval_ns":5}}]}]}]}}`,
		`{"verdicts":[]}`, `{"verdicts":[{}]}`, `{"verdicts":[{},]}`, `{"verdicts":[{"votes":null},{"votes":[]},{"votes":[{"status":"up"}]},{"votes":[{"status":3}]}]}`, `{"verdicts":{"a":1}}`,
		`{"verdicts":[{"weight":255}]}`, `{"verdicts":[{"weight":256}]}`, `{"verdicts":[{"need":-3}]}`, `{"verdicts":[{"status":"of a later version"}]}`,
		`{"at":"2026-01-02T03:04:05.123Z"}`, `{"at":"2026-01-02T03:04:05+01:00"}`, `{"at":"yesterday"}`, `{"at":5}`,
		`{"spec":{"services":[{"labels":{"a":"b"},"endpoints":[{"address":"fe80::1%eth0","checks":[{"check":{"kind":"tcp","interval_ns":1}},{"check":null},{}]},{"address":""},{"address":"nowhere"}]}]}}`,
		`{"spec":{"services":[{"safety":{"fail_open_below":0.5}},{"safety":{"fail_open_below":0.5}},{"safety":null},{"safety":7}]}}`,
	} {
		var want, got state.Event
		refused := json.Unmarshal([]byte(text), &want)
		err := decodeText([]byte(text), &got)
		if (err == nil) != (refused == nil) || refused == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v, %v\nwant %+v, %v", text, got, err, want, refused)
		}
	}
}

// Equal checks are held in memory once.
func TestDecodedValuesAreShared(t *testing.T) {
	text, err := json.Marshal(state.Event{Spec: spec(2, 2)})
	if err != nil {
		t.Fatal(err)
	}
	var e state.Event
	if err := decodeText(text, &e); err != nil {
		t.Fatal(err)
	}
	a, b := e.Spec.Services[0].Endpoints, e.Spec.Services[1].Endpoints
	if a[0].Checks[0].Check != a[1].Checks[0].Check || a[0].Checks[0].Check != b[0].Checks[0].Check {
		t.Error("endpoints that are asked the same have a check each")
	}
	// Any number of different values is decoded, but only some are remembered.
	var want, got []rota.Use
	for i := range 3 * maxSharedValues {
		want = append(want, rota.Use{Check: &rota.Check{Name: fmt.Sprint("n", i)}})
	}
	want = append(want, want[0])
	text, _ = json.Marshal(want)
	if err := decodeText(text, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("other checks are read: %v", err)
	}
	if got[0].Check == got[len(got)-1].Check {
		t.Error("all are remembered")
	}
}

// What is decoded is valid JSON, and the output of encoding/json is decoded to the same value.
func FuzzDecode(f *testing.F) {
	n := 0
	var e state.Event
	fillFields(reflect.ValueOf(&e).Elem(), &n)
	for _, e := range []state.Event{{}, e, {Spec: spec(2, 1)}} {
		text, _ := json.Marshal(e)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want, again state.Event
		err := decodeText(text, &got)
		if err == nil && !json.Valid(text) {
			t.Fatalf("read though it is not JSON: %+v", got)
		}
		half := len(text) / 2
		var streamed state.Event
		e := decode(jsontext.NewDecoder(io.MultiReader(bytes.NewReader(text[:half]), bytes.NewReader(text[half:]))), &streamed)
		if err == nil && (e != nil || !reflect.DeepEqual(streamed, got)) {
			t.Fatalf("read whole %+v, as a stream %+v, %v", got, streamed, e)
		}
		if json.Unmarshal(text, &want) != nil {
			return
		}
		plain, e := json.Marshal(want)
		if e != nil {
			return
		}
		if e := decodeText(plain, &again); e != nil {
			t.Fatalf("%s: %v", plain, e)
		}
		if same, _ := json.Marshal(again); !bytes.Equal(same, plain) {
			t.Fatalf("got  %s\nwant %s", same, plain)
		}
	})
}

// The JSON of a long list is never in memory at once, and no slice has capacity to which two states could append.
func TestLongListIsReadElementByElement(t *testing.T) {
	const services = 1000
	text, err := json.Marshal(spec(services, 3))
	if err != nil {
		t.Fatal(err)
	}
	r, count := bytes.NewReader(text), 0
	var got rota.Spec
	err = decode(jsontext.NewDecoder(r), &got, eachElement(&got.Services, func(v *rota.Service) {
		count++
		if ahead := len(text) - r.Len() - count*len(text)/services; ahead > 64<<10 || cap(v.Endpoints) != 3 {
			t.Fatalf("service %d: %d more bytes were read; capacity for %d endpoints", count, ahead, cap(v.Endpoints))
		}
	}))
	if err != nil || count != services || len(got.Services) > 0 || cap(got.Vantages) != 3 {
		t.Errorf("%d services, %d in the list, capacity for %d vantages: %v", count, len(got.Services), cap(got.Vantages), err)
	}
}
