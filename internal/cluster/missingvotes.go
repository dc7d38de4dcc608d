package cluster

import (
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota/leader"
)

// missingVotesLast is how long a finding counts unless the leader repeats it.
const missingVotesLast = 3 * time.Second

// missingVotes has the last finding of a leader that it can make no verdicts: see leader.LacksVotes.
type missingVotes struct{ last atomic.Pointer[unheardNodes] }

type unheardNodes struct {
	names []string
	at    time.Time
}

func (m *missingVotes) of() []string {
	if u := m.last.Load(); u != nil && time.Since(u.at) < missingVotesLast {
		return u.names
	}
	return nil
}

// MissingVotes returns the nodes that run, and without whose reports the leader can make no verdict; nil: it can.
func (n *Node) MissingVotes() []string { return n.transfers.missingVotes.of() }

// NoteMissingVotes takes the MissingVotes of the leader. They count for a few seconds.
func (n *Node) NoteMissingVotes(of []string) {
	n.transfers.missingVotes.last.Store(&unheardNodes{of, time.Now()})
}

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
		if next[m.Name] = x; x.lasts >= leader.UnheardAfter {
			unheard = append(unheard, m.Name)
		}
	}
	if len(unheard) > 0 && leader.LacksVotes(n.State(), reports, unheard, n.clock()) {
		n.NoteMissingVotes(unheard)
	}
	return next
}
