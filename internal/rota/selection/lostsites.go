package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// fail_open_below protects against a check that fails although the endpoints serve. If one site fails, and the same check passes at
// another, the check is right: that site is lost. Its endpoints leave the answer and count neither as up nor as down.

// siteKey names the endpoints of one priority at one site.
type siteKey struct {
	priority uint16
	site     string
}

// siteState counts the endpoints of a siteKey that no person took out.
type siteState struct {
	up, down    int
	unreachable int  // of those that are down
	errors      int  // of the other ones that are down: those whose checks pass elsewhere
	draining    int  // they still work; also those that a person drains
	wasLost     bool // in the last selection
}

func (f *family) siteKey(i int) siteKey {
	return siteKey{f.candidates[i].Priority, f.endpoints[i].Endpoint.Site}
}

// isLost reports whether the candidate at a position, if it is down, is down with its site.
func (f *family) isLost(i int, lost map[siteKey]bool) bool {
	return len(lost) > 0 && (f.rules.sitesLostByErrors || f.candidates[i].Unreachable) && lost[f.siteKey(i)]
}

// lostSites returns the sites that are lost. Another site reaches fail_open_below, and one of these is true:
//   - all endpoints of the site fail;
//   - most are unreachable, and another site of its priority has no failure at all, so a site that dies host by host causes no panic before its last host is gone;
//   - most fail, and it was lost before, so it stays lost while its first hosts return. After errors they return only beside another site of their priority.
func (f *family) lostSites(health healthView) map[siteKey]bool {
	hasFailed := func(m Candidate) bool {
		return m.Unreachable || f.rules.sitesLostByErrors && (m.Health == rota.Down || !m.Left.IsZero())
	}
	if !f.rules.lostSites || !f.safety.ExceptsLostSites() || !slices.ContainsFunc(f.candidates, hasFailed) {
		return nil
	}
	sites := f.countSites(health)
	workingSite, severalWork, hasWorking, hasFaultless := "", false, map[uint16]bool{}, map[uint16]bool{}
	for k, x := range sites {
		if f.safety.EnoughUp(x.up+x.draining, x.down) {
			workingSite, severalWork = k.site, severalWork || workingSite != "" && workingSite != k.site
		}
		if f.safety.EnoughUp(x.up, x.down) {
			hasWorking[k.priority] = true
		}
		if x.up > 0 && x.down == 0 {
			hasFaultless[k.priority] = true
		}
	}
	lost, names := map[siteKey]bool{}, map[string]bool{}
	for k, x := range sites {
		otherWorks := severalWork || workingSite != "" && workingSite != k.site
		most := func(n int) bool { return 2*n > x.up+x.down }
		whole := x.up+x.draining == 0 && x.down > 0 && x.unreachable+x.errors == x.down
		returns := x.wasLost && (most(x.unreachable) || hasWorking[k.priority] && most(x.unreachable+x.errors))
		if otherWorks && (whole || returns || most(x.unreachable) && hasFaultless[k.priority]) {
			lost[k], names[k.site] = true, true
		}
	}
	if f.safety.MaxSites > 0 && len(names) > f.safety.MaxSites {
		return nil
	}
	return lost
}

func (f *family) countSites(health healthView) map[siteKey]siteState {
	sites := map[siteKey]siteState{}
	var passing checkSet // made when it is needed
	for i := range f.candidates {
		m, k := &f.candidates[i], f.siteKey(i)
		if k.site == "" {
			continue
		}
		x := sites[k]
		switch h := health(m); {
		case f.isDrainedAndUp(i), h == rota.Draining && !f.takenOut(i):
			x.draining++
		case f.takenOut(i):
		case h == rota.Up:
			x.up++
		case h == rota.Down:
			x.down++
			if m.Unreachable {
				x.unreachable++
			} else if f.rules.sitesLostByErrors {
				if passing == nil {
					passing = f.passingChecks(health)
				}
				x.errors += rota.OneIf(passing.hasAllOf(f.endpoints[i].Endpoint))
			}
		}
		if old := f.prev.byAddress.FindAt(i, m.Address); old != nil && old.SiteLost {
			x.wasLost = true
		}
		sites[k] = x
	}
	return sites
}

// checkSet has checks without what differs from host to host, such as the Host header of an endpoint with a host name.
type checkSet map[checkOutline]bool

type checkOutline struct {
	name, path string
	kind       rota.Kind
}

func outlineOf(c *rota.Check) checkOutline { return checkOutline{c.Name, c.Path, c.Kind} }

func (s checkSet) hasAllOf(e *rota.Endpoint) bool {
	return !slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return !u.Observe && !s[outlineOf(u.Check)] })
}

// passingChecks returns the required checks of the endpoints that are up, and not only by force.
func (f *family) passingChecks(health healthView) checkSet {
	out := checkSet{}
	for i := range f.candidates {
		if m := &f.candidates[i]; health(m) != rota.Up || m.Cause == CauseForcedUp && m.Health != rota.Up {
			continue
		}
		for _, u := range f.endpoints[i].Endpoint.Checks {
			if !u.Observe {
				out[outlineOf(u.Check)] = true
			}
		}
	}
	return out
}

// LostSites returns the sites that are lost in one address family of the service, sorted.
func LostSites(v *rota.Service, p *FamilyPick) []string {
	var out []string
	endpoints := v.Indexed().ByAddress
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.SiteLost {
			if e := endpoints.FindAt(i, m.Address); e != nil {
				out = append(out, e.Site)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
