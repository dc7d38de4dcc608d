package humanize

import (
	"strings"
	"testing"
)

func TestCauseOf(t *testing.T) {
	for _, c := range []struct {
		text  string
		hosts bool
		want  string
		names string
	}{
		{`service "intranet" has no check: its endpoints count as up.`, false, `service * has no check: its endpoints count as up.`, "intranet"},
		{"192.0.2.10 down by 1 of 3 (https://{}/: timeout)", true, "192.0.2.10 down by * of * (https://{}/: timeout)", "1 3"},
		{"192.0.2.10 down", false, "* down", "192.0.2.10"},
		{"https://[2001:db8::1]:8443/ host www.example.org.", true, "https://[2001:db8::1]:*/ host *", "8443 www.example.org"},
		{"dial ns1.example.org:53", true, "dial *:*", "ns1.example.org 53"},
		{"rota.yaml:12:3", false, "*:*:*", "rota.yaml 12 3"},
		{`"`, true, `"`, ""},
		{`"" :: ü "a b"`, true, `"" :: ü "a b"`, ""},
	} {
		got, names := CauseOf(c.text, c.hosts)
		if got != c.want || strings.Join(names, " ") != c.names {
			t.Errorf("%q: %q %q", c.text, got, names)
		}
	}
}

func FuzzCauseOf(f *testing.F) {
	f.Add(`a "b" 1:2 [::1]`)
	f.Fuzz(func(t *testing.T, s string) { CauseOf(s, true) })
}
