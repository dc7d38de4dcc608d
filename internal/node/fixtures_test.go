package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var quiet = slog.New(slog.DiscardHandler)

func vantagesIn(n *Node) string {
	var out []string
	for _, v := range n.State().Spec().Vantages {
		s := v.Name + "@" + v.Site
		if v.Agent {
			s += "!"
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

const oneService = "services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}}\n"

// dialerAs connects to nodes with these credentials.
func dialerAs(c *nodetest.Cluster, t *testing.T, o link.CredentialOptions) *link.Dialer {
	t.Helper()
	creds, err := link.LoadCredentials(o)
	if err != nil {
		t.Fatal(err)
	}
	d, err := link.NewDialer(link.DialerOptions{Credentials: creds, Network: c.Network()})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// rawCall sends a request to a node with these credentials.
func rawCall(t *testing.T, files link.Files, m *nodetest.Node, method, path string, header http.Header, body []byte) (int, string) {
	t.Helper()
	d := dialerAs(m.Cluster, t, link.CredentialOptions{Files: files})
	ended, end := context.WithCancel(context.Background())
	end()
	defer func() { _ = d.Run(ended) }()
	req, err := http.NewRequestWithContext(t.Context(), method, fmt.Sprintf("https://127.0.0.1:%d%s", m.Port, path), bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for k, v := range header {
		req.Header[k] = v
	}
	resp, err := d.Client().Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b)
}

// issueCertificate makes a certificate with the CA of a node.
func issueCertificate(t *testing.T, m *nodetest.Node, role link.Role, id, name string) link.Files {
	t.Helper()
	var ca *link.CA
	testhelp.Until(t, "the node has the CA's key", func() bool {
		var err error
		ca, err = link.LoadCA(inside(m).own.Load().net.Files)
		return err == nil
	})
	files := link.FilesIn(t.TempDir())
	if err := ca.Issue(files, link.Identity{Cluster: inside(m).own.Load().net.Credentials.Identity().Cluster, Role: role, ID: id, Name: name}); err != nil {
		t.Fatal(err)
	}
	return files
}

// drainOf is an override of an endpoint of oneService.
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

// startFirstNode begins a cluster with one node, which accepts the agents far and near.
func startFirstNode(c *nodetest.Cluster) *nodetest.Node {
	c.T.Helper()
	c.Begin(1, func(int) string { return "vantage: {agents: {accept: [far, near]}}\n" + oneService })
	m := c.AwaitLeader()
	c.Await("it knows itself and the agents", func() bool { return len(m.State().Members().Nodes()) == 1 && len(m.State().Spec().Vantages) == 3 })
	return m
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
	return lifecycle.ReadJSON(filepath.Join(m.Dir, linkDir, joinFile), &stored) != nil || stored["awaits_vote"] == true
}

// Names that nodes of all versions use, on the cluster port and on disk.
const (
	appendPath         = "/v1/append"
	commandPath        = "/v1/cluster"
	joinPath           = "/v1/join"
	nodePath           = "/v1/node"
	apiCertificatePath = "/v1/api-certificate"
	caKeyPath          = "/v1/authority/key"
	tokenPath          = "/v1/token"
	linkDir            = "link"
	joinFile           = "join.json"
)

// checkOwnFiles returns an error if a node has no valid certificate, or no CA.
func checkOwnFiles(files link.Files) error {
	_, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	_, caErr := link.LoadCA(files)
	return errors.Join(err, caErr)
}
