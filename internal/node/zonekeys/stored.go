package zonekeys

import (
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// Stored returns the public keys of a zone in a data directory.
func Stored(dir string, zone rota.Name) ([]dnssec.PublicKey, error) {
	s, err := Open(dir)
	if err != nil {
		return nil, err
	}
	return s.has(zone), nil
}
