//go:build linux

package e2e

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// registry is where the nodes pull all images, whatever host their names have. It has as much of the OCI distribution specification as pulling needs.
type registry struct {
	t       testing.TB
	address string
	blobs   sync.Map // []byte by digest
	tags    sync.Map // digest by the last part of a name, such as rota:1
}

// descriptor is as in the OCI image specification.
type descriptor struct {
	MediaType string `json:"mediaType"`
	Digest    string `json:"digest"`
	Size      int    `json:"size"`
}

// startRegistry starts a registry with the image for the sandboxes of pods, and with a web server of busybox as nginx.
func startRegistry(t testing.TB, at *machine) *registry {
	t.Helper()
	r := &registry{t: t, address: at.addr + ":5000"}
	at.within(func() {
		l, err := net.Listen("tcp", r.address)
		if err != nil {
			t.Fatal(err)
		}
		s := &http.Server{Handler: r}
		go s.Serve(l)
		t.Cleanup(func() { s.Close() })
	})
	busybox := peers.Program(t, "busybox", "busybox-static")
	const untilStopped = "trap exit TERM; /busybox sleep 99999 & wait"
	r.pushProgram("pause:1", busybox, "sh", "-c", untilStopped)
	r.pushProgram("nginx:latest", busybox, "sh", "-c", `echo "on duty at $HOSTNAME" >/index.html; /busybox httpd -f & echo $! >/pid; `+untilStopped)
	return r
}

func (r *registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	name, digest := path.Split(request.URL.Path)
	name, isManifest := strings.CutSuffix(name, "/manifests/")
	if tagged, ok := r.tags.Load(path.Base(name) + ":" + digest); ok {
		digest = tagged.(string)
	}
	content, ok := r.blobs.Load(digest)
	if !ok {
		http.NotFound(w, request)
		return
	}
	var manifest descriptor
	if isManifest && json.Unmarshal(content.([]byte), &manifest) == nil {
		w.Header().Set("Content-Type", manifest.MediaType)
	}
	w.Header().Set("Docker-Content-Digest", digest)
	http.ServeContent(w, request, "", time.Time{}, bytes.NewReader(content.([]byte)))
}

func (r *registry) store(mediaType string, content []byte) descriptor {
	d := descriptor{mediaType, fmt.Sprintf("sha256:%x", sha256.Sum256(content)), len(content)}
	r.blobs.Store(d.Digest, content)
	return d
}

func (r *registry) must(content []byte, err error) []byte {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
	return content
}

// pushProgram adds an image that has nothing but a static program.
func (r *registry) pushProgram(name, program string, args ...string) {
	r.t.Helper()
	const oci = "application/vnd.oci.image."
	layer := r.store(oci+"layer.v1.tar", r.must(exec.Command("tar", "-chC", filepath.Dir(program), filepath.Base(program)).Output()))
	config := r.store(oci+"config.v1+json", r.must(json.Marshal(map[string]any{
		"architecture": runtime.GOARCH, "os": "linux", "config": map[string]any{"Entrypoint": append([]string{"/" + filepath.Base(program)}, args...)},
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{layer.Digest}},
	})))
	manifest := r.must(json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": oci + "manifest.v1+json", "config": config, "layers": []descriptor{layer}}))
	r.tags.Store(path.Base(name), r.store("", manifest).Digest)
}

// pushRota adds the image of a build of rota.
func (r *registry) pushRota(name, program string) {
	r.t.Helper()
	once, _ := imageArchives.LoadOrStore(program, sync.OnceValues(func() ([]byte, error) { return imageArchive(program) }))
	archive := tar.NewReader(bytes.NewReader(r.must(once.(func() ([]byte, error))())))
	for {
		file, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		r.must(nil, err)
		content := r.must(io.ReadAll(archive))
		if r.store("", content); path.Base(file.Name) == "index.json" {
			var index struct{ Manifests []descriptor }
			r.must(nil, json.Unmarshal(content, &index))
			r.tags.Store(path.Base(name), index.Manifests[0].Digest)
		}
	}
}

// imageArchives has a function for each program, which calls imageArchive once.
var imageArchives sync.Map

// imageArchive makes an image by the tool that `make image` runs.
func imageArchive(program string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "rota-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "image.tar")
	build := exec.Command("go", "run", "-C", repository+"/tools", "./image", "-ref", "registry.test/rota:1", "-out", file, runtime.GOARCH+"="+program)
	if out, err := peers.Online(build.CombinedOutput); err != nil {
		return nil, fmt.Errorf("tools/image: %w\n%s", err, out)
	}
	return os.ReadFile(file)
}
