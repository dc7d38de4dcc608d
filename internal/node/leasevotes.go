package node

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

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

// keepProbingFor is how long a standby goes on after a late renewal. With a slow API server it would otherwise start again and again, each time with all targets.
const keepProbingFor = 10 * time.Second

// probeWhileRenewalIsLate lets a standby probe while it waits to decide alone. It does not know the failed probes of a lost holder, and must repeat them.
func (m *leaseMode) probeWhileRenewalIsLate(ctx context.Context) error {
	for lastLate := (time.Time{}); ; {
		wait := time.Until(m.follower.lastUpToDate().Add(m.follower.renewalLate))
		if wait <= 0 {
			lastLate, wait = time.Now(), localEvery
		}
		m.node.probing.setInAdvance(time.Since(lastLate) < keepProbingFor)
		if clock.Pause(ctx, wait, nil) != nil {
			return nil
		}
	}
}
