package cluster

import (
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
)

// Problems with which a node continues to answer queries.
const (
	troubleLog         = "the event log cannot be written, so this node stores no new events"
	troubleOrder       = TroubleOrder
	troubleState       = "the state file cannot be written, so a restart takes longer"
	troubleDuplicateID = "two nodes have the same id, so one of them is ignored"
	troubleMember      = "the cluster has outdated data about this node"
	troubleIdentity    = "the identity file cannot be written, so after a restart this node would not answer from its state"
	troubleSnapshot    = "no snapshot can be taken, so the event log grows"
	troubleClock       = TroubleClock
	troubleTooOld      = "a node may not lead or change anything, and its answers may differ"
	troubleDowngrade   = "a downgrade is prepared"
	troubleUnfit       = "this node leads but is not fit to, and no other node is"
)

// Two problems that other packages recognize by the start of their text in Status.Trouble.
const (
	TroubleClock = rota.TroubleClock
	TroubleOrder = rota.TroubleUndecided
)

// trouble contains the current problems. It logs when one begins, changes or ends.
type trouble struct {
	mu   sync.Mutex       // guards errs
	errs map[string]error // by problem
}

func (t *trouble) set(log *slog.Logger, what string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.errs[what]; old != nil && old.Error() == err.Error() {
		return
	}
	if t.errs == nil {
		t.errs = map[string]error{}
	}
	t.errs[what] = err
	log.Error(what, "err", err)
}

// has reports whether a problem exists.
func (t *trouble) has(what string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.errs[what] != nil
}

func (t *trouble) clear(log *slog.Logger, what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.errs[what] != nil {
		delete(t.errs, what)
		log.Info("over: " + what)
	}
}

// list returns the problems and their errors, sorted.
func (t *trouble) list() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []string
	for _, what := range slices.Sorted(maps.Keys(t.errs)) {
		out = append(out, what+": "+t.errs[what].Error())
	}
	return out
}
