package nodes

import (
	"math/bits"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

const (
	perElection   = 6 * time.Second
	maxOldVote    = 35 * time.Second // until a vantage finds that an endpoint works again: slow_interval, and the probes for rise
	maxContact    = 10 * time.Second // until nodes use a line that works again
	maxAlone      = time.Minute      // until a node that has a leader again stops deciding alone
	maxWritePause = time.Minute      // of a publisher that has failed
	maxRenewal    = 11 * time.Second // until a holder gives up the Lease
	minHold       = 30 * time.Second
	maxHold       = 10 * time.Minute
)

// faultWorld works out what nodes can know and do. It reads only the simulated faults, never the opinion of a node.
type faultWorld struct {
	c            *nodetest.Cluster
	checksUplink bool // vantage.uplink is set

	frozen        bool                 // a person has asked for it
	elections     []time.Time          // faults began or ended that may cause one
	leaderLosses  []time.Time          // those of them after which a node has really lost its leader
	dnsUnwritable time.Time            // when a node that may lead last did not reach the other DNS; see also faultWriters
	dead          map[string]bool      // at the last update
	worked        map[string]time.Time // when an endpoint last did
	machines      map[*nodetest.Node]*machineFacts
	leaderDown    failures // a leader may rightly have the verdict down
	anyDown       failures // a leader or any node may
}

type machineFacts struct {
	unled     time.Time            // when it last could not count on a leader
	crashed   time.Time            // when its last process ended
	renewed   time.Time            // when it last could renew a Lease
	hindered  time.Time            // when it last lacked its disk or a line to any node
	abstained time.Time            // when its uplink checks last failed
	failed    map[string]time.Time // when its probes of an endpoint last failed
	reported  map[string]time.Time // the same, while it may have had a leader
	aloneDown failures             // it may rightly have the verdict down while it decides alone
}

// failures has the periods in which endpoints may count as down.
type failures map[string]failure

type failure struct {
	begun, last time.Time     // of the last period
	hold        time.Duration // the longest that min_hold can have become
}

func within(d time.Duration, of time.Time) bool { return time.Since(of) <= d }

func (all failures) note(endpoint string) {
	f := all[endpoint]
	if !within(maxOldVote, f.last) {
		f.begun = time.Now()
	}
	if !within(time.Second, f.last) {
		f.hold = min(max(2*f.hold, minHold), maxHold)
	}
	f.last = time.Now()
	all[endpoint] = f
}

// noteDeath lets the hold grow within a period, too: a leader may have seen the endpoint work in between, although one node did not.
func (all failures) noteDeath(endpoint string) {
	if f := all[endpoint]; within(time.Second, f.last) {
		f.hold = min(2*f.hold, maxHold)
		all[endpoint] = f
	}
}

// keepsOut reports whether the endpoint may still be left out.
func (f failure) keepsOut() bool { return within(maxOldVote+f.hold, f.last) }

func newFaultWorld(c *nodetest.Cluster, checksUplink bool) *faultWorld {
	w := &faultWorld{c: c, checksUplink: checksUplink, dead: map[string]bool{}, machines: map[*nodetest.Node]*machineFacts{}, leaderDown: failures{}, anyDown: failures{}}
	w.worked = map[string]time.Time{}
	for _, m := range c.Nodes {
		w.machines[m] = &machineFacts{failed: map[string]time.Time{}, reported: map[string]time.Time{}, aloneDown: failures{}}
	}
	return w
}

func (w *faultWorld) running() []*nodetest.Node {
	return slices.DeleteFunc(slices.Clone(w.c.Nodes), func(m *nodetest.Node) bool { return !m.IsRunning() })
}

// isDead takes an endpoint as setDialError does.
func (w *faultWorld) isDead(endpoint string) bool {
	return w.c.DialError(endpoint) != nil
}

func (w *faultWorld) reaches(m *nodetest.Node, host string) bool {
	return w.c.Net.Link(m.Host, host) != sim.Broken
}

func (w *faultWorld) abstains(m *nodetest.Node) bool {
	return w.checksUplink && !w.reaches(m, nodetest.UplinkHost)
}

// mayHaveLeader reports whether the lines of a node allow its votes to reach a leader.
func (w *faultWorld) mayHaveLeader(m *nodetest.Node) bool {
	if w.c.Mode == nodetest.Lease {
		return within(maxRenewal, w.machines[m].renewed)
	}
	peers := func(a *nodetest.Node) []*nodetest.Node {
		return slices.DeleteFunc(w.running(), func(b *nodetest.Node) bool { return a != b && !w.reaches(a, b.Host) && !w.reaches(b, a.Host) })
	}
	return slices.ContainsFunc(peers(m), func(leader *nodetest.Node) bool { return len(peers(leader)) > len(w.c.Nodes)/2 })
}

// mustHaveLeader reports whether some nodes have all that they need to commit, and this node hears them, whichever of them leads.
func (w *faultWorld) mustHaveLeader(m *nodetest.Node) bool {
	if !m.IsRunning() {
		return false
	}
	if w.c.Mode == nodetest.Lease {
		return m.APIServer() == kubetest.Connected && !slices.ContainsFunc(w.running(), func(holder *nodetest.Node) bool {
			return w.mayHaveLeader(holder) && (holder.Room.Load() != 0 || holder.Process().CannotStore())
		})
	}
	leaders := w.workingMajorities()
	return len(leaders) > 0 && w.hasGoodLines(m, leaders)
}

// workingMajorities returns the nodes of all majorities without a fault among them.
func (w *faultWorld) workingMajorities() (out []*nodetest.Node) {
	running := w.running()
	for set := range uint(1) << len(running) {
		if bits.OnesCount(set) != len(w.c.Nodes)/2+1 {
			continue
		}
		group := slices.DeleteFunc(slices.Clone(running), func(m *nodetest.Node) bool { return set>>slices.Index(running, m)&1 == 0 })
		if !slices.ContainsFunc(group, func(m *nodetest.Node) bool { return m.Room.Load() != 0 || !w.hasGoodLines(m, group) }) {
			out = append(out, group...)
		}
	}
	return out
}

func (w *faultWorld) hasGoodLines(m *nodetest.Node, to []*nodetest.Node) bool {
	return !slices.ContainsFunc(to, func(other *nodetest.Node) bool {
		return other != m && (w.c.Net.Link(m.Host, other.Host) != sim.Good || w.c.Net.Link(other.Host, m.Host) != sim.Good)
	})
}

// update notes the faults of this second.
func (w *faultWorld) update() {
	for _, e := range checkedEndpoints {
		if w.isDead(e) && !w.dead[e] {
			w.leaderDown.noteDeath(e)
			w.anyDown.noteDeath(e)
		}
		w.dead[e] = w.isDead(e)
		if !w.dead[e] {
			w.worked[e] = time.Now()
		}
	}
	for m, facts := range w.machines {
		if m.APIServer() == kubetest.Connected || m.APIServer() == kubetest.SilentWatches {
			facts.renewed = time.Now()
		}
		if !w.mustHaveLeader(m) || w.frozen {
			if !within(time.Second, facts.unled) {
				w.noteLeaderLoss()
			}
			facts.unled = time.Now()
		}
		if !w.reaches(m, nodetest.DNSHost) && w.mayHaveLeader(m) {
			w.dnsUnwritable = time.Now()
		}
		if m.Room.Load() != 0 || !w.hasGoodLines(m, w.c.Nodes) {
			facts.hindered = time.Now()
		}
		if w.abstains(m) {
			facts.abstained = time.Now()
		}
		for e, f := range facts.aloneDown {
			if !m.IsRunning() && within(2*time.Second, f.last) { // the next process has these verdicts until its first probes
				facts.aloneDown.note(e)
			}
		}
	}
	for _, m := range w.running() {
		w.updateVotes(m)
	}
	anyLeader := slices.ContainsFunc(w.running(), func(m *nodetest.Node) bool { return !within(0, w.machines[m].unled) })
	for _, e := range checkedEndpoints {
		now, recent, opposed := 0, 0, false
		for _, facts := range w.machines {
			if within(0, facts.reported[e]) {
				now++
			}
			if within(maxOldVote, facts.reported[e]) {
				recent++
			} else if !within(maxOldVote, facts.abstained) { // it abstains until it has probed again
				opposed = true
			}
		}
		// One vantage of several can only cause a tie, unless all others abstain. Under a Lease only the holder votes.
		falls := now > 0 && (recent > 1 || !opposed || w.c.Mode != nodetest.Raft || w.isDead(e))
		stays := w.leaderDown[e].keepsOut() && (now > 0 || !anyLeader)
		if falls || stays {
			w.leaderDown.note(e)
			w.anyDown.note(e)
		} else if recent > 0 && w.mayBeTied() {
			w.noteDispute(e)
		}
	}
}

// mayBeTied reports whether one vote may be half of those that count: with two nodes, or while others are left out.
func (w *faultWorld) mayBeTied() bool {
	abstained := func(m *nodetest.Node) bool { return within(maxOldVote, w.machines[m].abstained) }
	leftOut := !w.isCalm(time.Now().Add(-maxOldVote)) || slices.ContainsFunc(w.c.Nodes, abstained)
	return len(w.c.Nodes) == 2 || leftOut
}

// noteDispute lets clients leave an endpoint. Of the services at the databases, only ledger does not wait for a person.
func (w *faultWorld) noteDispute(endpoint string) {
	w.anyDown.note(endpoint)
	if !slices.Contains([]string{nodetest.MainDB, nodetest.StandbyDB, nodetest.ThirdDB}, endpoint) {
		w.leaderDown.note(endpoint)
	}
}

func (w *faultWorld) updateVotes(m *nodetest.Node) {
	facts, heard := w.machines[m], w.mayHaveLeader(m)
	electing := len(w.elections) > 0 && within(nodetest.MaxOutage, w.elections[len(w.elections)-1])
	for _, e := range checkedEndpoints {
		fails := w.isDead(e) || w.isDead(m.Name+" "+e) || !w.reaches(m, e) && !w.abstains(m)
		if fails {
			facts.failed[e] = time.Now()
		}
		if fails && heard {
			facts.reported[e] = time.Now()
		}
		falls := fails && (electing || within(maxAlone, facts.unled)) || within(maxOldVote, facts.failed[e]) && within(0, facts.unled)
		stays := facts.aloneDown[e].keepsOut() && (fails || w.frozen || w.abstains(m))
		if falls || stays {
			facts.aloneDown.note(e)
			w.anyDown.note(e)
		}
	}
}

// noteLeaderLoss counts at most one for each fault, so needless elections excuse nothing.
func (w *faultWorld) noteLeaderLoss() {
	if n := len(w.elections); n > 0 && !slices.Contains(w.leaderLosses, w.elections[n-1]) {
		w.leaderLosses = append(w.leaderLosses, w.elections[n-1])
	}
}

// isCalm reports whether rota has had no fault of its own since a time.
func (w *faultWorld) isCalm(since time.Time) bool {
	return !slices.ContainsFunc(w.elections, since.Before) && !slices.ContainsFunc(w.c.Nodes, func(m *nodetest.Node) bool {
		return latest(w.machines[m].unled, w.machines[m].hindered).After(since)
	})
}

// isOverdue reports whether rota has had the time for something that it could begin at a given moment.
func (w *faultWorld) isOverdue(since time.Time) bool {
	end, first := since.Add(nodetest.MaxOutage), true
	if w.isCalm(since.Add(-maxContact)) {
		end = end.Add(-perElection)
	}
	for _, at := range w.leaderLosses {
		if at.After(since.Add(-perElection)) && !at.After(end) {
			if !first {
				end = end.Add(perElection)
			}
			first = false
		}
	}
	return time.Now().After(end)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
