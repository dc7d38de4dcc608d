package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// maxLoggedAnswers is how many changed answers of one event have a line each. More have one cause, such as the first start, an edit or a failed network, and
// with 100,000 services their lines would take seconds and push everything else out of the log.
const maxLoggedAnswers = 100

// logAnswers logs the changes of answers, with the reasons.
func (n *Node) logAnswers(ctx context.Context) error {
	seen := n.raft.State().Index()
	for {
		changed := n.raft.Changed()
		for _, r := range n.raft.Records(seen, 0) {
			seen = r.Event.Index
			logAnswersOf(ctx, n.log, r)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// logAnswersOf logs the answers that an event has changed.
func logAnswersOf(ctx context.Context, log *slog.Logger, r rota.Record) {
	listed := r.Transitions[:min(len(r.Transitions), maxLoggedAnswers)]
	for _, t := range listed {
		log.Log(ctx, answerLevel(t), "answer", "service", t.Service.Short(), "type", t.Type.String(), "before", shortList(t.Before),
			"after", shortList(t.After), "mode", t.Mode.String(), "why", shortList(t.Why), "event", r.Event.Index)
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

func answerLevel(t rota.Transition) slog.Level {
	if t.Mode.Panic() {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}
