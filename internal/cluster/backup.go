package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Backup describes a backup file.
type Backup struct {
	Cluster   string    `json:"cluster"`
	Node      string    `json:"node"` // id of the node that wrote it
	Index     uint64    `json:"index"`
	Term      uint64    `json:"term"`
	At        time.Time `json:"at"` // time of the last event in it
	Serial    uint32    `json:"serial"`
	Services  int       `json:"services"`
	Overrides int       `json:"overrides"`
	Nodes     int       `json:"nodes"`
}

// WriteBackup writes the current state of this node in the format of the state file.
func (n *Node) WriteBackup(w io.Writer) error {
	v, _ := n.fsm.view.load()
	return n.fsm.storedState(v).write(w)
}

// InspectBackup reads a whole backup or state file and describes it.
func InspectBackup(path string) (Backup, error) {
	s, err := loadState(path, state.ServiceList{})
	if err != nil {
		return Backup{}, fmt.Errorf("%s: %w", path, err)
	}
	return s.backup(), nil
}

// DescribeBackup is InspectBackup for the content of a file.
func DescribeBackup(content []byte) (Backup, error) {
	s, err := readChecked(bytes.NewReader(content), int64(len(content)), "it", state.ServiceList{})
	if err != nil {
		return Backup{}, err
	}
	return s.backup(), nil
}

func (s *storedState) backup() Backup {
	return Backup{
		Cluster: s.header.Cluster, Node: s.header.Node, Index: s.header.Index, Term: s.header.Term, At: s.state.At(),
		Serial: s.state.Serial(), Services: s.state.ServiceList().Len(), Overrides: len(s.state.Overrides()), Nodes: len(s.state.Members().Nodes()),
	}
}

// RestoreBackup puts a backup in force by events, so that serials and terms go on growing. order appends one, as Append does. A backup of another
// cluster is refused with ErrOtherCluster unless foreign is true.
func (n *Node) RestoreBackup(ctx context.Context, path string, foreign bool, actor string,
	order func(context.Context, state.Event) (state.Event, error),
) (last state.Event, err error) {
	s, err := loadState(path, n.State().Catalog().ConfiguredServices())
	if err != nil {
		return last, fmt.Errorf("the snapshot cannot be read: %w", err)
	}
	own := s.header.Cluster == n.id.Cluster
	if !own && !foreign {
		return last, fmt.Errorf("the snapshot is %w: %s; this is %s", ErrOtherCluster, s.header.Cluster, n.id.Cluster)
	}
	e, err := state.RestoreEvent(s.state, own)
	if err != nil {
		return last, fmt.Errorf("the snapshot cannot be used: %w", err)
	}
	e.Actor, e.Reason = actor, fmt.Sprintf("restored from event %d of %s", s.header.Index, s.state.At().Format(time.RFC3339))
	return order(ctx, e)
}
