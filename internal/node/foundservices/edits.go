package foundservices

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// The rule of package configfile also holds for discover blocks and files with targets: the last edit counts, and the files of a node that joins are no edit.
// Only the leader applies them. So each node notes when its own were edited, and as leader leaves out those that are older than what is in force.

// EditsFile has editedSources.stored.
const EditsFile = "sources.json"

// lastEdit is the version of a file that a node has had since the event with this index.
type lastEdit struct {
	Hash  string `json:"hash"`
	Index uint64 `json:"index"`
}

// sourceEdits is the content of EditsFile.
type sourceEdits struct {
	Config lastEdit                       `json:"config"`
	Files  map[string]map[string]lastEdit `json:"files"` // by source and file
}

// editedSources knows the versions that a node of a cluster has.
type editedSources struct {
	mu       sync.Mutex // guards what follows
	stored   sourceEdits
	unedited map[string]bool               // sources whose files were there before this node noted any edit, until they are read
	blocks   map[string]string             // hashes, by source; nil: the configuration was not noted yet
	files    map[string][]rota.SourceInput // as read last, by source
	differs  map[rota.SourceInput]time.Time
}

// kubernetesBlock stands for the hash of a block of type kubernetes. Its settings may differ from node to node, and a leader has to follow the cluster
// with any of them.
const kubernetesBlock = "kubernetes"

// noteBlocks notes the discover blocks of the configuration, and whether it was edited.
func (ds *Sources) noteBlocks() (err error) {
	if !ds.o.Clustered {
		return nil
	}
	s := &ds.editedSources
	s.mu.Lock()
	defer s.mu.Unlock()
	file := ds.o.Current().File
	cfg := file.Config
	blocks := map[string]string{}
	for _, k := range cfg.Kubernetes {
		blocks[k.Name] = kubernetesBlock
	}
	for _, f := range cfg.TargetFiles {
		if blocks[f.Name], err = discover.BlockHash(f); err != nil {
			return err
		}
	}
	now := lastEdit{fmt.Sprint(file.Mark.Meaning, " ", blocks), ds.o.Raft.State().Index()}
	if s.blocks == nil {
		s.files, s.unedited = map[string][]rota.SourceInput{}, map[string]bool{}
		if !ds.readSourceEdits() {
			now.Index = 0
			for name := range blocks {
				s.unedited[name] = true
			}
		}
	}
	s.blocks = blocks
	maps.DeleteFunc(s.files, func(name string, _ []rota.SourceInput) bool { return blocks[name] == "" })
	outdated := file.Outdated
	if outdated {
		now.Index = 0
	}
	if now.Hash != s.stored.Config.Hash || outdated && now != s.stored.Config {
		s.stored.Config = now
		maps.DeleteFunc(s.stored.Files, func(name string, _ map[string]lastEdit) bool { return blocks[name] == "" })
		ds.writeSourceEdits()
	}
	return nil
}

// noteFiles notes which files of a source were edited, and returns their versions. One that cannot be used keeps its last version, so it is no edit if
// it comes back the same.
func (ds *Sources) noteFiles(from *rota.FileSource, read []rota.TargetFile) []rota.SourceInput {
	if !ds.o.Clustered {
		return nil
	}
	own := discover.Inputs(from, read)
	s := &ds.editedSources
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stored.Files[from.Name] == nil {
		s.stored.Files[from.Name] = map[string]lastEdit{}
	}
	had, index, edited := s.stored.Files[from.Name], ds.o.Raft.State().Index(), false
	if s.unedited[from.Name] {
		index = 0
	}
	for i, x := range own {
		if had[x.File].Hash != x.Hash {
			had[x.File], edited = lastEdit{x.Hash, index}, true
		}
		own[i].Index = had[x.File].Index
	}
	if edited {
		ds.writeSourceEdits()
	}
	s.files[from.Name], s.unedited[from.Name] = own, false
	return own
}

// readSourceEdits reports whether earlier edits are known. If the file is damaged, nothing counts as edited. The caller
// holds the lock.
func (ds *Sources) readSourceEdits() bool {
	stored, err := damaged.Read[sourceEdits](ds.o.Dir, EditsFile, nil)
	known := err == nil && stored.Files != nil
	if !known {
		stored = sourceEdits{Files: map[string]map[string]lastEdit{}}
	}
	ds.editedSources.stored = stored
	return known
}

// writeSourceEdits stores the edits. The caller holds the lock.
func (ds *Sources) writeSourceEdits() {
	path := ds.o.Dir.Path(EditsFile)
	err := ds.o.Dir.MayWrite(EditsFile)
	if err == nil {
		err = lifecycle.WriteJSON(path, ds.editedSources.stored)
	}
	if err != nil {
		ds.o.Log.Error("the hashes of discover blocks and files with targets could not be stored; at the next start this node may treat them as edited", "file", path, "err", err)
	}
}

// block returns this node's version of a discover block. Its Hash is empty if it has none.
func (s *editedSources) block(source string) rota.SourceInput {
	s.mu.Lock()
	defer s.mu.Unlock()
	return rota.SourceInput{Source: source, Hash: s.blocks[source], Index: s.stored.Config.Index}
}

// hasOlderBlock reports whether a source was added, changed or removed on another node after the configuration of this one was edited.
func (ds *Sources) hasOlderBlock(source string) bool {
	return ds.o.Clustered && ds.o.Raft.State().SourceInputs().HasNewer(ds.editedSources.block(source))
}

// newInputs returns those of a node's versions that it has to put in force as leader.
func newInputs(st *state.State, own ...rota.SourceInput) []rota.SourceInput {
	var out []rota.SourceInput
	for _, x := range own {
		if in := st.SourceInputs().InForce(x); x.Hash != "" && (in.Hash != x.Hash || in.Path != x.Path) && !st.SourceInputs().HasNewer(x) {
			x.Index = 0
			out = append(out, x)
		}
	}
	return out
}

// WatchEdits notes edits until ctx ends, also while the node does not lead. It begins when the node has the cluster's events: what was edited while it
// was stopped counts as edited at its start.
func (ds *Sources) WatchEdits(ctx context.Context) error {
	for s := ds.o.Raft.Status(); !s.StaleSince.IsZero() || s.Behind > 0; s = ds.o.Raft.Status() {
		if clock.Pause(ctx, readFilesEvery, ds.o.Raft.Changed()) != nil {
			return nil
		}
	}
	// Without the hashes of the file, which take a second with 100,000 services, every start would look like an edit.
	for ds.o.Current().File.Mark == (configfile.Mark{}) {
		if clock.Pause(ctx, 100*time.Millisecond, nil) != nil {
			return nil
		}
	}
	return ds.o.WhileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now Current) {
		if err := ds.noteBlocks(); err != nil {
			g.Go(func() error { return err })
			return
		}
		for _, from := range now.Config.TargetFiles {
			if from.SRV { // no node has a version of its own
				continue
			}
			g.Go(func() error {
				for ctx.Err() == nil {
					read, sources, _ := config.ReadTargets(from.Paths, config.Options{}) // the leader reports what cannot be read
					ds.noteFiles(&from, read)
					awaitFiles(ctx, sources)
				}
				return nil
			})
		}
	})
}

// differsAfter is how long a node may have another version than the one in force before it says so. Nodes get a new file, and find it, one after the other.
const differsAfter = 5 * readFilesEvery

// sourceDifferences says which blocks and files of this node are not those in force.
func (ds *Sources) sourceDifferences() []rota.Trouble {
	st, s := ds.o.Raft.State(), &ds.editedSources
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []rota.Trouble
	differs := map[rota.SourceInput]time.Time{}
	for _, block := range st.SourceInputs() {
		if block.File != "" || s.blocks == nil {
			continue
		}
		var texts []string
		own := rota.SourceInput{Source: block.Source, Hash: s.blocks[block.Source], Index: s.stored.Config.Index}
		for _, x := range slices.Concat([]rota.SourceInput{own}, s.files[block.Source]) {
			older := st.SourceInputs().HasNewer(x)
			isInForce := st.SourceInputs().InForce(x).Hash == x.Hash
			isPending := !older && (ds.o.Leads() || st.Frozen() != nil)
			if isInForce || isPending {
				continue
			}
			if differs[x] = s.differs[x]; differs[x].IsZero() {
				differs[x] = time.Now()
			}
			if ds.o.Leads() || time.Since(differs[x]) >= differsAfter {
				texts = append(texts, describeDifference(x, older))
			}
			if x.File == "" { // its files may be quite others
				break
			}
		}
		if len(texts) > 0 {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleSourceDiffers, Subject: block.Source, Concerns: &rota.Concerned{Source: block.Source},
				Cause: fmt.Sprintf("discover %q: %s", block.Source, humanize.Listed(texts)),
			})
		}
	}
	s.differs = differs
	return out
}

func describeDifference(own rota.SourceInput, older bool) string {
	switch {
	case own.File == "" && older:
		return "this block was added, changed or removed on another node, so its services stay as they are while this node leads: " +
			"copy the configuration file of that node to this one, or edit the block here"
	case own.File == "":
		return "this block was added, changed or removed on this node, but only the leader's counts: copy the configuration file to the other nodes"
	case older:
		return own.Path + " on this node is older than the targets in force, so it is not used: copy the newer file to this node, or change the targets in this one"
	}
	return own.Path + " was changed on this node, but only the leader's file counts: copy it to the other nodes"
}
