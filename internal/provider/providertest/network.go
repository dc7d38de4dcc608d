package providertest

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

// ServeTLS puts the front behind a server with TLS and HTTP/2. All further requests reach it with the transport that
// rota uses for real APIs. The network is in memory, so it works with virtual time.
func (f *Front) ServeTLS(t testing.TB) {
	t.Cleanup(func() {
		for f.running.Load() > 0 { // a slow write, whose sender has gone
			time.Sleep(10 * time.Millisecond)
		}
	})
	f.server = sim.NewWebServer(t, http.HandlerFunc(f.serveRemote))
	f.client = f.server.Transport(true)
}

// RoundTrip passes a request to the handler, or causes a fault.
func (f *Front) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.server == nil {
		return f.answer(r)
	}
	r = r.Clone(r.Context())
	r.Host, r.URL.Scheme, r.URL.Host = cmp.Or(r.Host, r.URL.Host), "https", sim.WebHost
	return f.client.RoundTrip(r)
}

func (f *Front) serveRemote(w http.ResponseWriter, r *http.Request) {
	f.running.Add(1)
	defer f.running.Add(-1)
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "https", r.Host
	answer := f.answer
	if f.newZoneID.Load() {
		answer = f.answerWithNewID
	}
	a, err := answer(r)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), a.Header)
	w.WriteHeader(a.StatusCode)
	_, _ = io.Copy(w, a.Body) // the client may have gone
}

// answerWithNewID answers as if the zone had been deleted and created again.
func (f *Front) answerWithNewID(r *http.Request) (*http.Response, error) {
	id := f.ZoneID + "7"
	switch {
	case strings.Contains(r.URL.Path+"/", "/"+id+"/"):
		r.URL.Path = strings.Replace(r.URL.Path, id, f.ZoneID, 1)
		return f.answer(r)
	case strings.Contains(r.URL.Path+"/", "/"+f.ZoneID+"/"):
		return f.refusal(r, http.StatusForbidden), nil
	}
	a, err := f.answer(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(a.Body)
	a.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(f.ZoneID), []byte(id))))
	return a, err
}
