package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// verifyTimeout limits how long to wait for a node.
const verifyTimeout = 10 * time.Second

// describeAll asks all members for their description at the same time.
func (n *Node) describeAll(ctx context.Context) (members []cluster.Member, said []description, errs []error) {
	members = n.raft.Members()
	said, errs = make([]description, len(members)), make([]error, len(members))
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			begun := time.Now()
			if m.Self {
				said[i], errs[i] = n.describe(ctx, link.Identity{}, struct{}{})
			} else {
				errs[i] = n.net.call(ctx, m.ID, http.MethodGet, nodePath, nil, &said[i])
			}
			said[i].Offset = said[i].Now.Sub(begun.Add(time.Since(begun) / 2))
		})
	}
	wg.Wait()
	return members, said, errs
}

// clockBound is how far clocks may differ.
const clockBound = 2 * time.Second

// Verify asks every member for its health and compares their states.
func (o operator) Verify(ctx context.Context) (api.ClusterVerification, error) {
	members, said, errs := o.n.describeAll(ctx)
	if other := o.n.otherCluster.Load(); other != nil {
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == other.ID }); i >= 0 {
			errs[i] = errors.New("it is now in another cluster")
		}
	}
	v := api.ClusterVerification{Problems: []string{}, Members: []api.MemberVerification{}}
	problem := func(format string, args ...any) { v.Problems = append(v.Problems, fmt.Sprintf(format, args...)) }
	type place struct {
		index  uint64
		format int // nodes of an older version may store less of the same events
	}
	digests := map[place]map[string][]string{} // by place and digest: names of the nodes
	newest := uint64(0)
	for i := range members {
		if d := said[i]; errs[i] == nil {
			newest = max(newest, d.Status.Applied)
			at := place{d.Index, d.Format}
			if digests[at] == nil {
				digests[at] = map[string][]string{}
			}
			digests[at][d.Digest] = append(digests[at][d.Digest], members[i].Label())
		}
	}
	leaders := map[string]bool{}
	shut := o.n.wasRemoved(o.n.raft.Status()) || o.n.net.creds.CertificateError() != nil // then no node answers this one, which is reported once
	right, agreed := rightTime(members, said, errs)
	for i, m := range members {
		d := said[i]
		x := api.MemberVerification{ID: m.ID, Name: m.Name, Voter: m.Voter, Answers: errs[i] == nil}
		if errs[i] != nil {
			x.Error = errs[i].Error()
			if !shut {
				problem("%s does not answer: %v", m.Label(), errs[i])
			}
			v.Members = append(v.Members, x)
			continue
		}
		at := digests[place{d.Index, d.Format}]
		together := 0
		for _, who := range at {
			together += len(who)
		}
		x.Index, x.Behind, x.Expires, x.Version = d.Status.Applied, newest-d.Status.Applied, d.Expires, d.Version
		if !m.Self {
			x.Offset = d.Offset
		}
		if together > 1 {
			x.Compared, x.Same = d.Index, 2*len(at[d.Digest]) > together // the state of most nodes is the right one
			if !x.Same {
				problem("the state of %s at event %d differs from that of other nodes: remove the node, and let it join again with an empty data directory", m.Label(), d.Index)
			}
		}
		switch {
		case d.ID != m.ID:
			problem("at the address of %s answers another node, %s", m.Label(), d.ID)
		case d.Status.Removed:
			problem("%s answers that it was removed from the cluster", m.Label())
		}
		switch off := x.Offset - right; {
		case off.Abs() <= clockBound:
		case agreed:
			problem("the clock of %s differs by %v from those of most nodes: correct it with NTP", m.Label(), off.Round(time.Millisecond))
		default:
			problem("the clock of %s differs by %v from this node's, and no majority agrees on the time: correct the wrong clock with NTP", m.Label(), off.Round(time.Millisecond))
		}
		if !d.Status.StaleSince.IsZero() && !d.Status.Removed && !d.Status.Unwritten {
			problem("%s %s", m.Label(), describeOldAnswers(d.Status.StaleSince.Add(-x.Offset)))
		}
		if text := d.certificateEnds(time.Now()); text != "" {
			problem("%s", text)
		}
		for _, t := range d.Status.Trouble {
			problem("%s: %s", m.Label(), t)
		}
		for _, t := range d.Failing {
			problem("%s", t)
		}
		if d.Status.Leading {
			leaders[m.Label()] = true
		}
		v.Members = append(v.Members, x)
	}
	if why := o.n.whyUndecided(o.n.raft.Status()); why != "" && !mentionsUndecided(v.Problems) {
		problem("%s: %s", cluster.TroubleOrder, why)
	}
	switch len(leaders) {
	case 0:
		problem("none of the nodes that answer is the leader")
	case 1:
	default:
		problem("more than one node answers that it is the leader: check again in some seconds, after the old leader has noticed the election")
	}
	if missing := namedButMissing(o.n.current.Load().cfg.Cluster.Nodes, members); missing != "" {
		problem("%s", missing)
	}
	v.OK = len(v.Problems) == 0
	return v, nil
}

// namedButMissing returns a text if cluster.nodes names several nodes and only one is in the cluster, or "". So it was with nodes that all started with --bootstrap: the
// first one created the cluster, and the others ended.
func namedButMissing(named []string, members []cluster.Member) string {
	if len(members) != 1 || len(named) < 2 {
		return ""
	}
	others := slices.DeleteFunc(slices.Clone(named), func(name string) bool { return name == members[0].Name })
	return fmt.Sprintf("%s is the only node of this cluster, but cluster.nodes names %s, too: start rota there without --bootstrap", members[0].Label(), humanize.Names(others, 10))
}

// rightTime returns how far the clocks of a majority of the voters are ahead of this node's, or false if no majority
// agrees.
func rightTime(members []cluster.Member, said []description, errs []error) (time.Duration, bool) {
	var offsets []time.Duration
	voters := 0
	for i, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		switch {
		case m.Self:
			offsets = append(offsets, 0)
		case errs[i] == nil:
			offsets = append(offsets, said[i].Offset)
		}
	}
	return cluster.MajorityTime(offsets, voters)
}
