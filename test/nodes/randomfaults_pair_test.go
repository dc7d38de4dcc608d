package nodes

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// maxWaitForOther is how long a node without a leader may count an address as up because the other node has written it.
const maxWaitForOther = 16 * time.Minute

// faultPair works out what two voters may and must write to the other DNS while they have no leader. The rules are those
// of docs/reference/without-a-leader.md.
type faultPair struct {
	judge *faultJudge

	noDNS     map[*nodetest.Node]time.Time // when a node last did not reach the other DNS
	written   map[string]time.Time         // when a node without a leader may last have added a working endpoint
	takenAway map[string]bool              // a node may have removed the endpoint, and no leader has had the time to restore it
}

// newFaultPair returns nil unless the cluster has exactly two voters that may write alone.
func newFaultPair(j *faultJudge) *faultPair {
	if j.c.Mode != nodetest.Raft || len(j.c.Nodes) != 2 || j.c.BIND == nodetest.BINDOnlyByLeader {
		return nil
	}
	return &faultPair{judge: j, noDNS: map[*nodetest.Node]time.Time{}, written: map[string]time.Time{}, takenAway: map[string]bool{}}
}

// update is called each second for each endpoint of the answer.
func (p *faultPair) update(a *watchedAnswer, endpoint string) {
	j := p.judge
	for _, m := range j.c.Nodes {
		if !j.reaches(m, nodetest.DNSHost) {
			p.noDNS[m] = time.Now()
		}
	}
	p.takenAway[endpoint] = p.mayRemove(endpoint) || p.takenAway[endpoint] && j.isUnled(a, maxAlone)
}

// noteAnswer notes the additions that may begin a wait. A node adds only what it finds up, so an endpoint that has long
// been dead begins no wait.
func (p *faultPair) noteAnswer(a *watchedAnswer, got []string) {
	for _, e := range got {
		isAdded := len(a.got) > 0 && !slices.Contains(a.got, e)
		if isAdded && p.judge.isUnled(a, maxAlone) && within(nodetest.MaxOutage, p.judge.worked[e]) {
			p.written[e] = time.Now()
		}
	}
}

// mayRemove reports whether one of the nodes has a reason of its own to leave an endpoint out.
func (p *faultPair) mayRemove(endpoint string) bool {
	return slices.ContainsFunc(p.judge.c.Nodes, func(m *nodetest.Node) bool {
		return p.judge.machines[m].aloneDown[endpoint].keepsOut()
	})
}

// mayLack reports whether the nodes may leave an endpoint out of the next answer. A removal needs a reason at that
// moment, but it can outlast the reason, because a node does not restore what the other node has removed.
func (p *faultPair) mayLack(a *watchedAnswer, endpoint string) bool {
	if slices.Contains(a.got, endpoint) {
		return p.mayRemove(endpoint)
	}
	return p.takenAway[endpoint]
}

// mustReplace reports whether a node without a leader has all that it needs to remove a dead endpoint.
func (p *faultPair) mustReplace(a *watchedAnswer, dead string) bool {
	j := p.judge
	mayWait := p.written[dead].After(j.agreed) && within(maxWaitForOther, p.written[dead])
	mayLackPermit := j.files.edits.last().sent.After(j.agreed) // a node may have missed a configuration
	if j.frozen || mayWait || mayLackPermit {
		return false
	}
	return slices.ContainsFunc(j.running(), func(m *nodetest.Node) bool {
		canWrite := !within(maxWritePause, p.noDNS[m]) && j.files.canWrite(m, j.files.of[m].onDisk.publisher())
		return canWrite && !j.mayHaveLeader(m) && j.canReplace(j.answerOf(m, a.name), dead)
	})
}
