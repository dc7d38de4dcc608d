package config

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/big"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/rota"
)

// tree is a filesystem in memory.
type tree map[string]string

func (t tree) Read(name string, limit int) (string, fs.FileMode, error) {
	s, ok := t[name]
	switch {
	case !ok:
		return "", 0, errors.New("no such file")
	case len(s) > limit:
		return "", 0, source.TooLarge(limit)
	case strings.HasSuffix(name, ".open"):
		return s, 0o044, nil
	}
	return s, 0, nil
}

func (t tree) Version(string) (source.Version, error) {
	return source.Version{}, errors.New("files in memory have no times")
}

func (t tree) Glob(pattern string) ([]string, error) {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(t)) {
		ok, err := path.Match(pattern, name)
		if err != nil {
			return nil, err
		}
		if ok {
			out = append(out, name)
		}
	}
	return out, nil
}

func environment(kv ...string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		for i := 0; i+1 < len(kv); i += 2 {
			if kv[i] == name {
				return kv[i+1], true
			}
		}
		return "", false
	}
}

const secret64 = "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2U="

const bindKey = "key \"ddns.\" {\n\talgorithm hmac-sha512;\n\tsecret \"" + secret64 + "\";\n};\n"

// options reads from files and knows nothing of the machine.
func options(files tree) Options {
	return Options{Checks: probe.Kinds(), Publishers: all.Kinds(), Receivers: notify.Kinds(), Env: environment("CREDENTIALS_DIRECTORY", "/run/credentials"), HostName: "ams1", filesystem: files}
}

// wholeSpec returns the spec of a configuration with its services.
func wholeSpec(c *Config) *rota.Spec {
	spec := c.Spec
	spec.Services = c.Services.Services()
	return &spec
}

// example returns a file of the project's examples.
func example(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../config", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// parse reads text that has to be right.
func parse(t testing.TB, text string, files ...tree) *Config {
	t.Helper()
	c, err := Parse("/etc/rota/rota.yaml", []byte(text), options(merged(files)))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return c
}

func merged(files []tree) tree {
	all := tree{}
	for _, f := range files {
		maps.Copy(all, f)
	}
	return all
}

// problems reads text that has to be wrong and returns what is.
func problems(t testing.TB, text string, files ...tree) []syntax.Problem {
	t.Helper()
	c, err := Parse("/etc/rota/rota.yaml", []byte(text), options(merged(files)))
	if err == nil {
		t.Fatalf("accepted:\n%s", text)
	}
	if c != nil {
		t.Fatal("a configuration beside an error")
	}
	all, ok := errors.AsType[*syntax.Errors](err)
	if !ok {
		t.Fatalf("%T: %v", err, err)
	}
	return all.Problems
}

func said(ps []syntax.Problem) string {
	var b strings.Builder
	for _, p := range ps {
		fmt.Fprintf(&b, "%d:%d: %s", p.Line, p.Column, p.Message)
		if p.Hint != "" {
			fmt.Fprintf(&b, " (%s)", p.Hint)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// with puts a service's lines into a configuration that is right otherwise.
func with(lines string) string {
	return "dns: {zones: {example.org: {ns: [ns.example.net]}}}\nservices:\n  www.example.org:\n    " + strings.ReplaceAll(lines, "\n", "\n    ") + "\n"
}

// certPEM is a certificate that signed itself, and keyPEM its key.
var certPEM, keyPEM = selfSigned()

func selfSigned() (cert, key string) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	t := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, t, t, k.Public(), k)
	if err != nil {
		panic(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		panic(err)
	}
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return text("CERTIFICATE", der), text("PRIVATE KEY", secret)
}

// certificates are files beside rota.yaml.
var certificates = tree{
	"/etc/rota/node.crt": certPEM, "/etc/rota/node.key": keyPEM, "/etc/rota/node.key.open": keyPEM, "/etc/rota/ca.crt": certPEM,
	"/etc/rota/junk": "junk",
}

const (
	nodeTLS   = "tls: {cert: node.crt, key: node.key, ca: ca.crt}"
	agentsTLS = "tls: {cert: node.crt, key: node.key, client_ca: ca.crt}"
)
