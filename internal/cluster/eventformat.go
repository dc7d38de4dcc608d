package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
)

// ErrOlderNodes means that the cluster has nodes of an older version, which do not know this event.
var ErrOlderNodes = errors.New("not every node supports this yet")

// commonFormat returns the newest event format that all members know. A member that has not announced its format yet
// counts as knowing the current one.
func (a *appender) commonFormat() int {
	f := rota.NewestFormat
	for _, m := range a.consensus.members() {
		if !m.Self {
			f = min(f, a.formatOf(m))
		}
	}
	return f
}

func (a *appender) formatOf(m Member) int {
	if a.net.Format == nil {
		return rota.NewestFormat
	}
	if f := a.net.Format(m.ID); f > 0 {
		return f
	}
	return a.fsm.state().Format()
}

// checkFormat returns an error if a member does not know the format of an event.
func (a *appender) checkFormat(e rota.Event) error {
	if e.Format() <= a.fsm.state().Format() {
		return nil
	}
	var older []string
	for _, m := range a.consensus.members() {
		if !m.Self && a.formatOf(m) < e.Format() {
			older = append(older, m.Label())
		}
	}
	if len(older) == 0 {
		return fmt.Errorf("%w: try again in some seconds", ErrOlderNodes)
	}
	return fmt.Errorf("%w: upgrade %s first", ErrOlderNodes, strings.Join(older, ", "))
}

// announceFormat appends the common format when it has changed, on the leader: all nodes were upgraded, or a node of an
// older version has joined.
func (l *leaderRole) announceFormat(ctx context.Context) {
	r, _ := l.leadership.load()
	f := l.appender.commonFormat()
	if r == nil || l.consensus.raft.Load().State() != raft.Leader || f == l.fsm.state().Format() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	if _, err := l.appender.appendLocal(ctx, rota.Event{Kind: rota.EventLead, Lead: &rota.Lead{Node: l.name, Term: r.term, Format: f}}); err != nil {
		l.log.Warn("the common event format could not be stored; trying again", "format", f, "err", err)
	}
}
