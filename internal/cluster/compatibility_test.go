package cluster

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Data directories of earlier releases open without loss. Each archive in testdata contains one directory for each
// node, and in expected.json the answers of the API before the node was stopped. Its name begins with the commit of the
// release. The clock stands still at that time, so that no override expires.
func TestReleasedDataOpensWhole(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives: %v", err)
	}
	for _, archive := range archives {
		dir := t.TempDir()
		unpack(t, archive, dir)
		nodes, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, node := range nodes {
			t.Run(filepath.Base(archive)+"/"+node.Name(), func(t *testing.T) { opensWhole(t, filepath.Join(dir, node.Name()), len(nodes) > 1) })
		}
	}
}

func opensWhole(t *testing.T, dir string, many bool) {
	b, err := os.ReadFile(filepath.Join(dir, "expected.json"))
	if err != nil {
		t.Fatal(err)
	}
	var want struct {
		Overrides, Registrations, Instructions, Events []any
		Frozen                                         bool
	}
	if err := json.Unmarshal(b, &want); err != nil || len(want.Events) == 0 {
		t.Fatalf("expected.json: %d events, %v", len(want.Events), err)
	}
	begun := time.Now()
	o := Options{Dir: dir, Node: filepath.Base(dir), Clock: func() time.Time {
		return time.Date(2026, 12, 20, 6, 0, 0, 0, time.UTC).Add(time.Since(begun))
	}}
	if many {
		o.Network = &Network{Address: o.Node, Transport: func(Identity) (raft.Transport, error) {
			_, transport := raft.NewInmemTransport(raft.ServerAddress(o.Node))
			return transport, nil
		}}
	}
	n := mustOpenWith(t, o)
	st := n.State()
	var events []state.Event
	for _, r := range n.Records(0, 0) {
		events = append(events, r.Event)
	}
	for _, x := range []struct {
		what string
		want []any
		have any
	}{
		{"override", want.Overrides, st.Overrides()},
		{"registration", want.Registrations, st.Hosts().Registrations()},
		{"instruction", want.Instructions, st.Publishing().Instructed()},
		{"event", want.Events, events},
	} {
		b, err := json.Marshal(x.have)
		if err != nil {
			t.Fatal(err)
		}
		var have []any
		if err := json.Unmarshal(b, &have); err != nil {
			t.Fatal(err)
		}
		for i, w := range x.want {
			if i >= len(have) {
				t.Errorf("%s %d of %d is missing: %v", x.what, i+1, len(x.want), w)
			} else if lost := missingPart(w, have[i]); lost != "" {
				t.Errorf("%s %d%s", x.what, i+1, lost)
			}
		}
	}
	if frozen := st.Frozen() != nil; frozen != want.Frozen {
		t.Errorf("frozen %t, was %t", frozen, want.Frozen)
	}
}

func mustOpenWith(t *testing.T, o Options) *Node {
	t.Helper()
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { mustClose(t, n) })
	return n
}

// missingPart returns which part of a JSON value is missing or changed in another; new parts are ignored. Empty: none.
func missingPart(want, have any) string {
	switch w := want.(type) {
	case map[string]any:
		h, _ := have.(map[string]any)
		for k, v := range w {
			if l := missingPart(v, h[k]); l != "" {
				return "." + k + l
			}
		}
		return ""
	case []any:
		if h, _ := have.([]any); len(h) == len(w) {
			for i := range w {
				if l := missingPart(w[i], h[i]); l != "" {
					return fmt.Sprintf("[%d]%s", i, l)
				}
			}
			return ""
		}
	}
	if a, b := fmt.Sprint(want), fmt.Sprint(have); a != b {
		return fmt.Sprintf(" was %s and is %s", a, b)
	}
	return ""
}

func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	b, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	for in := tar.NewReader(z); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(in)
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}
