// Command image makes a container image of rota without a container engine: an OCI image layout in a tar file, for several processors. The
// image has the program, the certificates of public authorities and nothing else, not even a shell.
package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/match"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the number of rota's user and group. It is not root, so Kubernetes accepts it with runAsNonRoot.
const user = 65532

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(args []string, stdout io.Writer) error {
	f := flag.NewFlagSet("image", flag.ContinueOnError)
	f.Usage = func() {
		fmt.Fprintln(f.Output(), "usage: image -ref NAME:TAG -out FILE.tar [-push] [-epoch SECONDS] [-revision COMMIT] ARCH=PROGRAM …")
		f.PrintDefaults()
	}
	ref := f.String("ref", "", "name and tag of the image, as in registry.example.org/rota:1.0")
	out := f.String("out", "", "the tar file to write")
	push := f.Bool("push", false, "also push the image to the registry in -ref, with the credentials of `docker login`")
	epoch := f.Int64("epoch", 0, "time of all files, in seconds since 1970")
	revision := f.String("revision", "", "the commit that the programs were built from")
	if err := f.Parse(args); err != nil {
		return err
	}
	tag, err := name.NewTag(*ref, name.StrictValidation)
	if err != nil {
		return fmt.Errorf("-ref: %w", err)
	}
	if *out == "" || f.NArg() == 0 {
		return errors.New("name the file to write with -out, and at least one program as ARCH=PROGRAM")
	}
	index, err := build(f.Args(), tag.TagStr(), *revision, time.Unix(*epoch, 0).UTC())
	if err != nil {
		return err
	}
	if err := save(index, tag, *out); err != nil {
		return fmt.Errorf("%s: %w", *out, err)
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	if *push {
		if err := remote.WriteIndex(tag, index, remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
			return fmt.Errorf("pushing %s: %w", tag, err)
		}
	}
	_, err = fmt.Fprintf(stdout, "%s@%s\n", tag, digest)
	return err
}

// build makes an image for each ARCH=PROGRAM, and the index of all.
func build(programs []string, version, revision string, at time.Time) (v1.ImageIndex, error) {
	base, err := layer(at, baseFiles())
	if err != nil {
		return nil, err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, p := range programs {
		arch, path, ok := strings.Cut(p, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not ARCH=PROGRAM, as in amd64=bin/rota or arm/v6=bin/rota", p)
		}
		program, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		top, err := layer(at, []file{{name: "usr/bin/rota", mode: 0o755, content: program}})
		if err != nil {
			return nil, err
		}
		platform := v1.Platform{OS: "linux"}
		platform.Architecture, platform.Variant, _ = strings.Cut(arch, "/")
		image, err := mutate.AppendLayers(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), base, top)
		if err != nil {
			return nil, err
		}
		c, err := image.ConfigFile()
		if err != nil {
			return nil, err
		}
		c = c.DeepCopy()
		c.OS, c.Architecture, c.Variant, c.Created = platform.OS, platform.Architecture, platform.Variant, v1.Time{Time: at}
		c.Config = v1.Config{
			User:       fmt.Sprintf("%d:%d", user, user),
			Entrypoint: []string{"/usr/bin/rota"},
			Cmd:        []string{"run", "--config", "/etc/rota/rota.yaml"},
			Env:        []string{"PATH=/usr/bin", "STATE_DIRECTORY=/var/lib/rota"},
			WorkingDir: "/",
			Labels: map[string]string{
				"org.opencontainers.image.title":    "rota",
				"org.opencontainers.image.source":   "https://github.com/rota-dns/rota",
				"org.opencontainers.image.licenses": "Apache-2.0",
				"org.opencontainers.image.version":  version,
				"org.opencontainers.image.revision": revision,
			},
		}
		if image, err = mutate.ConfigFile(image, c); err != nil {
			return nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &platform}})
	}
	return index, nil
}

type file struct {
	name    string // ends with a slash: a folder
	mode    int64
	owner   int
	content []byte
}

func baseFiles() []file {
	var roots bytes.Buffer
	for r := range bundle.Roots() {
		if r.Constraint == nil { // a file cannot say that an authority is trusted only for some certificates
			_ = pem.Encode(&roots, &pem.Block{Type: "CERTIFICATE", Bytes: r.Certificate}) // to memory
		}
	}
	return []file{
		{name: "etc/", mode: 0o755},
		{name: "etc/passwd", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:0:root:/:/none\nrota:x:%d:%d:rota:/var/lib/rota:/none\n", user, user)},
		{name: "etc/group", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:\nrota:x:%d:\n", user)},
		{name: "etc/rota/", mode: 0o755},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, content: roots.Bytes()},
		{name: "usr/", mode: 0o755},
		{name: "usr/bin/", mode: 0o755},
		{name: "var/", mode: 0o755},
		{name: "var/lib/", mode: 0o755},
		{name: "var/lib/rota/", mode: 0o700, owner: user},
	}
}

// layer packs files with the same time, so that the same files always have the same digest.
func layer(at time.Time, files []file) (v1.Layer, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		h := &tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.content)), ModTime: at, Typeflag: tar.TypeReg}
		if strings.HasSuffix(f.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := errors.Join(w.WriteHeader(h), write(w, f.content)); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil }, tarball.WithMediaType(types.OCILayer))
}

func write(w io.Writer, content []byte) error {
	_, err := w.Write(content)
	return err
}

// save writes the index as an OCI image layout into a tar file.
func save(index v1.ImageIndex, tag name.Tag, out string) error {
	dir, err := os.MkdirTemp("", "rota-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	if err := path.ReplaceIndex(index, match.Digests(digest), layout.WithAnnotations(map[string]string{
		"io.containerd.image.name":          tag.Name(), // containerd's name for an imported image
		"org.opencontainers.image.ref.name": tag.TagStr(),
	})); err != nil {
		return err
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	var names []string
	if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			names = append(names, path)
		}
		return err
	}); err != nil {
		return err
	}
	slices.SortFunc(names, cmp.Compare[string])
	for _, n := range names {
		content, err := os.ReadFile(n)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, n)
		if err != nil {
			return err
		}
		if err := errors.Join(w.WriteHeader(&tar.Header{Name: filepath.ToSlash(rel), Mode: 0o644, Size: int64(len(content)), Typeflag: tar.TypeReg}), write(w, content)); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile(out, b.Bytes(), 0o644)
}
