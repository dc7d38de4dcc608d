package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
)

// quickNode is a machine of a quickCluster. Its methods do what operators and clients can do.
type quickNode struct {
	c    *quickCluster
	name string
	host string // its IP address
	dir  string
	text string // its configuration, in place of the shared one; guarded by the mu of the cluster

	publishers   string      // results of quickPublisher, in place of bind; guarded like text
	readingHangs atomic.Bool // as with reading, but the end of the process ends the wait

	running atomic.Pointer[Node] // nil: it is stopped
	reading clock.Mutex          // a test holds it to let reloads hang
	room    atomic.Int64         // its log refuses entries of this size or more, in bytes; 0: none; or diskHangs or diskFull

	// Only for the goroutine of the test.
	process   *quickProcess // the last one
	apiServer kubetest.Connection
}

// config is the configuration of a node, with its name for {node}.
func (m *quickNode) config() (*config.Config, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	election := map[quickMode]string{
		modeRaft:  `cluster: {election: raft, listen: "` + m.host + `:3648"}`,
		modeLease: "cluster: {election: kubernetes, lease: {namespace: rota}}",
	}
	publishers := cmp.Or(m.publishers, m.c.publishers, quickPublisher("bind", cmp.Or(m.c.bind, quickBIND)))
	if !m.c.onlyBIND {
		publishers += quickOtherPublishers
	}
	return config.Parse("rota.yaml", fmt.Appendf(nil, `node: {name: %s, data_dir: %q}
api: %s
%s
publish:
%s%s`, m.name, m.dir, cmp.Or(m.c.api, `{listen: ""}`), election[m.c.mode], publishers,
		strings.ReplaceAll(cmp.Or(m.text, m.c.text), "{node}", m.name)), build.WithKinds(config.Options{}))
}

const quickOtherPublishers = `  slow: {type: rfc2136, servers: 192.0.2.54, zone: ` + quickZone + `, read_every: 11m, proof: {servers: 192.0.2.54}}
  trial: {type: rfc2136, servers: 192.0.2.55, zone: ` + quickZone + `, dry_run: true}
`

const quickBIND = "type: rfc2136, servers: 192.0.2.53"

// quickPublisher returns a line for the block publish. The name bind, and names such as bind-2, have the DNS of bind.
func quickPublisher(name, keys string) string {
	return fmt.Sprintf("  %s: {%s, zones: [%s], proof: {servers: 192.0.2.53}}\n", name, keys, quickZone)
}

// join does `rota cluster bootstrap` for the only node, and `rota cluster join` for others.
func (m *quickNode) join() {
	c := m.c
	c.t.Helper()
	cfg, err := m.config()
	c.must(err)
	if len(c.nodes) == 1 {
		_, err = membership.Bootstrap(c.t.Context(), cfg, quiet)
	} else {
		var token api.TokenReply
		c.must(c.leader().request("POST cluster/tokens", api.TokenRequest{Role: "node"}, &token))
		_, _, err = membership.JoinOver(c.t.Context(), c.net.Process(m.host), cfg, token.Token, false)
	}
	c.must(err)
}

var logNodes = flag.Bool("log", false, "show the logs of nodes in virtual time")

// start starts the node if it is stopped.
func (m *quickNode) start() {
	c := m.c
	c.t.Helper()
	if m.running.Load() != nil {
		return
	}
	cfg, err := m.config()
	c.must(err)
	log := quiet
	if *logNodes {
		log = slog.New(slog.NewTextHandler(c.t.Output(), nil)).With("on", m.name)
	} else if c.logs != nil {
		log = slog.New(slog.NewTextHandler(c.logs, nil)).With("on", m.name)
	}
	ctx, stop := context.WithCancel(context.Background())
	p := &quickProcess{Process: c.net.Process(m.host), node: m, kubernetes: c.kubernetes.Client(), stop: stop, done: make(chan error), hangups: make(chan os.Signal, 1)}
	p.kubernetes.Address = netip.MustParseAddr(m.host)
	p.kubernetes.SetConnection(m.apiServer)
	n, err := newNodeIn(p.environment(), cfg, log)
	c.must(err)
	n.Hangups, m.process = p.hangups, p
	n.Load = func() (*config.Config, error) {
		m.reading.Lock()
		defer m.reading.Unlock()
		for m.readingHangs.Load() && !p.killed.Load() {
			time.Sleep(time.Second)
		}
		return m.config()
	}
	m.running.Store(n)
	go func() {
		err := n.Run(ctx)
		if ctx.Err() == nil && !p.killed.Load() {
			c.t.Errorf("node %s has ended by itself: %v", m.name, err)
		}
		p.done <- err
	}()
}

// maxStop is how long Kubernetes waits by default before it sends SIGKILL.
const maxStop = 30 * time.Second

var errDoesNotStop = errors.New("SIGTERM has not ended it")

// terminate stops the node as SIGTERM does, and returns the error with which it exits.
func (m *quickNode) terminate() error {
	if m.running.Swap(nil) == nil {
		return nil
	}
	defer m.process.disconnect()
	m.process.stop()
	select {
	case err := <-m.process.done:
		return err
	case <-time.After(maxStop):
		m.process.disconnect() // also ends the wait for a disk that hangs
	}
	select {
	case err := <-m.process.done:
		return errors.Join(errDoesNotStop, err)
	case <-time.After(10 * maxStop):
		debug.SetTraceback("all")
		panic("node " + m.name + " never ends") // its timers would keep the test running
	}
}

// end stops the node, which must exit without an error.
func (m *quickNode) end() {
	if err := m.terminate(); err != nil {
		m.c.t.Errorf("node %s has ended: %v", m.name, err)
	}
}

// kill stops the node as SIGKILL does. Its goroutines must still end in order, but nobody sees what they send or write.
func (m *quickNode) kill() {
	m.c.t.Helper()
	if m.running.Load() == nil {
		return
	}
	synctest.Wait()
	kept := m.dir + ".killed"
	m.c.must(os.CopyFS(kept, os.DirFS(m.dir)))
	m.c.must(filepath.WalkDir(kept, func(path string, _ os.DirEntry, err error) error { return cmp.Or(err, os.Chmod(path, 0o700)) }))
	m.process.disconnect()
	_ = m.terminate()
	synctest.Wait()
	m.c.must(errors.Join(os.RemoveAll(m.dir), os.Rename(kept, m.dir)))
}

// do sends a request to the unix socket of the API, and returns the reply with its body.
func (m *quickNode) do(method, path string, header http.Header, body io.Reader) (*http.Response, []byte, error) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return m.c.net.Process(m.host).DialContext(ctx, "unix", filepath.Join(m.dir, api.SocketName))
		},
	}}
	req, err := http.NewRequestWithContext(m.c.t.Context(), method, "http://rota"+path, body)
	if err != nil {
		return nil, nil, err
	}
	req.Header = header
	resp, err := client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return resp, answer, err
}

// send is do, and returns the body of a successful reply.
func (m *quickNode) send(method, path, accept string, body []byte) ([]byte, error) {
	resp, body, err := m.do(method, path, http.Header{"Content-Type": {"application/json"}, "Accept": {accept}}, bytes.NewReader(body))
	if resp != nil && resp.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s %s at node %s: %s: %s", method, path, m.name, resp.Status, body)
	}
	return body, err
}

// reply is do for a request that must get a reply, with any status.
func (m *quickNode) reply(method, path, contentType, body string) (status int, answer []byte) {
	m.c.t.Helper()
	resp, answer, err := m.do(method, path, http.Header{"Content-Type": {contentType}}, strings.NewReader(body))
	m.c.must(err)
	return resp.StatusCode, answer
}

// request calls an operation below /api/v1, such as "GET problems". in and out may be nil.
func (m *quickNode) request(operation string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	method, path, _ := strings.Cut(operation, " ")
	if body, err = m.send(method, "/api/v1/"+path, "application/json", body); err != nil || out == nil {
		return err
	}
	return json.Unmarshal(body, out)
}

func (m *quickNode) reload() error { return m.request("POST reload", nil, nil) }

// editFile changes the file of this node only, without a reload. From then on the shared configuration does not apply to it.
func (m *quickNode) editFile(old, text string) {
	m.c.t.Helper()
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	was := cmp.Or(m.text, m.c.text)
	if !strings.Contains(was, old) {
		m.c.t.Fatalf("the configuration of %s has no %q", m.name, old)
	}
	m.text = strings.Replace(was, old, text, 1)
}

func (m *quickNode) status() (s status.ClusterStatus) {
	m.c.t.Helper()
	m.c.must(m.request("GET cluster", nil, &s))
	return s
}

func (m *quickNode) problems() []status.Problem {
	m.c.t.Helper()
	var list struct{ Items []status.Problem }
	m.c.must(m.request("GET problems", nil, &list))
	return list.Items
}

// Gather reads /metrics.
func (m *quickNode) Gather() (out []*dto.MetricFamily, _ error) {
	format := expfmt.NewFormat(expfmt.TypeProtoDelim)
	body, err := m.send(http.MethodGet, "/metrics", string(format), nil)
	for d := expfmt.NewDecoder(bytes.NewReader(body), format); err == nil; {
		f := new(dto.MetricFamily)
		if err = d.Decode(f); errors.Is(err, io.EOF) {
			return out, nil
		}
		out = append(out, f)
	}
	return nil, err
}

// query asks the name server from its own machine, so faults of the network do not affect it.
func (m *quickNode) query(q *dns.Msg) (*dns.Msg, error) {
	return exchangeOver(context.Background(), m.c.net.Process(m.host), netip.MustParseAddrPort("127.0.0.1:53"), q)
}

// resolve returns the sorted IPv4 addresses that the name server answers.
func (m *quickNode) resolve(name string) (out []string, _ error) {
	a, err := m.query(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA))
	if err != nil {
		return nil, err
	}
	for _, rr := range a.Answer {
		out = append(out, rr.(*dns.A).A.String())
	}
	slices.Sort(out)
	return out, nil
}
