package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// testAuthority issues the certificates of endpoints.
type testAuthority struct {
	t    *testing.T
	key  *ecdsa.PrivateKey
	root *x509.Certificate
	file string
}

// newTestAuthority returns an authority that is valid in virtual time, which begins in the year 2000.
func newTestAuthority(t *testing.T) *testAuthority {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	a := &testAuthority{t: t, key: key, file: filepath.Join(t.TempDir(), "ca.pem"), root: &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}}
	a.root.Subject.CommonName = "root"
	if err := os.WriteFile(a.file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.sign(a.root)}), 0o600); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *testAuthority) sign(c *x509.Certificate) []byte {
	der, err := x509.CreateCertificate(rand.Reader, c, a.root, a.key.Public(), a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return der
}

// issue returns a certificate with a lifetime of 100 minutes.
func (a *testAuthority) issue(end time.Time) *tls.Certificate {
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(end.Unix()), NotBefore: end.Add(-100 * time.Minute), NotAfter: end, DNSNames: []string{"www.example.test"},
	}
	return &tls.Certificate{Certificate: [][]byte{a.sign(leaf)}, PrivateKey: a.key}
}

// serveTLS runs an endpoint on port 8443. Its certificate can be replaced.
func serveTLS(c *nodetest.Cluster, address string, first *tls.Certificate) *atomic.Pointer[tls.Certificate] {
	current := new(atomic.Pointer[tls.Certificate])
	current.Store(first)
	listener, err := c.Net.Process(address).Listen(c.T.Context(), "tcp", address+":8443")
	c.Must(err)
	server := &http.Server{
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0),
		TLSConfig: &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return current.Load(), nil }},
	}
	go func() { _ = server.ServeTLS(listener, "", "") }() // returns when the server is closed
	c.T.Cleanup(func() { _ = server.Close() })
	return current
}

// Neither certificate changes a verdict, so only the evidence of the probes tells the judge.
func TestNextProbeRenewsTheReport(t *testing.T) {
	ca := newTestAuthority(t)
	nodetest.WithReadiness(t, nodetest.Alone, 1, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		lasting, ending := ca.issue(time.Now().Add(time.Hour)), ca.issue(time.Now().Add(9*time.Minute))
		serveTLS(c, "192.0.2.10", lasting)
		standby := serveTLS(c, "192.0.2.11", lasting)
		c.Edit("type: tcp, port: 80", fmt.Sprintf("type: https, port: 8443, ca: %q", ca.file))
		time.Sleep(time.Minute)
		for range 3 {
			for notReady, certificate := range []*tls.Certificate{lasting, ending} {
				standby.Store(certificate)
				time.Sleep(rota.DefaultTiming().Interval + judgeEvery + time.Second)
				var report status.FailoverReport
				c.Must(c.Leader().Request("GET readiness", nil, &report))
				if report.NotReady != notReady {
					c.T.Fatalf("%d names are not ready, want %d: %+v", report.NotReady, notReady, report.Entries)
				}
			}
		}
	})
}

// Under a Lease only the holder probes, so the standbys know of the certificate only from its report.
func TestCertificateOfTheStandbyRunsOut(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	for mode, nodes := range map[nodetest.Mode]int{nodetest.Alone: 1, nodetest.Raft: 3, nodetest.Lease: 2} {
		t.Run(string(mode), func(t *testing.T) {
			ca := newTestAuthority(t)
			nodetest.WithReadiness(t, mode, nodes, nodetest.ReadinessText, func(c *nodetest.Cluster) {
				end := time.Now().Add(12 * time.Minute).Truncate(time.Second)
				serveTLS(c, "192.0.2.10", ca.issue(end.Add(time.Hour)))
				standby := serveTLS(c, "192.0.2.11", ca.issue(end))
				c.Edit("type: tcp, port: 80", fmt.Sprintf("type: https, port: 8443, ca: %q", ca.file))
				time.Sleep(time.Until(end) - 10*time.Minute - 10*time.Second)
				nodetest.AllJudge(c, "ready")
				nodetest.HasMetric(c.Leader(), fmt.Sprintf(`rota_endpoint_certificate_expiry_timestamp_seconds{endpoint="192.0.2.11",service="www.example.test"} %g`, float64(end.Unix())))

				time.Sleep(20*time.Second + rejudgeAfter)
				nodetest.AllJudge(c, "not_ready, certificate_ends 192.0.2.11")
				nodetest.AllHaveProblems(c, "unready")
				nodetest.HasMetric(c.Nodes[nodes-1], `rota_failover_not_ready_services{cause="certificate_ends",condition="standby",severity="defect"} 1`)

				time.Sleep(time.Until(end) + 5*time.Minute)
				nodetest.AllHaveProblems(c, "degraded")
				if got := nodetest.FailoverOf(c.Leader()); got != "not_ready, certificate_refused 192.0.2.11" {
					c.T.Errorf("after the expiry, the leader says %q", got)
				}
				nodetest.WasTold(c, "www.example.test is not ready for a failover") // and not that this is over

				standby.Store(ca.issue(end.Add(time.Hour)))
				time.Sleep(7 * time.Minute)
				nodetest.AllJudge(c, "ready")
				nodetest.WasTold(c, "Over: 192.0.2.11 (certificate_ends)")
			})
		})
	}
}

// The cluster address of the second node is not that of the endpoint, so only that node knows where it runs.
// Its place is a risk only for db, because the other node fails www over alone.
func TestNodesTellEachOtherTheirAddresses(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		zones := filepath.Join(t.TempDir(), "zones")
		if err := os.WriteFile(zones, []byte("- Name: example.test\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Surround = func(m *nodetest.Node, e *environment.Environment) {
			e.Addresses = func(*config.Config) []netip.Addr {
				return []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(m.Index)})}
			}
			e.Backend = func(config.Publisher, provider.ServiceStatuses) (provider.Backend, error) {
				return mock.New(mock.Options{Zones: zones})
			}
		}
		const db = "db.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], publish: hosted, policy: {failback: manual}}"
		text := strings.Replace(hostedConfig("hosted", "token", ""), "services: {", "services: {"+db+", ", 1)
		c.Begin(2, func(int) string { return text })
		time.Sleep(20 * time.Second)
		for _, m := range c.Nodes {
			isOnEndpoint := func(e readiness.Finding) bool { return e.Cause == readiness.NodeOnEndpoint && e.Subject == "192.0.2.1" }
			for name, isRisk := range map[rota.Name]bool{"db.example.test.": true, "www.example.test.": false} {
				got := inside(m).failover.judgeService(m.State(), m.State().Service(name))
				if slices.ContainsFunc(got.Findings, isOnEndpoint) != isRisk {
					t.Errorf("%s finds for %s: %+v", m.Name, name, got)
				}
			}
		}
	})
}

func TestLargeReportFitsIntoAReply(t *testing.T) {
	testhelp.Long(t)
	for _, entries := range []int{100, 2000} {
		r := status.FailoverReport{Report: readiness.Report{NotReady: 100_000}}
		names := slices.Repeat([]rota.Name{rota.Name(strings.Repeat("x", 250))}, readiness.MaxNames)
		r.Entries = slices.Repeat([]readiness.Entry{{Count: 1000, Names: names}}, entries)
		reply := replyWith(r)
		b, _ := json.Marshal(reply)
		if got := reply.Report; len(b) > membership.MaxPeerAnswer || len(got.Entries) == 0 || len(got.Entries)+got.LeftOut != entries {
			t.Errorf("of %d entries, the reply has %d in %d bytes", entries, len(got.Entries), len(b))
		}
		if len(r.Entries[0].Names) != readiness.MaxNames {
			t.Error("the leader's own report was changed")
		}
	}
}

// For example, three causes each have as many entries and names as a report lists.
func TestFollowerGetsAllNamesOfAReportAboveAMegabyte(t *testing.T) {
	names := slices.Repeat([]rota.Name{"www.a-shop-of-a-customer.example.org."}, readiness.MaxNames)
	var r status.FailoverReport
	r.Entries = slices.Repeat([]readiness.Entry{{Count: len(names), Names: names}}, 3*readiness.MaxEntries)
	if got := replyWith(r).Report; jsonSize(r) < 1<<20 || jsonSize(*got) != jsonSize(r) {
		t.Errorf("of %d bytes, the reply has %d", jsonSize(r), jsonSize(*got))
	}
}

func TestJudgmentIsRepeatedWhenAFactChanges(t *testing.T) {
	st := new(state.State)
	gather := func() *readiness.Facts {
		return &readiness.Facts{
			Now: time.Now(), State: st,
			Probe:      func(rota.TargetID) readiness.Probe { return readiness.Probe{} },
			OldTTLs:    func(string, rota.Name) readiness.OldTTL { return readiness.OldTTL{} },
			Nodes:      []readiness.Node{{Name: "n1", Writes: map[string]readiness.Evidence{"dns": {Result: readiness.Holds}}}},
			Publishers: []readiness.Publisher{{Name: "dns", ProxiesNew: func(bool) bool { return true }}},
		}
	}
	for name, c := range map[string]struct {
		wait            time.Duration
		evidenceChanges uint64
		edit            func(*readiness.Facts)
		holds           bool
	}{
		"nothing changes":   {wait: rejudgeAfter - time.Second, holds: true},
		"time passes":       {wait: rejudgeAfter},
		"new evidence":      {evidenceChanges: 1},
		"a new state":       {edit: func(f *readiness.Facts) { f.State = new(state.State) }},
		"a freeze":          {edit: func(f *readiness.Facts) { f.Frozen = true }},
		"a refused key":     {edit: func(f *readiness.Facts) { f.Nodes[0].Writes["dns"] = readiness.Evidence{Result: readiness.Fails} }},
		"no proxy any more": {edit: func(f *readiness.Facts) { f.Publishers[0].ProxiesNew = func(bool) bool { return false } }},
		"a new zone":        {edit: func(f *readiness.Facts) { f.Publishers[0].Zones = []readiness.Zone{{Name: "example.org."}} }},
	} {
		synctest.Test(t, func(t *testing.T) {
			first := gather()
			judged := inputsOf(first, 0)
			if first.Publishers[0].ProxiesNew == nil || first.Probe == nil {
				t.Error("inputsOf has changed the facts")
			}
			time.Sleep(c.wait)
			later := gather()
			if c.edit != nil {
				c.edit(later)
			}
			if got := judged.stillHoldFor(inputsOf(later, c.evidenceChanges)); got != c.holds {
				t.Errorf("%s: the judgment still holds: %t", name, got)
			}
		})
	}
}

// A busy machine needs a tenth of a second for some hundred names.
func TestNewStateShortensTheRestOfTheJudge(t *testing.T) {
	for hasNewState, want := range map[bool]time.Duration{true: 2 * time.Second, false: 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			rest := judgeRest{time.Now(), 100 * time.Millisecond}
			for !rest.isOver(hasNewState) {
				time.Sleep(time.Second)
			}
			if got := time.Since(rest.began); got != want {
				t.Errorf("a new state: %t; the judge rests for %v, want %v", hasNewState, got, want)
			}
		})
	}
}

// reflect.DeepEqual never finds two functions equal, so one function among the inputs makes an idle node judge for ever.
func TestFunctionsAmongTheFactsCauseNoJudgment(t *testing.T) {
	facts := &readiness.Facts{State: &state.State{}}
	for _, field := range reflect.ValueOf(facts).Elem().Fields() {
		if field.Kind() == reflect.Func {
			field.Set(reflect.MakeFunc(field.Type(), func([]reflect.Value) []reflect.Value { return nil }))
		}
	}
	if !inputsOf(facts, 0).stillHoldFor(inputsOf(facts, 0)) {
		t.Error("equal facts count as changed: clear the new function in inputsOf")
	}
}
