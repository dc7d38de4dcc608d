package configfile

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Mark has the hashes by which a node recognizes a version of its file. Earlier releases compare the same hashes, so
// they must not change: an upgrade must not look like an edit.
//
// Each hash after Files is empty if it comes from a release without it, or if there is nothing to hash.
type Mark struct {
	Meaning string `json:"meaning"`           // of what decisions depend on, without the node's own name and addresses
	Files   string `json:"files"`             // of the bytes of the files
	Marks   string `json:"marks,omitempty"`   // of the marks of services, which Meaning leaves out
	Quorum  string `json:"quorum,omitempty"`  // the mark of the quorum, which is in no hash
	Zones   string `json:"zones,omitempty"`   // see zonesHashes
	Records string `json:"records,omitempty"` // see zonesHashes

	// These are config.Variables. A node stores no hash while its file is not in force.
	Variables      string `json:"variables,omitempty"`
	EmptyVariables int    `json:"empty_variables,omitempty"`
}

// editedSince reports whether somebody has edited the files or their variables. If only the meaning differs, another
// release reads the same files in another way. That cannot happen to static records, so other records are always an edit.
func (m Mark) editedSince(had Mark) bool {
	changed := func(was, now string) bool { return was != "" && now != was }
	hasOtherMeaning := m.Meaning != had.Meaning || changed(had.Marks, m.Marks) || changed(had.Quorum, m.Quorum)
	hasOtherFiles := m.Files != had.Files
	hasLostValue := m.EmptyVariables > had.EmptyVariables // This is how a failed lookup of a secret looks.
	hasOtherVariables := changed(had.Variables, m.Variables) && !hasLostValue
	hasOtherRecords := changed(had.Zones, m.Zones) || changed(had.Records, m.Records)
	return hasOtherMeaning && (hasOtherFiles || hasOtherVariables) || hasOtherRecords
}

// Marks is what a node of a cluster remembers about its file. The zero value says that nothing is known, as on a node
// that has just joined.
type Marks struct {
	Mark                 // of the file that the node accepted last
	Waiting *WaitingEdit `json:"waiting,omitempty"`
}

// WaitingEdit is a version of the file whose event is not stored yet.
type WaitingEdit struct {
	Mark  Mark      `json:"mark"`
	Since time.Time `json:"since"` // when the node first noticed this version

	Forced bool   `json:"forced,omitempty"` // it counts although the node had this version before
	After  string `json:"after,omitempty"`  // see File.foundAfter
}

func (m Marks) known() bool { return m.Mark != Mark{} }

// showEdit reports whether a file differs from the file that the node accepted last.
func (m Marks) showEdit(f *File) bool {
	if !m.known() {
		return false
	}
	mark := f.Mark
	if m.hasEarlierMeaning() {
		mark.Meaning = f.earlierMeaning
	}
	return mark.editedSince(m.Mark)
}

// waitsWith reports whether the waiting edit is this version of the file.
func (m Marks) waitsWith(f *File) bool {
	return m.Waiting != nil && !f.Mark.editedSince(m.Waiting.Mark)
}

// whileWaiting returns the marks with the time of an edit. A version keeps the time at which it was first noticed,
// also after a restart, until a person forces it.
func (m Marks) whileWaiting(f *File) Marks {
	if !m.waitsWith(f) || f.forced && f.Noticed.After(m.Waiting.Since) {
		m.Waiting = &WaitingEdit{Mark: f.Mark, Since: f.Noticed, Forced: f.forced, After: f.foundAfter}
	}
	return m
}

// lastEdits returns a hash that changes whenever an edit of the services, or of a node's zones, comes into force. A
// hash of the configuration would miss an edit that was undone, and its revision also changes without an edit.
func lastEdits(st *state.State, nodeID string) string {
	// The kinds are spelled as snapshots store them.
	subjects := []state.Subject{{Kind: "services"}, {Kind: "zones", Of: nodeID}}
	snapshot, _ := st.SnapshotInParts()
	var text []byte
	for _, order := range snapshot.LastOrders {
		if slices.Contains(subjects, order.Subject) {
			text = fmt.Appendln(text, order.Kind, order.Given.UnixNano())
		}
	}
	return hexSum(text)[:16]
}

// SpecOf returns everything of a configuration that decisions depend on, with a hash of the static records.
func SpecOf(cfg *config.Config) (rota.Spec, state.ServiceList) {
	rest := cfg.Spec
	if cfg.DNS != nil {
		rest.Static = cfg.DNS.Fingerprint()
	}
	return rest, cfg.Services
}

// hasher calculates marks. It keeps the hashes of the last services, because the first hash of 100,000 services takes
// a second.
type hasher struct {
	services state.ListHash
}

// markFile sets the hashes with which Marks.showEdit compares a file.
func (h *hasher) markFile(f *File, stored Marks) (err error) {
	if f.Mark, err = h.markOf(f.Config); err != nil {
		return err
	}
	if stored.hasEarlierMeaning() && f.Mark.Files != stored.Files {
		f.earlierMeaning, err = earlierMeaning(f.Config)
	}
	return err
}

func (h *hasher) markOf(cfg *config.Config) (Mark, error) {
	rest, list := SpecOf(cfg)
	rest.Vantages = nil
	services, err := h.services.Of(list)
	if err != nil {
		return Mark{}, err
	}
	h.services = services
	meaning, err := json.Marshal(struct {
		Spec     rota.Spec
		Services []byte
		Agents   []config.Agent
		Nodes    bool
	}{state.UnmarkedSpec(rest), services.Sum[:], cfg.Agents, cfg.NodesVote})
	if err != nil {
		return Mark{}, err
	}
	templates, err := json.Marshal(rest.Registers)
	if err != nil {
		return Mark{}, err
	}
	var mark Mark
	mark.Meaning = meaningPrefix + hexSum(meaning)
	mark.Files = cfg.Sources.Fingerprint()
	mark.Variables = cfg.Variables.Hash
	mark.EmptyVariables = cfg.Variables.Empty
	mark.Marks = hexSum(append(templates, services.Marks[:]...))
	mark.Quorum = fmt.Sprintf("written=%t", rest.Quorum.Written)
	mark.Zones, mark.Records = zonesHashes(cfg.DNS)
	return mark, nil
}

func hexSum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
