package text

import "testing"

func TestShellWord(t *testing.T) {
	for in, want := range map[string]string{
		"lab": "lab", "www.example.org/2001:db8::1": "www.example.org/2001:db8::1", "*.example.org": "'*.example.org'",
		"somebody else": "'somebody else'", "it's; rm -r": `'it'\''s; rm -r'`, "": "''", "$HOME": "'$HOME'",
	} {
		if got := ShellWord(in); got != want {
			t.Errorf("%q became %s, want %s", in, got, want)
		}
	}
}
