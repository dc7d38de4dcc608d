package state

import (
	"maps"

	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/util/text"
)

// The state stores which parts of its checks came from secret variables, so that a node that starts from a snapshot hides
// them too. Nothing else reads them, and the digest of a state leaves them out.

// SecretTextsBySource has the secret texts that came with the last event of each discover block. The empty name stands
// for the configuration. They are kept apart because two nodes with different values may have sent these events.
type SecretTextsBySource map[string]text.SecretTexts

const sourceIsConfiguration = ""

// with returns a copy in which one source has other texts.
func (s SecretTextsBySource) with(source string, texts text.SecretTexts) SecretTextsBySource {
	next := SecretTextsBySource{}
	maps.Copy(next, s)
	next[source] = texts
	if len(texts) == 0 {
		delete(next, source)
	}
	if len(next) == 0 {
		return nil
	}
	return next
}

// afterRestore returns the texts of a backup together with those of the sources that continue.
func (s SecretTextsBySource) afterRestore(backup SecretTextsBySource) SecretTextsBySource {
	for source, texts := range s {
		if source != sourceIsConfiguration {
			backup = backup.with(source, texts)
		}
	}
	return backup
}

// WithSecretTexts returns an event that carries the secret texts of its sender's configuration, if all nodes know that field.
func (s *State) WithSecretTexts(e Event, texts text.SecretTexts) Event {
	if feature.EventsCarrySecretTexts.In(s.Format()) {
		e.SecretTexts = texts
	}
	return e
}

func (t *transaction) keepSecretTexts(source string, texts text.SecretTexts) {
	t.state.secretTexts = t.state.secretTexts.with(source, texts)
}

func (e *Event) hasSecretTexts() bool {
	return len(e.SecretTexts) > 0 || e.Backup != nil && len(e.Backup.SecretTexts) > 0
}
