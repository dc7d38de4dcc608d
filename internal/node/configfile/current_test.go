package configfile

import (
	"errors"
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/config/syntax"
)

// The status shows an error of the configuration on one line.
func TestFirstError(t *testing.T) {
	one := syntax.Problem{File: "r.yaml", Line: 5, Column: 2, Message: "unknown key", Source: "  x: 1", Before: "a:"}
	for _, c := range []struct {
		err  error
		want string
	}{
		{&syntax.Errors{Problems: []syntax.Problem{one}}, "r.yaml:5:2: unknown key; `rota validate` shows it"},
		{fmt.Errorf("read: %w", &syntax.Errors{Problems: []syntax.Problem{one, one}, More: 1}), "r.yaml:5:2: unknown key; and 2 more errors; `rota validate` shows it"},
		{errors.New("gone"), "gone"},
		{errors.Join(errors.New("one"), errors.New("two")), "one; two"},
	} {
		if got := FirstError(c.err); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
