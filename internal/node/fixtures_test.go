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

func vantagesIn(m *nodetest.Node) string {
	var out []string
	for _, v := range m.State().Spec().Vantages {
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
		ca, err = link.LoadCA(membership.CertificateFiles(m.Dir))
		return err == nil
	})
	files := link.FilesIn(t.TempDir())
	if err := ca.Issue(files, link.Identity{Cluster: ca.Cluster(), Role: role, ID: id, Name: name}); err != nil {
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

// endpointsOf counts the endpoints in the state.
func endpointsOf(st *state.State) int {
	count := 0
	for _, s := range st.ServiceList().Services() {
		count += len(s.Endpoints)
	}
	return count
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

// twoAgents is the part of a configuration that accepts the agents berlin and rome.
const twoAgents = "vantage: {agents: {accept: [berlin, {name: rome, site: south}]}}\n"

// settleTime is long enough for all events that follow from a start or an edit. Only tests in virtual time wait for it.
const settleTime = 20 * time.Second

// beginThree begins a cluster of three nodes with twoAgents and oneService.
func beginThree(c *nodetest.Cluster) {
	c.T.Helper()
	c.Begin(3, func(int) string { return twoAgents + oneService })
}

// transferTo makes a follower the leader.
func transferTo(c *nodetest.Cluster, m *nodetest.Node) {
	c.T.Helper()
	c.AwaitLeader()
	c.Transfer(m.Name)
	c.AwaitLeaderThat(m.Name+" leads", func(leader *nodetest.Node) bool { return leader == m })
}

// withEndpoints is the configuration of beginThree with another number of endpoints.
func withEndpoints(count int) string {
	var list []string
	for i := range count {
		list = append(list, fmt.Sprintf("192.0.2.%d", i+1))
	}
	return twoAgents + fmt.Sprintf("services: {www.example.test: {endpoints: [%s]}}\n", strings.Join(list, ", "))
}

// writeAndReload edits the file of one node and reloads it.
func writeAndReload(m *nodetest.Node, text string) {
	m.Cluster.T.Helper()
	m.SetText(text)
	m.Cluster.Must(m.Reload())
}

// expectEndpoints checks what is in force on all nodes, after each had the time to put its own file in force.
func expectEndpoints(c *nodetest.Cluster, want int) {
	c.T.Helper()
	time.Sleep(settleTime)
	for _, m := range c.Nodes {
		if got := endpointsOf(m.State()); got != want {
			c.T.Fatalf("%s has %d endpoints, want %d", m.Name, got, want)
		}
	}
}

// allTrouble returns the trouble in the node's status.
func allTrouble(m *nodetest.Node) string {
	return strings.Join(inside(m).clusterStatus().Trouble, "\n")
}

func freeAddress(t *testing.T) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(peers.FreePort(t)))
}
