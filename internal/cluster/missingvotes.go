package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota/leader"
)

// findingLifetime is how long a finding counts unless it is repeated.
const findingLifetime = 3 * time.Second

// LeaderStall says why a leader can make no verdicts. Its heartbeats do not show that.
type LeaderStall struct {
	Stuck        bool     `json:"stuck,omitempty"`         // as in Status
	MissingVotes []string `json:"missing_votes,omitempty"` // see leader.LacksVotes
}

// stallFindings has what this node has found as the leader, or has heard from it.
type stallFindings struct {
	last        atomic.Pointer[datedStall]
	undelivered sync.Map // id of a node → time.Time at which it said that its report does not arrive
}

type datedStall struct {
	LeaderStall
	at time.Time
}

func (f *stallFindings) current() LeaderStall {
	if s := f.last.Load(); s != nil && time.Since(s.at) < findingLifetime {
		return s.LeaderStall
	}
	return LeaderStall{}
}

// isUndelivered is false if a report of the node has arrived since it said so.
func (f *stallFindings) isUndelivered(id string, unreported time.Duration) bool {
	at, ok := f.undelivered.Load(id)
	return ok && time.Since(at.(time.Time)) < min(findingLifetime, unreported)
}

// MissingVotes returns the nodes that run, and without whose reports the leader can make no verdict; nil: it can.
func (n *Node) MissingVotes() []string { return n.transfers.stall.current().MissingVotes }

// NoteLeaderStall takes what the leader has found. It counts for a few seconds.
func (n *Node) NoteLeaderStall(s LeaderStall) {
	n.transfers.stall.last.Store(&datedStall{s, time.Now()})
}

// NoteUndelivered tells the leader that a node waits in vain for the answer to its report.
func (n *Node) NoteUndelivered(id string) { n.transfers.stall.undelivered.Store(id, time.Now()) }

// checkVotes looks on the leader for missing votes, one step after the call before. It takes and returns how long the reports of the nodes have been silent.
func (n *Node) checkVotes(before map[string]silence, step time.Duration) map[string]silence {
	reports, _ := n.reports.newest.load()
	next := map[string]silence{}
	var unheard []string
	for _, s := range n.consensus.servers() {
		m := n.fsm.member(s)
		if m.Self || !n.fsm.isVantage(m.Name) || time.Since(n.consensus.transport.contact(s.ID).at) > leader.ContactTimeout {
			continue
		}
		var x silence
		if i, ok := findReport(reports, m.Name); ok {
			x.answered = reports[i].At
		}
		if was := before[m.Name]; !x.answered.After(was.answered) {
			x.lasts = was.lasts + step
		}
		if next[m.Name] = x; x.lasts >= leader.UnheardAfter || n.transfers.stall.isUndelivered(m.ID, x.lasts) {
			unheard = append(unheard, m.Name)
		}
	}
	if len(unheard) > 0 && leader.LacksVotes(n.State(), reports, unheard, n.clock()) {
		n.NoteLeaderStall(LeaderStall{MissingVotes: unheard})
	}
	return next
}
