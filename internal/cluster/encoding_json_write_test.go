package cluster

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The streamed JSON equals that of json.Marshal, so that no new field is forgotten.
func TestStream(t *testing.T) {
	s, err := new(state.State).Apply(state.Event{Index: 1, At: time.Unix(1, 0).UTC(), Kind: state.EventSpec, Spec: spec(3, 2)})
	if err != nil {
		t.Fatal(err)
	}
	judged := s
	for i, e := range []state.Event{
		{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: s.Targets()[0].ID, Status: rota.Down}, {Target: s.Targets()[1].ID, Status: rota.Up}}},
		{Kind: state.EventFreeze, Actor: "<a>"},
	} {
		e.Index, e.At = uint64(2+i), time.Unix(2, 0).UTC()
		if judged, err = judged.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	for name, st := range map[string]*state.State{"zero": {}, "some": s, "with verdicts, frozen": judged} {
		var b bytes.Buffer
		if err := (&storedState{state: st}).write(&b); err != nil {
			t.Fatal(err)
		}
		want, err := json.Marshal(st.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		if got := bytes.Split(b.Bytes(), []byte("\n"))[1]; !bytes.Equal(got, want) {
			t.Errorf("%s: streamed\n%s\nmarshalled\n%s", name, got, want)
		}
		read, err := readSaved(&b, state.ServiceList{})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := json.Marshal(read.state.Snapshot()); !bytes.Equal(got, want) {
			t.Errorf("%s: read\n%s\nwritten\n%s", name, got, want)
		}
	}
}
