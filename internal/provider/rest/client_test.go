package rest

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
)

const restSecret = "hush-this-is-the-token"

// restTo returns a Client for a handler, without a network.
func restTo(t *testing.T, h http.HandlerFunc, change ...func(*Options)) (*Client, *providertest.Front) {
	f := &providertest.Front{Handler: h, Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	o := Options{
		BaseURL: "https://api.example.test/v1/", Transport: f, Secrets: []string{restSecret}, Timeout: 2 * time.Second,
		Auth: func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+restSecret) },
	}
	for _, c := range change {
		c(&o)
	}
	r, err := NewClient(o)
	if err != nil {
		t.Fatal(err)
	}
	return r, f
}

func TestRESTAnswers(t *testing.T) {
	cases := []struct {
		name      string
		status    int
		kind      string
		body      string
		code      provider.Code // "": a success
		transient bool
		doubt     bool // of a request that changes something
	}{
		{"success", 200, "application/json", `{"a": "b"}`, "", false, false},
		{"empty", 200, "application/json", ``, provider.CodeMalformed, true, true},
		{"cut", 200, "application/json", `{"a": "b`, provider.CodeMalformed, true, true},
		{"a page", 200, "text/html; charset=utf-8", `<html>`, provider.CodeMalformed, true, true},
		{"a page that says it is none", 200, "application/json", "\n <!DOCTYPE html>", provider.CodeMalformed, true, true},
		{"another kind", 200, "application/json", `{"a": [1]}`, provider.CodeMalformed, true, true},
		{"bad request", 400, "application/json", `{}`, provider.CodeUnsupported, false, false},
		{"unauthorized", 401, "application/json", restSecret, provider.CodeDenied, false, false},
		{"forbidden", 403, "text/html", `<html>`, provider.CodeDenied, false, false},
		{"not found", 404, "text/plain", `no`, provider.CodeNoZone, false, false},
		{"too many", 429, "application/json", `{}`, provider.CodeRateLimited, true, false},
		{"error", 500, "application/json", `{}`, provider.CodeServfail, true, true},
		{"gateway", 504, "text/html", `<html>`, provider.CodeServfail, true, true},
		{"elsewhere", 301, "text/html", ``, provider.CodeMalformed, true, true},
	}
	for _, c := range cases {
		for _, method := range []string{http.MethodGet, http.MethodPatch} {
			r, _ := restTo(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Authorization") != "Bearer "+restSecret || r.URL.Path != "/v1/x" {
					t.Errorf("%s: request %s with %v", c.name, r.URL, r.Header)
				}
				w.Header().Set("Content-Type", c.kind)
				w.Header().Set("Location", "https://elsewhere.example.test/")
				w.WriteHeader(c.status)
				w.Write([]byte(c.body))
			}, func(o *Options) {
				o.Explain = func(a *Answer) *provider.Reason { return &provider.Reason{Text: "it said " + string(a.Body)} }
			})
			var out struct{ A string }
			err := r.Do(t.Context(), method, "/x", map[string]int{"n": 1}, &out)
			if c.code == "" {
				if err != nil || out.A != "b" {
					t.Errorf("%s: %v, %+v", c.name, err, out)
				}
				continue
			}
			why, ok := errors.AsType[*provider.Reason](err)
			if !ok || why.Code != c.code || why.Transient != c.transient || why.InDoubt != (c.doubt && method == http.MethodPatch) {
				t.Errorf("%s, %s: %+v", c.name, method, err)
			}
			if err == nil || strings.Contains(err.Error(), restSecret) || why.Server != "api.example.test" || why.Advice == "" {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	}
}

// endless is a body without an end.
type endless struct{ read *int }

func (e endless) Read(b []byte) (int, error) {
	if *e.read += len(b); *e.read > 4*MaxAnswer {
		return 0, errors.New("it is read without end")
	}
	for i := range b {
		b[i] = ' '
	}
	return len(b), nil
}

func (endless) Close() error { return nil }

// The size of an answer is limited. A web page is always an error, even if the answer is not needed.
func TestRESTBodies(t *testing.T) {
	read := 0
	r, err := NewClient(Options{BaseURL: "https://api.example.test", Transport: providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/page" {
			return providertest.Response(r, 200, "text/html", "<html>Welcome</html>"), nil
		}
		a := providertest.Response(r, 200, "application/json", "")
		a.Body, a.ContentLength = endless{&read}, -1
		return a, nil
	})})
	if err != nil {
		t.Fatal(err)
	}
	if why := provider.ReasonOf(r.Do(t.Context(), http.MethodPatch, "/page", nil, nil)); why.Code != provider.CodeMalformed || !why.InDoubt {
		t.Errorf("a page: %+v", why)
	}
	var out map[string]string
	if why := provider.ReasonOf(r.Get(t.Context(), "/endless", nil, &out)); why.Code != provider.CodeMalformed || !strings.Contains(why.Text, "longer than") || read > 2*MaxAnswer {
		t.Errorf("without end: %+v, %d bytes read", why, read)
	}
}

// A request that was not sent is not in doubt.
func TestRESTUnreachable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	r, err := NewClient(Options{BaseURL: "http://" + l.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	err = r.Do(t.Context(), http.MethodPatch, "/x", nil, nil)
	if why := provider.ReasonOf(err); why.Code != provider.CodeUnreachable || why.InDoubt || strings.Contains(why.Text, "/x") {
		t.Errorf("nobody listens: %+v", why)
	}
	// The connection is closed in the middle of an answer.
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "1000")
		w.Write([]byte(`{"a": "b"`))
	}))
	defer s.Close()
	if r, err = NewClient(Options{BaseURL: s.URL}); err != nil {
		t.Fatal(err)
	}
	defer r.http.CloseIdleConnections()
	var out map[string]string
	err = r.Do(t.Context(), http.MethodPatch, "/x", nil, &out)
	if why := provider.ReasonOf(err); why.Code != provider.CodeUnreachable || !why.InDoubt {
		t.Errorf("a cut answer: %+v", why)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.Get(ctx, "/x", nil, &out); provider.ReasonOf(err).Code != provider.CodeUnreachable {
		t.Errorf("cancelled: %v", err)
	}
}

func TestRESTPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f := restTo(t, func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(`{}`)) })
		f.Fail(providertest.Fault429, 1)
		err := r.Get(t.Context(), "/x", nil, nil)
		if why := provider.ReasonOf(err); why.Code != provider.CodeRateLimited || why.After != provider.MaxAfter {
			t.Errorf("429: %+v", why)
		}
		for range 10 {
			time.Sleep(20 * time.Second)
			if why := provider.ReasonOf(r.Get(t.Context(), "/x", nil, nil)); why.Code != provider.CodeRateLimited || why.After <= 0 {
				t.Errorf("in the pause: %+v", why)
			}
		}
		if n := f.Requests(); n != 1 {
			t.Errorf("%d requests within the pause", n)
		}
		time.Sleep(provider.MaxAfter)
		if err := r.Get(t.Context(), "/x", nil, nil); err != nil {
			t.Errorf("after the pause: %v", err)
		}
	})
}

// If several requests are refused at the same time, the longest pause counts.
func TestRESTPauseStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, kinds := &Account{}, []RequestKind{{Name: "requests"}}
		for _, d := range []time.Duration{provider.MaxAfter, time.Second} {
			turn, why := (&Account{}).WaitToSend(t.Context(), 0, "x", kinds)
			if why != nil {
				t.Fatal(why)
			}
			turn.account, turn.counts = a, a.find(kinds)
			turn.Refused(d)
		}
		time.Sleep(time.Minute)
		if _, why := a.WaitToSend(t.Context(), 0, "x", kinds); why == nil || why.After != provider.MaxAfter-time.Minute {
			t.Errorf("%+v", why)
		}
	})
}

func TestRESTPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f := restTo(t, func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(`{}`)) })
		r.SetLimits("", LimitedTo(Limit{2, time.Second}))
		start := time.Now()
		for range 8 {
			if err := r.Get(t.Context(), "/x", nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took != 3*time.Second || f.Requests() != 8 {
			t.Errorf("8 requests took %v, want 3s", took)
		}
	})
}

func TestRetryAfterWinsOverOtherHeaders(t *testing.T) {
	for _, c := range []struct {
		retryAfter, reset string
		want              time.Duration
	}{
		{"5", "3000", 5 * time.Second},
		{"90", "30", 90 * time.Second},
		{"0", "3000", time.Second},
		{"", "30", 30 * time.Second},
		{"soon", "30", 30 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, f := restTo(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", c.retryAfter)
				w.Header().Set("RateLimit-Limit", "5000")
				w.Header().Set("RateLimit-Remaining", "0")
				w.Header().Set("RateLimit-Reset", c.reset)
				w.WriteHeader(http.StatusTooManyRequests)
			})
			r.SetLimits("", LimitedTo(Limit{5000, time.Hour}))
			if why := provider.ReasonOf(r.Get(t.Context(), "/x", nil, nil)); why.After != c.want {
				t.Errorf("%+v: the pause is %v", c, why.After)
			}
			time.Sleep(c.want)
			before := f.Requests()
			if err := r.Get(t.Context(), "/x", nil, nil); f.Requests() == before {
				t.Errorf("%+v: no request is sent after the pause: %v", c, err)
			}
		})
	}
}

func TestRESTOptions(t *testing.T) {
	for _, base := range []string{"", "api.example.test", "ftp://api.example.test", "https://", "https://u:hush@api.example.test", "ftp://u:hush@api.example.test", "https://u:hush@[", "https://api.example.test/?key=hush", "https://api.example.test/#hush"} {
		if _, err := NewClient(Options{BaseURL: base}); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: %v", base, err)
		}
	}
	r, _ := restTo(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "a=b+c" {
			t.Errorf("the query is %q", r.URL.RawQuery)
		}
	})
	if err := r.Get(t.Context(), "/x", url.Values{"a": {"b c"}}, nil); err != nil {
		t.Error(err)
	}
}

// The limits in the answers of an API override the documented ones, because others may use the account. Long pauses
// are respected if the API has limits of this length, and one request an hour checks whether they are over.
func TestRequestLimitsSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		header, status := http.Header{}, http.StatusOK
		r, f := restTo(t, func(w http.ResponseWriter, _ *http.Request) {
			for k, v := range header {
				w.Header()[k] = v
			}
			w.WriteHeader(status)
		})
		r.SetLimits("", LimitedTo(Limit{5000, time.Hour}))
		get := func(ctx context.Context) *provider.Reason {
			if err := r.Get(ctx, "/x", nil, nil); err != nil {
				return provider.ReasonOf(err)
			}
			return nil
		}
		for _, c := range []struct {
			left   int // requests that are said to be left for half a minute
			header http.Header
		}{
			{2, http.Header{"Ratelimit": {`"default";r=2;t=30`}, "Ratelimit-Policy": {`"default";q=1200;w=300`}}},
			{3, http.Header{"Ratelimit-Limit": {"5000"}, "Ratelimit-Remaining": {"3"}, "Ratelimit-Reset": {"946684861"}}},
			{1, http.Header{"X-Ratelimit-Limit": {"100"}, "X-Ratelimit-Remaining": {"1"}, "X-Ratelimit-Reset": {"30"}}},
		} {
			header = c.header
			if why := get(t.Context()); why != nil {
				t.Fatal(why)
			}
			if why := get(provider.WithPurpose(t.Context(), provider.PurposeRoutine)); why == nil || why.After != 30*time.Second || !strings.Contains(why.Text, "reserved for changes") {
				t.Errorf("%v: a look: %+v", c.header, why)
			}
			if err := r.CheckLimit(t.Context(), http.MethodGet, "/x", c.left+1); err == nil || r.CheckLimit(t.Context(), http.MethodGet, "/x", c.left) != nil {
				t.Errorf("%v: there is room for more or less than %d: %v", c.header, c.left, err)
			}
			time.Sleep(31 * time.Second)
			header = http.Header{"Ratelimit": {`junk;r=x, ;;=`}, "Ratelimit-Remaining": {"-1"}, "Ratelimit-Reset": {"99999999999"}} // says nothing
			for range 2 {
				if why := get(provider.WithPurpose(t.Context(), provider.PurposeRoutine)); why != nil {
					t.Errorf("%v: a look later: %v", c.header, why)
				}
			}
		}
		header, status = http.Header{"Retry-After": {"36000"}}, http.StatusTooManyRequests
		before := f.Requests()
		for range 9 * 60 {
			if why := get(t.Context()); why == nil || why.After > provider.MaxAfter || why.After <= 0 {
				t.Fatalf("in the pause: %+v", why)
			}
			time.Sleep(time.Minute)
		}
		if n := f.Requests() - before; n != 9 {
			t.Errorf("%d requests in a pause of ten hours, want one an hour", n)
		}
		header, status = http.Header{}, http.StatusOK
		time.Sleep(time.Hour)
		for range 3 {
			if why := get(t.Context()); why != nil {
				t.Errorf("after the pause: %v", why)
			}
		}
		status = http.StatusTooManyRequests
		for want := time.Second; want < 10*time.Second; want *= 2 { // it does not say for how long
			if why := get(t.Context()); why == nil || why.After != want {
				t.Errorf("refused without a time: %+v, want %v", why, want)
			}
			time.Sleep(want + time.Millisecond)
		}
	})
}
