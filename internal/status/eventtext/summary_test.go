package eventtext

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestActorText(t *testing.T) {
	for actor, want := range map[string]string{"": "–", "unix:0": "root", "unix:1000": "user 1000", "ams": "ams"} {
		if got := Actor(actor); got != want {
			t.Errorf("%q is shown as %q, want %q", actor, got, want)
		}
	}
}

// An event of this kind has no content, and its name alone says nothing.
func TestPersonText(t *testing.T) {
	for actor, want := range map[string]string{"proxy:u": "u", "proxy:unix:0": "unix:0", "unix:0": "root"} {
		if got := Person(actor); got != want {
			t.Errorf("%s: got %q, want %q", actor, got, want)
		}
	}
}

func TestTickHasAText(t *testing.T) {
	if got := Summary(explain.Record{Event: state.Event{Kind: state.EventTick}}); got != "a time limit ended" {
		t.Errorf("%q", got)
	}
}

func TestLateOrderSaysWhenItWasGiven(t *testing.T) {
	given := time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC)
	for delay, want := range map[time.Duration]string{time.Second: "thawed", time.Minute: "thawed; given at 2026-12-01 08:00:00Z"} {
		if got := Summary(explain.Record{Event: state.Event{Kind: state.EventThaw, Given: given, At: given.Add(delay)}}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// The verdicts on former checks are not selected. What is left of their event still has a text.
func TestEventWithOnlyAnotherMode(t *testing.T) {
	same := []string{"192.0.2.1"}
	r := explain.Record{Event: state.Event{Kind: state.EventVerdicts}, Transitions: []explain.Transition{
		{Service: "www.example.org.", Type: rota.TypeA, Before: same, After: same, Was: selection.ModeWarmup, Mode: selection.ModeNormal},
	}}
	if text := Summary(r); text != "www.example.org A warmup → normal" {
		t.Errorf("the text is %q", text)
	}
}
