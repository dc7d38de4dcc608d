package client

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/util/exitcode"
)

// An order that is not answered in time may still be done. A question that is not answered says nothing but that somebody does not answer.
func TestAnswerThatDoesNotCome(t *testing.T) {
	done := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-done }))
	defer s.Close()
	defer close(done)
	c := &Client{http: &http.Client{Timeout: 50 * time.Millisecond}, base: s.URL, Where: s.URL}
	for method, want := range map[string]struct {
		code int
		text string
	}{
		http.MethodPost:   {exitcode.NoLeader, "may still be carried out"},
		http.MethodDelete: {exitcode.NoLeader, "may still be carried out"},
		http.MethodGet:    {exitcode.Failed, "does not answer"},
	} {
		_, err := c.request(t.Context(), method, "/api/v1/overrides", nil, nil)
		code := exitcode.Of(err)
		if err == nil || code != want.code || !strings.Contains(err.Error(), want.text) {
			t.Errorf("%s: %v, exit code %d; want %d and %q", method, err, code, want.code, want.text)
		}
	}
}

// answers stands for the way to a rota and that rota.
type answers func(*http.Request) (*http.Response, error)

func (f answers) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Of a process that is stopped, which takes connections still, one hears within seconds what to look at. One that answers anything is waited for.
func TestSilentProcess(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "lock"), []byte("4711\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	stopped := func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	slow := func(r *http.Request) (*http.Response, error) {
		if r.URL.Path != "/livez" {
			time.Sleep(20 * time.Second)
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("late"))}, nil
	}
	for name, x := range map[string]struct {
		way    answers
		method string
		want   string // of the error; empty: none
		within time.Duration
	}{
		"stopped, asked":   {stopped, http.MethodGet, "process 4711 is stopped", 6 * time.Second},
		"stopped, ordered": {stopped, http.MethodPost, "may still be carried out", 6 * time.Second},
		"slow":             {slow, http.MethodGet, "", 21 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &Client{http: &http.Client{Transport: x.way}, base: socketBase, Where: filepath.Join(dir, "rota.sock")}
				begun := time.Now()
				resp, err := c.request(t.Context(), x.method, "/api/v1/cluster", nil, nil)
				if took := time.Since(begun); took > x.within || (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
					t.Errorf("after %v: %v", took, err)
				}
				if err == nil {
					if b, err := io.ReadAll(resp.Body); err != nil || string(b) != "late" {
						t.Errorf("%q, %v", b, err)
					}
				}
			})
		})
	}
}

// A command that waits gives its order again while nobody can take it, as long as it may, and no longer than a restart takes.
func TestOrderOfACommandThatWaits(t *testing.T) {
	none := exitcode.With(exitcode.NoLeader, &Problem{Status: http.StatusServiceUnavailable, later: true})
	for name, x := range map[string]struct {
		err    error
		taken  int // the order that is taken; 0: none
		within time.Duration
		orders int
	}{
		"taken at last":        {none, 5, time.Hour, 5},
		"never taken":          {none, 0, time.Hour, int(restartWithin/time.Second) + 2},
		"not for so long":      {none, 0, 2500 * time.Millisecond, 3},
		"it may be done":       {exitcode.With(exitcode.NoLeader, &Problem{Status: http.StatusServiceUnavailable}), 0, time.Hour, 1},
		"refused for a reason": {exitcode.With(exitcode.Held, &Problem{Status: http.StatusConflict}), 0, time.Hour, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), x.within)
				defer cancel()
				orders := 0
				err := OrderThroughRestart(ctx, func() error {
					if orders++; orders == x.taken {
						return nil
					}
					return x.err
				})
				if orders != x.orders || (err == nil) != (x.taken > 0) {
					t.Errorf("%d orders, %v", orders, err)
				}
			})
		})
	}
}

func TestPlainHTTPToATLSPort(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	o := Options{Addr: "http://" + s.Listener.Addr().String(), Now: time.Now, Getenv: func(string) string { return "" }}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Raw(t.Context(), "/api/v1/status", nil); err == nil || err.Error() != o.Addr+": this port speaks TLS: use https://" {
		t.Errorf("it says %v", err)
	}
}

// Who lacks a token is told where this command takes it from.
func TestTokenIsAskedFor(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = w.Write([]byte(`{"detail":"this needs a token"}`))
	}))
	defer s.Close()
	for _, token := range []string{"", "0123456789abcdef"} {
		o := Options{Addr: s.URL, Getenv: func(k string) string { return map[string]string{"ROTA_TOKEN": token}[k] }}
		c, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		err = c.Get(t.Context(), "/api/v1/plan", nil, nil)
		words := []string{"ROTA_TOKEN", "ROTA_TOKEN_FILE"}
		if err == nil || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(err.Error(), w) }) {
			t.Errorf("token %q: %v", token, err)
		}
	}
}

// TestPlace: a publisher that was written as an address has slashes in its name.
func TestPlace(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"items": [{"publisher": "bind"}, {"publisher": "192.0.2.1/example.org"}]}`))
	}))
	defer srv.Close()
	o := Options{Addr: srv.URL, Getenv: func(string) string { return "" }}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	for arg, want := range map[string]string{
		"": "", "bind": "publisher=bind", "bind/example.org": "publisher=bind&zone=example.org", "192.0.2.1/example.org": "publisher=192.0.2.1%2Fexample.org",
		"192.0.2.1/example.org/example.net": "publisher=192.0.2.1%2Fexample.org&zone=example.net", "bnid": "publisher=bnid",
	} {
		if q, err := c.Place(t.Context(), slices.DeleteFunc([]string{arg}, func(s string) bool { return s == "" })); err != nil || q.Encode() != want {
			t.Errorf("%q: %s, %v, want %s", arg, q.Encode(), err, want)
		}
	}
}

// Who became root by sudo is on record as who typed.
func TestAuthor(t *testing.T) {
	t.Setenv("SUDO_USER", "anna")
	t.Setenv("DOAS_USER", "")
	if got := Author(); (got == "anna") != (os.Geteuid() == 0) || got == "" {
		t.Errorf("the author is %q", got)
	}
}
