package node

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// Each node of a cluster has a configuration file, but only one configuration is in force: that of the file that was
// edited last. A file counts as edited if it differs from the one that the node had before, at a reload or at a start.
// So neither a new leader nor the loss of all other nodes brings an older file back. The file of a node that never had
// others always counts.

// configMarkFile has the hash of the configuration file that this node had last.
const configMarkFile = "spoken.json"

// markedConfig is a configuration with its hashes. It is never changed.
type markedConfig struct {
	cfg      *config.Config
	mark     rota.ConfigHashes
	services rota.ListHash
}

// meaningPrefix tells the present kind of rota.ConfigHashes.Meaning from that of earlier versions.
const meaningPrefix = "2:"

// earlierMeaning returns rota.ConfigHashes.Meaning as earlier versions stored it.
func earlierMeaning(cfg *config.Config) (string, error) {
	rest, services, err := specOf(cfg)
	if err != nil {
		return "", err
	}
	rest.Vantages = nil
	b, err := json.Marshal(struct {
		Spec   *rota.Spec
		Agents []config.Agent
		Nodes  bool
	}{new(rest.With(services).Unmarked()), cfg.Agents, cfg.NodesVote})
	return fmt.Sprintf("%x", sha256.Sum256(b)), err
}

// configMark returns the hashes of a configuration. Those of the last one are kept: the first hash of 100,000 services takes a second.
func (n *Node) configMark(cfg *config.Config) (rota.ConfigHashes, error) {
	last := cmp.Or(n.marked.Load(), &markedConfig{})
	if last.cfg == cfg {
		return last.mark, nil
	}
	rest, list, err := specOf(cfg)
	if err != nil {
		return rota.ConfigHashes{}, err
	}
	services, err := last.services.Of(list)
	if err != nil {
		return rota.ConfigHashes{}, err
	}
	rest.Vantages = nil
	b, err := json.Marshal(struct {
		Spec     rota.Spec
		Services []byte
		Agents   []config.Agent
		Nodes    bool
	}{rest.Unmarked(), services.Sum[:], cfg.Agents, cfg.NodesVote})
	if err != nil {
		return rota.ConfigHashes{}, err
	}
	templates, err := json.Marshal(rest.Registers)
	if err != nil {
		return rota.ConfigHashes{}, err
	}
	sum, marks := sha256.Sum256(b), sha256.Sum256(append(templates, services.Marks[:]...))
	mark := rota.ConfigHashes{Meaning: meaningPrefix + hex.EncodeToString(sum[:]), Files: cfg.Sources.Fingerprint(), Marks: hex.EncodeToString(marks[:])}
	n.marked.Store(&markedConfig{cfg, mark, services})
	return mark, nil
}

// isAlone reports whether there is no other node and never was one.
func (n *Node) isAlone() bool {
	if n.net == nil {
		return true
	}
	return n.raft.State().NeverHadOtherNodes(len(n.raft.Members()))
}

// recordFile records which file the node has. If that fails, the file counts as edited at the next start.
func (n *Node) recordFile(cfg *config.Config) {
	if n.net == nil {
		return
	}
	path := filepath.Join(n.dir, configMarkFile)
	now, err := n.configMark(cfg)
	if err == nil {
		if had, err := n.recordedFile(); err == nil && had == now {
			return
		}
		var b []byte
		if b, err = json.Marshal(now); err == nil {
			_, err = files.Write(path, bytes.NewReader(append(b, '\n')))
		}
	}
	if err != nil {
		n.log.Error("the hash of the configuration file could not be stored; at the next start this node treats the file as edited", "file", path, "err", err)
	}
}

// recordedFile returns what recordFile wrote last.
func (n *Node) recordedFile() (f rota.ConfigHashes, err error) {
	path := filepath.Join(n.dir, configMarkFile)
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
func (n *Node) wasEdited(cfg *config.Config) (bool, error) {
	had, err := n.recordedFile()
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	now, err := n.configMark(cfg)
	if err == nil && now.Files != had.Files && !strings.HasPrefix(had.Meaning, meaningPrefix) {
		now.Meaning, err = earlierMeaning(cfg)
	}
	return now.EditedSince(had), err
}

// shouldApplyFile reports whether the file is put in force when it is read again. If it is not known whether it was edited,
// it counts, since somebody asked for the reload.
func (n *Node) shouldApplyFile(cfg *config.Config) bool {
	edited, err := n.wasEdited(cfg)
	return edited || err != nil || n.isAlone()
}

// configDifference is the last comparison of a configuration with the one in force. It is never changed.
type configDifference struct {
	cfg      *config.Config
	with     rota.Spec // in force, without services
	services rota.ServiceList
	lacks    bool // rota.State.LacksMarks
	text     string
}

// isOf reports whether the comparison was with the configuration in force of this state.
func (d *configDifference) isOf(st *rota.State) bool {
	return d.lacks == st.LacksMarks() && d.services.Same(st.ConfiguredServices()) && reflect.DeepEqual(d.with, st.SpecWithoutServices())
}

// whyConfigDiffers returns a text if this node's file differs from the configuration in force, or "".
func (n *Node) whyConfigDiffers() string {
	cfg, st := n.current.Load().cfg, n.raft.State()
	in := st.SpecWithoutServices()
	if n.net == nil || st.ConfiguredServices().Len() == 0 {
		return ""
	}
	if d := n.configDifference.Load(); d != nil && d.cfg == cfg && d.isOf(st) {
		return d.text
	}
	d := &configDifference{cfg: cfg, with: in, services: st.ConfiguredServices(), lacks: st.LacksMarks()}
	rest, services, err := specOf(cfg)
	if err != nil {
		return ""
	}
	rest.Vantages = in.Vantages
	if same, err := st.HasInForce(rest, services); err == nil && !same {
		d.text = "the configuration file of this node differs from the configuration in force, which was edited on another node, restored, or read by another version of rota: " +
			"copy that file to this node, or edit this file to put it in force"
	}
	n.configDifference.Store(d)
	return d.text
}

// applyAgainAfter is how long the node waits before it tries again to put an edited file in force.
const applyAgainAfter = 2 * time.Second

// applyEditedFile puts the file in force if it was edited while the node was stopped.
func (n *Node) applyEditedFile(ctx context.Context) error {
	n.reloading.Lock()
	cfg := n.packActiveConfig()
	edited, err := n.wasEdited(cfg)
	switch {
	case err != nil:
		// It is not known which file the node had. To put an old file in force would be worse than to wait for the next
		// edit.
		n.log.Error("it is unknown whether the configuration file was edited while this node was stopped, so the node does not apply it; if it was edited, run `rota reload`", "err", err)
		fallthrough
	case !edited:
		n.recordFile(cfg)
	}
	n.reloading.Unlock()
	for edited {
		n.reloading.Lock()
		now := n.current.Load().cfg
		err := n.appendSpec(ctx, now)
		if err == nil {
			n.recordFile(n.packActiveConfig())
		}
		n.reloading.Unlock()
		if err == nil {
			n.log.Info("configuration in force", "because", "the file was edited while this node was stopped", "services", now.CountServices())
			break
		}
		n.log.Warn("the configuration was edited while this node was stopped, and could not be put in force yet", "again_in", applyAgainAfter, "err", err)
		if err := clock.Pause(ctx, applyAgainAfter, nil); err != nil {
			return nil
		}
	}
	<-ctx.Done()
	return nil
}

// specOf returns everything that decisions depend on, with a hash of the static records.
func specOf(cfg *config.Config) (rest rota.Spec, services rota.ServiceList, err error) {
	rest, services, err = cfg.Split()
	if cfg.DNS != nil {
		rest.Static = cfg.DNS.Fingerprint()
	}
	return rest, services, err
}
