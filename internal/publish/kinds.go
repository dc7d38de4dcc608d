package publish

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// Kinds returns all types of publishers in the order of the documentation. The file of each backend defines its own.
func Kinds() []settings.PublisherKind {
	return []settings.PublisherKind{
		rfc2136Kind, nsupdateKind, knsupdateKind, powerDNSKind, autoDNSKind, dynuKind, digitalOceanKind, cloudflareKind, route53Kind, deSECKind,
		googleKind, azureKind, hetznerKind, ovhKind,
		webhookKind, execKind, externalDNSKind, libDNSKind, zoneFileKind,
		kubernetesServiceKind,
		mockKind, mockJSONKind,
	}
}

// providerReadEvery is the default of read_every for providers that limit requests.
const providerReadEvery = 5 * time.Minute

// Settings are the settings of one publisher in the configuration.
type Settings interface {
	settings.Publisher
	// backend returns the Backend. It opens no connection yet.
	backend(Common) (Backend, error)
}

// Common has what backends need besides their own settings.
type Common struct {
	Publisher string                                // its name
	Zones     []rota.Name                           // zones of the publisher; empty: it asks the DNS
	Keys      []Key                                 // TSIG: the present key, and perhaps the former one
	OnlyReads bool                                  // the publisher never writes
	Run       Run                                   // runs its commands
	Find      func(argv []string) ([]string, error) // replaces the name of a program by its path
	LibDNS    map[string]LibDNSMaker                // compiled-in providers of the libdns project, by name

	Kubernetes ServiceStatuses // of all Kubernetes sources; nil: there are none
}

// Open returns the Backend of a publisher. It opens no connection yet.
func Open(s settings.Publisher, c Common) (Backend, error) {
	own, ok := s.(Settings)
	if !ok {
		return nil, fmt.Errorf("%T has no method backend(Common)", s)
	}
	b, err := own.backend(c)
	if err != nil || len(c.Zones) == 0 {
		return b, err
	}
	switch b.(type) {
	case *RFC2136, *NSUpdate: // they ask the DNS for the zones of other names
		return b, nil
	}
	return fixedZones{b, c.Zones}, nil
}

// fixedZones is a Backend for only these zones.
type fixedZones struct {
	Backend
	zones []rota.Name
}

// Zone returns the longest of the zones that has the name.
func (k fixedZones) Zone(_ context.Context, name rota.Name) (rota.Name, error) {
	z, ok := rota.LongestZone(name, k.zones)
	if !ok {
		return "", &Reason{Code: CodeNoZone, Name: name, Text: "is in none of the zones that the publisher keeps", Advice: "add its zone to the publisher's zones, or leave zones out"}
	}
	return z, nil
}

// Zones returns the zones.
func (k fixedZones) Zones(context.Context) ([]rota.Name, error) { return slices.Clone(k.zones), nil }

// Notes are the backend's.
func (k fixedZones) Notes(zone rota.Name) []string { return NotesOf(k.Backend, zone) }
