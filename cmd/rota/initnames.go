package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// wantedName is a name for which `rota init` sets up a service.
type wantedName struct {
	name  rota.Name
	asked rota.Name // what the user has typed: name, or an alias of it
	found *direct.NameInDNS

	proxied bool // the name, or an alias on the way to it, leads through the proxy of Cloudflare
}

// wantedNames looks up the arguments. Names that lead to the same records become one service.
func (o *initOptions) wantedNames(ctx context.Context) ([]wantedName, error) {
	var out []wantedName
	for _, arg := range o.names {
		name, err := rota.ParseName(arg)
		if err != nil {
			return nil, exitcode.Usagef("%w", err)
		}
		w := wantedName{name: name, asked: name}
		if o.delegates(name) || o.existing.has(name) { // rota's own records replace the alias
			w.found, err = o.find(ctx, name)
		} else {
			w, err = o.followAliases(ctx, name)
		}
		if err != nil {
			return nil, err
		}
		if w.name != name {
			o.tell(name, "%s is an alias (CNAME) of %s, so rota manages that name, and the alias follows it", name.Short(), w.name.Short())
		}
		if o.existing.has(w.name) {
			return nil, exitcode.Usagef("%s has the service %s already: leave out %s, or edit the service in the file", o.output, w.name.Short(), arg)
		}
		i := slices.IndexFunc(out, func(earlier wantedName) bool { return earlier.name == w.name })
		if i < 0 {
			out = append(out, w)
		} else if out[i].asked != name {
			o.tell(name, "%s and %s fail over together. The check starts from %[1]s.", out[i].asked.Short(), name.Short())
		}
	}
	return out, nil
}

// followAliases returns the name at which the CNAME records of a name end.
func (o *initOptions) followAliases(ctx context.Context, name rota.Name) (wantedName, error) {
	w := wantedName{name: name, asked: name}
	for range firststeps.MaxAliases + 1 {
		var err error
		if w.found, err = o.find(ctx, w.name); err != nil {
			return w, w.explain(err)
		}
		w.proxied = w.proxied || w.found.Proxied
		if w.found.Alias == "" || o.existing.has(w.name) {
			return w, nil
		}
		w.name = w.found.Alias
	}
	return w, fmt.Errorf("the aliases (CNAME) of %s form a loop, or are more than %d: correct the records", name.Short(), firststeps.MaxAliases)
}

// aliasAdvice is for an alias whose target cannot be managed, such as a name of a CDN.
func (w wantedName) aliasAdvice() string {
	const advice = "If %s is not your name, replace the alias %s with address records first, or use --delegate"
	return fmt.Sprintf(advice, w.name.Short(), w.asked.Short())
}

// explain adds aliasAdvice to an error about the target of an alias.
func (w wantedName) explain(err error) error {
	if w.name == w.asked {
		return err
	}
	return fmt.Errorf("%w. %s", err, w.aliasAdvice())
}

// find returns what the DNS has for a name.
func (o *initOptions) find(ctx context.Context, name rota.Name) (*direct.NameInDNS, error) {
	if o.provider == "" {
		r, err := direct.NewResolverClient(ctx, o.resolver)
		if err != nil {
			return nil, err
		}
		return r.Find(ctx, name)
	}
	if o.hosted == nil {
		s := firststeps.Service{Name: name}
		o.setProvider(&s)
		var err error
		if o.hosted, err = o.openPublisher(s); err != nil {
			return nil, err
		}
	}
	return o.hosted.Find(ctx, name)
}

// openPublisher connects to the DNS of a service.
func (o *initOptions) openPublisher(s firststeps.Service) (*direct.Provider, error) {
	if s.Key != "" { // a credential exists only under systemd
		s.Key = "file:" + absolutePath(o.key)
	}
	return direct.OpenPublisher(s)
}

// sameServers reports whether a host name has an address of the service, or one that the service's name has now.
func (o *initOptions) sameServers(ctx context.Context, host rota.Name, s *firststeps.Service, w wantedName) bool {
	other, err := o.followAliases(ctx, host)
	if err != nil {
		return false
	}
	ours := slices.Concat(w.found.Addresses, s.Addresses, s.Standbys)
	same := other.name == s.Name
	for _, a := range other.found.Addresses {
		same = same || slices.Contains(ours, a)
	}
	if same {
		set := rota.RRset{Name: other.name, Type: rota.TypeA, Data: humanize.Addresses(other.found.Addresses)}
		o.redirectTargets = append(o.redirectTargets, set)
		if other.found.Zone == other.name { // so that the note advises no CNAME for this apex
			o.redirectTargets = append(o.redirectTargets, rota.RRset{Name: other.name, Type: rota.TypeNS})
		}
	}
	return same
}

// lookUpServers finds the addresses of the servers that were given by host name.
func (o *initOptions) lookUpServers(ctx context.Context, wanted []wantedName) error {
	var services []rota.Name
	for _, w := range wanted {
		services = append(services, w.name)
	}
	for _, v := range o.existing.services {
		services = append(services, v.Name)
	}
	for _, list := range []serverList{o.endpoints, o.standbys} {
		for i, server := range list {
			if server.Host == "" {
				continue
			}
			addresses, err := direct.ServerAddresses(ctx, o.resolver, server.Host, services)
			if err != nil {
				return err
			}
			list[i].Addresses = addresses
			o.ui.say("The server %s has %s", server.Host.Short(), humanize.Names(humanize.Addresses(addresses), 8))
		}
	}
	return nil
}

// zoneList is the result of listing a zone.
type zoneList struct {
	records []rota.RRset
	err     error
}

// listZone lists the zone of a service once.
func (o *initOptions) listZone(ctx context.Context, s firststeps.Service) zoneList {
	list, known := o.zones[s.Zone]
	if known {
		return list
	}
	p := o.hosted
	if p == nil {
		p, list.err = o.openPublisher(s)
	}
	if list.err == nil {
		list.records, list.err = p.ListZone(ctx, s.Zone)
	}
	o.zones[s.Zone] = list
	return list
}

// recordsOfZones returns the records in the zones of the services, as far as the zones can be listed.
func (o *initOptions) recordsOfZones(ctx context.Context, services []firststeps.Service) (records []rota.RRset) {
	done := map[rota.Name]bool{"": true}
	for _, s := range services {
		if !done[s.Zone] && !s.Delegated() {
			done[s.Zone] = true
			records = append(records, o.listZone(ctx, s).records...)
		}
	}
	return records
}

// nameServers returns the name servers of a service's zone, as far as the zone can be listed.
func (o *initOptions) nameServers(ctx context.Context, s firststeps.Service) (servers []string) {
	for _, set := range o.listZone(ctx, s).records {
		if set.Name == s.Zone && set.Type == rota.TypeNS {
			servers = append(servers, set.Data...)
		}
	}
	return servers
}

// sayOtherRecords names the records that point to the same servers, and get no failover.
func (o *initOptions) sayOtherRecords(ctx context.Context, services []firststeps.Service) {
	all := slices.Clone(o.existing.services)
	for _, s := range services {
		all = append(all, s.Outline())
	}
	done := map[rota.Name]bool{"": true}
	var unlisted []string
	for _, s := range services {
		if done[s.Zone] {
			continue
		}
		done[s.Zone] = true
		var list zoneList
		if !s.Delegated() {
			list = o.listZone(ctx, s)
		}
		if list.err != nil {
			unlisted = append(unlisted, s.Zone.Short())
		}
		for _, f := range firststeps.OtherRecords(s.Zone, slices.Concat(list.records, o.redirectTargets), all) {
			o.ui.say("%s", f)
		}
	}
	if len(unlisted) > 0 {
		o.ui.say("note: rota could not list %s, so check yourself whether other records there point to the same servers", humanize.Names(unlisted, 3))
	}
}

func serviceNames(services []firststeps.Service) string {
	names := make([]string, len(services))
	for i, s := range services {
		names[i] = s.Name.Short()
	}
	return humanize.Names(names, 3)
}
