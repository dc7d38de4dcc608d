package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/util/clock"
)

func TestLongReload(t *testing.T) {
	for name, c := range map[string]struct {
		accept string
		takes  time.Duration
		result error
		last   string // in the last line
	}{
		"a success":             {ProgressType, time.Minute, nil, `{"done":{"index":`},
		"a wrong file":          {ProgressType, time.Minute, errors.New("line 3"), `"status":422,"detail":"line 3"`},
		"no leader":             {ProgressType, time.Minute, ErrNoLeader, `"status":503`},
		"a hanging file system": {ProgressType, time.Hour, nil, "still running after 10m0s"},
		"no progress":           {"", time.Minute, nil, "still running after 25s (step 2 of 2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			o := options(t, statustest.NewLog())
			o.ReadsConfig = func() bool { return time.Since(began) < 10*time.Second }
			o.Reload = func(ctx context.Context, _ bool) error { return cmp.Or(clock.Pause(ctx, c.takes, nil), c.result) }
			r := httptest.NewRequest(http.MethodPost, "/api/v1/reload", nil)
			r.Header.Set("Accept", c.accept)
			body := call(server(t, o), asUnix(r)).Body.String()
			lines := strings.Split(strings.TrimSpace(body), "\n")
			if last := lines[len(lines)-1]; !strings.Contains(last, c.last) {
				t.Fatalf("%s: the response ends with %s", name, last)
			}
			if c.accept == "" {
				return
			}
			if !strings.Contains(lines[0], "reading") || !strings.Contains(lines[30], "applying") {
				t.Errorf("%s: the steps are %s and %s", name, lines[0], lines[30])
			}
		})
	}
}

func TestForcedReload(t *testing.T) {
	for _, accept := range []string{"", ProgressType} {
		for query, want := range map[string]string{"": "false", "?force=false": "false", "?force=true": "true", "?force=perhaps": "no reload"} {
			got := "no reload"
			o := options(t, statustest.NewLog())
			o.Reload = func(_ context.Context, force bool) error {
				got = strconv.FormatBool(force)
				return nil
			}
			r := httptest.NewRequest(http.MethodPost, "/api/v1/reload"+query, nil)
			r.Header.Set("Accept", accept)
			call(server(t, o), asUnix(r))
			if got != want {
				t.Errorf("%q with Accept %q: got %s, want %s", query, accept, got, want)
			}
		}
	}
}
