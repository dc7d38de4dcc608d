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
	Kind    rota.TroubleKind `json:"kind"`
	Subject string           `json:"subject,omitempty"`
	Text    string           `json:"text"`

	rota.TroubleFacts // older replicas write none of these, and ignore them
}

// maxAnnouncedTroubles keeps the Lease small.
const maxAnnouncedTroubles = 8

// troublesForStandbys is kube.ElectionOptions.Troubles.
func (m *leaseMode) troublesForStandbys() string {
	t := m.term.Load()
	if t == nil {
		return ""
	}
	return troublesToAnnounce(slices.Concat(m.node.LeaderTroubles(), t.own.trials.troubles()))
}

// troublesToAnnounce returns the text of the Lease's annotation.
func troublesToAnnounce(all []rota.Trouble) string {
	var out []announcedTrouble
	for _, trouble := range all {
		standbysKnow := trouble.Kind == rota.TroubleNoQuorum // see holderAbstains
		if !standbysKnow && len(out) < maxAnnouncedTroubles {
			out = append(out, announcedTrouble{
				Kind: trouble.Kind, Subject: trouble.Subject, Text: trouble.Text(), TroubleFacts: trouble.Facts,
			})
		}
	}
	if out == nil {
		return ""
	}
	text, _ := json.Marshal(out) // these types cause no error
	return string(text)
}

// troublesOfHolder returns what a recent renewal of another replica has announced.
func (m *leaseMode) troublesOfHolder() []rota.Trouble {
	renewal, holder := m.election.LastRenewal(), m.otherLeader()
	if holder == "" || time.Since(renewal.Seen) >= m.follower.renewalTimeout {
		return nil
	}
	return announcedTroubles(holder, renewal.Troubles)
}

// announcedTroubles is the reverse of troublesToAnnounce.
func announcedTroubles(holder, annotation string) []rota.Trouble {
	var announced []announcedTrouble
	_ = json.Unmarshal([]byte(annotation), &announced) // without the annotation, there are none
	var out []rota.Trouble
	for _, t := range announced {
		out = append(out, rota.Trouble{Kind: t.Kind, Node: holder, Subject: t.Subject, Cause: t.Text, Facts: t.TroubleFacts})
	}
	return out
}
