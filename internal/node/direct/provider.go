package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/writetrial"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Provider reads a publisher's DNS for commands.
type Provider struct {
	config.Publisher
	Backend  provider.Backend
	names    []rota.Name                   // of services, sorted
	service  func(rota.Name) *rota.Service // for each of names
	registry *publish.Registry
	writer   provider.Writer
}

// ProviderFor connects to the DNS of a publisher.
func ProviderFor(cfg *config.Config, p config.Publisher) (*Provider, error) {
	clusters, err := build.NewKubernetes(cfg)
	if err != nil {
		return nil, err
	}
	backend, err := build.BackendForReading(p, clusters.Statuses(cfg.Cluster.Lease.Namespace))
	if err != nil {
		return nil, fmt.Errorf("publish.%s: %w", p.Name, err)
	}
	out := &Provider{Publisher: p, Backend: backend, registry: build.RegistryOf(cfg.Ownership)}
	out.writer = publish.WriterOf(cfg.Services, build.SameType(cfg, p))
	services := map[rota.Name]*rota.Service{}
	out.service = func(name rota.Name) *rota.Service { return services[name] }
	for _, v := range cfg.Services.Services() {
		if slices.Contains(v.Publish, p.Name) {
			out.names = append(out.names, v.Name)
			services[v.Name] = &v
		}
	}
	return out, nil
}

// ProviderZone is the content of a zone, as far as it was read.
type ProviderZone struct {
	Zone  rota.Name   `json:"zone,omitempty"` // empty: the zone of these names was not found
	Names []rota.Name `json:"names"`          // that should be in the zone
	Owner string      `json:"owner,omitempty"`
	Epoch uint64      `json:"epoch,omitempty"`
	Error string      `json:"error,omitempty"`
	Notes []string    `json:"notes,omitempty"` // what else is to be known of it

	Trial []writetrial.Step `json:"trial,omitempty"`

	Sets   []rota.RRset      `json:"-"`
	anyTTL map[rota.Key]bool // RRsets whose TTL the provider chooses
	minTTL uint32            // as in provider.Reading

	fixedSerial provider.FixedSerial
	blocked     []provider.Refusal // the names that cannot be written, if the rest of the zone is fine; Error has them all

	listed   []rota.RRset // the result of ListZone
	isListed bool
}

// setsWithOwnTTL returns the RRsets whose TTL rota would set. For example, a name that Cloudflare proxies is left out:
// its TTL is always "Auto".
func (z *ProviderZone) setsWithOwnTTL() []rota.RRset {
	return slices.DeleteFunc(slices.Clone(z.Sets), func(s rota.RRset) bool { return z.anyTTL[s.Key()] })
}

var errNoZones = errors.New("has no services, and its DNS cannot list zones")

// Zones returns the zones that a publisher reaches and those of its services' names.
func (p *Provider) Zones(ctx context.Context) ([]*ProviderZone, error) {
	found := map[rota.Name]*ProviderZone{}
	in := func(zone rota.Name) *ProviderZone {
		if found[zone] == nil {
			found[zone] = &ProviderZone{Zone: zone, Names: []rota.Name{}}
		}
		return found[zone]
	}
	if l, ok := p.Backend.(interface {
		Zones(context.Context) ([]rota.Name, error)
	}); ok {
		zones, err := l.Zones(ctx)
		if err != nil {
			return nil, err
		}
		for _, z := range zones {
			in(z)
		}
	} else {
		for _, z := range p.Publisher.Zones {
			in(z)
		}
	}
	for _, name := range p.names {
		zone, err := p.Backend.Zone(provider.WithWriter(ctx, p.writer), name)
		z := in(zone)
		if z.Names = append(z.Names, name); err != nil {
			z.Error = err.Error()
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("the zones of all names were not found within %v: %w", ProviderTimeout, ctx.Err())
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("publisher %s %w: add `zones: [NAME]` to it", p.Name, errNoZones)
	}
	return slices.SortedFunc(maps.Values(found), func(a, b *ProviderZone) int { return cmp.Compare(a.Zone, b.Zone) }), nil
}

// Read reads the records of the names in a zone, and its owner.
func (p *Provider) Read(ctx context.Context, z *ProviderZone) {
	if z.Zone == "" {
		return
	}
	fence := provider.FenceKey(z.Zone)
	keys := []rota.Key{fence}
	for _, n := range z.Names {
		for _, t := range rota.AnswerTypes {
			keys = append(keys, rota.Key{Name: n, Type: t})
		}
	}
	have, err := p.Backend.Read(ctx, z.Zone, keys)
	z.Notes = provider.NotesOf(p.Backend, z.Zone)
	z.fixedSerial = provider.FixedSerialOf(p.Backend, z.Zone)
	if err != nil {
		z.Error = err.Error()
		return
	}
	z.noteBlocked(have.Blocked)
	z.Sets, z.anyTTL, z.minTTL = have.Sets, have.AnyTTL, have.MinTTL
	for _, s := range have.Sets {
		if s.Key() != fence {
			continue
		}
		f, err := provider.ParseFence(s)
		if err != nil {
			z.Error, z.blocked = err.Error(), nil
		}
		z.Owner, z.Epoch = f.Owner, f.Epoch
	}
}

func (z *ProviderZone) noteBlocked(blocked map[rota.Name]*provider.Reason) {
	if len(blocked) == 0 {
		return
	}
	var reasons []*provider.Reason
	for _, name := range slices.Sorted(maps.Keys(blocked)) {
		r := *blocked[name]
		r.Name = name
		reasons = append(reasons, &r)
	}
	z.blocked = provider.GroupByCause(reasons)
	var lines []string
	for _, r := range z.blocked {
		lines = append(lines, r.String())
	}
	z.Error = strings.Join(lines, ". ")
}

// withoutBlocked returns a copy of the zone with only the names that can be written.
func (z *ProviderZone) withoutBlocked() *ProviderZone {
	rest := *z
	rest.Error, rest.blocked = "", nil
	for _, r := range z.blocked {
		rest.Names = immutable.Except(rest.Names, r.Names)
	}
	return &rest
}

// ProviderTimeout limits how long a command waits for a DNS.
const ProviderTimeout = 2 * time.Minute
