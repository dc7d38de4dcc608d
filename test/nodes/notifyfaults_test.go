package nodes

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
		nodetest.Start(t, dir, text, nodetest.InMode(layout.mode, len(layout.machines)), w.prepare, withChat)
		time.Sleep(storyWarmUp)
		test(t, w)
	})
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
