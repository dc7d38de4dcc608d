package api

import (
	"context"
	"encoding/json"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.Offline()
	goleak.VerifyTestMain(m)
}

const (
	viewerToken   = "viewer-0123456789abcdef"
	operatorToken = "operator-0123456789abcdef"
	adminToken    = "admin-0123456789abcdef"
)

func tokens(t *testing.T) []auth.Token {
	t.Helper()
	var out []auth.Token
	for _, x := range []struct {
		name, secret string
		role         auth.Role
	}{{"eve", viewerToken, auth.RoleViewer}, {"ops", operatorToken, auth.RoleOperator}, {"root", adminToken, auth.RoleAdmin}} {
		k, err := auth.NewToken(x.name, x.role, x.secret)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, k)
	}
	return out
}

func options(t *testing.T, f *statustest.Log) Options {
	t.Helper()
	now := statustest.Start.Add(time.Minute)
	return Options{
		Source: f, Append: f.Append, Records: f.Records, Reports: func() []*rota.Report { return statustest.Reports(now) },
		Publishers: func() []status.PublisherStatus {
			name := rota.MustParseName("www.example.org")
			return []status.PublisherStatus{{Publisher: "cf", Type: "rfc2136", Zones: []status.PublishedZone{{
				Zone: rota.MustParseName("example.org"), State: "pending", Read: now,
				Records: []rota.RRset{{Name: name, Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.10", "192.0.2.11"}}},
			}}}}
		},
		Plan: func(context.Context, string) ([]Plan, error) { return nil, nil },
		NameServer: func() status.NameServer {
			return status.NameServer{Addresses: []string{"127.0.0.1:53"}, Zones: []rota.Name{"lb.example.org."}}
		},
		Cluster: func() status.ClusterStatus {
			return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams1", Raft: "leader", Leader: "ams1", Leading: true}, ClusterHealth: status.ClusterHealth{Healthy: true}}
		},
		ConfigDigest: func() string { return "0123456789abcdef" },
		Config:       func() iter.Seq[[]byte] { return slices.Values([][]byte{[]byte("version: 1\n")}) },
		Reload:       func(context.Context, bool) error { return nil },
		Registry:     prometheus.NewRegistry(),
		Admission:    auth.Admission{Tokens: tokens(t)},
		Version:      "v1.2.3",
		Now:          func() time.Time { return now },
	}
}

func server(t *testing.T, o Options) *Server {
	t.Helper()
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// optionsOf returns the options of the node of a cluster.
func optionsOf(x *statustest.Cluster) Options {
	o, s := options(x.T, x.Log), x.Sources
	o.Node, o.Now, o.Reports, o.Cluster, o.Publishers, o.NameServer = s.Node, s.Now, s.Reports, s.Cluster, s.Publishers, s.NameServer
	o.Proof, o.Agreement, o.Frozen, o.Answered = s.Proof, s.Agreement, s.Frozen, s.Answered
	return o
}

func serverOf(x *statustest.Cluster) *Server { return server(x.T, optionsOf(x)) }

// asUnix marks a request as one that came over the unix socket.
func asUnix(r *http.Request) *http.Request {
	return r.WithContext(auth.WithUnixPeer(r.Context(), 1000, true))
}

func call(s *Server, r *http.Request) *httptest.ResponseRecorder {
	if r.Host == "example.com" { // the default of httptest
		r.Host = "127.0.0.1:8080"
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}))
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return w
}

func get(s *Server, path string) *httptest.ResponseRecorder {
	return call(s, asUnix(httptest.NewRequest(http.MethodGet, path, nil)))
}

func post(s *Server, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	return call(s, asUnix(r))
}

func decode[T any](t *testing.T, w *httptest.ResponseRecorder) T {
	t.Helper()
	var out T
	if w.Code != http.StatusOK {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
		t.Fatalf("%v in %s", err, w.Body)
	}
	return out
}

// run starts a server and stops it at the end of the test.
func run(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func remove(s *Server, path string) *httptest.ResponseRecorder {
	return call(s, asUnix(httptest.NewRequest(http.MethodDelete, path, nil)))
}

// follower changes the options to those of a node that does not lead: it has only its own report.
func follower(o Options, leader string) Options {
	at := o.Now()
	o.Node = "ams"
	o.Reports = func() []*rota.Report { return statustest.Reports(at)[:1] }
	o.Cluster = func() status.ClusterStatus {
		return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: leader}}
	}
	return o
}
