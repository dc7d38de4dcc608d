package status

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// A Hit is what one service has of some faults.
type Hit struct {
	Faults Faults // as the service alone has them; empty: it is beyond the sample, and down at one of their addresses
	Key    string // equal for the hits of one call that have the same Faults
	Cause  string // why its endpoints fail, in words that name no service
	Failed []netip.Addr
}

// Hits returns what each service has of the faults, by its short name.
func (all Faults) Hits() map[string]Hit {
	hits := map[string]Hit{}
	for i, s := range all.shares() {
		combined := map[string]Hit{} // by the key without this share, so that thousands of services use one list
		for _, x := range s.services {
			before := hits[x.name]
			h, known := combined[before.Key]
			if !known {
				h = Hit{Faults: slices.Concat(before.Faults, s.faults), Key: before.Key, Cause: cmp.Or(before.Cause, s.cause)}
				if len(s.faults) > 0 {
					h.Key += " " + strconv.Itoa(i)
				}
				combined[before.Key] = h
			}
			h.Failed = x.failed
			if before.Failed != nil {
				h.Failed = slices.Concat(before.Failed, x.failed)
			}
			hits[x.name] = h
		}
	}
	return hits
}

// A share is some faults, with the services that have all of them. A service can be in several shares.
type share struct {
	faults   Faults
	cause    string
	services []sharer
}

type sharer struct {
	name   string
	failed []netip.Addr
}

func (all Faults) shares() (out []share) {
	type source struct {
		trouble *serviceTrouble
		finding *Finding
		undone  *UndoneOutage
	}
	positions := map[source]int{}
	for _, f := range all {
		key := source{f.trouble, f.finding, f.Undone}
		if _, known := positions[key]; !known {
			positions[key], out = len(out), append(out, share{})
		}
		single := *f
		single.Services = 1
		s := &out[positions[key]]
		s.faults = append(s.faults, &single)
	}
	for i := range out {
		out[i].addServices()
	}
	return append(out, all.unexamined(out))
}

func (s *share) addServices() {
	switch f := s.faults[0]; {
	case f.IsEndpoint():
		s.addClass()
	case f.Undone != nil:
		s.services = []sharer{{name: f.Undone.Service}}
	case f.finding.ZonesFail():
		for n := range f.in.servicesAffectedBy(&f.finding.Problem) {
			s.services = append(s.services, sharer{name: n.Short()})
		}
	default:
		names := f.finding.Named()
		for _, t := range cmp.Or(f.finding.group, &troubleGroup{}).services {
			names = append(slices.Clip(names), rota.ShortNames(t.unlisted)...)
		}
		for _, name := range names {
			s.services = append(s.services, sharer{name: name})
		}
	}
}

func (s *share) addClass() {
	t, down := s.faults[0].trouble, s.faults[0].in.sample.down
	var failed []netip.Addr
	for _, f := range s.faults {
		failed = append(failed, f.endpoint.Address)
	}
	names := slices.Concat([]rota.Name{t.Name}, t.unlisted)
	for _, m := range t.others {
		names = append(names, m.name)
	}
	isFolded := len(names) > 1 && down[t.Name] != nil
	var causes []string
	for _, f := range s.faults[:min(len(s.faults), maxNamed)] {
		causes = append(causes, f.neutralCause(isFolded))
	}
	s.cause = strings.Join(humanize.Distinct(causes), " ")
	for _, n := range names {
		x := sharer{n.Short(), failed}
		if isFolded {
			x.failed = counterparts(failed, down[t.Name], down[n])
		}
		s.services = append(s.services, x)
	}
}

// counterparts translates addresses from one service to another. The services of a class have their failed endpoints in
// the same places.
func counterparts(addresses, from, to []netip.Addr) (out []netip.Addr) {
	for i := range min(len(from), len(to)) {
		if slices.Contains(addresses, from[i]) {
			out = append(out, to[i])
		}
	}
	return out
}

// neutralCause says how an endpoint fails. In a folded class, only the kind of the failure is the same for all services.
func (f *Fault) neutralCause(isFolded bool) string {
	var vantages, reasons []string
	var class rota.Class
	for _, vote := range f.verdict.Votes {
		if vote.Status == rota.Down {
			class = vote.Class
			vantages = append(vantages, vote.Vantage)
			reasons = append(reasons, cmp.Or(vote.Reason, string(vote.Class)))
		}
	}
	switch {
	case len(reasons) == 0:
		return "A check failed."
	case isFolded:
		return "A check failed" + humanize.InBrackets(string(class)) + "."
	}
	reason := humanize.Names(humanize.Distinct(reasons), maxNamed)
	return text.Clean(humanize.CheckText("A check failed on " + humanize.Names(vantages, maxNamed) + ": " + reason + "."))
}

// unexamined returns the services beyond the sample that are down at an address of the shares.
func (all Faults) unexamined(shares []share) (out share) {
	if len(all) == 0 || len(all[0].in.sample.skipped) == 0 {
		return out
	}
	known := map[netip.Addr]bool{}
	for _, s := range shares {
		for _, x := range s.services {
			for _, address := range x.failed {
				known[address] = true
			}
		}
	}
	for address := range known {
		failed := []netip.Addr{address}
		for _, n := range all[0].in.sample.skipped[address] {
			out.services = append(out.services, sharer{n.Short(), failed})
		}
	}
	return out
}

// MayHitMore reports whether services beyond the sample may have a problem other than an address of these faults.
// Such services get no Hit.
func MayHitMore(causes []Faults) bool {
	all := slices.Concat(causes...)
	if len(all) == 0 {
		return false
	}
	known := map[netip.Addr]bool{}
	for _, f := range all {
		known[f.Endpoint.Address] = true
	}
	for address := range all[0].in.sample.skipped {
		if !known[address] {
			return true
		}
	}
	return all[0].in.sample.skippedOthers
}
