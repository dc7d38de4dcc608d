package publish

import (
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// A failed prerequisite normally means that somebody has changed the zone, and the next attempt reads the change. But
// PowerDNS compares prerequisites with the text in its database, not with its answers. If the database has 2001:0db8::1
// or a LUA record, the same update fails forever. A prerequisite that fails although the zone reads as before is
// therefore the fault of a name, and rota searches for that name as for any other refused name. So it does in the last
// attempt of a round, because a LUA record can have another answer in every read.

// mismatch is what one round knows about failed prerequisites.
type mismatch struct {
	required []rota.RRset // by the last write that failed although the fence was unchanged
	failures int          // of such writes
	exists   bool         // another attempt would probably fail in the same way

	mayDiffer func(rota.Key) bool // for provider.Batch; nil unless exists
}

// noteFailure returns the error of a write whose prerequisites have failed although the fence is unchanged.
func (m *mismatch) noteFailure(changes []rota.Change) error {
	if m.exists && len(changes) > 0 {
		return &provider.Reason{
			Code: provider.CodeMismatch,
			Text: "the server says that the records differ from its own answers, so it refuses to replace them",
			Advice: "look at the stored records of this name, and remove any record that the server computes, " +
				"such as a LUA record of PowerDNS; write IPv6 addresses in their shortest form; or find out who else changes the name",
		}
	}
	m.required, m.failures = nil, m.failures+1
	for _, c := range changes {
		m.required = append(m.required, c.Old)
	}
	return provider.ErrChanged
}

// noteReading compares the reading of a new attempt with what the failed write has required.
func (m *mismatch) noteReading(d desire, have provider.Reading) {
	required := m.required
	*m = mismatch{failures: m.failures}
	if len(required) == 0 {
		return
	}
	records := indexOf(have.Sets)
	hasChanged := map[rota.Key]bool{}
	for _, old := range required {
		if !slices.Equal(records[old.Key()].Data, old.Data) {
			hasChanged[old.Key()] = true
		}
	}
	if m.exists = len(hasChanged) == 0 || m.failures >= maxAttempts-1; m.exists {
		m.mayDiffer = func(k rota.Key) bool { return !hasChanged[k] && d.mayOverwriteSpelling(k) }
	}
}

// mayOverwriteSpelling reports whether an RRset may be replaced without comparing its data. Only IPv6 addresses have
// several spellings. An edit between the read and the write would be lost, so the RRset must belong to one service alone.
func (d desire) mayOverwriteSpelling(k rota.Key) bool {
	v := d.state.Service(k.Name)
	want, isWanted := d.want(k)
	isOwn := v != nil && !v.Shared && isWanted && len(want.Drop) == 0
	return k.Type == rota.TypeAAAA && isOwn
}
