package foundservices

import (
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota/state"
)

// isStoredFromAPI reports whether a source has the services of the API, which a downgrade to an early release has
// turned into those of a source. They keep answering for as long as the API may add services.
func isStoredFromAPI(source string, cfg *config.Config) bool {
	return source == state.AddedSource && cfg.Offer != nil
}

// matchesStoredHash reports whether a block is the block in force. Early releases stored no hash, so any block then
// matches a source that exists.
func matchesStoredHash(inForce, own string, exists bool) bool {
	if inForce == "" {
		return exists
	}
	return inForce == own
}
