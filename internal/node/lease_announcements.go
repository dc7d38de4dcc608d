package node

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Only the holder of the Lease runs the parts of a term, such as publishers and discovery. So only the holder knows that
// a DNS cannot be written, or that a new name waits. It writes these troubles into the Lease, which every standby reads
// anyway. A request to the holder would cost hundreds of connections in a DaemonSet.

// announcedTrouble is a trouble as the Lease has it. Replicas of different releases read it.
type announcedTrouble struct {
	Kind    rota.TroubleKind `json:"kind"`
	Subject string           `json:"subject,omitempty"`
	Text    string           `json:"text"`

	rota.TroubleFacts
}

// These limits keep the Lease small. A text may quote any error, and the API server refuses a renewal that is too large.
const (
	maxAnnouncedTroubles = 8
	maxAnnouncedText     = 2000 // bytes
)

// troublesForStandbys is kube.ElectionOptions.Troubles. It omits the troubles of the parts that every replica runs,
// because each replica reports its own.
func (m *leaseMode) troublesForStandbys() string {
	t := m.term.Load()
	if t == nil {
		return ""
	}
	return troublesToAnnounce(slices.Concat(m.node.FreezeTroubles(), m.node.LeaderTroubles(), t.parts.Troubles()))
}

// troublesToAnnounce returns the text of the Lease's annotation.
func troublesToAnnounce(all []rota.Trouble) string {
	var out []announcedTrouble
	for _, trouble := range all {
		standbysKnow := trouble.Kind == rota.TroubleNoQuorum // see holderAbstains
		if !standbysKnow && len(out) < maxAnnouncedTroubles {
			out = append(out, announcedTrouble{
				Kind: trouble.Kind, Subject: trouble.Subject, TroubleFacts: trouble.Facts,
				Text: text.Truncate(trouble.Text(), maxAnnouncedText),
			})
		}
	}
	if out == nil {
		return ""
	}
	annotation, _ := json.Marshal(out) // these types cause no error
	return string(annotation)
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

// A holder of the Lease learns that it cannot store only when it has a verdict. Standbys that began to probe then would need the whole time again. So it
// writes its votes for down into the Lease, which still works.

// maxUnstoredVotes keeps the Lease below 40 KB. Standbys find further failures by their own probes.
const maxUnstoredVotes = 4096

// holderAbstains stands in place of the votes. The holder is the only node that votes, so the standbys must then decide alone.
const holderAbstains = "abstaining"

// shortID returns eight characters for a target, whose id contains its whole check.
func shortID(id rota.TargetID) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// unstoredVotes is kube.ElectionOptions.Unstored.
func (m *leaseMode) unstoredVotes() string {
	t := m.term.Load()
	if t != nil && m.node.probing.selfCheck.Abstention().Text != "" {
		return holderAbstains
	}
	if t == nil || t.own.stalledSince().IsZero() && !t.store.fails() {
		return ""
	}
	stored, r := t.store.stored.Load(), m.node.probing.votes()
	if stored == nil { // without a stored state in this term, the standbys probe already
		return ""
	}
	var ids []string
	for _, o := range r.Opinions {
		if o.Status == rota.Down && stored.Verdict(o.Target).Status != rota.Down && len(ids) < maxUnstoredVotes {
			ids = append(ids, shortID(o.Target))
		}
	}
	return strings.Join(ids, " ")
}

// votesOfHolder returns the unstoredVotes of a recent renewal.
func (m *leaseMode) votesOfHolder() string {
	if r := m.election.LastRenewal(); time.Since(r.Seen) < m.follower.renewalTimeout {
		return r.Unstored
	}
	return ""
}

func (m *leaseMode) withLeaderVotes(own *rota.Report) *rota.Report {
	down := map[string]bool{}
	for id := range strings.FieldsSeq(m.votesOfHolder()) {
		down[id] = true
	}
	if len(down) == 0 {
		return own
	}
	return own.Replace(func(o *rota.Opinion) *rota.Opinion {
		if o.Status != rota.Unknown || !o.Since.IsZero() || !down[shortID(o.Target)] {
			return o
		}
		return &rota.Opinion{Target: o.Target, Status: rota.Down, Class: o.Class, Reason: "the holder of the Lease finds it down, and cannot store that"}
	})
}
