package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var quiet = slog.New(slog.DiscardHandler)

// drainOf is an override of an endpoint of nodetest.OneService.
func drainOf(i int) state.Event {
	now := time.Now()
	return state.Event{Kind: state.EventOverride, At: now, Actor: "me", Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: rota.MustParseName("www.example.test"), Address: netip.MustParseAddr(fmt.Sprint("192.0.2.", i))},
		Action:   rota.ActionDrain, Author: "me", Reason: "a test", Set: now, Expires: now.Add(time.Hour),
	}}}
}

// clusterConfig is the configuration of a node with a free port and some accepted agents.
func clusterConfig(t *testing.T, name string) *config.Config {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return parsed(t, `node: {name: %s, data_dir: %q}
api: {listen: ""}
cluster: {election: raft, listen: %q}
vantage: {agents: {accept: [far, near]}}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}}
`, name, t.TempDir(), l.Addr())
}

// startNode runs a node until the test ends.
func startNode(t *testing.T, cfg *config.Config) *Node {
	t.Helper()
	n, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return n
}

// postAs gives a request to the node as if it came from a peer, and returns the text of a refusal.
func postAs(m *nodetest.Node, from link.Identity, path string, in any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	rw := httptest.NewRecorder()
	inside(m).own.Load().net.ServeHTTP(rw, httptest.NewRequestWithContext(link.WithPeer(m.Cluster.T.Context(), from), http.MethodPost, path, bytes.NewReader(body)))
	if rw.Code == http.StatusOK {
		return nil
	}
	var refusal membership.RequestError
	err = json.Unmarshal(rw.Body.Bytes(), &refusal)
	return errors.Join(errors.New(refusal.Text), err)
}

// awaitsVote reports whether a node that has joined may still ask for a vote.
func awaitsVote(m *nodetest.Node) bool {
	var stored map[string]any
	return lifecycle.ReadJSON(filepath.Join(m.Dir, nodetest.LinkDir, nodetest.JoinFile), &stored) != nil || stored["awaits_vote"] == true
}

// checkOwnFiles returns an error if a node has no valid certificate, or no CA.
func checkOwnFiles(files link.Files) error {
	_, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	_, caErr := link.LoadCA(files)
	return errors.Join(err, caErr)
}

func parsed(t *testing.T, format string, args ...any) *config.Config {
	t.Helper()
	c, err := config.Parse("rota.yaml", fmt.Appendf(nil, format, args...), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// newServingNode makes a node with a name server and a service of this many endpoints. It does not run yet.
func newServingNode(t *testing.T, count int) *Node {
	t.Helper()
	n, err := New(serviceOf(t, t.TempDir(), count), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.own.Load().raft.Close() })
	return n
}

func serviceOf(t *testing.T, dir string, count int) *config.Config {
	t.Helper()
	text := fmt.Sprintf(`node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services: {www.example.test: {endpoints: [`, dir)
	for i := range count {
		text += fmt.Sprintf("192.0.2.%d,", i+1)
	}
	c, err := config.Parse("rota.yaml", []byte(text+"]}}\n"), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// keepFile runs the keeper of the file until the test ends, for a node whose other parts do not run.
func keepFile(t *testing.T, n *Node) {
	var keeper sync.WaitGroup
	keeper.Go(func() {
		if err := n.file.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(keeper.Wait)
}

// awaitLeadership waits until the node leads and its configuration is in force.
func awaitLeadership(t *testing.T, n *Node) {
	t.Helper()
	keepFile(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.own.Load().lead(ctx) }()
	testhelp.Until(t, "the configuration is in force", func() bool { return n.current.Load().file.Standing == configfile.InForce })
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// allTrouble returns the trouble in the node's status.
func allTrouble(m *nodetest.Node) string {
	return strings.Join(inside(m).clusterStatus().Trouble, "\n")
}

func freeAddress(t *testing.T) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(peers.FreePort(t)))
}
