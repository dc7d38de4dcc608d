package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Each node of a cluster has a configuration file, but only one configuration is in force: that of the file that was
// edited last. A file counts as edited if it differs from the one that the node had before, at a reload or at a start.
// So neither a new leader nor the loss of all other nodes brings an older file back. The file of a node that never had
// others always counts.

// configFile knows whether a node's file was edited, and whether it is in force.
type configFile struct {
	log       *slog.Logger
	dir       string // the data directory
	events    eventLog
	current   *currentConfig
	keys      *zonekeys.Store
	clustered bool   // the node has a cluster port
	zonesID   string // state.NodeZones.Node
	alone     func() bool

	marked           atomic.Pointer[markedConfig]
	configDifference atomic.Pointer[configDifference]
	outdated         atomic.Pointer[fileMark]  // see isOutdated
	noticed          atomic.Pointer[time.Time] // see noticeEdit
	waiting          *waitingEdit              // guarded by Node.reloading
}

// fileMark is what a node stores about its file.
type fileMark struct {
	state.ConfigHashes
	Records string `json:"records,omitempty"` // see zonesHashes; empty: from a version without it, or there are no zones
}

// editedSince is state.ConfigHashes.EditedSince, also for an edit that only this version sees.
func (m fileMark) editedSince(had fileMark) bool {
	return m.EditedSince(had.ConfigHashes) || had.Records != "" && m.Records != had.Records
}

// markedConfig is a configuration with its hashes. It is never changed.
type markedConfig struct {
	cfg      *config.Config
	mark     fileMark
	services state.ListHash
}

// meaningPrefix tells the present kind of state.ConfigHashes.Meaning from that of earlier versions.
const meaningPrefix = "2:"

// earlierMeaning returns state.ConfigHashes.Meaning as earlier versions stored it.
func earlierMeaning(cfg *config.Config) (string, error) {
	rest, services := specOf(cfg)
	rest.Vantages = nil
	b, err := json.Marshal(struct {
		Spec   *rota.Spec
		Agents []config.Agent
		Nodes  bool
	}{new(state.UnmarkedSpec(*state.SpecWith(rest, services))), cfg.Agents, cfg.NodesVote})
	return fmt.Sprintf("%x", sha256.Sum256(b)), err
}

// configMark returns the hashes of a configuration. Those of the last one are kept: the first hash of 100,000 services takes a second.
func (c *configFile) configMark(cfg *config.Config) (fileMark, error) {
	last := cmp.Or(c.marked.Load(), &markedConfig{})
	if last.cfg == cfg {
		return last.mark, nil
	}
	rest, list := specOf(cfg)
	services, err := last.services.Of(list)
	if err != nil {
		return fileMark{}, err
	}
	rest.Vantages = nil
	b, err := json.Marshal(struct {
		Spec     rota.Spec
		Services []byte
		Agents   []config.Agent
		Nodes    bool
	}{state.UnmarkedSpec(rest), services.Sum[:], cfg.Agents, cfg.NodesVote})
	if err != nil {
		return fileMark{}, err
	}
	templates, err := json.Marshal(rest.Registers)
	if err != nil {
		return fileMark{}, err
	}
	sum, marks := sha256.Sum256(b), sha256.Sum256(append(templates, services.Marks[:]...))
	var mark fileMark
	mark.ConfigHashes = state.ConfigHashes{Meaning: meaningPrefix + hex.EncodeToString(sum[:]), Files: cfg.Sources.Fingerprint(), Marks: hex.EncodeToString(marks[:])}
	mark.Zones, mark.Records = zonesHashes(cfg.DNS)
	mark.Quorum = fmt.Sprintf("written=%t", rest.Quorum.Written)
	c.marked.Store(&markedConfig{cfg, mark, services})
	return mark, nil
}

// record records which file the node has. If that fails, the file counts as edited at the next start.
func (c *configFile) record(cfg *config.Config) {
	if !c.clustered {
		return
	}
	c.waiting = nil
	path := filepath.Join(c.dir, membership.ConfigMarkFile)
	now, err := c.configMark(cfg)
	if err == nil {
		if had, err := c.recorded(); err == nil && had == (storedMark{fileMark: now}) {
			return
		}
		err = c.store(storedMark{fileMark: now})
	}
	if err != nil {
		c.log.Error("the hash of the configuration file could not be stored; at the next start this node treats the file as edited", "file", path, "err", err)
	}
}

// recorded returns what record wrote last.
func (c *configFile) recorded() (f storedMark, err error) {
	path := filepath.Join(c.dir, membership.ConfigMarkFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(b, &f); err != nil {
		return f, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// wasEdited reports whether the file differs from the one that this node had last. The file of a node that has just
// joined does not count as edited.
func (c *configFile) wasEdited(cfg *config.Config) (bool, error) {
	had, err := c.recorded()
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	now, err := c.configMark(cfg)
	if err == nil && now.Files != had.Files && !strings.HasPrefix(had.Meaning, meaningPrefix) {
		now.Meaning, err = earlierMeaning(cfg)
	}
	return now.editedSince(had.fileMark), err
}

// shouldApply reports whether the file is put in force when it is read again. If it is not known whether it was edited,
// it counts, since somebody asked for the reload.
func (c *configFile) shouldApply(cfg *config.Config) bool {
	edited, err := c.wasEdited(cfg)
	return edited || err != nil || c.alone()
}

// configDifference is the last comparison of a configuration with the one in force. It is never changed.
type configDifference struct {
	cfg      *config.Config
	with     rota.Spec // in force, without services
	services state.ServiceList
	marks    int // state.Revision.MarksFormat
	text     string
}

// isOf reports whether the comparison was with the configuration in force of this state.
func (d *configDifference) isOf(st *state.State) bool {
	return d.marks == st.Revision().MarksFormat() && d.services.Same(st.Catalog().ConfiguredServices()) && reflect.DeepEqual(d.with, st.SpecWithoutServices())
}

// isConfigured reports whether a file with services, or one that lets the API add them, is in force.
func isConfigured(st *state.State) bool {
	return st.Catalog().ConfiguredServices().Len() > 0 || st.SpecWithoutServices().Offer != ""
}

// whyDiffers returns a text if this node's file differs from the configuration in force, or "".
func (c *configFile) whyDiffers() string {
	cfg, st := c.current.config(), c.events.State()
	in := st.SpecWithoutServices()
	if !c.clustered || !isConfigured(st) || c.current.Load().unstored != nil { // currentConfig.troubles reports unstored
		return ""
	}
	if d := c.configDifference.Load(); d != nil && d.cfg == cfg && d.isOf(st) {
		return d.text
	}
	d := &configDifference{cfg: cfg, with: in, services: st.Catalog().ConfiguredServices(), marks: st.Revision().MarksFormat()}
	rest, services := specOf(cfg)
	rest.Vantages = in.Vantages
	if same, err := st.Revision().HasInForce(rest, services); err == nil && !same {
		d.text = "the configuration file of this node differs from the configuration in force, which was edited on another node, restored, or read by another version of rota: " +
			"copy that file to this node, or edit this file to put it in force"
	}
	c.configDifference.Store(d)
	return d.text
}

// applyAgainAfter is how long the node waits before it tries again to put an edited file in force.
const applyAgainAfter = 2 * time.Second

// applyEditedFile puts the file in force if it was edited while the node was stopped. Then it runs keepZonesInState.
func (own *ownLog) applyEditedFile(ctx context.Context) error {
	n := own.node
	n.reloading.Lock()
	cfg := n.packActiveConfig()
	var marking sync.WaitGroup
	defer marking.Wait()
	if n.file.isReadAnew(cfg) {
		marking.Go(func() { own.markWrittenOnError(ctx) })
	}
	edited, err := n.file.wasEdited(cfg)
	switch {
	case err != nil:
		// It is not known which file the node had. To put an old file in force would be worse than to wait for the next
		// edit.
		n.log.Error("it is unknown whether the configuration file was edited while this node was stopped, so the node does not apply it; if it was edited, run `rota reload`", "err", err)
		fallthrough
	case !edited:
		n.file.record(cfg)
	}
	n.reloading.Unlock()
	for edited {
		n.reloading.Lock()
		now := n.current.config()
		if !n.file.shouldApply(now) || errors.Is(n.current.Load().failed, errPassing) { // a reload has taken over
			n.reloading.Unlock()
			break
		}
		err := own.appendEdit(ctx, now, time.Now())
		if err == nil {
			n.file.record(n.packActiveConfig())
		}
		n.current.setUnstored(n.log, lastingRefusal(own.raft.State(), now, err))
		n.reloading.Unlock()
		if err == nil {
			n.log.Info("configuration in force", "because", "the file was edited while this node was stopped", "services", now.Services.Len())
			break
		}
		n.log.Warn("the configuration was edited while this node was stopped, and could not be put in force yet", "again_in", applyAgainAfter, "err", err)
		if err := clock.Pause(ctx, applyAgainAfter, nil); err != nil {
			return nil
		}
	}
	own.keepZonesInState(ctx)
	return nil
}

// specOf returns everything that decisions depend on, with a hash of the static records.
func specOf(cfg *config.Config) (rota.Spec, state.ServiceList) {
	rest := cfg.Spec
	if cfg.DNS != nil {
		rest.Static = cfg.DNS.Fingerprint()
	}
	return rest, cfg.Services
}

// followersMarkAfter is how long other nodes leave it to the leader to add the marks of written keys. Of several such events all but one would be refused.
const followersMarkAfter = 3 * time.Second

// markWrittenKeys tells the cluster which keys a person wrote in this node's file, as soon as all nodes know such marks. It does so only if the file is the
// configuration in force, and not after a later edit: that may have removed a key.
func (own *ownLog) markWrittenKeys(ctx context.Context) error {
	due := func(st *state.State) bool { return st.Revision().LacksMarks() && st.Frozen() == nil }
	for lifecycle.AwaitState(ctx, own.raft, due) {
		if !own.node.Leads() && clock.Pause(ctx, followersMarkAfter, nil) != nil {
			break
		}
		index, format := own.raft.State().Revision().Index(), own.raft.State().Format()
		if err := own.appendMarks(ctx, state.Revision.EventForMarks, "all nodes are upgraded, so all keys count as they are written"); err != nil && ctx.Err() == nil {
			own.node.log.Warn("quorum, fail_open_below or max_change of the configuration file could not be put in force as written yet", "again_in", applyAgainAfter, "err", err)
			_ = clock.Pause(ctx, applyAgainAfter, nil) // lifecycle.AwaitState sees the end of ctx
			continue
		}
		lifecycle.AwaitState(ctx, own.raft, func(st *state.State) bool { return !due(st) || st.Revision().Index() != index || st.Format() != format })
	}
	return nil
}

// isReadAnew reports whether this version finds another meaning in the same files than the one that ran before.
func (c *configFile) isReadAnew(cfg *config.Config) bool {
	had, err := c.recorded()
	now, err2 := c.configMark(cfg)
	return err == nil && err2 == nil && now.Files == had.Files && now.Meaning != had.Meaning
}

// markWrittenOnError keeps the meaning of a written on_error after an upgrade. Older nodes can store that mark, so it does not wait for them.
func (own *ownLog) markWrittenOnError(ctx context.Context) {
	for lifecycle.AwaitState(ctx, own.raft, func(st *state.State) bool { return feature.SpecEdits.In(st.Format()) && st.Frozen() == nil }) {
		err := own.appendMarks(ctx, state.Revision.EventForWrittenOnError, "a node is upgraded, and on_error still counts as it is written")
		if err == nil || clock.Pause(ctx, applyAgainAfter, nil) != nil {
			return
		}
		own.node.log.Warn("on_error of the configuration file could not be put in force as written yet", "err", err)
	}
}

// appendMarks appends the event that eventFor makes of this node's file, if there is one.
func (own *ownLog) appendMarks(ctx context.Context, eventFor func(state.Revision, rota.Spec, state.ServiceList) (*state.Event, error), reason string) error {
	n := own.node
	n.reloading.Lock()
	defer n.reloading.Unlock()
	st := own.raft.State()
	rest, services := specOf(n.current.config())
	rest.Vantages = st.SpecWithoutServices().Vantages
	e, err := eventFor(st.Revision(), rest, services)
	if err != nil || e == nil {
		return err
	}
	e.Reason = reason
	if _, err := own.appendUntilStop(ctx, *e); err != nil {
		return err
	}
	n.packActiveConfig()
	return nil
}
