//go:build linux

package e2e

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestSite builds the manual's site, which fails at a broken link, and uses its search and its menu in Chromium.
func TestSite(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	peers.Program(t, "mkdocs", "mkdocs-material")
	folder := t.TempDir()
	if out, err := exec.Command(repository+"/scripts/site", folder).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(folder)))
	defer server.Close()
	runBrowser(t, nil, "site.mjs", []string{"SITE=" + server.URL}, nil)
}
