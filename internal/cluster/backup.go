package cluster

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rota-dns/rota/internal/rota"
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
	s, err := loadState(path, rota.ServiceList{})
	if err != nil {
		return Backup{}, fmt.Errorf("%s: %w", path, err)
	}
	return s.backup(), nil
}

func (s *storedState) backup() Backup {
	return Backup{
		Cluster: s.header.Cluster, Node: s.header.Node, Index: s.header.Index, Term: s.header.Term, At: s.state.At(),
		Serial: s.state.Serial(), Services: s.state.ServiceList().Len(), Overrides: len(s.state.Overrides()), Nodes: len(s.state.Members().Nodes()),
	}
}

// RestoreBackup replaces the configuration, what the API has added, and the overrides of the cluster by those of a backup, with one event.
// Verdicts stay as they are measured now, and serials and terms go on growing. Expired overrides are left out. Removed
// nodes and registered hosts of the backup are added to the current ones. If the backup is frozen, the cluster is
// frozen afterwards, but for the zones that were released then. A backup of another cluster is refused with
// ErrOtherCluster unless foreign is true.
func (n *Node) RestoreBackup(ctx context.Context, path string, foreign bool, actor string) (rota.Event, error) {
	s, err := loadState(path, rota.ServiceList{})
	if err != nil {
		return rota.Event{}, fmt.Errorf("%s: %w", path, err)
	}
	if s.header.Cluster != n.id.Cluster && !foreign {
		return rota.Event{}, fmt.Errorf("%s is %w: %s; this is %s", path, ErrOtherCluster, s.header.Cluster, n.id.Cluster)
	}
	spec := s.state.Spec()
	e := rota.Event{
		Kind: rota.EventRestore, At: n.Now(), Actor: actor, Spec: &spec, LacksMarks: s.state.Revision().MarksFormat() < 7,
		Reason: fmt.Sprintf("restored from event %d of %s", s.header.Index, s.state.At().Format(time.RFC3339)),
	}
	if s.header.Cluster == n.id.Cluster {
		e.Removed = s.state.Members().Removed()
	}
	e.SharedZones, e.Updated = s.state.Revision().Zones(), rota.UpdatesOf(s.state).Records
	e.Frozen, e.Instructed = s.state.Frozen(), s.state.Publishing().Instructed()
	for a := range s.state.Catalog().Added().All() {
		e.Added = append(e.Added, rota.AddedChange{Added: *a})
	}
	for _, r := range s.state.Hosts().Registrations() {
		e.Registrations = append(e.Registrations, r.Registration)
	}
	for _, o := range s.state.Overrides() {
		counts := *s.state.Override(o.Endpoint) == o
		if o.ActiveAt(e.At) && (counts || n.State().Format() > 1) {
			e.Overrides = append(e.Overrides, o)
		}
	}
	return n.Append(ctx, e)
}
