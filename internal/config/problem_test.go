package config

import (
	"strings"
	"testing"
)

func TestCaretIsUnderWhatIsMeant(t *testing.T) {
	for _, in := range []string{
		"checks: {w: {type: http, path: \"/h?token=a-long-token\", headers: {a: b}}}",
		"keys: {k: {secret: a-long-secret-of-many-words, headers: x}}",
	} {
		p := problems(t, in)
		shown := strings.Split(p[len(p)-1].String(), "\n")
		from := strings.Index(shown[2], "^")
		if got := shown[1][from : from+strings.Count(shown[2], "^")]; got != "headers" {
			t.Errorf("marked is %q:\n%s", got, strings.Join(shown, "\n"))
		}
	}
}
