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
	mu      sync.Mutex // guards what follows
	stored  sourceEdits
	unread  map[string]uint64             // by source, until its files are read: the index for the changes found at the start
	forces  int                           // configfile.Current.Forces, as noted last
	blocks  map[string]string             // hashes, by source; nil: the configuration was not noted yet
	files   map[string][]rota.SourceInput // as read last, by source
	differs map[rota.SourceInput]time.Time
}

// kubernetesBlock stands for the hash of a block of type kubernetes. Its settings may differ from node to node, and a leader has to follow the cluster
// with any of them.
const kubernetesBlock = "kubernetes"

// blockHashes returns the hashes of the discover blocks, by source.
func blockHashes(cfg *config.Config) (blocks map[string]string, err error) {
	blocks = map[string]string{}
	for _, k := range cfg.Kubernetes {
		blocks[k.Name] = kubernetesBlock
	}
	for _, f := range cfg.TargetFiles {
		if blocks[f.Name], err = discover.BlockHash(f); err != nil {
			return nil, err
		}
	}
	return blocks, nil
}

// noteBlocks notes the discover blocks of the configuration, and whether it was edited. A change that the node finds at
// its start counts as made when the node stopped, so that it undoes no edit that has come into force since then.
func (ds *Sources) noteBlocks() error {
	if !ds.o.Clustered {
		return nil
	}
	s := &ds.editedSources
	s.mu.Lock()
	defer s.mu.Unlock()
	file := ds.o.Current().File
	blocks, err := blockHashes(file.Config)
	if err != nil {
		return err
	}
	index := ds.o.Raft.State().Index()
	now := lastEdit{fmt.Sprint(file.Mark.Meaning, " ", blocks), index}
	if s.blocks == nil {
		s.files, s.unread = map[string][]rota.SourceInput{}, map[string]uint64{}
		now.Index = 0
		if ds.readSourceEdits() {
			now.Index = ds.o.StartIndex
		}
		for name := range blocks {
			s.unread[name] = now.Index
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
	if file.Forces != s.forces {
		s.forces = file.Forces
		s.markAllEdited(index)
		ds.writeSourceEdits()
	}
	return nil
}

// markAllEdited lets all blocks and files count as edited after the event with this index. The caller holds the lock.
func (s *editedSources) markAllEdited(index uint64) {
	s.stored.Config.Index = index
	clear(s.unread)
	for _, files := range s.stored.Files {
		for name, edit := range files {
			files[name] = lastEdit{edit.Hash, index}
		}
	}
	for _, files := range s.files {
		for i := range files {
			files[i].Index = index
		}
	}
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
	if atStart, isFirstRead := s.unread[from.Name]; isFirstRead {
		index = atStart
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
	s.files[from.Name] = slices.Clone(own)
	delete(s.unread, from.Name)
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
func (ds *Sources) block(source string) rota.SourceInput {
	s := &ds.editedSources
	s.mu.Lock()
	own := s.block(source)
	s.mu.Unlock()
	return ds.withOtherEdits([]rota.SourceInput{own})[0]
}

// block is Sources.block without the edits of other nodes. The caller holds the lock.
func (s *editedSources) block(source string) rota.SourceInput {
	return rota.SourceInput{Source: source, Hash: s.blocks[source], Index: s.stored.Config.Index}
}

// differingVersions returns those of this node's versions that are not in force: first the blocks, then the files.
func (ds *Sources) differingVersions(st *state.State) []rota.SourceInput {
	s := &ds.editedSources
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.blocks == nil {
		return nil
	}
	var blocks, files []rota.SourceInput
	for _, x := range st.SourceInputs() {
		if x.File == "" {
			blocks = append(blocks, s.block(x.Source))
			files = append(files, s.files[x.Source]...)
		}
	}
	isInForce := func(x rota.SourceInput) bool { return st.SourceInputs().InForce(x).Hash == x.Hash }
	return slices.DeleteFunc(append(blocks, files...), isInForce)
}

// hasOlderBlock reports whether a source was added, changed or removed on another node after the configuration of this one was edited.
func (ds *Sources) hasOlderBlock(source string) bool {
	return ds.o.Clustered && ds.o.Raft.State().SourceInputs().HasNewer(ds.block(source))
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

// WatchEdits notes edits until ctx ends, also while the node does not lead.
func (ds *Sources) WatchEdits(ctx context.Context) error {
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
		own := slices.Concat([]rota.SourceInput{s.block(block.Source)}, s.files[block.Source])
		for _, x := range ds.withOtherEdits(own) {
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
			"copy the configuration file of that node to this one, or run `rota reload --force` here"
	case own.File == "":
		return "this block was added, changed or removed on this node, but only the leader's counts: " +
			"copy the configuration file to the other nodes, or restart them if a variable has changed"
	case older:
		return own.Path + " on this node is older than the targets in force, so it is not used: copy the newer file to this node, or change the targets in this file"
	}
	return own.Path + " was changed on this node, but only the leader's file counts: copy it to the other nodes"
}
