package selection

import (
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

//rota:norace the package has no goroutines

func TestEnums(t *testing.T) {
	type word interface {
		fmt.Stringer
		encoding.TextMarshaler
	}
	check := func(v word, back encoding.TextUnmarshaler) {
		text, err := v.MarshalText()
		if err != nil || string(text) != v.String() {
			t.Errorf("%v is written %q: %v", v, text, err)
		}
		if err := back.UnmarshalText(text); err != nil || reflect.ValueOf(back).Elem().Interface() != v {
			t.Errorf("%v comes back as %v: %v", v, back, err)
		}
	}
	for i := range causeNames {
		check(Cause(i), new(Cause))
	}
	for i := range modeNames {
		check(Mode(i), new(Mode))
		if Mode(i).Panic() != strings.HasPrefix(Mode(i).String(), "panic-") {
			t.Errorf("%v: panic %v", Mode(i), Mode(i).Panic())
		}
	}
	for _, s := range []rota.Status{rota.Unknown, rota.Up, rota.Down} {
		check(s, new(rota.Status))
	}
	if modeNames[ModeWithdrawn] != "withdrawn" {
		t.Error("names and values have come apart")
	}
	if Mode(99).String() != "#99" || new(Mode).UnmarshalText([]byte("dance")) == nil {
		t.Error("a word of no version is taken")
	}
	for _, a := range []rota.Action{rota.ActionDrain, rota.ActionMaintenance, rota.ActionForceUp, rota.ActionForceDown} {
		if got, err := rota.ParseAction(string(a)); got != a || err != nil {
			t.Errorf("%s: %v %v", a, got, err)
		}
	}
	if _, err := rota.ParseAction("dance"); err == nil {
		t.Error("an unknown action is taken")
	}
}
