package state_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

func TestStateKeepsTheSecretTextsInForce(t *testing.T) {
	edit := state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: []rota.Vantage{{Name: "a"}}}}
	zones := state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{}}
	found := state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "targets"}}
	ended := state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "targets", Ended: true}}
	s := afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}})
	for _, step := range []struct {
		name   string
		event  state.Event
		secret string
		want   string
	}{
		{"an edit", edit, "a", `{"":{"/a":["a"]}}`},
		{"targets from a node with another value", found, "b", `{"":{"/a":["a"]},"targets":{"/b":["b"]}}`},
		{"the zones of a node with an older file", zones, "c", `{"":{"/a":["a"]},"targets":{"/b":["b"]}}`},
		{"a new value", edit, "d", `{"":{"/d":["d"]},"targets":{"/b":["b"]}}`},
		{"the end of the source", ended, "", `{"":{"/d":["d"]}}`},
		{"an edit without variables", edit, "", `null`},
	} {
		e := step.event
		if step.secret != "" {
			e = s.WithSecretTexts(e, text.SecretTexts{"/" + step.secret: {step.secret}})
		}
		restored, err := state.Restore(afterEvents(t, s, e).Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		s = restored
		if got := string(asJSON(t, s.Snapshot().SecretTexts)); got != step.want {
			t.Errorf("after %s, the state has %s, want %s", step.name, got, step.want)
		}
	}
}

func TestOlderNodesGetNoSecretTexts(t *testing.T) {
	s := afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.OldestFormat}})
	e := s.WithSecretTexts(state.Event{Kind: state.EventSpec}, text.SecretTexts{"/a": {"a"}})
	if e.Format() != rota.OldestFormat {
		t.Errorf("the event has format %d, so the cluster would refuse it during an upgrade", e.Format())
	}
}

func TestDecodedSecretTextsAreHidden(t *testing.T) {
	for secret, decode := range map[string]func([]byte) error{
		"marigold": func(texts []byte) error {
			return json.Unmarshal([]byte(`{"secret_texts":`+string(texts)+`}`), new(state.Event))
		},
		"primrose": func(texts []byte) error {
			return json.Unmarshal([]byte(`{"secret_texts":{"":`+string(texts)+`}}`), new(state.Snapshot))
		},
	} {
		path := "/health/" + secret
		if err := decode(asJSON(t, text.SecretTexts{path: {secret}})); err != nil {
			t.Fatal(err)
		}
		shown := rota.Check{Kind: rota.KindHTTP, Path: path}.Shown().Path
		if strings.Contains(shown, secret) || !strings.HasPrefix(shown, "/health/") {
			t.Errorf("the path is shown as %s", shown)
		}
	}
}

func TestRestoreKeepsTheSecretTextsOfSources(t *testing.T) {
	stateWith := func(secret string) *state.State {
		texts := text.SecretTexts{"/" + secret: {secret}}
		return afterEvents(t, new(state.State),
			state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}},
			state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: []rota.Vantage{{Name: "a"}}}, SecretTexts: texts},
			state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "targets"}, SecretTexts: texts},
		)
	}
	restore, err := state.RestoreEvent(stateWith("old"), true)
	if err != nil {
		t.Fatal(err)
	}
	got := asJSON(t, afterEvents(t, stateWith("new"), restore).Snapshot().SecretTexts)
	if want := `{"":{"/old":["old"]},"targets":{"/new":["new"]}}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
