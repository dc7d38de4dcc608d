package cluster

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

// Detail says how much of a state is written for a node that continues from it.
type Detail int

// The details, the most first.
const (
	DetailAll    Detail = iota // everything but the history of events
	DetailVotes                // without the votes of the verdicts
	DetailHealth               // without verdicts: the answers stay until the endpoints are checked again
	DetailOrders               // only what people ordered or added and hosts registered, without other services and answers
)

func (d Detail) String() string {
	switch d {
	case DetailAll:
		return "everything"
	case DetailVotes:
		return "everything but the votes of vantages"
	case DetailHealth:
		return "everything but the verdicts on endpoints"
	}
	return "only overrides, freezes, instructions and registered hosts"
}

// maxInheritedRecords limits the bytes of static records. They are written again with each verdict, and the next node has them in its file.
const maxInheritedRecords = 128 << 10

func (d Detail) reduce(s *state.Snapshot) {
	s.SharedZones = s.SharedZones.Within(maxInheritedRecords)
	if d >= DetailVotes {
		s.SharedZones = s.SharedZones.Within(0)
		for _, vs := range [][]rota.Verdict{s.Verdicts, s.FrozenVerdicts} {
			for i := range vs {
				vs[i].Votes = nil
			}
		}
	}
	if d >= DetailHealth {
		s.Verdicts, s.FrozenVerdicts = nil, nil
	}
	if d >= DetailOrders {
		s.Spec = rota.Spec{Registers: s.Spec.Registers, Maintenance: s.Spec.Maintenance} // people may have ended planned maintenance early
		s.Selections, s.Trials, s.Told, s.SharedZones = nil, nil, nil, nil
		s.SecretTexts = nil
		s.Discovered = slices.DeleteFunc(slices.Clone(s.Discovered), func(x state.DiscoveredService) bool { return x.Added == nil })
	}
}

// WriteState writes the current state in the format of the state file, for ReadState and Inherit.
func (n *Node) WriteState(w io.Writer, d Detail) error {
	v, _ := n.fsm.view.load()
	snap := v.state.Snapshot()
	d.reduce(&snap)
	return writeSnapshot(w, header{Cluster: n.id.Cluster, Node: n.id.Node, Term: v.term}, snap, state.LongLists{}, nil)
}

// ReadState reads what WriteState wrote. The state uses the memory of known for equal services.
func ReadState(r io.Reader, known state.ServiceList) (_ *state.State, cluster string, _ error) {
	s, err := readSaved(r, known)
	if err != nil {
		return nil, "", err
	}
	return s.state, s.header.Cluster, nil
}

// Inherit makes a data directory continue from a state that WriteState wrote on another node that leads no more. The directory keeps nothing of
// its own events. The next term is above that of the state.
func Inherit(dir string, st io.Reader) error {
	unlock, err := openDir(dir)
	if err != nil {
		return err
	}
	defer unlock()
	// Whatever the time at which the process ends, the directory has one of both states or none.
	next := filepath.Join(dir, stateFile+".inherited")
	if _, err := files.Write(next, st); err != nil {
		return err
	}
	if _, err := loadState(next, state.ServiceList{}); err != nil {
		return errors.Join(err, os.Remove(next))
	}
	for _, name := range []string{stateFile, previousFile, identityFile, raftDir} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return os.Rename(next, filepath.Join(dir, stateFile))
}
