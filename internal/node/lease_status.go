package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

func (m *leaseMode) Status() (s cluster.Status) {
	if t := m.term.Load(); t != nil {
		s = t.own.raft.Status()
	} else {
		f := m.follower.current.Load()
		index := f.state.Index()
		s.NodeStatus = rota.NodeStatus{
			Cluster: f.cluster, Node: m.node.name, Raft: "follower", Leader: m.otherLeader(), Term: f.state.Lead().Term,
			Last: index, Commit: index, Applied: index, LastContact: -1, StaleSince: f.errSince,
		}
		s.Trouble = rota.TroubleTexts(m.troubles())
	}
	s.StaleSince = cmp.Or(m.follower.outdatedSince(), s.StaleSince)
	s.Healthy = s.Leader != "" && s.StaleSince.IsZero() && len(s.Trouble) == 0
	return s
}

// otherLeader returns the replica that leads while this one is a standby, or "".
func (m *leaseMode) otherLeader() string {
	if m.election.LastRenewal().Own {
		return ""
	}
	return m.election.Leader()
}

func (m *leaseMode) stalledSince() time.Time {
	if since := m.follower.outdatedSince(); !since.IsZero() {
		return since.Add(-leader.LocalAfter) // it has waited for that long
	}
	if t := m.term.Load(); t != nil {
		return t.own.stalledSince()
	}
	if m.votesOfHolder() != "" {
		return time.Now().Add(-leader.LocalAfter)
	}
	return time.Time{}
}

func (m *leaseMode) whyUndecided(s cluster.Status) string {
	if s.Leader == "" {
		return "no replica holds the Lease " + m.election.Lease()
	}
	if t := m.term.Load(); t != nil {
		return t.own.members.WhyUndecided(s)
	}
	return ""
}

func (m *leaseMode) whyNotStarted() error {
	if m.started.Load() {
		return nil
	}
	hasState := lifecycle.CaughtUp(m)
	switch f, failure, lease := m.follower.current.Load(), m.failure.Load(), m.election.Err(); {
	case !hasState && f.err != nil:
		return f.err
	case !hasState && m.follower.stored.Load() == nil:
		return errors.New("the stored state was not read yet")
	case lease != nil:
		return fmt.Errorf("the Lease %s cannot be read or written: %w", m.election.Lease(), lease)
	case !hasState && failure != nil:
		return failure.err
	case !hasState:
		return cmp.Or(m.node.access.missing(f.state, m.node.current.config()), errors.New("no leader has stored a state yet"))
	}
	m.started.Store(true)
	return nil
}

func (m *leaseMode) troubles() (out []rota.Trouble) {
	if t := m.term.Load(); t != nil {
		return t.parts.Troubles()
	}
	if err := m.follower.current.Load().err; err != nil {
		out = append(out, rota.Troublef(rota.TroubleStateUnreadable, "this replica may answer with old addresses: %v", err))
	}
	if err := m.election.Err(); err != nil {
		out = append(out, rota.Troublef(rota.TroubleLease, "this replica cannot lead: the Lease %s cannot be read: %v", m.election.Lease(), err))
	}
	if err := m.whyCannotLead(); err != nil {
		out = append(out, rota.Troublef(rota.TroubleLeadFailed, "this replica could not lead: %v", err))
	}
	return out
}

// whyCannotLead returns the error of the last term, unless its cause is known to be over.
func (m *leaseMode) whyCannotLead() error {
	f := m.failure.Load()
	if f == nil || errors.As(f.err, new(claimError)) && m.follower.lastUpToDate().After(f.at) {
		return nil
	}
	return f.err
}

func (m *leaseMode) metrics(w api.MetricWriter) {
	if t := m.term.Load(); t != nil {
		t.parts.WriteMetrics(w)
	}
}

// notLeading returns the error for orders that a standby cannot pass on. why is for the case that there is a leader.
func (m *leaseMode) notLeading(why error) error {
	holder := m.otherLeader()
	if holder == "" {
		return fmt.Errorf("%w: no replica holds the Lease %s now", api.ErrNoLeader, m.election.Lease())
	}
	return fmt.Errorf("%w here: %s leads, but this replica cannot reach it (%v). Try again, or run the command there: `kubectl exec %s -- rota …`", api.ErrNoLeader, holder, why, holder)
}

// askHolderEvery is well below electedWithin, after which a node without a leader notifies.
const askHolderEvery = 5 * time.Second

// askWhoNotifies asks the last holder of the Lease whether it tells receivers of a stall, while this replica has one. Without the API server all replicas
// stall at once, and a chat would get a message from each.
func (m *leaseMode) askWhoNotifies(ctx context.Context) error {
	for clock.Pause(ctx, askHolderEvery, nil) == nil {
		last := m.follower.stored.Load()
		ask := last != nil && !last.Own && !m.Status().StaleSince.IsZero() && len(m.node.current.Load().receivers) > 0
		m.holderNotifies.Store(ask && m.link.Notifies(ctx, last.Leader, last.Fingerprint))
	}
	return nil
}

// notifiesOfStall answers askWhoNotifies of other replicas.
func (m *leaseMode) notifiesOfStall() bool {
	if d, _ := m.node.local.decisions(); slices.ContainsFunc(d.Orders, func(e state.Event) bool { return e.Kind.ByPerson() }) { // the others may still answer the dead address that a person has removed here
		return false
	}
	t := m.term.Load()
	knows := !m.stalledSince().IsZero() || t != nil && t.store.failsStandbys()
	return knows && !m.anotherNotifies() && slices.ContainsFunc(m.node.notifier.Status(), func(s notify.Status) bool { return s.Failures == 0 })
}

func (m *leaseMode) anotherNotifies() bool { return m.holderNotifies.Load() }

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
