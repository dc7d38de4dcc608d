package view

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

var t0 = time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)

func TestEnds(t *testing.T) {
	for life, want := range map[time.Duration]string{90 * time.Second: "2026-11-21 02:15:30Z", time.Hour: "2026-11-21 03:14Z"} {
		if got := ExpiryText(rota.Override{Set: t0, Expires: t0.Add(life)}); got != want {
			t.Errorf("%v ends %s, want %s", life, got, want)
		}
	}
}

// A note is below its row, and does not make a column wider.
func TestTableNotes(t *testing.T) {
	tab := &Table{Head: []string{"A", "B"}}
	tab.Add("1", "2")
	tab.Note("a long text about it")
	tab.Add("3", "4")
	var b strings.Builder
	tab.Write(&b, true, true)
	if want := "A  B\n1  2\n  a long text about it\n3  4\n"; b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

func TestPrintable(t *testing.T) {
	for in, want := range map[string]string{
		"plain ü –\n": "plain ü –\n", "\x1b[31mred": `\x1b[31mred`, "a\u202eb": `a\u202eb`, "\xff": `\xff`, "\u009b1m": `\u009b1m`, "a\tb\r": `a\tb\r`,
	} {
		if got := Printable(in); got != want {
			t.Errorf("%q gives %q, want %q", in, got, want)
		}
	}
}
