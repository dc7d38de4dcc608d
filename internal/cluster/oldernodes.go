package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// lossCache has results of State.FormatLosses, which takes seconds for a large state.
type lossCache struct {
	lastEdit atomic.Uint64 // index of the last event that may change a result

	mu       sync.Mutex // guards the fields below
	ofIndex  uint64     // the results are from states with this index or a later one
	byFormat map[int][]state.FormatLoss
}

// noteEvent is called before others can see the state with an event. Those that only bring measurements are frequent, and add nothing that could be lost.
func (c *lossCache) noteEvent(kind state.EventKind, index uint64) {
	if kind != state.EventVerdicts && kind != state.EventLoad {
		c.lastEdit.Store(index)
	}
}

// FormatLosses returns what the state would lose with an older format. The caller must not change it.
func (n *Node) FormatLosses(format int) []state.FormatLoss { return n.fsm.formatLosses(format) }

func (f *fsm) formatLosses(format int) []state.FormatLoss {
	if format >= min(f.state().Format(), rota.NewestFormat) {
		return nil
	}
	c := &f.losses
	c.mu.Lock()
	defer c.mu.Unlock()
	st := f.state()
	if c.ofIndex < c.lastEdit.Load() || c.byFormat == nil {
		c.ofIndex, c.byFormat = st.Index(), map[int][]state.FormatLoss{}
	}
	if _, ok := c.byFormat[format]; !ok {
		c.byFormat[format] = st.FormatLosses(format)
	}
	return c.byFormat[format]
}

// CheckVersion returns an error if a node that knows events up to a format is too old for the state. Such a node must not
// join, lead or change anything. As a member it still gets all events, so that it counts for a majority and its clients fail over.
func (n *Node) CheckVersion(name string, format int) error { return n.fsm.checkVersion(name, format) }

func (f *fsm) checkVersion(name string, format int) error {
	var lost []string
	for _, l := range f.formatLosses(format) {
		lost = append(lost, l.What)
	}
	if len(lost) == 0 {
		return nil
	}
	// The advice comes first, because other nodes cut the text.
	return fmt.Errorf("%s is too old for the state: upgrade it, or run `rota cluster downgrade %d` on a newer node, which loses: %s", name, format, strings.Join(lost, ", "))
}

// checkMemberVersion is checkVersion by what a member has announced last.
func (f *fsm) checkMemberVersion(id, name string) error {
	if format := f.announcedFormat(id); format > 0 {
		return f.checkVersion(name, format)
	}
	return nil
}

// reportOlderNodes reports the members that are too old. A follower leaves that to its leader, whose trouble all nodes show.
func (n *Node) reportOlderNodes(members []Member) {
	var texts []string
	if leader, ok := n.Leader(); !ok || leader.Self {
		for _, m := range members {
			switch err := n.fsm.checkMemberVersion(m.ID, m.Label()); {
			case err == nil:
			case ok:
				texts = append(texts, err.Error())
			default: // a downgrade needs a leader
				texts = append(texts, m.Label()+" is too old for the state: upgrade it, or start the missing nodes, so that a leader can be elected")
			}
		}
	}
	if len(texts) == 0 {
		n.trouble.clear(n.log, troubleTooOld)
		return
	}
	n.trouble.set(n.log, troubleTooOld, errors.New(strings.Join(texts, "; ")))
}

// lastUnmarkedFormat is the newest event format of the versions that do not write header.Knows, and read only an identity with identityFormat.
const lastUnmarkedFormat = 7

// lockOutOlderVersions writes into the identity file which format the state needs, so that an older version does not start.
// Versions up to lastUnmarkedFormat can only be locked out together.
func (d *dataDir) lockOutOlderVersions() error {
	id := d.id
	id.Format, id.Joining = identityFormat, d.joining
	for f := lastUnmarkedFormat; len(d.fsm.formatLosses(f)) > 0; f++ {
		id.Format = f + 1
	}
	if id.Format == d.neededFormat || d.readOnly != nil {
		return nil
	}
	if err := writeIdentity(d.path, id); err != nil {
		d.trouble.set(d.log, troubleState, err)
		return fmt.Errorf("identity: %w", err)
	}
	d.neededFormat = id.Format
	return nil
}

// incomplete reports whether an older version has written the state, and has left out what it did not know.
func (s *storedState) incomplete() bool {
	return s.state != nil && max(s.header.Knows, lastUnmarkedFormat) < min(s.state.Format(), rota.NewestFormat)
}
