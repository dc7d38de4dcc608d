package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// ErrOlderNodes means that the cluster has nodes of an older version, which do not know this event.
var ErrOlderNodes = errors.New("not every node supports this yet")

// requiredFormat returns the format that every member must know. The format of a cluster never falls.
func requiredFormat(st *state.State) int { return max(st.Format(), rota.OldestFormat) }

// nextLead returns the event with the format that the cluster should have: the newest format that all members know. A
// member that has not announced its format yet, or is too old, keeps the required format in force.
func (a *appender) nextLead(term uint64) state.Lead {
	common := rota.NewestFormat
	for _, m := range a.consensus.members() {
		common = min(common, a.announcedFormat(m.ID))
	}
	return state.Lead{Node: a.name, Term: term, Format: max(common, requiredFormat(a.fsm.state()))}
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
	if format <= requiredFormat(a.fsm.state()) {
		return nil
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

// raiseFormat appends the common format once all members have been upgraded, on the leader.
func (l *leaderRole) raiseFormat(ctx context.Context) {
	leading, _ := l.leadership.load()
	if leading == nil {
		return
	}
	next := l.appender.nextLead(leading.term)
	if next.Format <= l.fsm.state().Format() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	_, err := l.appender.appendLocal(ctx, state.Event{Kind: state.EventLead, Lead: &next})
	if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, context.Canceled) {
		l.log.Warn("the common event format could not be stored; trying again", "err", err)
	}
}

// CheckVersion returns an error if a node that knows events up to a format is too old for the cluster. Such a node must
// not join, lead or change anything. As a member it still gets all events, so that it counts for a majority and its
// clients fail over.
func (n *Node) CheckVersion(name string, format int) error { return n.fsm.checkVersion(name, format) }

func (f *fsm) checkVersion(name string, format int) error {
	if format >= requiredFormat(f.state()) {
		return nil
	}
	advice := "upgrade that node"
	if format < rota.OldestFormat {
		advice += " to the release " + rota.ReleaseWithOldestFormat + " first and then to this version"
	}
	return fmt.Errorf("%s runs a version of rota that is too old for this cluster: %s, or remove it", name, advice)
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
			if err := n.fsm.checkMemberVersion(m.ID, m.Label()); err != nil {
				texts = append(texts, err.Error())
			}
		}
	}
	if len(texts) == 0 {
		n.trouble.clear(n.log, troubleTooOld)
		return
	}
	n.trouble.set(n.log, troubleTooOld, errors.New(strings.Join(texts, "; ")))
}

// lockOutOlderVersions writes the required format into the identity file, so that an older version does not start with
// this directory and erase what it does not know.
func (d *dataDir) lockOutOlderVersions() error {
	id := d.id
	id.Format, id.Joining = requiredFormat(d.fsm.state()), d.joining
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

// lastUnmarkedFormat is the newest event format of the releases that did not write header.Knows.
const lastUnmarkedFormat = 7

// incomplete reports whether an older version has written the state, and has left out what it did not know.
func (s *storedState) incomplete() bool {
	return s.state != nil && max(s.header.Knows, lastUnmarkedFormat) < min(s.state.Format(), rota.NewestFormat)
}
