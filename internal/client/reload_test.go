package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/util/exitcode"
)

func TestReloadWaitsForTheResult(t *testing.T) {
	for name, c := range map[string]struct {
		steps int
		last  string
		code  int
	}{
		"a success":         {100, `{"done":{"index":7}}`, 0},
		"a wrong file":      {100, `{"error":{"status":422,"detail":"line 3"}}`, exitcode.Failed},
		"no leader":         {0, `{"error":{"status":503}}`, exitcode.NoLeader},
		"a node that hangs": {3, "", exitcode.NoLeader},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := answers(func(r *http.Request) (*http.Response, error) {
				body, w := io.Pipe()
				context.AfterFunc(r.Context(), func() { w.Close() })
				go func() {
					for range c.steps {
						time.Sleep(time.Second)
						fmt.Fprintln(w, `{"step":"reading"}`)
					}
					fmt.Fprintln(w, c.last)
				}()
				return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
			})
			cl := &Client{http: &http.Client{Transport: node}, base: socketBase}
			steps := 0
			_, err := cl.Reload(t.Context(), false, func(string) { steps++ })
			if exitcode.Of(err) != c.code || steps != c.steps {
				t.Errorf("%s: %v after %d steps, want exit code %d after %d", name, err, steps, c.code, c.steps)
			}
		})
	}
}
