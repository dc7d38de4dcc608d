package providertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

// RoundTripFunc makes an http.RoundTripper of a function.
type RoundTripFunc func(*http.Request) (*http.Response, error)

// RoundTrip calls f.
func (f RoundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Fault is a fault of an API.
type Fault string

// The faults. Those below the line are the provider's own to play; the front plays the others for every HTTP API.
const (
	NoFault        Fault = ""
	FaultLost      Fault = "carried out, the answer is lost" // of requests that change something
	FaultDropped   Fault = "the connection ends, nothing is carried out"
	FaultSilent    Fault = "no answer, nothing is carried out"
	FaultHTML      Fault = "HTTP 200 with a web page"
	FaultTruncated Fault = "carried out, the JSON is cut in two"
	FaultJunk      Fault = "HTTP 200 with JSON of another kind"
	Fault401       Fault = "HTTP 401"
	Fault403       Fault = "HTTP 403"
	FaultWrite403  Fault = "HTTP 403 to requests that change something"
	Fault404       Fault = "HTTP 404"
	Fault422       Fault = "HTTP 422"
	Fault429       Fault = "HTTP 429 with Retry-After 86400"
	Fault500       Fault = "HTTP 500, nothing is carried out"
	Fault502       Fault = "HTTP 502 with a web page, carried out" // of requests that change something
	FaultRedirect  Fault = "HTTP 302 to elsewhere"

	FaultEmpty   Fault = "lists are empty"
	FaultLoop    Fault = "pages lead in a circle"
	FaultStale   Fault = "lists show what was before the last write"
	FaultPartial Fault = "half of a change is carried out, and an error"
	FaultAlien   Fault = "lists hold records of unknown types"
)

// HeldRequest is a delayed request.
type HeldRequest struct {
	Caught  chan struct{} // closed when it is there
	Arrived chan int      // the HTTP status with which it was answered in the end; its sender is long gone
	Release chan struct{} // closed when it may arrive
}

// Arrive delivers the request and returns the status of its answer.
func (h *HeldRequest) Arrive() int {
	close(h.Release)
	return <-h.Arrived // at once: nobody else is asked
}

// Front is the RoundTripper between a backend and a fake provider. It causes faults, and delays and records
// requests. It needs no network, so it also works with virtual time.
type Front struct {
	Handler http.Handler
	Changes func(r *http.Request, body []byte) bool // whether a request would change something
	After   func()                                  // called after a request that may have changed records; may be nil
	// MaxSilence, unless 0, is the time after which a request without an answer is dropped. A test in real time then
	// needs no short timeout, which other requests could miss on a busy machine.
	MaxSilence time.Duration

	ZoneID   string // stands for example.test in the paths of requests; empty: they have its name
	XMLError string // an error of the API, with %s for its text; empty: the API uses JSON

	server    *sim.WebServer // set by ServeTLS
	client    http.RoundTripper
	running   atomic.Int32 // requests in the server
	newZoneID atomic.Bool

	mu        sync.Mutex // guards what follows
	fault     Fault
	left      int
	holds     *HeldRequest
	protected []string // see Protect
	writeTime time.Duration
	taken     []captured
	written   int
	sent      int
}

// captured is a request that changed something.
type captured struct {
	r    *http.Request
	body []byte
}

// Fail breaks the next n requests, or all if n is below 0.
func (f *Front) Fail(fault Fault, n int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault, f.left = fault, n
	return true
}

// Protect refuses all further requests that would change something and have one of these texts.
func (f *Front) Protect(texts ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.protected = texts
}

// SlowWrites lets each further request that changes something take so long.
func (f *Front) SlowWrites(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writeTime = d
}

// Playing returns the fault that a provider has to play by itself, if it is one of those.
func (f *Front) Playing(fault Fault) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fault == fault && f.left != 0
}

// Hold delays the next request that would change something.
func (f *Front) Hold() *HeldRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.holds = &HeldRequest{Caught: make(chan struct{}), Arrived: make(chan int, 1), Release: make(chan struct{})}
	return f.holds
}

// Replay sends the requests that changed something again, except the newest, and returns how many there were.
func (f *Front) Replay() int {
	f.mu.Lock()
	taken := f.taken
	f.taken = nil
	f.mu.Unlock()
	for i, c := range taken {
		if i < len(taken)-1 {
			f.serve(c.r, c.body)
		}
	}
	return len(taken)
}

// Writes counts the requests that would change something.
func (f *Front) Writes() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.written
}

// Requests counts all requests.
func (f *Front) Requests() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sent
}

// serve passes a request to the handler.
func (f *Front) serve(r *http.Request, body []byte) *http.Response {
	r = r.Clone(context.Background())
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.RequestURI = r.URL.RequestURI()
	w := httptest.NewRecorder()
	f.Handler.ServeHTTP(w, r)
	if f.After != nil && f.Changes(r, body) {
		f.After()
	}
	return w.Result()
}

func (f *Front) front() *Front { return f }

// Watch sets After.
func (f *Front) Watch(look func()) { f.After = look }

// keepSilent waits until the sender gives up, or until MaxSilence has passed.
func (f *Front) keepSilent(ctx context.Context) error {
	if f.MaxSilence > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.MaxSilence)
		defer cancel()
	}
	<-ctx.Done()
	return ctx.Err()
}

// answer is the part of RoundTrip behind the network.
func (f *Front) answer(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		r.Body.Close()
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil && trace.GotConn != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	writes := f.Changes(r, body)
	f.mu.Lock()
	f.sent++
	fault := f.fault
	if f.left == 0 || !writes && (fault == FaultLost || fault == Fault502 || fault == FaultWrite403) {
		fault = NoFault
	} else if f.left > 0 && !slices.Contains([]Fault{FaultEmpty, FaultLoop, FaultStale, FaultPartial, FaultAlien}, fault) {
		f.left--
	}
	var held *HeldRequest
	var takes time.Duration
	if writes {
		takes = f.writeTime
		if slices.ContainsFunc(f.protected, func(text string) bool { return strings.Contains(r.URL.Path+string(body), text) }) {
			fault = Fault403
		}
		f.written++
		held, f.holds = f.holds, nil
		if held == nil {
			f.taken = append(f.taken, captured{r.Clone(context.Background()), body})
		}
	}
	f.mu.Unlock()
	time.Sleep(takes)
	if held != nil {
		close(held.Caught)
		go func() {
			select {
			case <-held.Release:
				held.Arrived <- f.serve(r, body).StatusCode
			case <-time.After(10 * time.Minute): // the test has failed and left it
			}
		}()
		fault = FaultSilent
	}
	switch fault {
	case FaultLost:
		f.serve(r, body)
		return nil, io.ErrUnexpectedEOF
	case FaultDropped:
		return nil, errors.New("connection reset by peer")
	case FaultSilent:
		return nil, f.keepSilent(r.Context())
	case FaultHTML:
		return Response(r, 200, "text/html", "<html><body>Welcome to our hotel</body></html>"), nil
	case FaultTruncated:
		a := f.serve(r, body)
		text, _ := io.ReadAll(a.Body)
		if len(text) < 2 {
			return nil, io.ErrUnexpectedEOF
		}
		return Response(r, a.StatusCode, a.Header.Get("Content-Type"), string(text[:len(text)/2])), nil
	case FaultJunk:
		return Response(r, 200, "application/json", `{"hello": ["world", 1, null]}`), nil
	case Fault401, Fault403, FaultWrite403, Fault404, Fault422, Fault500:
		code := map[Fault]int{Fault401: 401, Fault403: 403, FaultWrite403: 403, Fault404: 404, Fault422: 422, Fault500: 500}[fault]
		return f.refusal(r, code), nil
	case Fault429:
		a := Response(r, 429, "application/json", `{"message": "slow down"}`)
		a.Header.Set("Retry-After", "86400")
		return a, nil
	case Fault502:
		f.serve(r, body)
		return Response(r, 502, "text/html", "<html>Bad Gateway</html>"), nil
	case FaultRedirect:
		a := Response(r, 302, "text/plain", "")
		a.Header.Set("Location", "http://127.0.0.1:1/")
		return a, nil
	}
	a := f.serve(r, body)
	a.Request = r
	return a, nil
}

// refusalWords is the text in the errors of the front.
const refusalWords = "not from this network"

func (f *Front) refusal(r *http.Request, code int) *http.Response {
	if f.XMLError != "" {
		return Response(r, code, "text/xml", fmt.Sprintf(f.XMLError, refusalWords))
	}
	return Response(r, code, "application/json", `{"message": "`+refusalWords+`"}`)
}

// Response returns an answer of the front itself.
func Response(r *http.Request, code int, kind, body string) *http.Response {
	return &http.Response{
		Status: http.StatusText(code), StatusCode: code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{"Content-Type": {kind}}, Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)), Request: r,
	}
}
