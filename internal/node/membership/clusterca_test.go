package membership

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// If rota did not make the certificates, it says which files to replace, and in which order.
func TestRotateExternalCA(t *testing.T) {
	_, err := (&Members{net: &Network{}}).RotateCA(t.Context(), api.AuthorityRequest{})
	if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "add the new CA to the file cluster.tls.ca") {
		t.Error(err)
	}
}

// During a change of the CA, somebody with the old key could invent a larger cluster with the same id. The node gives
// way only to a cluster that it knew before.
func TestNoUnknownClusterWhileTheAuthorityChanges(t *testing.T) {
	t.Parallel()
	at := fmt.Sprint("127.0.0.1:", peers.FreePort(t))
	var f *fleet
	f = &fleet{t: t, more: func(i int) string {
		return fmt.Sprintf("vantage: {agents: {accept: [rome]}}\ncluster: {election: raft, listen: \"127.0.0.1:%d\", join: [%q]}\n", f.members[i].port, at) + oneService
	}}
	m := f.grow()
	if _, err := m.RotateCA(t.Context(), api.AuthorityRequest{}); err != nil { // the change waits for the agent, which never comes
		t.Fatal(err)
	}
	other := description{ID: "other", Name: "other", Standing: &clusterRank{Members: []string{"other"}, Voters: 9}}
	answersAs(t, issueCertificate(t, m, link.Node, other.ID, other.Name), at, other)
	if m.Others.Find(t.Context()); m.Others.otherCluster.Load() != nil {
		t.Errorf("it believes %+v", *m.Others.otherCluster.Load())
	}
	f.await("one that it knew is heard", func() bool {
		if err := m.net.otherClusters.keep([]otherCluster{{At: "127.0.0.1:1", ID: other.ID}}); err != nil {
			t.Fatal(err)
		}
		m.Others.Find(t.Context())
		r := m.Others.otherCluster.Load()
		return r != nil && r.At == at && r.Yields
	})
	if !m.raft.State().Members().Authority().Changing() {
		t.Error("the change is over")
	}
}

// answersAs answers at an address with this description until the test ends.
func answersAs(t *testing.T, files link.Files, at string, d description) {
	t.Helper()
	creds, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	if err != nil {
		t.Fatal(err)
	}
	port, err := link.NewPort(link.PortOptions{
		DialerOptions: link.DialerOptions{Credentials: creds, Log: quiet}, Listen: at,
		Peer: http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { WriteAnswer(rw, http.StatusOK, d, nil) }),
		Join: http.NotFoundHandler(), // otherwise the node does not show its cluster
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := port.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- port.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
