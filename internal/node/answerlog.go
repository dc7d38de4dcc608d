package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// maxLoggedAnswers is how many changed answers of one event have a line each. More have one cause, such as the first start, an edit or a failed network, and
// with 100,000 services their lines would take seconds and push everything else out of the log.
const maxLoggedAnswers = 100

// logAnswers logs the changes of answers, with the reasons.
func (own *ownLog) logAnswers(ctx context.Context) error {
	seen := own.raft.State().Index()
	lifecycle.FollowState(ctx, own.raft, func() {
		for _, r := range own.raft.Records(seen, 0) {
			seen = r.Event.Index
			logAnswersOf(ctx, own.node.log, r, own.raft.State(), own.node.current.cuts)
		}
	})
	return nil
}

// cutFinder is status.Sources.Cuts. If it is nil, there are no cuts.
type cutFinder func(st *state.State, name rota.Name, publisher string) []status.Cut

// notesOn describes the cuts of the answer that an event has chosen. If st already has a newer answer, it returns nothing,
// and the entry for the newer answer has the notes.
func (find cutFinder) notesOn(st *state.State, t explain.Transition, event uint64) (notes []string) {
	if find == nil {
		return nil
	}
	svc, sel := st.Service(t.Service), st.Selection(t.Service)
	if svc == nil || sel == nil || sel.Index > event {
		return nil
	}
	for _, publisher := range svc.Publish {
		for _, cut := range find(st, t.Service, publisher) {
			if cut.Type == t.Type {
				notes = append(notes, cut.String())
			}
		}
	}
	return notes
}

// logAnswersOf logs the answers that an event has changed. st is the state after that event, or a newer state.
func logAnswersOf(ctx context.Context, log *slog.Logger, r explain.Record, st *state.State, cuts cutFinder) {
	listed := r.Transitions[:min(len(r.Transitions), maxLoggedAnswers)]
	for _, t := range listed {
		fields := []any{
			"service", t.Service.Short(), "type", t.Type.String(), "before", shortList(t.Before),
			"after", shortList(t.After), "mode", t.Mode.String(), "why", shortList(t.Why), "event", r.Event.Index,
		}
		if notes := cuts.notesOn(st, t, r.Event.Index); len(notes) > 0 {
			fields = append(fields, "cuts", notes)
		}
		log.Log(ctx, answerLevel(t), "answer", fields...)
	}
	more := r.Transitions[len(listed):]
	if len(more) == 0 {
		return
	}
	panics, level := 0, slog.LevelInfo
	for _, t := range more {
		if t.Mode.Panic() {
			panics, level = panics+1, slog.LevelWarn
		}
	}
	log.Log(ctx, level, "the same event changed more answers; `rota events NAME` shows those of a service", "answers", len(more), "in_panic", panics, "event", r.Event.Index)
}

// shortList cuts a list with more entries than an answer can have addresses, since it would make a line of megabytes. `rota events` has all of it.
func shortList(list []string) []string {
	if len(list) <= rota.MaxAnswer {
		return list
	}
	return append(slices.Clone(list[:rota.MaxAnswer]), fmt.Sprintf("and %d more", len(list)-rota.MaxAnswer))
}

func answerLevel(t explain.Transition) slog.Level {
	if t.Mode.Panic() {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}
