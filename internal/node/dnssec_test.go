package node

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func signingKeys(m *nodetest.Node) []dnssec.PublicKey {
	return m.State().Revision().Signed().Zone("example.test.").Signing()
}

// signedAnswer asks for a service with the DO bit. It returns an empty message if there is no answer.
func signedAnswer(c *nodetest.Cluster, s *nameserver.Server) *dns.Msg {
	in, err := c.Nodes[0].QueryAt(s.Addrs()[0], new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA).SetEdns0(1232, true))
	if err != nil {
		return new(dns.Msg)
	}
	return in
}

// signsWith reports whether the node is ready, and its answer has a valid signature of a key.
func signsWith(m *nodetest.Node, k dnssec.PublicKey) bool {
	return inside(m).ready() == nil && hasSignature(signedAnswer(m.Cluster, inside(m).dns), k)
}

func hasSignature(in *dns.Msg, k dnssec.PublicKey) bool {
	key := &dns.DNSKEY{Hdr: dns.RR_Header{Name: "example.test.", Class: dns.ClassINET}, Flags: dnssec.KeyFlags, Protocol: 3, Algorithm: k.Algorithm, PublicKey: k.Key}
	all := in.Answer
	set := slices.DeleteFunc(slices.Clone(all), func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeRRSIG })
	return slices.ContainsFunc(all, func(rr dns.RR) bool {
		sig, ok := rr.(*dns.RRSIG)
		return ok && sig.Verify(key, set) == nil && sig.ValidityPeriod(time.Now())
	})
}

// firstKey waits for the zone's key, and returns it with the text of its private file.
func firstKey(m *nodetest.Node) (dnssec.PublicKey, string) {
	m.Cluster.Await("a key signs", func() bool { return signingKeys(m) != nil })
	exported, err := zonekeys.Export(m.Dir, "example.test.")
	if err != nil {
		m.Cluster.T.Fatal(err)
	}
	return signingKeys(m)[0], exported[1].Text
}

// A node that joins later gets the key, and nobody else does.
func TestPrivateKeyStaysWithNodes(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(1, func(int) string { return nodetest.WithDNSSEC("true") })
		first := c.Nodes[0]
		key, private := firstKey(first)
		second := c.Grow()
		c.Await("both sign", func() bool { return signsWith(first, key) && signsWith(second, key) })

		for _, who := range []link.Files{agentJoins(t, first, "berlin"), nodetest.IssueCertificate(t, first, link.Node, cluster.NewID(), "not-joined")} {
			if status, _ := nodetest.RawCall(t, who, first, http.MethodPost, zonekeys.Path, nil, []byte(`{"zones":["example.test."],"private":true}`)); status != http.StatusForbidden {
				t.Errorf("%s gets status %d", who.Cert, status)
			}
		}

		var stored map[string][]string
		_, encoded, _ := strings.Cut(strings.TrimSpace(private), "PrivateKey: ")
		raw, err := base64.StdEncoding.DecodeString(encoded)
		var backup bytes.Buffer
		if err := errors.Join(err, lifecycle.ReadJSON(filepath.Join(first.Dir, zonekeys.KeysFile), &stored), inside(first).own.Load().raft.WriteBackup(&backup)); err != nil {
			t.Fatal(err)
		}
		hasKey := func(text []byte) bool {
			return slices.ContainsFunc([]string{string(raw), encoded, hex.EncodeToString(raw), stored["example.test."][0]}, func(form string) bool {
				return bytes.Contains(text, []byte(form))
			})
		}
		if hasKey(backup.Bytes()) || !strings.Contains(backup.String(), key.Key) {
			t.Error("want only the public key in a backup")
		}
		for _, path := range []string{"/api/v1/config", "/api/v1/events", "/api/v1/dnssec", "/metrics"} {
			if code, text := askAPI(first, http.MethodGet, path, nil); code != http.StatusOK || hasKey([]byte(text)) {
				t.Errorf("%s: status %d, has the key: %t", path, code, hasKey([]byte(text)))
			}
		}
		for _, m := range c.Nodes {
			m.End()
			if err := filepath.Walk(m.Dir, func(path string, info fs.FileInfo, err error) error {
				if err != nil || !info.Mode().IsRegular() {
					return err
				}
				text, err := os.ReadFile(path)
				if has := hasKey(text); has != (info.Name() == zonekeys.KeysFile) || has && info.Mode() != 0o600 {
					t.Errorf("%s with mode %v has the key: %t", path, info.Mode(), has)
				}
				return err
			}); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestLostKeyComesBackFromExport(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		var value atomic.Value
		value.Store("true")
		c.Begin(1, func(int) string { return nodetest.WithDNSSEC(value.Load().(string)) })
		m, path := c.Nodes[0], filepath.Join(t.TempDir(), "key")
		key, private := firstKey(m)
		c.Await("the key may be a trust anchor", func() bool {
			z := m.State().Revision().Signed()[0]
			z.Keys, z.Wait = []dnssec.ZoneKey{{PublicKey: key, Step: dnssec.KeyActive}}, 0
			_, err := inside(m).own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventDNSSEC, Signed: dnssec.SignedZones{z}})
			return err == nil
		})
		m.End()
		if err := errors.Join(os.Truncate(filepath.Join(m.Dir, zonekeys.KeysFile), 40), os.WriteFile(path, []byte(private), 0o600)); err != nil {
			t.Fatal(err)
		}
		m.Start()
		if kept, _ := filepath.Glob(filepath.Join(m.Dir, zonekeys.KeysFile+".damaged-*")); len(kept) != 1 {
			t.Errorf("the damaged file is kept as %q", kept)
		}
		c.Await("SERVFAIL", func() bool {
			return inside(m).Leads() && signedAnswer(c, inside(m).dns).Rcode == dns.RcodeServerFailure
		})
		if err := inside(m).ready(); err == nil || !slices.Contains(rota.TroubleTexts(inside(m).Troubles()), err.Error()) {
			t.Errorf("readiness: %v", err)
		}
		value.Store("{key: {file: " + path + "}}")
		if err := inside(m).reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
		c.Await("the key signs again", func() bool { return signsWith(m, key) })
	})
}

// The state of an early release has neither zones nor keys.
func TestNodeSignsFromItsFile(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(1, func(int) string { return nodetest.WithDNSSEC("true") })
		m := c.Nodes[0]
		key, _ := firstKey(m)
		stored := m.State().Snapshot()
		stored.SharedZones, stored.Signed = nil, nil
		older, err := state.Restore(stored)
		if err != nil {
			t.Fatal(err)
		}
		s, err := openNameServer(inside(m).current.config().DNS, inside(m).own.Load().raft.ID(), func() *state.State { return older }, nil, inside(m).keys.Store, nil, c.Network(), quiet)
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = s.Run(t.Context()) })
		c.Await("the key signs", func() bool { return hasSignature(signedAnswer(c, s), key) })
	})
}

// A key signs for a while after it has left the file. Each edit is either refused, or served by pods that have never had the earlier file.
func TestNextPodHasTheKeysThatSign(t *testing.T) {
	testhelp.Long(t)
	const old = ", dnssec: {key: {file: DIR/old}}"
	for name, tt := range map[string]struct {
		dnssec  string
		change  func(dir string) error
		refused bool
	}{
		"dnssec is removed":            {"", nil, false},
		"another file":                 {", dnssec: {key: {file: DIR/new}}", nil, false},
		"removed with its file":        {"", func(dir string) error { return os.Remove(dir + "/old") }, true},
		"another key in the same file": {old, func(dir string) error { return os.Rename(dir+"/new", dir+"/old") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, name := range []string{"old", "new"} {
				_, key, _ := ed25519.GenerateKey(nil)
				der, err := x509.MarshalPKCS8PrivateKey(key)
				if err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			with := func(dnssec string) string {
				return strings.Replace(nodetest.OneStandby, "delegated: false", "delegated: false"+strings.ReplaceAll(dnssec, "DIR", dir), 1)
			}
			nodetest.WithReplicas(t, with(old), func(t *testing.T, c *nodetest.Cluster) {
				signers := func(m *nodetest.Node) (tags []uint16) {
					a, err := m.Query(new(dns.Msg).SetQuestion("www.lb.test.", dns.TypeA).SetEdns0(1232, true))
					c.Must(err)
					for _, rr := range a.Answer {
						if sig, ok := rr.(*dns.RRSIG); ok {
							tags = append(tags, sig.KeyTag)
						}
					}
					return tags
				}
				first := signers(c.Nodes[0])[0]
				if tt.change != nil {
					c.Must(errors.Join(os.Link(dir+"/old", dir+"/copy"), tt.change(dir)))
				}
				c.Edit(with(old), with(tt.dnssec))
				err := c.Leader().Reload()
				if refused := strings.Contains(fmt.Sprint(err), "a new pod would not find"); refused != tt.refused {
					t.Fatalf("the reload says: %v", err)
				} else if refused {
					standby := c.Nodes[1]
					_ = inside(standby).reload(t.Context(), "the file changed")
					standby.WantMetric("rota_config_last_reload_successful", 0)
					c.Must(os.Rename(dir+"/copy", dir+"/old"))
					c.Edit("www.lb.test", "web.lb.test") // reaches only the leader
					time.Sleep(5 * time.Second)
					standby.WantMetric("rota_config_last_reload_successful", 1)
					return
				}
				for range 2 { // the second pods learn it from pods that have only learnt it
					c.End()
					for _, m := range c.Nodes {
						c.Must(os.RemoveAll(m.Dir))
						m.Start()
					}
					time.Sleep(15 * time.Second)
					for _, m := range c.Nodes {
						if got := signers(m); !slices.Contains(got, first) {
							t.Fatalf("%s signs with %v, want %d", m.Name, got, first)
						}
					}
				}
			})
		})
	}
}
