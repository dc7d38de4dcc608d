package node

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestHangingDiskOfAReplicaIsReportedWhileItLasts(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[0]
		m.Room.Store(nodetest.DiskHangs)
		_, _ = m.DrainMainSite("db", false)
		c.ConnectAPIServer(kubetest.Refused)
		time.Sleep(time.Minute)
		m.SetAPIServer(kubetest.Connected)
		c.Await("it names the disk", func() bool { return strings.Contains(fmt.Sprint(m.Status().Trouble), errDiskHangs.Error()) })
		c.ConnectAPIServer(kubetest.Connected)
		m.Room.Store(0)
		c.Await("it is healthy", func() bool { return m.Status().Healthy })
	})
}

func TestNewHolderWithHangingDisk(t *testing.T) {
	testhelp.Long(t)
	for name, then := range map[string]func(c *nodetest.Cluster, m *nodetest.Node){
		"stops": func(_ *nodetest.Cluster, m *nodetest.Node) { m.End() },
		"stops during a reload": func(_ *nodetest.Cluster, m *nodetest.Node) {
			m.Process().HangUp()
			time.Sleep(time.Second)
			m.End()
		},
		"leaves the Lease to another": func(c *nodetest.Cluster, _ *nodetest.Node) {
			c.Nodes[0].Start()
			c.Await("the other leads", func() bool { return c.Leader() == c.Nodes[0] })
		},
		"leads when its disk works": func(c *nodetest.Cluster, m *nodetest.Node) {
			time.Sleep(2 * maxOpenTime)
			m.Room.Store(0)
			c.Await("it leads", func() bool { return c.Leader() == m && m.Status().Healthy })
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(_ *testing.T, c *nodetest.Cluster) {
				m := c.Nodes[1]
				m.Room.Store(nodetest.DiskHangs)
				c.Nodes[2].End()
				c.Nodes[0].End()
				time.Sleep(5 * time.Second)
				then(c, m)
				m.Room.Store(0)
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestStandbyProbesOnlyWhileRenewalsAreLate(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[2]
		probes := func(targets float64, seconds int) {
			t.Helper()
			for range seconds {
				m.WantMetric("rota_probe_targets", targets)
				time.Sleep(time.Second)
			}
		}
		probes(0, 20)
		for range 5 {
			m.SetAPIServer(kubetest.Refused)
			time.Sleep(3500 * time.Millisecond)
			m.SetAPIServer(kubetest.Connected)
			probes(4, 5)
		}
		time.Sleep(keepProbingFor)
		probes(0, 20)
	})
}

func TestOrderHereAtAStandby(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[2]
		c.ConnectAPIServer(kubetest.Refused)
		c.Await("nobody leads", func() bool { return c.Leader() == nil })
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(nodetest.FailoverWithoutLeader)
		c.WantAnswerOfAll("db", nodetest.MainSite, 0) // it waits for a person
		if _, err := m.DrainMainSite("db", false); !strings.Contains(fmt.Sprint(err), "--here") {
			t.Errorf("without --here: %v", err)
		}
		if err := inside(m).mode.leader().Append(t.Context(), new(state.Update)); !strings.Contains(fmt.Sprint(err), "no replica holds the Lease") {
			t.Errorf("a dynamic update: %v", err)
		}
		if r, err := m.DrainMainSite("db", true); err != nil || r.Local == nil || r.Local.NotStored != "" {
			t.Fatalf("with --here: %+v, %v", r.Local, err)
		}
		m.WantAnswer("db", nodetest.StandbySite, 0)

		m.Kill()
		m.Start()
		time.Sleep(storedCopyDelay)
		m.WantAnswer("www", nodetest.StandbySite, 0)
		c.SetStatus(rota.Up, nodetest.MainSite)
		m.WantAnswer("db", nodetest.StandbySite, 30*time.Second)

		c.Nodes[0].SetAPIServer(kubetest.Connected)
		c.Await("a replica leads", func() bool { return c.Leader() != nil })
		c.ConnectAPIServer(kubetest.Connected)
		m.WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
	})
}

// A holder does not notice that its watch is silent, because it needs no events from it.
func TestCopyOfTheStoredStateNeedsNoWatch(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Leader()
		m.SetAPIServer(kubetest.SilentWatches)
		_, err := m.DrainMainSite("www", false)
		c.Must(err)
		time.Sleep(2 * storedCopyDelay)

		m.SetAPIServer(kubetest.Refused)
		m.Kill()
		m.Start()
		time.Sleep(storedCopyDelay)
		m.WantAnswer("www", nodetest.StandbySite, 0)
	})
}

func TestEveryNodeHasTheSameParts(t *testing.T) {
	for mode, size := range map[nodetest.Mode]int{nodetest.Alone: 1, nodetest.Raft: 2, nodetest.Lease: 2} {
		t.Run(string(mode), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, dir, nodetest.OneStandby, nodetest.InMode(mode, size))
				time.Sleep(15 * time.Second)
				c.SetText(c.Text() + "mistake: 1\n")
				for _, m := range slices.Backward(c.Nodes) {
					m.WantAnswer("www", nodetest.MainSite, 0)
					synctest.Wait()
					before := m.Metric("rota_dns_responses_total")
					m.WantAnswer("www", nodetest.MainSite, 0)
					if synctest.Wait(); m.Metric("rota_dns_responses_total") <= before {
						t.Errorf("%s does not count its answers", m.Name)
					}
					if inside(m).reload(t.Context(), "the file changed") == nil {
						t.Error("a wrong file is in force")
					}
					m.WantMetric("rota_config_last_reload_successful", 0)
					m.WantNagios("WARNING.*configuration file is not in force")
					for _, path := range []string{"/", "/cluster", "/events", "/services/www.lb.test"} {
						if page, err := m.Send(http.MethodGet, path, "text/html", nil); !bytes.Contains(page, []byte("shown by "+m.Name)) {
							t.Errorf("%s at %s: %v", path, m.Name, err)
						}
					}
				}
			})
		})
	}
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
