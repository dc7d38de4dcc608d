package foundservices

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Only a file that is in force ends or replaces a source. For example, an edit on node a removes a discover block, and
// writes the block's service into the file. If the state refuses that file, or a later edit on node b wins, the service
// still belongs to the block. Node a would remove the name from the DNS if it ended the source when it leads.

// sourcePlan says what a leader does with the sources of services. All other sources stay as they are.
type sourcePlan struct {
	follow []string // the node reads them with its own block
	end    []string // the node forgets their services
}

func (p sourcePlan) equal(other sourcePlan) bool {
	return slices.Equal(p.follow, other.follow) && slices.Equal(p.end, other.end)
}

// planSources returns what this node does with the sources while it leads.
func (ds *Sources) planSources(now Current) (plan sourcePlan) {
	own := blocksOf(now.Config)
	for _, name := range own {
		if ds.follows(now, name) {
			plan.follow = append(plan.follow, name)
		}
	}
	if now.File.Standing != configfile.InForce || now.File.Unproven {
		return plan
	}
	for _, name := range sourcesIn(ds.o.Raft.State()) {
		if !isStoredFromAPI(name, now.Config) && !slices.Contains(own, name) && !ds.hasOlderBlock(name) {
			plan.end = append(plan.end, name)
		}
	}
	return plan
}

// follows reports whether this node, as the leader, reads a source with the block in its own file.
func (ds *Sources) follows(now Current, source string) bool {
	if ds.hasOlderBlock(source) {
		return false
	}
	if now.File.Standing == configfile.InForce {
		return true
	}
	st := ds.o.Raft.State()
	exists := slices.Contains(sourcesIn(st), source)
	if slices.ContainsFunc(now.Config.Kubernetes, func(k rota.KubernetesSource) bool { return k.Name == source }) {
		return exists // see kubernetesBlock
	}
	if !ds.o.Clustered { // the state has no hashes of blocks, so the block may be another than the one in force
		return false
	}
	own := ds.block(source)
	return matchesStoredHash(st.SourceInputs().InForce(own).Hash, own.Hash, exists)
}

// mayFollow is follows for a file that may still come into force.
func (ds *Sources) mayFollow(now Current, source string) bool {
	if now.File.Standing == configfile.Waiting {
		return !ds.hasOlderBlock(source)
	}
	return ds.follows(now, source)
}

// unfollowedBlocks says which blocks the leader leaves alone because its file is not in force. sourceDifferences
// reports the blocks that another node has changed.
func (ds *Sources) unfollowedBlocks() (out []rota.Trouble) {
	now := ds.o.Current()
	for _, name := range blocksOf(now.Config) {
		if ds.o.Leads() && !ds.hasOlderBlock(name) && !ds.mayFollow(now, name) {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleSourceDiffers, Subject: name, Concerns: &rota.Concerned{Source: name},
				Cause: fmt.Sprintf("discover %q: the leader does not use this block, because its configuration file "+
					"is not in force, so the services of the block stay as they are", name),
				Advice: "correct that file, or replace it by the file that was edited last",
			})
		}
	}
	return out
}

// untilPlanChanges returns configfile.ErrReplaced when the file has got another standing, and the sources need another plan.
func (ds *Sources) untilPlanChanges(ctx context.Context, planned Current, plan sourcePlan) error {
	standing := planned.File.Standing
	for {
		changed := ds.o.DecisionsChanged.Wait()
		if now := ds.o.Current(); now.File.Standing != standing {
			standing = now.File.Standing
			if !ds.planSources(now).equal(plan) {
				return configfile.ErrReplaced
			}
		}
		if clock.Pause(ctx, time.Hour, changed) != nil {
			return nil
		}
	}
}

// blocksOf returns the names of the discover blocks that are sources.
func blocksOf(cfg *config.Config) (names []string) {
	for _, f := range cfg.TargetFiles {
		names = append(names, f.Name)
	}
	for _, k := range cfg.Kubernetes {
		names = append(names, k.Name)
	}
	return names
}

// sourcesIn returns the sources that have services or a block in force.
func sourcesIn(st *state.State) []string {
	out := slices.Clone(st.Catalog().Sources())
	for _, x := range st.SourceInputs() {
		if x.File == "" && x.Hash != "" && !slices.Contains(out, x.Source) {
			out = append(out, x.Source)
		}
	}
	return out
}
