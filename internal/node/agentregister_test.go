package node

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	nodeagent "github.com/rota-dns/rota/internal/node/agent"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/logging"
)

// An agent can register only the host that its certificate names.
func TestAgentRegisters(t *testing.T) {
	c := nodetest.StartInRealTime(t, 1, func(int) string {
		return `vantage: {agents: {accept: [cyberdyne-web-sfo, tyrell-web-sfo, plain]}}
services: {www.example.test: {endpoints: [192.0.2.1]}}
discover:
  - {type: register, host_name: "{id}-{service}-{env}", service_name: "{service}.example.test", also: {host_record: "{host}.example.test"}, expire_after: 1h}
`
	})
	m := c.Nodes[0]
	token := func(name string) string {
		x, err := inside(m).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "agent", Name: name, Author: "test"})
		if err != nil {
			t.Fatal(err)
		}
		return x.Token
	}
	log, _, stop := startAgent(t, nodeagent.Options{
		Join: token("cyberdyne-web-sfo"), Name: "cyberdyne-web-sfo", DataDir: t.TempDir(), Register: true, Host: direct.RegisterOptions{Addresses: []string{"13.37.0.1"}},
	})
	c.Await("the agent's host is registered: "+log.String(), func() bool {
		r, ok := m.State().Hosts().Registration("register", "cyberdyne-web-sfo")
		return ok && r.Actor == "agent:cyberdyne-web-sfo" && r.Service == "web.example.test." && !r.Expires.IsZero()
	})
	if got := m.State().Service("web.example.test."); got == nil || got.Endpoints[0].Address != netip.MustParseAddr("13.37.0.1") {
		t.Errorf("its service: %+v", got)
	}
	_ = stop()
	if _, ok := m.State().Hosts().Registration("register", "cyberdyne-web-sfo"); !ok {
		t.Error("an agent that stops takes its host out")
	}
	// Another agent cannot register that host.
	files := issueCertificate(t, m, link.Agent, "plain", "plain")
	code, text := rawCall(t, files, m, http.MethodPost, membership.RegisterPath, http.Header{"Content-Type": {"application/json"}},
		[]byte(`{"host": "cyberdyne-web-sfo", "addresses": ["192.0.2.66"]}`))
	if code == http.StatusOK || !bytes.Contains([]byte(text), []byte("may speak of host plain only")) {
		t.Errorf("another agent: %d %s", code, text)
	}
	// No other host can take its address.
	tyrell := issueCertificate(t, m, link.Agent, "tyrell-web-sfo", "tyrell-web-sfo")
	for address, want := range map[string]int{"13.37.0.1": http.StatusUnprocessableEntity, "13.37.0.2": http.StatusOK} {
		code, text := rawCall(t, tyrell, m, http.MethodPost, membership.RegisterPath, http.Header{"Content-Type": {"application/json"}},
			fmt.Appendf(nil, `{"host": "tyrell-web-sfo", "addresses": [%q]}`, address))
		if code != want || code != http.StatusOK && !strings.Contains(text, "13.37.0.1 is an address of host cyberdyne-web-sfo") {
			t.Errorf("another agent with %s: %d %s", address, code, text)
		}
	}
	node := issueCertificate(t, m, link.Node, "other", "other")
	if code, text := rawCall(t, node, m, http.MethodPost, membership.RegisterPath, nil, []byte(`{"host": "a-b-c", "addresses": ["192.0.2.66"]}`)); code == http.StatusOK {
		t.Errorf("a node registers a host: %d %s", code, text)
	}
}

// startAgent runs an agent until stop is called, which returns its error. The error is in the log, too.
func startAgent(t *testing.T, o nodeagent.Options) (log *testhelp.Buffer, ended <-chan struct{}, stop func() error) {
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
		if err = nodeagent.Run(ctx, o, logger, output); err != nil {
			fmt.Fprintln(log, err)
		}
	}()
	stop = func() error { cancel(); <-done; return err }
	t.Cleanup(func() { _ = stop() })
	return log, done, stop
}
