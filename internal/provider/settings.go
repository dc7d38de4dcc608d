package provider

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// APIReadEvery is the default of read_every for providers that limit requests.
const APIReadEvery = 5 * time.Minute

// The usual values of settings.PublisherKind.AloneReadGap.
const (
	ServerReadGap = 200 * time.Millisecond // for the operator's own server
	APIReadGap    = 5 * time.Second        // for providers that limit the requests in seconds or minutes
)

// Settings are the settings of one publisher in the configuration.
type Settings interface {
	settings.Publisher
	// Open returns the Backend. It opens no connection yet.
	Open(Common) (Backend, error)
}

// Common has what backends need besides their own settings.
type Common struct {
	Publisher string                                // its name
	Zones     []rota.Name                           // zones of the publisher; empty: it asks the DNS
	Keys      []TSIGKey                             // TSIG: the present key, and perhaps the former one
	OnlyReads bool                                  // the publisher never writes
	Run       Run                                   // runs its commands
	Find      func(argv []string) ([]string, error) // replaces the name of a program by its path
	LibDNS    map[string]LibDNSMaker                // compiled-in providers of the libdns project, by name

	Kubernetes ServiceStatuses // of all Kubernetes sources; nil: there are none
}

// LibDNSMaker makes a provider of the libdns project from its settings, which are JSON.
type LibDNSMaker func(settings []byte) (any, error)
