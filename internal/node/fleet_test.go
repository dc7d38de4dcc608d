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
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fleet is a cluster of nodes in this process. They use real ports on loopback addresses.
type fleet struct {
	t       testing.TB
	members []*member
	more    func(i int) string // more configuration for each node
}

// member is one node of a fleet. It stays the same over restarts.
type member struct {
	*Node
	fleet *fleet
	index int
	dir   string
	port  int
	stop  func() // nil: it is stopped
	cut   func() // closes its port, if a benchmark started it
}

var quiet = slog.New(slog.DiscardHandler)

// newFleet begins a cluster with this many nodes, and waits until all are vantages.
func newFleet(t testing.TB, size int, more func(i int) string) *fleet {
	t.Helper()
	testhelp.Long(t)
	f := &fleet{t: t, more: more}
	for range size {
		f.grow()
	}
	f.await("all nodes vote", func() bool { return len(f.members[0].raft.State().Spec().Vantages) >= size })
	return f
}

// add makes a node and does not start it.
func (f *fleet) add() *member {
	dir, err := os.MkdirTemp("", "rota") // t.TempDir is too long for the path of a unix socket
	if err != nil {
		f.t.Fatal(err)
	}
	m := &member{fleet: f, index: len(f.members), dir: dir, port: peers.FreePort(f.t)}
	f.t.Cleanup(func() {
		m.end()
		_ = os.RemoveAll(dir)
	})
	f.members = append(f.members, m)
	return m
}

// grow adds a node. The first begins the cluster, the others join with a token.
func (f *fleet) grow() *member {
	f.t.Helper()
	m := f.add()
	if m.index == 0 {
		if begun, err := membership.Bootstrap(f.t.Context(), m.config(), quiet); err != nil || !begun {
			f.t.Fatal(begun, err)
		}
	} else {
		token, err := f.members[0].members.Token(f.t.Context(), api.TokenRequest{Role: "node", Author: "test"})
		if err != nil {
			f.t.Fatal(err)
		}
		if _, joined, err := membership.Join(f.t.Context(), m.config(), token.Token, false); err != nil || !joined {
			f.t.Fatal(joined, err)
		}
	}
	m.start()
	f.await(m.name+" has a vote", func() bool { return m.raft.Status().Voter && len(m.raft.State().ServiceList().Services()) > 0 })
	return m
}

func (m *member) config() *config.Config {
	m.fleet.t.Helper()
	text := fmt.Sprintf("node: {name: n%d, site: s%d, data_dir: %q}\n%s", m.index, m.index, m.dir, m.fleet.more(m.index))
	if !strings.Contains(text, "api:") {
		text += "\napi: {listen: \"\"}\n"
	}
	if !strings.Contains(text, "cluster:") {
		text += fmt.Sprintf("\ncluster: {election: raft, listen: \"127.0.0.1:%d\"}\n", m.port)
	}
	if !strings.Contains(text, "publish: {") {
		text += "\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net]}}}\n"
	}
	c, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{}))
	if err != nil {
		m.fleet.t.Fatal(err)
	}
	return c
}

func (m *member) start() {
	m.fleet.t.Helper()
	n, err := New(m.config(), quiet)
	if err != nil {
		m.fleet.t.Fatal(err)
	}
	n.Load = func() (*config.Config, error) { return m.config(), nil }
	m.Node = n
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	m.stop = func() {
		cancel()
		if err := <-done; err != nil {
			m.fleet.t.Error(err)
		}
	}
}

func (m *member) end() {
	if m.stop != nil {
		m.stop()
		m.stop = nil
	}
}

// await waits until ok is true, for long enough for elections and probes.
func (f *fleet) await(what string, ok func() bool) {
	f.t.Helper()
	for end := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			f.t.Fatalf("in vain: %s", what)
		}
	}
}

// leader waits until all nodes know the same leader, and returns it.
func (f *fleet) leader() *member {
	f.t.Helper()
	var leader *member
	f.await("all follow one leader", func() bool {
		leader = nil
		for _, m := range f.members {
			if m.stop != nil && m.leadingTerm.Load() != 0 {
				leader = m
			}
		}
		return leader != nil && !slices.ContainsFunc(f.members, func(m *member) bool {
			l, ok := cluster.Member{}, true
			if m.stop != nil {
				l, ok = m.raft.Leader()
			}
			return m.stop != nil && (!ok || l.Name != leader.name)
		})
	})
	return leader
}

// follower returns a running node that does not lead.
func (f *fleet) follower() *member {
	leader := f.leader()
	i := slices.IndexFunc(f.members, func(m *member) bool { return m.stop != nil && m != leader })
	return f.members[i]
}

func vantagesIn(n *Node) string {
	var out []string
	for _, v := range n.raft.State().Spec().Vantages {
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
func dialerAs(t *testing.T, o link.CredentialOptions) *link.Dialer {
	t.Helper()
	creds, err := link.LoadCredentials(o)
	if err != nil {
		t.Fatal(err)
	}
	d, err := link.NewDialer(link.DialerOptions{Credentials: creds})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// rawCall sends a request to a node with these credentials.
func rawCall(t *testing.T, files link.Files, m *member, method, path string, header http.Header, body []byte) (int, string) {
	t.Helper()
	d := dialerAs(t, link.CredentialOptions{Files: files})
	ended, end := context.WithCancel(context.Background())
	end()
	defer func() { _ = d.Run(ended) }()
	req, err := http.NewRequestWithContext(t.Context(), method, fmt.Sprintf("https://127.0.0.1:%d%s", m.port, path), bytes.NewReader(body))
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
func issueCertificate(t *testing.T, m *member, role link.Role, id, name string) link.Files {
	t.Helper()
	var ca *link.CA
	testhelp.Until(t, "the node has the CA's key", func() bool {
		var err error
		ca, err = link.LoadCA(m.net.Files)
		return err == nil
	})
	files := link.FilesIn(t.TempDir())
	if err := ca.Issue(files, link.Identity{Cluster: m.net.Credentials.Identity().Cluster, Role: role, ID: id, Name: name}); err != nil {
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

// startFirstNode begins a cluster with one node.
func startFirstNode(t *testing.T) *Node {
	t.Helper()
	cfg := clusterConfig(t, "a")
	if made, err := membership.Bootstrap(t.Context(), cfg, slog.New(slog.DiscardHandler)); err != nil || !made {
		t.Fatal(made, err)
	}
	n := startNode(t, cfg)
	testhelp.Until(t, "it leads, and knows itself and the agents", func() bool {
		st := n.raft.State()
		return n.leadingTerm.Load() != 0 && len(st.Members().Nodes()) == 1 && len(st.Spec().Vantages) == 3
	})
	return n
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

// joinNode joins a node with a token and does not start it.
func joinNode(t *testing.T, first *Node, name string) *config.Config {
	t.Helper()
	token, err := first.members.Token(t.Context(), api.TokenRequest{Role: "node"})
	if err != nil {
		t.Fatal(err)
	}
	cfg := clusterConfig(t, name)
	if _, joined, err := membership.Join(t.Context(), cfg, token.Token, false); err != nil || !joined {
		t.Fatal(joined, err)
	}
	return cfg
}

// postAs gives a request to the node as if it came from a peer, and returns the text of a refusal.
func (m *member) postAs(from link.Identity, path string, in any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	rw := httptest.NewRecorder()
	m.net.ServeHTTP(rw, httptest.NewRequestWithContext(link.WithPeer(m.fleet.t.Context(), from), http.MethodPost, path, bytes.NewReader(body)))
	if rw.Code == http.StatusOK {
		return nil
	}
	var refusal membership.RequestError
	err = json.Unmarshal(rw.Body.Bytes(), &refusal)
	return errors.Join(errors.New(refusal.Text), err)
}

// awaitsVote reports whether a node that has joined may still ask for a vote.
func (m *member) awaitsVote() bool {
	var stored map[string]any
	return lifecycle.ReadJSON(filepath.Join(m.dir, linkDir, joinFile), &stored) != nil || stored["awaits_vote"] == true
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
