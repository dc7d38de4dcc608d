package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/register"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// registerDNS writes to an authoritative server for a host that registers itself.
type registerDNS struct{ *rfc2136.Backend }

var _ register.DNS = registerDNS{}

// Zone returns the zone that holds a name.
func (d registerDNS) Zone(ctx context.Context, name rota.Name) (rota.Name, error) {
	zone, err := d.Backend.Zone(ctx, name)
	if err != nil && provider.ReasonOf(err).Code == provider.CodeNoZone {
		return "", fmt.Errorf("%w: %w", register.ErrNoZone, err)
	}
	return zone, markTransient(err)
}

// Read returns the records with these keys.
func (d registerDNS) Read(ctx context.Context, zone rota.Name, keys []rota.Key) ([]rota.RRset, error) {
	have, err := d.Backend.Read(ctx, zone, keys)
	if err != nil {
		return nil, markTransient(err)
	}
	for _, k := range keys {
		if r := have.Blocked[k.Name]; r != nil {
			return nil, r
		}
	}
	return have.Sets, nil
}

// Swap writes the changes if the records are still as they were read.
func (d registerDNS) Swap(ctx context.Context, zone rota.Name, require []rota.RRset, changes []rota.Change) error {
	err := d.Backend.Swap(ctx, zone, require, changes)
	if errors.Is(err, provider.ErrChanged) {
		return register.ErrChanged
	}
	return markTransient(err)
}

// markTransient marks errors after which one can try again.
func markTransient(err error) error {
	if err == nil {
		return nil
	}
	if r := provider.ReasonOf(err); r.Transient || r.InDoubt {
		return fmt.Errorf("%w: %w", register.ErrAgain, err)
	}
	return err
}

// directTarget is the name servers, and what a host is registered as, without a running rota.
type directTarget struct {
	template rota.RegisterTemplate
	servers  []string
	backend  *rfc2136.Backend
}

// target makes a directTarget from the flags, or from a block of the configuration.
func (o *RegisterOptions) target(load func() (*config.Config, error)) (directTarget, error) {
	if len(o.Servers) == 0 {
		return o.configured(load)
	}
	t := rota.RegisterTemplate{Name: "flags", HostName: o.Pattern, Service: rota.Service{TTL: uint32(o.TTL / time.Second)}}
	var zones []rota.Name
	if o.Zone != "" {
		zone, err := rota.ParseName(o.Zone)
		if err != nil {
			return directTarget{}, exitcode.Usagef("--zone: %w", err)
		}
		zones = append(zones, zone)
	}
	template := func(flag, given, usual string) (string, error) {
		switch {
		case given == "off":
			return "", nil
		case given != "":
			return given, nil
		case o.Zone == "":
			return "", exitcode.Usagef("the names are missing: use --zone ZONE, which means --%s %s.ZONE, or use --%s", flag, usual, flag)
		}
		return usual + "." + o.Zone, nil
	}
	var err error
	if t.ServiceName, err = template("service-name", o.ServiceName, "{service}"); err != nil {
		return directTarget{}, err
	}
	if t.HostRecord, err = template("host-record", o.HostRecord, "{host}"); err != nil {
		return directTarget{}, err
	}
	if t.Reverse, err = parsePTR(o.PTR); err != nil {
		return directTarget{}, err
	}
	out := directTarget{template: t, servers: o.Servers}
	options := rfc2136.Options{Servers: o.Servers, Zones: zones, Transport: rfc2136.TransportTCP, PlainReads: o.PlainReads}
	if o.Key != "" {
		k, err := config.ReadKey(o.Key, config.Options{})
		if err != nil {
			return directTarget{}, err
		}
		options.Key = &provider.TSIGKey{Name: k.Name.String(), Algorithm: k.Algorithm, Secret: k.Secret.Reveal()}
	}
	out.backend, err = rfc2136.New(options)
	return out, err
}

// parsePTR reads the values of --ptr.
func parsePTR(ptr []string) ([]rota.Reverse, error) {
	var out []rota.Reverse
	for _, text := range ptr {
		switch text {
		case "off":
			if len(ptr) > 1 {
				return nil, exitcode.Usagef("--ptr off cannot be used with another --ptr")
			}
			return nil, nil
		case "auto":
			out = append(out, rota.Reverse{})
		default:
			zone, err := rota.ParseName(text)
			if err != nil || !zone.In("in-addr.arpa.") && !zone.In("ip6.arpa.") {
				return nil, exitcode.Usagef("--ptr %q: want auto, off, or a zone under in-addr.arpa or ip6.arpa", text)
			}
			out = append(out, rota.Reverse{Zone: zone})
		}
	}
	return out, nil
}

// configured makes a directTarget from a block of the configuration and its publisher.
func (o *RegisterOptions) configured(load func() (*config.Config, error)) (directTarget, error) {
	cfg, err := load()
	if err != nil {
		return directTarget{}, err
	}
	t, err := rota.TemplateOf(cfg.Spec.Registers, o.Discover)
	if err != nil {
		return directTarget{}, err
	}
	publishers := slices.Concat(t.Service.Publish, t.HostPublish)
	for _, r := range t.Reverse {
		publishers = append(publishers, r.Publish...)
	}
	slices.Sort(publishers)
	if publishers = slices.Compact(publishers); len(publishers) != 1 {
		return directTarget{}, fmt.Errorf("the publishers of the block %q are: %s. To register without a cluster, it must have exactly one, of type rfc2136", t.Name,
			cmp.Or(strings.Join(publishers, ", "), "none"))
	}
	for _, p := range cfg.Publishers {
		settings, ok := p.Settings.(*rfc2136.Options)
		if p.Name != publishers[0] || !ok {
			continue
		}
		b, err := build.BackendOf(p, nil)
		if err != nil {
			return directTarget{}, err
		}
		backend, ok := b.(*rfc2136.Backend)
		if !ok {
			return directTarget{}, fmt.Errorf("publisher %s does not use only DNS UPDATE", p.Name)
		}
		return directTarget{template: *t, servers: settings.Servers, backend: backend}, nil
	}
	return directTarget{}, fmt.Errorf("publisher %s is not of type rfc2136: register with a running rota, without --direct", publishers[0])
}

// Register registers a host at the authoritative servers, or removes it.
func Register(ctx context.Context, load func() (*config.Config, error), o *RegisterOptions, in bool) (register.Result, error) {
	target, err := o.target(load)
	if err != nil {
		return register.Result{}, err
	}
	host, own, err := o.Host()
	if err != nil {
		return register.Result{}, err
	}
	if _, _, _, err := target.template.Names(host); err != nil {
		return register.Result{}, err
	}
	j := register.Job{
		DNS: registerDNS{target.backend}, Template: &target.template, Host: host, Fence: provider.FenceKey, Beside: o.Beside, DryRun: o.DryRun,
		Patience: o.Patience,
	}
	// The addresses of another host are not known here: they are read from its record.
	if in || own || len(o.Addresses) > 0 || o.Interface != "" {
		if j.Addresses, j.Whole, err = o.OwnAddresses(ctx, target.servers); err != nil && in {
			return register.Result{}, err
		}
	}
	act := j.Deregister
	if in {
		act = j.Register
	}
	out, err := act(ctx)
	var kept *register.ZoneOwnedError
	switch {
	case errors.As(err, &kept):
		err = fmt.Errorf("%w; register with that cluster, without --server and --direct; or use --beside if the cluster manages only other names in this zone", err)
	case err != nil && !in && len(out.Addresses) > 0 && len(out.Updates) > 0:
		err = fmt.Errorf("%w; some records are left: to remove them, repeat the command with --address %s", err, strings.Join(humanize.Addresses(out.Addresses), " --address "))
	}
	return out, err
}

// OwnAddresses returns the addresses of this machine. whole is false if it may have others.
func (o *RegisterOptions) OwnAddresses(ctx context.Context, servers []string) (all []netip.Addr, whole bool, err error) {
	for _, text := range o.Addresses {
		a, err := netip.ParseAddr(text)
		if err == nil {
			err = rota.CheckPublishable(a)
		}
		if err != nil {
			return nil, false, exitcode.Usagef("--address: %w", err)
		}
		all = append(all, a)
	}
	if o.Interface != "" {
		found, err := register.ByInterface(o.Interface)
		if err != nil {
			return nil, false, err
		}
		all = append(all, found...)
	}
	if len(all) > 0 {
		return all, true, nil
	}
	var to []netip.AddrPort
	for _, s := range servers {
		host, _, err := net.SplitHostPort(s)
		if err != nil {
			host = strings.Trim(s, "[]")
		}
		found, err := cmp.Or(o.Hosts, new(resolve.Hosts)).Addresses(ctx, host)
		if err != nil {
			return nil, false, fmt.Errorf("server %s: %w", s, err)
		}
		for _, a := range found {
			to = append(to, netip.AddrPortFrom(a, 53))
		}
	}
	all, err = register.ByRoute(to)
	return all, false, err
}

// RegisterOptions are the options of `rota register` and `rota deregister`.
type RegisterOptions struct {
	Name, Pattern, ServiceName, HostRecord, Zone string
	Discover, Interface, Key, Output             string
	Servers, Addresses, PTR                      []string
	TTL, Patience                                time.Duration
	Direct, DryRun, Beside, PlainReads           bool

	Hosts *resolve.Hosts // keeps the addresses of servers that are known by host name; nil: they are resolved each time
}

// Host returns the name of the host, and whether it is this machine.
func (o *RegisterOptions) Host() (name string, own bool, err error) {
	name, err = os.Hostname()
	if o.Name == "" {
		if err != nil {
			return "", false, fmt.Errorf("the name of this machine cannot be read: use --name: %w", err)
		}
		return name, true, nil
	}
	mine, err := rota.HostLabel(name)
	given, _ := rota.HostLabel(o.Name)
	return o.Name, err == nil && given == mine, nil
}
