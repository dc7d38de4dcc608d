package rest

import (
	"context"
	"errors"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
)

func TestPages(t *testing.T) {
	read := func(records int, each func(string) (string, error)) error {
		return ReadPages(t.Context(), "x", func(_ context.Context, m string) (string, int, error) {
			next, err := each(m)
			return next, records, err
		})
	}
	next := map[string]string{"": "a", "a": "b", "b": ""}
	var seen []string
	if err := read(1, func(m string) (string, error) { seen = append(seen, m); return next[m], nil }); err != nil || len(seen) != 3 {
		t.Errorf("%v, %q", err, seen)
	}
	next["b"] = "a"
	n := 0
	if err := read(1, func(m string) (string, error) { n++; return next[m], nil }); provider.ReasonOf(err).Code != provider.CodeMalformed || n != 3 {
		t.Errorf("a circle: %v after %d", err, n)
	}
	no := errors.New("no")
	if err := read(1, func(string) (string, error) { return "", no }); !errors.Is(err, no) {
		t.Errorf("an error: %v", err)
	}
	for records, want := range map[int]int{0: maxPages, 1: maxPages, 5000: 201, maxListed: 2, maxListed + 1: 1} {
		n = 0
		if err := read(records, func(m string) (string, error) { n++; return m + "x", nil }); provider.ReasonOf(err).Code != provider.CodeTooLarge || n != want {
			t.Errorf("no end, with %d records a page: %v after %d", records, err, n)
		}
	}
}
