package membership

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// These are the kinds of problems that only a verification finds. No node reports them about itself.
const (
	kindStateDiffers   = "state_differs"
	kindOtherNode      = "other_node"
	kindRemoved        = "removed"
	kindNoLeader       = "no_leader"
	kindSeveralLeaders = "several_leaders"
	kindMissingNodes   = "missing_nodes"
)

// verifyTimeout limits how long to wait for a node.
const verifyTimeout = 10 * time.Second

// describeAll asks all members for their description at the same time.
func (ms *Members) describeAll(ctx context.Context) (members []cluster.Member, said []description, errs []error) {
	members = ms.raft.Members()
	said, errs = make([]description, len(members)), make([]error, len(members))
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			begun := time.Now()
			if m.Self {
				said[i], errs[i] = ms.describe(ctx, link.Identity{}, struct{}{})
			} else {
				errs[i] = ms.net.Call(ctx, m.ID, http.MethodGet, nodePath, nil, &said[i])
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
func (ms *Members) Verify(ctx context.Context) (api.ClusterVerification, error) {
	members, said, errs := ms.describeAll(ctx)
	if other := ms.Others.otherCluster.Load(); other != nil {
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == other.ID }); i >= 0 {
			errs[i] = errors.New("it is now in another cluster")
		}
	}
	v := api.ClusterVerification{OK: true, Problems: []string{}, Findings: []api.ClusterFinding{}, Members: []api.MemberVerification{}}
	problem := func(node string, kind rota.TroubleKind, format string, args ...any) {
		v.AddProblem(rota.Trouble{Node: node, Kind: kind}, fmt.Sprintf(format, args...))
	}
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
	leaders, undecided := map[string]bool{}, false
	shut := ms.WasRemoved(ms.raft.Status()) || ms.net.Credentials.CertificateError() != nil // then no node answers this one, which is reported once
	right, agreed := rightTime(members, said, errs)
	for i, m := range members {
		d := said[i]
		x := api.MemberVerification{ID: m.ID, Name: m.Name, Voter: m.Voter, Answers: errs[i] == nil}
		if errs[i] != nil {
			x.Error = errs[i].Error()
			if !shut {
				problem(m.Label(), rota.TroubleSilent, "%s does not answer: %v", m.Label(), errs[i])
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
				problem(m.Label(), kindStateDiffers, "the state of %s at event %d differs from that of other nodes: remove the node, and let it join again with an empty data directory", m.Label(), d.Index)
			}
		}
		switch {
		case d.ID != m.ID:
			problem(m.Label(), kindOtherNode, "at the address of %s answers another node, %s", m.Label(), d.ID)
		case d.Status.Removed:
			problem(m.Label(), kindRemoved, "%s answers that it was removed from the cluster", m.Label())
		}
		switch off := x.Offset - right; {
		case off.Abs() <= clockBound:
		case agreed:
			problem(m.Label(), rota.TroubleClock, "the clock of %s differs by %v from those of most nodes: correct it with NTP", m.Label(), off.Round(time.Millisecond))
		default:
			problem(m.Label(), rota.TroubleClock, "the clock of %s differs by %v from this node's, and no majority agrees on the time: correct the wrong clock with NTP", m.Label(), off.Round(time.Millisecond))
		}
		if !d.Status.StaleSince.IsZero() && !d.Status.Removed && !d.Status.Unwritten {
			problem(m.Label(), rota.TroubleStale, "%s", staleTrouble(m.Label(), d.Status.StaleSince.Add(-x.Offset)))
		}
		if text := d.certificateEnds(time.Now()); text != "" {
			problem(m.Label(), rota.TroubleNodeCertificate, "%s", text)
		}
		for _, t := range receivedTroubles(m.Label(), d.Status.Trouble, d.Kinds) {
			undecided = undecided || t.Undecided()
			x.TroubleKinds = append(x.TroubleKinds, t.Kind)
			v.AddProblem(t, t.String())
		}
		for _, t := range receivedTroubles(m.Label(), d.Failing, d.FailingKinds) {
			t.Kind = rota.TroubleLeaderCannotWrite // an earlier release sends only the text
			v.AddProblem(t, t.Text())
		}
		x.Testing = d.PendingTrials
		if d.Status.Leading {
			leaders[m.Label()] = true
		}
		v.Members = append(v.Members, x)
	}
	if why := ms.WhyUndecided(ms.raft.Status()); why != "" && !undecided {
		problem("", rota.TroubleUndecided, "%s: %s", rota.NothingDecided, why)
	}
	switch len(leaders) {
	case 0:
		problem("", kindNoLeader, "none of the nodes that answer is the leader")
	case 1:
	default:
		problem("", kindSeveralLeaders, "more than one node answers that it is the leader: check again in some seconds, after the old leader has noticed the election")
	}
	if missing := namedButMissing(ms.net.NodeNames(), members); missing != "" {
		problem("", kindMissingNodes, "%s", missing)
	}
	for _, t := range geoIPTroubles(said) {
		v.AddProblem(t, t.String())
	}
	v.JoinOutagesOfDNS()
	return v, nil
}

// geoIPTroubles says which nodes cannot use their location database, and whether they use different ones.
func geoIPTroubles(said []description) (troubles []rota.Trouble) {
	var versions []string
	hashes := map[string]bool{}
	for _, d := range said {
		db := d.Status.GeoIP
		if db == nil {
			continue
		}
		if db.Error != "" {
			troubles = append(troubles, rota.Trouble{Node: d.Name, Kind: rota.TroubleGeoIP, Cause: "dns.geoip: " + db.Error})
		}
		if db.Hash != "" {
			hashes[db.Hash] = true
			versions = append(versions, fmt.Sprintf("%s: built %s, SHA-256 %.12s", d.Name, db.Built.Format(time.DateOnly), db.Hash))
		}
	}
	if len(hashes) > 1 {
		const differ = "the nodes use different GeoIP databases, so they may send a client to different sites (%s): copy the same file to all"
		troubles = append(troubles, rota.Troublef(rota.TroubleGeoIP, differ, strings.Join(versions, "; ")))
	}
	return troubles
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
