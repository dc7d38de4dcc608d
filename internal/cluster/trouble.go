package cluster

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
)

// troubleKind is the name of a kind of rota.Trouble, and the beginning of its cause.
type troubleKind struct {
	name rota.TroubleKind
	text string
}

// Problems with which a node continues to answer queries.
var (
	troubleLog         = troubleKind{rota.TroubleEventLog, "the event log cannot be written, so this node stores no new events"}
	troubleOrder       = troubleKind{rota.TroubleUndecided, rota.UndecidedPrefix}
	troubleState       = troubleKind{rota.TroubleStateFile, "the state file cannot be written, so a restart takes longer"}
	troubleDuplicateID = troubleKind{rota.TroubleDuplicateID, "two nodes have the same id, so one of them is ignored"}
	troubleMember      = troubleKind{rota.TroubleMemberData, "the cluster has outdated data about this node"}
	troubleIdentity    = troubleKind{rota.TroubleIdentityFile, "the identity file cannot be written, so after a restart this node would not answer from its state"}
	troubleSnapshot    = troubleKind{rota.TroubleSnapshot, "no snapshot can be taken, so the event log grows"}
	troubleClock       = troubleKind{rota.TroubleClock, rota.ClockPrefix}
	troubleTooOld      = troubleKind{rota.TroubleOlderNode, "a node may not lead or change anything, and its answers may differ"}
	troubleDowngrade   = troubleKind{rota.TroubleDowngrade, "a downgrade is prepared"}
	troubleUnfit       = troubleKind{rota.TroubleUnfitLeader, "this node leads but is not fit to, and no other node is"}
)

// trouble contains the current problems. It logs when one begins, changes or ends.
type trouble struct {
	mu   sync.Mutex            // guards errs
	errs map[troubleKind]error // by problem
}

func (t *trouble) set(log *slog.Logger, what troubleKind, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.errs[what]; old != nil && old.Error() == err.Error() {
		return
	}
	if t.errs == nil {
		t.errs = map[troubleKind]error{}
	}
	t.errs[what] = err
	log.Error(what.text, "err", err)
}

// has reports whether a problem exists.
func (t *trouble) has(what troubleKind) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.errs[what] != nil
}

func (t *trouble) clear(log *slog.Logger, what troubleKind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.errs[what] != nil {
		delete(t.errs, what)
		log.Info("over: " + what.text)
	}
}

// list returns the problems and their errors, sorted.
func (t *trouble) list() []rota.Trouble {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []rota.Trouble
	for what, err := range t.errs {
		out = append(out, rota.Troublef(what.name, "%s: %v", what.text, err))
	}
	slices.SortFunc(out, func(a, b rota.Trouble) int { return cmp.Compare(a.Cause, b.Cause) })
	return out
}

// Troubles returns the problems that the operator should solve.
func (n *Node) Troubles() []rota.Trouble {
	n.consensus.transport.clearDuplicate()
	out := n.trouble.list()
	if missing := n.MissingVotes(); missing != nil {
		t := rota.Troublef(rota.TroubleMissingVotes, "the leader reaches %s, but gets no reports from there", strings.Join(missing, ", "))
		t.Advice = "allow connections to the cluster port in both directions"
		out = append(out, t)
	}
	if r, _ := n.role.leadership.load(); r != nil && n.State().Lead().Downgrade {
		out = append(out, rota.Trouble{Kind: troubleDowngrade.name, Cause: troubleDowngrade.text + ", so newer features are off", Advice: downgradeAdvice})
	}
	return out
}
