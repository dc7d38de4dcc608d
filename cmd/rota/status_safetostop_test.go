package main

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The stages of a drain, in their order.
const (
	stageWanted = iota
	stageCached
	stageSafe
)

// stages returns how far each interface says that the drain of mainServer has come.
func (o operator) stages() map[string]int {
	all, _ := o.command("status")
	one, _ := o.command("status", mainServer)
	out := map[string]int{}
	texts := map[string]string{"status": all, "status HOST": one, "page": markup.ReplaceAllString(o.Page("/hosts/"+mainServer), "")}
	for where, text := range texts {
		switch {
		case strings.Contains(text, mainServer+" is safe to stop"):
			out[where] = stageSafe
		case strings.Contains(text, mainServer+" is out of the DNS; resolvers may have it until"):
			out[where] = stageCached
		default:
			out[where] = stageWanted
		}
	}
	return out
}

// followDrain drains mainServer with --wait, and compares all statements with that command and with the DNS.
func (o operator) followDrain(t *testing.T) {
	var hasEnded atomic.Bool
	go func() {
		o.command("drain", mainServer, "--reason", "reboot", "--wait", "--timeout", "5m")
		hasEnded.Store(true)
	}()
	seen := map[string][]int{}
	for isLast := false; !isLast; {
		isLast = hasEnded.Load()
		time.Sleep(1100 * time.Millisecond)
		stages, isInDNS := o.stages(), o.mainServerIsInDNS() == status.InDNSYes
		time.Sleep(await.Interval + 100*time.Millisecond) // the command looks only from time to time
		for where, stage := range stages {
			if stage == stageSafe && !hasEnded.Load() || stage == stageCached && isInDNS {
				t.Errorf("%s is at stage %d too early", where, stage)
			}
			seen[where] = slices.Compact(append(seen[where], stage))
		}
	}
	for where, stages := range seen {
		if stages[0] == stageWanted {
			stages = stages[1:]
		}
		if !slices.Equal(stages, []int{stageCached, stageSafe}) {
			t.Errorf("%s has gone through the stages %v", where, stages)
		}
	}
}

func TestSafeToStopComesWithTheEndOfTheWait(t *testing.T) {
	leader, follower := (*nodetest.Cluster).AwaitLeader, (*nodetest.Cluster).AwaitFollower
	for name, c := range map[string]struct {
		publisher  string
		mode       nodetest.Mode
		nodes      int
		asked      func(*nodetest.Cluster) *nodetest.Node
		refusedFor time.Duration
	}{
		"own name server":        {rota.Embedded, nodetest.Raft, 1, leader, 0},
		"leader":                 {"bind", nodetest.Raft, 1, leader, 0},
		"follower":               {"bind", nodetest.Raft, 3, follower, 0},
		"follower, with refusal": {"bind", nodetest.Raft, 3, follower, 45 * time.Second},
		"standby":                {"bind", nodetest.Lease, 2, follower, 0},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				text := strings.ReplaceAll(nameWithStandby, "PUBLISHER", c.publisher)
				cluster := nodetest.Start(t, dir, text, nodetest.InMode(c.mode, c.nodes))
				time.Sleep(time.Minute)
				o := operator{c.asked(cluster), c.publisher}
				if bind := cluster.Servers["bind"]; c.refusedFor > 0 {
					bind.Set(func() { bind.Refuses[""] = errors.New("REFUSED") })
					time.AfterFunc(c.refusedFor, func() { bind.Set(func() { delete(bind.Refuses, "") }) })
				}
				for range 2 { // the first drain must not confirm the second
					o.followDrain(t)
					o.command("ready", mainServer, "--wait", "--timeout", "5m")
					out, _ := o.command("status")
					statustest.Mentions(t, out, "!safe to stop", "!out of the DNS")
				}
			})
		})
	}
}
