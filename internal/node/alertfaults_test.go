package node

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
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fault is something that fails for some time.
type fault struct {
	name  string
	begin func(*quickCluster)
	lasts time.Duration
	end   func(*quickCluster)
	fires []string // the alerts that must fire, sorted
}

var errMadeUp = errors.New("a fault that the test made")

func faults() []fault {
	falls := func(who ...string) (begin, end func(*quickCluster)) {
		return func(c *quickCluster) { c.setStatus(rota.Down, who...) }, func(c *quickCluster) { c.setStatus(rota.Up, who...) }
	}
	of := func(name string, lasts time.Duration, begin, end func(*quickCluster), fires ...string) fault {
		return fault{name, begin, lasts, end, fires}
	}
	down := func(name string, lasts time.Duration, who []string, fires ...string) fault {
		begin, end := falls(who...)
		return of(name, lasts, begin, end, fires...)
	}
	heal := func(c *quickCluster) {
		for _, s := range c.servers {
			s.clearFaults()
		}
	}
	var stopped []*quickNode
	start := func(*quickCluster) {
		for _, m := range stopped {
			m.start()
		}
		stopped = nil
	}
	return []fault{
		down("an endpoint is down", 10*time.Minute, []string{"192.0.2.10"}, "RotaEndpointDown"),
		down("a service is down", 10*time.Minute, []string{"192.0.2.20", "192.0.2.21"}, "RotaEndpointDown", "RotaServiceDegraded", "RotaServiceDown"),
		down("a check that only observes fails", 17*time.Minute, []string{"192.0.2.20:81"}, "RotaObservedDown"),
		down("one node does not reach an endpoint", 12*time.Minute, []string{"a 192.0.2.20"}, "RotaVantageDisagreement"),
		of("a node is gone", 10*time.Minute, func(c *quickCluster) {
			stopped = slices.DeleteFunc(slices.Clone(c.nodes), func(m *quickNode) bool { return m == c.leader() })[:1]
			stopped[0].end()
		}, start, "RotaRaftLostRedundancy", "RotaVantageStale"),
		of("most nodes are gone", 6*time.Minute, func(c *quickCluster) {
			stopped = slices.Clone(c.nodes[:2])
			stopped[0].end()
			stopped[1].end()
		}, start, "RotaRaftNoLeader"),
		of("all nodes are gone", 6*time.Minute, func(c *quickCluster) {
			stopped = slices.Clone(c.nodes)
			c.end()
		}, start, "RotaAbsent"),
		of("a name server does not answer", 10*time.Minute, func(c *quickCluster) {
			s := c.servers["bind"]
			s.set(func() { s.unread[""] = errMadeUp })
		}, heal, "RotaPublishFailing"),
		of("no name server answers", 37*time.Minute, func(c *quickCluster) {
			for _, s := range c.servers {
				s.set(func() { s.unread[""] = errMadeUp })
			}
		}, heal, "RotaPublishFailing", "RotaReconcileStalled"),
		of("a name server takes no change", 15*time.Minute, func(c *quickCluster) {
			s := c.servers["bind"]
			s.set(func() { s.refuses[""] = errMadeUp })
			c.setStatus(rota.Down, "192.0.2.10")
		}, func(c *quickCluster) {
			heal(c)
			c.setStatus(rota.Up, "192.0.2.10")
		}, "RotaDeadAddress", "RotaDrift", "RotaEndpointDown", "RotaPublishFailing", "RotaPublishersDisagree"),
		of("a change is not seen outside", 15*time.Minute, func(c *quickCluster) {
			s := c.servers["bind"]
			www := rota.RRset{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.10", "192.0.2.11", "192.0.2.12"}}
			s.set(func() { s.outdated["www.example.test"] = www })
			c.setStatus(rota.Down, "192.0.2.10")
		}, func(c *quickCluster) {
			heal(c)
			c.setStatus(rota.Up, "192.0.2.10")
		}, "RotaDeadAddress", "RotaEndpointDown", "RotaNameServerFinding", "RotaNotVisible"),
		of("foreign addresses are seen outside", 15*time.Minute, func(c *quickCluster) {
			s := c.servers["bind"]
			s.set(func() {
				s.outdated["www.example.test"] = rota.RRset{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"198.51.100.1"}}
			})
		}, heal, "RotaNameServerFinding"),
		// The alert waits 30 minutes, and a server that answers is next asked after up to 5.5.
		of("nothing is seen from outside", 38*time.Minute, func(c *quickCluster) {
			for _, s := range c.servers {
				s.set(func() { s.unread["world"] = syscall.ENETUNREACH })
			}
		}, heal, "RotaProofBlind"),
		of("an endpoint comes and goes", 20*time.Minute, func(c *quickCluster) {
			for range 5 {
				c.setStatus(rota.Down, "192.0.2.12")
				c.advance(2 * time.Minute)
				c.setStatus(rota.Up, "192.0.2.12")
				c.advance(2 * time.Minute)
			}
		}, func(c *quickCluster) { c.advance(20 * time.Minute) }, "RotaFlapping"),
		of("an edit is wrong", 5*time.Minute, func(c *quickCluster) { c.edit("services:\n", "services:\n  half") },
			func(c *quickCluster) { c.edit("services:\n  half", "services:\n") }, "RotaConfigReloadFailed"),
		of("a new check is wrong", 17*time.Minute, func(c *quickCluster) {
			c.setStatus(rota.Down, "192.0.2.10:82", "192.0.2.11:82", "192.0.2.12:82")
			c.edit("192.0.2.12], checks: [alive]", "192.0.2.12], checks: [alive, wrong]")
		}, func(c *quickCluster) { c.edit("checks: [alive, wrong]", "checks: [alive]") }, "RotaCheckOnTrial"),
		of("a limit holds a change", 10*time.Minute, func(c *quickCluster) {
			c.edit("services:\n", "safety: {max_change: {records: 1%, min_records: 1}}\nservices:\n")
			c.setStatus(rota.Down, "192.0.2.20")
			c.advance(time.Minute) // so that bind holds the change of www, which slow makes
			c.setStatus(rota.Down, "192.0.2.10")
		}, func(c *quickCluster) {
			c.setStatus(rota.Up, "192.0.2.10", "192.0.2.20")
			c.edit("safety: {max_change: {records: 1%, min_records: 1}}\n", "")
		}, "RotaDeadAddress", "RotaChangeHeld", "RotaEndpointDown", "RotaPublishersDisagree"),
		of("another installation takes a zone", 10*time.Minute, func(c *quickCluster) {
			c.changeRecord("bind", provider.FenceKey("example.test."), fmt.Sprintf("%q", provider.Fence{Owner: "others", ID: "others", Epoch: 1000, Seq: 1, By: "x"}))
		}, func(c *quickCluster) {
			c.order(0, "POST instructions", api.InstructionRequest{Verb: "import", Publisher: "bind", Zone: quickZone, From: "others", Reason: "it is ours"})
		}, "RotaPublishFailing", "RotaZoneOwnedByAnother"),
		// The fault continues under the next leader: the alert for the former one must end.
		of("a name server does not answer one node", 10*time.Minute, func(c *quickCluster) {
			leader, s := c.leader().name, c.servers["bind"]
			s.set(func() { s.unread[leader] = errMadeUp })
		}, func(c *quickCluster) {
			c.transfer("")
		}, "RotaPublishFailing"),
	}
}

// Each fault fires its alerts and no others, and they end soon after it.
func TestAlertsFireAndEnd(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	var read *scrapes
	var questions []question
	synctest.Test(t, func(t *testing.T) {
		c := newQuickCluster(t, dir, strings.Replace(weekText, "services:", "  wrong: {type: tcp, port: 82}\nservices:", 1), nil)
		c.advance(5 * time.Minute)
		for _, f := range faults() {
			c.log("%s", f.name)
			begun := time.Now()
			f.begin(c)
			c.advance(f.lasts - time.Since(begun))
			var want []string
			for _, name := range f.fires {
				want = append(want, fmt.Sprintf(`{alertname="%s"}`, name))
			}
			questions = append(questions, question{fmt.Sprintf(`group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[%v]))`, f.lasts), c.read.end(), want})
			f.end(c)
			c.advance(6 * time.Minute)
			questions = append(questions, question{`ALERTS{alertstate="firing"}`, c.read.end(), nil})
		}
		read = c.read
	})
	read.ask(t, byServiceMonitor, questions...)
	read.ask(t, byPlainServiceMonitor, questions...)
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
	for _, a := range alerts(t) {
		if !slices.Contains(fires, a.Alert) {
			t.Errorf("no test has a fault for which %s fires", a.Alert)
		}
	}
}
