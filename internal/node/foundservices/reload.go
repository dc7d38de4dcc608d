package foundservices

import (
	"fmt"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// CheckBlocks returns an error if a discover block of the file in use is older than the block in force. An older file
// with targets is no error, because the program that writes such files may reach this node a moment later.
func (ds *Sources) CheckBlocks() error {
	if err := ds.noteBlocks(); err != nil { // WatchEdits may not have seen the last reload yet
		return err
	}
	st := ds.o.Raft.State()
	for _, x := range ds.withOtherEdits(ds.differingVersions(st)) {
		if x.File == "" && st.SourceInputs().HasNewer(x) {
			return configfile.OlderError([]string{nameOf(x)}, ds.eventAt(st.SourceInputs().InForce(x).Index))
		}
	}
	return nil
}

// eventAt returns the event with this index, or nil if the node no longer has it.
func (ds *Sources) eventAt(index uint64) *state.Event {
	if records := ds.o.Raft.Records(index-1, 0); len(records) > 0 && records[0].Event.Index == index {
		return &records[0].Event
	}
	return nil
}

// NotInForce names the blocks of a configuration that differ from those in force, and this node's older files with
// targets.
func (ds *Sources) NotInForce(cfg *config.Config) (names []string) {
	st := ds.o.Raft.State()
	blocks, _ := blockHashes(cfg) // a block that cannot be compared is not in force
	for _, x := range st.SourceInputs() {
		if ds.o.Clustered && x.File == "" && x.Hash != blocks[x.Source] {
			names = append(names, nameOf(x))
		}
	}
	return append(names, ds.OlderTargetFiles()...)
}

// OlderTargetFiles returns the paths of this node's files with targets that are older than the targets in force.
func (ds *Sources) OlderTargetFiles() (paths []string) {
	st := ds.o.Raft.State()
	for _, x := range ds.differingVersions(st) {
		if x.File != "" && st.SourceInputs().HasNewer(x) {
			paths = append(paths, x.Path)
		}
	}
	return paths
}

// nameOf returns what people call a block.
func nameOf(block rota.SourceInput) string { return fmt.Sprintf("discover %q", block.Source) }
