package node

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Only the holder of the Lease has publishers, so only the holder knows that a DNS cannot be written, or keeps a dead
// address. It writes these troubles into the Lease, which every standby reads anyway. A request to the holder would cost
// hundreds of connections in a DaemonSet.

// announcedTrouble is a trouble as the Lease has it. Replicas of different releases read it.
type announcedTrouble struct {
	Kind    string `json:"kind"`
	Subject string `json:"subject,omitempty"`
	Text    string `json:"text"`
}

// maxAnnouncedTroubles keeps the Lease small.
const maxAnnouncedTroubles = 8

// troublesForStandbys is kube.ElectionOptions.Troubles.
func (m *leaseMode) troublesForStandbys() string {
	t := m.term.Load()
	if t == nil {
		return ""
	}
	var out []announcedTrouble
	for _, trouble := range slices.Concat(m.node.LeaderTroubles(), t.own.trials.troubles()) {
		standbysKnow := trouble.Kind == rota.TroubleNoQuorum // see holderAbstains
		if !standbysKnow && len(out) < maxAnnouncedTroubles {
			out = append(out, announcedTrouble{Kind: trouble.Kind, Subject: trouble.Subject, Text: trouble.Text()})
		}
	}
	if out == nil {
		return ""
	}
	text, _ := json.Marshal(out) // strings cause no error
	return string(text)
}

// troublesOfHolder returns what a recent renewal of another replica has announced.
func (m *leaseMode) troublesOfHolder() []rota.Trouble {
	renewal, holder := m.election.LastRenewal(), m.otherLeader()
	if holder == "" || time.Since(renewal.Seen) >= m.follower.renewalTimeout {
		return nil
	}
	var announced []announcedTrouble
	_ = json.Unmarshal([]byte(renewal.Troubles), &announced) // without the annotation, there are none
	var out []rota.Trouble
	for _, t := range announced {
		out = append(out, rota.Trouble{Kind: t.Kind, Node: holder, Subject: t.Subject, Cause: t.Text})
	}
	return out
}
