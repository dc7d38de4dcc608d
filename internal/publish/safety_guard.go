package publish

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// permission lists what guard allows for one name: the data that may be added, and the types that may lose all
// records.
type permission struct {
	data  map[string]bool
	empty map[rota.Type]bool
}

// permit fills p. The data is taken from the configuration, not from the decisions: the configured addresses and aliases, the fallback, and the records of
// registered hosts.
func (d desire) permit(p permission, name rota.Name, wants []selection.Want) {
	clear(p.data)
	clear(p.empty)
	if v := d.state.Service(name); v != nil {
		for _, e := range v.Endpoints {
			if e.Address.Zone() == "" && !e.Alias {
				p.data[e.Address.String()] = true
			}
		}
		for _, target := range CNAMETargets(v) {
			p.data[target] = true
		}
		d.permitReplaced(p, v)
	}
	for _, w := range wants {
		if c := d.state.Hosts().Claim(w.Set.Key()); c != nil {
			for _, data := range c.Set.Data {
				p.data[data] = true
			}
		}
		p.empty[w.Set.Type] = w.Empty != selection.EmptyNever
	}
}

// permitReplaced adds what a place keeps after an edit until a configured endpoint is up: an alias, and with areas also addresses.
func (d desire) permitReplaced(p permission, v *rota.Service) {
	for place := range d.state.Catalog().SiteMap().Places() {
		if place != d.place && !d.caps.Routes {
			continue
		}
		for _, set := range d.state.RecordsFor(v.Name, place) {
			if set.Basis != selection.BasisProven && (d.caps.Routes || set.Type == rota.TypeCNAME) {
				for _, data := range set.Data() {
					p.data[data] = true
				}
			}
		}
	}
}

// CNAMETargets returns the aliases and the fallback of a service, as data of records.
func CNAMETargets(v *rota.Service) []string {
	var out []string
	for _, e := range v.ByName {
		if e.Alias {
			out = append(out, e.Name.String())
		}
	}
	if v.Safety.Fallback != "" {
		out = append(out, v.Safety.Fallback.String())
	}
	return out
}

// guard checks the changes of one name again before they are written, in case of a bug in the decisions. Each type
// keeps a record, unless permission allows otherwise. Only permitted data is added. A CNAME does not get other records
// beside it.
func guard(changes []rota.Change, p permission) *provider.Reason {
	refuse := func(c rota.Change, format string, args ...any) *provider.Reason {
		return &provider.Reason{
			Code: provider.CodeGuard, Name: c.Key().Name, Text: fmt.Sprintf(format, args...) + ", so nothing is written",
			Advice: "this is a bug in rota: please report it with the output of rota explain",
		}
	}
	takeover := slices.ContainsFunc(changes, func(c rota.Change) bool {
		return c.Key().Type == rota.TypeCNAME && len(c.New.Data) > 0
	})
	for _, c := range changes {
		k := c.Key()
		if len(c.New.Data) == 0 && len(c.Old.Data) > 0 && !p.empty[k.Type] {
			return refuse(c, "the plan would leave %s without records", k)
		}
		if takeover && k.Type != rota.TypeCNAME && len(c.New.Data) > 0 {
			return refuse(c, "the plan would put a CNAME beside %s", k)
		}
		for _, d := range c.Added() {
			if !p.data[d] {
				return refuse(c, "the plan would add %s to %s, which is not configured", d, k)
			}
			a, err := netip.ParseAddr(d)
			if k.Type == rota.TypeA && (err != nil || !a.Is4()) || k.Type == rota.TypeAAAA && (err != nil || !a.Is6() || a.Zone() != "") {
				return refuse(c, "the plan would add %s to %s, which it does not fit", d, k)
			}
		}
	}
	return nil
}
