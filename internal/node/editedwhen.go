package node

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

// waitingEdit is a version of the file that is not in force yet.
type waitingEdit struct {
	Mark  fileMark  `json:"mark"`
	Since time.Time `json:"since"` // when the node first noticed it
}

// storedMark is the content of membership.ConfigMarkFile.
type storedMark struct {
	fileMark
	Waiting *waitingEdit `json:"waiting,omitempty"`
}

// store leaves room in the file, so that it takes a waiting edit on a full disk, too.
func (c *configFile) store(m storedMark) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return files.WritePadded(filepath.Join(c.dir, membership.ConfigMarkFile), text, 2*len(text))
}

// noticeEdit notes the time for the next reload, because an earlier one may wait long for a leader. The last call counts, since the last edit will be read.
// delay is how late the caller may be: a call within that time was for the same edit.
func (c *configFile) noticeEdit(delay time.Duration) {
	if last := c.noticed.Load(); last == nil || time.Since(*last) > delay {
		c.noticed.Store(new(time.Now()))
	}
}

// editedAt returns when the node first noticed this version of its file, also before a restart. It is zero if no other node has a file.
// The caller holds Node.reloading.
func (c *configFile) editedAt(cfg *config.Config, noticed time.Time) time.Time {
	mark, err := c.configMark(cfg)
	if !c.clustered || c.alone() || err != nil {
		return time.Time{}
	}
	stored, err := c.recorded()
	if c.waiting == nil {
		c.waiting = stored.Waiting
	}
	if c.waiting == nil || mark.editedSince(c.waiting.Mark) {
		c.waiting = &waitingEdit{mark, c.events.Now().Add(-time.Since(noticed)).UTC().Round(0)}
	}
	if err == nil && (stored.Waiting == nil || !stored.Waiting.Since.Equal(c.waiting.Since)) {
		if err := c.store(storedMark{stored.fileMark, c.waiting}); err != nil {
			c.log.Warn("the time of an edit could not be stored; after a restart it may undo a later edit on another node", "err", err)
		}
	}
	return c.waiting.Since
}

// isOutdated reports whether this version of the file was edited, but a later edit came first.
func (c *configFile) isOutdated(mark fileMark) bool {
	outdated := c.outdated.Load()
	return outdated != nil && *outdated == mark
}

// appendEdit puts an edited file in force, unless a later edit has come first. Then it is like any older file: configFile.troubles says that it differs.
// The caller holds Node.reloading.
func (own *ownLog) appendEdit(ctx context.Context, cfg *config.Config, noticed time.Time) error {
	file := own.node.file
	file.outdated.Store(nil)
	err := own.appendSpec(ctx, cfg, true, file.editedAt(cfg, noticed))
	if !errors.Is(err, state.ErrOutdated) {
		return err
	}
	file.log.Warn("the services and zones of the edited file are not applied, because a later edit on another node has come first")
	mark, err := file.configMark(cfg)
	if err != nil {
		return err
	}
	file.outdated.Store(&mark)
	return own.discovery.noteBlocks() // after a start, they were noted as edited
}
