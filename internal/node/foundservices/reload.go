package foundservices

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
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
	return append(names, ds.olderTargetFiles()...)
}

// olderTargetFiles returns the paths of this node's files with targets that are older than the targets in force.
func (ds *Sources) olderTargetFiles() (paths []string) {
	st := ds.o.Raft.State()
	for _, x := range ds.differingVersions(st) {
		if x.File != "" && st.SourceInputs().HasNewer(x) {
			paths = append(paths, x.Path)
		}
	}
	return paths
}

// OlderTargets says which endpoints a forced reload of a configuration would change by this node's older files with
// targets. It returns nil if the node has no such file.
func (ds *Sources) OlderTargets(cfg *config.Config) *api.OlderTargets {
	older := ds.olderTargetFiles()
	if len(older) == 0 {
		return nil
	}
	out := &api.OlderTargets{Files: older}
	st := ds.o.Raft.State()
	isOlder := func(f rota.TargetFile) bool { return slices.Contains(older, f.Path) }
	for _, from := range cfg.TargetFiles {
		if from.SRV {
			continue
		}
		files, _, _ := config.ReadTargets(from.Paths, config.Options{}) // The leader reports what cannot be read.
		if !slices.ContainsFunc(files, isOlder) {
			continue
		}
		inForce := build.ServicesOf(st, from.Name)
		forced, _ := build.ServicesIn(&from, files, inForce)
		out.Returning = append(out.Returning, endpointsOnlyIn(forced, inForce)...)
		out.Leaving = append(out.Leaving, endpointsOnlyIn(inForce, forced)...)
	}
	return out
}

// endpointsOnlyIn returns the endpoints of some services that others lack, as SERVICE/ADDRESS and sorted.
func endpointsOnlyIn(services, others []rota.Service) []string {
	only := endpointsOf(services)
	for endpoint := range endpointsOf(others) {
		delete(only, endpoint)
	}
	return slices.Sorted(maps.Keys(only))
}

// endpointsOf uses the host name of an endpoint that has one, because only the state knows its addresses.
func endpointsOf(services []rota.Service) map[string]bool {
	endpoints := map[string]bool{}
	for _, v := range services {
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			endpoints[v.Name.Short()+"/"+e.Key()] = true
		}
	}
	return endpoints
}

// nameOf returns what people call a block.
func nameOf(block rota.SourceInput) string { return fmt.Sprintf("discover %q", block.Source) }
