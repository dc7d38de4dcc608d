package state_test

import (
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// TestFormat1 applies random events of format 1 and expects the same states as the first release (testdata/format1.jsonl.gz: one event in each
// line, and after each sequence the SHA-256 of the last Snapshot as JSON). If it fails, nodes of both versions in one cluster would differ:
// use a higher NewestFormat for the new rule.
func TestFormat1(t *testing.T) {
	f, err := os.Open("testdata/format1.jsonl.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(z)
	lines.Buffer(nil, 1<<20)
	s, sequences := &state.State{}, 0
	for n := 1; lines.Scan(); n++ {
		if line := lines.Bytes(); line[0] == '{' {
			var e state.Event
			if err := json.Unmarshal(line, &e); err != nil {
				t.Fatalf("line %d: %v", n, err)
			}
			s, _ = s.Apply(e)
			continue
		}
		b, err := json.Marshal(s.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != lines.Text() {
			t.Errorf("the sequence that ends at line %d makes another state: %s", n-1, b)
		}
		s, sequences = &state.State{}, sequences+1
	}
	if err := lines.Err(); err != nil || sequences != 80 {
		t.Fatalf("%d sequences, %v", sequences, err)
	}
}

// A check that reads a part of its request from a SecretSource needs events of format 2.
func TestSecretSourcesNeedFormat2(t *testing.T) {
	for name, c := range map[string]rota.Check{
		"path": {PathFrom: "file:/a"}, "data": {DataFrom: "file:/a"}, "send": {SendFrom: "file:/a"}, "header": {Header: []rota.Header{{Name: "A", Value: "b"}, {Name: "C", From: "file:/a"}}},
		"": {Path: "/", Data: "a", Send: "a", Header: []rota.Header{{Name: "A", Value: "b"}}, Auth: rota.Auth{Secret: "file:/a"}},
	} {
		e := rota.Endpoint{Checks: []rota.Use{{Check: &rota.Check{}}, {Check: &c}}}
		want := 2
		if name == "" {
			want = 1
		}
		for _, s := range []rota.Spec{{Services: []rota.Service{{}, {Endpoints: []rota.Endpoint{e}}}}, {Registers: []rota.RegisterTemplate{{Endpoint: e}}}} {
			if got := (&state.Event{Kind: state.EventSpec, Spec: &s}).Format(); got != want {
				t.Errorf("%q is an event of format %d, want %d", name, got, want)
			}
		}
		refused := rota.Spec{Services: []rota.Service{{Endpoints: []rota.Endpoint{{Checks: []rota.Use{{Check: &rota.Check{Kind: rota.KindTCP, AcceptRefused: true}}}}}}}}
		if got := (&state.Event{Kind: state.EventSpec, Spec: &refused}).Format(); got != 3 {
			t.Errorf("accept_refused is an event of format %d", got)
		}
		for _, c := range []rota.Check{{BodyNot: "a"}, {Greeting: "a"}, {ProxyProtocol: rota.ProxyV1}} {
			services := []rota.Service{{Endpoints: []rota.Endpoint{{Checks: []rota.Use{{Check: &c}}}}}}
			for _, e := range []state.Event{{Kind: state.EventSpec, Spec: &rota.Spec{Services: services}}, {Kind: state.EventDiscover, Discovered: &rota.Discovered{Services: services}}} {
				if got := e.Format(); got != 4 {
					t.Errorf("%s is in an event of format %d", c.Key(), got)
				}
			}
		}
		plain := c
		plain.PathFrom, plain.DataFrom, plain.SendFrom, plain.Header = "", "", "", nil
		if name != "" && plain.Key() == c.Key() {
			t.Errorf("with or without %s it is the same question: %s", name, c.Key())
		}
	}
}

// Nodes of older versions know no such sources: as leaders they would end them.
func TestServicesOfFilesNeedFormat4(t *testing.T) {
	for leave, want := range map[bool]int{true: 4, false: 3} {
		if got := (&state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "file", Leave: leave}}).Format(); got != want {
			t.Errorf("leave %v is an event of format %d, want %d", leave, got, want)
		}
	}
}
