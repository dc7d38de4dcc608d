package api

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestSnapshots(t *testing.T) {
	c := &crew{saved: "state of three"}
	o := options(t, statustest.Night(t))
	o.Operator, o.Backups = c, c
	s := server(t, o)
	const path = "/api/v1/cluster/snapshot"
	if w := get(s, path); w.Code != 200 || w.Body.String() != c.saved || w.Header().Get("Content-Type") != octetStream {
		t.Errorf("saved %d %v %q", w.Code, w.Header(), w.Body)
	}
	if w := send(s, "POST", path+"?foreign=true", octetStream, c.saved); decode[RestoreReply](t, w).Event != 12 || c.taken != c.saved || !c.foreign {
		t.Errorf("restored %q, foreign %v", c.taken, c.foreign)
	}
	// Only a snapshot may be this large.
	large := strings.Repeat("x", 3<<20)
	if w := send(s, "POST", path, octetStream, large); w.Code != 200 || len(c.taken) != len(large) {
		t.Errorf("%d bytes of %d: %d %s", len(c.taken), len(large), w.Code, w.Body)
	}
	c.taken = ""
	for _, ct := range []string{"application/json", "text/plain", "multipart/form-data"} {
		if w := send(s, "POST", path, ct, "x"); w.Code != 415 || c.taken != "" {
			t.Errorf("%s: %d", ct, w.Code)
		}
	}
	r := httptest.NewRequest("POST", path, strings.NewReader("x"))
	r.Header.Set("Content-Type", octetStream)
	r.ContentLength = maxSnapshot + 1
	if w := call(s, asUnix(r)); w.Code != 413 || c.taken != "" {
		t.Errorf("too large: %d", w.Code)
	}
	if w := operatorProblem(&http.MaxBytesError{Limit: maxSnapshot}); !strings.Contains(w.Error(), "at most") {
		t.Errorf("too large in the end: %v", w)
	}
	// An incomplete snapshot must not look complete.
	c.err = errors.New("disk")
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("the answer ended with %v", p)
			}
		}()
		get(s, path)
	}()
	c.err = nil
	// Only one runs at a time. Afterwards the next can.
	s.admin.costly <- struct{}{}
	for _, p := range []string{"GET snapshot", "POST snapshot", "GET verify"} {
		method, at, _ := strings.Cut(p, " ")
		if w := send(s, method, "/api/v1/cluster/"+at, "", ""); w.Code != 503 || w.Header().Get("Retry-After") == "" {
			t.Errorf("%s while another runs: %d", p, w.Code)
		}
	}
	<-s.admin.costly
	if b, err := OpenAPI("v1", nil); err != nil || strings.Count(string(b), `"`+octetStream+`": {`) != 2 {
		t.Errorf("the document does not say that a snapshot is octets: %v", err)
	}
	if v := decode[ClusterVerification](t, get(s, "/api/v1/cluster/verify")); v.OK || len(v.Problems) != 1 || len(v.Members) != 1 {
		t.Errorf("verified %+v", v)
	}
}

// The upload of a snapshot may take any time as long as data arrives, unlike other requests. A client that sends
// nothing for too long is disconnected.
func TestSlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &crew{}
		o := options(t, statustest.Night(t))
		o.Operator, o.Backups = c, c
		s := server(t, o)
		srv := s.httpServer()
		client, conn := net.Pipe()
		done := make(chan error, 1)
		go func() { done <- srv.Serve(&onePipe{conn: conn, closed: make(chan struct{})}) }()
		answers := bufio.NewReader(client)
		upload := func(pause time.Duration) (int, error) {
			text := fmt.Sprintf("POST /api/v1/cluster/snapshot HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\nContent-Type: %s\r\nContent-Length: 10\r\n\r\n",
				adminToken, octetStream)
			_, err := io.WriteString(client, text)
			for i := 0; i < 10 && err == nil; i++ {
				time.Sleep(pause)
				_, err = io.WriteString(client, "x")
			}
			if err != nil {
				return 0, err
			}
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				return 0, err
			}
			_, err = io.Copy(io.Discard, resp.Body)
			return resp.StatusCode, err
		}
		if code, err := upload(pieceTimeout - time.Second); code != 200 || c.taken != "xxxxxxxxxx" {
			t.Errorf("slow: %d %v, read %q", code, err, c.taken)
		}
		go func() { _, _ = io.Copy(io.Discard, answers) }() // the answer may arrive before the end of the upload
		if _, err := upload(pieceTimeout + time.Second); err == nil {
			t.Error("a stalled upload was waited for")
		}
		_ = client.Close()
		_ = srv.Close()
		<-done
	})
}
