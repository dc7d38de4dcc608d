package nodes

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// verifyAsCommand does what `rota cluster verify` does, and returns the ids of the problems.
func verifyAsCommand(m *nodetest.Node) (ids []string, took time.Duration) {
	began := time.Now()
	v, err := client.AwaitVerification(m.Cluster.T.Context(), func(v *api.ClusterVerification) (err error) {
		*v, err = m.Verify()
		return err
	})
	m.Cluster.Must(err)
	for _, f := range v.Findings {
		ids = append(ids, f.ID)
	}
	if v.OK != (len(ids) == 0) || len(v.Problems) != len(ids) {
		m.Cluster.T.Errorf("the fields contradict each other: %+v", v)
	}
	return ids, time.Since(began)
}

func TestVerifyWaitsForTheTrialsOfARestartedNode(t *testing.T) {
	for name, x := range map[string]struct {
		fault  func(*nodetest.DNSServer)
		want   string // the id, without the node
		within time.Duration
	}{
		"a right key": {func(*nodetest.DNSServer) {}, "", 3 * time.Second},
		"a wrong key": {
			func(bind *nodetest.DNSServer) { bind.OnlyKey = "other" },
			"/cannot_write/bind/" + string(provider.CodeBadKey), 6 * time.Second,
		},
		"a server failure, which must last before it counts": {
			func(bind *nodetest.DNSServer) { bind.Refuses[""] = errors.New("a made-up fault") },
			"/cannot_write/bind/" + string(provider.CodeServfail), 15 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
				follower, bind := c.AwaitFollower(), c.Servers["bind"]
				if ids, took := verifyAsCommand(follower); len(ids) > 0 || took >= time.Second {
					c.T.Errorf("long after the start, the verification takes %v, and finds %q", took, ids)
				}
				follower.End()
				bind.Set(func() { x.fault(bind) })
				follower.Start()
				c.Await("the node has a leader", func() bool { return follower.Status().Leader != "" })

				ids, took := verifyAsCommand(follower)
				if got := strings.TrimPrefix(strings.Join(ids, " "), follower.Name); got != x.want || took > x.within {
					c.T.Errorf("the verification takes %v, and finds %q", took, ids)
				}
			})
		})
	}
}

func TestVerifyDoesNotWaitWithoutALeader(t *testing.T) {
	nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		for _, m := range c.Nodes {
			m.End()
		}
		c.Nodes[0].Start()
		time.Sleep(5 * time.Second)
		if ids, took := verifyAsCommand(c.Nodes[0]); !slices.Contains(ids, "/no_leader//") || took > 15*time.Second {
			c.T.Errorf("the verification takes %v, and finds %q", took, ids)
		}
	})
}

func TestVerifyKeepsTheIDOfAFailingZoneUnderANewLeader(t *testing.T) {
	nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		bind := c.Servers["bind"]
		bind.Set(func() { bind.RefusesAll = true })
		time.Sleep(11 * time.Minute)
		before, _ := verifyAsCommand(c.Nodes[0])
		c.Transfer(c.AwaitFollower().Name)
		time.Sleep(time.Minute)
		after, _ := verifyAsCommand(c.Nodes[0])
		isZone := func(id string) bool { return strings.HasPrefix(id, "/leader_cannot_write/bind ") }
		if !slices.ContainsFunc(before, isZone) || !slices.Equal(slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(after))) {
			c.T.Errorf("the problems were %q, and are now %q", before, after)
		}
	})
}

// The role for Ansible fails a run if the verification afterwards has an id that it lacked before.
func TestVerifyKeepsTheIDOfAnUnreachableDNSOverAReload(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		distinctIDs := func() string {
			ids, _ := verifyAsCommand(c.Nodes[0])
			slices.Sort(ids)
			return strings.Join(slices.Compact(ids), " ")
		}
		follower := c.AwaitFollower()
		c.Net.Cut(follower.Host, nodetest.DNSHost)
		time.Sleep(11 * time.Minute)
		if got, want := distinctIDs(), follower.Name+"/cannot_write/bind/servfail"; got != want {
			c.T.Errorf("with one node cut off, the ids are %q, want %q", got, want)
		}

		for _, m := range c.Nodes {
			c.Net.Cut(m.Host, nodetest.DNSHost)
		}
		time.Sleep(11 * time.Minute)
		before := distinctIDs()
		for _, m := range c.Nodes {
			c.Must(m.Reload())
		}
		const want = "/leader_cannot_write/bind/down"
		if after := distinctIDs(); before != want || after != want {
			c.T.Errorf("the ids were %q, and are now %q", before, after)
		}
	})
}
