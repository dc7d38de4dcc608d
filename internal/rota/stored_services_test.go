package rota

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// The stored texts and the keys are those of release a33e1a64.
func TestStoredSpellings(t *testing.T) {
	for _, c := range []struct {
		check       Check
		stored, key string
	}{
		{Check{Kind: KindExec}, `"ok":3}`, `exec://{}`},
		{Check{Kind: KindExec, OnError: OnErrorDown}, `"ok":3,"on_error":"down"}`, `exec://{}#on_error="down"`},
		{Check{Kind: KindExec, OnError: OnErrorUnknown}, `"ok":3,"expect":"plugin codes"}`, `exec://{}#expect="plugin codes"`},
		{Check{Kind: KindNodeExporter, NeedsAllRules: true}, `"ok":3,"expect":"all rules"}`, `node_exporter://{}#expect="all rules"`},
		{Check{Kind: KindTCP, Expect: "plugin codes"}, `"ok":3,"expect":"plugin codes"}`, `tcp://{}#expect="plugin codes"`},
	} {
		c.check.Timing = DefaultTiming()
		if text := storeAndRead(t, c.check); !strings.HasSuffix(text, c.stored) || c.check.Key() != c.key {
			t.Errorf("stored as %s with the key %s, want …%s and %s", text, c.check.Key(), c.stored, c.key)
		}
	}
	for value, want := range map[OnAllDown]string{OnAllDownKeep: `"keep"`, OnAllDownWrittenKeep: `""`} {
		if got := storeAndRead(t, value); got != want {
			t.Errorf("%s is stored as %s, want %s", value, got, want)
		}
	}
}

// storeAndRead returns the JSON of a value, and expects to read the same value from it.
func storeAndRead[T any](t *testing.T, value T) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	var read T
	if err := json.Unmarshal(text, &read); err != nil || !reflect.DeepEqual(read, value) {
		t.Errorf("%s is read as %+v (%v), want %+v", text, read, err, value)
	}
	return string(text)
}

func TestStoredAliases(t *testing.T) {
	endpoints := make([]Endpoint, 4)
	endpoints[0] = Endpoint{Name: "cdn.example.net.", Alias: true}
	for i, source := range []ConditionsSource{"", ConditionsOfApplication, ConditionsOfTarget} {
		e := &endpoints[i+1]
		e.FollowTarget("lb.example.org.")
		if source != "" {
			e.CountConditions(source, DefaultTiming())
		}
	}
	text, err := json.Marshal(endpoints)
	var read []Endpoint
	if err == nil {
		err = json.Unmarshal(text, &read)
	}
	if got := StoredAliases(read); err != nil || !reflect.DeepEqual(got, endpoints) {
		t.Errorf("%s is read as %+v (%v)", text, got, err)
	}
}
