package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// furnish adds one item to every list and map in v, down to a depth. It sets all pointers, since those may be null.
func furnish(v reflect.Value, depth int) {
	if writesItself(v.Type()) || depth == 0 && (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		furnish(v.Elem(), depth)
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				furnish(v.Field(i), depth)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		furnish(v.Index(0), depth-1)
	case reflect.Map:
		x := reflect.New(v.Type().Elem()).Elem()
		furnish(x, depth-1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), x)
	}
}

// nulls returns the places where JSON has null.
func nulls(b []byte) []string {
	var out []string
	var walk func(at string, v any)
	walk = func(at string, v any) {
		switch v := v.(type) {
		case nil:
			out = append(out, at)
		case map[string]any:
			for k, x := range v {
				walk(at+"."+k, x)
			}
		case []any:
			for i, x := range v {
				walk(fmt.Sprintf("%s[%d]", at, i), x)
			}
		}
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		return []string{err.Error()}
	}
	walk("", v)
	return out
}

// No type of the API's answers has null instead of an empty list, at any depth.
func TestListsAreNeverNull(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	schemas := s.describe().Components.Schemas
	found := 0
	for name := range schemas.Map() {
		typ := schemas.TypeFromRef("#/components/schemas/" + name)
		if typ == nil {
			t.Errorf("%s: no such type", name)
			continue
		}
		found++
		for depth := range 7 {
			v := reflect.New(typ).Elem()
			furnish(v, depth)
			was, _ := json.Marshal(v.Interface())
			b, err := json.Marshal(ForOutput(v.Interface()))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if n := nulls(b); len(n) > 0 {
				t.Errorf("%s has null at %s", name, strings.Join(n, " "))
			}
			if is, _ := json.Marshal(v.Interface()); !bytes.Equal(is, was) {
				t.Errorf("%s was changed", name)
			}
		}
	}
	if found < 40 {
		t.Errorf("%d types were looked at", found)
	}
}

// No GET route returns null for an empty list.
func TestRoutesListNothing(t *testing.T) {
	f := statustest.NewLog()
	o := options(t, f)
	o.Publishers, o.NameServer, o.Reports = nil, func() status.NameServer { return status.NameServer{} }, nil
	f.Must(t, state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{{Name: "www.example.org.", TTL: 30}}}})
	s := server(t, o)
	read := 0
	for pattern := range s.access {
		path, ok := strings.CutPrefix(pattern, "GET /api/v1/")
		if !ok {
			continue
		}
		w := get(s, "/api/v1/"+strings.NewReplacer("{name}", "www.example.org", "explain", "explain?name=www.example.org").Replace(path))
		if !strings.Contains(w.Header().Get("Content-Type"), "json") {
			continue
		}
		if n := nulls(w.Body.Bytes()); len(n) > 0 {
			t.Errorf("%s has null at %s: %s", path, strings.Join(n, " "), w.Body)
		}
		if w.Code == http.StatusOK {
			read++
		}
	}
	if read < 15 {
		t.Errorf("%d routes answered", read)
	}
}

type withRows struct {
	Rows []string `json:"rows"`
}

// The fields of an embedded struct are written like others, whether its type is exported or not.
func TestListsOfEmbeddedStructs(t *testing.T) {
	b, err := json.Marshal(ForOutput(struct {
		withRows
		Of map[string]withRows `json:"of"`
	}{Of: map[string]withRows{"a": {}}}))
	if want := `{"rows":[],"of":{"a":{"rows":[]}}}`; err != nil || string(b) != want {
		t.Errorf("%s %v, want %s", b, err, want)
	}
}

// A list is written item by item, with the same bytes as at once.
func TestListIsWrittenLikeOtherValues(t *testing.T) {
	type item struct {
		Text string   `json:"text"`
		List []string `json:"list"`
	}
	for _, l := range []*List[item]{
		{},
		{Index: 7, At: time.Unix(1e9, 0), Items: []item{{Text: `"items":[`}}},
		{Index: 7, Items: []item{{Text: "https://user:secret@example.org/<a>"}, {List: []string{"x"}}, {}}, Next: `b","items":[`},
	} {
		var want, got bytes.Buffer
		if err := json.NewEncoder(&want).Encode(ForOutput(l)); err != nil {
			t.Fatal(err)
		}
		if err := writeJSON(&got, l); err != nil {
			t.Fatal(err)
		}
		if got.String() != want.String() {
			t.Errorf("got  %swant %s", &got, &want)
		}
		if bytes.Contains(got.Bytes(), []byte("secret")) || bytes.Contains(got.Bytes(), []byte("null")) {
			t.Errorf("a secret or null in %s", &got)
		}
	}
}

// A check has its own JSON form, which must not keep ForOutput from hiding its secrets.
func TestOutputHidesTheSecretsOfChecks(t *testing.T) {
	check := rota.Check{Kind: rota.KindExec, Command: []string{"/bin/check", "secret"}, Send: "secret"}
	for _, v := range []any{check, &check, []rota.Use{{Check: &check}}} {
		text, err := json.Marshal(ForOutput(v))
		if err != nil || bytes.Contains(text, []byte("secret")) || !bytes.Contains(text, []byte("/bin/check")) {
			t.Errorf("%T is written as %s; error: %v", v, text, err)
		}
	}
}
