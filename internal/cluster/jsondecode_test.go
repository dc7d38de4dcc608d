package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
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
		v.Set(reflect.ValueOf(map[string]string{fmt.Sprint("k", *n): "v"}))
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

// The result equals that of encoding/json for every field.
func TestDecodeEqualsEncodingJSON(t *testing.T) {
	n := 0
	var e rota.Event
	fillFields(reflect.ValueOf(&e).Elem(), &n)
	var s rota.Snapshot
	fillFields(reflect.ValueOf(&s).Elem(), &n)
	for _, v := range []any{&e, &s, &rota.Event{}, &rota.Snapshot{}, &rota.Event{Spec: spec(3, 2)}} {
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
			if err := newDecoder().decode(text, got.Elem()); err != nil || !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("%T: %v:\n got %+v\nwant %+v", v, err, got.Elem(), want.Elem())
			}
			if err := newStreamDecoder(&slowReader{bytes.NewReader(text), 1 + len(text)/1000}).read(streamed.Elem()); err != nil || !reflect.DeepEqual(streamed.Interface(), want.Interface()) {
				t.Errorf("%T streamed: %v:\n got %+v\nwant %+v", v, err, streamed.Elem(), want.Elem())
			}
			for i := 0; i < len(text); i += 1 + len(text)/200 {
				if err := newDecoder().decode(text[:i], got.Elem()); err == nil {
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
		`{"verdicts":[]}`, `{"verdicts":[{}]}`, `{"verdicts":[{},]}`, `{"verdicts":[{"votes":null},{"votes":[]},{"votes":[{"status":"up"}]},{"votes":[{"status":3}]}]}`, `{"verdicts":{"a":1}}`,
		`{"verdicts":[{"weight":255}]}`, `{"verdicts":[{"weight":256}]}`, `{"verdicts":[{"need":-3}]}`, `{"verdicts":[{"status":"of a later version"}]}`,
		`{"at":"2026-01-02T03:04:05.123Z"}`, `{"at":"2026-01-02T03:04:05+01:00"}`, `{"at":"yesterday"}`, `{"at":5}`,
		`{"spec":{"services":[{"labels":{"a":"b"},"endpoints":[{"address":"fe80::1%eth0","checks":[{"check":{"kind":"tcp","interval_ns":1}},{"check":null},{}]},{"address":""},{"address":"nowhere"}]}]}}`,
		`{"spec":{"services":[{"safety":{"fail_open_below":0.5}},{"safety":{"fail_open_below":0.5}},{"safety":null},{"safety":7}]}}`,
	} {
		var want, got rota.Event
		refused := json.Unmarshal([]byte(text), &want)
		err := newDecoder().decode([]byte(text), reflect.ValueOf(&got).Elem())
		if (err == nil) != (refused == nil) || refused == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v, %v\nwant %+v, %v", text, got, err, want, refused)
		}
	}
}

// Equal checks, votes and safety settings are held in memory once.
func TestDecodedValuesAreShared(t *testing.T) {
	text, err := json.Marshal(rota.Event{Spec: spec(2, 2)})
	if err != nil {
		t.Fatal(err)
	}
	var e rota.Event
	if err := newDecoder().decode(text, reflect.ValueOf(&e).Elem()); err != nil {
		t.Fatal(err)
	}
	a, b := e.Spec.Services[0].Endpoints, e.Spec.Services[1].Endpoints
	if a[0].Checks[0].Check != a[1].Checks[0].Check || a[0].Checks[0].Check != b[0].Checks[0].Check {
		t.Error("endpoints that are asked the same have a check each")
	}
	// Any number of different values is decoded, but only some are remembered.
	d := newDecoder()
	for i := range 3 * maxSharedValues {
		var u rota.Use
		if err := d.decode(fmt.Appendf(nil, `{"check":{"name":"n%d","kind":"tcp"}}`, i), reflect.ValueOf(&u).Elem()); err != nil || u.Check.Name != fmt.Sprint("n", i) {
			t.Fatal(u, err)
		}
	}
	if n := len(d.shared[typeInfoOf(reflect.TypeFor[*rota.Check]())].byText); n > maxSharedValues {
		t.Errorf("%d are remembered", n)
	}
}

// What is decoded is valid JSON, and the output of encoding/json is decoded to the same value.
func FuzzDecode(f *testing.F) {
	n := 0
	var e rota.Event
	fillFields(reflect.ValueOf(&e).Elem(), &n)
	for _, e := range []rota.Event{{}, e, {Spec: spec(2, 1)}} {
		text, _ := json.Marshal(e)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want, again rota.Event
		err := newDecoder().decode(text, reflect.ValueOf(&got).Elem())
		if err == nil && !json.Valid(text) {
			t.Fatalf("read though it is not JSON: %+v", got)
		}
		half := len(text) / 2
		var streamed rota.Event
		e := newStreamDecoder(io.MultiReader(bytes.NewReader(text[:half]), bytes.NewReader(text[half:]))).read(reflect.ValueOf(&streamed).Elem())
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
		if e := newDecoder().decode(plain, reflect.ValueOf(&again).Elem()); e != nil {
			t.Fatalf("%s: %v", plain, e)
		}
		if same, _ := json.Marshal(again); !bytes.Equal(same, plain) {
			t.Fatalf("got  %s\nwant %s", same, plain)
		}
	})
}

// A reader that gives little at a time, as one that decompresses does, does not cause more searches for the end of a value.
func TestStreamIsFilledInLargeSteps(t *testing.T) {
	const size = 4 << 20
	in, steps := newStreamDecoder(iotest.OneByteReader(strings.NewReader(strings.Repeat("x", size)))), 0
	for ; !in.done && steps < 100; steps++ {
		if err := in.fill(); err != nil {
			t.Fatal(err)
		}
	}
	if steps > 6 || len(in.data) != size {
		t.Errorf("%d bytes in %d steps", len(in.data), steps)
	}
}
