package nodes

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A cluster tells each problem once and its end once, also when the leader stops meanwhile. A node that reaches no other says that it may be outdated,
// and its end of that is no all-clear.
func TestClusterTells(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, nodetest.WeekText+"notify: [{type: webhook, url: \"https://hooks.example.test\"}]\n")
		expect := func(what string, want ...string) {
			t.Helper()
			if told := c.TakeTold(); !slices.Equal(told, want) {
				t.Errorf("%s: told\n%s\nwant\n%s", what, strings.Join(told, "\n"), strings.Join(want, "\n"))
			}
		}
		c.Advance(10 * time.Minute)
		expect("the start")

		c.SetStatus(rota.Down, "192.0.2.20", "192.0.2.21", "192.0.2.30")
		c.Advance(2 * time.Minute)
		first := c.Leader()
		expect("two services fail", first.Name+": api.example.test is DOWN, and 1 other new problem")

		first.End()
		c.Advance(2 * time.Minute)
		second := c.Leader()
		c.SetStatus(rota.Up, "192.0.2.20", "192.0.2.21", "192.0.2.30")
		c.Advance(10 * time.Minute)
		first.Start()
		c.Advance(10 * time.Minute)
		expect("the leader stops",
			second.Name+": "+first.Name+" is silent", second.Name+": Over: "+first.Name+" was silent (all clear)")

		c.SetStatus(rota.Down, "192.0.2.20", "192.0.2.21")
		c.Advance(2 * time.Minute)
		expect("a service fails for long", c.Leader().Name+": api.example.test is DOWN")

		last := c.Leader()
		var stopped []*nodetest.Node
		for _, m := range c.Nodes {
			if m != last {
				stopped = append(stopped, m)
				m.End()
			}
		}
		c.Advance(5 * time.Minute)
		expect("most nodes stop", last.Name+": "+last.Name+" may be outdated")
		last.End() // what it told is in its file
		last.Start()
		c.Advance(time.Minute)
		for _, m := range stopped {
			m.Start()
		}
		c.Advance(10 * time.Minute)
		expect("they are back", last.Name+": Over: "+last.Name+" may have been outdated")
	})
}

// chatWorld has whole nodes, one name on two servers, and a chat that can be away.
type chatWorld struct {
	*routineRun
	chatIsAway atomic.Bool
	attempts   atomic.Int32
}

func inChatWorld(t *testing.T, layout routineLayout, test func(*testing.T, *chatWorld)) {
	testhelp.Long(t)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := &routineRun{layout: layout, meter: newClientMeter(), main: routineMain, standby: routineStandby}
		w := &chatWorld{routineRun: r}
		text := "notify: [{type: webhook, url: \"https://hooks.example.test/\"}]\nservices:\n" + webServices[0].definition()
		withChat := func(c *nodetest.Cluster) { c.Receiver = w.receive }
		nodetest.Start(t, dir, text, nodetest.InMode(layout.mode, len(layout.machines)), w.prepare, withChat, withWorkingNameServers)
		time.Sleep(storyWarmUp)
		test(t, w)
	})
}

// withWorkingNameServers lets the primary answer at any address. A dead primary would be a problem of its own, which
// takes the title of a message from a failover that is already over.
func withWorkingNameServers(c *nodetest.Cluster) {
	c.Exchange = func(ctx context.Context, _ *nodetest.Node, _ netip.Addr, q *dns.Msg) (*dns.Msg, error) {
		return c.Servers["bind"].Answer(ctx, q)
	}
}

func (w *chatWorld) receive(context.Context, *nodetest.Node, notify.Message) error {
	w.attempts.Add(1)
	if w.chatIsAway.Load() {
		return errNoConnection
	}
	return nil
}

// titles returns what the chat has got.
func (w *chatWorld) titles() string {
	var titles []string
	for _, m := range w.messagesSince(time.Time{}) {
		titles = append(titles, m.Title)
	}
	return strings.Join(titles, "\n")
}

// The attempts during an outage must not use up the short pauses that the news of its end needs.
func TestChatHearsSoonAfterAPowerCut(t *testing.T) {
	const powerCut = 6 * time.Minute
	inChatWorld(t, routineLayouts[0], func(t *testing.T, w *chatWorld) {
		w.chatIsAway.Store(true)
		w.setWebServers(false, w.main, w.standby)
		time.Sleep(powerCut)
		w.setWebServers(true, w.main, w.standby)
		time.Sleep(3 * time.Minute) // the chat needs longest to boot
		w.chatIsAway.Store(false)

		time.Sleep((powerCut + 3*time.Minute) / 4)
		if got := w.titles(); !strings.Contains(got, "Over: "+storyWWW) {
			t.Errorf("the chat has heard %q", got)
		}
		if n := w.attempts.Load(); n > 20 {
			t.Errorf("%d attempts, so the pauses have not grown", n)
		}
	})
}

// The node runs on the standby, so the main server is its only endpoint on another machine.
func TestDeadSiteOrLostLine(t *testing.T) {
	const fourth, local = "192.0.2.4", "type: rfc2136, servers: " + routineStandby
	const failover, cutOff = "fail", "was cut off"
	one := routineLayout{"one", nodetest.Alone, []string{routineStandby}, nodetest.DefaultBIND}
	localDNS := routineLayout{"local", nodetest.Alone, []string{routineStandby}, local}
	three := routineLayout{"three", nodetest.Raft, []string{routineStandby, routineSpare, fourth}, local}
	for name, c := range map[string]struct {
		layout         routineLayout
		isolated       string
		want, unwanted string
	}{
		"it writes to another machine":  {one, routineMain, failover, cutOff},
		"it keeps its quorum":           {three, routineMain, failover, cutOff},
		"it writes only to its own DNS": {localDNS, routineMain, cutOff, "DOWN"},
		"its line fails":                {one, routineStandby, cutOff, "DOWN"},
	} {
		t.Run(name, func(t *testing.T) {
			inChatWorld(t, c.layout, func(t *testing.T, w *chatWorld) {
				w.chatIsAway.Store(true)
				w.Net.Isolate(c.isolated)
				time.Sleep(2 * time.Minute)
				w.Net.EndIsolation(c.isolated)
				w.chatIsAway.Store(false)
				time.Sleep(5 * time.Minute)
				if got := w.titles(); !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
					t.Errorf("the chat has heard %q, want %q and not %q", got, c.want, c.unwanted)
				}
			})
		})
	}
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
