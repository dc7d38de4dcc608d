package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// makeImage makes an image of two files that stand for programs, and pushes it to a registry of its own.
func makeImage(t *testing.T) (tarFile []byte, pushed v1.ImageIndex) {
	t.Helper()
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	dir := t.TempDir()
	args := []string{"-ref", strings.TrimPrefix(server.URL, "http://") + "/rota:1.2", "-out", filepath.Join(dir, "rota.tar"), "-push", "-epoch", "1700000000"}
	for _, arch := range []string{"amd64", "arm64", "arm/v6"} {
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(arch)), []byte("program for "+arch), 0o755); err != nil {
			t.Fatal(err)
		}
		args = append(args, arch+"="+filepath.Join(dir, filepath.Base(arch)))
	}
	var out bytes.Buffer
	if err := run(args, &out); err != nil {
		t.Fatal(err)
	}
	ref, err := name.ParseReference(strings.TrimSpace(out.String()))
	if err != nil {
		t.Fatalf("the output is no reference: %v", err)
	}
	if pushed, err = remote.Index(ref); err != nil {
		t.Fatal(err)
	}
	if tarFile, err = os.ReadFile(filepath.Join(dir, "rota.tar")); err != nil {
		t.Fatal(err)
	}
	return tarFile, pushed
}

func TestImageHasProgramCertificatesAndUser(t *testing.T) {
	tarFile, pushed := makeImage(t)
	dir := unpack(t, tarFile)
	outer, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	m, err := outer.IndexManifest()
	if err != nil || len(m.Manifests) != 1 {
		t.Fatalf("the layout has %+v, %v; want one index", m, err)
	}
	if got := m.Manifests[0].Annotations["io.containerd.image.name"]; !strings.HasSuffix(got, "/rota:1.2") {
		t.Errorf("containerd would call the image %q", got)
	}
	saved, err := outer.ImageIndex(m.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	for from, index := range map[string]v1.ImageIndex{"file": saved, "registry": pushed} {
		if err := validate.Index(index); err != nil {
			t.Errorf("%s: %v", from, err)
		}
		for _, arch := range []string{"amd64", "arm64", "arm/v6"} {
			checkImage(t, from, index, arch)
		}
	}
}

func checkImage(t *testing.T, from string, index v1.ImageIndex, arch string) {
	t.Helper()
	m, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range m.Manifests {
		if d.Platform.String() != "linux/"+arch {
			continue
		}
		image, err := index.Image(d.Digest)
		if err != nil {
			t.Fatal(err)
		}
		c, err := image.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}
		if c.Config.User != "65532:65532" || c.Platform().String() != "linux/"+arch {
			t.Errorf("%s: user %q, architecture %q; want 65532:65532 and %s", from, c.Config.User, c.Platform(), arch)
		}
		content := readTar(t, mutate.Extract(image))
		if got := string(content["usr/bin/rota"]); got != "program for "+arch {
			t.Errorf("%s: the program for %s is %q", from, arch, got)
		}
		if roots := x509.NewCertPool(); !roots.AppendCertsFromPEM(content["etc/ssl/certs/ca-certificates.crt"]) {
			t.Errorf("%s: no certificates of authorities", from)
		}
		return
	}
	t.Errorf("%s: no image for %s", from, arch)
}

func readTar(t *testing.T, r io.ReadCloser) map[string][]byte {
	t.Helper()
	defer r.Close()
	out := map[string][]byte{}
	for in := tar.NewReader(r); ; {
		h, err := in.Next()
		if err == io.EOF {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		if out[h.Name], err = io.ReadAll(in); err != nil {
			t.Fatal(err)
		}
	}
}

func unpack(t *testing.T, tarFile []byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range readTar(t, io.NopCloser(bytes.NewReader(tarFile))) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestSameProgramsGiveSameImage(t *testing.T) {
	digest := func() v1.Hash {
		_, pushed := makeImage(t)
		d, err := pushed.Digest()
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	if a, b := digest(), digest(); a != b {
		t.Errorf("two images of the same programs differ: %v, %v", a, b)
	}
}
