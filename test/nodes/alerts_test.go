package nodes

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fault is something that fails for some time.
type fault struct {
	name  string
	begin func(*nodetest.Cluster)
	lasts time.Duration
	end   func(*nodetest.Cluster)
	fires []string // the alerts that must fire, sorted
}

var errMadeUp = errors.New("a fault that the test made")

func faults() []fault {
	falls := func(who ...string) (begin, end func(*nodetest.Cluster)) {
		return func(c *nodetest.Cluster) { c.SetStatus(rota.Down, who...) }, func(c *nodetest.Cluster) { c.SetStatus(rota.Up, who...) }
	}
	of := func(name string, lasts time.Duration, begin, end func(*nodetest.Cluster), fires ...string) fault {
		return fault{name, begin, lasts, end, fires}
	}
	down := func(name string, lasts time.Duration, who []string, fires ...string) fault {
		begin, end := falls(who...)
		return of(name, lasts, begin, end, fires...)
	}
	heal := func(c *nodetest.Cluster) {
		for _, s := range c.Servers {
			s.ClearFaults()
		}
	}
	var stopped []*nodetest.Node
	start := func(*nodetest.Cluster) {
		for _, m := range stopped {
			m.Start()
		}
		stopped = nil
	}
	return []fault{
		down("an endpoint is down", 10*time.Minute, []string{"192.0.2.10"}, "RotaEndpointDown"),
		down("a service is down", 10*time.Minute, []string{"192.0.2.20", "192.0.2.21"}, "RotaEndpointDown", "RotaServiceDegraded", "RotaServiceDown"),
		down("a check that only observes fails", 17*time.Minute, []string{"192.0.2.20:81"}, "RotaObservedDown"),
		down("one node does not reach an endpoint", 12*time.Minute, []string{"a 192.0.2.20"}, "RotaVantageDisagreement"),
		of("a node is gone", 10*time.Minute, func(c *nodetest.Cluster) {
			stopped = slices.DeleteFunc(slices.Clone(c.Nodes), func(m *nodetest.Node) bool { return m == c.Leader() })[:1]
			stopped[0].End()
		}, start, "RotaRaftLostRedundancy", "RotaVantageStale"),
		of("most nodes are gone", 6*time.Minute, func(c *nodetest.Cluster) {
			stopped = slices.Clone(c.Nodes[:2])
			stopped[0].End()
			stopped[1].End()
		}, start, "RotaRaftNoLeader"),
		of("all nodes are gone", 6*time.Minute, func(c *nodetest.Cluster) {
			stopped = slices.Clone(c.Nodes)
			c.End()
		}, start, "RotaAbsent"),
		of("a name server does not answer", 10*time.Minute, func(c *nodetest.Cluster) {
			s := c.Servers["bind"]
			s.Set(func() { s.Unread[""] = errMadeUp })
		}, heal, "RotaPublishFailing"),
		of("no name server answers", 37*time.Minute, func(c *nodetest.Cluster) {
			for _, s := range c.Servers {
				s.Set(func() { s.Unread[""] = errMadeUp })
			}
		}, heal, "RotaPublishFailing", "RotaReconcileStalled"),
		of("a name server takes no change", 15*time.Minute, func(c *nodetest.Cluster) {
			s := c.Servers["bind"]
			s.Set(func() { s.Refuses[""] = errMadeUp })
			c.SetStatus(rota.Down, "192.0.2.10")
		}, func(c *nodetest.Cluster) {
			heal(c)
			c.SetStatus(rota.Up, "192.0.2.10")
		}, "RotaDeadAddress", "RotaDrift", "RotaEndpointDown", "RotaPublishFailing", "RotaPublishersDisagree"),
		of("a change is not seen outside", 15*time.Minute, func(c *nodetest.Cluster) {
			s := c.Servers["bind"]
			www := rota.RRset{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.10", "192.0.2.11", "192.0.2.12"}}
			s.Set(func() { s.Outdated["www.example.test"] = www })
			c.SetStatus(rota.Down, "192.0.2.10")
		}, func(c *nodetest.Cluster) {
			heal(c)
			c.SetStatus(rota.Up, "192.0.2.10")
		}, "RotaDeadAddress", "RotaEndpointDown", "RotaNameServerFinding", "RotaNotVisible"),
		of("foreign addresses are seen outside", 15*time.Minute, func(c *nodetest.Cluster) {
			s := c.Servers["bind"]
			s.Set(func() {
				s.Outdated["www.example.test"] = rota.RRset{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"198.51.100.1"}}
			})
		}, heal, "RotaNameServerFinding"),
		// The alert waits 30 minutes, and a server that answers is next asked after up to 5.5.
		of("nothing is seen from outside", 38*time.Minute, func(c *nodetest.Cluster) {
			for _, s := range c.Servers {
				s.Set(func() { s.Unread["world"] = syscall.ENETUNREACH })
			}
		}, heal, "RotaProofBlind"),
		of("an endpoint comes and goes", 20*time.Minute, func(c *nodetest.Cluster) {
			for range 5 {
				c.SetStatus(rota.Down, "192.0.2.12")
				c.Advance(2 * time.Minute)
				c.SetStatus(rota.Up, "192.0.2.12")
				c.Advance(2 * time.Minute)
			}
		}, func(c *nodetest.Cluster) { c.Advance(20 * time.Minute) }, "RotaFlapping"),
		of("an edit is wrong", 5*time.Minute, func(c *nodetest.Cluster) { c.Edit("services:\n", "services:\n  half") },
			func(c *nodetest.Cluster) { c.Edit("services:\n  half", "services:\n") }, "RotaConfigReloadFailed"),
		of("a new check is wrong", 17*time.Minute, func(c *nodetest.Cluster) {
			c.SetStatus(rota.Down, "192.0.2.10:82", "192.0.2.11:82", "192.0.2.12:82")
			c.Edit("192.0.2.12], checks: [alive]", "192.0.2.12], checks: [alive, wrong]")
		}, func(c *nodetest.Cluster) { c.Edit("checks: [alive, wrong]", "checks: [alive]") }, "RotaCheckOnTrial"),
		of("a limit holds a change", 10*time.Minute, func(c *nodetest.Cluster) {
			c.Edit("services:\n", "safety: {max_change: {records: 1%, min_records: 1}}\nservices:\n")
			c.SetStatus(rota.Down, "192.0.2.20")
			c.Advance(time.Minute) // so that bind holds the change of www, which slow makes
			c.SetStatus(rota.Down, "192.0.2.10")
		}, func(c *nodetest.Cluster) {
			c.SetStatus(rota.Up, "192.0.2.10", "192.0.2.20")
			c.Edit("safety: {max_change: {records: 1%, min_records: 1}}\n", "")
		}, "RotaDeadAddress", "RotaChangeHeld", "RotaEndpointDown", "RotaPublishersDisagree"),
		of("another installation takes a zone", 10*time.Minute, func(c *nodetest.Cluster) {
			c.ChangeRecord("bind", provider.FenceKey("example.test."), fmt.Sprintf("%q", provider.Fence{Owner: "others", ID: "others", Epoch: 1000, Seq: 1, By: "x"}))
		}, func(c *nodetest.Cluster) {
			c.Order(0, "POST instructions", api.InstructionRequest{Verb: "import", Publisher: "bind", Zone: nodetest.Zone, From: "others", Reason: "it is ours"})
		}, "RotaPublishFailing", "RotaZoneOwnedByAnother"),
		// The fault continues under the next leader: the alert for the former one must end.
		of("a name server does not answer one node", 10*time.Minute, func(c *nodetest.Cluster) {
			leader, s := c.Leader().Name, c.Servers["bind"]
			s.Set(func() { s.Unread[leader] = errMadeUp })
		}, func(c *nodetest.Cluster) {
			c.Transfer("")
		}, "RotaPublishFailing"),
	}
}

// Each fault fires its alerts and no others, and they end soon after it.
func TestAlertsFireAndEnd(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	var read *nodetest.Scrapes
	var questions []nodetest.Question
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, strings.Replace(nodetest.WeekText, "services:", "  wrong: {type: tcp, port: 82}\nservices:", 1))
		c.Advance(5 * time.Minute)
		all := faults()
		for _, f := range all[:testhelp.Size(3, len(all))] {
			c.Log("%s", f.name)
			begun := time.Now()
			f.begin(c)
			c.Advance(f.lasts - time.Since(begun))
			var want []string
			for _, name := range f.fires {
				want = append(want, fmt.Sprintf(`{alertname="%s"}`, name))
			}
			fired := fmt.Sprintf(`group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[%v]))`, f.lasts)
			questions = append(questions, nodetest.Question{Expr: fired, At: c.Scrapes.End(), Want: want})
			f.end(c)
			c.Advance(6 * time.Minute)
			questions = append(questions, nodetest.Question{Expr: `ALERTS{alertstate="firing"}`, At: c.Scrapes.End()})
		}
		read = c.Scrapes
	})
	read.Ask(t, nodetest.ByServiceMonitor, questions...)
	read.Ask(t, nodetest.ByPlainServiceMonitor, questions...)
}

// Each alert fires in a test: above, or in config/alerts_test.yaml.
func TestEveryAlertHasItsFault(t *testing.T) {
	t.Parallel()
	var fires []string
	for _, f := range faults() {
		fires = append(fires, f.fires...)
	}
	b, err := os.ReadFile("../../config/alerts_test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Tests []struct {
			Cases []struct {
				Alert string `yaml:"alertname"`
				Want  []any  `yaml:"exp_alerts"`
			} `yaml:"alert_rule_test"`
		}
	}
	if err := yaml.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}
	for _, x := range file.Tests {
		for _, c := range x.Cases {
			if len(c.Want) > 0 {
				fires = append(fires, c.Alert)
			}
		}
	}
	for _, a := range nodetest.AlertRules(t) {
		if !slices.Contains(fires, a.Alert) {
			t.Errorf("no test has a fault for which %s fires", a.Alert)
		}
	}
}
