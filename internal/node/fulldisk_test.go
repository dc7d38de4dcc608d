package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const fullDiskText = `notify: [{type: webhook, url: "https://hooks.example.test", on: [service_down, undecided]}]
services: {www.example.test: {endpoints: [192.0.2.1], check: "tcp://{}:80", publish: bind}}
`

// roomForElections takes the first event of a leader, and no verdict.
const roomForElections = 150

type diskCase struct {
	mode  quickMode
	nodes int
	room  int64
}

func forDiskCases(t *testing.T, cases []diskCase, test func(c *quickCluster, room int64)) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	for _, x := range cases {
		t.Run(fmt.Sprint(x.mode, ",room=", x.room), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := newQuickCluster(t, dir, fullDiskText, nil, inMode(x.mode, x.nodes))
				defer setRoom(0, c.nodes...)
				time.Sleep(15 * time.Second)
				test(c, x.room)
			})
		})
	}
}

func setRoom(room int64, nodes ...*quickNode) {
	for _, m := range nodes {
		m.room.Store(room)
	}
}

// unresolved returns the ids of the problems that receivers know.
func (c *quickCluster) unresolved() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	open := map[string]bool{}
	for _, x := range c.messages {
		for _, p := range x.Over {
			delete(open, p.ID)
		}
		for _, p := range x.Open {
			open[p.ID] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(open)), ", ")
}

// The leader has further events on their way when the follower refuses one.
func TestDistantFollowerGetsEventsAfterFullDisk(t *testing.T) {
	forDiskCases(t, []diskCase{{modeRaft, 3, 1}}, func(c *quickCluster, room int64) {
		leader := c.leader()
		m := leader.others()[0]
		c.net.SetQuality(100*time.Millisecond, 0)
		for range 10 {
			setRoom(room, m)
			for range 20 {
				go func() { _, _ = leader.running.Load().order(c.t.Context(), state.Event{Kind: state.EventTick}) }()
				time.Sleep(20 * time.Millisecond)
			}
			setRoom(0, m)
			time.Sleep(10 * time.Second)
		}
		c.await("the follower is healthy", func() bool { return m.status().Healthy })
	})
}

func TestStopAfterBlockedReload(t *testing.T) {
	cases := []diskCase{{modeAlone, 1, diskFull}, {modeAlone, 1, diskHangs}, {modeRaft, 3, diskFull}, {modeLease, 1, diskHangs}}
	forDiskCases(t, cases, func(c *quickCluster, room int64) {
		m := c.leader()
		if setRoom(room, m.others()...); len(c.nodes) == 1 {
			setRoom(room, m)
		}
		m.editFile("192.0.2.1", "192.0.2.2")
		m.process.hangUp()
		time.Sleep(time.Second)
		for _, m := range append([]*quickNode{m}, m.others()...) {
			if err := m.terminate(); errors.Is(err, errDoesNotStop) {
				c.t.Errorf("%s: %v", m.name, err)
			}
		}
	})
}

func TestFullDisksAreToldAndResolved(t *testing.T) {
	cases := []diskCase{
		{modeAlone, 1, diskFull},
		{modeAlone, 1, diskHangs},
		{modeAlone, 1, roomForElections},
		{modeRaft, 3, 1},
		{modeRaft, 3, roomForElections},
		{modeLease, 2, roomForElections},
	}
	forDiskCases(t, cases, func(c *quickCluster, room int64) {
		setRoom(room, c.nodes...)
		c.setStatus(rota.Down, "192.0.2.1")
		c.await("a message", func() bool { return c.unresolved() != "" })
		for _, m := range c.nodes {
			m.kill()
		}
		setRoom(0, c.nodes...)
		c.setStatus(rota.Up, "192.0.2.1")
		for _, m := range c.nodes {
			m.start()
		}
		time.Sleep(2 * time.Minute)
		c.await("the end of "+c.unresolved(), func() bool { return c.unresolved() == "" })
	})
}

// The leader cannot store an alert. Another node leads when it returns.
func TestAnotherLeaderResolvesUnstoredAlert(t *testing.T) {
	forDiskCases(t, []diskCase{{modeRaft, 3, diskHangs}, {modeLease, 2, diskHangs}}, func(c *quickCluster, room int64) {
		m, full := c.leader(), c.leader().others()
		if c.mode == modeLease {
			full = []*quickNode{m}
		}
		c.setStatus(rota.Down, "192.0.2.1")
		c.await("the verdict", func() bool { return len(m.problems()) > 0 })
		time.Sleep(5 * time.Second)
		setRoom(room, full...)
		c.await("the alert", func() bool { return strings.Contains(c.unresolved(), "service www") })
		c.setStatus(rota.Up, "192.0.2.1")
		for _, x := range c.nodes {
			x.kill()
		}
		setRoom(0, full...)
		c.text = strings.Replace(c.text, "service_down, ", "", 1) // so that the next leader does not send the same alert
		for _, x := range m.others() {
			x.start()
		}
		c.await("another leader", func() bool { return c.leader() != nil })
		m.start()
		time.Sleep(2 * time.Minute)
		c.await("the end of "+c.unresolved(), func() bool { return c.unresolved() == "" })
	})
}
