package text

import "testing"

func TestCountEntries(t *testing.T) {
	for text, want := range map[string]int{
		"":                                   0,
		"# only\n\n  # comments\n":           0,
		"a: 1\r\nb: 2\r\n":                   2,
		"a: [1, 2, 3]":                       4,
		"a:\n- 1\n-\n- -5":                   5, // the minus sign counts, too
		"- - - 1":                            3,
		"[[[1]],[]]":                         5,
		`{"a": {"b": ["2001:db8::1", "x"]}}`: 5,
		"[1,#2,#3]":                          4, // a comment needs a blank before it
	} {
		if got := CountEntries(text); got != want {
			t.Errorf("%q has %d entries, want %d", text, got, want)
		}
	}
}
