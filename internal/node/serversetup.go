package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// ServerSteps says how to make the name servers of some services accept updates with a key.
func ServerSteps(ctx context.Context, services []firststeps.Service, key firststeps.Key) string {
	var b strings.Builder
	for _, s := range firststeps.ServerSetups(services, key, func(zone rota.Name) rota.Name { return publish.FenceKey(zone).Name }) {
		s.Version = serverVersion(ctx, s.Server)
		b.WriteString(s.Steps())
	}
	return b.String()
}

// DescribeKey returns name and algorithm of a key as name servers write them.
func DescribeKey(k config.Key) firststeps.Key {
	algorithm, _, _ := strings.Cut(k.Algorithm, ".")
	return firststeps.Key{Name: k.Name.Short(), Algorithm: algorithm}
}

// serverVersion returns what a name server says of its software (RFC 4892 §2), or "".
func serverVersion(ctx context.Context, server string) string {
	r, err := NewResolverClient(ctx, server)
	if err != nil {
		return ""
	}
	q := new(dns.Msg).SetQuestion("version.bind.", dns.TypeTXT)
	q.Question[0].Qclass = dns.ClassCHAOS
	answer, _, err := (&dns.Client{Net: "tcp"}).ExchangeContext(ctx, q, r.servers[0]) // over UDP, BIND limits the rate of these answers
	if err != nil {
		return ""
	}
	for _, rr := range answer.Answer {
		if txt, ok := rr.(*dns.TXT); ok {
			return strings.Join(txt.Txt, "")
		}
	}
	return ""
}

// updatedServices returns the names that a publisher changes by DNS UPDATE, if its server has their zones. It asks without the key, which may be the fault.
func updatedServices(ctx context.Context, cfg *config.Config, p config.Publisher) []firststeps.Service {
	o, ok := p.Settings.(*publish.RFC2136Options)
	if !ok {
		return nil
	}
	p.Keys = nil
	provider, err := ProviderFor(cfg, p)
	if err != nil {
		return nil
	}
	zones, _ := provider.Zones(ctx) // publisherFindings reports errors
	var out []firststeps.Service
	for _, z := range zones {
		if provider.Read(ctx, z); z.Error != "" {
			continue
		}
		for _, name := range z.Names {
			out = append(out, firststeps.Service{Name: name, Zone: z.Zone, Server: o.Servers[0], Registry: registryOf(cfg.Ownership).Names(z.Zone, name)})
		}
	}
	return out
}

// setupFindings says how to set up the server of a publisher, if it refuses the updates.
func setupFindings(ctx context.Context, cfg *config.Config, p config.Publisher) []firststeps.Finding {
	f := firststeps.Finding{About: "publisher " + p.Name, Text: "its name server must allow the updates"}
	var signing *config.Key
	key := firststeps.NewKey(firststeps.UnitKey)
	if len(p.Keys) > 0 {
		signing, key = &p.Keys[0], DescribeKey(p.Keys[0])
	} else {
		f.Cure = "make a key, and add it to the publisher"
	}
	services := updatedServices(ctx, cfg, p)
	if !slices.ContainsFunc(services[:min(len(services), maxTriedNames)], func(s firststeps.Service) bool {
		right, _ := CheckUpdateRight(ctx, s.Server, signing, s.Zone, s.Name, s.Registry...)
		return right == UpdatesNeedKey || right == UpdatesRefused
	}) {
		return nil
	}
	f.Steps = ServerSteps(ctx, services, key)
	return []firststeps.Finding{f}
}

// MissingKeySteps says how to make the TSIG keys whose files do not exist. cfg was read without secrets.
func MissingKeySteps(ctx context.Context, cfg *config.Config) string {
	var keys []firststeps.Key
	services := map[firststeps.Key][]firststeps.Service{}
	for _, p := range cfg.Publishers {
		if len(p.Keys) == 0 {
			continue
		}
		key, missing := missingKey(p.Keys[0])
		if !missing {
			continue
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
		services[key] = append(services[key], updatedServices(ctx, cfg, p)...)
	}
	var b strings.Builder
	for _, key := range keys {
		b.WriteString(ServerSteps(ctx, services[key], key))
	}
	return b.String()
}

// missingKey returns the key to make, and true, if the file of a configured key does not exist.
func missingKey(k config.Key) (firststeps.Key, bool) {
	form, path, _ := strings.Cut(k.Secret.Source(), ":")
	switch form {
	case "file":
		path, _ = filepath.Abs(path)
	case "credential":
		path = filepath.Join(filepath.Dir(firststeps.UnitKey), path)
	default:
		return firststeps.Key{}, false
	}
	key, configured := firststeps.NewKey(path), DescribeKey(k)
	key.Algorithm = configured.Algorithm
	if !k.Guessed.Name {
		key.Name = configured.Name
	}
	_, err := os.Stat(path)
	return key, errors.Is(err, fs.ErrNotExist)
}
