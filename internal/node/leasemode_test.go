package node

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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

// notifiers returns the nodes that have sent a message.
func notifiers(c *nodetest.Cluster) string {
	nodes := map[string]bool{}
	for _, x := range c.Messages() {
		nodes[x.Node] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(nodes)), " ")
}

func TestReplicasDecideWithoutAPIServer(t *testing.T) {
	testhelp.Long(t)
	for name, tt := range map[string]struct {
		apiServer  kubetest.Connection
		diesBefore time.Duration // the endpoint
		holderDies bool
		notifiers  string
	}{
		"refused":                  {kubetest.Refused, 0, false, "a"},
		"silent":                   {kubetest.Silent, 0, false, "a"},
		"just after the endpoint":  {kubetest.Refused, 5 * time.Second, false, "a"},
		"together with the holder": {kubetest.Silent, 0, true, "b c"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
				c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite+":80")
				time.Sleep(tt.diesBefore)
				c.ConnectAPIServer(tt.apiServer)
				running := c.Nodes
				if tt.holderDies {
					c.Nodes[0].Kill()
					running = running[1:]
				}
				time.Sleep(nodetest.FailoverWithoutLeader - tt.diesBefore)
				c.WantAnswerOfAll("www", nodetest.StandbySite, time.Minute)
				for _, m := range running {
					m.WantNagios("WARNING for www.lb.test: 1 of 2 endpoints up; alone: .*API server.*the Lease rota/rota cannot be read")
					m.WantMetric("rota_raft_has_leader", 0)
					m.WantMetric("rota_raft_is_leader", 0)
					m.WantMetric("rota_deciding_alone", 1)
					_, err := m.Send(http.MethodGet, "/readyz", "*/*", nil)
					c.Must(err)
				}
				if got := notifiers(c); got != tt.notifiers {
					t.Errorf("messages come from %q, want %q", got, tt.notifiers)
				}

				c.ConnectAPIServer(kubetest.Connected)
				c.WantAnswerOfAll("www", nodetest.StandbySite, nodetest.UntilAgreed) // although the stored state has the dead address
				c.Nodes[0].Start()
				c.SetStatus(rota.Up, nodetest.MainSite+":80")
				time.Sleep(2 * time.Minute)
				c.WantAgreement("www", nodetest.MainSite)
				for _, m := range c.Nodes {
					if m.WantNagios("^2 of 2 services OK"); m != c.Leader() {
						m.WantMetric("rota_probe_targets", 0)
					}
				}
			})
		})
	}
}

// The Lease is renewed in all these cases, and the watch of a standby has no error.
func TestStandbyNoticesThatItGetsNoDecisions(t *testing.T) {
	testhelp.Long(t)
	for name, tt := range map[string]struct {
		fault func(holder, standby *nodetest.Node)
		alone float64
	}{
		"its watch is dead":         {func(_, m *nodetest.Node) { m.SetAPIServer(kubetest.SilentWatches) }, 0},
		"the holder may not store":  {func(m, _ *nodetest.Node) { m.Process().Kubernetes.Intercept(kubetest.ForbidWrites("configmaps")) }, 1},
		"the holder's disk is full": {func(m, _ *nodetest.Node) { m.Room.Store(1) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
				tt.fault(c.Nodes[0], c.Nodes[1])
				c.SetStatus(rota.Down, nodetest.MainSite)
				time.Sleep(nodetest.FailoverWithoutLeader)
				c.WantAnswerOfAll("www", nodetest.StandbySite, time.Minute)
				c.Nodes[1].WantMetric("rota_deciding_alone", tt.alone)
				if got := notifiers(c); got != "a" {
					t.Errorf("messages come from %q", got)
				}
				c.Order(1, "POST reload", nil)
				c.Nodes[0].Kill() // a stop would report the fault
			})
		})
	}
}

func TestHolderDecidesBeforeItsTermIsStored(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[0]
		published := func() string {
			got, _ := (&faultRun{Cluster: c}).ask(&watchedAnswer{})
			return strings.Join(got, " ")
		}
		c.Await("the other DNS has the main site", func() bool { return published() == nodetest.MainSite })
		m.Process().ForbidStoring(true)
		m.Room.Store(nodetest.DiskFull) // the next event ends the term
		c.SetStatus(rota.Down, nodetest.PoolHost)
		time.Sleep(nodetest.FailoverWithoutLeader)
		c.SetStatus(rota.Up, nodetest.PoolHost)
		m.Room.Store(0)
		time.Sleep(3 * time.Minute)
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(nodetest.FailoverWithoutLeader)
		if c.WantAnswerOfAll("www", nodetest.StandbySite, time.Minute); published() != nodetest.MainSite {
			t.Error("it has published in a term that the next leader would use again")
		}
		m.Process().ForbidStoring(false)
		c.Await("the other DNS has the standby", func() bool { return published() == nodetest.StandbySite })
	})
}

func TestFullDiskOfAReplicaIsReportedWhileItLasts(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[1]
		m.Room.Store(nodetest.DiskFull)
		c.Nodes[2].End()
		c.Nodes[0].End()
		time.Sleep(5 * time.Second)
		c.Nodes[0].Start()
		time.Sleep(time.Minute)
		if got := fmt.Sprint(m.Status().Trouble); !strings.Contains(got, "cannot be written to the data directory") || strings.Contains(got, "delete") {
			t.Errorf("it says %s", got)
		}
		m.Room.Store(0)
		c.Await("it is healthy", func() bool { return m.Status().Healthy })
	})
}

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

// Each interruption is too short for the Lease to expire.
func TestFlappingHolderStepsDown(t *testing.T) {
	testhelp.Long(t)
	for name, x := range map[string]struct {
		fault          kubetest.Connection
		pause          time.Duration
		all, stepsDown bool
	}{
		"its link flaps":              {fault: kubetest.Silent, pause: time.Second, stepsDown: true},
		"only it is refused":          {fault: kubetest.Refused, pause: 5 * time.Second, stepsDown: true},
		"its link seldom fails":       {fault: kubetest.Silent, pause: 73 * time.Second},
		"the API server is slow":      {fault: kubetest.Silent, pause: 5 * time.Second, all: true},
		"the API server is restarted": {fault: kubetest.Refused, pause: 5 * time.Second, all: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
				holder := c.Leader()
				for range 4 {
					if holder.SetAPIServer(x.fault); x.all {
						c.ConnectAPIServer(x.fault)
					}
					time.Sleep(6 * time.Second)
					c.ConnectAPIServer(kubetest.Connected)
					time.Sleep(x.pause)
				}
				c.Await("a replica leads", func() bool { return c.Leader() != nil })
				if got := c.Leader() != holder; got != x.stepsDown {
					t.Errorf("another replica leads: %v", got)
				}
			})
		})
	}
}

func TestHolderStaysIfAllLinksFlap(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		holder := c.Leader()
		for _, m := range slices.Repeat(c.Nodes, 4) {
			m.SetAPIServer(kubetest.Refused)
			time.Sleep(6 * time.Second)
			m.SetAPIServer(kubetest.Connected)
			if time.Sleep(6 * time.Second); c.Leader() != holder {
				t.Fatal("the holder has stepped down")
			}
		}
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

// Only the holder has probed, so the standbys begin anew. The worst moment is just before its verdict.
func TestHolderIsLostWhileItsProbesFail(t *testing.T) {
	for name, fault := range map[string]func(c *nodetest.Cluster){
		"holder crashes":       func(c *nodetest.Cluster) { c.Leader().Kill() },
		"API server is silent": func(c *nodetest.Cluster) { c.ConnectAPIServer(kubetest.Silent) },
		"all crash and start": func(c *nodetest.Cluster) {
			for _, m := range c.Nodes {
				m.Kill()
				m.Start()
			}
		},
	} {
		for phase := range 5 { // of the interval of the check
			t.Run(fmt.Sprint(name, "/", phase), func(t *testing.T) {
				nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
					const faultAfter = 12 * time.Second
					time.Sleep(time.Duration(2*phase) * time.Second)
					c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite+":80")
					time.Sleep(faultAfter)
					fault(c)
					time.Sleep(nodetest.FailoverWithoutLeader - faultAfter)
					c.WantAnswerOfAll("www", nodetest.StandbySite, 0)
				})
			})
		}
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

// The standby has not noticed the fault yet, and reaches the holder.
func TestOrderHereCountsAtTheStandbyThatGotIt(t *testing.T) {
	for name, fault := range map[string]func(holder *nodetest.Node){
		"no fault":               func(*nodetest.Node) {},
		"API server refuses":     func(m *nodetest.Node) { m.SetAPIServer(kubetest.Refused) },
		"API server is silent":   func(m *nodetest.Node) { m.SetAPIServer(kubetest.Silent) },
		"state cannot be stored": func(m *nodetest.Node) { m.Process().ForbidStoring(true) },
	} {
		for verb, want := range map[string]string{"drain": nodetest.StandbySite, "ready": nodetest.MainSite} {
			t.Run(name+"/"+verb, func(t *testing.T) {
				nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
					m := c.Nodes[2]
					if verb == "drain" {
						fault(c.Leader())
					}
					reply, err := m.DrainMainSite("www", true)
					if c.Must(err); verb == "ready" {
						fault(c.Leader())
						c.Must(m.Request("DELETE overrides?match=www.lb.test&here=true", nil, &reply))
					}
					if l := reply.Local; (l == nil) != (name == "no fault") || l != nil && l.Node != m.Name {
						t.Errorf("it counts only at %+v", l)
					}
					m.WantAnswer("www", want, nodetest.UntilAgreed)
					for _, x := range c.Nodes {
						x.Reconnect()
						x.Process().ForbidStoring(false)
					}
					m.WantAnswer("www", want, nodetest.UntilAgreed)
					c.WantAgreement("www", want)
				})
			})
		}
	}
}

// The holder's log takes the order, and loses it with the Lease.
func TestOrderHereOutlivesTheLease(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		c.ConnectAPIServer(kubetest.Refused)
		if r, err := c.Nodes[0].DrainMainSite("db", true); err != nil || r.Local == nil {
			t.Fatalf("%+v, %v", r.Local, err)
		}
		c.Nodes[0].WantAnswer("db", nodetest.StandbySite, time.Minute)
		if got := notifiers(c); got != "a b c" {
			t.Errorf("messages come from %q, although the answers of the replicas differ", got)
		}
		c.Nodes[1].SetAPIServer(kubetest.Connected)
		c.Await("another replica leads", func() bool { return c.Leader() != nil })
		c.ConnectAPIServer(kubetest.Connected)
		c.Nodes[0].WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
	})
}

func TestFrozenReplicaKeepsItsAnswersAfterARestart(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(_ *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[1]
		c.Order(1, "POST freeze", map[string]any{"here": true, "reason": "a test"})
		m.Kill()
		m.Start()
		time.Sleep(time.Second)
		c.SetStatus(rota.Down, nodetest.MainSite)
		m.WantAnswer("www", nodetest.MainSite, time.Minute)
		c.Nodes[2].WantAnswer("www", nodetest.StandbySite, 0)
	})
}

// Its alerts would lack the id of the cluster, so nobody could resolve them.
func TestReplicaWithoutAStateTellsNobody(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Add()
		m.SetAPIServer(kubetest.Refused)
		m.Start()
		time.Sleep(2 * time.Minute)
		if got, err := m.Resolve("www.lb.test"); err == nil || notifiers(c) != "" {
			t.Errorf("it answers %v, and messages come from %q", got, notifiers(c))
		}
	})
}

// What a standby alone has found counts only until the leader confirms the opposite.
func TestStandbyReturnsToTheLeadersVerdict(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[1]
		m.SetAPIServer(kubetest.Silent)
		c.SetStatus(rota.Down, "b "+nodetest.MainSite)
		c.Nodes[2].WantAnswer("www", nodetest.MainSite, time.Minute)
		m.WantAnswer("www", nodetest.StandbySite, 0)
		if got := notifiers(c); got != "b" {
			t.Errorf("messages come from %q", got)
		}
		m.SetAPIServer(kubetest.Connected)
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

func TestChangeOfHolderTellsNobody(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		for _, end := range []func(*nodetest.Node){(*nodetest.Node).End, (*nodetest.Node).Kill, (*nodetest.Node).End} {
			m := c.Leader()
			end(m)
			c.WantAnswerOfAll("www", nodetest.MainSite, time.Minute)
			m.Start()
		}
		if got := notifiers(c); got != "" {
			t.Errorf("messages come from %q", got)
		}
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

func TestReplicasWithoutServices(t *testing.T) {
	zone, services, _ := strings.Cut(nodetest.OneStandby, "services:")
	nodetest.WithReplicas(t, zone+"services: {}", func(t *testing.T, c *nodetest.Cluster) {
		for _, edit := range []struct {
			old, text string
			want      int
		}{{"", "", dns.RcodeNameError}, {"services: {}", "services:" + services, dns.RcodeSuccess}, {services, " {}", dns.RcodeNameError}} {
			c.Edit(edit.old, edit.text)
			time.Sleep(5 * time.Second)
			for _, m := range c.Nodes {
				if a, err := m.Query(new(dns.Msg).SetQuestion("www.lb.test.", dns.TypeA)); err != nil || a.Rcode != edit.want {
					t.Errorf("%s with %q: %v, %v", m.Name, edit.text, a, err)
				}
			}
		}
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
