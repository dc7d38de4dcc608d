package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// How long the status names orders that did not count, and how many.
const (
	showDroppedFor = 10 * time.Minute
	maxDropped     = 100
)

// droppedOrder is an order with --here of which the cluster has not taken all.
type droppedOrder struct {
	at   time.Time
	text string
}

// noteDropped tells people if an order is refused, or outdated as in State.Outdated.
func (s *localSync) noteDropped(e state.Event, outdated []string, refusal error) {
	var why string
	switch {
	case refusal != nil && !errors.Is(refusal, state.ErrOutdated):
		why = refusal.Error()
	case len(outdated) == 0:
		return
	case e.Kind == state.EventFailback || e.Kind == state.EventHold:
		why = "that failover of " + humanize.Few(outdated, ", ") + " is over, or there was a further failure"
	default:
		why = "a later order for " + humanize.Few(outdated, ", ") + " has come first"
	}
	if e.Kind == state.EventHold { // no person counts on it
		s.log.Info("the cluster does not take a failover that this node has made alone", "why", why)
		return
	}
	s.log.Error("the cluster refuses an order that was given with --here, so it ends on this node too", "kind", e.Kind, "by", e.Actor, "reason", e.Reason, "err", why)
	result := "does not count"
	if refusal == nil && len(outdated) < len(e.Subjects()) {
		result = "counts only in part"
	}
	text := fmt.Sprintf("the %s by %s (%s) %s: %s", e.Kind, status.ActorText(e.Actor), e.Reason, result, why)
	kept := *cmp.Or(s.dropped.Load(), new([]droppedOrder))
	s.dropped.Store(new(append(slices.Clone(kept[max(0, len(kept)-maxDropped+1):]), droppedOrder{time.Now(), text})))
}

func (s *localSync) troubles() []rota.Trouble {
	var texts []string
	for _, d := range slices.Backward(*cmp.Or(s.dropped.Load(), new([]droppedOrder))) {
		if time.Since(d.at) < showDroppedFor {
			texts = append(texts, d.text)
		}
	}
	if texts == nil {
		return nil
	}
	return []rota.Trouble{{Kind: rota.TroubleOrderDropped, Cause: "of the orders with --here, " + humanize.Listed(texts) + ";", Advice: "give it again if it is still wanted"}}
}
