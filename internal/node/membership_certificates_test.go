package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A node that lost any of its certificate files starts with its last state. It reports what is missing and which
// command repairs it, and that command works. Some files come back without a command.
func TestLostCredentials(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, cl *nodetest.Cluster) {
		cl.Begin(2, func(int) string { return nodetest.OneService })
		a, b := cl.Nodes[0], cl.Nodes[1]
		files := func(m *nodetest.Node) link.Files { return membership.CertificateFiles(m.Dir) }
		cl.Await("both have the authority's key", func() bool { return checkOwnFiles(files(a)) == nil && checkOwnFiles(files(b)) == nil })
		for name, c := range map[string]struct {
			lost    func(f link.Files) []string
			command bool // whether a command is needed
		}{
			"certificate":                   {func(f link.Files) []string { return []string{f.Cert} }, false},
			"key":                           {func(f link.Files) []string { return []string{f.Key} }, false},
			"key of the CA":                 {func(f link.Files) []string { return []string{f.CAKey} }, false},
			"CA":                            {func(f link.Files) []string { return []string{f.CA} }, true},
			"certificate and key of the CA": {func(f link.Files) []string { return []string{f.Cert, f.CAKey} }, true},
			"all":                           {func(f link.Files) []string { return []string{filepath.Dir(f.Cert)} }, true},
		} {
			b.End()
			for _, path := range c.lost(files(b)) {
				if err := os.RemoveAll(path); err != nil {
					t.Fatal(err)
				}
			}
			id := inside(b).mode.Status().NodeID
			b.Start()
			cl.Await(name+": it answers", func() bool { return len(b.State().ServiceList().Services()) == 1 && inside(b).ready() == nil })
			if text := fmt.Sprint(inside(b).own.Load().net.Troubles()); strings.Contains(text, "\n") {
				t.Errorf("%s: several lines: %q", name, text)
			}
			if c.command {
				cl.Await(name+": the command is named", func() bool {
					return strings.Contains(allTrouble(b), "`rota cluster token` on another node, then `rota cluster join TOKEN` here")
				})
				token, err := inside(a).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node", Author: "test"})
				if err != nil {
					t.Fatal(err)
				}
				if got, joined, err := b.JoinWith(token.Token, false); err != nil || !joined || got.Node != id {
					t.Fatalf("%s: %+v, %v, %v; it was %s", name, got, joined, err, id)
				}
			}
			cl.Await(name+": it is whole", func() bool {
				return checkOwnFiles(files(b)) == nil && inside(b).own.Load().net.Troubles() == nil && inside(b).mode.Status().Voter && inside(b).mode.Status().Leader != ""
			})
			if _, joined, err := b.JoinWith("no token at all", false); err != nil || joined {
				t.Errorf("%s: a node that lacks nothing asks for more: %v, %v", name, joined, err)
			}
		}
	})
}

// The only node of a cluster gets a new CA with the command that its status names.
func TestLostCredentialsOfTheOnlyNode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(1, func(int) string { return nodetest.OneService })
		m := c.Nodes[0]
		rotateCA(c, m, api.AuthorityRequest{}) // an earlier CA does not matter
		for _, lost := range []string{"link/ca.key", "link/ca.crt", "link/node.crt", "link"} {
			m.End()
			if err := os.RemoveAll(filepath.Join(m.Dir, lost)); err != nil {
				t.Fatal(err)
			}
			m.Start()
			if lost != "link/node.crt" {
				c.Await(lost+": the command is named", func() bool { return strings.Contains(allTrouble(m), "`rota cluster bootstrap` here") })
				if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || !begun {
					t.Fatalf("%s: %v, %v", lost, begun, err)
				}
			}
			c.Await(lost+": it is whole", func() bool { return inside(m).own.Load().net.Troubles() == nil && inside(m).leadingTerm.Load() != 0 })
		}
		c.Grow() // other nodes can join
	})
}

// externalCertificates makes a CA outside rota, and certificates for nodes with these names.
func externalCertificates(t *testing.T, names ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	root := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	key := writeCertificate(t, dir, "ca", root, root, nil)
	for _, name := range names {
		signCertificate(t, dir, name, root, key)
	}
	return dir
}

// signCertificate makes the certificate of a node with that CA.
func signCertificate(t *testing.T, dir, name string, root *x509.Certificate, key *ecdsa.PrivateKey) {
	t.Helper()
	writeCertificate(t, dir, name, &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name, OrganizationalUnit: []string{"rota-node"}}, DNSNames: []string{name},
		NotBefore: root.NotBefore, NotAfter: root.NotAfter, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, root, key)
}

// writeCertificate makes a key and a certificate and writes both. Without a signing key the certificate is self-signed.
func writeCertificate(t *testing.T, dir, name string, x, root *x509.Certificate, by *ecdsa.PrivateKey) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if by == nil {
		by = key
	}
	der, err := x509.CreateCertificate(rand.Reader, x, root, &key.PublicKey, by)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for suffix, block := range map[string]*pem.Block{".crt": {Type: "CERTIFICATE", Bytes: der}, ".key": {Type: "PRIVATE KEY", Bytes: secret}} {
		if err := os.WriteFile(filepath.Join(dir, name+suffix), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return key
}

// With certificates that rota did not make, nodes are known by name. Two nodes begin one cluster, whatever flags they
// are started with.
func TestExternalCertificates(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := externalCertificates(t, "n0", "n1")
	cl := nodetest.NewInRealTime(t)
	cl.TextOf = func(i int) string {
		tls := fmt.Sprintf("{cert: %q, key: %q, ca: %q}", filepath.Join(dir, fmt.Sprintf("n%d.crt", i)), filepath.Join(dir, fmt.Sprintf("n%d.key", i)), filepath.Join(dir, "ca.crt"))
		return nodetest.OneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", nodes: [n0, n1], tls: %s, join: [\"127.0.0.1:%d\", \"127.0.0.1:%d\"]}\n",
			cl.Nodes[i].Port, tls, cl.Nodes[0].Port, cl.Nodes[1].Port)
	}
	a, b := cl.Add(), cl.Add()
	b.Start() // it waits to become a member
	if begun, err := membership.Bootstrap(t.Context(), a.Config(), quiet); err != nil || !begun {
		t.Fatalf("a node that waits is taken for a cluster: %v, %v", begun, err)
	}
	a.Start()
	cl.Await("both vote", func() bool { return inside(b).mode.Status().Voter && nodetest.VantagesIn(a) == "n0@s0 n1@s1" })
	for _, m := range cl.Nodes {
		if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || begun {
			t.Errorf("it is one of a cluster: %v, %v", begun, err)
		}
	}
	b.End()
	if err := os.RemoveAll(b.Dir); err != nil { // and an operator starts it without data
		t.Fatal(err)
	}
	if begun, err := membership.Bootstrap(t.Context(), b.Config(), quiet); err == nil || begun || !strings.Contains(err.Error(), "is already a member of cluster") {
		t.Errorf("a second cluster began: %v, %v", begun, err)
	}
	// No node can join in place of another.
	waits := link.Identity{Role: link.Node, Name: "n1"}
	me := inside(a).mode.Status().NodeID
	for _, c := range [][2]string{{me, "n0"}, {me, "n1"}, {"new", "n0"}} {
		if err := postAs(a, waits, nodetest.JoinPath, map[string]string{"id": c[0], "name": c[1], "address": "127.0.0.1:1"}); err == nil || !strings.Contains(err.Error(), "may not add another") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
