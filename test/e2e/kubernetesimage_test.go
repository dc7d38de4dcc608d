package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// containerImage is an image that was pulled.
type containerImage struct {
	Entrypoint, Cmd, Env []string

	root string // directory with its files
}

// imageArchive is the image of the command under test, made by the tool that `make image` runs.
var imageArchive = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "rota-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "image.tar")
	if out, err := exec.Command("go", "run", "-C", repository+"/tools", "./image", "-ref", "registry.test/rota:1", "-out", path, runtime.GOARCH+"="+binary).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("tools/image: %w\n%s", err, out)
	}
	return os.ReadFile(path)
})

// rotaImage unpacks the image of the command under test.
func rotaImage(t testing.TB) *containerImage {
	t.Helper()
	dir := t.TempDir()
	run := func(name string, args ...string) {
		t.Helper()
		if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
	}
	type descriptor struct{ Digest string }
	var document struct { // the index of the layout, the index of all processors, a manifest, or a configuration
		Manifests, Layers []descriptor
		Config            struct {
			descriptor
			containerImage
		}
	}
	read := func(path string) {
		t.Helper()
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &document)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	blob := func(d descriptor) string { return filepath.Join(dir, "blobs", strings.Replace(d.Digest, ":", "/", 1)) }

	archive := filepath.Join(dir, "image.tar")
	content, err := imageArchive()
	if err == nil {
		err = os.WriteFile(archive, content, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	run("tar", "-xf", archive, "-C", dir)
	read(filepath.Join(dir, "index.json"))
	read(blob(document.Manifests[0]))
	read(blob(document.Manifests[0]))
	read(blob(document.Config.descriptor))
	image := document.Config.containerImage
	image.root = filepath.Join(dir, "root")
	run("mkdir", "-m", "755", image.root)
	for _, layer := range document.Layers {
		run("tar", "--numeric-owner", "-xzf", blob(layer), "-C", image.root)
	}
	return &image
}

// programImage is an image with nothing but a static program.
func programImage(t testing.TB, program string) *containerImage {
	t.Helper()
	image := &containerImage{Entrypoint: []string{"/" + filepath.Base(program)}, root: filepath.Join(t.TempDir(), "root")}
	if out, err := exec.Command("install", "-D", "--target-directory", image.root, program).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return image
}
