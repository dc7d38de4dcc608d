package foundservices

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// An edit on a follower may bring back the block that the leader has always had, as when a person undoes an edit.
// By its own notes, the leader would take that block for an older one. So the nodes tell each other of their edits,
// and a block is as new as its latest edit on any node. These reports are no events, because an edit that the leader
// lacks must leave the block in force alone.
//
// Files with targets are not reported. Programs write them often, and a version that reached a follower late would
// look like an edit, and bring back endpoints that a newer version has removed.

// maxPendingEdits keeps the health of a node small. Further edits are reported when the first ones are in force.
const maxPendingEdits = 8

// PendingEdits returns this node's blocks that were edited after the block in force came into force.
func (ds *Sources) PendingEdits() (edits []rota.SourceInput) {
	if ds.o.Current().File.Standing != configfile.InForce {
		return nil
	}
	st := ds.o.Raft.State()
	for _, x := range ds.differingVersions(st) {
		isEditedBlock := x.File == "" && !st.SourceInputs().HasNewer(x)
		if isEditedBlock && len(edits) < maxPendingEdits {
			edits = append(edits, x)
		}
	}
	return edits
}

// withOtherEdits gives each block the index of its latest edit on any node. It changes own, and returns it.
func (ds *Sources) withOtherEdits(own []rota.SourceInput) []rota.SourceInput {
	if !ds.o.Clustered {
		return own
	}
	for _, other := range ds.o.OtherEdits() {
		for i, x := range own {
			if x.Source == other.Source && x.File == other.File && x.Hash == other.Hash {
				own[i].Index = max(x.Index, other.Index)
			}
		}
	}
	return own
}

// renewedElsewhere returns the blocks of this node that count only because of an edit on another node.
func (ds *Sources) renewedElsewhere() []rota.SourceInput {
	st := ds.o.Raft.State()
	isOlder := st.SourceInputs().HasNewer
	older := slices.DeleteFunc(ds.differingVersions(st), func(x rota.SourceInput) bool { return !isOlder(x) })
	return slices.DeleteFunc(ds.withOtherEdits(older), isOlder)
}

// untilRenewed returns configfile.ErrReplaced when renewedElsewhere has a version that is not among known, so that
// the leader reads its sources again.
func (ds *Sources) untilRenewed(ctx context.Context, known []rota.SourceInput) error {
	isNew := func(x rota.SourceInput) bool { return !slices.Contains(known, x) }
	for ds.o.Clustered && clock.Pause(ctx, readFilesEvery, nil) == nil {
		if slices.ContainsFunc(ds.renewedElsewhere(), isNew) {
			return configfile.ErrReplaced
		}
	}
	return nil
}
