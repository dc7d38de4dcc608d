package leader

import (
	"maps"
	"slices"
)

// PublisherMode has the settings of a publisher that decide whether a node writes. They should be the same on all
// voters. Nodes send them to each other, so no secret belongs here.
type PublisherMode struct {
	DryRun      bool `json:"dry_run,omitempty"`
	WritesAlone bool `json:"writes_alone,omitempty"` // without_leader: failover
}

// PublisherModes has the modes of one node, by publisher.
type PublisherModes map[string]PublisherMode

// ModeDifference is a key of a publisher on which the nodes disagree.
type ModeDifference struct {
	Publisher     string
	Key           string   // "dry_run" or "without_leader"
	Value         string   // "true" or "failover"
	With, Without []string // the nodes that have this value and those that do not, sorted
}

// ModeDifferences compares the modes of nodes, which are given by name. A node that lacks a publisher is left out
// of its comparison. More than two nodes may differ in without_leader, because it has no effect in their cluster.
func ModeDifferences(nodes map[string]PublisherModes) []ModeDifference {
	var publishers []string
	for _, modes := range nodes {
		publishers = slices.AppendSeq(publishers, maps.Keys(modes))
	}
	slices.Sort(publishers)
	var out []ModeDifference
	for _, publisher := range slices.Compact(publishers) {
		dryRun := ModeDifference{Publisher: publisher, Key: "dry_run", Value: "true"}
		alone := ModeDifference{Publisher: publisher, Key: "without_leader", Value: "failover"}
		for _, node := range slices.Sorted(maps.Keys(nodes)) {
			if mode, has := nodes[node][publisher]; has {
				dryRun.add(node, mode.DryRun)
				alone.add(node, mode.WritesAlone && len(nodes) == 2)
			}
		}
		for _, d := range []ModeDifference{dryRun, alone} {
			if len(d.With) > 0 && len(d.Without) > 0 {
				out = append(out, d)
			}
		}
	}
	return out
}

func (d *ModeDifference) add(node string, hasValue bool) {
	if hasValue {
		d.With = append(d.With, node)
	} else {
		d.Without = append(d.Without, node)
	}
}
