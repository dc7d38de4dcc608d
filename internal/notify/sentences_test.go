package notify

import "testing"

func TestOnlyNewSentences(t *testing.T) {
	for _, c := range []struct{ said, text, want string }{
		{"n1 cannot reach 192.0.2.1. Repair it.", "n1 cannot reach 192.0.2.2. Repair it.", "n1 cannot reach 192.0.2.2."},
		{"Repair it.", "Repair it.", ""},
		{"Reason: “Disk. Ask Mira”.", "Reason: “Fan. Ask Mira”.", "Reason: “Fan. Ask Mira”."},
		{"", "It fails (status 503. Try later). It is cut …", "It fails (status 503. Try later). It is cut …"},
	} {
		said := saidSentences{}
		said.onlyNew(c.said)
		if got := said.onlyNew(c.text); got != c.want {
			t.Errorf("after %q, %q becomes %q, want %q", c.said, c.text, got, c.want)
		}
	}
}
