package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota/state"
)

// nodeOf answers like a node whose registrations last an hour.
type nodeOf struct {
	start time.Time
	fails int        // requests that fail first
	said  []string   // when and what
	notes [][]string // of the next replies
}

func (n *nodeOf) RoundTrip(r *http.Request) (*http.Response, error) {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	var req api.RegisterRequest
	if err := json.Unmarshal(b, &req); err != nil {
		return nil, err
	}
	n.said = append(n.said, fmt.Sprintf("%v %v", time.Since(n.start), req.Addresses))
	reply := func(status int, v any) (*http.Response, error) {
		b, err := json.Marshal(v)
		return &http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(b)), Request: r}, err
	}
	if n.fails--; n.fails >= 0 {
		return reply(http.StatusUnprocessableEntity, membership.RequestError{Kind: "no-leader", Text: "no leader"})
	}
	accepted := api.RegisterReply{Registered: state.Registered{Expires: time.Now().Add(time.Hour)}, Renew: 20 * time.Minute}
	if len(n.notes) > 0 {
		accepted.Notes, n.notes = n.notes[0], n.notes[1:]
	}
	return reply(http.StatusOK, accepted)
}

func TestAgentRegistrar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &nodeOf{start: time.Now(), fails: 2}
		a := &registrar{
			log: quiet, client: &http.Client{Transport: n}, nodes: func() []string { return []string{"192.0.2.1:3648"} }, host: "a-web-b",
			flags: direct.RegisterOptions{Addresses: []string{"13.37.0.1"}},
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- a.run(ctx) }()
		time.Sleep(45 * time.Minute)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		want := []string{"0s [13.37.0.1]", "2s [13.37.0.1]", "6s [13.37.0.1]", "20m6s [13.37.0.1]", "40m6s [13.37.0.1]"}
		if !slices.Equal(n.said, want) {
			t.Errorf("said %q, want %q", n.said, want)
		}
	})
}

func TestAgentLogsANoteOnlyWhenItIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &nodeOf{notes: [][]string{{"a"}, {"a"}, {"a", "b"}, nil, {"a"}}}
		var log bytes.Buffer
		a := &registrar{
			log: slog.New(slog.NewTextHandler(&log, nil)), client: &http.Client{Transport: n}, host: "web",
			nodes: func() []string { return []string{"192.0.2.1:3648"} },
			flags: direct.RegisterOptions{Addresses: []string{"13.37.0.1"}},
		}
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		if err := a.run(ctx); err != nil {
			t.Fatal(err)
		}
		got := regexp.MustCompile(`note=\w`).FindAllString(log.String(), -1)
		if want := []string{"note=a", "note=b", "note=a"}; !slices.Equal(got, want) {
			t.Errorf("logged %q, want %q", got, want)
		}
	})
}
