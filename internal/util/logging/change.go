package logging

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// MaxKeys is how many changed keys a line names.
const MaxKeys = 50

// Change is what a person has changed. Its line is never part of a summary.
type Change struct {
	What   string // such as override or reload
	Author string
	Actor  string // the token or account that rota has checked
	Reason string
	Keys   []string // without their values, which may be secret
	Event  uint64   // 0: none, or not known
}

// Log writes the line, with more attributes. After an error it is a warning: a change that no leader has confirmed may still count.
func (c Change) Log(log *slog.Logger, err error, more ...any) {
	args := []any{"what", c.What, "author", c.Author}
	if c.Actor != "" {
		args = append(args, "actor", c.Actor)
	}
	if c.Reason != "" {
		args = append(args, "reason", text.Hide(c.Reason))
	}
	args = append(args, more...)
	if len(c.Keys) > MaxKeys {
		c.Keys = append(slices.Clone(c.Keys[:MaxKeys]), "…")
	}
	if len(c.Keys) > 0 {
		args = append(args, "keys", text.Clean(strings.Join(c.Keys, " ")))
	}
	if c.Event != 0 {
		args = append(args, "event", c.Event)
	}
	if err != nil {
		log.Warn("change not confirmed", append(args, "err", err)...)
		return
	}
	log.Info("change", args...)
}
