package nodetest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"testing"

	"github.com/rota-dns/rota/internal/link"
	nodeagent "github.com/rota-dns/rota/internal/node/agent"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/logging"
)

// Names that nodes of all versions use, on the cluster port and on disk.
const (
	AppendPath         = "/v1/append"
	CommandPath        = "/v1/cluster"
	JoinPath           = "/v1/join"
	NodePath           = "/v1/node"
	APICertificatePath = "/v1/api-certificate"
	CAKeyPath          = "/v1/authority/key"
	TokenPath          = "/v1/token"
	LinkDir            = "link"
	JoinFile           = "join.json"
)

// DialerAs connects to nodes with these credentials.
func DialerAs(c *Cluster, t *testing.T, o link.CredentialOptions) *link.Dialer {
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

// RawCall sends a request to a node with these credentials.
func RawCall(t *testing.T, files link.Files, m *Node, method, path string, header http.Header, body []byte) (int, string) {
	t.Helper()
	d := DialerAs(m.Cluster, t, link.CredentialOptions{Files: files})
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

// IssueCertificate makes a certificate with the CA of a node.
func IssueCertificate(t *testing.T, m *Node, role link.Role, id, name string) link.Files {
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

// StartAgent runs an agent until stop is called, which returns its error. The error is in the log, too.
func StartAgent(t *testing.T, o nodeagent.Options) (log *testhelp.Buffer, ended <-chan struct{}, stop func() error) {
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
