//go:build linux

package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// OpenTofu installs the files of scripts/registry from a registry, and verifies their checksums and their signature.
func TestTerraformRegistry(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	peers.Program(t, "zip", "zip")
	peers.Program(t, "gpg", "gnupg")
	l := newTofuDirectory(t, &cluster{testNetwork: &testNetwork{t: t}})
	files, keys := t.TempDir(), t.TempDir()
	run := func(program string, args ...string) []byte {
		c := exec.Command(program, args...)
		c.Env = append(os.Environ(), "GNUPGHOME="+keys, "SIGN_KEY=test@example.org")
		var messages testhelp.Buffer
		c.Stderr = &messages
		out, err := c.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", program, err, messages.String())
		}
		return out
	}
	defer run("gpgconf", "--kill", "gpg-agent")
	run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "test@example.org", "rsa2048", "sign", "never")
	run("../../scripts/registry", filepath.Join(l.dir, "plugins"), "v0.0.1", files)

	const prefix = "terraform-provider-rota_0.0.1_"
	archive := prefix + "linux_" + runtime.GOARCH + ".zip"
	var manifest struct{ Metadata map[string][]string }
	if err := json.Unmarshal(run("cat", filepath.Join(files, prefix+"manifest.json")), &manifest); err != nil {
		t.Fatal(err)
	}
	type object = map[string]any
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(files)))
	for path, reply := range map[string]object{
		"/.well-known/terraform.json": {"providers.v1": "/v1/"},
		"/v1/rota-dns/rota/versions":  {"versions": []object{{"version": "0.0.1"}}},
		"/v1/rota-dns/rota/0.0.1/download/": {
			"protocols": manifest.Metadata["protocol_versions"], "os": "linux", "arch": runtime.GOARCH,
			"filename": archive, "download_url": "/" + archive,
			"shasum":      fmt.Sprintf("%x", sha256.Sum256(run("cat", filepath.Join(files, archive)))),
			"shasums_url": "/" + prefix + "SHA256SUMS", "shasums_signature_url": "/" + prefix + "SHA256SUMS.sig",
			"signing_keys": object{"gpg_public_keys": []object{{"ascii_armor": string(run("gpg", "--armor", "--export"))}}},
		},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(reply)
		})
	}
	registry := httptest.NewTLSServer(mux)
	defer registry.Close()
	l.save("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: registry.Certificate().Raw})))
	l.env = append(l.env, "SSL_CERT_FILE="+filepath.Join(l.dir, "ca.crt"))
	l.save("tofurc", "")
	_, shop := l.guideExample()
	l.save("main.tf", fmt.Sprintf(`terraform {
  required_providers {
    rota = { source = "%s/rota-dns/rota" }
  }
}
`, registry.Listener.Addr())+shop)
	l.tofu("init", 0, "signed, key ID")
	l.tofu("validate", 0)
}
