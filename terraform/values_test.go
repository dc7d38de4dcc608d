package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

func valueOf(t *testing.T, text string) tftypes.Value {
	t.Helper()
	var x any
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&x); err != nil {
		t.Fatal(err)
	}
	return fromJSON(x)
}

func TestValuesKeepTheirForm(t *testing.T) {
	const text = `{"a":[],"b":{},"json":{"/a":null,"/b":[null,"1",0.1,12345678901234567890,false]}}`
	if got, err := json.Marshal(toJSON(valueOf(t, text))); string(got) != text {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestDriftKeepsTheFormOfOtherEndpoints(t *testing.T) {
	got := refreshed("endpoints", valueOf(t, `[{"address": "a"}, {"address": "b"}]`), valueOf(t, `["c", "b"]`))
	if !got.Equal(valueOf(t, `["c", {"address": "b"}]`)) {
		t.Error(got)
	}
}

func TestSame(t *testing.T) {
	for _, x := range []struct {
		key, a, b string
		want      bool
	}{
		{"endpoints", `["a"]`, `[{"address": "a", "weight": null}]`, true},
		{"endpoints", `["a"]`, `[{"address": "a", "weight": 0}]`, false},
		{"endpoints", `["a"]`, `[{"alias": "a"}]`, false},
		{"check", `{"json": {"/a": null}}`, `{"json": {}}`, false},
		{"check", `{"json": {"/a": 1}}`, `{"json": {"/a": "1"}}`, false},
	} {
		if same(x.key, valueOf(t, x.a), valueOf(t, x.b)) != x.want {
			t.Errorf("%s and %s: want %v", x.a, x.b, x.want)
		}
	}
}
