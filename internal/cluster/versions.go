package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// ErrOlderNodes means that the cluster has nodes of an older version, which do not know this event.
var ErrOlderNodes = errors.New("not every node supports this yet")

// nextLead returns the event with the format that the cluster should have: the newest one that all members know. A
// member that has not announced its format yet, or is too old for the state, keeps the current one in force.
func (a *appender) nextLead(term uint64) state.Lead {
	st := a.fsm.state()
	next := state.Lead{Node: a.name, Term: term, Format: rota.NewestFormat, Downgrade: st.Lead().Downgrade}
	for _, m := range a.consensus.members() {
		switch f := a.announcedFormat(m.ID); {
		case f == 0 || len(a.fsm.formatLosses(f)) > 0:
			next.Format = min(next.Format, st.Format())
		case f <= st.Format():
			next.Format, next.Downgrade = min(next.Format, f), false // this member keeps the format low from now on
		default:
			next.Format = min(next.Format, f)
		}
	}
	if next.Downgrade {
		next.Format = min(next.Format, st.Format())
	}
	return next
}

// announcedFormat returns the newest event format that a member knows; 0: unknown.
func (l *local) announcedFormat(id string) int {
	if l.net.Format == nil || id == l.id.Node {
		return rota.NewestFormat
	}
	return l.net.Format(id)
}

// checkFormat returns an error if events of a format are not allowed now.
func (a *appender) checkFormat(format int) error {
	if to := int(a.fall.to.Load()); to > 0 && format > to {
		return fmt.Errorf("%w: try again in some seconds", ErrOlderNodes)
	}
	st := a.fsm.state()
	if format <= st.Format() {
		return nil
	}
	if st.Lead().Downgrade {
		return fmt.Errorf("%w: %s: %s", ErrOlderNodes, troubleDowngrade.text, downgradeAdvice)
	}
	var older []string
	for _, m := range a.consensus.members() {
		if a.announcedFormat(m.ID) < format {
			older = append(older, m.Label())
		}
	}
	if len(older) == 0 {
		return fmt.Errorf("%w: try again in some seconds", ErrOlderNodes)
	}
	return fmt.Errorf("%w: upgrade %s first", ErrOlderNodes, strings.Join(older, ", "))
}

// announceFormat appends the common format when it has changed, on the leader: all nodes were upgraded, or a member has
// an older version and nothing is lost by that.
func (l *leaderRole) announceFormat(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	if err := l.changeFormat(ctx, "", nil, l.appender.nextLead); err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, context.Canceled) {
		l.log.Warn("the common event format could not be stored; trying again", "err", err)
	}
}

// changeFormat appends what choose returns, unless that is in force. It refuses to lose anything but what is accepted.
func (l *leaderRole) changeFormat(ctx context.Context, author string, accepted []state.FormatLoss, choose func(term uint64) state.Lead) error {
	select {
	case l.formatLock <- struct{}{}:
		defer func() { <-l.formatLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	r, _ := l.leadership.load()
	if r == nil || !l.consensus.leading() {
		return ErrNotLeader
	}
	next := choose(r.term)
	if next == l.fsm.state().Lead() {
		return nil
	}
	if next.Format < l.fsm.state().Format() {
		fall := &l.appender.fall
		fall.to.Store(int64(next.Format))
		defer fall.to.Store(0)
		if err := fall.awaitAppends(ctx, next.Format); err != nil {
			return err
		}
		if _, err := l.consensus.barrier(ctx); err != nil {
			return err
		}
		for _, loss := range l.fsm.formatLosses(next.Format) {
			if !slices.ContainsFunc(accepted, func(x state.FormatLoss) bool { return x.String() == loss.String() }) {
				return fmt.Errorf("nothing was changed, because format %d would lose more than was accepted: %s", next.Format, loss)
			}
		}
	}
	_, err := l.appender.appendLocal(ctx, state.Event{Kind: state.EventLead, Actor: author, Lead: &next})
	return err
}

// CheckVersion returns an error if a node that knows events up to a format is too old for the state. Such a node must not
// join, lead or change anything. As a member it still gets all events, so that it counts for a majority and its clients fail over.
func (n *Node) CheckVersion(name string, format int) error { return n.fsm.checkVersion(name, format) }

func (f *fsm) checkVersion(name string, format int) error {
	var lost []string
	for _, l := range f.formatLosses(format) {
		lost = append(lost, l.What)
	}
	if len(lost) == 0 {
		return nil
	}
	// The advice comes first, because other nodes cut the text.
	return fmt.Errorf("%s is too old for the state: upgrade it, or run `rota cluster downgrade %d` on a newer node, which loses: %s", name, format, strings.Join(lost, ", "))
}

// checkMemberVersion is checkVersion by what a member has announced last.
func (f *fsm) checkMemberVersion(id, name string) error {
	if format := f.announcedFormat(id); format > 0 {
		return f.checkVersion(name, format)
	}
	return nil
}

// reportOlderNodes reports the members that are too old. A follower leaves that to its leader, whose trouble all nodes show.
func (n *Node) reportOlderNodes(members []Member) {
	var texts []string
	if leader, ok := n.Leader(); !ok || leader.Self {
		for _, m := range members {
			switch err := n.fsm.checkMemberVersion(m.ID, m.Label()); {
			case err == nil:
			case ok:
				texts = append(texts, err.Error())
			default: // a downgrade needs a leader
				texts = append(texts, m.Label()+" is too old for the state: upgrade it, or start the missing nodes, so that a leader can be elected")
			}
		}
	}
	if len(texts) == 0 {
		n.trouble.clear(n.log, troubleTooOld)
		return
	}
	n.trouble.set(n.log, troubleTooOld, errors.New(strings.Join(texts, "; ")))
}

// lastUnmarkedFormat is the newest event format of the versions that do not write header.Knows, and read only an identity with identityFormat.
const lastUnmarkedFormat = 7

// lockOutOlderVersions writes into the identity file which format the state needs, so that an older version does not start.
// Versions up to lastUnmarkedFormat can only be locked out together.
func (d *dataDir) lockOutOlderVersions() error {
	id := d.id
	id.Format, id.Joining = identityFormat, d.joining
	for f := lastUnmarkedFormat; len(d.fsm.formatLosses(f)) > 0; f++ {
		id.Format = f + 1
	}
	if id.Format == d.neededFormat || d.readOnly != nil {
		return nil
	}
	if err := writeIdentity(d.path, id); err != nil {
		d.trouble.set(d.log, troubleState, err)
		return fmt.Errorf("identity: %w", err)
	}
	d.neededFormat = id.Format
	return nil
}

// incomplete reports whether an older version has written the state, and has left out what it did not know.
func (s *storedState) incomplete() bool {
	return s.state != nil && max(s.header.Knows, lastUnmarkedFormat) < min(s.state.Format(), rota.NewestFormat)
}
