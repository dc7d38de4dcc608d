package rota

import "testing"

func TestType(t *testing.T) {
	for text, want := range map[string]Type{"A": TypeA, "aaaa": TypeAAAA, "TYPE257": 257, "type1": TypeA, "CAA": 0, "TYPE65536": 0, "TYPE-1": 0, "": 0} {
		if got, err := ParseType(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for n := range 70 {
		if got, err := ParseType(Type(n).String()); err != nil || got != Type(n) {
			t.Errorf("%v does not come back: %v", Type(n), err)
		}
	}
}
