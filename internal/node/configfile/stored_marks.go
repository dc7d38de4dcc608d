package configfile

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// This file only serves data directories in which an earlier release has stored the configuration, or its marks.

// meaningPrefix tells the present kind of Mark.Meaning from that of earlier releases.
const meaningPrefix = "2:"

// hasEarlierMeaning reports whether an earlier release has stored the marks, with another kind of hash.
func (m Marks) hasEarlierMeaning() bool {
	return m.known() && !strings.HasPrefix(m.Meaning, meaningPrefix)
}

// earlierMeaning returns Mark.Meaning as earlier releases stored it.
func earlierMeaning(cfg *config.Config) (string, error) {
	rest, services := SpecOf(cfg)
	rest.Vantages = nil
	meaning, err := json.Marshal(struct {
		Spec   *rota.Spec
		Agents []config.Agent
		Nodes  bool
	}{new(state.UnmarkedSpec(*state.SpecWith(rest, services))), cfg.Agents, cfg.NodesVote})
	return hexSum(meaning), err
}

// followersMarkAfter is how long other nodes leave it to the leader to add the marks of written keys. Of several such
// events, all but the first would be refused.
const followersMarkAfter = 3 * time.Second

// newReadingEvent puts this release's reading of a file in force, if it finds another meaning in the same files than
// the release that ran before. The file is examined only once: afterwards, a missing mark means that somebody has
// removed the key on another node.
func (s *Step) newReadingEvent(in Input) *state.Event {
	if !s.File.readAnew {
		return nil
	}
	rest, services := SpecOf(s.File.Config)
	rest.Vantages = in.State.SpecWithoutServices().Vantages
	e, _ := in.State.Revision().EventForNewReading(rest, services) // without an event, the file shows as different
	if e == nil {
		s.File.readAnew = false
		return nil
	}
	e.Reason = "a node is upgraded, and reads on_error or on_all_down in a new way"
	return e
}

// marksEvent tells the cluster which keys a person has written in the file, if an earlier release has stored it without marks. There
// is no event after a later edit on another node, because that edit may have removed a key.
func (s *Step) marksEvent(in Input) *state.Event {
	revision := in.State.Revision()
	trial := revisionOf(in.State) // the search compares all services, so it is made once
	if !revision.LacksMarks() || s.File.marksTried == trial {
		return nil
	}
	if turn := in.LacksMarksSince.Add(followersMarkAfter); !in.Role.Leads && in.Now.Before(turn) {
		s.Wake = turn
		return nil
	}
	rest, services := SpecOf(s.File.Config)
	rest.Vantages = in.State.SpecWithoutServices().Vantages
	e, _ := revision.EventForMarks(rest, services) // without an event, the file shows as different
	if e == nil {
		s.File.marksTried = trial
		return nil
	}
	e.Reason = "all nodes are upgraded, so all keys count as they are written"
	return e
}
