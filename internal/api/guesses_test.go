package api

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/status/statustest"
)

const wrongToken = "wrong-0123456789abcdef"

// The limits as auth/guesses.go has them.
const (
	guessBurst, guessClients   = 10, 10
	guessEvery, guessDelay     = 6 * time.Second, 2 * time.Second
	guessLines, guessLineEvery = 20, 3 * time.Second
)

// tryToken sends a token to a route that everybody may use, and returns whether it was accepted and how long that took.
func tryToken(s *Server, secret, peer, forwarded string) (ok bool, took time.Duration) {
	began := time.Now()
	w := call(s, from(peer, browser("GET", "/api/v1/whoami", "", "Authorization", "Bearer "+secret, "X-Forwarded-For", forwarded)))
	return strings.Contains(w.Body.String(), `"role":"viewer"`), time.Since(began)
}

func TestWrongTokensAreSlowedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		o := options(t, statustest.Night(t))
		o.Now, o.Log = time.Now, slog.New(slog.NewTextHandler(&log, nil))
		s := server(t, o)
		try := func(secret, peer, forwarded string, want time.Duration) {
			t.Helper()
			if ok, took := tryToken(s, secret, peer, forwarded); ok != (secret == viewerToken) || took != want {
				t.Errorf("%s from %s for %q: accepted %v after %v, want %v", secret, peer, forwarded, ok, took, want)
			}
		}
		signIn := func(secret string) (bool, time.Duration) {
			began := time.Now()
			_, err := s.Auth.SignIn(httptest.NewRecorder(), from("[2001:db8::2]", browser("POST", "/login", "")), secret)
			return err == nil, time.Since(began)
		}
		for range guessBurst / 2 { // the API and the form count together, and so do the addresses of a /64
			try(viewerToken, "[2001:db8::1]", "", 0)
			try(wrongToken, "[2001:db8::1]", "", 0)
			signIn(wrongToken)
		}
		try(viewerToken, "[2001:db8:0:1::1]", "", 0)
		try(wrongToken, "[2001:db8::1]", "", guessDelay)
		if ok, took := signIn(viewerToken); !ok || took != guessDelay {
			t.Errorf("the right token of the same address: accepted %v after %v", ok, took)
		}
		time.Sleep(guessEvery)
		try(viewerToken, "[2001:db8::1]", "", 0)

		for range 3 * guessBurst * guessClients { // one client of a proxy slows no other down
			tryToken(s, wrongToken, "127.0.0.1", "203.0.113.9, 192.0.2.1")
		}
		try(viewerToken, "127.0.0.1", "192.0.2.2", 0)
		for i := range guessBurst * guessClients { // it does not help to claim ever new clients
			try(wrongToken, "198.51.100.1", fmt.Sprint("192.0.2.", i), 0)
		}
		try(wrongToken, "198.51.100.1", "192.0.2.200", guessDelay)
		time.Sleep(guessLineEvery)
		try(wrongToken, "198.51.100.2", "fe80::1%text", 0)

		for _, want := range []string{"from=2001:db8::1\n", "from=2001:db8::2\n", "from=192.0.2.1 via=127.0.0.1\n", "from=fe80::1 via=198.51.100.2 not_logged="} {
			if !strings.Contains(log.String(), `level=WARN msg="wrong token" `+want) {
				t.Errorf("the log has no line with %q", want)
			}
		}
		if strings.Contains(log.String(), wrongToken) {
			t.Error("the log has the token")
		}
	})
}

// Many senders do not fill the log, and one does not keep the others out of it.
func TestLogOfWrongTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		o := options(t, statustest.Night(t))
		o.Now, o.Log = time.Now, slog.New(slog.NewTextHandler(&log, nil))
		s := server(t, o)
		for range 100 {
			tryToken(s, wrongToken, "198.51.100.1", "")
		}
		log.Reset()
		for i := range 200 {
			tryToken(s, wrongToken, fmt.Sprint("192.0.2.", i), "")
		}
		if n := strings.Count(log.String(), "wrong token"); n < guessBurst || n > guessLines {
			t.Errorf("%d lines:\n%s", n, &log)
		}
	})
}

// Many requests at once do not make more guesses.
func TestGuessesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, statustest.Night(t))
		o.Now = time.Now
		s := server(t, o)
		for range guessBurst {
			tryToken(s, wrongToken, "192.0.2.1", "")
		}
		maxDelayed := maxConns.PerClient / 2
		var checked atomic.Int64
		var wg sync.WaitGroup
		for range 3 * maxDelayed {
			wg.Go(func() {
				if ok, _ := tryToken(s, viewerToken, "192.0.2.1", ""); ok {
					checked.Add(1)
				}
			})
		}
		wg.Wait()
		if got := int(checked.Load()); got != maxDelayed {
			t.Errorf("%d tokens were checked, want %d", got, maxDelayed)
		}
	})
}
