package initconfig

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// lookUpServers finds the addresses of the servers that were given by host name.
func (r *run) lookUpServers(ctx context.Context, wanted []wantedName) error {
	var services []rota.Name
	for _, w := range wanted {
		services = append(services, w.name)
	}
	for _, v := range r.existing.services {
		services = append(services, v.Name)
	}
	for _, list := range []ServerList{r.Endpoints, r.Standbys} {
		for i, server := range list {
			if server.Host == "" {
				continue
			}
			addresses, err := direct.ServerAddresses(ctx, r.Resolver, server.Host, services)
			if err != nil {
				return err
			}
			list[i].Addresses = addresses
			r.say("The server %s has %s", server.Host.Short(), humanize.Names(humanize.Addresses(addresses), 8))
		}
	}
	return nil
}

// chooseEndpoints gives a service its addresses and their check.
func (r *run) chooseEndpoints(ctx context.Context, s *firststeps.Service, w wantedName) error {
	found := w.found
	notes, err := s.SetEndpoints(found.Addresses, r.Endpoints, r.Standbys)
	if err != nil {
		return err
	}
	if len(found.Addresses) == 0 {
		r.tell(s.Name, "%s has no address yet", s.Name.Short())
	} else {
		r.tell(s.Name, "%s has %s", s.Name.Short(), humanize.Names(humanize.Addresses(found.Addresses), 8))
	}
	r.warnOfEach(s.Name, notes)
	try := func(check string) (firststeps.Trial, error) {
		t, err := direct.TryCheck(ctx, *s, check, filepath.Dir(r.Output), r.Once)
		isRejected := r.Check == "" && !t.Usable() // another check is tried next, or the command fails
		for _, line := range t.Lines() {
			r.report(s.Name, "  "+line, !isRejected && !t.AllUp())
		}
		return t, err
	}
	s.Proxied = w.proxied
	site := firststeps.Site{
		Name: s.Name, Host: w.asked, Try: try, Proxied: w.proxied, Wildcards: r.wildcards(),
		SameServers: func(host rota.Name) bool { return r.sameServers(ctx, host, s, w) },
	}
	if r.Check != "" {
		s.Choice, err = firststeps.GivenCheck(site, r.Check)
	} else {
		s.Choice, err = firststeps.ChooseCheck(site)
	}
	if err == nil || r.Check == "" { // a malformed check was not tried
		r.warnOfEach(s.Name, s.Notes)
	}
	return err
}

// sameServers reports whether a host name has an address of the service, or one that the service's name has now.
func (r *run) sameServers(ctx context.Context, host rota.Name, s *firststeps.Service, w wantedName) bool {
	other, err := r.followAliases(ctx, host)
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
		r.redirectTargets = append(r.redirectTargets, set)
		if other.found.Zone == other.name { // so that the note advises no CNAME for this apex
			r.redirectTargets = append(r.redirectTargets, rota.RRset{Name: other.name, Type: rota.TypeNS})
		}
	}
	return same
}
