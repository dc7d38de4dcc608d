package agent

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/logging"
)

var quiet = slog.New(slog.DiscardHandler)

// agentCluster is a cluster as an agent sees it: nodes with a port each, and one list of tokens.
type agentCluster struct {
	ca     *link.CA
	tokens *link.Tokens
	posts  []*agentNode

	mu      sync.Mutex // guards the fields below
	targets []rota.Target
	changed chan struct{}
	banned  error
	heard   map[string][]*rota.Report // by agent
	sites   map[string]string
	stale   int // reports that were refused because of old targets
	unpack  map[string]*reportwire.Unpacker
}

// agentNode is one of its nodes.
type agentNode struct {
	addr string
	stop func()
	heard,
	renewals atomic.Int64
}

func newStation(t *testing.T, targets ...rota.Target) *agentCluster {
	t.Helper()
	ca, err := link.NewCA("c1")
	if err != nil {
		t.Fatal(err)
	}
	return &agentCluster{
		ca: ca, tokens: link.NewTokens("c1", &link.FileTokens{Path: filepath.Join(t.TempDir(), "tokens.json")}),
		targets: targets, changed: make(chan struct{}), heard: map[string][]*rota.Report{}, sites: map[string]string{}, unpack: map[string]*reportwire.Unpacker{},
	}
}

// node starts a node.
func (s *agentCluster) node(t *testing.T) *agentNode {
	t.Helper()
	p := &agentNode{}
	name := fmt.Sprintf("n%d", len(s.posts)+1)
	files := link.FilesIn(t.TempDir())
	if err := s.ca.Issue(files, link.Identity{Cluster: "c1", Role: link.Node, ID: name, Name: name}); err != nil {
		t.Fatal(err)
	}
	creds, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	if err != nil {
		t.Fatal(err)
	}
	quiet := slog.New(slog.DiscardHandler)
	reports, err := agent.NewServer(agent.ServerOptions{
		Identify: func(r *http.Request) (string, error) {
			who, ok := link.PeerOf(r.Context())
			if !ok || who.Role != link.Agent {
				return who.Name, errors.New("agents only")
			}
			return who.Name, nil
		},
		Targets: func() []rota.Target { s.mu.Lock(); defer s.mu.Unlock(); return s.targets },
		Changed: func() <-chan struct{} { s.mu.Lock(); defer s.mu.Unlock(); return s.changed },
		Leader:  func() string { return "n1/1" },
		Nodes:   s.addresses,
		Report: func(_ context.Context, name, site, _ string, body []byte) error {
			p.heard.Add(1)
			return s.take(name, site, body)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	join := &link.JoinServer{Tokens: s.tokens, CA: func() (*link.CA, error) { return s.ca, nil }, Members: func() []link.Member {
		var out []link.Member
		for i, a := range s.addresses() {
			out = append(out, link.Member{ID: fmt.Sprintf("n%d", i+1), Address: a})
		}
		return out
	}}
	renew := link.RenewHandler(func() (*link.CA, error) { return s.ca, nil }, quiet)
	mux := http.NewServeMux()
	mux.Handle(agent.TargetsPath, reports)
	mux.Handle(agent.ReportPath, reports)
	mux.Handle(membership.RenewPath, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.renewals.Add(1); renew.ServeHTTP(w, r) }))
	port, err := link.NewPort(link.PortOptions{
		DialerOptions: link.DialerOptions{Credentials: creds, Log: quiet, Allowed: func(link.Identity) error { s.mu.Lock(); defer s.mu.Unlock(); return s.banned }},
		Listen:        "127.0.0.1:0", Peer: mux, Join: join.Handler(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := port.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.addr = port.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- port.Run(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(p.stop)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.posts = append(s.posts, p)
	return p
}

func (s *agentCluster) addresses() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for _, p := range s.posts {
		out = append(out, p.addr)
	}
	return out
}

// take handles a report as a leader does.
func (s *agentCluster) take(name, site string, body []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unpack[name] == nil {
		s.unpack[name] = &reportwire.Unpacker{}
	}
	r, err := s.unpack[name].Unpack(reportwire.TableOf(s.targets), body, time.Now())
	if err != nil {
		s.stale++
		if errors.Is(err, reportwire.ErrTable) {
			return &agent.Refusal{Status: http.StatusConflict, Code: agent.RefusedOtherTargets, Text: err.Error()}
		}
		return &agent.Refusal{Status: http.StatusBadRequest, Text: err.Error()}
	}
	if r.Vantage != name {
		return &agent.Refusal{Status: http.StatusForbidden, Text: cluster.ErrWrongVantage.Error()}
	}
	s.heard[name], s.sites[name] = append(s.heard[name], r), site
	return nil
}

// last returns the statuses in an agent's last report, and how many reports it sent.
func (s *agentCluster) last(name string) (statuses string, count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rs := s.heard[name]
	if len(rs) == 0 {
		return "", 0
	}
	var out []string
	for _, o := range rs[len(rs)-1].Opinions {
		out = append(out, o.Status.String())
	}
	return strings.Join(out, " "), len(rs)
}

// set changes the targets without telling the agents.
func (s *agentCluster) set(ts ...rota.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.targets = ts
}

func (s *agentCluster) token(t *testing.T, role link.Role) link.Token {
	t.Helper()
	k, err := s.tokens.Issue(t.Context(), link.TokenRequest{Role: role, Addresses: s.addresses(), Pin: s.ca.Pin()})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// startAgent runs an agent until stop is called, which returns its error. The error is in the log, too.
func startAgent(t *testing.T, o Options) (log *testhelp.Buffer, ended <-chan struct{}, stop func() error) {
	t.Helper()
	log = &testhelp.Buffer{}
	logger, output, err := logging.New(slog.LevelInfo, "json", "", log)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err = Run(ctx, o, logger, output); err != nil {
			fmt.Fprintln(log, err)
		}
	}()
	stop = func() error { cancel(); <-done; return err }
	t.Cleanup(func() { _ = stop() })
	return log, done, stop
}

// testEndpoint is an endpoint that is probed twice a second.
func testEndpoint(t *testing.T) (ok *atomic.Bool, target rota.Target) {
	t.Helper()
	ok = &atomic.Bool{}
	ok.Store(true)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !ok.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(srv.Close)
	return ok, targetProbedOften(netip.MustParseAddrPort(srv.Listener.Addr().String()))
}

func targetProbedOften(at netip.AddrPort) rota.Target {
	return rota.NewTarget(at.Addr(), rota.Check{Name: "web", Kind: rota.KindHTTP, Port: at.Port(), Path: "/", Timing: rota.Timing{
		Interval: 500 * time.Millisecond, FastInterval: 100 * time.Millisecond, Timeout: 5 * time.Second, Fall: 1, Rise: 1, OK: 1,
	}})
}

func TestAgentJoinsAndReports(t *testing.T) {
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, before) })
	ok, target := testEndpoint(t)
	s := newStation(t, target)
	first := s.node(t)
	token := s.token(t, link.Agent)
	dir := filepath.Join(t.TempDir(), "agent")
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token.Reveal()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	says := func(want string) func() bool {
		return func() bool { got, _ := s.last("edge"); return got == want }
	}
	log, _, stop := startAgent(t, Options{DataDir: dir, Name: "edge", Site: "ams", Join: "@" + file})
	testhelp.Until(t, "up", says("up"))
	second := s.node(t)
	ok.Store(false)
	testhelp.Until(t, "down", says("down"))
	if s.sites["edge"] != "ams" {
		t.Errorf("the site is %q", s.sites["edge"])
	}
	// The agent does not know the new targets: the leader refuses its report, and accepts the next one.
	next := []rota.Target{target, targetProbedOften(netip.MustParseAddrPort("127.0.0.1:9"))}
	slices.SortFunc(next, func(a, b rota.Target) int { return strings.Compare(string(a.ID), string(b.ID)) })
	s.set(next...)
	ok.Store(true)
	testhelp.Until(t, "both targets", func() bool {
		got, _ := s.last("edge")
		return strings.Contains(got, "up") && strings.Contains(got, "down")
	})
	s.mu.Lock()
	if s.stale == 0 || s.stale > 3 {
		t.Errorf("%d reports spoke of other targets", s.stale)
	}
	s.mu.Unlock()
	// Another agent with the same token, another cluster, another name.
	for _, c := range []struct {
		want string
		o    Options
	}{
		{"has been used", Options{Join: token.Reveal(), DataDir: t.TempDir(), Name: "other"}},
		{"is for a node", Options{Join: s.token(t, link.Node).Reveal(), DataDir: t.TempDir()}},
		{"--name is other: remove --name, or remove " + filepath.Join(dir, "link"), Options{DataDir: dir, Name: "other"}},
		{"no certificate in", Options{DataDir: t.TempDir()}},
	} {
		log, ended, stop := startAgent(t, c.o)
		<-ended
		if err := stop(); err == nil || !strings.Contains(log.String(), c.want) {
			t.Errorf("%v: %s, want %q", err, log, c.want)
		}
	}
	// When its node dies, the agent uses the next one. It knows that one only from the first.
	if second.heard.Load() != 0 {
		t.Error("the second node heard something before")
	}
	first.stop()
	ok.Store(false)
	testhelp.Until(t, "a report at the second node", func() bool { return second.heard.Load() > 0 && says("down down")() })
	if err := stop(); err != nil {
		t.Errorf("it ended with %v: %s", err, log)
	}
	if strings.Contains(log.String(), token.Reveal()) {
		t.Error("the token is in the log")
	}
	var kept []string
	if b, err := os.ReadFile(filepath.Join(dir, "upstreams.json")); err != nil || json.Unmarshal(b, &kept) != nil || len(kept) != 2 {
		t.Errorf("kept %q, %v", b, err)
	}
	// A second start needs no token, and ignores one.
	_, had := s.last("edge")
	log, _, stop = startAgent(t, Options{Join: "rota1.spent", DataDir: dir})
	testhelp.Until(t, "reports after the restart", func() bool { _, n := s.last("edge"); return n > had })
	if !strings.Contains(log.String(), "the join token is not used") {
		t.Errorf("not a word of the token: %s", log)
	}
	stop()
	second.stop()
}

// A node renews the agent's certificate. An agent that was removed logs what to do, and keeps trying.
func TestAgentRenewsAndIsRemoved(t *testing.T) {
	_, target := testEndpoint(t)
	s := newStation(t, target)
	n := s.node(t)
	dir := t.TempDir()
	log, _, _ := startAgent(t, Options{Join: s.token(t, link.Agent).Reveal(), DataDir: dir, Name: "edge"})
	testhelp.Until(t, "reports", func() bool { _, count := s.last("edge"); return count > 0 })
	nodes := &nodeList{addresses: []string{"127.0.0.1:1", n.addr}}
	creds, err := link.LoadCredentials(link.CredentialOptions{Files: link.FilesIn(filepath.Join(dir, "link"))})
	if err != nil {
		t.Fatal(err)
	}
	d, err := link.NewDialer(link.DialerOptions{Credentials: creds})
	if err != nil {
		t.Fatal(err)
	}
	renewed, err := link.LoadCredentials(link.CredentialOptions{Files: link.FilesIn(filepath.Join(dir, "link")), Renew: func(ctx context.Context, csr []byte) (link.Grant, error) {
		return nodes.renew(ctx, d.Client(), csr)
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := renewed.Renew(t.Context()); err != nil || n.renewals.Load() != 1 {
		t.Errorf("%d renewals, %v", n.renewals.Load(), err)
	}
	d.Client().CloseIdleConnections()
	s.mu.Lock()
	s.banned = errors.New("agent edge was removed")
	s.mu.Unlock()
	n.stop() // closes the connections
	again := s.node(t)
	if err := os.WriteFile(filepath.Join(dir, "upstreams.json"), []byte(`["`+again.addr+`"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	log, _, stop := startAgent(t, Options{DataDir: dir})
	testhelp.Until(t, "a word on what to do", func() bool {
		return strings.Contains(log.String(), "agent edge was removed") && strings.Contains(log.String(), "remove "+filepath.Join(dir, "link")+" and start the agent with a new join token")
	})
	if err := stop(); err != nil {
		t.Errorf("it ended with %v: %s", err, log)
	}
}

// An agent sends nothing to a node without the CA of the token, and nodes refuse certificates of another CA.
func TestAgentWrongCA(t *testing.T) {
	s, other := newStation(t), newStation(t)
	s.node(t)
	other.node(t)
	wrong, err := s.tokens.Issue(t.Context(), link.TokenRequest{Role: link.Agent, Addresses: other.addresses(), Pin: s.ca.Pin()})
	if err != nil {
		t.Fatal(err)
	}
	log, ended, _ := startAgent(t, Options{Join: wrong.Reveal(), DataDir: t.TempDir(), Name: "edge"})
	<-ended
	if !strings.Contains(log.String(), "has another CA than the join token") {
		t.Errorf("it said %s", log)
	}
	f := link.FilesIn(t.TempDir())
	if err := s.ca.Issue(f, link.Identity{Cluster: "c1", Role: link.Agent, ID: "edge", Name: "edge"}); err != nil {
		t.Fatal(err)
	}
	log, _, stop := startAgent(t, Options{Files: agent.TLSFiles{Cert: f.Cert, Key: f.Key, CA: f.CA}, Upstreams: other.addresses()[:1]})
	testhelp.Until(t, "why the node is not trusted", func() bool {
		return strings.Contains(log.String(), "if the cluster's CA was replaced while this agent was stopped, create a new certificate: ") &&
			strings.Contains(log.String(), "of a CA that is not trusted here")
	})
	if err := stop(); err != nil {
		t.Errorf("it ended with %v", err)
	}
	// An agent cannot use the certificate of a node.
	if err := s.ca.Issue(f, link.Identity{Cluster: "c1", Role: link.Node, ID: "n9", Name: "n9"}); err != nil {
		t.Fatal(err)
	}
	log, ended, _ = startAgent(t, Options{Files: agent.TLSFiles{Cert: f.Cert, Key: f.Key, CA: f.CA}, Upstreams: s.addresses()[:1]})
	<-ended
	if !strings.Contains(log.String(), "cannot run as an agent") {
		t.Errorf("it said %s", log)
	}
}

func TestAgentNodes(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "upstreams.json")
	for text, want := range map[string]string{"": "unexpected end", "{}": "cannot unmarshal", "[]": "want a list", `["a"]`: "want a list", `["a:1"]`: ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := (&nodeList{path: path}).load()
		if (err == nil) != (want == "") || err != nil && !(strings.Contains(err.Error(), want) && strings.Contains(err.Error(), "--upstream")) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if err := os.WriteFile(path, []byte(`["a:1"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	n := &nodeList{path: path, log: slog.New(slog.DiscardHandler), upstream: func(a string) agent.Upstream { return &agent.HTTPUpstream{Base: a} }}
	if err := n.load(); err != nil {
		t.Fatal(err)
	}
	n.learn([]string{"c:1", "b:1", "c:1"})
	n.learn([]string{"b:1", "/:1"}) // no valid address
	if got := fmt.Sprint(n.upstreams()); got != "[b:1 c:1]" && got != "[c:1 b:1]" {
		t.Errorf("it knows %s", got)
	}
	before := &n.upstreams()[0]
	n.learn([]string{"c:1", "b:1"})
	if before != &n.upstreams()[0] {
		t.Error("the same nodes in another order are others")
	}
	if b, _ := os.ReadFile(path); string(b) != "[\"b:1\",\"c:1\"]\n" {
		t.Errorf("kept %s", b)
	}
	byHand := &nodeList{path: path, fixed: true}
	byHand.learn([]string{"d:1"})
	if byHand.addresses != nil {
		t.Error("nodes given by hand were replaced")
	}
}

// With --healthd the agent does the work of a healthagent, and notifies systemd.
func TestAgentFeedsHealthd(t *testing.T) {
	_, target := testEndpoint(t)
	cert, files := selfSigned(t, "edge")
	var posted atomic.Pointer[string]
	healthd := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.TLS.PeerCertificates[0].Subject.CommonName != r.Header.Get("X-Agent-Name"):
			w.WriteHeader(http.StatusForbidden)
		case r.Method == http.MethodGet:
			fmt.Fprintf(w, `["tcp://%s"]`, netip.AddrPortFrom(target.Address, target.Check.Port))
		default:
			b, _ := io.ReadAll(r.Body)
			s := string(b)
			posted.Store(&s)
		}
	}))
	healthd.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}
	healthd.StartTLS()
	defer healthd.Close()
	socket := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	log, _, stop := startAgent(t, Options{Healthds: []string{healthd.URL}, Files: agent.TLSFiles{Cert: files[0], Key: files[1], CA: files[0]}})
	testhelp.Until(t, "a status", func() bool { s := posted.Load(); return s != nil && strings.Contains(*s, `"Healthy":true`) })
	if err := stop(); err != nil {
		t.Errorf("it ended with %v: %s", err, log)
	}
	for _, want := range []string{"READY=1", "STOPPING=1"} {
		b := make([]byte, 100)
		_ = systemd.SetReadDeadline(time.Now().Add(time.Minute))
		n, err := systemd.Read(b)
		if err != nil || string(b[:n]) != want {
			t.Errorf("systemd heard %q, want %s: %v", b[:n], want, err)
		}
	}
}

// selfSigned makes a self-signed certificate, and writes it and its key.
func selfSigned(t *testing.T, name string) (tls.Certificate, [2]string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	x := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, x, x, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := [2]string{filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key")}
	for i, b := range []*pem.Block{{Type: "CERTIFICATE", Bytes: der}, {Type: "PRIVATE KEY", Bytes: secret}} {
		if err := os.WriteFile(files[i], pem.EncodeToMemory(b), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, files
}

// Agents begin with different nodes, unless the order is configured.
func TestAgentsBeginAnywhere(t *testing.T) {
	given := []string{"192.0.2.1:1", "192.0.2.2:1", "192.0.2.3:1"}
	first := map[string]int{}
	for i := range 300 {
		n := &nodeList{fixed: i%3 == 0, upstream: func(a string) agent.Upstream { return &agent.HTTPUpstream{Base: a} }}
		n.replace(given)
		all := n.upstreams()
		var got []string
		for _, u := range all {
			got = append(got, u.String())
		}
		if n.fixed && !slices.Equal(got, given) || !slices.Equal(slices.Sorted(slices.Values(got)), given) {
			t.Fatal(got)
		}
		if !n.fixed {
			first[got[0]]++
		}
	}
	if len(first) != len(given) {
		t.Errorf("they begin with %v", first)
	}
}

// The report of an agent says why it abstains. A change wakes who waits for it, and afterwards the agent counts again.
func TestAgentAbstains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := 0
		d := newSelfCheckedProber(probe.New(probe.Options{Vantage: "far"}), quiet, func() { first++ })
		d.selfCheck.Clocks = func() clock.WallClock { return clock.WallClock{} }
		d.Set([]rota.Target{{ID: "x", Check: &rota.Check{Timing: rota.Timing{Interval: 20 * time.Second, Timeout: time.Second}}}})
		time.Sleep(time.Second)
		if r := d.Report(); r.Abstain != "" || r.Vantage != "far" || first != 1 {
			t.Errorf("%+v", r)
		}
		time.Sleep(time.Hour) // the process is stopped
		if r := d.Report(); !strings.Contains(r.Abstain, "did not run for 59m59.5s") {
			t.Errorf("its first report after the stop: %+v", r)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- d.run(ctx) }()
		synctest.Wait()
		for _, want := range []bool{true, false} {
			if r := d.Report(); (r.Abstain != "") != want {
				t.Errorf("it abstains for %q", r.Abstain)
			}
			if want {
				<-d.Changed()
			}
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestAgentNeeds(t *testing.T) {
	if !slices.Contains((Options{ExecDir: "/x"}).needs().Programs, "--exec-dir") {
		t.Error("an agent with --exec-dir runs programs")
	}
}

func TestAdviceForReplacedAgent(t *testing.T) {
	err := adviceTransport{anew: "let it join"}.addAdvice(&link.Refusal{Reason: link.NotAllowed, Text: "refused by node a: agent far joined anew on 2026-01-01 12:00:00"})
	if !strings.HasPrefix(err.Error(), "if you want to keep this agent and not the other one, let it join: ") {
		t.Error(err)
	}
}
